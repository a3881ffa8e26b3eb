"""Says why the pods of a workload wait, if a rollout is the reason.

"Cannot finish" needs a proof: no new pod fits even if all pods that are expected to end free their room at
once. These are the pods that are terminating or end by themselves, the victims of preemption, and the old
pods of every rollout that can still go on. A rollout with unknown rules is assumed to go on. No other
feature, such as a node group, may be making room for the pod.

The proof is strict because most remedies take replicas down. So a rollout may wait for long without a
verdict.

The operator reports a stopped rollout, but does not force it. Evicting its old pods would take more replicas
down than its owner has allowed.
"""

from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from math import inf
from typing import Final

from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.rollouts.clean_devices import need_on
from sharing_affinity.engine.features.rollouts.course import Course, Courses, Rollout, waits
from sharing_affinity.engine.features.rollouts.remedies import Remedies
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.engine.features.rollouts.wording import titles
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.objects import service_of

_STAYING: Final = (Course.PAUSED, Course.ON_DELETE)
_KNOWN: Final = (Course.GOES_ON, Course.STANDS)


@dataclass(slots=True)
class Advised:
    """The cached result of a workload's last search for remedies.

    It is valid ``until`` a time, as long as the stalled ``rollouts`` stay the same.
    """

    rollouts: Hashable = None
    until: float = -inf
    finding: Finding | None = None


