"""Finds the requests that bring a pod from its allocation to its node. Most pods need none.

**Waking.** kube-scheduler tries a pod again only for events that concern the reasons of its refusal. If every
node was full, an allocation is no such event, although preemption would succeed now. So the pod gets a mark
for a moment (:mod:`marks`). This is repeated a few times, because kube-scheduler may see the claim late.

**The guard.** kube-scheduler clears an allocation when an attempt fails, also if the pod only waits for its
victims or its gang, or if another pod of the claim is being bound. So such a claim is reserved for a guard
instead of the pod. Before the bind, kube-scheduler has to add the pod, and an admission policy removes the
guard in that write. So no driver finds both. The operator removes a guard that this policy has left, or if no
pod waits, if kube-scheduler does not preempt, or after some time without a nomination. The pod that the guard
stands for then gets the reservation. A guard that outlasts several attempts is reported.

In a cluster with PriorityClasses, and while kube-scheduler is behind, every pod outside a PodGroup gets a
guard. So its devices can be given to a pod of higher priority (:mod:`giving_way`). That guard stays until
kube-scheduler has failed to use the allocation.

**Early move.** The cool-down of a claim ends when kube-scheduler has certainly seen it unallocated
(`_may_move`), and the API server confirms that the pod has neither a node nor a nomination.

kube-scheduler does not write a refusal that equals the one in its cache. So the proof is lost if its next
attempt is faster than its watch of pods. Then the pod is woken, and may try the refused node once more, which
leads to new refusals.

The proof compares resourceVersions, so it needs one etcd for pods and claims.

A guard keeps a preemptor's allocation, although Kubernetes never removes this entry of `status.reservedFor`.
Allocating again each time would end the nomination, and let a lower pod take the room.

A policy removes the guard. Some drivers refuse two consumers. A request of the operator comes too late: the
guard is needed until the last victim is gone, and that event also starts the bind. Without the policy, the
operator sends a GET and a PUT ahead of its request limit. A patch needs further rights, and still races.
"""

from collections.abc import Hashable, Iterator
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.marks import GUARD
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.audit import newly_misplaced
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.pod_groups import group_key
from sharing_affinity.engine.state.revocable import LONGEST
from sharing_affinity.engine.state.versions import older
from sharing_affinity.engine.types import FollowUp, Notice, Placed, Step

MAX_WAKES: Final = 6
_UNREPORTED_ATTEMPTS: Final = 3

type _Needed = Iterator[tuple[FollowUp, float]]
"""Steps, each with the seconds for which it has to be needed before it is taken."""


