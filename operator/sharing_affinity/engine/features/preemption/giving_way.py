"""Deallocates the claims of unbound pods for a preemptor: these victims *give way*. This is always on.

If kube-scheduler is behind, pods have their devices long before their node, and would keep a more important
pod waiting. A claim can be deallocated while `reservedFor` has only the operator's own entry, the *guard*
(:mod:`follow_ups`). kube-scheduler then has to update the claim before it binds the pod. Both writes are for
one resourceVersion, so only one of them succeeds.

1. An unschedulable pod searches for unbound victims (:mod:`unbound`) before it may evict running pods.
2. The devices are reserved against lower priorities until the pod has them. That is not stored: a new leader
   schedules by priority, and searches again.
3. If kube-scheduler binds a victim first, the pod searches again.
4. A victim cannot change its node for a while (:mod:`cool_downs`). It seeks its own victims on any node.

Only an allocation with a guard is cleared for a more important pod, although this costs kube-scheduler a
write for each pod. Rejected: clearing a claim that names its pod, and keeping its devices for some time. No
time is long enough, and the important pod would wait for all of it.
"""

import heapq
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf
from typing import Final, override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.marks import is_only_guard
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.extension_points import Feature, Help, Resort
from sharing_affinity.engine.features.plans.holders import Holder
from sharing_affinity.engine.features.plans.plan import awaited_by, rank
from sharing_affinity.engine.features.preemption import unbound
from sharing_affinity.engine.features.preemption.cool_downs import CoolDowns
from sharing_affinity.engine.features.preemption.unbound import Candidates, UnboundSearch
from sharing_affinity.engine.features.preemption.victims import Option, PausedSearch, UnfinishedError
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.queue.backoff import Backoff
from sharing_affinity.engine.reservations.table import PodView, Reservation
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import Changes, Deallocation, PodKey, Reason, Unplaced

DOUBLINGS: Final = 5
"""How often a preemptor's back-off doubles while its victims lose their devices in vain."""
TRIES: Final = 3
"""After this many failures, the preemptor may evict running pods instead."""
_WHY: Final = "a pod of higher priority needs the device"


@dataclass(eq=False)
class Precedence(Reservation):
    """Reserves devices for a preemptor while it takes them from pods that are not bound yet.

    ``option`` has the chosen node and devices. It is None if running pods are evicted too, because their
    eviction already reserves the devices.
    """

    preemptor: Pod
    option: Option | None
    held: list[tuple[Claim, tuple[DeviceId, ...]]]
    """The claims of the victims, with their devices."""
    deadline: float
    is_free: bool = False
    ordered: dict[str, float] = field(default_factory=dict)
    """When the deallocation of each claim was last requested, by the claim's UID."""

    def __post_init__(self) -> None:
        self.owner, self.priority = Ref("Pod", *self.preemptor.key), self.preemptor.priority
        self.devices = self.option.devices if self.option else ()

    @override
    def finding(self) -> Finding:
        return awaited_by(self.owner)

    @override
    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        return self.counts_for(view)

    @override
    def counts_for(self, view: PodView) -> bool:
        return view.pod.priority < self.priority


