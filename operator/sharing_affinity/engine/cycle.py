"""The scheduling cycle: finds a node and devices for the next pod of the queue.

On success, the allocation is assumed, so that the next cycle sees it before it is written. An unschedulable
pod returns to the queue with its queueing hints. Its result is cached for pods with equal claims and
constraints, so a thousand pending replicas cost one attempt. The members of a gang share one cycle, because
all or none of them get devices.
"""

from collections.abc import Callable, Hashable, Iterable
from dataclasses import replace
from typing import Final, TypeGuard

from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import durations
from sharing_affinity.engine.follow_ups import guarded, needs_guard
from sharing_affinity.engine.gangs import Gangs, depends_on_gang
from sharing_affinity.engine.placement.candidates.mixed_devices import may_return
from sharing_affinity.engine.placement.claims.pod_claims import likeness
from sharing_affinity.engine.placement.placer import DETAIL, Placer
from sharing_affinity.engine.placement.refusals.corrections import corrected
from sharing_affinity.engine.queue.pending_pods import Parking, Turn
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import Changes, Decided, Decision, Placed, PodKey, Reason, Unplaced

type Decide = Callable[[PodKey, float, Callable[[], str]], Decision]
_TRANSIENT: Final = (Reason.EXTRACTION_PENDING, Reason.WAITING)
_ABOUT_DEVICES: Final = (Cause.NO_GROUP_DEVICE, Cause.WITHDRAWN)


def found_no_node(decision: Decision) -> TypeGuard[Unplaced]:
    return isinstance(decision, Unplaced) and decision.reason is Reason.NO_NODE and decision.finding is None


