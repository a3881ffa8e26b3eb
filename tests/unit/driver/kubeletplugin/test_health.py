"""DRAResourceHealth over a real socket: both versions, reports at once, on change and again."""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from affinity_driver.kubeletplugin import health
from affinity_driver.kubeletplugin.health import SERVICES, HealthService
from affinity_driver.kubeletplugin.server import UnixServer, method
from e2e.cluster import PATIENCE, wait_for


class Devices:
    """Two devices, one of which can be broken, and a look that can hang."""

    def __init__(self) -> None:
        self.faults = {"eth1": "", "eth2": ""}
        self.answers, self.hangs = threading.Event(), threading.Event()
        self.answers.set()
        self.changes = 0

    def look(self) -> dict[str, str]:
        if not self.answers.is_set():
            self.hangs.set()
            self.answers.wait()
        return dict(self.faults)

    def changed(self) -> None:
        self.changes += 1


class Clock:
    """Stands for the module `time`. The test moves it."""

    passed = set_by = 0

    def monotonic(self) -> float:
        return self.passed

    def time(self) -> float:
        return self.passed + self.set_by


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    monkeypatch.setattr(health, "time", made := Clock())
    return made


@pytest.fixture
def devices() -> Devices:
    return Devices()


@pytest.fixture
def channel(devices: Devices, clock: Clock, tmp_path: Path) -> Iterator[grpc.Channel]:
    service = HealthService("node-a", devices.look, devices.changed, check_seconds=0.01)
    server = UnixServer(tmp_path / "h.sock", service.handlers(), 8)
    server.start()
    service.start()
    with grpc.insecure_channel(f"unix:{tmp_path / 'h.sock'}") as made:
        yield made
    service.close()
    stopping = threading.Thread(target=server.stop, args=(2 * PATIENCE,))
    stopping.start()
    stopping.join(PATIENCE)
    assert not stopping.is_alive(), "an open stream kept the server from stopping"


def watch(channel: grpc.Channel, name: str) -> Any:
    messages: Any = SERVICES[name]
    call = method(channel, messages, "DRAResourceHealth", "NodeWatchResources")
    return call(messages.NodeWatchResourcesRequest(), timeout=PATIENCE)


def seen(answer: Any) -> dict[str, tuple[int, str]]:
    return {entry.device.device_name: (entry.health, entry.message) for entry in answer.devices}


@pytest.mark.parametrize("name", SERVICES)
def test_current_state_and_changes_are_reported(devices: Devices, channel: grpc.Channel, name: str) -> None:
    stream = watch(channel, name)
    first = next(stream)
    assert seen(first) == {"eth1": (1, ""), "eth2": (1, "")}
    (entry, _) = first.devices
    assert (entry.device.pool_name, entry.health_check_timeout_seconds) == ("node-a", 30)
    devices.faults["eth2"] = "no link " + "x" * 2000
    while (now := seen(next(stream)))["eth2"][0] != 2:
        pass
    assert now["eth1"] == (1, "")
    assert now["eth2"][1].startswith("no link")
    assert len(now["eth2"][1]) == 1024
    # Told after it was reported, by another thread.
    wait_for("the change to be told", lambda: devices.changes == 1)


def reported_at(stream: Any) -> int:
    return next(stream).devices[0].last_updated_time


def test_reports_stop_when_the_check_hangs(devices: Devices, channel: grpc.Channel, clock: Clock) -> None:
    stream = watch(channel, "v1.DRAResourceHealth")
    assert reported_at(stream) == 0
    clock.passed = 10
    assert reported_at(stream) == 10
    devices.answers.clear()
    assert devices.hangs.wait(PATIENCE)
    clock.passed = 20
    assert reported_at(watch(channel, "v1.DRAResourceHealth")) == 10
    clock.passed = 100
    devices.answers.set()
    assert reported_at(stream) == 100


def test_reports_are_repeated_after_a_clock_change(channel: grpc.Channel, clock: Clock) -> None:
    """A node that boots with a wrong clock: without reports the kubelet forgets the devices' health."""
    stream = watch(channel, "v1.DRAResourceHealth")
    assert reported_at(stream) == 0
    clock.set_by = -3600
    clock.passed = 10
    assert reported_at(stream) == 10 - 3600


def test_streams_do_not_starve_each_other(channel: grpc.Channel) -> None:
    streams = [watch(channel, name) for name in SERVICES for _ in range(3)]
    for stream in streams:
        assert seen(next(stream))["eth1"] == (1, "")
