"""Chooses the pods for the dry runs that test the conversion of extended resources.

Webhooks and policies select by labels, owners and images. So a namespace is tried with copies of its own pods
that use the resource. A rule may be the reason why it has none, so then it is tried with a small pod.
"""

from collections.abc import Iterable
from copy import deepcopy
from itertools import chain, zip_longest
from typing import Final, NamedTuple

from sharing_affinity.api import DeviceClass
from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing.extended_resources import opts_out, resources_of
from sharing_affinity.simulator.api_server.extended_resources import entries_of

_NAME: Final = "sharing-affinity-dry-run"
_NOT_COPIED: Final = ("nodeName", "ephemeralContainers", "priority", "preemptionPolicy", "overhead")
_SMALL: Final[JSON] = {
    "name": "main",
    "image": "registry.k8s.io/pause:3.10",
    "resources": {"limits": {"cpu": "100m", "memory": "128Mi"}},
    "securityContext": {
        "runAsNonRoot": True,
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    },
}


class Sample(NamedTuple):
    """A pod for dry runs that test the conversion of an extended resource into a claim.

    The pod is stored without its requests for ``device_class``. ``user`` is the name of the container that
    gets such a request in a dry run.
    """

    namespace: str
    device_class: DeviceClass
    metadata: JSON
    spec: JSON
    user: str

    @property
    def resource(self) -> str:
        return resources_of(self.device_class)[0]

    def pod(self, amount: int, *, exempt: bool = False) -> JSON:
        metadata, spec = deepcopy((self.metadata, self.spec))
        if exempt:
            metadata.setdefault("labels", {})[EXTENDED_RESOURCES_LABEL] = "keep"
        for container in containers(spec):
            if amount and container["name"] == self.user:
                container["resources"].setdefault("limits", {})[self.resource] = str(amount)
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {**metadata, "name": _NAME}, "spec": spec}


def containers(spec: JSON) -> list[JSON]:
    return [*spec["containers"], *spec.get("initContainers", ())]


def samples(device_class: DeviceClass, namespaces: Iterable[str], pods: Iterable[JSON]) -> list[Sample]:
    """Return the pods for dry runs that test the conversion of a DeviceClass's extended resource.

    For each controller whose pods use the class, one pod is copied. A namespace without such pods gets a
    small made-up pod. The list alternates between namespaces, and those with copies come first.
    """
    copies: dict[str, dict[str, Sample]] = {name: {} for name in namespaces}
    for raw in pods:
        metadata = raw["metadata"]
        found, owner = copies.get(metadata["namespace"]), repr(metadata.get("ownerReferences"))
        is_wanted = not opts_out(metadata.get("labels") or {}, {})
        if found is not None and is_wanted and owner not in found and (sample := _copy(raw, device_class)):
            found[owner] = sample
    rows = [list(found.values()) for found in copies.values() if found]
    rows += (
        [Sample(name, device_class, {}, {"containers": [_SMALL]}, _SMALL["name"])]
        for name, found in copies.items()
        if not found
    )
    return list(filter(None, chain.from_iterable(zip_longest(*rows))))


def _copy(raw: JSON, device_class: DeviceClass) -> Sample | None:
    resources = resources_of(device_class)
    entries = entries_of(Reader.document_of(raw, "Pod").obj("spec"), device_class)

    def without_devices(container: JSON) -> JSON:
        parts = {
            part: [claim for claim in value if claim["name"] not in entries]
            if part == "claims"
            else {name: amount for name, amount in value.items() if name not in resources}
            for part, value in container["resources"].items()
        }
        return {**container, "resources": parts}

    user = next((one["name"] for one in containers(raw["spec"]) if without_devices(one) != one), None)
    if user is None:
        return None
    spec = {field: value for field, value in raw["spec"].items() if field not in _NOT_COPIED}
    for field in ("containers", "initContainers"):
        spec[field] = list(map(without_devices, spec.get(field, ())))
    spec["resourceClaims"] = [one for one in spec.get("resourceClaims", ()) if one["name"] not in entries]
    metadata = {k: v for k, v in raw["metadata"].items() if k in ("labels", "annotations", "ownerReferences")}
    return Sample(raw["metadata"]["namespace"], device_class, metadata, spec, user)
