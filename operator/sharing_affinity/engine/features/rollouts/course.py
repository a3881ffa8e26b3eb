"""Says how far a rollout has come, and whether its controller removes a further old pod while pods wait.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/deployment/rolling.go
"""

from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Controller, Ref, controller_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.workloads.objects import revision_of


class Course(Enum):
    GOES_ON = auto()
    STANDS = auto()
    """The controller removes no further old pod until a new one runs."""
    HELD = auto()
    """An old pod waits for a device, and the controller waits for that pod. This happens after a rollback."""
    PAUSED = auto()
    ON_DELETE = auto()
    UNKNOWN = auto()
    """The controller cannot be read, or is not a Deployment, StatefulSet or DaemonSet."""


@dataclass(frozen=True, slots=True, eq=False)
class Rollout:
    """The status of one workload's rollout: its pending, old and terminating pods, and its limits.

    ``pending_pods`` are new pods, or old pods if the course is `HELD`. The fields after ``ending`` mean
    nothing if the course is `GOES_ON` or `HELD`.
    """

    workload: Ref
    course: Course
    pending_pods: Sequence[Pod]
    old: Sequence[Pod]
    ending: Sequence[Pod]
    missing: int = 0
    """The number of new pods that still need devices, including pods that are not created yet."""
    unavailable: int = 0
    """The number of replicas that the update strategy allows to be unavailable."""
    is_adjustable: bool = False
    """Whether a higher maxUnavailable would let further old pods go."""
    in_batches: bool = False
    """Whether old pods go only when no replica is missing, and then ``unavailable`` at once."""
    down: int = 0
    down_at_most: int = 0
    """The number of unavailable replicas now (``down``), and if all old pods end (``down_at_most``)."""
    ages: Mapping[str, str] = field(default_factory=dict)
    """The creationTimestamps of the old ReplicaSets, if there are several."""

    @property
    def kind(self) -> str:
        return self.workload.kind

    @property
    def numbers(self) -> Hashable:
        """A key for cached results: the workload, its course, and its counts `missing` and `unavailable`."""
        return self.workload, self.course, self.missing, self.unavailable

    @property
    def nodes(self) -> set[str]:
        """The nodes on which a DaemonSet still needs a new pod."""
        return targets(self.pending_pods) | {pod.node_name for pod in self.old}

    @property
    def title(self) -> str:
        return f"{self.workload.kind} {self.workload.name}"


def waits(state: Handle, pod: Pod) -> bool:
    return pod.key in state.pending and not (pod.node_name or state.is_served(pod))


def ordinal(pod: Pod) -> int:
    number = pod.meta.name.rpartition("-")[2]
    return int(number) if number.isdecimal() else 0


