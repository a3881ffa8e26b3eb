"""The queue of pending pods.

A pod has one of three states, as in kube-scheduler's queue:

* **new**: not tried since it was created or changed, or its attempt had to wait for an evaluation;
* **parked**: refused, and no event since then could help;
* **woken**: refused, but an event gave a hint that the pod waits for (see :mod:`hints`). The pod is tried
  again after its back-off.

Rules:

1. Pods are sorted by priority, then age, then namespace and name.
2. Within one priority, new pods come before woken ones, so pods that fail repeatedly do not delay others.
3. If both new and woken pods wait, each kind gets at least every fourth turn, whatever the priorities.
4. Equal pods share one answer. They are parked and woken as a group, and one of them is tried for all.
5. The back-off doubles with each refusal, from a twentieth of a second to ten seconds. It starts again after
   a pause, or when a pod of the group is placed. It ends early if a woken pod further back has its turn, so
   that back-offs do not change the order. The exception is a pod whose allocation the API server refused.
   That may happen again, so other pods may overtake.
6. Every five minutes each group is tried without a hint. This should never help; a metric counts if it does.
7. The pod that was tried is told each answer. The others of its group are told less and less often, because
   numbers of nodes change all the time. Free amounts alone change an answer only every five minutes.
8. A new leader needs long to try thousands of pods. After a moment, pods that have come since its start get
   every second turn of the new pods. In the first five seconds, they overtake no pod of higher priority.
9. A pod can be given an earlier age (`backdate`). All turns can be held back for a moment to find that out.
10. In its first five seconds, a new leader holds back all turns while a pod that it has found waits for an
    evaluation, for at most a second each.
11. A pod for which a device has just been freed goes before the woken pods of its priority (`advance`).
    Older pods that are woken again and again would otherwise take all turns of a busy operator.
12. Within one priority, the pods of a namespace with a debt come last (:mod:`debts`).
13. The replacement of a lost replica goes before all other pods of its priority, also before new and advanced
    ones (`to_front`). Its back-off ends when one of them has its turn. A replacement that ends an outage goes
    before the other replacements (`put_first`).

So the work for an event depends on the number of groups that it may help, not on the number of pending pods.
"""

import heapq
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sized
from dataclasses import dataclass, field, replace
from enum import Enum
from itertools import chain
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.engine import durations
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.types import NotServed, PodKey, Reason, Unplaced

SHARE: Final = 4
"""If new and woken pods wait, each kind gets at least one of this many turns."""
_FRONT: Final = "!"
"""Begins the age of a pod in the front of the queue. It sorts before each creationTimestamp."""
_FIRST: Final = _FRONT * 2
"""Begins the age of a pod that goes before the others in the front."""

type Place = tuple[int, str, PodKey]
"""The sort key of a pod: negative priority, creationTimestamp, namespace and name."""
type Rank = tuple[int, bool, Place]
"""The sort key of a woken group: negative priority, whether it is not advanced, and its first pod."""
type Debt = Callable[[str], int]
"""A function that returns the excess work of a namespace (:mod:`debts`)."""


class Turn(NamedTuple):
    """The next pod to decide on. ``unhinted`` is true for a periodic retry, which no event has caused."""

    pod: PodKey
    unhinted: bool = False


class Parking(NamedTuple):
    """A pod's refusal, and how long the pod waits: until an event gives one of ``hints``, or ``retry_at``.

    Pods with equal ``likeness`` share the ``answer``. Pods that are not ``patient`` wait for an event that is
    sure to come, and are then tried without a back-off.
    """

    likeness: Hashable
    hints: Hints
    answer: Unplaced | NotServed | None = None
    retry_at: float | None = None
    patient: bool = True
    first_back_off: float | None = None
    """The first back-off of these pods, if it differs from `durations.INITIAL_POD_BACKOFF`."""


class _Stage(Enum):
    PARKED = "parked"
    WOKEN = "woken"
    READY = "ready"
    TRYING = "trying"


