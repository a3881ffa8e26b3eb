"""The bounds that HorizontalPodAutoscalers set for the replicas of their targets.

The controller enforces ``minReplicas`` and ``maxReplicas`` before it looks at any metric. Between the bounds
the metrics decide. They are unknown here, so the number stays.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/podautoscaler/horizontal.go
"""

from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.spelling import misspelt
from sharing_affinity.simulator.api_server.inventory import Identity, Inventory
from sharing_affinity.simulator.files.documents import Document

KIND: Final = "HorizontalPodAutoscaler"
SCALABLE: Final = ("Deployment", "ReplicaSet", "StatefulSet")
TARGET: Final = "spec.scaleTargetRef"
_FIELDS: Final = ("maxReplicas", "minReplicas", "scaleTargetRef")


@dataclass(frozen=True, slots=True)
class Autoscaler:
    """A HorizontalPodAutoscaler. ``settled``: its status shows a number of pods within the bounds."""

    document: Document
    minimum: int
    maximum: int
    scaled_to_zero: bool
    settled: bool

    def bounded(self, replicas: int) -> int:
        """The replicas after scaling. Zero turns the autoscaler off, unless it has set that number itself."""
        if not replicas and not self.scaled_to_zero:
            return 0
        return min(max(replicas, self.minimum), self.maximum)

    def leave_out(self, inventory: Inventory, reason: str) -> None:
        """Warn that the target is not scaled, unless it has its pods already."""
        if not self.settled:
            inventory.notes.add(self.document, TARGET, f"{reason}, so the autoscaler is left out")


def by_target(inventory: Inventory) -> dict[Identity, list[Autoscaler]]:
    """The autoscalers of the workloads in an inventory. Problems and warnings go to the inventory."""
    found: dict[Identity, list[Autoscaler]] = {}
    for document in inventory.of_kind(KIND):
        with inventory.checking(document):
            root = Reader.document_of(document.raw, KIND)
            for field in (field for field in root.obj("spec").data if field not in _FIELDS):
                if meant := misspelt(field, _FIELDS):
                    inventory.notes.add(document, f"spec.{field}", f'unknown field; did you mean "{meant}"?')
            autoscaler, reference = _read(document, root), root.obj("spec").obj("scaleTargetRef")
            kind, name = reference.text("kind", None), reference.text("name", None)
            target = kind, document.raw["metadata"]["namespace"], name
            if kind not in SCALABLE:
                autoscaler.leave_out(inventory, f"{kind} {name} is no Deployment, ReplicaSet or StatefulSet")
            elif not reference.text("apiVersion").startswith("apps/"):
                autoscaler.leave_out(inventory, f"the apiVersion of {kind} {name} is not apps/v1")
            elif target not in inventory.objects:
                autoscaler.leave_out(inventory, f"{kind} {name} is not known in this namespace")
            else:
                found.setdefault(target, []).append(autoscaler)
    for (kind, _, name), rivals in found.items():
        if len(rivals) < 2:
            continue
        for autoscaler in rivals:
            problem = f"{kind} {name} has {len(rivals)} autoscalers, which work against each other; keep one"
            inventory.notes.add(autoscaler.document, TARGET, problem)
    return found


def _read(document: Document, root: Reader) -> Autoscaler:
    spec, status = root.obj("spec"), root.obj("status")
    minimum, maximum = spec.integer("minReplicas", 1), spec.integer("maxReplicas", None)
    if minimum < 0:
        raise spec.fail("minReplicas", "is negative")
    if maximum < max(minimum, 1):
        raise spec.fail("maxReplicas", f"must be at least {max(minimum, 1)}")
    conditions = {one.text("type") for one in status.each("conditions") if one.text("status") == "True"}
    settled = minimum <= status.integer("currentReplicas", -1) <= maximum
    return Autoscaler(document, minimum, maximum, "ScaledToZero" in conditions, settled)
