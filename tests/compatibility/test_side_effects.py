"""What a fence changes for workloads that kube-scheduler serves today."""

from __future__ import annotations

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.api import parse_claim
from sharing_affinity.deprecated.side_effects import reached, side_effects

EVERYTHING = {"operator": "Exists"}


def effects(*requests: dict[str, Any], **device_class: Any) -> str:
    w = World(
        o.device_slice([o.device(fence=False)]),
        o.device_class(**device_class),
        o.device_class("other", selectors=[o.cel('device.driver == "gpu.example.com"')]),
    )
    classes = w.engine.published()[0]
    found = reached(classes, w.engine.driver_pools(o.DRIVER))
    assert found == {o.CLASS}
    claims = [parse_claim(o.claim(f"c{i}", requests=[request])) for i, request in enumerate(requests)]
    return side_effects(found, classes, claims, []).message


def either(*classes: str) -> dict[str, Any]:
    return {"name": "nic", "firstAvailable": [{"name": c, "deviceClassName": c} for c in classes]}


@pytest.mark.parametrize(
    ("request_", "told"),
    [
        (
            either(o.CLASS, "other"),
            "kube-scheduler will allocate only the other devices of firstAvailable: claim default/c0",
        ),
        (either(o.CLASS, o.CLASS), ""),
        (either("other"), ""),
        (
            o.request(tolerations=[EVERYTHING]),
            "new claims that tolerate every taint will be refused; name the taints: claim default/c0",
        ),
        (o.request(tolerations=[{**EVERYTHING, "effect": "NoExecute"}]), ""),
        (o.request(tolerations=[{**EVERYTHING, "key": "mine"}]), ""),
        (o.request(tolerations=[EVERYTHING], adminAccess=True), ""),
        (o.request(device_class="other", tolerations=[EVERYTHING]), ""),
        (o.request(), ""),
    ],
)
def test_claims_that_a_fence_affects(request_: dict[str, Any], told: str) -> None:
    found = effects(request_)
    assert found.startswith(told) if told else not found


def test_a_class_that_stands_for_an_extended_resource() -> None:
    assert f"will stay pending; use ResourceClaims: DeviceClass {o.CLASS}" in effects(
        extendedResourceName="example.com/nic"
    )


def test_many_objects_are_counted() -> None:
    assert "default/c2 and 2 more" in effects(*[o.request(tolerations=[EVERYTHING])] * 5)