@dataclass(slots=True, eq=False)
class _Group:
    """Pending pods with equal claims and constraints, and the refusal that they share."""

    parking: Parking
    members: dict[PodKey, Place] = field(default_factory=dict)
    order: list[Place] = field(default_factory=list)
    """A heap of the group's pods in queue order. Entries of pods that have left the group are skipped."""
    stage: _Stage = _Stage.PARKED
    attempts: int = 0
    refused_at: float = float("-inf")
    not_before: float = 0.0
    due: float = float("inf")
    """When the group is tried without a hint."""
    unhinted: bool = False
    yields: bool = False
    """Whether other pods may overtake during the back-off."""
    advanced: bool = False
    told: tuple[str, str] = ("", "")
    """Reason and message that all pods of the group have."""
    times_told: int = 0
    told_until: float = float("-inf")
    amounts_until: float = float("-inf")
    """The time until which the group's message keeps the free amounts that it names."""

    def rank(self) -> Rank | None:
        while self.order and self.members.get(self.order[0][2]) != self.order[0]:
            heapq.heappop(self.order)
        if not self.order:
            return None
        first = self.order[0]
        return first[0], not (self.advanced or _is_in_front(first)), first

    @property
    def lacks_node(self) -> bool:
        return self.parking.answer is not None and self.parking.answer.reason is Reason.NO_NODE

    @property
    def may_advance(self) -> bool:
        return self.parking.answer is not None and self.parking.patient and not (self.advanced or self.yields)

    def has_news(self, now: float) -> bool:
        """Check whether the group's refusal has changed, and is due to be reported to all its pods.

        If so, the refusal counts as reported. The pause until the next report doubles each time.
        """
        answer = self.parking.answer
        text = (answer.reason, answer.message) if answer is not None else ("", "")
        if text == self.told or now < self.told_until:
            return False
        self.told = text
        pause = durations.MAX_POD_BACKOFF * 2 ** min(self.times_told, 10)
        self.times_told += 1
        self.told_until = now + min(durations.MAX_IN_UNSCHEDULABLE / 2, pause)
        return True


