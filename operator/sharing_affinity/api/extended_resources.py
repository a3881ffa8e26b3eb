"""Extended resources that stand for devices (KEP-5004), as the claims that kube-scheduler makes for them."""

from __future__ import annotations

from functools import lru_cache

from sharing_affinity.api.claims import Claim, parse_claim


@lru_cache(maxsize=1024)
def claim_for_resource(pod_uid: str, resource: str, device_class: str, count: int) -> Claim:
    request = {"name": "resource", "exactly": {"deviceClassName": device_class, "count": count}}
    metadata = {"name": resource, "uid": f"{pod_uid}/{resource}"}
    return parse_claim(
        {"kind": "ResourceClaim", "metadata": metadata, "spec": {"devices": {"requests": [request]}}}
    )
