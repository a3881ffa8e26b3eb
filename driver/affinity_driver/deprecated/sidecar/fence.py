"""The fence of a driver that nobody changes: a DeviceTaintRule over all its devices; pure.

A rule stands for the whole driver and not for a pool or a node, so it covers devices that are published
later from their first moment. A rule that some administrator wrote under another name is as good as ours.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from affinity_driver.json_types import JsonObject
from sharing_affinity.api import names, parse_taint_rule

RULES = "/apis/resource.k8s.io/v1/devicetaintrules"


def wanted_rule(driver: str) -> JsonObject:
    """The rule to write."""
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "DeviceTaintRule",
        "metadata": {
            "name": names.fence_rule(driver),
            "labels": {"app.kubernetes.io/part-of": "sharing-affinity"},
        },
        "spec": {
            "deviceSelector": {"driver": driver},
            "taint": {"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT},
        },
    }


def fenced_since(rules: Iterable[JsonObject], driver: str) -> float | None:
    """Since when (seconds since 1970) a rule has fenced all devices of ``driver``; None when none does."""
    ages = [_added(rule) for rule in rules if _covers(rule, driver)]
    return min(ages) if ages else None


def is_adopted(rules: Iterable[JsonObject], driver: str) -> bool:
    """Whether the driver's SharingAffinityDriver owns a rule."""
    owners = (owner for rule in rules for owner in rule["metadata"].get("ownerReferences") or ())
    return any((owner["kind"], owner["name"]) == (names.DRIVER_KIND, driver) for owner in owners)


def _covers(raw: JsonObject, driver: str) -> bool:
    """Read the rule as the operator does: without a selector, it taints no device."""
    rule = parse_taint_rule(raw)
    whole = rule.driver in ("", driver) and not (rule.pool or rule.device or rule.unsupported)
    return whole and rule.taint is not None and rule.taint.is_fence


def _added(rule: JsonObject) -> float:
    stamp = rule["spec"]["taint"].get("timeAdded") or rule["metadata"]["creationTimestamp"]
    return datetime.fromisoformat(stamp).timestamp()
