"""Observes the workloads whose pods may be pending because of a rollout, and caches each :mod:`verdict`.

A workload is observed after one of its pods was refused, if any workload of its namespace has several
revisions. A *judgement* computes the verdict, apart from the decisions on pods. It runs once the workload's
pods have stayed the same for a moment, and is repeated now and then.

A judgement is *owed* while the pods lack a verdict that they are soon to have, or while their verdict may be
outdated. The runtime gives owed judgements time of their own. All others run in spare time.
"""

from collections.abc import Callable, Collection, Hashable
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import cycle
from math import inf
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps, at_once
from sharing_affinity.engine.features.rollouts.course import Courses, waits
from sharing_affinity.engine.features.rollouts.verdict import Advised, Verdict
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.workloads.objects import service_of

CROWD: Final = 200
"""While more pods than this wait in the queue, all judgements of rollouts are left to spare time."""


@dataclass(slots=True)
class _Observed:
    pods: Hashable
    changed_at: float
    look_at: float
    rolls: bool
    is_outdated: bool = False
    has_waited: bool = False
    """Whether a pod of the namespace has gone since the last verdict. The rollout may have waited for it."""
    judged_at: float = -inf
    finding: Finding | None = None
    advised: Advised = field(default_factory=Advised)
    proved: tuple[Hashable, float] = None, -inf
    """The `Rollout.numbers` for which the last verdict was computed, and until when it is valid."""
    counted: Collection[Hashable] = ()
    """The `Verdict.counted` of the last verdict, or of the verdict that is being computed."""
    judging: Steps[None] | None = None

    def doubt(self) -> None:
        """Invalidate the cached verdict, so that the workload is judged again at its next review."""
        self.judged_at, self.proved, self.advised.until, self.judging = -inf, (None, -inf), -inf, None
        self.counted = ()

    @property
    def is_renewal(self) -> bool:
        """Whether the workload has a current verdict, so that computing it again is only a refresh."""
        has_answer = self.finding is not None or not self.rolls
        return has_answer and self.judged_at > -inf and not self.is_outdated

    @property
    def is_early(self) -> bool:
        """Whether the last check found no stalled rollout, but ran just after the workload's pods changed.

        Such a check may have counted on room that did not become free.
        """
        return self.finding is None and self.judged_at < self.changed_at + durations.ROLLOUT_REJUDGE

    @property
    def counts_on_others(self) -> bool:
        """Whether the last verdict may rely on other pods that are expected to end."""
        return self.rolls if self.finding is None else self.finding.cause is Cause.OTHER_ROLLOUT

    @property
    def is_owed(self) -> bool:
        return self.judged_at == -inf or self.is_outdated or self.has_waited or (self.rolls and self.is_early)

    @property
    def pause(self) -> float:
        return 2 * durations.ROLLOUT_POLL if self.is_early or self.has_waited else durations.ROLLOUT_REJUDGE

    @property
    def due_at(self) -> float:
        return -inf if self.judging else self.look_at


