"""Plays the rest of a rollout in a `WhatIf`: old pods leave, and copies of a waiting pod arrive.

A long rehearsal has pauses, in which its changes are taken back. Afterwards it makes them again. If nodes do
not depend on each other, it does so only for the nodes that it looks at.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.storage import NO_STORAGE
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.placement import node_choice
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.candidates import affinity_problem, matching_devices
from sharing_affinity.engine.placement.contest import Winner
from sharing_affinity.engine.placement.node_order import choose
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.relocation import Move, Mover, Relocation
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import expires
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.stuck import is_stuck, stuck_users
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.locks import DeviceId, Hold

STEP: Final = 40
"""Pods that leave or arrive between two pauses."""


class Rehearsal:
    """All changes are made in ``world``. Methods raise `Abort`, `NodeError` and `NotReady`."""

    def __init__(self, state: ClusterState, placer: Placer, world: WhatIf, waiter: Pod, now: float) -> None:
        self._state, self._placer, self._world, self._waiter = state, placer, world, waiter
        self._relocation = Relocation(state, placer, world, now, state.soon(now))
        self._claims, self._now = state.open_claims(waiter), now
        self._left: set[PodKey] = set()
        self._cleaned: set[DeviceId] = set()
        self.closed: set[DeviceId] = set()
        self.arrived = 0
        self.shares_claim = any(not claim.owner_pod for claim in self._claims)
        """Whether all new pods use one claim. Then the first one settles it."""
        is_alone = not state.population.concerns(waiter)
        namespace = waiter.meta.namespace
        self.is_limited = any(limits.of(namespace) is not None for limits in state.lock_limits.values())
        self._limits: Mapping[str, int] = {}
        self.is_local = (
            is_alone and not self.is_limited and all(pool.node_name for pool in state.pools.values())
        )
        """Whether a change on one node changes nothing on others."""
        self._played: dict[str, list[Callable[[], object]]] = {}
        """The changes by node."""
        self._undone: dict[str, None] = {}
        self._left_in_step = STEP
        world.count(waiter, "")

    def limit(self, limits: Mapping[str, int] | None) -> None:
        """Go on with other lock limits for the namespace, or with none."""
        self._limits = dict.fromkeys(self._state.lock_limits, sys.maxsize) if limits is None else limits
        self._world.limit(self._waiter.meta.namespace, self._limits)

    def pause(self) -> Steps[None]:
        """End the step if it is long enough."""
        if self._left_in_step <= 0:
            self._world.undo()
            yield
            self._undone, self._left_in_step = dict.fromkeys(self._played), STEP
            self._world.count(self._waiter, "")
            self.limit(self._limits)
            self._recall("")
            if not self.is_local:
                # Otherwise most of the time would go into repetitions.
                self._left_in_step += sum(map(len, self._played.values())) // 4

    def _recall(self, node: str | None) -> None:
        """Make the changes again that a node depends on, or all."""
        for name in [node] if node is not None and self._undone and self.is_local else list(self._undone):
            if name in self._undone:
                del self._undone[name]
                for change in self._played[name]:
                    change()

    def _note(self, node: str, change: Callable[[], object]) -> None:
        self._played.setdefault(node, []).append(change)
        self._left_in_step -= 1

    def leave(self, pods: Iterable[Pod]) -> None:
        """Take pods away with the claims that end with them. What is stuck stays."""
        for pod in pods:
            if is_stuck(self._state, pod, self._now):
                continue
            self._left.add(pod.key)
            claims = (c for c in self._state.claims_of(pod) if not stuck_users(self._state, c, self._now))
            ending = (c for c in claims if all(one.key in self._left for one in self._state.live_pods(c)))
            leave = partial(self._relocation.leave, [Mover(pod, tuple(ending))])
            self._recall(pod.node_name)
            leave()
            self._note(pod.node_name, leave)

    def arrive(self, only: Node | None = None, *, patient: bool = False) -> Move | None:
        """Place a further new pod, anywhere or on one node. ``patient``: after other workloads' restarts."""
        self._recall(only.name if only is not None else None)
        mover = self._next(only)
        if (attempt := self._attempt(mover)) is None:
            return None
        attempt = attempt.overriding(expires) if patient else attempt
        if only is not None:
            solution = attempt.search(only) if attempt.fits(only) else None
            winner = Winner(only, solution) if solution is not None else None
        else:
            choice = choose(self._state, self._placer.reader, attempt.pod_claims)
            winner = node_choice.best_fitting(attempt, choice)
        if winner is None:
            return None
        self.arrived += 1
        move = self._relocation.arrive(mover, attempt, winner)
        holds = {claim.meta.uid: self._state.ledger.holds_of(claim.meta.uid) for claim in mover.claims}
        self._note(move.node, partial(_put, self._world, attempt.pod, move.node, holds))
        return move

    def may_use(self, nodes: Iterable[str]) -> list[Node]:
        """The nodes that new pods could use if they were empty."""
        attempt = self._attempt(self._next(None))
        known = filter(None, map(self._state.nodes.get, dict.fromkeys(nodes)))
        return [node for node in known if attempt is not None and attempt.fixed(node) is None]

    def has_room(self, nodes: Iterable[Node], pods: int) -> Steps[bool]:
        """Whether so many new pods fit on these nodes, devices aside."""
        for node in nodes:
            if self.arrived >= pods:
                break
            yield from self.pause()
            self._recall(node.name)
            self._left_in_step -= 1
            while self.arrived < pods and (attempt := self._attempt(self._next(node))) and attempt.fits(node):
                self._world.count(attempt.pod, node.name)
                self._note(node.name, partial(self._world.count, attempt.pod, node.name))
                self.arrived += 1
        return self.arrived >= pods

    def clean(self, node: Node, *, of_pods: bool) -> None:
        """Free the devices of a node that new pods could use. ``of_pods``: also take its pods away."""
        state = self._state
        if (attempt := self._attempt(self._next(node))) is None:
            return
        problem = affinity_problem(state, self._placer.reader, attempt.pod_claims, node, attempt.now)
        for device in matching_devices(problem):
            self._cleaned.add(device)
            for hold in state.ledger.occupancy(device).holds:
                self._world.hold(hold.uid, ())
        for pod in tuple(state.usage.load(node.name).pods.values()) if of_pods else ():
            self._world.count(pod, "")

    def _attempt(self, mover: Mover) -> Attempt | None:
        attempt = self._relocation.attempt(mover, self._is_lost)
        return attempt and attempt.overriding(self._is_void)

    def _is_void(self, reservation: Reservation) -> bool:
        """Name the plans of the rollout's own pods, and reservations on devices that stand for new ones."""
        is_own = reservation.pod and service_of(self._state.pods[reservation.pod]) == service_of(self._waiter)
        return is_own or not self._cleaned.isdisjoint(reservation.devices)

    def _is_lost(self, device: DeviceId) -> bool:
        """Check whether a device is empty, and so goes to the pod of higher priority that has closed it."""
        if device in self.closed:
            return True
        plans = (one for one in self._state.reservations.by_device.get(device, ()) if one.pod)
        outranked = any(one.priority > self._waiter.priority and not self._is_void(one) for one in plans)
        return outranked and not self._state.ledger.occupancy(device).holds

    def _next(self, node: Node | None) -> Mover:
        pod, suffix = self._waiter, f"/{self.arrived}"
        if self.arrived:  # each member of a StatefulSet has volumes of its own
            pod = replace(pod, volumes=(), storage=NO_STORAGE)
        if node is not None and pod.controller.startswith("DaemonSet/"):  # its affinity names one node
            pod = replace(pod, node_affinity=None)
        pod = replace(pod, meta=replace(pod.meta, name=pod.meta.name + suffix, uid=pod.meta.uid + suffix))
        claims = (self._world.invent(claim, claim.meta.uid + suffix) for claim in self._claims)
        return Mover(pod, tuple(claims))


def _put(world: WhatIf, pod: Pod, node: str, holds: Mapping[str, Iterable[tuple[DeviceId, Hold]]]) -> None:
    world.count(pod, node)
    for uid, held in holds.items():
        world.hold(uid, held)
