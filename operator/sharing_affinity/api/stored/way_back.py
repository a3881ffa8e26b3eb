"""The workloads that may return to a device, as the status of a SharingAffinityPool stores them.

    devices:
      - name: gpu-0
        mayReturn:
          - {kind: Deployment, namespace: shop, name: chat, nodeName: a, pods: 2, labels: {tier: online}}

A pod that leaves a mixed device while no operator runs is gone with its claim. Only this list then says where
its replacement may go (`engine/state/departures.py`). An annotation on the pod or claim would be gone too.

An entry without kind and name only says that such pods have shared the device. The others may return beside
them.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader

FIELD: Final = "mayReturn"
MAX_PODS: Final = 256
"""Maximum number of entries of a device, and of pods in one entry."""


class WayBack(NamedTuple):
    """``pods`` of a workload are on a device, or have just left it. ``labels`` are those that keys read."""

    workload: Ref
    node: str
    labels: tuple[tuple[str, str], ...]
    pods: int

    def as_json(self) -> dict[str, Any]:
        pods = {"nodeName": self.node, "pods": self.pods, "labels": dict(self.labels)}
        return {**self.workload._asdict(), **pods}


def read_ways_back(raw: object) -> Iterator[tuple[tuple[str, str, str], list[WayBack]]]:
    """Yield each device of a SharingAffinityPool that has entries. Damaged devices are left out."""
    with suppress(BadObject):
        root = Reader.document_of(raw, names.POOL_KIND)
        driver, pool = root.obj("spec").text("driver"), root.obj("spec").text("pool")
        for entry in root.obj("status").items("devices"):
            with suppress(BadObject):
                device = Reader.document_of(entry, "device")
                if found := [_read(one) for one in device.each(FIELD)]:
                    yield (driver, pool, device.text("name")), found[:MAX_PODS]


def _read(entry: Reader) -> WayBack:
    workload = Ref(entry.text("kind"), entry.text("namespace"), entry.text("name"))
    labels = tuple(sorted(entry.text_map("labels").items()))
    return WayBack(workload, entry.text("nodeName"), labels, min(entry.integer("pods"), MAX_PODS))