class PendingPods:
    """The scheduling queue.

    :meth:`next` returns the pod to try. :meth:`park`, :meth:`put` or :meth:`drop` ends that attempt.
    """

    def __init__(self) -> None:
        self._places: dict[PodKey, Place] = {}
        self._new: dict[PodKey, None] = {}
        self._new_order: list[Place] = []
        self._backlog: set[PodKey] = set()
        """The pods that a new leader has found, and not decided on yet."""
        self._newcomers: list[Place] = []
        """A heap of the other new pods, while there is a backlog."""
        self._newcomers_turn, self.leading_since = False, float("-inf")
        self._evaluating: tuple[PodKey, float] | None = None
        """The last pod of the backlog that had to wait for an evaluation, and until when the queue pauses for
        it.
        """
        self._groups: dict[Hashable, _Group] = {}
        self._group_of: dict[PodKey, _Group] = {}
        self._by_hint: dict[Hint, dict[_Group, None]] = {}
        self._woken: list[tuple[float, int, _Group]] = []
        self._woken_order: list[tuple[Rank, int, _Group]] = []
        self._timers: list[tuple[float, int, _Group]] = []
        self._ready: list[tuple[Rank, int, _Group]] = []
        self._streak = 0
        self._serial = 0
        """Breaks ties in heaps, because groups cannot be compared."""
        self._backdated: dict[PodKey, str] = {}
        self.held_until = float("-inf")
        self.revision = 0
        """A counter that grows when the set of pods without a feasible node changes."""

    # --- pods -----------------------------------------------------------------------------------------------

    def put(self, pod: Pod) -> None:
        """Add a pod to the queue as not yet tried.

        After a change of the pod, this discards its last refusal.
        """
        self._leave_group(pod.key)
        place = (-pod.priority, self._backdated.get(pod.key, pod.meta.created), pod.key)
        if pod.key in self._new and self._places[pod.key] == place:
            return
        self._places[pod.key] = place
        self._make_new(pod.key)

    def backdate(self, pod: Pod, created: str) -> None:
        """Sort a pod as if it had this creationTimestamp, unless it was given an earlier one."""
        self._backdated[pod.key] = min(created, self._backdated.get(pod.key, created))
        self.put(pod)

    def to_front(self, pod: Pod) -> None:
        """Move a queued pod to the front of its priority. The pods there keep their order by age."""
        if pod.key in self._places:
            self.backdate(pod, _FRONT + pod.meta.created)

    def put_first(self, pod: Pod) -> None:
        """Move a queued pod before the others in the front of its priority, unless it is there already."""
        if pod.key in self._places and not self._places[pod.key][1].startswith(_FIRST):
            self.backdate(pod, _FIRST + pod.meta.created)

    def is_in_front(self, key: PodKey) -> bool:
        return key in self._places and _is_in_front(self._places[key])

    def drop(self, key: PodKey) -> None:
        """Remove a pod from the queue, with its last refusal."""
        self._backdated.pop(key, None)
        self._places.pop(key, None)
        self._new.pop(key, None)
        self._backlog.discard(key)
        self._leave_group(key)

    def take_over(self, now: float) -> None:
        """Mark all pods that were not tried yet as the backlog of a new leader."""
        self._backlog, self._newcomers, self.leading_since = set(self._new), [], now

    def renew(self) -> None:
        """Discard all refusals, so that every pod is tried again."""
        for key in tuple(self._group_of):
            self._make_new(key)

    def _make_new(self, key: PodKey) -> None:
        self._leave_group(key)
        self._new[key] = None
        heapq.heappush(self._new_order, self._places[key])
        if _is_bloated(self._new_order, self._new):  # a standby never takes a pod from it
            self._new_order = sorted(self._places[new] for new in self._new)
        if self._backlog and key not in self._backlog:
            heapq.heappush(self._newcomers, self._places[key])
            if _is_bloated(self._newcomers, self._new):
                keys = {place[2] for place in self._newcomers} & self._new.keys()
                self._newcomers = sorted(self._places[new] for new in keys)

    def keys(self) -> frozenset[PodKey]:
        return frozenset(self._places)

    def place(self, key: PodKey) -> Place:
        return self._places[key]

    def in_order(self) -> tuple[PodKey, ...]:
        return tuple(place[2] for place in sorted(self._places.values()))

    def __len__(self) -> int:
        return len(self._places)

    def __iter__(self) -> Iterator[PodKey]:
        return iter(self._places)

    def __contains__(self, key: PodKey) -> bool:
        return key in self._places

    # --- turns ----------------------------------------------------------------------------------------------

    def next(self, now: float, debt: Debt = lambda _: 0, most: float = inf) -> Turn | None:
        """Return the next pod to try.

        Returns None if no pod is due, or if the excess work (``debt``) of its namespace is more than
        ``most``.
        """
        new, ready, least = self._candidates(now, debt)
        if (new is None and ready is None) or least > most:
            return None
        if new is None or ready is None:
            self._streak = 0
            takes_ready = new is None
        else:
            prefers_ready = _precedes(ready.order[0], new)
            self._streak = (self._streak + 1) % SHARE
            takes_ready = prefers_ready != (self._streak == 0)
        if takes_ready and ready is not None:
            if self._ready[0][2] is ready:
                heapq.heappop(self._ready)
            ready.stage = _Stage.TRYING
            return Turn(ready.order[0][2], ready.unhinted)
        assert new is not None
        self._newcomers_turn = not self._newcomers_turn
        strict_until = self.leading_since + durations.TAKEOVER_STRICT_ORDER
        if self._backlog and self._newcomers_turn and now >= strict_until:
            newcomer = self._first_new(self._newcomers) or new
            if newcomer[0] == new[0] or now >= self.leading_since + durations.TAKEOVER_PRIORITY_ORDER:
                new = newcomer
        del self._new[new[2]]
        return Turn(new[2])

    def least_debt(self, now: float, debt: Debt) -> float:
        """Return the excess work of the namespace whose pod is next, or infinity if no pod is due."""
        return self._candidates(now, debt)[2]

    def _candidates(self, now: float, debt: Debt) -> tuple[Place | None, _Group | None, float]:
        """Return the untried pod and the requeued group that may go next, and the lesser of their debts."""
        self._collect_due(now)
        new = self._first_new(self._new_order)
        while new and self._woken_order and _is_in_front(first := self._woken_order[0][0][2]):
            if not _precedes(first, new):
                break
            self._make_ready(heapq.heappop(self._woken_order)[2])
        ready = self._first_ready()
        if (new is None and ready is None) or now < self._held():
            return None, None, inf
        if not ((new and debt(new[2][0])) or (ready and debt(ready.order[0][2][0]))):
            return new, ready, 0

        def order(place: Place) -> tuple[int, int]:
            return place[0], debt(place[2][0])

        places = map(self._places.__getitem__, self._new)
        new = min(places, key=lambda place: (order(place), place), default=None)
        groups = (group for _, _, group in self._ready if group.stage is _Stage.READY and group.rank())
        ready = min(groups, key=lambda group: (order(group.order[0]), group.rank()), default=None)
        least = min(order(place) for place in (new, ready and ready.order[0]) if place)[1]
        return (
            new if new and debt(new[2][0]) <= least else None,
            ready if ready and debt(ready.order[0][2][0]) <= least else None,
            least,
        )

    def next_at(self) -> float:
        """Return the time at which the next pod is due, if no event comes first."""
        if self._new or self._ready:
            return self._held()
        return min(heap[0][0] if heap else float("inf") for heap in (self._woken, self._timers))

    @property
    def in_line(self) -> int:
        """The approximate number of scheduling attempts that are due."""
        return len(self._new) + len(self._ready)

    def _held(self) -> float:
        """Return the time until which the queue is paused."""
        if self._evaluating is None:
            return self.held_until
        key, until = self._evaluating
        return max(self.held_until, until) if _awaits_evaluation(self.answer(key)) else self.held_until

    def standing(self, likeness: Hashable) -> Parking | None:
        """Return the cached refusal of the pods with this ``likeness``, or None if they are not parked."""
        group = self._groups.get(likeness)
        return group.parking if group is not None and group.stage is _Stage.PARKED else None

    def answer(self, key: PodKey) -> Unplaced | NotServed | None:
        """Return the last refusal of a pod, or None if an event since then may help the pod."""
        group = self._group_of.get(key)
        return group.parking.answer if group is not None and group.stage is _Stage.PARKED else None

    def lacks_answer(self, key: PodKey) -> bool:
        """Check whether a pod was not tried yet, or has only waited for its claims or for an evaluation."""
        answer = self._group_of[key].parking.answer if key in self._group_of else None
        return (
            key in self._new or _awaits_evaluation(answer) or bool(answer and answer.reason is Reason.WAITING)
        )

    def awaits_turn_since(self, key: PodKey) -> float:
        """Return the time of the last attempt of a requeued pod, or infinity for any other pod."""
        group = self._group_of.get(key)
        return group.refused_at if group is not None and group.stage is not _Stage.PARKED else inf

    def steady(self, likeness: Hashable, answer: Unplaced | NotServed, now: float) -> Unplaced | NotServed:
        """Return the refusal ``answer``, but with the free amounts of the previous one if only these differ.

        The previous refusal is that of the pods with this ``likeness``. This keeps their message from
        changing all the time. The amounts are renewed every five minutes.
        """
        group = self._groups.get(likeness)
        last = group.parking.answer if group is not None and now < group.amounts_until else None
        if (
            isinstance(answer, Unplaced)
            and isinstance(last, Unplaced)
            and answer.corrections != last.corrections
            and all(correction.passing for correction in {*answer.corrections} ^ {*last.corrections})
            and answer.diagnosis.counts() == last.diagnosis.counts()
        ):
            return replace(answer, corrections=last.corrections)
        return answer

    def park(self, key: PodKey, parking: Parking, now: float) -> tuple[PodKey, ...]:
        """Let a pod that was tried wait with its equal pods, until a queueing hint or its retry time.

        Returns the pods to report the result to: this pod, or all equal pods if the result has changed.
        """
        if key not in self._places:
            return ()
        self._new.pop(key, None)
        if parking.patient:
            self._backlog.discard(key)
        is_further = self._evaluating is None or self._evaluating[0] != key
        if key in self._backlog and is_further and _awaits_evaluation(parking.answer):
            latest = self.leading_since + durations.TAKEOVER_PRIORITY_ORDER
            self._evaluating = key, min(now + durations.TAKEOVER_CEL_WAIT, latest)
        group = self._groups.get(parking.likeness)
        if group is None:
            group = self._groups[parking.likeness] = _Group(parking)
        if self._group_of.get(key) is not group:
            self._enter_group(key, group)
        if group.stage is _Stage.PARKED and group.parking is parking and group.refused_at > float("-inf"):
            return (key,)
        self._answer(group, parking, now)
        return tuple(group.members) if group.has_news(now) else (key,)

    def join(self, key: PodKey, likeness: Hashable) -> Unplaced | NotServed | None:
        """Add a pod to its refused gang without trying the pod. The gang is tried again after its back-off.

        Returns the gang's last refusal. Returns None if there is no such gang, or if the gang is being tried
        now.
        """
        group = self._groups.get(likeness)
        if group is None or group is self._group_of.get(key):
            return None
        self._backlog.discard(key)
        self._enter_group(key, group)
        if group.stage is _Stage.PARKED and group.parking.patient:
            self._wake(group, unhinted=False)
        return group.parking.answer

    def placed(self, key: PodKey) -> None:
        """Reset the back-off of a pod, and of its equal pods, because it has got its devices."""
        if (group := self._group_of.get(key)) is not None:
            group.attempts = 0

    def let_pass(self, key: PodKey) -> None:
        """Delay a pod, and let other pods overtake until it has been tried again."""
        if (group := self._group_of.get(key)) is not None:
            group.yields = True
            group.not_before += durations.MAX_POD_BACKOFF

    def advance(self, keys: Iterable[PodKey]) -> None:
        """Requeue the refused pod of ``keys`` that is last in queue order, without a back-off.

        It goes ahead of the other requeued pods of its priority, until its next decision.
        """
        groups = ((key, self._group_of[key]) for key in keys if key in self._group_of)
        refused = [key for key, group in groups if group.may_advance]
        if refused:
            group = self._group_of[max(refused, key=self._places.__getitem__)]
            group.advanced, group.not_before = True, 0.0
            self._wake(group, unhinted=False)

    def reasons(self) -> Counter[Reason]:
        """Count the refused pods by reason."""
        found: Counter[Reason] = Counter()
        for group in self._groups.values():
            if group.parking.answer is not None:
                found[group.parking.answer.reason] += len(group.members)
        return found

    def refused(self) -> Iterator[tuple[Unplaced | NotServed, Collection[PodKey], bool]]:
        """Yield for each group of equal pods its last refusal, its pods, and whether it is still parked."""
        for group in self._groups.values():
            if group.parking.answer is not None:
                yield group.parking.answer, group.members.keys(), group.stage is _Stage.PARKED

    def undecided(self) -> Iterator[PodKey]:
        """Iterate over the pods that may get devices at their next attempt.

        These are the untried pods, the requeued pods, and the pods that only wait for a moment.
        """
        groups = (g for g in self._groups.values() if g.stage is not _Stage.PARKED or not g.parking.patient)
        return chain(self._new, (*group.members for group in groups))

    def unanswered(self) -> Iterator[PodKey]:
        """Iterate over the pods that were not tried yet, or wait for a CEL evaluation."""
        evaluating = (keys for answer, keys, _ in self.refused() if _awaits_evaluation(answer))
        return chain(self._new, *evaluating)

    def undecided_since(self) -> str | None:
        """Return the creationTimestamp of the oldest pod that was not tried yet or waits for CEL, or None."""
        return min((self._places[key][1] for key in self.unanswered()), default=None)

    def happened(self, hints: Iterable[Hint]) -> None:
        """Requeue the refused pods that wait for one of these queueing hints."""
        for hint in hints:
            for group in tuple(self._by_hint.get(hint, ())):
                self._wake(group, unhinted=False)

    def waiting_for(self, hints: Iterable[Hint]) -> Iterator[Collection[PodKey]]:
        """Yield the groups of refused pods that one of these queueing hints would requeue."""
        for group in dict.fromkeys(group for hint in hints for group in self._by_hint.get(hint, ())):
            yield group.members.keys()

    def hold_until(self, time: float) -> None:
        """Pause the queue, so that no pod is scheduled before ``time``."""
        self.held_until = time

    def hurry(self) -> None:
        """End the back-offs of all pods, for callers whose time does not advance."""
        self.held_until, self._evaluating = float("-inf"), None
        for _, _, group in self._woken:
            self._make_ready(group)
        self._woken.clear()
        self._woken_order.clear()

    # --- groups ---------------------------------------------------------------------------------------------

    def _answer(self, group: _Group, parking: Parking, now: float) -> None:
        self._forget_hints(group)
        if now >= group.amounts_until:
            group.amounts_until = now + durations.MAX_IN_UNSCHEDULABLE
        lacked_node = group.lacks_node
        group.parking, group.stage, group.unhinted, group.yields = parking, _Stage.PARKED, False, False
        group.advanced = False
        self.revision += lacked_node != group.lacks_node
        group.attempts = group.attempts + 1 if now - group.refused_at < durations.POD_BACKOFF_RESET else 1
        group.refused_at = now
        pause = (parking.first_back_off or durations.INITIAL_POD_BACKOFF) * 2 ** min(group.attempts - 1, 10)
        group.not_before = now + min(durations.MAX_POD_BACKOFF, pause) if parking.patient else now
        for hint in parking.hints:
            self._by_hint.setdefault(hint, {})[group] = None
        group.due = now + durations.MAX_IN_UNSCHEDULABLE
        if parking.retry_at is not None:
            group.due = min(group.due, max(parking.retry_at, group.not_before))
        self._push(self._timers, group.due, group)

    def _forget_hints(self, group: _Group) -> None:
        for hint in group.parking.hints:
            groups = self._by_hint.get(hint)
            if groups is not None:
                groups.pop(group, None)
                if not groups:
                    del self._by_hint[hint]

    def _wake(self, group: _Group, *, unhinted: bool) -> None:
        if not group.parking.patient and not unhinted:
            # Nothing was decided on these pods yet.
            for key in tuple(group.members):
                self._make_new(key)
            return
        self._forget_hints(group)
        group.unhinted = unhinted
        self._back_off(group)

    def _back_off(self, group: _Group) -> None:
        group.stage = _Stage.WOKEN
        self._push(self._woken, group.not_before, group)
        if not group.yields and (rank := group.rank()) is not None:
            heapq.heappush(self._woken_order, (rank, self._serial, group))
            if _is_bloated(self._woken_order, self._groups):
                latest = {one[2]: one for one in sorted(self._woken_order, key=lambda one: one[1])}
                self._woken_order = sorted(one for one in latest.values() if one[2].members)

    def _collect_due(self, now: float) -> None:
        while self._timers and self._timers[0][0] <= now:
            when, _, group = heapq.heappop(self._timers)
            if group.stage is _Stage.PARKED and group.due == when and group.members:
                self._wake(group, unhinted=group.parking.retry_at is None or when < group.parking.retry_at)
        while self._woken and self._woken[0][0] <= now:
            group = heapq.heappop(self._woken)[2]
            if group.stage is not _Stage.WOKEN or (rank := group.rank()) is None:
                continue
            while self._woken_order and self._woken_order[0][0] <= rank:
                self._make_ready(heapq.heappop(self._woken_order)[2])
            self._make_ready(group)

    def _make_ready(self, group: _Group) -> None:
        rank = group.rank()
        if group.stage is _Stage.WOKEN and rank is not None:
            group.stage = _Stage.READY
            self._serial += 1
            heapq.heappush(self._ready, (rank, self._serial, group))

    def _enter_group(self, key: PodKey, group: _Group) -> None:
        self._leave_group(key)
        group.members[key] = self._places[key]
        heapq.heappush(group.order, self._places[key])
        if _is_bloated(group.order, group.members):
            group.order = sorted(group.members.values())
        self._group_of[key] = group
        self.revision += group.lacks_node

    def _leave_group(self, key: PodKey) -> None:
        group = self._group_of.pop(key, None)
        if group is None:
            return
        del group.members[key]
        self.revision += group.lacks_node
        if not group.members:
            self._forget_hints(group)
            del self._groups[group.parking.likeness]
        elif group.stage is _Stage.TRYING:
            # The pod that was tried for the group was placed, so the next one may fit as well.
            group.attempts, group.not_before = 0, 0.0
            self._back_off(group)

    def _push(self, heap: list[tuple[float, int, _Group]], when: float, group: _Group) -> None:
        self._serial += 1
        heapq.heappush(heap, (when, self._serial, group))

    def _first_new(self, order: list[Place]) -> Place | None:
        while order and (order[0][2] not in self._new or self._places[order[0][2]] != order[0]):
            heapq.heappop(order)
        return order[0] if order else None

    def _first_ready(self) -> _Group | None:
        while self._ready:
            pushed, _, group = self._ready[0]
            rank = group.rank()
            if group.stage is _Stage.READY and rank == pushed:
                return group
            heapq.heappop(self._ready)
            if group.stage is _Stage.READY and rank is not None:
                # The first pod of the group has changed.
                self._serial += 1
                heapq.heappush(self._ready, (rank, self._serial, group))
        return None


def _is_in_front(place: Place) -> bool:
    return place[1].startswith(_FRONT)


def _precedes(woken: Place, new: Place) -> bool:
    """Check whether a woken pod goes before a new one."""
    return (woken[0], not _is_in_front(woken)) < (new[0], not _is_in_front(new))


def _awaits_evaluation(answer: Unplaced | NotServed | None) -> bool:
    return answer is not None and answer.reason is Reason.EXTRACTION_PENDING


def _is_bloated(heap: Sized, present: Sized) -> bool:
    """Check whether most entries of a heap are outdated, so that the heap should be rebuilt.

    Without a rebuild, outdated entries are removed only when they reach the top.
    """
    return len(heap) > 2 * len(present)
