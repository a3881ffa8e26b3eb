"""Decides which answers a command may compute if the caller cannot list all kinds that the operator reads.

Without all claims a locked device looks clean, and without nodes every pod seems to fit. A warning does not
make such a verdict right, so it is not given.
"""

from collections.abc import Set
from typing import Final

from sharing_affinity.api import Pod, names
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing.json_types import JSON

FOR_DEVICES: Final = frozenset({
    "ResourceSlice", names.SLICE_KIND, names.DRIVER_KIND, "DeviceTaintRule", "DeviceClass", "ResourceClaim",
    "Pod",
})  # fmt: skip
"""The kinds that are needed to decide whether a claim can get a device."""
SETTINGS: Final = "Lease"
_FOR_VOLUMES: Final = (
    "PersistentVolume", "PersistentVolumeClaim", "StorageClass", "CSINode", "CSIDriver", "CSIStorageCapacity",
    "VolumeAttachment",
)  # fmt: skip
_OF_DEVICES: Final = (Cause.NO_DEVICE.name, Cause.CLOSED.name)
"""The causes for rejecting a node that are about its devices, although the answer lists no device."""
_OF_UNSEEN: Final = tuple(
    cause.name
    for cause in (
        Cause.NODE_OPERATIONS, Cause.ORDINARY_DEVICES_FREE, Cause.EXTENDED_RESOURCE, Cause.MISSING_PVC,
        Cause.LOST_PVC, Cause.UNBOUND_PVC, Cause.NO_VOLUME_LEFT,
    )
)  # fmt: skip
"""The causes for rejecting a device or a pod that depend on nodes or volumes."""


def for_placing(*pods: Pod) -> set[str]:
    """Return the kinds, besides `FOR_DEVICES`, that are needed to decide whether these pods fit on a node.

    Other kinds only affect which of the fitting nodes is chosen.
    """
    needed = {"Node"}
    for pod in pods:
        if pod.volumes or any(pod.storage):
            needed.update(_FOR_VOLUMES)
        if any(term.namespace_labels for term in (*pod.pod_affinity, *pod.pod_anti_affinity)):
            needed.add("Namespace")
        if pod.group:
            needed.add("PodGroup")
    return needed


def can_decide(unseen: Set[str]) -> bool:
    return SETTINGS not in unseen and unseen.isdisjoint(FOR_DEVICES)


def holds(answer: JSON, pod: Pod, unseen: Set[str]) -> bool:
    """Check whether an answer of ``explain`` is right although the caller cannot list the ``unseen`` kinds.

    It is right if the pod is bound, or if its placement needs none of those kinds. It is also right if the
    pod is refused only for reasons that do not depend on nodes or volumes.
    """
    if pod.node_name or unseen.isdisjoint(for_placing(pod)):
        return True
    if answer["node"] is not None or answer["reason"] == "AlreadyAllocated":
        return False
    if not (reasons := [*answer["nodes"], *answer["rest"]]):
        return answer["finding"] is not None and answer["finding"]["cause"] not in _OF_UNSEEN
    return bool(answer["nodes"]) and all(
        entry["cause"] not in _OF_UNSEEN if entry.get("devices") else entry["cause"] in _OF_DEVICES
        for entry in reasons
    )
