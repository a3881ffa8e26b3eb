"""Checks claims and their templates, and makes the claim of a template as its controller does."""

from collections.abc import Callable, Mapping
from typing import Any

from sharing_affinity.api import Claim, Pod, names, parse_claim
from sharing_affinity.api.dra.claim_templates import TEMPLATE as TEMPLATE
from sharing_affinity.api.dra.claim_templates import claim_labels, parse_template
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.files import naming


def parse(raw: Mapping[str, Any]) -> Claim:
    """A claim, or the claim that a template describes. Raises `BadObject`."""
    root = Reader.document_of(raw, raw["kind"])
    metadata = {"namespace": "default", "uid": "-", **root.obj("metadata").data}
    whole = {"kind": raw["kind"], "metadata": metadata, "spec": root.obj("spec").data}
    return parse_template(whole) if raw["kind"] == TEMPLATE else parse_claim(whole)


def checked(raw: Mapping[str, Any]) -> Claim:
    """As `parse`, but refuse also the usual mistakes that an API server would refuse."""
    claim = parse(raw)
    owner = Reader.document_of(raw, raw["kind"])
    if raw["kind"] == TEMPLATE:
        owner = owner.obj("spec")
        if not owner.has("spec"):
            raise owner.fail("spec", "is missing; a template has the claim's devices in spec.spec")
        for field in ("labels", "annotations"):
            owner.obj("metadata").text_map(field)
    check_requests(claim, owner)
    return claim


def check_requests(claim: Claim, owner: Reader) -> None:
    """Refuse a request that asks for nothing. ``owner`` is the object that has the claim's spec."""
    for index, request in enumerate(claim.requests):
        if not request.alternatives():
            problem = "needs exactly or firstAvailable; since v1beta2, deviceClassName is a field of exactly"
            raise owner.fail(f"spec.devices.requests[{index}]", problem)


def generate(pod: Pod, entry: str, template: JSON, is_taken: Callable[[str], bool]) -> JSON:
    """The claim for an entry of a pod's resourceClaims. Name and UID are derived from the pod's UID."""
    spec, seed = template["spec"], f"{pod.meta.uid}/{entry}"
    metadata = spec.get("metadata") or {}
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "ResourceClaim",
        "metadata": {
            "labels": claim_labels(template),
            "name": naming.generated(f"{pod.meta.name}-{entry}"[:57] + "-", seed, is_taken),
            "namespace": pod.meta.namespace,
            "uid": naming.uid(seed),
            "annotations": {**(metadata.get("annotations") or {}), names.POD_CLAIM_ANNOTATION: entry},
            "ownerReferences": [
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "name": pod.meta.name,
                    "uid": pod.meta.uid,
                    "controller": True,
                }
            ],
        },
        "spec": spec["spec"],
    }
