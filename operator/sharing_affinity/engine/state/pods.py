"""The pods of the cluster: which of them wait, which claims they use, and on which node they count."""

from collections.abc import Mapping
from dataclasses import fields, replace
from operator import attrgetter
from typing import Any, Final, NamedTuple

from sharing_affinity.api import Claim, DeviceClass, Node, Pod
from sharing_affinity.api.core.pods import with_parts_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.extended_resources import implicit_name
from sharing_affinity.api.stored import marks
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.queue.node_backoff import NodeBackoff
from sharing_affinity.engine.queue.pending_pods import PendingPods
from sharing_affinity.engine.state.assumptions import Assumptions, ClaimKey
from sharing_affinity.engine.state.pod_groups import PodGroups, group_key
from sharing_affinity.engine.state.wishes import Wishes
from sharing_affinity.engine.types import Changes, Options, PodKey
from sharing_affinity.nodes import Usage, static_reason
from sharing_affinity.nodes.callbacks import weakly


class PodTracker:
    """Applies the events of pods, and follows the changes of their claims."""

    def __init__(
        self,
        options: Options,
        nodes: Mapping[str, Node],
        claims: Mapping[ClaimKey, Claim],
        assumptions: Assumptions,
    ) -> None:
        self._nodes, self._claims, self._assumptions = nodes, claims, assumptions
        self.pods: dict[PodKey, Pod] = {}
        self.usage = Usage()
        self.pending = PendingPods()
        self.groups = PodGroups()
        self.node_backoff = NodeBackoff(options)
        self.pods_of_claim: dict[ClaimKey, set[PodKey]] = {}
        self._with_node: dict[ClaimKey, set[PodKey]] = {}
        """For each claim, its unfinished pods that are bound to a node or nominated for one."""
        self.extended: dict[str, str] = {}
        """Extended resources that DeviceClasses map to devices, with the class."""
        self.idle: dict[ClaimKey, float] = {}
        """Allocated claims without a running pod, for :mod:`deallocations`. The value is the time since
        which no pod has reserved the claim, or infinity while one has."""
        self.tried: dict[PodKey, bool] = {}
        """Pods that kube-scheduler refused after their claims were allocated, and whether it could have
        chosen their node at that time."""
        self.scheduler_seen = float("-inf")
        """When kube-scheduler last placed or refused a pod."""
        self._watching_since = float("inf")
        self._scheduler_names = options.scheduler_names
        self._queued: dict[PodKey, float] = {}
        """Pods that wait only for their first turn in kube-scheduler, and since when. The oldest is first."""
        self.bare: dict[PodKey, float] = {}
        """Bound pods that have an unallocated claim, and since when."""
        self.elsewhere: dict[PodKey, float] = {}
        """Bound pods with an allocation that does not name their node, and since when."""
        self.asleep: dict[PodKey, None] = {}
        """Pods that may preempt, but that kube-scheduler does not retry when their claims are allocated."""
        self.marked: dict[PodKey, None] = {}
        """Pods with the temporary label or nomination that triggers a retry.

        `pods` stores them without it.
        """
        self.terminating: dict[PodKey, None] = {}
        self.ending_on: dict[str, set[PodKey]] = {}
        """The unfinished pods of each node that end by themselves (`Pod.ends`), or have begun to end."""
        self._expected: dict[PodKey, str] = {}
        """The pods for which holders are evicted, with their nodes."""
        self.wishes = Wishes(weakly(self._with_open_claims))

    def apply(self, pod: Pod, now: float) -> Changes:
        before = self.pods.get(pod.key)
        changes = Changes()
        if now < self._watching_since:
            self._watching_since = now
        if before is not None and before.meta.uid != pod.meta.uid:
            changes = self._pod_gone(before, now)
            before = None
        if before is not None:
            pod = with_parts_of(before, pod)
        self.pods[pod.key] = pod = self._without_marks(pod)
        if pod.meta.deleting:
            self.terminating[pod.key] = None
        if pod.node_name or pod.refusal or not self._is_in_scheduler_queue(pod):
            self._queued.pop(pod.key, None)
        else:
            self._queued.setdefault(pod.key, now)
        if before is not None:
            for key in self._claim_keys(before) - self._claim_keys(pod):
                self._unlink(key, pod.key)
        for key in self._claim_keys(pod):
            self._link(key, pod)
        if pod.node_name:
            if before is not None and not (before.node_name and before.scheduled == pod.scheduled):
                # Its last answer was about a pod that was not scheduled, and must not delay a repair.
                self.pending.drop(pod.key)
            self._note_missing(pod, now)
            if pod.ends or pod.meta.deleting:
                if pod.finished:
                    _discard(self.ending_on, pod.node_name, pod.key)
                else:
                    self.ending_on.setdefault(pod.node_name, set()).add(pod.key)
        elif before is None or not _same_request(before, pod):
            self._put_or_drop(pod)
        given: set[Hint] = set()
        if _tie(before) != _tie(pod):
            given |= self._follow_tie(pod, _tie(before), now)
        if before is not None and (before.scheduled, before.refusal) != (pod.scheduled, pod.refusal):
            self.scheduler_seen = now
            if pod.refusal:
                self._note_refusal(pod)
        if pod.group:
            given |= self._note_member(pod)
        if freed := self.pin(pod):
            given |= _left(pod, freed)
        if pod.node_name and (before is None or not before.node_name or before.labels != pod.labels):
            given |= _moved(pod)
        return changes | Changes(frozenset(given))

    def replace_view(self, pod: Pod) -> None:
        """Replace a cached pod with a copy that differs only in its workload."""
        self.pods[pod.key] = pod
        self.pin(pod)
        if pod.key in self.pending:
            self.pending.put(pod)

    def _is_in_scheduler_queue(self, pod: Pod) -> bool:
        """Check whether an unbound pod waits for nothing but kube-scheduler.

        Pods with claims or a PodGroup do not count, because they may wait for other objects.
        """
        held_back = pod.claims or pod.group or pod.gates or pod.meta.deleting or pod.finished
        return not held_back and pod.scheduler in self._scheduler_names

    def is_scheduler_behind(self, now: float) -> bool:
        return now >= next(iter(self._queued.values()), now) + durations.SCHEDULER_BEHIND

    def _without_marks(self, pod: Pod) -> Pod:
        named = pod.nominated_node == marks.WAKING_NODE
        if not named and marks.WAKING_LABEL not in pod.labels:
            self.marked.pop(pod.key, None)
            return pod
        self.marked[pod.key] = None
        labels = {name: value for name, value in pod.labels.items() if name != marks.WAKING_LABEL}
        return replace(pod, labels=labels, nominated_node="" if named else pod.nominated_node)

    def remove(self, key: PodKey, now: float) -> Changes:
        pod = self.pods.pop(key, None)
        return self._pod_gone(pod, now) if pod is not None else Changes()

    def _pod_gone(self, pod: Pod, now: float) -> Changes:
        for key in self._claim_keys(pod):
            self._unlink(key, pod.key)
        self.node_backoff.forget_pod(pod)
        self.pending.drop(pod.key)
        self.wishes.pop(pod.key, None)
        self.bare.pop(pod.key, None)
        self.elsewhere.pop(pod.key, None)
        self._queued.pop(pod.key, None)
        self.terminating.pop(pod.key, None)
        if pod.node_name in self.ending_on:
            _discard(self.ending_on, pod.node_name, pod.key)
        self.asleep.pop(pod.key, None)
        self.marked.pop(pod.key, None)
        given = self._follow_tie(pod, _tie(pod), now, gone=True)
        if pod.group:
            given |= self.groups.forget(pod)
        freed = self.usage.drop(pod.key)
        return Changes(given | (_left(pod, freed) if freed else frozenset()))

    def _follow_tie(self, pod: Pod, before: _Tie, now: float, *, gone: bool = False) -> Hints:
        """Update a pod's claims and back-offs after it was bound, got another nomination, or ended.

        ``before`` has the pod's previous node. Returns the queueing hints for the pods that share its claims.
        """
        ended = gone or _tie(pod).ended
        if ended or pod.node_name:
            self.tried.pop(pod.key, None)
            self.node_backoff.told.pop(pod.key, None)
        else:
            # The nomination may end before the claim is allocated again.
            self.node_backoff.allow(pod, pod.nominated_node, now)
        keys = self._claim_keys(pod)
        for claim in (self._claims[key] for key in keys if key in self._claims):
            self.note_idle(claim, now)
            if ended:
                self.node_backoff.pod_ended(claim.meta.uid, pod.meta.uid)
        has_moved = before.node not in ("", _tie(pod).node)
        return frozenset(hints.claim(*key) for key in keys) if ended or has_moved else frozenset()

    def _note_member(self, pod: Pod) -> Hints:
        named = [self._claims.get((pod.meta.namespace, c.claim)) for c in pod.claims if not c.not_needed]
        claims = [claim for claim in named if claim is not None]
        bound = bool(pod.node_name)
        return self.groups.note(
            pod,
            ready=not _tie(pod).ended and (bound or (not pod.gates and len(claims) == len(named))),
            placed=bound or all(self._assumptions.allocation_of(claim) is not None for claim in claims),
        )

    def _note_refusal(self, pod: Pod) -> None:
        claims = [self._claims.get(key) for key in self._claim_keys(pod)]
        if claims and all(c is not None and c.allocation is not None for c in claims):
            self.tried[pod.key] = self._admits(self.pinned_node(pod), pod)
        if pod.refusal is not None and pod.refusal.deallocated:
            self.node_backoff.told[pod.key] = pod.meta.resource_version

    def inherit_refusals(self) -> None:
        """Mark waiting pods as refused by kube-scheduler, if their allocation is older than this process.

        Only pods whose condition PodScheduled has such a refusal count. kube-scheduler does not write an
        equal refusal again, so a new process would wait for it in vain.
        """
        for claim in (self._claims[key] for key in self.idle):
            since = parse_time(claim.allocation.timestamp) if claim.allocation else None
            if since is None or since >= self._watching_since:
                continue
            for pod in self.waiting_pods(claim):
                refusal = pod.refusal
                if refusal and refusal.no_node and not refusal.unallocated and self.is_served(pod):
                    self.tried.setdefault(pod.key, True)  # its node may have been lost since

    def may_be_binding(self, pod: Pod) -> bool:
        """Check whether kube-scheduler may be binding a waiting pod to the node of its allocation.

        A scheduling gate or a refusal rules that out. The refusal has to be about the allocation, and about
        the node as it is now: the pod may have been tried again before its node was lost.
        """
        if pod.refusal is None or pod.refusal.unallocated or pod.nominated_node:
            return not pod.gates
        return self.tried.get(pod.key) != self._admits(self.pinned_node(pod), pod)

    def _admits(self, name: str, pod: Pod) -> bool:
        return (node := self._nodes.get(name)) is not None and static_reason(pod, node) is None

    def _waits(self, pod: Pod) -> bool:
        """Check whether a pod belongs in the operator's queue.

        That is an unbound pod with claims, or with an extended resource that a DeviceClass maps, or a bound
        pod with an unallocated claim. Pods that have ended or have scheduling gates do not count.
        """
        if pod.finished or pod.meta.deleting or pod.gates:
            return False
        if pod.node_name:
            return pod.key in self.bare
        return bool(pod.claims) or not self.extended.keys().isdisjoint(pod.requests)

    def _put_or_drop(self, pod: Pod) -> None:
        if self._waits(pod):
            self.pending.put(pod)
        else:
            self.pending.drop(pod.key)

    def refresh_extended(self, classes: Mapping[str, DeviceClass]) -> None:
        """Recompute which extended resources map to DeviceClasses, and update the queue.

        Each DeviceClass has an implicit resource name, and possibly an explicit one (KEP-5004).
        """
        before = set(self.extended)
        self.extended.clear()
        self.extended |= {implicit_name(name): name for name in classes}
        # Of several classes for one name, the newest counts, and then the first by name.
        by_name = [classes[name] for name in sorted(classes, reverse=True)]
        by_age = sorted(by_name, key=lambda device_class: device_class.meta.created)
        self.extended |= {c.extended_resource: c.meta.name for c in by_age if c.extended_resource}
        if before != self.extended.keys():
            for pod in self.pods.values():
                if not pod.node_name and self._waits(pod) != (pod.key in self.pending):
                    self._put_or_drop(pod)

    def note_missing_of(self, claim: Claim, now: float) -> None:
        for key in self.pods_of_claim.get(claim.key, ()):
            if self.pods[key].node_name:
                self._note_missing(self.pods[key], now)

    def _note_missing(self, pod: Pod, now: float) -> None:
        """Record whether a bound pod has an unallocated claim, or one that may be allocated for another node.

        A pod with an unallocated claim is queued, so that it gets devices again.
        """
        claims = filter(None, map(self._claims.get, self._claim_keys(pod)))
        allocations = list(map(self._assumptions.allocation_of, claims))
        if None in allocations:
            self.bare.setdefault(pod.key, now)
        else:
            self.bare.pop(pod.key, None)
        if any(one and one.node_selector and one.node != pod.node_name for one in allocations):
            self.elsewhere.setdefault(pod.key, now)
        if self._waits(pod) != (pod.key in self.pending):
            self._put_or_drop(pod)

    def lasting_hints(self, key: PodKey) -> Hints:
        """Return the queueing hints that a refused pod always waits for, whatever the reason of the refusal.

        Pools and device classes do not matter to a pod whose claims are allocated.
        """
        pod = self.pods.get(key)
        if pod is None:
            return frozenset()
        found: set[Hint] = set()
        for resource in pod.requests.keys() & self.extended.keys():
            found |= {hints.POOLS, hints.NODES, hints.device_class(self.extended[resource])}
        if pod.group:
            found.add(hints.pod_group(*group_key(pod)))
        for name in {entry.claim for entry in pod.claims if entry.claim}:
            found.add(hints.claim(key[0], name))
            claim = self._claims.get((key[0], name))
            if claim is not None and self._assumptions.allocation_of(claim) is None:
                found.add(hints.POOLS)
                for request in claim.requests:
                    found |= {hints.device_class(spec.device_class) for _, spec in request.alternatives()}
        return frozenset(found)

    def _claim_keys(self, pod: Pod) -> set[ClaimKey]:
        return {(pod.meta.namespace, c.claim) for c in pod.claims if c.claim}

    def _with_open_claims(self, key: PodKey) -> tuple[Pod, list[Claim]]:
        claims = filter(None, map(self._claims.get, sorted(self._claim_keys(self.pods[key]))))
        return self.pods[key], [claim for claim in claims if self._assumptions.allocation_of(claim) is None]

    def _link(self, claim: ClaimKey, pod: Pod) -> None:
        self.pods_of_claim.setdefault(claim, set()).add(pod.key)
        if (pod.node_name or pod.nominated_node) and not pod.finished:
            self._with_node.setdefault(claim, set()).add(pod.key)
        else:
            _discard(self._with_node, claim, pod.key)

    def _unlink(self, claim: ClaimKey, pod: PodKey) -> None:
        _discard(self.pods_of_claim, claim, pod)
        _discard(self._with_node, claim, pod)

    def note_idle(self, claim: Claim, now: float) -> None:
        runs = any(self.pods[key].node_name for key in self._with_node.get(claim.key, ()))
        if claim.allocation is None or claim.record is None or runs:
            self.idle.pop(claim.key, None)
        elif claim.reserved_for:
            self.idle[claim.key] = float("inf")
        else:
            self.idle[claim.key] = min(now, self.idle.get(claim.key, now))

    def note_cleared(self, claim: Claim, before: Claim, now: float) -> None:
        """Handle the deallocation of a claim whose pods still wait for a node.

        Begin a cool-down if kube-scheduler may be binding one of them to the node of the allocation. Exclude
        the node for the pods from which the allocation was taken. If the last pod that ran has ended, the
        node is excluded for no pod.
        """
        name = before.allocation.node if before.allocation is not None else None
        waiting = {pod.meta.uid: pod for pod in self.waiting_pods(claim)}
        if name is None or not waiting:
            return
        if coming := frozenset(uid for uid, pod in waiting.items() if self._admits(name, pod)):
            self.node_backoff.clear(claim.meta.uid, name, coming, now, claim.meta.resource_version)
        if any(uid not in waiting for uid in before.reserved_for):
            return
        briefly = before.allocation is not None and before.allocation.binding_conditions
        for pod in (waiting[uid] for uid in before.reserved_for or waiting):
            self.tried.pop(pod.key, None)
            # If only the gang cannot start, nothing speaks against the node.
            misfit = pod.refusal is not None and pod.refusal.no_node and not pod.refusal.unallocated
            if pod.nominated_node != name and (misfit or not self.groups.is_stuck(pod)):
                self.node_backoff.exclude(pod, name, now, briefly=briefly)

    def note_given_way(self, claim: Claim, node: str, now: float) -> None:
        """Begin the cool-down of a claim that was deallocated for a pod of higher priority.

        The node is not excluded for the claim's pods.
        """
        pods = self.waiting_pods(claim)
        for pod in pods:
            self.tried.pop(pod.key, None)
        uids = frozenset(pod.meta.uid for pod in pods)
        self.node_backoff.give_way(claim.meta.uid, node, uids, now, claim.meta.resource_version)

    def live_pods(self, claim: Claim) -> list[Pod]:
        """Return the pods that reference a claim and have not ended."""
        pods = (self.pods[key] for key in self.pods_of_claim.get(claim.key, ()))
        return [pod for pod in pods if _lives(pod, claim)]

    def waiting_pods(self, claim: Claim) -> list[Pod]:
        """Return the pods that reference a claim and have no node."""
        return [pod for pod in self.live_pods(claim) if not pod.node_name]

    def tied_to(self, claim: Claim, pod: PodKey) -> str:
        """Return the node that a shared claim must use because of its other pods, or an empty string.

        This is the node where another pod of the claim is bound, is nominated, or has pods evicted for it.
        """
        others = (self.pods[key] for key in self._with_node.get(claim.key, ()) if key != pod)
        node = next((p.node_name or p.nominated_node for p in others if _lives(p, claim)), "")
        if node or not self._expected:
            return node
        evicting = self._expected.keys() & self.pods_of_claim.get(claim.key, set()) - {pod}
        return self._expected[min(evicting)] if evicting else ""

    def repin(self, claim: ClaimKey) -> Hints:
        """Update the nodes on which the pods of a claim count, after the claim has changed.

        Returns the queueing hints for the room that the pods leave.
        """
        pods = [self.pods[key] for key in self.pods_of_claim.get(claim, ())]
        left = [_left(pod, node) for pod in pods if (node := self.pin(pod))]
        return frozenset().union(*left, *(self._note_member(pod) for pod in pods if pod.group))

    def pin(self, pod: Pod) -> str:
        """Count a pod's resources on the node where it runs or is expected.

        That is its own node, the node of its allocation, its nominated node, or the node of its plan, in this
        order. Returns the node that has more room as a result, or an empty string.
        """
        self.wishes.pop(pod.key, None)
        placed = not pod.node_name and not pod.finished and self._is_coming(pod)
        if placed and _needs_wake_up(pod):
            self.asleep[pod.key] = None
        else:
            self.asleep.pop(pod.key, None)
        if pod.finished:
            return self.usage.drop(pod.key)
        coming = self.pinned_node(pod) if placed else ""
        node = pod.node_name or coming or pod.nominated_node or self._expected.get(pod.key, "")
        return self.usage.assign(pod, node)

    def expect(self, key: PodKey, node: str) -> Hints:
        """Count a preemptor's resources on a node as if it were nominated. An empty ``node`` ends that.

        Returns the queueing hints for the room that the pod leaves, and for its claims.
        """
        if node:
            self._expected[key] = node
        else:
            self._expected.pop(key, None)
        if (pod := self.pods.get(key)) is None:
            return frozenset()
        untied = frozenset(() if node else (hints.claim(*claim) for claim in self._claim_keys(pod)))
        return untied | _left(pod, freed) if (freed := self.pin(pod)) else untied

    def _is_coming(self, pod: Pod) -> bool:
        """Check whether a claim was allocated for this pod.

        Pods that only share the claim may never get to the node.
        """
        for claim in (self._claims[key] for key in self._claim_keys(pod) if key in self._claims):
            assumption = self._assumptions.assumed.get(claim.meta.uid)
            if pod.meta.uid in claim.reserved_for or (assumption is not None and assumption.pod == pod.key):
                return True
            # Members have no reservation before their bind: each attempt of kube-scheduler removes it.
            if pod.group and claim.allocation and claim.record and set(claim.reserved_for) <= {marks.GUARD}:
                return True
        return False

    def pinned_node(self, pod: Pod) -> str:
        """Return the node that the allocated claims of a pod select, or empty."""
        for key in self._claim_keys(pod):
            claim = self._claims.get(key)
            allocation = self._assumptions.allocation_of(claim) if claim is not None else None
            if allocation is not None and allocation.node is not None:
                return allocation.node
        return ""

    def pinned_if_whole(self, key: PodKey) -> str:
        """Return the node that a pod's claims select if all of them are allocated, or else an empty
        string."""
        pod = self.pods.get(key)
        return self.pinned_node(pod) if pod is not None and self.is_served(pod) else ""

    def is_served(self, pod: Pod) -> bool:
        """Check whether all claims of a pod are allocated."""
        for entry in pod.claims:
            claim = self._claims.get((pod.meta.namespace, entry.claim))
            if not entry.not_needed and (claim is None or self._assumptions.allocation_of(claim) is None):
                return False
        return True


