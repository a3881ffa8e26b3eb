"""Extended resources that stand for devices (KEP-5004), and the claims that they become.

kube-scheduler makes such a claim only for devices that it can allocate. For a DeviceClass that ``converts``,
an admission policy gives the pod a claim from a template instead. The name of the template says all that it
asks for, so the operator can create it from the name alone.
"""

import json
import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.dra.claims import Claim, parse_claim
from sharing_affinity.api.dra.classes import DeviceClass
from sharing_affinity.api.sharing.placeholders import ROLE_LABEL

POLICY: Final = "sharing-affinity-extended-resources"
"""The MutatingAdmissionPolicy, and its binding."""
MANAGED_BY: Final = ("app.kubernetes.io/managed-by", "sharing-affinity-operator")
"""The label of the operator's templates."""
TURN_ON: Final = (
    "set the Helm value extendedResources.enabled=true, or apply manifests/components/extended-resources"
)
_NAME: Final = re.compile(r"extended((?:-[1-9][0-9]?)+)\.(.+)")
_LONGEST_NAME: Final = 253


class Shape(NamedTuple):
    """What a template asks for: one request for each of the ``counts``."""

    device_class: str
    counts: tuple[int, ...]

    @property
    def name(self) -> str:
        return f"extended-{'-'.join(map(str, self.counts))}.{self.device_class}"

    @property
    def is_possible(self) -> bool:
        """Whether Kubernetes allows a claim of this size, and a template of this name."""
        return sum(self.counts) <= names.MAX_RESULTS_PER_CLAIM and len(self.name) <= _LONGEST_NAME


def shape_of(template: str) -> Shape | None:
    """Read the name of a template. None: the conversion makes no such name."""
    found = _NAME.fullmatch(template)
    return Shape(found[2], tuple(map(int, found[1].split("-")[1:]))) if found else None


def request_name(number: int) -> str:
    return f"request-{number}"


def implicit_name(device_class: str) -> str:
    return f"deviceclass.resource.kubernetes.io/{device_class}"


def resources_of(device_class: DeviceClass) -> tuple[str, ...]:
    """The names under which a pod can ask for the class."""
    return tuple(filter(None, (device_class.extended_resource, implicit_name(device_class.meta.name))))


def converting(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """The classes with the label, by name. Of several for one resource, kube-scheduler prefers the first."""
    by_name = sorted((one for one in classes if one.converts), key=lambda one: one.meta.name)
    return {one.meta.name: one for one in sorted(by_name, key=lambda one: one.meta.created, reverse=True)}


def opts_out(labels: Mapping[str, str], namespace_labels: Mapping[str, str]) -> bool:
    """Whether the policy leaves a pod with these labels alone."""
    label = names.EXTENDED_RESOURCES_LABEL
    return "keep" in (labels.get(label), namespace_labels.get(label)) or ROLE_LABEL in labels


def template(namespace: str, counts: Iterable[int], device_class: DeviceClass) -> dict[str, Any]:
    """The ResourceClaimTemplate of a shape. It goes with its class."""
    meta = device_class.meta
    shape, extra = Shape(meta.name, tuple(counts)), json.loads(device_class.extended_request)
    exactly = {**extra, "deviceClassName": meta.name, "allocationMode": "ExactCount"}
    requests = [
        {"name": request_name(number), "exactly": {**exactly, "count": count}}
        for number, count in enumerate(shape.counts)
    ]
    version = {"apiVersion": names.RESOURCE_API_VERSION}
    owner = {**version, "kind": "DeviceClass", "name": meta.name, "uid": meta.uid}
    return {
        **version,
        "kind": "ResourceClaimTemplate",
        "metadata": {
            "namespace": namespace,
            "name": shape.name,
            "labels": dict([MANAGED_BY]),
            "ownerReferences": [owner],
        },
        "spec": {"spec": {"devices": {"requests": requests}}},
    }


def template_named(namespace: str, name: str, classes: Mapping[str, DeviceClass]) -> dict[str, Any] | None:
    """The template that the operator creates for a pod that names it, if any."""
    shape = shape_of(name)
    device_class = classes.get(shape.device_class) if shape else None
    if shape is None or device_class is None or not device_class.converts or not shape.is_possible:
        return None
    return template(namespace, shape.counts, device_class)


def is_own(stored: Mapping[str, Any]) -> bool:
    """Whether the operator has made a template. Not by its owner, which a restored backup may lack."""
    metadata = stored["metadata"]
    return MANAGED_BY in (metadata.get("labels") or {}).items() and shape_of(metadata["name"]) is not None


def asks_for_the_same(stored: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    return bool(stored["spec"].get("spec") == wanted["spec"]["spec"])


@lru_cache(maxsize=1024)
def claim_for_resource(pod_uid: str, resource: str, device_class: str, count: int) -> Claim:
    """The claim that kube-scheduler makes for a pod that was not converted."""
    request = {"name": "resource", "exactly": {"deviceClassName": device_class, "count": count}}
    metadata = {"name": resource, "uid": f"{pod_uid}/{resource}"}
    return parse_claim(
        {"kind": "ResourceClaim", "metadata": metadata, "spec": {"devices": {"requests": [request]}}}
    )
