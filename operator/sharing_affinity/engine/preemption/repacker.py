"""Finds the holders that repacking may move, and their new places.

Moves are played one after the other, as they are carried out. A replacement

1. joins devices that have its lock, for the same requests as before, but none that it came from;
2. gets a node that is as good as its old one in all that the pod states;
3. leaves its controller with pods on two nodes, if it had that;
4. takes the fullest device, which is the last that would be emptied in turn.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.placement import packing
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.contest import Winner
from sharing_affinity.engine.placement.node_order import choose
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.sample import ALL_NODES
from sharing_affinity.engine.placement.scores import Scorer
from sharing_affinity.engine.preemption.holders import Allowance, holders_of, live_victims
from sharing_affinity.engine.preemption.outcome import Outcome, devices_of, without
from sharing_affinity.engine.relocation import Lock, Relocation, loose_locks, mover_of, replaced_pods
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.moves import Move, Mover
from sharing_affinity.engine.state.services import service_of
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.locks import DeviceId

_COMPARED: Final = 8
"""Nodes with room to compare for a replacement."""

Survey = dict[DeviceId, tuple[Lock, DeviceUse]]


def is_movable(pod: Pod) -> bool:
    return bool(pod.owner_uid and pod.node_name and not (pod.stays or pod.group or pod.ends))


class Repacker:
    def __init__(self, state: ClusterState, placer: Placer, now: float) -> None:
        self._state, self._placer, self._now = state, placer, now
        self._replicas = state.plans.moves.replicas

    # --- who may move ---

    def survey(self) -> Survey:
        """Find the devices whose holders may move. This looks at all locks of the cluster."""
        devices = ((lock, device) for lock in loose_locks(self._state) for device in lock.emptiable)
        return {device.id: (lock, device) for lock, device in devices if self.movers(lock, device)}

    def movers(self, lock: Lock, device: DeviceUse) -> list[Mover]:
        """The pods to move for a device. None of them, unless all may."""
        movers = replaced_pods(self._state, device.id) or []
        pods = [mover.pod for mover in movers]
        if not all(map(is_movable, pods)) or any(map(self._state.plans.is_doomed, pods)):
            return []
        if any(device.id in self._replicas.origins.get(pod.meta.uid, ()) for pod in pods):
            return []  # it has returned after a move that failed
        elsewhere = {other.node for other in lock.devices if other is not device}
        for owner in {pod.owner_uid for pod in pods}:
            replicas = [pod for pod in self._replicas.with_ending(owner) if not pod.finished]
            steady = all(pod.node_name and not pod.meta.deleting for pod in replicas)
            if not (steady and self._replicas.is_healthy(owner)):
                return []
            # Rule 3, before any move is played. It is the usual reason in a cluster that is repacked.
            left = elsewhere | {pod.node_name for pod in replicas if pod not in pods}
            if len(left) < 2 <= len({pod.node_name for pod in replicas}) and "" not in left:
                return []
        return movers

    def may_begin(self, pods: Collection[Pod]) -> bool:
        """Whether budgets, the bound for each hour, and the other plans leave room for these moves."""
        state, plans = self._state, self._state.plans
        others = [plans.by_pod[key] for key in plans.moves.active]
        owners = {owner for plan in others for owner, _ in plan.content.replicas}
        busy = {service_of(pod) for owner in owners for pod in self._replicas.with_ending(owner)[:1]}
        promised = Counter(pod.meta.namespace for plan in others for pod in live_victims(state, plan))
        allowance = Allowance.beside_plans(state, None)
        return all(
            count + promised[name] + self._replicas.moves(name, self._now) <= state.options.repack_moves
            for name, count in Counter(pod.meta.namespace for pod in pods).items()
        ) and not any(service_of(pod) in busy or allowance.obstacle([pod]) for pod in pods)

    # --- where they go ---

    def play(
        self, attempt: Attempt, node: Node, devices: Collection[DeviceId], movers: Sequence[Mover]
    ) -> tuple[list[Move] | None, Outcome | None]:
        """The moves, and what the waiter then gets. Raises `Abort` and `NotReady`."""
        state = self._state
        with WhatIf(state) as world:
            relocation = Relocation(state, self._placer, world, self._now)
            for holder in (holder for holder in holders_of(state, devices) if holder.ending):
                relocation.leave(mover_of(state, pod) for pod in holder.leaving)
                world.hold(holder.claim.meta.uid, ())
            world.count(attempt.pod, node.name)
            moves = self.move(relocation, devices, movers, node.name)
            if moves is None:
                return None, None
            world.count(attempt.pod, "")
            outcome = without(attempt.again(lambda device: device not in devices), node, ())
        return moves, outcome if outcome is not None and not outcome.preempted.pods else None

    def move(
        self, relocation: Relocation, devices: Collection[DeviceId], movers: Iterable[Mover], node: str
    ) -> list[Move] | None:
        """Move pods off devices of a node. None: one has no place. Raises `Abort` and `NotReady`."""
        state, moves = self._state, []
        for mover in movers:
            closed = {*devices, *self._replicas.origins.get(mover.pod.meta.uid, ())}
            home = state.nodes.get(state.usage.placements().get(mover.pod.key) or node)
            relocation.leave([mover])
            attempt = relocation.attempt(mover, partial(self._is_closed, closed))
            if attempt is None or (winner := self._place(mover, attempt, home)) is None:
                return None
            moves.append(relocation.arrive(mover, attempt, winner))
        return moves

    def _is_closed(self, closed: Collection[DeviceId], device: DeviceId) -> bool:
        state = self._state
        return device in closed or device in state.plans.by_device or not state.ledger.occupancy(device).holds

    def _place(self, mover: Mover, attempt: Attempt, home: Node | None) -> Winner | None:
        state, pod = self._state, attempt.pod
        where = state.usage.placements()
        others = {where.get(other.key) for other in self._replicas.of(pod.owner_uid)} - {None}
        barred = others - {home and home.name} if len(others) == 1 else ()
        choice = choose(state, attempt.reader, attempt.pod_claims)._replace(open=())
        names = (name for name, _ in choice.tiers(pack=True) if name in state.nodes and name not in barred)
        nodes = list(islice(filter(attempt.fits, map(state.nodes.__getitem__, names)), ALL_NODES))
        if home is not None and nodes:
            scorer, compared = Scorer(attempt), list({node.name: node for node in (home, *nodes)}.values())
            table = scorer.table(compared, [()] * len(compared))
            rivals = packing.rivals(table, 0, stated_spread=not scorer.spreads_by_default, reserve=False)
            liked = {compared[index].name for index in rivals}
            nodes = [node for node in nodes if node.name in liked]
        found = (Winner(node, solution) for node in nodes if (solution := attempt.search(node)) is not None)
        alike = (winner for winner in found if _has_same_requests(mover, attempt, winner))
        return max(islice(alike, _COMPARED), key=self._holders, default=None)

    def _holders(self, winner: Winner) -> int:
        return sum(len(self._state.ledger.occupancy(device).holds) for device in devices_of(winner.solution))


def _has_same_requests(mover: Mover, attempt: Attempt, winner: Winner) -> bool:
    """Whether firstAvailable gives the alternatives that the pod has now."""
    had = {claim.key: claim.allocation for claim in mover.claims}
    return all(
        {chosen.leaf.name for chosen in results} == {result.request for result in allocation.results}
        for claim, results in zip(attempt.pod_claims.ours, winner.solution.results, strict=True)
        if (allocation := had[claim.key]) is not None
    )