def _lives(pod: Pod, claim: Claim) -> bool:
    """Check whether a pod that references the claim has not ended, and may use the claim."""
    return not pod.finished and not pod.meta.deleting and claim.owner_pod in ("", pod.meta.uid)


def _needs_wake_up(pod: Pod) -> bool:
    refused = pod.refusal is not None and pod.refusal.no_node and not pod.refusal.for_claims
    return refused and pod.preempts and not pod.nominated_node and not pod.meta.deleting


def _discard(pods: dict[Any, set[PodKey]], group: object, pod: PodKey) -> None:
    here = pods.get(group, set())
    here.discard(pod)
    if not here:
        pods.pop(group, None)


_NOT_REQUESTED: Final = ("meta", "scheduled", "refusal", "plan", "told", "ready")
_request_of: Final = attrgetter(*(f.name for f in fields(Pod) if f.compare and f.name not in _NOT_REQUESTED))


def _same_request(before: Pod, after: Pod) -> bool:
    """Check whether two versions of a pod get the same decision. Conditions and annotations are ignored."""
    return before.meta.deleting == after.meta.deleting and _request_of(before) == _request_of(after)


class _Tie(NamedTuple):
    """A pod's node or nominated node, and whether the pod has ended or is bound.

    Other pods that share its claims have to use that node.
    """

    node: str = ""
    ended: bool = False
    bound: bool = False


def _tie(pod: Pod | None) -> _Tie:
    if pod is None:
        return _Tie()
    return _Tie(pod.node_name or pod.nominated_node, pod.finished or pod.meta.deleting, bool(pod.node_name))


def _left(pod: Pod, node: str) -> Hints:
    """Return the queueing hints for a pod that no longer counts on a node."""
    return hints.room_left(node) | _moved(pod)


def _moved(pod: Pod) -> Hints:
    """Return the queueing hints for pods with inter-pod affinity or spread, after ``pod`` came or went."""
    return frozenset({hints.neighbours(pod.meta.namespace), hints.neighbours(hints.ANYWHERE)})
