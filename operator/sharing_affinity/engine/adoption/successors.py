"""The successors of pods with extended resources: they get claims if their DeviceClass has the label."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from sharing_affinity.api import Claim, DeviceClass, Pod
from sharing_affinity.api.claim_templates import parse_templates
from sharing_affinity.api.extended_resources import Shape, converting, opts_out, resources_of, template_named
from sharing_affinity.api.pods import PodClaim
from sharing_affinity.engine.reports.inventory import Inventory


class Successors:
    """Plays the policy on views of pods, and the operator on their templates."""

    def __init__(self, inventory: Inventory, classes: Mapping[str, DeviceClass]) -> None:
        self.classes, self._namespaces = converting(classes.values()), inventory.namespaces
        self._owned: dict[str, list[Claim]] = {}
        for claim in inventory.claims if self.classes else ():
            self._owned.setdefault(claim.owner_pod, []).append(claim)

    def of(self, pod: Pod) -> Pod:
        """The pod that replaces one that runs. A pod that waits stays as it is.

        Its entries name the claim that kube-scheduler has made, as the one that the successor gives up.
        """
        if not self.classes or not (pod.node_name and pod.scheduled):
            return pod
        if opts_out(pod.labels, self._namespaces.get(pod.meta.namespace, {})):
            return pod
        named = {entry.claim for entry in pod.claims}
        held = next((c for c in self._owned.get(pod.meta.uid, ()) if c.meta.name not in named), None)
        specs = [request.exactly for request in held.requests if request.exactly] if held else []
        for name, device_class in self.classes.items():
            rest = {r: amount for r, amount in pod.requests.items() if r not in resources_of(device_class)}
            # A view has only the sum of the containers, so that has to do for a pod of a device plugin.
            total = sum(pod.requests.values()) - sum(rest.values())
            shape = Shape(name, tuple(spec.count for spec in specs if spec.device_class == name) or (total,))
            if total and shape.is_possible:
                entry = PodClaim(shape.name, held.meta.name if held else "", True, template=shape.name)
                pod = replace(pod, requests=rest, claims=(*pod.claims, entry))
        return pod

    def templates(self, pods: Iterable[Pod]) -> Iterator[Claim]:
        """The claims of the templates that the operator would create for these pods."""
        for key in {(pod.meta.namespace, entry.template) for pod in pods for entry in pod.claims}:
            yield from self.template(*key)

    def template(self, namespace: str, name: str) -> list[Claim]:
        return parse_templates(filter(None, [template_named(namespace, name, self.classes)]))
