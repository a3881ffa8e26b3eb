"""Finds the controller of another project that owns the Job of a pod, such as a JobSet.

A cluster has many Jobs, and few have such a controller. So `Owners` does not follow their pods. A Job is read
only when a closed or kept device makes its controller matter. A Job that cannot be read has none.
"""

from collections.abc import Callable, Iterable, Mapping
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import VERSIONS, Controller, Ref, controller_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations

_NO_OWNERS: Final = (*VERSIONS, "CronJob", "Node", "Pod")

type Read = Callable[[Ref, float], tuple[Controller | None, bool]]


class JobOwner(NamedTuple):
    ref: Ref | None = None
    is_awaited: bool = False


def job_of(pod: Pod) -> Ref | None:
    """Return the batch Job that controls a pod, or None.

    A custom resource whose kind is also named Job does not count. Its pods have `Pod.top` set.
    """
    return controller_of(pod) if pod.controller.startswith("Job/") and not pod.top else None


class JobOwners:
    def __init__(self, views: Mapping[Ref, object], read: Read) -> None:
        self._views, self._read = views, read
        self.namespaces: dict[str, float] = {}
        """The namespaces in which a Job with such a controller was seen, each with the last time."""
        self.discovered: set[str] = set()
        """The entries of `namespaces` that are new. The caller requeues the pending Job pods in them."""

    def of(self, pod: Pod, now: float) -> JobOwner:
        """Find the controller of a pod's Job. Requests a read of the Job if it is not known."""
        if (job := job_of(pod)) is None:
            return JobOwner()
        if (view := self._made(pod, job)) is not None:
            return JobOwner(_owner(view))
        # An earlier read may have seen another Job of this name, or none. Timestamps have whole seconds.
        created = min((parse_time(pod.meta.created) or -inf) + 1, now)
        since = created if job in self._views else max(created, now - durations.WORKLOAD_READ_RETRY)
        view, is_awaited = self._read(job, since)
        return JobOwner(None if is_awaited else _owner(view), is_awaited)

    def likeness(self, pod: Pod) -> Ref | None:
        """Return the key that keeps the pods of different Job owners from sharing a cached refusal.

        This is the Job's controller, or the Job itself while its controller is unknown.
        """
        if pod.meta.namespace not in self.namespaces or (job := job_of(pod)) is None:
            return None
        return job if (view := self._made(pod, job)) is None else _owner(view)

    def found(self, views: Iterable[object], now: float) -> bool:
        """Note the namespaces of Jobs that belong to another project's controller, among these read objects.

        Returns whether there is such a Job.
        """
        seen = {owner.namespace for view in views if (owner := _owner(view))}
        oldest = now - durations.JOB_OWNER_MEMORY
        kept = {name: time for name, time in self.namespaces.items() if time >= oldest}
        self.discovered |= seen - kept.keys()
        self.namespaces = kept | dict.fromkeys(seen, now)
        return bool(seen)

    def _made(self, pod: Pod, job: Ref) -> Controller | None:
        """Return the cached Job that created a pod. A recreated Job with the same name does not count."""
        view = self._views.get(job)
        if isinstance(view, Controller) and view.revision and view.revision in pod.labels.items():
            return view
        return None


def _owner(view: object) -> Ref | None:
    owner = view.owner if isinstance(view, Controller) and view.kind == "Job" else None
    return None if owner is None or owner.kind in _NO_OWNERS else owner
