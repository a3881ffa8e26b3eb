"""What is read of a pod only to judge it as a replica: against its template, and for its availability."""

import re
from typing import Final, NamedTuple

from sharing_affinity.api.core.local_data import LocalData, read_local_data
from sharing_affinity.api.core.resources import Amounts, stated_requests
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
    local_data: LocalData = LocalData.NONE
    eviction: evictions.PlannedEviction | None = None


NO_REPLICA: Final = Replica()
DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
INDEX_FAILURES: Final = "batch.kubernetes.io/job-index-failure-count"
_LISTS: Final = ("initContainers", "containers")
_CONTAINER: Final[Fields] = dict.fromkeys(("name", "image", "resources"))


def read_replica(pod: Reader, containers: tuple[Container, ...] | None = None) -> Replica:
    """Read a pod. ``containers`` is the result of `read_containers`, if the caller has it."""
    metadata = pod.obj("metadata")
    annotations = metadata.obj("annotations").data
    return Replica(
        read_containers(pod.obj("spec")) if containers is None else containers,
        metadata.integer("generation") == 1 + metadata.has("deletionTimestamp"),  # a deletion counts too
        _ready_since(pod.obj("status")),
        annotations.get(DELETE_BY_DEVICE_ANNOTATION) == "true",
        annotated_number(annotations[DELETION_COST]) if DELETION_COST in annotations else None,
        annotated_number(annotations[INDEX_FAILURES]) if INDEX_FAILURES in annotations else 0,
        read_local_data(pod.obj("spec"), scale_down.of_owner(annotations)),
        evictions.read(annotations[evictions.ANNOTATION]) if evictions.ANNOTATION in annotations else None,
    )


def _ready_since(status: Reader) -> str:
    for condition in status.each("conditions"):
        if condition.data.get("type") == "Ready" and condition.data.get("status") == "True":
            return shared(condition.text("lastTransitionTime"))
    return ""


def annotated_number(value: object) -> int:
    """Read the value of an annotation as controllers do: anything but a number is 0."""
    return int(text) if re.fullmatch(r"-?[0-9]{1,10}", text := str(value)) else 0


def _containers(spec: Reader) -> tuple[Container, ...]:
    listed = (container for field in _LISTS for container in spec.each(field))
    return tuple(Container(c.text("name"), str(c.data.get("image")), stated_requests(c)) for c in listed)


read_containers: Final = once(_containers, "spec", only=dict.fromkeys(_LISTS, _CONTAINER))
