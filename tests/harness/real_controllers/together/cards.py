"""Publishes a card that is used whole or in two halves. The three devices draw on one counter."""

from typing import Any

from harness.control_plane.operator import SUBNET, Site
from harness.real_controllers.steps import HALF, WHOLE
from harness.week.manifests import METADATA, SLICES


def publish_card(site: Site, node: str, slots: int, *, has_extractors: bool = True) -> None:
    def lanes(number: int) -> dict[str, Any]:
        return {"lanes": {"value": str(number)}}

    def device(name: str, part: str, size: int) -> dict[str, Any]:
        return site.device(name, slots * size // 2) | {
            "attributes": {"part": {"string": part}},
            "consumesCounters": [{"counterSet": "card", "counters": lanes(size)}],
        }

    def body(slices: int, **spec: Any) -> dict[str, Any]:
        pool = {"name": node, "generation": 1, "resourceSliceCount": slices}
        where = {"driver": site.driver, "nodeName": node, "pool": pool}
        return {"metadata": {"generateName": f"{node}-"}, "spec": where | spec}

    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinitySlice"}
    devices = [device("eth1", WHOLE, 2), *(device(f"{HALF}{number}", HALF, 1) for number in range(2))]
    if has_extractors:
        site.create_cluster(METADATA, kind | body(3, sharingAffinity=[SUBNET]))
    site.create_cluster(SLICES, body(2, sharedCounters=[{"name": "card", "counters": lanes(2)}]))
    site.create_cluster(SLICES, body(2, devices=devices))
