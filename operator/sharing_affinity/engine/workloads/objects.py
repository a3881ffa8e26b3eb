"""The controllers and ResourceClaimTemplates that are known, and the pods with claims of each workload.

A cluster has many of these objects, and few matter. So they are not watched. A query adds the objects that it
lacks to `wanted`. The caller reads them, calls `note`, and repeats the query. Objects of files are observed
like all others.
"""

import heapq
import weakref
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice
from math import inf
from typing import Any, Final, NamedTuple

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.api.apps.controllers import (
    REVISION_HASH,
    VERSIONS,
    Controller,
    Ref,
    controller_of,
    parse_controller,
    top_of,
    workload_of,
)
from sharing_affinity.api.dra.claim_templates import TEMPLATE, parse_template
from sharing_affinity.api.sharing.extended_resources import shape_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.job_owners import JobOwners
from sharing_affinity.engine.workloads.open_moves import OpenMoves
from sharing_affinity.engine.workloads.owners import Owners
from sharing_affinity.engine.workloads.views import LazyViews, View

KINDS: Final = (*VERSIONS, TEMPLATE)
BY_UID: Final = "*"
"""The kind of a `Ref` that has a UID as its name. To find that controller takes lists, so it is done once."""

_SERVICES: Final = ("ReplicaSet/", "StatefulSet/", "DaemonSet/", "ReplicationController/")
_NO_WORKLOADS: Final = ("Node/", "Pod/", "Deployment/")
"""A Deployment controls only released pods, which it does not replace."""

type Revision = tuple[str, str | None]


class Answers(NamedTuple):
    """The results of reading objects from the API server.

    ``failed`` has the HTTP status, or 0 without an answer.
    """

    found: Mapping[Ref, dict[str, Any]]
    failed: Mapping[Ref, int]


def parse(raw: Mapping[str, Any]) -> View:
    return parse_template(raw) if raw["kind"] == TEMPLATE else parse_controller(raw)


