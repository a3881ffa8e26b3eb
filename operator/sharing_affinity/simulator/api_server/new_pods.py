"""What the API server adds to a new pod, as far as it bears on placement.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/apis/core/v1/defaults.go
"""

from typing import Final

from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.api_server.extended_resources import Conversion
from sharing_affinity.simulator.api_server.inventory import Inventory, identity_of
from sharing_affinity.simulator.api_server.resource_tolerations import ResourceTolerations
from sharing_affinity.simulator.api_server.runtime_classes import RuntimeClasses, Verdict, refusal
from sharing_affinity.simulator.files.documents import Document

_SYSTEM_PRIORITIES: Final = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}
_PRIORITY: Final = "priorityClassName"


class PodDefaults:
    """Completes the specs of pods with the PriorityClasses of an inventory."""

    def __init__(self, inventory: Inventory) -> None:
        self._notes, self._new_pods = inventory.notes, inventory.new_pods
        self._knows_all = inventory.is_cluster and "PriorityClass" not in inventory.unlisted
        self._runtime_classes = RuntimeClasses(inventory)
        self.conversion = Conversion(inventory)
        self._tolerations = ResourceTolerations(inventory)
        self._classes: dict[str, JSON] = {name: {"priority": n} for name, n in _SYSTEM_PRIORITIES.items()}
        defaults = []
        for document in inventory.of_kind("PriorityClass"):
            with inventory.checking(document):
                root = Reader.document_of(document.raw, "PriorityClass")
                fields: JSON = {
                    "priority": root.integer("value"),
                    "preemptionPolicy": root.text("preemptionPolicy"),
                }
                self._classes[document.raw["metadata"]["name"]] = fields
                defaults += [fields] if root.flag("globalDefault") else []
        self._classes[""] = min(defaults, key=lambda fields: fields["priority"], default={})

    def spec(self, document: Document, spec: Reader) -> JSON:
        """The completed spec of a pod, or of a template in the document. Raises `BadObject`."""
        self.conversion.check(spec)
        if identity_of(document.raw) in self._new_pods or document.raw["kind"] != "Pod":
            self._tolerations.note(document, spec)
        added: JSON = {}
        if not spec.has("priority"):
            name = spec.text(_PRIORITY)
            if name not in self._classes and not self._knows_all:
                problem = f"PriorityClass {name} is not known, so the priority is 0"
                self._notes.add(document, spec.at(_PRIORITY), problem)
            added |= self._classes.get(name, {})
        if spec.flag("hostNetwork"):
            for field in ("containers", "initContainers"):
                added[field] = list(spec.many(field, _with_host_ports))
        return {**spec.data, **added}

    def judge(self, spec: Reader) -> Verdict:
        """Find out whether admission lets a pod with this spec be created. Raises `BadObject`."""
        verdict, name = self._runtime_classes.judge(spec), spec.text(_PRIORITY)
        if self._knows_all and name not in self._classes:
            return refusal(spec.at(_PRIORITY), f"PriorityClass {name} does not exist", "create the class")
        return verdict

    def admitted(self, metadata: JSON, spec: JSON) -> JSON:
        """A completed spec, with what admission does only to pods. Raises `BadObject`."""
        return self.conversion.applied(
            metadata, self._runtime_classes.applied(self._tolerations.applied(spec))
        )


def _with_host_ports(container: Reader) -> JSON:
    ports = [
        {**port.data, "hostPort": port.integer("hostPort") or port.integer("containerPort")}
        for port in container.each("ports")
    ]
    return {**container.data, "ports": ports}