class FollowUps:
    """Computes the requests that get allocated pods bound. Stores only when to repeat each request."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._tries: dict[Hashable, tuple[float, int]] = {}
        """For each needed step, when it is due and how often it was taken."""

    @property
    def expected(self) -> bool:
        """Whether a request to get a pod bound may become due without a further event."""
        state = self._state
        return bool(self._tries or state.asleep or state.marked or state.guarded or state.node_backoff.told)

    def due(self, now: float) -> tuple[FollowUp, ...]:
        """Return the requests that are due to get pods with allocated claims bound to their nodes.

        Also queues an Event for each pod that was bound to another node than that of its claims.
        """
        self._state.notices.extend(newly_misplaced(self._state, now))
        found = []
        before, self._tries = self._tries, {}
        for step, delay in (*self._wakes(), *self._marks(), *self._guards(now), *self._moves(now)):
            key = (step.step, step.uid, step.cleared, delay)
            due, times = before.get(key, (now + delay, 0))
            spent = times >= MAX_WAKES and step.step in (Step.NOMINATE, Step.LABEL)
            if due <= now and not spent:
                found.append(step)
                if step.cleared and step.step is not Step.CHECK and not times:
                    self._allow_same_node(step, now)
                if step.step is Step.UNGUARD and times >= _UNREPORTED_ATTEMPTS:
                    self._report_guard(self._state.claims[step.namespace, step.name])
                due, times = now + durations.INITIAL_FOLLOW_UP_BACKOFF * 2 ** min(times, 6), times + 1
            self._tries[key] = (due, times)
        return tuple(found)

    def checked(self, check: FollowUp) -> None:
        """End the cool-down of a deallocated claim, so that the claim may be allocated on another node.

        Call this when the API server shows that the pod of ``check`` has no node and no nomination. Nothing
        happens if the claim was deallocated again since.
        """
        state = self._state
        claim = state.claims.get((check.namespace, check.claim))
        cleared = state.node_backoff.cleared.get(claim.meta.uid) if claim is not None else None
        if claim is not None and cleared is not None and cleared.version == check.cleared:
            del state.node_backoff.cleared[claim.meta.uid]
            state.pending.happened([hints.claim(*claim.key)])

    def _allow_same_node(self, step: FollowUp, now: float) -> None:
        state = self._state
        claim = state.claims[step.namespace, step.claim]
        node = state.node_backoff.cleared[claim.meta.uid].node
        state.node_backoff.allow(state.pods[step.namespace, step.name], node, now)
        state.pending.happened([hints.claim(*claim.key)])

    def _report_guard(self, claim: Claim) -> None:
        """Queue Events about a guard that cannot be removed from a claim's `reservedFor`.

        The claim gets an Event as well as its pods, because the pods may be gone. ``doctor`` reads the
        claim's Event.
        """
        state, reason = self._state, NoticeReason.ALLOCATION_REJECTED
        message = (
            f"the operator cannot remove {GUARD} from status.reservedFor of claim {claim.meta.name}, so the "
            'claim keeps its devices. For the cause, look for "follow-up failed" in the log of the operator'
        )
        state.notices.append(Notice(reason, "ResourceClaim", *claim.key, message, claim.meta.uid))
        for pod in state.live_pods(claim):
            state.notices.append(Notice(reason, "Pod", *pod.key, message, pod.meta.uid))

    def _wakes(self) -> _Needed:
        state = self._state
        for pod in (state.pods[key] for key in state.asleep):
            claims = state.claims_of(pod)
            if any(c.meta.uid in state.assumed for c in claims) or not any(c.record for c in claims):
                continue
            # Only preemption can change the answer. Its victims may have come after the decision.
            beside = state.usage.load(state.pinned_node(pod)).pods.values()
            if any(GUARD in c.reserved_for for c in claims) or any(p.priority < pod.priority for p in beside):
                yield _on(pod, _way_to_wake(pod)), durations.SCHEDULER_WAKE_DELAY

    def _marks(self) -> _Needed:
        for key in self._state.marked:
            # The request that set the mark is normally followed by one that removes it.
            yield _on(self._state.pods[key], Step.UNMARK), durations.INITIAL_FOLLOW_UP_BACKOFF

    def _guards(self, now: float) -> _Needed:
        state = self._state
        if not state.guarded:
            return
        # The writes for a large gang take longer than a guard lasts.
        assumed = (state.pods.get(assumption.pod) for assumption in state.assumed.values())
        writing = {group_key(pod) for pod in assumed if pod is not None and pod.group}
        guards_all = state.guards_all(now)
        for claim in (state.claims[key] for key in state.guarded):
            pods = state.live_pods(claim)
            binding = claim.reserved_for[-1] != GUARD  # kube-scheduler appends the pod
            if binding or not pods or any(pod.node_name or state.groups.is_stuck(pod) for pod in pods):
                yield _on(claim, Step.UNGUARD), 0.0
            elif any(pod.nominated_node or group_key(pod) in writing for pod in pods):
                continue
            elif all(map(_cannot_use, pods)):
                yield _on(claim, Step.UNGUARD), durations.SCHEDULER_REFUSAL_DELAY
            elif not (guards_all and any(_keeps_guard(state, pod, claim) for pod in pods)):
                is_shared = pods[1:] and any(map(state.may_be_binding, pods))
                longest = LONGEST * state.options.cool_down if is_shared else 0.0
                yield _on(claim, Step.UNGUARD), max(longest, durations.GUARD_WITHOUT_NOMINATION)

    def _moves(self, now: float) -> _Needed:
        state = self._state
        for key, version in state.node_backoff.told.items():
            pod = state.pods[key]
            claims = state.claims_of(pod)
            cleared = state.node_backoff.cleared.get(claims[0].meta.uid) if claims else None
            if cleared is None or now >= cleared.until or not older(cleared.version, version):
                continue
            if pod.refusal is None or not self._may_move(pod, claims[0]):
                continue
            if pod.refusal.unallocated:
                yield _on(pod, Step.CHECK, claims[0].meta.name, cleared.version), 0.0
            else:
                wake = _on(pod, _way_to_wake(pod), claims[0].meta.name, cleared.version)
                yield wake, durations.SCHEDULER_REFUSAL_DELAY

    def _may_move(self, pod: Pod, claim: Claim) -> bool:
        """Check whether the cool-down of a pod's deallocated claim may end at kube-scheduler's next refusal.

        The claim must be the pod's only one, and the pod its only user, because a refusal names no claim. The
        pod must have no nomination, no PodGroup, and no extended resource that a DeviceClass maps. The caller
        knows that kube-scheduler has cleared the claim itself, so its cache is not older than the allocation.
        """
        state = self._state
        return (
            len(pod.claims) == 1
            and state.extended.keys().isdisjoint(pod.requests)
            and state.pods_of_claim[claim.key] == {pod.key}
            and not (pod.nominated_node or pod.group)
        )


def needs_guard(state: ClusterState, pod: Pod, placed: Placed, now: float) -> bool:
    """Check whether a pod's new allocation has to be reserved for a guard instead of the pod.

    A guard keeps kube-scheduler from clearing the allocation, and makes it write the claim before the bind.
    It is needed if the pod preempts, is nominated, shares a claim, or may have to give way. It is also needed
    after kube-scheduler has deallocated a claim of the pod, so that the next refusals differ from those in
    its cache. A claim that gave way and now changes its node gets no guard.
    """
    if state.node_backoff.cleared:
        for write in placed.writes:
            cleared = state.node_backoff.cleared.get(write.uid)
            if cleared is not None and cleared.gave_way_at is not None and cleared.node != placed.node:
                return False  # a late bind to the old node would add the pod a second time, which is invalid
    was_cleared = pod.refusal is not None and pod.refusal.deallocated
    may_give_way = state.guards_all(now) and not (pod.node_name or pod.group)
    is_shared = not pod.node_name and any(
        len(state.pods_of_claim.get((write.namespace, write.name), ())) > 1 for write in placed.writes
    )
    return bool(placed.victims or pod.nominated_node or was_cleared or may_give_way or is_shared)


def _keeps_guard(state: ClusterState, pod: Pod, claim: Claim) -> bool:
    """Check whether the guard may stay in `reservedFor` of a pod's claim, so that the pod can give way.

    It may not if the pod is in a PodGroup, or the guard stands for another pod. Nor may it stay if
    kube-scheduler wants to deallocate the claim, or has failed to bind the pod.
    """
    refusal = pod.refusal
    would_clear = refusal is not None and refusal.unavailable and not refusal.deallocated
    has_failed = refusal is not None and not refusal.no_node and pod.key in state.tried
    return pod.meta.uid == claim.reserved_for[0] and not (pod.group or would_clear or has_failed)


def guarded(placed: Placed) -> Placed:
    return replace(placed, writes=tuple(replace(write, guarded=True) for write in placed.writes))


def _cannot_use(pod: Pod) -> bool:
    """Check whether kube-scheduler has refused a pod's allocation, and only the guard kept it allocated."""
    refusal = pod.refusal
    if refusal is None or pod.group:
        return False
    return refusal.for_claims and not refusal.unallocated and not refusal.deallocated


def _way_to_wake(pod: Pod) -> Step:
    return Step.LABEL if pod.refusal is not None and pod.refusal.for_affinity else Step.NOMINATE


def _on(subject: Pod | Claim, step: Step, claim: str = "", cleared: str = "") -> FollowUp:
    meta = subject.meta
    return FollowUp(step, meta.namespace, meta.name, meta.uid, meta.resource_version, claim, cleared)
