"""Single passes of publishing against answers made up for them; the whole is tested on a real API server."""

from collections.abc import Mapping
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from affinity_driver.events import DriverEvents
from affinity_driver.kube import ApiError
from affinity_driver.metrics import Metrics
from affinity_driver.profiles.base import Device
from affinity_driver.publish import publisher as module
from affinity_driver.publish.publisher import Publisher
from affinity_driver.publish.slices import METADATA_SLICES, RESOURCE_SLICES, Pool, members
from sharing_affinity.api import Extractor, names

DRIVER = "nic.example.com"
NO_SUCH_API = ApiError(404, "", "404 page not found")
SUBNET = Extractor("subnet", 'has(object.subnet) ? object.subnet : ""')
PKEY = Extractor("pkey", 'has(object.pkey) ? object.pkey : ""')


class Uninstalled:
    """An API server that has lost the CRD of metadata slices."""

    def __init__(self) -> None:
        self.created: list[str] = []

    def list(self, path: str, query: Mapping[str, str]) -> dict[str, Any]:
        if path == METADATA_SLICES:
            raise NO_SUCH_API
        return {"items": []}

    def create(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        if path == METADATA_SLICES:
            raise NO_SUCH_API
        self.created.append(path)
        return body


class Published:
    """An API server with a pool on it, which it first refuses to have changed."""

    def __init__(self, pool: Pool) -> None:
        self.refuses = True
        self._items: dict[str, list[dict[str, Any]]] = {RESOURCE_SLICES: [], METADATA_SLICES: []}
        for member in members(pool):
            body = member.with_generation(1)
            for device in body["spec"].get("devices", ()):
                device["taints"][0]["timeAdded"] = "2026-01-01T00:00:00Z"
            self._items[member.collection].append(body)

    def list(self, path: str, query: Mapping[str, str]) -> dict[str, Any]:
        return {"items": self._items[path]}

    def update(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        if self.refuses:
            raise ApiError(403, "Forbidden", "no right to update")
        return body

    def apply_status(self, path: str, body: dict[str, Any], manager: str, *, force: bool) -> dict[str, Any]:
        return body


def publisher(api: Any, *extractors: Extractor) -> Publisher:
    device = Device("eth1", {}, {})
    pool = Pool(DRIVER, "node-a", "uid", (device,), extractors, fenced=bool(extractors))
    events = DriverEvents(api, "node-a", DRIVER)
    return Publisher(api, DRIVER, "node-a", lambda: pool, Metrics(DRIVER, []), events)


def test_a_pool_without_extractors_needs_no_custom_resources() -> None:
    """docs/tasks/uninstall.md: drivers without sharing affinity first, then the custom resources."""
    api = Uninstalled()
    made = publisher(api)
    assert made.extractors() == ()
    made.sync()
    assert api.created == [RESOURCE_SLICES]


def test_a_pool_with_extractors_needs_the_custom_resources() -> None:
    api = Uninstalled()
    with pytest.raises(ApiError):
        publisher(api, SUBNET).sync()
    assert api.created == []


def test_extractors_are_those_that_are_published() -> None:
    """An upgrade brings another extractor and cannot publish it yet: an instance before it does, or may."""
    old = Published(publisher(None, SUBNET).pool())
    made = publisher(old, SUBNET, PKEY)
    assert made.extractors() == (SUBNET,)
    with pytest.raises(ApiError):
        made.sync()
    assert made.extractors() == (SUBNET,)
    old.refuses = False
    made.sync()
    assert set(made.extractors()) == {SUBNET, PKEY}


@pytest.mark.parametrize("step", [-3600, 3600])
def test_a_clock_change_does_not_affect_the_settle_time(monkeypatch: pytest.MonkeyPatch, step: float) -> None:
    """A clock that is set while a fence settles neither ends the wait nor makes it an hour."""
    passed, put = [0.0], [0.0]
    clock = SimpleNamespace(
        monotonic=lambda: 100.0 + passed[0], time=lambda: 1_800_000_000.0 + passed[0] + put[0]
    )
    monkeypatch.setattr(module, "time", clock)
    made = publisher(None, SUBNET)
    device: dict[str, Any] = {"name": "eth1"}
    slices: dict[str, list[dict[str, Any]]] = {
        RESOURCE_SLICES: [{"spec": {"devices": [device]}}],
        METADATA_SLICES: [],
    }
    assert made._settling(made.pool(), slices) == 30.0
    stamp = datetime.fromtimestamp(clock.time(), UTC).isoformat()
    device["taints"] = [{"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT, "timeAdded": stamp}]
    passed[0], put[0] = 10.0, step
    assert made._settling(made.pool(), slices) == 20.0
    passed[0] = 31.0
    assert made._settling(made.pool(), slices) == 0.0
