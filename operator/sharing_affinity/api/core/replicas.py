"""What is read of a pod only to judge it as a replica: against its template, and for its availability."""

import re
from typing import Final, NamedTuple

from sharing_affinity.api.core.local_data import NO_LOCAL_DATA, LocalData, read_local_data
from sharing_affinity.api.core.probes import PROBES, is_probed
from sharing_affinity.api.core.resources import Amounts, read_limits, stated_requests
from sharing_affinity.api.names import DELETE_BY_DEVICE_ANNOTATION
from sharing_affinity.api.parsing.reader import Fields, Reader, once, shared
from sharing_affinity.api.stored import evictions, scale_down


class Container(NamedTuple):
    name: str
    image: str
    requests: Amounts


class Replica(NamedTuple):
    containers: tuple[Container, ...] = ()
    unchanged: bool = False
    """Whether the spec is known to be as admission left it. A resize changes it, for example."""
    ready_since: str = ""
    by_device: bool = False
    """Whether the pod asks for the deletion cost of its device."""
    cost: int | None = None
    index_failures: int = 0
    """How many pods of the same index of a Job have failed before."""
    local_data: LocalData = NO_LOCAL_DATA
    eviction: evictions.PlannedEviction | None = None
    is_probed: bool = False
    """Whether a probe or a readiness gate keeps the pod unready until it works."""
    restarts: int = 0
    """The restarts of all its containers."""
    host_network: bool = False
    priority_class: str = ""
    limits: Amounts = frozendict()


NO_REPLICA: Final = Replica()
DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
INDEX_FAILURES: Final = "batch.kubernetes.io/job-index-failure-count"
STATUS_LISTS: Final = ("initContainerStatuses", "containerStatuses")
_LISTS: Final = ("initContainers", "containers")
_CONTAINER: Final[Fields] = {**dict.fromkeys(("name", "image", "resources", "restartPolicy")), **PROBES}


def read_replica(pod: Reader, of_spec: Replica | None = None) -> Replica:
    """Read a pod. ``of_spec`` is the result of `read_replica_spec`, if the caller has it."""
    metadata, spec, status = pod.obj("metadata"), pod.obj("spec"), pod.obj("status")
    annotations = metadata.obj("annotations").data
    eviction = annotations.get(evictions.ANNOTATION)
    return (of_spec or read_replica_spec(spec))._replace(
        # A deletion counts too.
        unchanged=metadata.integer("generation") == 1 + metadata.has("deletionTimestamp"),
        ready_since=_ready_since(status),
        by_device=annotations.get(DELETE_BY_DEVICE_ANNOTATION) == "true",
        cost=annotated_number(annotations[DELETION_COST]) if DELETION_COST in annotations else None,
        index_failures=annotated_number(annotations[INDEX_FAILURES]) if INDEX_FAILURES in annotations else 0,
        local_data=read_local_data(spec, scale_down.of_owner(annotations)),
        eviction=None if eviction is None else evictions.read(eviction),
        restarts=sum(one.integer("restartCount") for field in STATUS_LISTS for one in status.each(field)),
    )


def _ready_since(status: Reader) -> str:
    for condition in status.each("conditions"):
        if condition.data.get("type") == "Ready" and condition.data.get("status") == "True":
            return shared(condition.text("lastTransitionTime"))
    return ""


def annotated_number(value: object) -> int:
    """Read the value of an annotation as controllers do: anything but a number is 0."""
    return int(text) if re.fullmatch(r"-?[0-9]{1,10}", text := str(value)) else 0


def _replica_spec(spec: Reader) -> Replica:
    """Read the fields that all replicas have in common."""
    listed = (container for field in _LISTS for container in spec.each(field))
    return Replica(
        tuple(Container(c.text("name"), str(c.data.get("image")), stated_requests(c)) for c in listed),
        is_probed=is_probed(spec),
        host_network=spec.flag("hostNetwork"),
        priority_class=spec.text("priorityClassName"),
        limits=read_limits(spec),
    )


read_replica_spec: Final = once(
    _replica_spec,
    "spec",
    only={
        **dict.fromkeys(_LISTS, _CONTAINER),
        **dict.fromkeys(("readinessGates", "hostNetwork", "priorityClassName")),
    },
)
