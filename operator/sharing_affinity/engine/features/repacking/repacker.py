"""Finds the devices that repacking may empty, and the new places of their pods.

Moves are simulated in the order in which they are carried out. Beside the rules of :mod:`moves`, a
replacement

1. joins devices that have its lock, but none that it came from;
2. takes the fullest device, which is the last that would be emptied in turn;
3. uses no more of its namespace's lock limit than spreading may;
4. takes nothing that is reserved for others, whatever its priority. It may join a device that the preemptor
   has only closed, because the moves replace that plan.

The holders are judged for the plan, and again before each eviction. So the survey of devices may be outdated,
and the pods that were queued at its start share it.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import KeyMap, Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps, at_once
from sharing_affinity.engine.features.moves.baseline import (
    Baseline,
    Redundancy,
    keeps_alternatives,
    redundancy_of,
    would_end_on_one_node,
)
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.movers import Movers, is_doomed
from sharing_affinity.engine.features.preemption.holders import (
    allowance_beside,
    has_evicted,
    holders_of,
    live_victims,
)
from sharing_affinity.engine.features.preemption.outcome import Outcome, devices_of, without
from sharing_affinity.engine.features.preemption.plans import Plan, Plans
from sharing_affinity.engine.features.repacking.past_moves import PastMoves
from sharing_affinity.engine.features.repacking.plans import RepackPlan, RepackPlans
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES
from sharing_affinity.engine.placement.ranking.thrift import is_affordable
from sharing_affinity.engine.relocation import Lock, Mover, NewPlace, Relocation
from sharing_affinity.engine.reports.capacity import DeviceUse

_COMPARED: Final = 8
"""The most nodes with room to compare for one replacement pod."""
_LOWEST_PRIORITY: Final = -(1 << 31)

type Survey = dict[DeviceId, tuple[Lock, DeviceUse]]
type RedundancyOf = Callable[[Pod], Redundancy]
"""Returns whether a pod's workload ran on several nodes and zones before its first move."""


