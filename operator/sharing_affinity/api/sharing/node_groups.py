"""The view of a SharingAffinityNodeGroup: nodes with devices that an autoscaler adds and removes."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.core.nodes import PodToleration, read_tolerations
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.reasons import READY, GroupReason

STARTUP_TIMEOUT: Final = 900
KARPENTER_POOL_LABEL: Final = "karpenter.sh/nodepool"
_LOWEST_PRIORITY: Final = -(1 << 31)
EXPENDABLE_BELOW: Final = -10
"""The default of Cluster Autoscaler's --expendable-pods-priority-cutoff."""
_FIELDS: Final = (
    "autoscaler", "deviceClassNames", "nodeSelector", "tolerations", "maxNodes", "startupTimeoutSeconds",
    "priorityCutoff", "consolidate",
)  # fmt: skip


class Autoscaler(StrEnum):
    KARPENTER = "Karpenter"
    CLUSTER_AUTOSCALER = "ClusterAutoscaler"


@dataclass(frozen=True, slots=True)
class Pause:
    """A group or a pod asks for no node before ``until``. ``failures`` counts its useless nodes in a row."""

    failures: int = 0
    until: float = 0.0


@dataclass(frozen=True, slots=True)
class NodeGroup:
    """``pause`` is from the status. It ends with a change of the spec."""

    meta: ObjectMeta
    generation: int
    autoscaler: Autoscaler
    device_classes: frozenset[str]
    node_selector: Mapping[str, str]
    tolerations: tuple[PodToleration, ...]
    max_nodes: int
    startup_timeout: int = STARTUP_TIMEOUT
    pause: Pause = Pause()
    unsupported: tuple[str, ...] = ()
    priority_cutoff: int = _LOWEST_PRIORITY
    """Pods with a lower priority neither ask for a node nor keep one."""
    asked_nodes: int = 0
    """From the status: the nodes that the operator has asked the autoscaler for, and that have not come."""
    overdue: bool = False
    """From the status: each of these was asked for more than `startup_timeout` ago."""
    limited: bool = False
    """From the status: waiting pods need more than `max_nodes`."""
    consolidates: bool = False
    """Whether the autoscaler may remove a node whose holders have room elsewhere."""
    released_node: str = ""
    """From the status: the node with holders that the autoscaler may remove now."""
    is_working: bool = False
    """From the status: the operator creates the group's keep pods. A pause stops only the ask pods."""

    @property
    def name(self) -> str:
        return self.meta.name

    @property
    def sizes_nodes(self) -> bool:
        """Whether ask pods have requests. Karpenter chooses the instance type by them. Cluster Autoscaler
        also scales for the waiting pods themselves, and would count the requests twice."""
        return self.autoscaler is Autoscaler.KARPENTER


def _says_working(condition: Reader) -> bool:
    is_true, is_paused = condition.text("status") == "True", condition.text("reason") == GroupReason.PAUSED
    return condition.text("type") == READY and (is_true or is_paused)


def parse_node_group(raw: object) -> NodeGroup:
    """A SharingAffinityNodeGroup. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, names.NODE_GROUP_KIND)
    spec, status = root.obj("spec"), root.obj("status")
    autoscaler, selector = spec.text("autoscaler", None), spec.text_map("nodeSelector")
    if autoscaler not in tuple(Autoscaler):
        raise spec.fail("autoscaler", f"is {autoscaler!r}, not {' or '.join(Autoscaler)}")
    if not selector:
        raise spec.fail("nodeSelector", "is missing")
    generation = root.obj("metadata").integer("generation")
    pause = Pause(status.integer("failures"), status.time("pausedUntil") or 0.0)
    is_current = status.integer("observedGeneration") == generation
    cutoff = _LOWEST_PRIORITY if autoscaler == Autoscaler.KARPENTER else EXPENDABLE_BELOW
    return NodeGroup(
        meta=read_meta(root),
        generation=generation,
        autoscaler=Autoscaler(autoscaler),
        device_classes=frozenset(spec.texts("deviceClassNames")),
        node_selector=selector,
        tolerations=read_tolerations(spec),
        max_nodes=spec.integer("maxNodes", None),
        startup_timeout=spec.integer("startupTimeoutSeconds", STARTUP_TIMEOUT),
        pause=pause if is_current else Pause(),
        unsupported=spec.unknown(*_FIELDS),
        priority_cutoff=spec.integer("priorityCutoff", cutoff),
        consolidates=spec.flag("consolidate"),
        released_node=status.text("releasedNode"),
        is_working=is_current and any(map(_says_working, status.each("conditions"))),
        asked_nodes=status.integer("askedNodes"),
        limited=any(one.text("reason") == GroupReason.AT_MAXIMUM for one in status.each("conditions")),
        overdue=any(one.text("reason") == GroupReason.OVERDUE for one in status.each("conditions")),
    )