class WorkloadObjects:
    """Caches the controllers and ResourceClaimTemplates that were read, and indexes pods by workload.

    ``traced`` is a callback that gets the time of a read. It is called if the read may have shown which pods
    belong to one workload, or which pods can be evicted.
    """

    def __init__(self, pods: Mapping[PodKey, Pod], traced: Callable[[float], None] = lambda _: None) -> None:
        self._pods, self._traced = pods, traced
        self._members: dict[Ref, dict[PodKey, None]] = {}
        self._owned: dict[str, dict[PodKey, None]] = {}
        self._revisions: dict[Ref, Counter[Revision]] = {}
        self.rolling: dict[str, set[Ref]] = {}
        """The workloads with pods of more than one revision, by namespace."""
        self.views = LazyViews()
        self.owners = Owners(pods, self.views)
        self.open_moves = OpenMoves()
        self.job_owners = JobOwners(self.views, partial(WorkloadObjects._job, weakref.proxy(self)))
        self.on_demand = False
        """Whether the caller reads the `wanted` objects.

        Otherwise, an object that was not observed does not exist.
        """
        self.wanted: dict[Ref, float] = {}
        """The objects that queries have lacked, each with the earliest time from which a read is fresh
        enough.
        """
        self._reads: dict[Ref, tuple[float, bool]] = {}
        """When each object was asked for, and whether it was not found."""
        self.of_holders: set[Ref] = set()
        """The controllers that have to be read before their pods can be victims."""
        self.revision = 0
        """Grows with each call of `note`."""
        self.lacking_costs: dict[str, None] = {}
        """The UIDs of the controllers with a pod that may wait for its deletion cost."""
        self.template_users: dict[PodKey, Pod] = {}
        """The pods that need the template of an extended resource."""

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        """Update the indexes of workloads after a pod was added, changed or deleted."""
        self.open_moves.follow(before, pod)
        if pod is not None and lacks_cost(pod):
            self.lacking_costs[pod.owner_uid] = None
        if pod is not None and pod.claims and needs_template(pod):
            self.template_users[pod.key] = pod
        elif before is not None and self.template_users:
            self.template_users.pop(before.key, None)
        if before and pod and _ties(before) == _ties(pod):
            return
        self.owners.follow(before, pod)
        if before is not None and (workload := _member_of(before)):
            _discard(self._members, workload, before.key)
            self._revisions[workload] -= Counter([revision_of(before)])
            if workload.namespace in self.rolling and not self.has_revisions(workload):
                self._stop_rolling(workload)
            if workload not in self._members:
                del self._revisions[workload]
            if before.owner_uid:
                _discard(self._owned, before.owner_uid, before.key)
            if pod is None and before.owner_uid not in self._owned:
                self.lacking_costs.pop(before.owner_uid, None)
        if pod is not None and (workload := _member_of(pod)):
            self._members.setdefault(workload, {})[pod.key] = None
            self._revisions.setdefault(workload, Counter())[revision_of(pod)] += 1
            if self.has_revisions(workload):
                self.rolling.setdefault(workload.namespace, set()).add(workload)
            if pod.owner_uid:
                self._owned.setdefault(pod.owner_uid, {})[pod.key] = None

    def has_revisions(self, workload: Ref) -> bool:
        """Check whether a workload has pods of more than one revision."""
        return len(self._revisions.get(workload, ())) > 1

    def _stop_rolling(self, workload: Ref) -> None:
        self.rolling[workload.namespace].discard(workload)
        if not self.rolling[workload.namespace]:
            del self.rolling[workload.namespace]

    def controller(self, ref: Ref, since: float) -> tuple[Controller | None, bool]:
        """Return the cached controller ``ref`` or None, and whether the caller should wait for a read of it.

        A read is requested unless the controller was read at or after the time ``since``.
        """
        view = self.views.get(ref)
        return view if isinstance(view, Controller) else None, self.on_demand and self.ask(ref, since)

    def maker_of(self, pod: Pod) -> Controller | None:
        """Return the cached controller of a pod, or None if it was not read or has another UID.

        Objects from files may lack the UID. Then the name is enough.
        """
        view = self.views.get(ref) if (ref := controller_of(pod)) else None
        if not isinstance(view, Controller):
            return None
        comparable = view.meta.uid and pod.owner_uid and "/" not in pod.owner_uid
        return None if comparable and view.meta.uid != pod.owner_uid else view

    def knows_maker(self, holder: Pod, now: float) -> bool:
        """Check whether a pod's controller is cached. Requests a read if it is missing, or expires soon."""
        is_known, ref = self.maker_of(holder) is not None, controller_of(holder)
        if ref is not None and self.ask(ref, now - durations.WORKLOAD_READ_EXPIRY / 2) and not is_known:
            self.of_holders.add(ref)
        return is_known

    def _job(self, ref: Ref, since: float) -> tuple[Controller | None, bool]:
        """Return the cached Job ``ref`` or None, and whether the caller should wait for a read of it.

        A read is requested unless the Job was read at or after the time ``since``. A standby replica makes
        that read too, because the Job may be deleted before a failover.
        """
        view, is_awaited = self.controller(ref, since)
        if is_awaited:
            self.owners.wanted[ref] = None
        return view, is_awaited

    def pods_of(self, workload: Ref) -> list[Pod]:
        """List the unfinished pods of a workload, of all revisions."""
        return [pod for key in self._members.get(workload, ()) if not (pod := self._pods[key]).finished]

    def has_pods(self, workload: Ref) -> bool:
        return workload in self._members

    def current(self, pod: Pod) -> Pod:
        """Return the cached version of a pod, in which `Pod.top` names the topmost controller."""
        return self._pods.get(pod.key, pod)

    def owned_by(self, owner_uid: str) -> list[Pod]:
        return [self._pods[key] for key in self._owned.get(owner_uid, ())]

    def any_pod_of(self, owner_uid: str) -> Pod | None:
        return next((self._pods[key] for key in self._owned.get(owner_uid, ())), None)

    def ask(self, ref: Ref, since: float) -> bool:
        """Request a read of a controller or template, unless it was read at or after the time ``since``.

        Returns whether the caller should wait for the read. A controller that is known only by its UID is
        read once.
        """
        read = self._reads.get(ref)
        if ref.kind == BY_UID:
            if read or not self.on_demand:
                return False
        elif ref.kind not in KINDS or (read[0] >= since if read else ref in self.views):
            return False
        self.wanted[ref] = max(since, self.wanted.get(ref, -inf))
        return self.on_demand

    def is_deleted(self, ref: Ref) -> bool:
        if ref in self._reads:
            return self._reads[ref][1]
        return ref.kind in (*KINDS, BY_UID) and not (self.on_demand or ref in self.views)

    def awaits_owners(self, pod: Pod) -> bool:
        """Check whether a pending read of owners may still add other pods to this pod's workload."""
        return self.on_demand and self.owners.is_awaited(pod)

    def most_wanted(self, count: int) -> list[Ref]:
        """Return at most ``count`` objects to read next.

        Objects that need the freshest read come first, because an eviction waits for them.
        """
        first = heapq.nlargest(count, self.wanted, key=self.wanted.__getitem__)
        owners = (ref for ref in reversed(self.owners.wanted) if ref not in self.wanted)
        return [*first, *islice(owners, count - len(first))]

    def note(self, answers: Answers, asked_at: float) -> None:
        """Store the API server's answers to reads that were sent after ``asked_at``, and drop expired
        objects.
        """
        self.revision += 1
        oldest = asked_at - durations.WORKLOAD_READ_EXPIRY
        for ref in [ref for ref, (at, _) in self._reads.items() if at < oldest]:
            del self._reads[ref]
            self.views.pop(ref, None)
        for ref in (*answers.found, *answers.failed):
            self._reads[ref] = asked_at, answers.failed.get(ref) == 404
            self.wanted.pop(ref, None)
            self.views.pop(ref, None)
        for ref, raw in answers.found.items():
            with suppress(BadObject):  # it stays unknown
                view = parse(raw)
                named = Ref(raw["kind"], *view.meta.key)
                self.views[named], self._reads[named] = view, self._reads[ref]
        traced = [ref for ref in (*answers.found, *answers.failed) if ref in self.owners.wanted]
        self.owners.found([ref for ref in answers.found if ref in self.views], self.views.get)
        self.owners.failed({ref: answers.failed.get(ref, 0) for ref in traced}, asked_at)
        has_owner = self.job_owners.found(map(self.views.get, answers.found), asked_at)
        answered = self.of_holders - self.wanted.keys()
        self.of_holders -= answered
        is_news = has_owner or answered or self.owners.outdated
        if is_news or any(ref.kind not in ("StatefulSet", "Job") for ref in traced):
            self._traced(asked_at)