class GivingWay(Feature):
    resort = Resort.UNBOUND_PODS

    def __init__(self, state: Handle) -> None:
        self._state, self._cool_downs = state, CoolDowns(state)
        self.by_pod: dict[PodKey, Precedence] = {}
        self._queued: dict[PodKey, tuple[Candidates, dict[str, PausedSearch]]] = {}
        """The pods to search for, with the state of a paused search."""
        self._order: list[tuple[int, str, PodKey]] = []
        self._later: dict[PodKey, float] = {}
        """The pods that search again at a time, or when another pod's turn on their nodes has ended."""
        self._backoff: Backoff[PodKey] = Backoff()

    # --- searching ---

    @override
    def cache_key(self, pod: Pod) -> Hashable:
        return pod.key if pod.key in self.by_pod or pod.key in self._cool_downs.kept else None

    @override
    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        found = self.by_pod.get(pod.key)
        if found is None or not (found.option and self._remaining(found)):
            return refusal
        return replace(refusal, outlook=_outlook(found.option))

    @override
    def post_filter(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        with suppress(NotReady):  # the pod has its next turn when its cool-down could end
            if self._cool_downs.keep_place(pod, now):
                self._end(pod.key)
                return refusal
        if self._state.revocable.may_exist(now) and not (pod.group or pod.node_name):
            self._offer(pod)
        return refusal

    def _offer(self, pod: Pod) -> None:
        if pod.key not in self._queued and pod.key not in self.by_pod:
            self._queued[pod.key] = {}, {}
            heapq.heappush(self._order, rank(pod))

    @override
    def claim_deallocating(self, claim: Claim, now: float) -> None:
        state, uid = self._state, claim.meta.uid
        if is_only_guard(claim.reserved_for) and claim.record and claim.record.released_from is not None:
            message = f"claim {claim.meta.name} was deallocated before the pod had a node: {_WHY}"
            for pod in (pod for pod in state.live_pods(claim) if not pod.node_name):
                state.events.on_pod(pod, NoticeReason.GAVE_WAY, message)
        if not state.revocable.may_exist(now):
            return
        for device in state.ledger.devices_of(uid):
            others = [(h.namespace, h.claim) for h in state.ledger.occupancy(device).holds if h.uid != uid]
            if others and all(c and c in state.revocable for c in map(state.claims.get, others)):
                state.note(Changes(frozenset({hints.unlocked(device[0])})))  # for a higher priority

    @override
    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        self._cool_downs.follow(now)
        self._review(now)
        while self._order and self._state.knows_locks() and more():
            key = (place := heapq.heappop(self._order))[2]
            search = self._queued.pop(key)  # after an error, the pod waits for its next refusal
            if key in self.by_pod:  # its plan has come first
                continue
            if now < (pause := self._backoff[key].until):
                self._later[key] = pause
                continue
            try:
                soon = key in self._state.pods and self._cool_downs.is_running_for(self._state.pods[key], now)
                self._state.placer.attempt(key, now, partial(self._search, *search), soon)
            except (NotReady, UnfinishedError) as reason:
                self._queued[key] = search
                heapq.heappush(self._order, place)
                if isinstance(reason, NotReady):
                    return

    def _search(self, candidates: Candidates, paused: dict[str, PausedSearch], attempt: Attempt) -> None:
        """Search for unbound pods of lower priority whose devices the pod of ``attempt`` can take.

        If there are some, their devices are reserved for the pod. ``candidates`` and ``paused`` keep the
        state of a search that has paused.
        """
        pod, now = attempt.pod, attempt.view.now
        if not paused:
            candidates |= unbound.candidates_for(self._state, pod)
        taken = {claim.meta.uid for one in self.by_pod.values() for claim, _ in one.held}
        if (option := UnboundSearch(self._state, attempt, paused).find(candidates, taken)) is None:
            if any(p.option and {p.option.node, None} & candidates.keys() for p in self.by_pod.values()):
                self._later[pod.key] = inf
            return
        if option.to_deallocate:
            self._begin(pod, option, option.to_deallocate, now)
        else:
            self._later[pod.key] = self._fail(pod.key, now)  # it fits, unless its turn says otherwise
        self._state.activate(pod.key)  # its answer has changed

    @override
    def help_for(self, key: PodKey) -> Help | None:
        """Help is coming while a pod takes devices from unbound pods, has devices reserved during its
        cool-down, or waits to repeat its search for unbound pods."""
        if key in self._queued:
            return Help.SEARCHING
        is_paused = key in self._later and self._backoff[key].failures < TRIES
        return Help.COMING if key in self.by_pod or key in self._cool_downs.kept or is_paused else None

    @override
    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        return any(pod.key in self.by_pod for pod in pods)

    def outlook(self, attempt: Attempt) -> Finding | None:
        """Return the message for a preemptor that can take devices from pods that are not bound yet.

        It names the node and the number of claims. None: there are no such pods.
        """
        option = found.option if (found := self.by_pod.get(attempt.pod.key)) else None
        if option is None and not attempt.pod.group:
            candidates = unbound.candidates_for(self._state, attempt.pod)
            option = UnboundSearch(self._state, attempt, None).find(candidates)
        return _outlook(option) if option and option.to_deallocate else None

    # --- taking ---

    def spare_victims(self, preemptor: Pod, victims: Iterable[Pod], now: float) -> list[Pod]:
        """Deallocate the claims of unbound victims instead of evicting them. Returns the other victims."""
        state, holders, evicted = self._state, [], []
        for pod in victims:
            held = [claim for claim in state.claims_of(pod) if claim not in state.open_claims(pod)]
            if len(found := unbound.yielding(state, held, preemptor)) == len(held):
                holders += found
            else:
                evicted.append(pod)
        if holders and preemptor.key not in self.by_pod:
            self._begin(preemptor, None, holders, now)
        return evicted

    def _begin(self, pod: Pod, option: Option | None, holders: Sequence[Holder], now: float) -> None:
        held = [(one.claim, self._state.ledger.devices_of(one.claim.meta.uid)) for one in holders]
        self.by_pod[pod.key] = precedence = Precedence(pod, option, held, now + durations.GIVING_WAY_DEADLINE)
        self._later.pop(pod.key, None)
        self._state.reservations.add(precedence)
        self._state.revocable.cancel_writes(claim for claim, _ in held)

    def deallocations(self, now: float) -> list[Deallocation]:
        """List the claims to deallocate. Each request is repeated until the watch shows its effect."""
        if not self.by_pod:
            return []
        self._review(now)
        found, overdue = [], now - durations.GIVING_WAY_RELEASE_RETRY
        for precedence in self.by_pod.values():
            for claim in self._remaining(precedence):
                meta, allocation = claim.meta, claim.allocation
                if allocation is not None and precedence.ordered.get(meta.uid, -inf) <= overdue:
                    precedence.ordered[meta.uid] = now
                    identity = (*meta.key, meta.uid, meta.resource_version)
                    pods = {pod.meta.uid: pod.meta.name for pod in self._state.live_pods(claim)}
                    found.append(Deallocation(*identity, _WHY, pods, node=allocation.node or ""))
        return found

    def _remaining(self, precedence: Precedence) -> list[Claim]:
        """List the victims' claims that have not been deallocated yet."""
        left = (c for c, devices in precedence.held if self._state.ledger.devices_of(c.meta.uid) == devices)
        return [self._state.claims[claim.key] for claim in left]

    def _review(self, now: float) -> None:
        state = self._state
        for key, one in list(self.by_pod.items()):
            claims, answer = self._remaining(one), state.pending.answer(key)
            # The lost write of a withdrawn allocation is settled in a moment.
            can_go = [claim for claim in claims if claim.allocation is not None]
            if len(unbound.yielding(state, can_go, one.preemptor)) < len(can_go) or not (
                claims or one.devices
            ):
                self._end(key, retry_at=now)
            elif now >= one.deadline or (one.is_free and answer and answer.reason is Reason.NO_NODE):
                self._end(key, retry_at=self._fail(key, now))
            elif not claims and not one.is_free:
                one.is_free = True
                state.activate(key)  # without a back-off
        for key in [key for key, due in self._later.items() if due <= now]:
            del self._later[key]
            if key in state.pending and not state.is_served(state.pods[key]):
                state.activate(key)
                self._offer(state.pods[key])

    def _fail(self, key: PodKey, now: float) -> float:
        return self._backoff.begin(key, durations.INITIAL_GIVING_WAY_BACKOFF, DOUBLINGS, now)

    def _end(self, key: PodKey, retry_at: float | None = None) -> None:
        if (precedence := self.by_pod.pop(key, None)) is None:
            return
        self._state.reservations.remove(precedence)
        self._state.note(Changes(self._state.freed(precedence.devices)))
        self._later |= {other: -inf for other, due in self._later.items() if due == inf}
        if retry_at is not None and precedence.devices:
            self._later[key] = retry_at

    @override
    def assumed(self, pod: Pod, now: float) -> None:
        self._cool_downs.unreserve(pod.key)
        self._end(pod.key)

    @override
    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        if before is None or not (self.by_pod or self._backoff or self._later):
            return
        is_same = pod is not None and pod.meta.uid == before.meta.uid
        if pod is not None and is_same and not (pod.node_name or pod.meta.deleting or pod.finished):
            return
        self._end(before.key)
        self._backoff.pop(before.key, None)
        self._later.pop(before.key, None)

    @override
    def new_leader(self, now: float) -> None:
        self._cool_downs.follow(now)
        for key in list(self.by_pod):
            self._end(key)

    @override
    def is_busy(self) -> bool:
        return bool(self._order or self.by_pod or self._later)


def _outlook(option: Option) -> Finding:
    return Cause.AWAITS_UNBOUND(claims=len(option.to_deallocate), node=option.node)