class Repacker:
    """Finds the devices that repacking may empty, and simulates the moves of their pods.

    Only workloads that were read after ``since`` count; the default is a moment ago. `workloads` records the
    workloads that have to be read again.
    """

    def __init__(self, plans: Plans, now: float, since: float | None = None) -> None:
        self._state, self._plans, self._now = plans.state, plans, now
        self._past = plans.past if isinstance(plans, RepackPlans) else PastMoves()
        since = now - durations.WORKLOAD_READ_FRESH if since is None else since
        self.movers = Movers(plans.state, now, since)
        self.workloads = self.movers.workloads

    # --- which devices can be emptied ---

    def is_allowed(self, pods: Collection[Pod], own: Plan | None = None) -> bool:
        """Check whether PodDisruptionBudgets, the hourly limit, and other plans allow moving these pods."""
        state, plans = self._state, dict.fromkeys(self._plans.by_device.values())
        others = [plan for plan in plans if isinstance(plan, RepackPlan) and plan is not own]
        busy = {replicas.workload for plan in others for replicas in plan.workloads()}
        promised = Counter(pod.key[0] for plan in others if plan.pod for pod in live_victims(state, plan))
        begun = own is not None and has_evicted(state, own)
        allowance = Allowance(state) if begun else allowance_beside(self._plans, own)
        return all(
            count + promised[name] + self._past.count(name, self._now) <= state.options.repack_moves
            for name, count in Counter(pod.meta.namespace for pod in pods).items()
        ) and not any(workload_of(pod) in busy or allowance.obstacle([pod]) for pod in pods)

    def survey(self) -> Survey:
        """Find the devices that repacking might empty, each with its lock.

        Their pods show no reason to stay. Their workloads are not read, so this is only a first selection.
        """
        return at_once(self.survey_steps())

    def survey_steps(self) -> Steps[Survey]:
        """Find the devices that repacking might empty, each with its lock. Yields after each device.

        No workload is read, and the state may change between steps. So `movers_on` checks each device again.
        """
        found: Survey = {}
        for lock in (yield from self._state.loose_locks()):
            for device in lock.emptiable:
                if self._candidates(lock, device):
                    found[device.id] = lock, device
                yield
        return found

    def movers_on(self, lock: Lock, device: DeviceUse) -> list[Mover]:
        """List the pods to move off a device. The list is empty unless all of them may move."""
        pods = self._candidates(lock, device)
        return [] if self.movers.objection(pods) else [*map(self.movers.mover, pods)]

    def _candidates(self, lock: Lock, device: DeviceUse) -> list[Pod]:
        state, pods = self._state, self._state.evictable_pods(device.id)
        if any(self.movers.evident_objection(pod) or is_doomed(state, pod) for pod in pods):
            return []
        if any(state.stuck_on([device.id], self._now)):
            return []
        if any(device.id in self._past.origins.get(pod.meta.uid, ()) for pod in pods):
            return []  # it has returned after a move that failed
        elsewhere: set[str] = set()
        for other in lock.devices:
            if other is not device:
                elsewhere.add(other.node)
            if len(elsewhere) > 1:
                return pods
        # This is the usual reason in a cluster that is repacked, so it is worth knowing before any search.
        return [] if would_end_on_one_node(state, pods, elsewhere) else pods

    # --- where their pods go ---

    def redundancy_before(self, movers: Iterable[Mover]) -> RedundancyOf:
        """Record whether the workloads of these pods span several nodes and zones. Returns a lookup by pod.

        After the first move, the pods no longer show that.
        """
        had = {mover.pod.owner_uid: redundancy_of(self._state, mover.pod) for mover in movers}
        return lambda pod: had[pod.owner_uid]

    def simulate(
        self,
        attempt: Attempt,
        node: Node,
        devices: Collection[DeviceId],
        movers: Sequence[Mover],
        before: RedundancyOf,
    ) -> tuple[list[NewPlace] | None, Outcome | None]:
        """Simulate moving pods off ``devices``. Returns the moves, and the outcome for the preemptor.

        The moves are None if a pod has no new place. The outcome is None unless the preemptor then fits
        without further victims. Raises `Abort` and `NotReady`.
        """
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
            moves = self.move(relocation, devices, movers, node.name, before, replaced)
            if moves is None:
                return None, None
            world.count(attempt.pod, "")
            outcome = without(state, attempt.only_on(devices), node, ())
        return moves, outcome if outcome is not None and not outcome.preempted.pods else None

    def move(
        self,
        relocation: Relocation,
        devices: Collection[DeviceId],
        movers: Iterable[Mover],
        node: str,
        before: RedundancyOf,
        replaced: Plan | None = None,
    ) -> list[NewPlace] | None:
        """Simulate moving pods off devices of a node, and return their new places.

        Returns None if a pod has no place. Raises `Abort` and `NotReady`.
        """
        state, moves = self._state, []
        for mover in movers:
            closed = {*devices, *self._past.origins.get(mover.pod.meta.uid, ())}
            home = state.nodes.get(state.usage.placements().get(mover.pod.key) or node)
            had = _locks(held for claim in mover.claims for held in state.ledger.holds_of(claim.meta.uid))
            place = partial(self._place, mover, home, before(mover.pod), replaced)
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

    def _place(
        self,
        mover: Mover,
        home: Node | None,
        redundancy: Redundancy,
        replaced: Plan | None,
        attempt: Attempt,
    ) -> Winner | None:
        state = self._state
        if replaced is not None:
            ordinary, attempt = attempt.ordinary, attempt.overriding(lambda one: one is replaced)
            attempt.ordinary = ordinary  # the caller knows only the first attempt
        choice = state.choose(attempt.pod_claims)._replace(open=())
        nodes: Iterable[Node] = (
            state.nodes[name] for name, _ in choice.tiers(pack=True) if name in state.nodes
        )
        if home is not None:
            baseline = Baseline(state, attempt, home, redundancy)
            nodes = (node for node in nodes if baseline.loss(node) is None)
        fitting = islice(filter(attempt.fits, nodes), ALL_NODES)
        found = (Winner(node, solution) for node in fitting if (solution := attempt.search(node)) is not None)
        ours = attempt.pod_claims.ours
        alike = (one for one in found if keeps_alternatives(mover, tentative_holds(ours, one.solution)))
        if (headroom := attempt.headroom) is not None:
            alike = (winner for winner in alike if is_affordable(attempt, headroom, winner.solution))
        return max(islice(alike, _COMPARED), key=self._holders, default=None)

    def _holders(self, winner: Winner) -> int:
        return sum(len(self._state.ledger.occupancy(device).holds) for device in devices_of(winner.solution))


def _locks(holds: Iterable[tuple[DeviceId, Hold]]) -> set[tuple[str, KeyMap]]:
    return {(device[0], hold.keys) for device, hold in holds if hold.keys}
