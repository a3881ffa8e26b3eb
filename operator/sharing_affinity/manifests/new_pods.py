"""What the API server adds to a new pod, as far as it bears on placement, and misspelt fields."""

from __future__ import annotations

from collections.abc import Sequence
from difflib import get_close_matches
from functools import lru_cache
from typing import Final

from sharing_affinity.api.reader import Reader
from sharing_affinity.manifests.documents import JSON, Document
from sharing_affinity.manifests.extended_resources import Conversion
from sharing_affinity.manifests.inventory import Inventory, identity_of
from sharing_affinity.manifests.notes import Notes
from sharing_affinity.manifests.resource_tolerations import ResourceTolerations
from sharing_affinity.manifests.runtime_classes import RuntimeClasses

_SYSTEM_PRIORITIES: Final = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}
_FIELDS: Final = (
    "affinity", "containers", "initContainers", "nodeName", "nodeSelector", "priorityClassName",
    "resourceClaims", "resources", "runtimeClassName", "schedulerName", "schedulingGates", "schedulingGroup",
    "tolerations", "topologySpreadConstraints", "volumes",
)  # fmt: skip


class PodDefaults:
    """Completes the specs of pods with the PriorityClasses of an inventory."""

    def __init__(self, inventory: Inventory) -> None:
        self._notes, self._new_pods = inventory.notes, inventory.new_pods
        self.runtime_classes = RuntimeClasses(inventory)
        self.conversion = Conversion(inventory)
        self._tolerations = ResourceTolerations(inventory)
        self._classes: dict[str, JSON] = {name: {"priority": n} for name, n in _SYSTEM_PRIORITIES.items()}
        defaults = []
        for document in inventory.of_kind("PriorityClass"):
            with inventory.checking(document):
                root = Reader.document_of(document.raw, "PriorityClass")
                fields = {
                    "priority": root.integer("value"),
                    "preemptionPolicy": root.text("preemptionPolicy"),
                }
                self._classes[document.raw["metadata"]["name"]] = fields
                defaults += [fields] if root.flag("globalDefault") else []
        self._classes[""] = min(defaults, key=lambda fields: fields["priority"], default={})

    def spec(self, document: Document, spec: Reader) -> JSON:
        """The completed spec of a pod, or of a template in the document. Raises `BadObject`."""
        note_misspelt(self._notes, document, spec, _FIELDS)
        self.conversion.check(spec)
        if identity_of(document.raw) in self._new_pods or document.raw["kind"] != "Pod":
            self._tolerations.note(document, spec)
        added: JSON = {}
        if not spec.has("priority"):
            name = spec.text("priorityClassName")
            if name not in self._classes:
                problem = f"PriorityClass {name} is not known, so the priority is 0"
                self._notes.add(document, spec.at("priorityClassName"), problem)
            added |= self._classes.get(name, {})
        if spec.flag("hostNetwork"):
            for field in ("containers", "initContainers"):
                added[field] = list(spec.many(field, _with_host_ports))
        return {**spec.data, **added}

    def admitted(self, metadata: JSON, spec: JSON) -> JSON:
        """A completed spec, with what admission does only to pods. Raises `BadObject`."""
        return self.conversion.applied(
            metadata, self.runtime_classes.applied(self._tolerations.applied(spec))
        )


def _with_host_ports(container: Reader) -> JSON:
    ports = [
        {**port.data, "hostPort": port.integer("hostPort") or port.integer("containerPort")}
        for port in container.each("ports")
    ]
    return {**container.data, "ports": ports}


def note_misspelt(notes: Notes, document: Document, part: Reader, known: tuple[str, ...]) -> None:
    """Warn of fields that are nearly among the ``known`` ones. Others may be of a newer Kubernetes."""
    for field, meant in _misspelt(tuple(part.data), known):
        notes.add(document, part.at(field), f'unknown field; did you mean "{meant}"?')


@lru_cache(maxsize=256)
def _misspelt(fields: Sequence[str], known: tuple[str, ...]) -> list[tuple[str, str]]:
    others = (field for field in fields if field not in known)
    return [(field, meant) for field in others for meant in get_close_matches(field, known, 1, 0.85)]