class Verdict:
    """Finds out whether a rollout is the reason why the pods of one workload are pending.

    Methods raise `NotReady` until the controllers have been read after the time ``since``.
    """

    def __init__(self, state: Handle, workload: Ref, since: float, now: float, advised: Advised) -> None:
        self._state, self._workload, self._now = state, workload, now
        self._advised = advised
        objects, self._courses = state.workload_objects, Courses(state, since, now)
        self._courses.read_beside(workload)
        self.own = self._courses.of(workload) if objects.has_revisions(workload) else None
        pods = (
            self.own.pending_pods if self.own else [p for p in objects.pods_of(workload) if waits(state, p)]
        )
        self._pending_pods = sorted(pods, key=lambda pod: pod.key)
        self.simulated_pods = 0
        """How many pods the simulation has removed, as a measure of the verdict's cost."""
        self.counted: set[Hashable] = set()
        """The `Rollout.numbers` of the stalled rollouts that the search for remedies takes into account."""

    def find(self) -> Steps[Finding | None]:
        with suppress(Abort, NodeError):
            if self.own is not None and self.own.course is Course.GOES_ON:
                return self._unready(self.own, Cause.UNREADY_ROLLOUT)
            if self.own is not None and self.own.course is Course.HELD:
                return Cause.OLD_POD_WAITS(workload=self.own.title, pod=self._pending_pods[0].meta.name)
            if self._pending_pods:
                return (yield from self._finding())
        return None

    def _finding(self) -> Steps[Finding | None]:
        own = self.own
        if self._gets_help(self._pending_pods):
            return None
        others = yield from self._others()
        standing = [one for one in others if self._stands(one)]
        moving = [one for one in others if one not in standing and one.course not in _STAYING]
        with self._simulation(standing) as simulation:
            if (yield from self._let_end(simulation)):
                return None
            if (yield from self._let_go_on(simulation, moving, standing)):
                standing = []
            else:
                moving, standing = [], [one for one in standing if one.course is Course.STANDS]
        if moving:
            first = yield from self._in_the_way(one for one in moving if one.course in _KNOWN)
            if first is None:
                return None
            return self._unready(first, Variant.OTHER_UNREADY) or Cause.OTHER_ROLLOUT(workload=first.title)
        if own is None:
            if first := (yield from self._in_the_way(standing)):
                name = f"{first.kind.lower()}/{first.workload.name}"
                return Cause.OTHER_STALLED(workload=first.title, name=name)
            return None
        if own.course in (Course.UNKNOWN, Course.ON_DELETE) and not (yield from self._fits_alone(own)):
            return None
        advised = self._advised
        rollouts = tuple(one.numbers for one in (own, *standing))
        self.counted.update(rollouts)
        if rollouts != advised.rollouts or self._now >= advised.until:
            remedies = Remedies(self._state, own, standing, self._now)
            advised.finding = _stopped(own, remedies.sharers, (yield from remedies.find()))
            advised.rollouts = rollouts
            advised.until = self._now + durations.ROLLOUT_RESULT_PER_POD * remedies.simulated_pods
        return advised.finding

    def _simulation(self, rollouts: Iterable[Rollout]) -> RolloutSimulation:
        others = [pending_pod for rollout in rollouts for pending_pod in rollout.pending_pods[:1]]
        return RolloutSimulation(self._state, self._pending_pods[0], self._now, others)

    # --- what is under way ---

    def _gets_help(self, pending_pods: Sequence[Pod]) -> bool:
        age = self._now - max(parse_time(pod.meta.created) or inf for pod in pending_pods)
        return self._state.gets_help(pending_pods, age < durations.NEW_POD_HELP_WAIT, self._now)

    def _others(self) -> Steps[list[Rollout]]:
        """Return the other rollouts whose old pods may free room for this workload's pending pods.

        They are in its namespace, or on nodes that its pods could use. The rollouts that may free room for
        those are included too.
        """
        objects, found = self._state.workload_objects, list[Rollout]()
        # Those two kinds have a second revision only when their first old pod has gone.
        replacing = self._with_ending_pods("StatefulSet", "DaemonSet").union(*objects.rolling.values())
        left = {one: {pod.node_name for pod in objects.pods_of(one)} for one in sorted(replacing)}
        left.pop(self._workload, None)
        waiting = [self._pending_pods[0]]
        while left and waiting:
            namespaces = {pod.meta.namespace for pod in waiting}  # for their lock limits
            with RolloutSimulation(self._state, waiting[0], self._now, waiting[1:]) as simulation:
                nodes = simulation.matching_nodes()
            near = [one for one, used in left.items() if one.namespace in namespaces or used & nodes]
            self._courses.read(near)
            waiting = []
            for workload in near:
                del left[workload]
                if rollout := self._courses.of(workload):
                    found.append(rollout)
                    waiting += rollout.pending_pods[:1]
                yield
        return found

    def _with_ending_pods(self, *kinds: str) -> set[Ref]:
        ending = (pod for key in self._state.terminating if (pod := self._state.pods[key]).claims)
        return {one for one in map(service_of, ending) if one is not None and one.kind in kinds}

    def _stands(self, rollout: Rollout) -> bool:
        if rollout.course not in (Course.STANDS, Course.HELD) or self._gets_help(rollout.pending_pods):
            return False
        if rollout.kind != "DaemonSet":
            return True
        # On other nodes it may go on, when a new pod has become available.
        pods = self._state.workload_objects.pods_of(rollout.workload)
        lost = sum(waits(self._state, pod) or self._state.faults.is_stuck(pod, self._now) for pod in pods)
        return rollout.down <= lost and all(
            self._state.faults.is_stuck(pod, self._now) for pod in rollout.ending
        )

    def _let_end(self, simulation: RolloutSimulation) -> Steps[bool]:
        """Simulate the end of the pods that end anyway. Returns whether the workload then has room."""
        state, matching = self._state, simulation.matching_nodes()
        victims = {uid for plan in state.reservations.by_preemptor.values() for uid in plan.victims}
        for workload in sorted(self._with_ending_pods("StatefulSet")):
            victims.update(pod.meta.uid for pod in self._courses.surplus(workload))
        priority = self._pending_pods[0].priority  # unbound pods below it give way
        for name, node in list(state.nodes.items()):
            pods = list(filter(None, map(state.pods.get, simulation.pods_on(name))))
            ending = [
                pod
                for pod in pods
                if pod.ends_by_itself
                or pod.meta.deleting
                or pod.meta.uid in victims
                or (not pod.node_name and pod.priority < priority)
            ]
            is_near = name in matching or (not simulation.is_local and any(pod.claims for pod in pods))
            if is_near and (simulation.deallocate_unused(node) or ending):
                self.simulated_pods += len(ending)
                simulation.leave(ending)
                # Each pod of a DaemonSet needs its own node.
                if self._workload.kind != "DaemonSet" and simulation.fits(self._pending_pods[0], name):
                    return True
            yield from simulation.pause()
        return (yield from self._has_room(simulation, self._pending_pods, self._workload, all_pods=True))

    def _let_go_on(
        self, simulation: RolloutSimulation, moving: list[Rollout], standing: list[Rollout]
    ) -> Steps[bool]:
        """Simulate the end of the old pods of the ``moving`` rollouts.

        Each ``standing`` rollout that then has room is moved to ``moving``, and its old pods end too. Returns
        whether the workload has room in the end.
        """
        batch = list(moving)
        while True:
            for pod in (pod for rollout in batch for pod in rollout.old):
                self.simulated_pods += 1
                simulation.leave([pod])
                yield from simulation.pause()
            if batch and (
                yield from self._has_room(simulation, self._pending_pods, self._workload, all_pods=True)
            ):
                return True
            batch = []
            for rollout in list(standing):
                if (
                    yield from self._has_room(
                        simulation, rollout.pending_pods, rollout.workload, all_pods=False
                    )
                ):
                    standing.remove(rollout)
                    batch.append(rollout)
            if not batch:
                return False
            moving += batch

    def _has_room(
        self, simulation: RolloutSimulation, pending_pods: Sequence[Pod], of: Ref, *, all_pods: bool
    ) -> Steps[bool]:
        """Check whether all pending pods fit in the simulation, or any of them without ``all_pods``.

        Only the pods of a DaemonSet differ, so for other kinds only the first pod is tried.
        """
        for pending_pod in pending_pods if of.kind == "DaemonSet" else pending_pods[:1]:
            yield from simulation.pause()
            if bool(simulation.fits(pending_pod)) != all_pods:
                return not all_pods
        return all_pods

    # --- what the workload is told without a verdict ---

    def _unready(self, rollout: Rollout, cause: Cause | Variant) -> Finding | None:
        """Return a finding about new pods that block a rollout by staying unready for long, or None."""
        state, old = self._state, {pod.key for pod in (*rollout.old, *rollout.ending)}
        pods = (pod for pod in state.workload_objects.pods_of(rollout.workload) if pod.key not in old)
        late = self._now - state.options.grace
        names = sorted(p.meta.name for p in pods if not p.ready and (parse_time(p.started) or inf) < late)
        if not names or any(pod.key in state.reservations.by_preemptor for pod in rollout.pending_pods):
            return None
        return cause(workload=rollout.title, pods=len(names), pod=names[0])

    def _in_the_way(self, rollouts: Iterable[Rollout]) -> Steps[Rollout | None]:
        """Return one of ``rollouts`` whose old pods keep this workload's pending pods from fitting, or None.

        Only rollouts of the same namespace count. If this workload has no rollout itself, its pod must still
        fit once their new pods are placed. A rollout without a pending pod then counts only if its new pods
        have the locks that this workload needs.
        """
        near = [one for one in rollouts if one.workload.namespace == self._workload.namespace]
        if self.own is None:
            near = [one for one in near if one.pending_pods or self._has_equal_values(one)]
        with self._simulation(near) as simulation:
            yield from simulation.leave_all(near)
            if self.own is None:
                for rollout in near:
                    if rollout.pending_pods and not (yield from simulation.replace(rollout)):
                        return None
            node = simulation.fits(self._pending_pods[0]) if near else ""
        there = (one for one in near if any(pod.node_name == node for pod in one.old))
        return next(there, near[0]) if node else None

    def _has_equal_values(self, rollout: Rollout) -> bool:
        """Check whether the new pods of a rollout have the locks that the waiting pod would set."""
        state, old = self._state, {pod.key for pod in (*rollout.old, *rollout.ending)}
        new = (pod for pod in state.workload_objects.pods_of(rollout.workload) if pod.key not in old)
        uids = (claim.meta.uid for pod in islice(new, 8) for claim in state.claims_of(pod))
        values = {(device[0], hold.keys) for uid in uids for device, hold in state.ledger.holds_of(uid)}
        if (node := state.nodes.get(rollout.old[0].node_name)) is None:
            return False
        need = need_on(state, self._pending_pods[0], node, 1, self._now)
        return need is not None and need.values <= values

    def _fits_alone(self, own: Rollout) -> Steps[bool]:
        with self._simulation(()) as simulation:
            yield from simulation.leave_all([own])
            return bool(simulation.fits(own.pending_pods[0]))


def _stopped(own: Rollout, sharers: Sequence[Rollout], advice: str) -> Finding | None:
    if not advice:
        return None
    if own.course in (Course.UNKNOWN, Course.ON_DELETE):
        return Cause.OWN_OLD_PODS(workload=own.title, pods=len(own.old), remedies=advice)
    if own.course is Course.PAUSED:
        return Cause.PAUSED_ROLLOUT(name=own.workload.name)
    others = f"; old pods of {titles(sharers)} are in the way too" if sharers else ""
    return Cause.STALLED(kind=own.kind, name=own.workload.name, others=others, remedies=advice)
