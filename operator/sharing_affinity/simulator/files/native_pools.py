"""Pools whose extractors are in a ResourceSlice, as in the KEP.

Without the taint, such a pool is for a kube-scheduler with the native feature. The operator follows the same
rules. So commands judge the pool of a file as if a rule tainted it.
"""

from collections.abc import Mapping
from typing import Any

from sharing_affinity.api import names


def has_native_field(raw: Mapping[str, Any]) -> bool:
    """Check an object of any kind, which may be invalid."""
    spec = raw.get("spec")
    return raw["kind"] == "ResourceSlice" and isinstance(spec, Mapping) and bool(spec.get("sharingAffinity"))


def assumed_fence(driver: str, pool: str) -> dict[str, Any]:
    """Make a DeviceTaintRule for one pool."""
    name = names.assumed_rule(driver, pool)
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "DeviceTaintRule",
        "metadata": {"name": name, "uid": name},
        "spec": {
            "deviceSelector": {"driver": driver, "pool": pool},
            "taint": {"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT},
        },
    }
