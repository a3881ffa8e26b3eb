"""What the admission plugin ExtendedResourceToleration does to a new pod.

The pod tolerates the NoSchedule taints that have the name of one of its extended resources. No object shows
whether the plugin is on. Such taints exist for it, so it counts as on, unless a pod of the cluster shows the
opposite. A warning says which, if that matters.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/plugin/pkg/admission/extendedresourcetoleration/admission.go
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import Final

from sharing_affinity.api import BadObject, parse_node
from sharing_affinity.api.core.nodes import NodeTaint, read_tolerations
from sharing_affinity.api.core.resources import stated_requests
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.api_server.inventory import Inventory
from sharing_affinity.simulator.files.documents import Document

_PLUGIN: Final = "the admission plugin ExtendedResourceToleration"
_EFFECT: Final = "NoSchedule"


class ResourceTolerations:
    """The taints and the stored pods of an inventory."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._taints: set[NodeTaint] = set()
        for node in inventory.of_kind("Node"):
            with suppress(BadObject):  # it is reported when the engine gets it
                taints = parse_node(node.raw).taints
                self._taints |= {one for one in taints if one.effect == _EFFECT and _is_extended(one.key)}

    def note(self, document: Document, spec: Reader) -> None:
        """Warn if the nodes of a pod or template depend on the plugin. Raises `BadObject`."""
        for key in self._lacking(spec):
            problem = f"taint {key} counts as tolerated, as with {_PLUGIN}; without it, add the toleration"
            if self._witness:
                problem = f"pod {self._witness} shows that {_PLUGIN} is off; add a toleration for taint {key}"
            self._inventory.notes.add(document, spec.at("tolerations"), problem)

    def applied(self, spec: JSON) -> JSON:
        """The spec of a new pod, with the tolerations that matter. Raises `BadObject`."""
        keys = self._lacking(Reader(spec, "spec", ("Pod", "", "")))
        if not keys or self._witness:
            return spec
        added = ({"key": key, "operator": "Exists", "effect": _EFFECT} for key in keys)
        return {**spec, "tolerations": [*(spec.get("tolerations") or ()), *added]}

    def _lacking(self, spec: Reader) -> list[str]:
        if not self._taints:
            return []
        resources = set(_resources(spec))
        return sorted({t.key for t in self._taints if t.key in resources and not _tolerates(spec, t)})

    @cached_property
    def _witness(self) -> str:
        """A stored pod that has not got a toleration for its extended resource."""
        for key, pod in self._inventory.objects.items():
            if key[0] == "Pod" and key not in self._inventory.new_pods and key not in self._inventory.changed:
                with suppress(BadObject):
                    spec = Reader.document_of(pod.raw, "Pod").obj("spec")
                    if not all(_tolerates(spec, NodeTaint(name, "", _EFFECT)) for name in _resources(spec)):
                        return "/".join(key[1:])
        return ""


def _tolerates(spec: Reader, taint: NodeTaint) -> bool:
    return any(one.tolerates(taint) for one in read_tolerations(spec))


def _resources(spec: Reader) -> Iterator[str]:
    for container in (*spec.each("initContainers"), *spec.each("containers")):
        yield from filter(_is_extended, stated_requests(container))


def _is_extended(name: str) -> bool:
    return "/" in name and "kubernetes.io/" not in name