class Courses:
    """Finds the status of rollouts from their pods and controllers.

    Methods raise `NotReady` until the controllers have been read after the time ``since``.
    """

    def __init__(self, state: Handle, since: float, now: float) -> None:
        self._state, self._objects, self._since, self._now = state, state.workload_objects, since, now

    def read(self, workloads: Collection[Ref]) -> None:
        """Request the controllers of these workloads and of their pods, unless they were read recently.

        All are requested together. Raises `NotReady` while any of them is still to be read.
        """
        pods = (pod for one in workloads if one.kind == "Deployment" for pod in self._objects.pods_of(one))
        refs = {*workloads, *map(controller_of, pods)}
        outdated = [ref for ref in refs if ref and self._objects.controller(ref, self._since)[1]]
        if outdated:
            raise NotReady(())

    def read_beside(self, workload: Ref) -> None:
        """Request the controllers of all rollouts in a workload's namespace. Raises `NotReady` until read."""
        self.read(self._objects.rolling.get(workload.namespace, ()))

    def of(self, workload: Ref) -> Rollout | None:
        """Return the status of a workload's rollout, or None if the workload has no old pod to replace."""
        self.read([workload])
        pods, top = self._objects.pods_of(workload), self._read(workload)
        live = [pod for pod in pods if not pod.meta.deleting]
        current = self._current(live, top)
        new = [pod for pod in live if revision_of(pod) == current]
        old = [pod for pod in live if revision_of(pod) != current]
        if top is not None and top.stateful is not None and top.rolls:
            old = [pod for pod in old if ordinal(pod) >= top.partition]
        if not old:
            return None
        pending_pods = sorted((pod for pod in new if waits(self._state, pod)), key=lambda pod: pod.key)
        rollout = Rollout(
            workload, Course.GOES_ON, pending_pods, old, [pod for pod in pods if pod.meta.deleting]
        )
        # Without a rule, the worst one is assumed: each old pod stays until a further new one runs.
        slowest = replace(rollout, missing=len(old) + len(pending_pods), unavailable=len(pending_pods))
        if top is None or top.kind not in ("Deployment", "StatefulSet", "DaemonSet"):
            return replace(slowest, course=Course.UNKNOWN)
        if not top.rolls and top.kind != "Deployment" and not (top.stateful and top.stateful.updated):
            staying = sum(self._is_available(pod, top) for pod in new)
            return replace(slowest, course=Course.ON_DELETE, down_at_most=top.replicas - staying)
        outdated = sorted((pod for pod in old if waits(self._state, pod)), key=lambda pod: pod.key)
        if top.stateful and top.rolls and not top.parallel and outdated:
            return replace(rollout, course=Course.HELD, pending_pods=outdated)
        if not (top.replicas and top.observed and (top.paused or (top.rolls and pending_pods))):
            return rollout
        available = {pod.key for pod in live if self._is_available(pod, top)}
        wanted = top.replicas
        if top.kind == "DaemonSet":
            # It wants a pod on each node. While it surges, the old pod is there beside the waiting one.
            wanted = len({pod.node_name for pod in live if pod.node_name})
            if not self._surges(rollout):
                wanted += sum(not pod.node_name for pod in live)
        staying = len(available - {pod.key for pod in old})
        rollout = replace(rollout, down=max(wanted - len(available), 0), down_at_most=wanted - staying)
        if top.kind == "Deployment":
            return self._of_deployment(rollout, top, len(new) - len(pending_pods))
        return (
            self._of_stateful_set(rollout, top, live)
            if top.stateful
            else replace(rollout, course=Course.STANDS)
        )

    def surplus(self, workload: Ref) -> list[Pod]:
        """Return the pods that a StatefulSet is going to remove, one after the other, as it scales down."""
        top, pods = self._read(workload), self._objects.pods_of(workload)
        kept = top.stateful.ordinals if top and top.stateful else None
        return [pod for pod in pods if kept is not None and ordinal(pod) not in kept]

    def _of_deployment(self, rollout: Rollout, top: Controller, served: int) -> Rollout:
        rollout = replace(rollout, missing=top.replicas - served, ages=self._ages(rollout.old))
        if top.min_available is None:
            return replace(rollout, course=Course.PAUSED, is_adjustable=True)
        if len(rollout.old) + served > top.min_available or rollout.missing <= 0:
            return rollout  # the controller removes an old pod once these are available
        unavailable = top.replicas - top.min_available
        return replace(rollout, course=Course.STANDS, unavailable=unavailable, is_adjustable=True)

    def _of_stateful_set(self, rollout: Rollout, top: Controller, live: Sequence[Pod]) -> Rollout:
        state, limit = self._state, top.max_unavailable(self._state.options.kubernetes_version)
        lost = [
            pod
            for pod in (*live, *rollout.ending)
            if waits(state, pod) or state.faults.is_stuck(pod, self._now)
        ]
        old, down = sorted(map(ordinal, rollout.old), reverse=True), set(map(ordinal, lost))
        goes_on = top.stateful and top.stateful.deleted_next(state.options.kubernetes_version, old, down)
        placed = sum(not waits(state, pod) for pod in live) - sum(not waits(state, p) for p in rollout.old)
        return replace(
            rollout,
            course=Course.GOES_ON if goes_on else Course.STANDS,
            missing=max(top.replicas - placed, len(rollout.old) + len(rollout.pending_pods)),
            unavailable=limit or 1,
            is_adjustable=top.parallel and limit is not None,
            in_batches=not top.parallel,
        )

    def _surges(self, rollout: Rollout) -> bool:
        return not targets(rollout.pending_pods).isdisjoint(pod.node_name for pod in rollout.old)

    def _is_available(self, pod: Pod, top: Controller) -> bool:
        since = parse_time(pod.replica.ready_since) or 0.0
        return bool(pod.node_name) and pod.ready and (not top.min_ready or since + top.min_ready < self._now)

    def _read(self, ref: Ref | None) -> Controller | None:
        controller, is_outdated = self._objects.controller(ref, self._since) if ref else (None, False)
        if is_outdated:
            raise NotReady(())
        return controller

    def _ages(self, old: Sequence[Pod]) -> dict[str, str]:
        """Return the creationTimestamp of each ReplicaSet of the ``old`` pods, or {} if there is only one.

        If a ReplicaSet cannot be read, the time of its oldest pod is used.
        """
        oldest = {pod.controller: pod for pod in sorted(old, key=lambda pod: pod.meta.created, reverse=True)}
        known = {name: self._read(controller_of(pod)) for name, pod in oldest.items() if len(oldest) > 1}
        return {name: (made_by or oldest[name]).meta.created for name, made_by in known.items()}

    def _current(self, live: list[Pod], top: Controller | None) -> Hashable:
        """Return the revision to which a workload rolls out.

        If its controllers cannot be read, that is the revision of the youngest pending pod.
        """
        youngest = sorted(live, key=lambda pod: (waits(self._state, pod), pod.meta.created), reverse=True)
        one_each = {revision_of(pod): pod for pod in youngest}
        label = top.revision_among(live) if top is not None else None
        for revision, pod in one_each.items():
            if top is not None and top.kind == "Deployment":
                made_by = self._read(controller_of(pod))
                if made_by is None or made_by.digest == top.digest:
                    return revision
            elif label is None or label in pod.labels.items():
                return revision
        return None


def targets(pods: Sequence[Pod]) -> set[str]:
    """Return the nodes for which a DaemonSet has created these pods, from their node affinity."""
    terms = (term for pod in pods if pod.node_affinity for term in pod.node_affinity.terms)
    return {name for term in terms for requirement in term.fields for name in requirement.values}
