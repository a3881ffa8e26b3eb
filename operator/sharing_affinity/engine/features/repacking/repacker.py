"""Finds the holders that repacking may move, and their new places.

Moves are played one after the other, as they are carried out. A replacement

1. joins devices that have its lock, for the same requests as before, but none that it came from;
2. gets a node that is as good as its old one in all that the pod states;
3. leaves its workload with pods on two nodes, if it had that;
4. takes the fullest device, which is the last that would be emptied in turn;
5. uses no more of its namespace's lock limit than spreading may;
6. takes nothing that is reserved for others, whatever its priority. It may join a device that the waiter has
   only closed, because the moves replace that plan.

One predicate, `Repacker.objection`, judges the holders for the plan and before each eviction. So the survey
of devices may be outdated, and the pods that were queued at its start share it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, KeyMap, Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps, at_once
from sharing_affinity.engine.features.preemption.holders import (
    Allowance,
    has_evicted,
    holders_of,
    is_doomed,
    live_victims,
)
from sharing_affinity.engine.features.preemption.outcome import Outcome, devices_of, without
from sharing_affinity.engine.features.preemption.plans import Plan, Plans
from sharing_affinity.engine.features.repacking.past_moves import PastMoves
from sharing_affinity.engine.features.repacking.plans import RepackPlan, RepackPlans
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import packing
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES
from sharing_affinity.engine.placement.ranking.scores import Scorer
from sharing_affinity.engine.placement.ranking.thrift import is_affordable
from sharing_affinity.engine.relocation import Lock, Move, Mover, Relocation
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.workloads.reader import Stay
from sharing_affinity.nodes import static_reason

_COMPARED: Final = 8
"""Nodes with room to compare for a replacement."""
_LOWEST_PRIORITY: Final = -(1 << 31)

Survey = dict[DeviceId, tuple[Lock, DeviceUse]]


def is_movable(pod: Pod) -> bool:
    return bool(pod.owner_uid and pod.node_name and not (pod.stays or pod.group or pod.ends))


class Repacker:
    """Workloads have to be read ``since`` a time, by default recently. `workloads` notes the others."""

    def __init__(self, plans: Plans, now: float, since: float | None = None) -> None:
        self._state, self._plans, self._now = plans.state, plans, now
        self._past = plans.past if isinstance(plans, RepackPlans) else PastMoves()
        since = now - durations.WORKLOAD_READ_FRESH if since is None else since
        self.workloads = plans.state.workloads(since)

    # --- who may move: `objection` and `is_allowed` are asked when planning, and before each eviction ---

    def objection(self, pods: Collection[Pod], moved: Collection[str] = ()) -> Stay | None:
        """Why one of these pods has to stay. ``moved`` are the UIDs of the plan's victims."""
        if not all(map(is_movable, pods)):
            return Stay.PINNED
        replacements = [self.workloads.replacement(pod) for pod in pods]
        for pod, replacement in zip(pods, replacements, strict=True):
            if isinstance(replacement, Stay):
                return replacement
            home, claims = self._state.nodes.get(pod.node_name), self._state.mover_of(pod).claims
            if home is None or static_reason(replacement, home) or any(one.only_joins for one in claims):
                return Stay.NO_RETURN
            if self._state.lock_limits and self._is_above_limit(replacement, claims):
                return Stay.NO_RETURN
        for pod in {pod.owner_uid: pod for pod in pods}.values():
            if unrest := self.workloads.unrest(pod, self._now, moved):
                return unrest
            namespace = pod.meta.namespace
            if any(self.workloads.templates(namespace, name) for name in self._unmade.get(namespace, ())):
                return Stay.QUOTA
        return None

    def _is_above_limit(self, pod: Pod, claims: Iterable[Claim]) -> bool:
        """Whether the namespace could not lock a device of these claims again."""
        state = self._state
        view = View(state.reservations, replace(pod, node_name=""), self._now)
        drivers = {device[0] for claim in claims for device in state.ledger.devices_of(claim.meta.uid)}
        return any(view.unreserved_headroom(driver) < 0 for driver in drivers)

    @cached_property
    def _unmade(self) -> dict[str, set[str]]:
        """By namespace, the templates whose claims pods still lack. If one exists, a quota may be full."""
        found: dict[str, set[str]] = {}
        for key in self._state.pending:
            for entry in self._state.pods[key].claims:
                if not (entry.claim or entry.not_needed):
                    found.setdefault(key[0], set()).add(entry.template)
        return found

    def is_allowed(self, pods: Collection[Pod], own: Plan | None = None) -> bool:
        """Whether budgets, the bound for each hour, and the other plans leave room for these moves."""
        state, plans = self._state, dict.fromkeys(self._plans.by_device.values())
        others = [plan for plan in plans if isinstance(plan, RepackPlan) and plan is not own]
        busy = {replicas.workload for plan in others for replicas in plan.workloads()}
        promised = Counter(pod.key[0] for plan in others if plan.pod for pod in live_victims(state, plan))
        begun = own is not None and has_evicted(state, own)
        allowance = Allowance(state) if begun else Allowance.beside_plans(self._plans, own)
        return all(
            count + promised[name] + self._past.count(name, self._now) <= state.options.repack_moves
            for name, count in Counter(pod.meta.namespace for pod in pods).items()
        ) and not any(workload_of(pod) in busy or allowance.obstacle([pod]) for pod in pods)

    def survey(self) -> Survey:
        """Find the devices whose holders may move. This looks at all locks, and reads no workload."""
        return at_once(self.survey_steps())

    def survey_steps(self) -> Steps[Survey]:
        """As `survey`, in tiny steps. The state may change between them: `movers` checks a device again."""
        found: Survey = {}
        for lock in (yield from self._state.loose_locks()):
            for device in lock.emptiable:
                if self._candidates(lock, device):
                    found[device.id] = lock, device
                yield
        return found

    def movers(self, lock: Lock, device: DeviceUse) -> list[Mover]:
        """The pods to move for a device. None of them, unless all may."""
        pods = self._candidates(lock, device)
        return [] if self.objection(pods) else [*map(self.mover, pods)]

    def mover(self, pod: Pod) -> Mover:
        """Room is kept for a victim also before a new leader has read its workload."""
        replacement = self.workloads.replacement(pod)
        return self._state.mover_of(replacement if isinstance(replacement, Pod) else pod)

    def _candidates(self, lock: Lock, device: DeviceUse) -> list[Pod]:
        pods = self._state.evictable_pods(device.id)
        if not all(map(is_movable, pods)) or any(is_doomed(self._state, pod) for pod in pods):
            return []
        if any(self._state.stuck_on([device.id], self._now)):
            return []
        if any(device.id in self._past.origins.get(pod.meta.uid, ()) for pod in pods):
            return []  # it has returned after a move that failed
        elsewhere: set[str] = set()
        for other in lock.devices:
            if other is not device:
                elsewhere.add(other.node)
            if len(elsewhere) > 1:
                return pods
        for replicas in map(self.siblings, {pod.owner_uid: pod for pod in pods}.values()):
            # Rule 3, before any move is played. It is the usual reason in a cluster that is repacked.
            left = elsewhere | {pod.node_name for pod in replicas if pod not in pods}
            if len(left) < 2 <= len({pod.node_name for pod in replicas}) and "" not in left:
                return []
        return pods

    def siblings(self, pod: Pod) -> list[Pod]:
        workload = workload_of(pod)
        pods = self.workloads.objects.pods_of(workload) if workload else []
        return [one for one in pods if not one.meta.deleting]

    # --- where they go ---

    def together(self, movers: Iterable[Mover]) -> tuple[str, ...]:
        """The controllers that rule 3 does not bind, by UID. After the first move, no pod shows that."""
        pods = {mover.pod.owner_uid: mover.pod for mover in movers}
        return tuple(uid for uid in sorted(pods) if len({p.node_name for p in self.siblings(pods[uid])}) < 2)

    def play(
        self,
        attempt: Attempt,
        node: Node,
        devices: Collection[DeviceId],
        movers: Sequence[Mover],
        together: Collection[str],
    ) -> tuple[list[Move] | None, Outcome | None]:
        """The moves, and what the waiter then gets. Raises `Abort` and `NotReady`."""
        state, own = self._state, self._plans.by_pod.get(attempt.pod.key)
        replaced = own if own is not None and not own.victims else None
        with state.what_if() as world:
            relocation = state.relocation(world, attempt.view.now, attempt.now)
            for holder in (holder for holder in holders_of(state, devices) if holder.ending):
                if state.stuck_users(holder.claim, self._now):
                    continue
                relocation.leave(state.mover_of(pod) for pod in holder.leaving)
                world.hold(holder.claim.meta.uid, ())
            world.count(attempt.pod, node.name)
            moves = self.move(relocation, devices, movers, node.name, together, replaced)
            if moves is None:
                return None, None
            world.count(attempt.pod, "")
            outcome = without(state, attempt.excluding(lambda device: device not in devices), node, ())
        return moves, outcome if outcome is not None and not outcome.preempted.pods else None

    def move(
        self,
        relocation: Relocation,
        devices: Collection[DeviceId],
        movers: Iterable[Mover],
        node: str,
        together: Collection[str],
        replaced: Plan | None = None,
    ) -> list[Move] | None:
        """Move pods off devices of a node. None: one has no place. Raises `Abort` and `NotReady`."""
        state, moves = self._state, []
        for mover in movers:
            closed = {*devices, *self._past.origins.get(mover.pod.meta.uid, ())}
            home = state.nodes.get(state.usage.placements().get(mover.pod.key) or node)
            had = _locks(held for claim in mover.claims for held in state.ledger.holds_of(claim.meta.uid))
            barred = () if mover.pod.owner_uid in together else self._last_other_node(mover.pod, home)
            place = partial(self._place, mover, home, barred, replaced)
            move = relocation.replace(
                mover, place, partial(self._is_closed, closed, replaced), _LOWEST_PRIORITY
            )
            if move is None or (had and _locks(move.holds) != had):  # as after a change of the DeviceClass
                return None
            moves.append(move)
        return moves

    def _is_closed(self, closed: Collection[DeviceId], replaced: Plan | None, device: DeviceId) -> bool:
        state, plan = self._state, self._plans.by_device.get(device)
        if device in closed or plan not in (None, replaced) or not state.ledger.occupancy(device).holds:
            return True
        return state.starts_no_pod(device, self._now)

    def _last_other_node(self, pod: Pod, home: Node | None) -> Collection[str | None]:
        where = self._state.usage.placements()
        others = {where.get(other.key) for other in self.siblings(pod) if other.key != pod.key} - {None}
        return others - {home and home.name} if len(others) == 1 else ()

    def _place(
        self,
        mover: Mover,
        home: Node | None,
        barred: Collection[str | None],
        replaced: Plan | None,
        attempt: Attempt,
    ) -> Winner | None:
        state = self._state
        if replaced is not None:
            ordinary, attempt = attempt.ordinary, attempt.overriding(lambda one: one is replaced)
            attempt.ordinary = ordinary  # the caller knows only the first attempt
        choice = state.choose(attempt.pod_claims)._replace(open=())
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
        if (headroom := attempt.headroom) is not None:
            alike = (winner for winner in alike if is_affordable(attempt, headroom, winner.solution))
        return max(islice(alike, _COMPARED), key=self._holders, default=None)

    def _holders(self, winner: Winner) -> int:
        return sum(len(self._state.ledger.occupancy(device).holds) for device in devices_of(winner.solution))


def _locks(holds: Iterable[tuple[DeviceId, Hold]]) -> set[tuple[str, KeyMap]]:
    return {(device[0], hold.keys) for device, hold in holds if hold.keys}


def _has_same_requests(mover: Mover, attempt: Attempt, winner: Winner) -> bool:
    """Whether firstAvailable gives the alternatives that the pod has now."""
    had = {claim.key: claim.allocation for claim in mover.claims}
    return all(
        {chosen.leaf.name for chosen in results} == {result.request for result in allocation.results}
        for claim, results in zip(attempt.pod_claims.ours, winner.solution.results, strict=True)
        if (allocation := had[claim.key]) is not None
    )
