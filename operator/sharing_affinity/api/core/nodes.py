"""Views of nodes, their taints, and the tolerations of pods."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.core.node_features import read_declared
from sharing_affinity.api.core.resources import Amounts, read_amounts
from sharing_affinity.api.parsing.meta import ObjectMeta, read_labels, read_meta
from sharing_affinity.api.parsing.quantity import INT64_MAX
from sharing_affinity.api.parsing.reader import Reader

_DECIMAL: Final = re.compile("0|-?[1-9][0-9]{0,18}")
NOT_READY: Final = "node.kubernetes.io/not-ready"
UNREACHABLE: Final = "node.kubernetes.io/unreachable"
DOWN_TAINTS: Final = frozenset({NOT_READY, UNREACHABLE, "node.kubernetes.io/out-of-service"})
"""The keys of the taints that mark a node as down."""
REMOVAL_TAINTS: Final = frozenset(
    {"karpenter.sh/disrupted", "karpenter.sh/rebooting", "ToBeDeletedByClusterAutoscaler"}
)
"""The keys of the taints that an autoscaler sets while it drains a node, to remove or to reboot it."""
REMOVAL_MARKS: Final = REMOVAL_TAINTS | {"DeletionCandidateOfClusterAutoscaler"}
"""Also the key of the taint by which an autoscaler announces that."""


@dataclass(frozen=True, slots=True)
class NodeTaint:
    key: str
    value: str
    effect: str
    added: str = ""
    """The timeAdded, which Kubernetes sets for the taints that follow from a node's state."""


@dataclass(frozen=True, slots=True)
class PodToleration:
    key: str
    operator: str
    value: str
    effect: str

    def tolerates(self, taint: NodeTaint) -> bool:
        """As core/v1 ``ToleratesTaint``: Exists, Equal, and the numeric Lt and Gt."""
        if self.effect and self.effect != taint.effect:
            return False
        if self.key and self.key != taint.key:
            return False
        match self.operator:
            case "" | "Equal":
                return self.value == taint.value and bool(self.key)
            case "Exists":
                return True
            case "Lt" | "Gt" if _is_int64(taint.value) and _is_int64(self.value):
                value, bound = int(taint.value), int(self.value)
                return value < bound if self.operator == "Lt" else value > bound
        return False


def read_tolerations(spec: Reader) -> tuple[PodToleration, ...]:
    return spec.many(
        "tolerations",
        lambda r: PodToleration(r.text("key"), r.text("operator"), r.text("value"), r.text("effect")),
    )


def _is_int64(text: str) -> bool:
    return _DECIMAL.fullmatch(text) is not None and -INT64_MAX - 1 <= int(text) <= INT64_MAX


@dataclass(frozen=True, slots=True)
class Node:
    """A node; ``allocatable`` includes ``pods``."""

    meta: ObjectMeta
    labels: Mapping[str, str]
    taints: tuple[NodeTaint, ...]
    unschedulable: bool
    allocatable: Amounts
    features: frozenset[str] = frozenset()
    """The features that the kubelet declares."""

    @property
    def name(self) -> str:
        return self.meta.name

    @property
    def is_down(self) -> bool:
        """Whether the kubelet does not answer or is not ready. The node's pods may still run."""
        return any(taint.key in DOWN_TAINTS for taint in self.taints)


def parse_node(raw: object) -> Node:
    """A v1 Node. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "Node")
    spec, status = root.obj("spec"), root.obj("status")
    amounts = status.obj("allocatable" if status.has("allocatable") else "capacity")
    return Node(
        meta=read_meta(root),
        labels=read_labels(root.obj("metadata")),
        taints=spec.many(
            "taints", lambda r: NodeTaint(*map(r.text, ("key", "value", "effect", "timeAdded")))
        ),
        unschedulable=spec.flag("unschedulable"),
        allocatable=read_amounts(amounts),
        features=read_declared(status),
    )