class SchedulingCycle:
    """Schedules one pod or gang at a time, and calls each plugin (`Feature`) at its extension points."""

    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self._placer, self._gangs = state, placer, Gangs(state, placer)

    def take(self, turn: Turn, now: float, new_uuid: Callable[[], str], decide: Decide) -> list[Decided]:
        """Run the scheduling cycle for the pod that has its ``turn``, or for its whole gang.

        A placement is assumed, and a refused pod is parked. A cached refusal of equal pods is reused.
        ``decide`` chooses the node and devices of a single pod. Returns the results to write or report.
        """
        state, key = self._state, turn.pod
        if state.groups.needed(state.pods[key]):
            return self._take_for_gang(turn, now, new_uuid)
        if state.lender.is_reading_for(state.pods[key], now):
            return self._end(turn, Unplaced(Reason.WAITING, retry_at=now + durations.READ_RECHECK), key, now)
        like = likeness(state, key), *[feature.cache_key(state.pods[key]) for feature in state.features]
        # The lock limit can depend on the workload, and so can the way back to a mixed device.
        if key[0] in state.exemptions or may_return(state, state.pods[key]):
            like = *like, workload_of(state.pods[key])
        standing = state.pending.standing(like)
        if (
            standing is not None
            and standing.answer is not None
            and key not in state.reservations.by_preemptor
        ):
            # An equal pod is unschedulable, and no event since then has matched its queueing hints.
            return [self._decided(turn, standing.answer, state.pending.park(key, standing, now))]
        return self._end(turn, decide(key, now, new_uuid), like, now)

    def _take_for_gang(self, turn: Turn, now: float, new_uuid: Callable[[], str]) -> list[Decided]:
        state, pod = self._state, self._state.pods[turn.pod]
        alone = self._placer.decide(turn.pod, now, new_uuid)
        if not depends_on_gang(alone):
            return self._end(turn, corrected(state, self._placer.reader, turn.pod, alone), turn.pod, now)
        members = state.groups.members(pod)
        # Waiting for members does not lengthen the back-off of the complete gang.
        complete = len(members.ready) >= state.groups.needed(pod)
        like = (pod.meta.namespace, pod.group, complete)
        if complete and (answer := state.pending.join(turn.pod, like)) is not None:
            return [self._decided(turn, answer, [turn.pod])]
        plan = self._gangs.plan(pod, now, new_uuid)
        if plan.refusal is None:
            members.refused = False
            # The pod is not in the plan if its claim was allocated for another member.
            state.pending.put(pod)
            return [*self._end(Turn(key), d, likeness(state, key), now) for key, d in plan.members.items()]
        plan.refusal = state.pending.steady(like, plan.refusal, now)
        lasts = plan.refusal.reason not in _TRANSIENT
        members.refused = complete and lasts
        parking = Parking(like, plan.refusal.hints, plan.refusal, plan.refusal.retry_at, patient=lasts)
        told = [key for one in (turn.pod, *plan.members) for key in state.pending.park(one, parking, now)]
        return [self._decided(turn, plan.refusal, told)]

    def _end(self, turn: Turn, decision: Decision, like: Hashable, now: float) -> list[Decided]:
        pending, pod = self._state.pending, turn.pod
        lasting = self._state.lasting_hints(pod)
        if isinstance(decision, Placed):
            # The pod is tried again if a claim does not get its allocation, or loses it.
            parking = Parking(pod, lasting)
            self.assume(decision)
            for feature in self._state.features:
                feature.assumed(self._state.pods[pod], now)
        else:
            decision = pending.steady(like, decision, now)
            transient = decision.reason in _TRANSIENT
            # A finding about one pod or its claims does not apply to equal pods.
            shared = decision.reason is Reason.NOT_OURS or (decision.finding is None and not transient)
            shared |= decision.finding is not None and decision.finding.cause in _ABOUT_DEVICES
            back_off = durations.INITIAL_POD_BACKOFF
            if decision.finding == Cause.EARLIER_BINDS():
                transient, shared, back_off = False, True, durations.BIND_WAIT_BACKOFF
            common = decision
            if found_no_node(decision):
                common = replace(decision, outlook=None)
                for feature in self._state.features:
                    common = feature.post_filter(self._state.pods[pod], common, now)
            hints = common.hints | lasting
            key = like if shared else pod
            parking = Parking(key, hints, common, common.retry_at, not transient, back_off)
        told, preemptors = pending.park(pod, parking, now), self._state.reservations.by_preemptor
        # A preemptor waits in the queue with equal pods, but has a message of its own.
        others = [key for key in told if key not in preemptors]
        if pod not in preemptors:
            return [self._decided(turn, decision, others)]
        rest = [self._decided(Turn(others[0]), parking.answer, others)] if others and parking.answer else []
        return [self._decided(turn, decision, [pod]), *rest]

    def _decided(self, turn: Turn, decision: Decision, pods: Iterable[PodKey]) -> Decided:
        uids = {key: self._state.pods[key].meta.uid for key in pods}
        claim = None
        if isinstance(decision, Unplaced) and decision.claim:
            claim = self._state.claims.get((turn.pod[0], decision.claim))
        claim_uid, priority = claim.meta.uid if claim is not None else "", self._state.pods[turn.pod].priority
        return Decided(turn.pod, decision, uids, turn.unhinted, claim_uid, priority)

    def decide(self, pod: PodKey, now: float, new_uuid: Callable[[], str], detail: int = DETAIL) -> Decision:
        """Choose a node and devices for a pod, or say why it is unschedulable.

        The placement is not assumed, and the queue of pods is not changed.
        """
        decision = self._placer.decide(pod, now, new_uuid, detail)
        if depends_on_gang(decision) and self._state.groups.needed(self._state.pods[pod]):
            plan = self._gangs.plan(self._state.pods[pod], now, new_uuid, detail)
            return plan.refusal or plan.members.get(pod, decision)
        if isinstance(decision, Placed) and needs_guard(self._state, self._state.pods[pod], decision, now):
            return guarded(decision)
        decision = corrected(self._state, self._placer.reader, pod, decision)
        if found_no_node(decision):
            for feature in self._state.features:
                decision = feature.describe(self._state.pods[pod], decision, now)
        return decision

    def assume(self, placed: Placed) -> Changes:
        """Count the claims of a placement as allocated in memory, before the API server has stored them.

        Requeues the pods that wait for the new locks. Returns the pools that have changed.
        """
        state = self._state
        state.pending.happened(state.assume_placed(placed))
        # Often an equal pod follows. Its decision then finds the index up to date.
        claims = filter(None, (state.claims.get((write.namespace, write.name)) for write in placed.writes))
        state.device_index.follow(self._placer.reader.signatures(claims))
        results = (result for write in placed.writes for result in write.record.results)
        return state.note(Changes(pools=frozenset((r.driver, r.pool) for r in results)))
