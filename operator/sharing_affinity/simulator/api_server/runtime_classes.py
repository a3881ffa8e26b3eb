"""What the API server's admission does to a new pod that names a RuntimeClass.

The pod gets the overhead, the node selector and the tolerations of the class. It is refused if it contradicts
the class, or if the class does not exist. Files alone need not have all classes of their cluster, so there an
unknown class gets only a warning.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/plugin/pkg/admission/runtimeclass/admission.go
"""

from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.core.nodes import read_tolerations
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.api_server.inventory import Inventory
from sharing_affinity.simulator.files.documents import Document

KIND: Final = "RuntimeClass"
_NAME: Final = "runtimeClassName"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer to a pod. ``problem`` is a warning about the field at ``path``."""

    path: str = ""
    problem: str = ""
    refused: bool = False


@dataclass(frozen=True, slots=True)
class _Class:
    overhead: JSON
    amounts: dict[str, int]
    selector: dict[str, str]
    tolerations: list[JSON]


class RuntimeClasses:
    """The RuntimeClasses of an inventory."""

    def __init__(self, inventory: Inventory) -> None:
        self._complete = inventory.is_cluster and KIND not in inventory.unlisted
        self._classes: dict[str, _Class] = {}
        for document in inventory.of_kind(KIND):
            with inventory.checking(document):
                self._classes[document.raw["metadata"]["name"]] = _read(document, inventory)

    def judge(self, spec: Reader) -> Verdict:
        """Find out whether a pod with this spec is created. Raises `BadObject`."""
        name, overhead = spec.text(_NAME), _amounts(spec, "overhead")
        found = self._classes.get(name)
        if name and found is None:
            if self._complete:
                return refusal(spec.at(_NAME), f"{KIND} {name} does not exist", "create the class")
            missing = "overhead, node selector and tolerations are missing; add the class to the files"
            return Verdict(spec.at(_NAME), f"{KIND} {name} is not known, so its {missing}")
        if overhead and overhead != (found.amounts if found else {}):
            problem = f"differs from that of {KIND} {name}" if name else f"is set without a {KIND}"
            return refusal(spec.at("overhead"), problem, "remove the field")
        own = spec.text_map("nodeSelector")
        if found:
            for key, value in found.selector.items():
                if own.get(key, value) != value:
                    problem = f"conflicts with {key}={value} of {KIND} {name}"
                    return refusal(spec.obj("nodeSelector").at(key), problem, "remove the key")
        read_tolerations(spec)
        return Verdict()

    def applied(self, spec: JSON) -> JSON:
        """The spec of a pod that `judge` does not refuse, with the fields of its class."""
        found = self._classes.get(spec.get(_NAME) or "")
        if found is None:
            return spec
        own = spec.get("tolerations") or []
        added = {
            "overhead": found.overhead,
            "nodeSelector": {**(spec.get("nodeSelector") or {}), **found.selector},
            "tolerations": [*own, *(one for one in found.tolerations if one not in own)],
        }
        return spec | {field: value for field, value in added.items() if value}


def refusal(path: str, problem: str, remedy: str) -> Verdict:
    """Return the answer to a pod that admission refuses."""
    return Verdict(path, f"{problem}, so the API server refuses the pod; {remedy}", refused=True)


def _amounts(part: Reader, key: str) -> dict[str, int]:
    return {name: amount.nano for name, amount in part.quantities(key).items()}


def _read(document: Document, inventory: Inventory) -> _Class:
    root = Reader.document_of(document.raw, KIND)
    overhead, scheduling = root.obj("overhead"), root.obj("scheduling")
    for path in (
        *root.unknown("apiVersion", "kind", "metadata", "handler", "overhead", "scheduling"),
        *overhead.unknown("podFixed"),
        *scheduling.unknown("nodeSelector", "tolerations"),
    ):
        inventory.notes.add(document, path, "unknown field")
    read_tolerations(scheduling)
    return _Class(
        dict(overhead.obj("podFixed").data),
        _amounts(overhead, "podFixed"),
        scheduling.text_map("nodeSelector"),
        scheduling.items("tolerations"),
    )