class Stalls:
    def __init__(self, state: Handle) -> None:
        self._state, self._objects = state, state.workload_objects
        self._observed: dict[Ref, _Observed] = {}
        self._fair_turns = cycle((False, False, False, True))
        """Judgements that only refresh a verdict run after all others, except in every fourth review."""
        self._owed_at = inf
        self._left: set[str] = set()
        """The namespaces with rollouts in which a pod has gone since the last review."""

    def owed_at(self) -> float:
        """Return the earliest time at which a missing or outdated verdict on a rollout is to be computed.

        The time may be too early. It is inf if there is no such verdict, or many pods wait in the queue.
        """
        return self._owed_at if self._owed_at == inf or self._state.pending.in_line <= CROWD else inf

    @property
    def busy(self) -> bool:
        return any(observed.judging is not None for observed in self._observed.values())

    def is_concerned(self, workload: Ref) -> bool:
        """Check whether the workload's namespace has a rollout, which may be why the workload's pods wait."""
        return workload.namespace in self._objects.rolling

    def offer(self, pod: Pod, now: float) -> None:
        """Start observing the workload of a pod that found no node, if its namespace has a rollout."""
        workload = None if pod.group else service_of(pod)
        if workload is not None and workload not in self._observed and self.is_concerned(workload):
            self._doubt_beside(workload)  # their remedies may not count this pod yet
            self._observe(workload, now, now + durations.ROLLOUT_POLL)

    def expired(self, workload: Ref) -> None:
        """Invalidate the cached verdicts of the other workloads in the namespace of ``workload``.

        Call this when its reserved devices expire, because advice for the others may have counted on them.
        Nothing happens unless ``workload`` is observed.
        """
        if workload in self._observed:
            self._doubt_beside(workload)

    def _doubt_beside(self, workload: Ref) -> None:
        for other, observed in self._observed.items():
            if other.namespace == workload.namespace and other != workload:
                observed.doubt()
                self._owe(observed.look_at)

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        """Mark a workload's verdict as outdated as soon as one of its pods begins to end."""
        if not self._observed or before is None:
            return
        ends = not before.meta.deleting and (pod is None or pod.meta.deleting)
        if ends and (workload := service_of(before)) in self._observed:
            self._observed[workload].is_outdated = True
            self._owe(self._observed[workload].look_at)
        has_gone = (pod is None or pod.finished) and before.node_name and not before.finished
        if has_gone and before.meta.namespace in self._objects.rolling:
            self._left.add(before.meta.namespace)
            self._owe(now + durations.ROLLOUT_POLL)

    def known(self, pod: Pod) -> Finding | None:
        """Return the cached finding about the rollout that a pod waits for, or None if none is current."""
        workload = service_of(pod) if self._observed and not pod.group else None
        if workload not in self._observed or self._state.reservations.awaits_victims(pod):
            return None
        observed = self._observed[workload]
        is_outdated = observed.is_outdated or observed.rolls != self._objects.has_revisions(workload)
        return None if is_outdated else observed.finding

    def judge(self, pod: Pod, now: float) -> Finding | None:
        """Compute now which rollout a refused pod waits for, without the cache. Raises `NotReady`."""
        if pod.group or (workload := service_of(pod)) is None or not self.is_concerned(workload):
            return None
        return at_once(Verdict(self._state, workload, -inf, now, Advised()).find())

    def review(self, now: float, more: Callable[[], bool], *, only_owed: bool = False) -> None:
        """Check again whether a rollout keeps the pods of each due workload pending, while ``more`` allows.

        If a verdict changes, the pending pods are retried. With ``only_owed``, only the verdicts that are
        missing or may be outdated are computed.
        """
        if self._left:
            for workload, observed in self._observed.items():
                observed.has_waited |= workload.namespace in self._left and observed.counts_on_others
        self._left.clear()
        self._look_at_due(now, more, only_owed)
        self._owed_at = min((one.due_at for one in self._observed.values() if one.is_owed), default=inf)

    def _owe(self, at: float) -> None:
        self._owed_at = min(self._owed_at, at)

    def _look_at_due(self, now: float, more: Callable[[], bool], only_owed: bool) -> None:
        due = (e for e in self._observed.items() if e[1].due_at <= now and (e[1].is_owed or not only_owed))
        is_fair = only_owed or next(self._fair_turns)
        for workload, observed in sorted(due, key=lambda e: (e[1].is_renewal and not is_fair, e[1].look_at)):
            if not more():
                return
            before, observed.look_at = observed.finding, now + durations.ROLLOUT_POLL
            steps, observed.judging = observed.judging, None
            pending_pods = [pod for pod in self._objects.pods_of(workload) if waits(self._state, pod)]
            has_changed = observed.is_outdated or self._pods_of(workload) != observed.pods
            if has_changed or not (pending_pods and self.is_concerned(workload)):
                observed.finding = None
                del self._observed[workload]
                if pending_pods and self.is_concerned(workload):
                    self._observe(workload, now, observed.look_at)
            elif steps or now >= observed.judged_at + observed.pause:
                steps = steps or self._judge_again(workload, observed, now)
                for _ in steps:
                    if not more():
                        observed.judging = steps
                        break
            if observed.finding != before:
                for pod in pending_pods:
                    self._state.activate(pod.key)
            if observed.rolls and observed.finding != before:
                self._tell_neighbours(workload, observed)

    def _observe(self, workload: Ref, now: float, look_at: float) -> None:
        rolls = self._objects.has_revisions(workload)
        self._observed[workload] = _Observed(self._pods_of(workload), now, look_at, rolls)
        self._owe(look_at)
        with suppress(NotReady):  # the controllers are read while the pods settle
            Courses(self._state, now, now).read_beside(workload)

    def _tell_neighbours(self, workload: Ref, observed: _Observed) -> None:
        """Retry the pending pods of other workloads after the verdict on the rollout of ``workload`` changed.

        This concerns the pods of its namespace, and all pods with a preemption plan. The cached verdicts of
        their workloads are invalidated, unless they already count that rollout as stalled.
        """
        state, numbers = self._state, observed.proved[0]
        stopped = numbers if observed.finding and numbers in observed.counted else None
        closing = state.reservations.by_preemptor
        for key in [key for key in state.pending if key[0] == workload.namespace or key in closing]:
            if (other := service_of(pod := state.pods[key])) != workload and waits(state, pod):
                state.activate(pod.key)
                if other in self._observed and stopped not in self._observed[other].counted:
                    self._observed[other].doubt()

    def _judge_again(self, workload: Ref, observed: _Observed, now: float) -> Steps[None]:
        since = max(observed.changed_at, observed.judged_at + durations.ROLLOUT_POLL)
        has_waited = observed.has_waited
        try:
            verdict = Verdict(self._state, workload, since, now, observed.advised)
            numbers = verdict.own and verdict.own.numbers
            if numbers != observed.proved[0] or now >= observed.proved[1]:
                observed.counted, observed.has_waited = verdict.counted, False
                observed.finding = yield from verdict.find()
                observed.proved = numbers, now + durations.ROLLOUT_RESULT_PER_POD * verdict.simulated_pods
            observed.judged_at = now
        except NotReady:
            observed.has_waited |= has_waited
            observed.look_at = now + durations.ROLLOUT_POLL / 4

    def _pods_of(self, workload: Ref) -> Hashable:
        """Return a fingerprint of a workload's pods, which changes when the verdict has to be renewed.

        Terminating pods are left out, because the simulation already treats them as gone.
        """
        pods = (pod for pod in self._objects.pods_of(workload) if not pod.meta.deleting)
        states = (
            (pod.meta.uid, waits(self._state, pod), pod.replica.by_device, pod.replica.cost) for pod in pods
        )
        return hash(frozenset(states)), self._objects.has_revisions(workload)
