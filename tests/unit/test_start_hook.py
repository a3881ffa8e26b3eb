"""The postStart hook that keeps the kubelet's probes away from a program that is still starting."""

import socket
import threading
import time
from pathlib import Path

import pytest
import yaml
from prometheus_client import CollectorRegistry

from affinity_driver import probes

ROOT = Path(__file__).parents[2]
#: The seconds that each program has for its start.
WORKLOADS = {
    "manifests/operator/deployment.yaml": 120,
    "manifests/webhook/deployment.yaml": 120,
    "manifests/driver-nic/daemonset.yaml": 180,
    "manifests/driver-fpga/daemonset.yaml": 180,
    "examples/crypto-driver/deploy/daemonset.yaml": 180,
}


def container(name):
    return next(yaml.safe_load_all((ROOT / name).read_text()))["spec"]["template"]["spec"]["containers"][0]


def script(name="manifests/operator/deployment.yaml"):
    return container(name)["lifecycle"]["postStart"]["exec"]["command"][-1]


def run_hook(monkeypatch, port, between=lambda: None):
    """Run the hook with a clock that only its own pauses advance. Returns the seconds that it has waited."""
    pauses, thread, sleep, monotonic = [], threading.current_thread(), time.sleep, time.monotonic

    def pause(seconds):
        pauses.append(seconds)
        between()

    with monkeypatch.context() as patch:
        patch.setattr(time, "sleep", lambda s: pause(s) if threading.current_thread() is thread else sleep(s))
        patch.setattr(
            time, "monotonic", lambda: sum(pauses) if threading.current_thread() is thread else monotonic()
        )
        exec(script().replace("8080", str(port)), {})  # noqa: S102 - our own manifest
    return sum(pauses)


def test_every_probed_workload_is_listed():
    files = [*(ROOT / "manifests").rglob("*.yaml"), *(ROOT / "examples").rglob("*.yaml")]
    assert {str(path.relative_to(ROOT)) for path in files if "Probe:" in path.read_text()} == set(WORKLOADS)


@pytest.mark.parametrize(("name", "seconds"), WORKLOADS.items())
def test_the_hook_is_the_same_and_delays_no_restart(name, seconds):
    found = container(name)
    probe, ports = found["startupProbe"], {port["name"]: port["containerPort"] for port in found["ports"]}
    assert script(name) == script()
    assert f'("127.0.0.1", {ports[probe["httpGet"]["port"]]})' in script()
    assert 60 + probe["periodSeconds"] * probe["failureThreshold"] == seconds


@pytest.fixture
def closed():
    """A port that refuses connections, and that no other program can take."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def test_the_hook_gives_up_after_a_minute_without_failing(monkeypatch, closed):
    assert run_hook(monkeypatch, closed.getsockname()[1]) == pytest.approx(60, abs=0.3)


def test_the_hook_waits_for_the_port_and_then_for_readiness(monkeypatch, closed):
    answers, stops = ["", "loading", "loading"], []

    def listen_once():
        if not stops:
            closed.listen()
            monkeypatch.setattr(probes, "listen", lambda *_: closed)
            stops.append(probes.serve("127.0.0.1", 0, CollectorRegistry(), {"/readyz": answers.pop}))

    waited = run_hook(monkeypatch, closed.getsockname()[1], listen_once)
    stops[0]()
    assert (answers, waited) == ([], pytest.approx(0.6))
