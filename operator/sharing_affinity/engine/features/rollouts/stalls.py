"""Finds the rollouts that cannot finish: no new pod fits, and the controller removes no further old pod.

A refused pod of a workload with several revisions puts that workload under observation. It is judged apart
from decisions, once its pods have stayed the same for a moment, and again now and then.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from typing import Final

from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.api.controllers import Controller, Ref, controller_of
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine.evaluations import Steps, at_once
from sharing_affinity.engine.features.rollouts.remedies import Remedies, Standstill, ordinal
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady
from sharing_affinity.engine.workloads.objects import revision_of, service_of

SETTLE: Final = 2.0
"""Seconds between two looks at the pods of a workload."""
AGAIN: Final = 20.0
"""Seconds until a workload is judged again although its pods are the same. Its strategy may have changed."""
FOR_EACH_POD: Final = 0.2
"""Seconds for which a rehearsal stands, for each old pod. Large ones cost much, so they are rare."""
_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet")


@dataclass(slots=True)
class _Observed:
    pods: Hashable
    changed_at: float
    look_at: float
    judged_at: float = -inf
    finding: Finding | None = None
    rehearsed: tuple[Hashable, float] = None, -inf
    """The numbers of the last rehearsal, and until when it stands."""
    judging: Steps[None] | None = None

    @property
    def pause(self) -> float:
        """Just after a change, a judgement may have counted on room that did not come."""
        is_early = self.finding is None and self.judged_at < self.changed_at + AGAIN
        return 2 * SETTLE if is_early else AGAIN


class Stalls:
    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self._placer, self._objects = state, placer, state.workload_objects
        self._observed: dict[Ref, _Observed] = {}

    @property
    def busy(self) -> bool:
        return any(observed.judging is not None for observed in self._observed.values())

    def rolling(self, pod: Pod) -> Ref | None:
        """The workload of a pod, if it has pods of several revisions."""
        workload = service_of(pod)
        rolls = workload is not None and workload.kind in _KINDS and self._objects.has_revisions(workload)
        return workload if rolls and not pod.group else None

    def offer(self, pod: Pod, now: float) -> None:
        """A pod found no node."""
        if (workload := self.rolling(pod)) is not None and workload not in self._observed:
            self._observed[workload] = _Observed(self._pods_of(workload), now, now + SETTLE)

    def known(self, pod: Pod) -> Finding | None:
        """The result of the last judgement."""
        workload = self.rolling(pod) if self._observed else None
        return self._observed[workload].finding if workload in self._observed else None

    def review(self, now: float, more: Callable[[], bool]) -> None:
        """Look at the workloads that are due. If a finding changes, the waiting pods get a new answer."""
        due = (entry for entry in self._observed.items() if entry[1].look_at <= now or entry[1].judging)
        for workload, observed in sorted(due, key=lambda entry: entry[1].look_at):
            if not more():
                return
            before, observed.look_at = observed.finding, now + SETTLE
            steps, observed.judging = observed.judging, None
            waiters = [pod for pod in self._objects.pods_of(workload) if self._waits(pod)]
            if not (waiters and self._objects.has_revisions(workload)):
                observed.finding = None
                del self._observed[workload]
            elif (pods := self._pods_of(workload)) != observed.pods:
                self._observed[workload] = observed = _Observed(pods, now, observed.look_at)
            elif steps or now >= observed.judged_at + observed.pause:
                steps = steps or self._judge_again(workload, observed, now)
                for _ in steps:
                    if not more():
                        observed.judging = steps
                        break
            for pod in waiters if observed.finding != before else ():
                self._state.pending.put(pod)

    def _judge_again(self, workload: Ref, observed: _Observed, now: float) -> Steps[None]:
        since = max(observed.changed_at, observed.judged_at + SETTLE)
        try:
            if (rollout := self._standstill(workload, since)) is None:
                observed.finding, observed.rehearsed = None, (None, -inf)
            else:
                numbers, (rehearsed, until) = (rollout.missing, rollout.unavailable), observed.rehearsed
                if numbers != rehearsed or now >= until:
                    observed.finding = yield from self._finding(workload, rollout, now)
                    observed.rehearsed = numbers, now + FOR_EACH_POD * len(rollout.old)
            observed.judged_at = now
        except NotReady:
            observed.look_at = now + SETTLE / 4

    def _waits(self, pod: Pod) -> bool:
        return pod.key in self._state.pending and not (pod.node_name or self._state.is_served(pod))

    def _pods_of(self, workload: Ref) -> Hashable:
        """What a judgement depends on. Old pods that have finally gone were played as gone already."""
        pods = (pod for pod in self._objects.pods_of(workload) if not pod.meta.deleting)
        return hash(frozenset((pod.meta.uid, self._waits(pod)) for pod in pods))

    def judge(self, workload: Ref, now: float) -> Finding | None:
        """Why a rollout cannot finish, in the present state. Raises `NotReady`."""
        rollout = self._standstill(workload, -inf)
        return at_once(self._finding(workload, rollout, now)) if rollout is not None else None

    def _finding(self, workload: Ref, rollout: Standstill, now: float) -> Steps[Finding | None]:
        with suppress(Abort, NodeError):
            if remedies := (yield from Remedies(self._state, self._placer, rollout, now).find()):
                if rollout.paused:
                    return Cause.PAUSED_ROLLOUT(name=workload.name)
                return Cause.STALLED(kind=workload.kind, name=workload.name, remedies=", or ".join(remedies))
        return None

    def _read(self, ref: Ref | None, since: float) -> Controller | None:
        controller, is_outdated = self._objects.controller(ref, since) if ref else (None, False)
        if is_outdated:
            raise NotReady(())
        return controller

    def _standstill(self, workload: Ref, since: float) -> Standstill | None:
        """Raises `NotReady` until the controllers were read ``since``."""
        pods, top = self._objects.pods_of(workload), self._read(workload, since)
        live = [pod for pod in pods if not pod.meta.deleting]
        if not live or (top is not None and not ((top.rolls or top.paused) and top.replicas)):
            return None
        current = self._current(live, top, since)
        new = [pod for pod in live if revision_of(pod) == current]
        old = [pod for pod in live if revision_of(pod) != current]
        waiters = sorted((pod for pod in new if self._waits(pod)), key=lambda pod: pod.key)
        served = sum(bool(pod.node_name) or self._state.is_served(pod) for pod in new)
        missing, unavailable = max(len(old), len(waiters)), None
        if workload.kind == "StatefulSet":
            old = [pod for pod in old if top is None or ordinal(pod) >= top.partition]
            missing, unavailable = len(old) + len(waiters), 1
        elif top is not None and top.min_available is not None:
            if len(old) + served > top.min_available:
                return None  # the controller removes an old pod once these are available
            missing, unavailable = top.replicas - served, top.replicas - top.min_available
        if not (waiters and old and missing > 0) or any(
            map(self._state.reservations.awaits_victims, waiters)
        ):
            return None
        ending = [pod for pod in pods if pod.meta.deleting]
        paused, ages = (
            bool(top and top.paused),
            self._ages(old, since) if workload.kind == "Deployment" else {},
        )
        return Standstill(workload.kind, waiters, old, ending, missing, unavailable, paused, ages)

    def _ages(self, old: list[Pod], since: float) -> dict[str, str]:
        """Find when each ReplicaSet was created. Its oldest pod stands in for one that cannot be read."""
        oldest = {pod.controller: pod for pod in sorted(old, key=lambda pod: pod.meta.created, reverse=True)}
        known = {
            name: self._read(controller_of(pod), since) for name, pod in oldest.items() if len(oldest) > 1
        }
        return {name: (made_by or oldest[name]).meta.created for name, made_by in known.items()}

    def _current(self, live: list[Pod], top: Controller | None, since: float) -> Hashable:
        """The revision to which the workload rolls. Without its objects, that of the youngest waiting pod."""
        youngest = sorted(live, key=lambda pod: (self._waits(pod), pod.meta.created), reverse=True)
        one_each = {revision_of(pod): pod for pod in youngest}
        for revision, pod in one_each.items():
            if top is not None and top.kind == "Deployment":
                made_by = self._read(controller_of(pod), since)
                if made_by is None or made_by.digest == top.digest:
                    return revision
            elif top is None or top.revision is None or top.revision in pod.labels.items():
                return revision
        return None