def needs_template(pod: Pod) -> bool:
    """Check whether an unfinished pod still needs a ResourceClaimTemplate for its extended resources.

    Admission has converted these resources to claims from such a template. The pod needs it until it has both
    a node and the generated claim. A copy of a running pod has only the node.
    """
    for entry in pod.claims:
        if not (pod.node_name and entry.claim) and shape_of(entry.template):
            return not pod.finished
    return False


def service_of(pod: Pod) -> Ref | None:
    """Return the workload of a pod, if the workload keeps its pods running, as a Deployment does."""
    if pod.controller.startswith(_SERVICES):
        return workload_of(pod)
    is_kept_running = pod.controller and not (pod.ends_by_itself or pod.controller.startswith(_NO_WORKLOADS))
    return workload_of(pod) if is_kept_running else None


def family_of(pod: Pod) -> Ref | None:
    """Return the long-running workload of a pod. The StatefulSets of one controller count as one workload."""
    return top_of(pod) if pod.top and not pod.ends_by_itself else service_of(pod)


def revision_of(pod: Pod) -> Revision:
    return pod.controller, pod.labels.get(REVISION_HASH)


def _member_of(pod: Pod) -> Ref | None:
    return service_of(pod) if pod.claims else None


def lacks_cost(pod: Pod) -> bool:
    """Check whether a bound pod asks for a deletion cost, and has none yet.

    Only ReplicaSets and ReplicationControllers read the cost.
    """
    asks = pod.replica.by_device and pod.replica.cost is None and pod.owner.startswith("Replica")
    return asks and bool(pod.node_name) and not (pod.meta.deleting or pod.finished)


def _ties(pod: Pod) -> object:
    return pod.claims and (pod.owner_uid, pod.controller, pod.labels, pod.top, pod.ends)


def _discard(index: dict[Any, dict[PodKey, None]], group: object, pod: PodKey) -> None:
    del index[group][pod]
    if not index[group]:
        del index[group]
