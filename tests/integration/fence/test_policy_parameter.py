"""The operator tells the admission policies which DeviceClasses match fenced devices."""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness.builders import objects as o
from harness.control_plane.admission import PARAMETER, may_tolerate
from harness.control_plane.background import in_background
from harness.control_plane.faults import FaultProxy
from harness.control_plane.operator import MERGE, Process, Site, eventually, running
from harness.runtime.controllers import until

from e2e.cluster import PATIENCE, Cluster
from e2e.errors import ApiError
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.runtime.writes import policy_parameter
from sharing_affinity.runtime.writes.policy_parameter import PolicyParameter

LISTED = "sharingaffinity.dev/fenced-classes"
CLASSES = "/apis/resource.k8s.io/v1/deviceclasses"


@pytest.fixture
def operator(kubeconfig):
    """For one test only, because it would undo at once what the other writes."""
    with running(kubeconfig, "--fence-settle", "0.2") as process:
        yield process


def add_class(site: Site, name: str, selector: str) -> str:
    full = f"{name}-{site.tag}.example.com"
    site.create_cluster(CLASSES, {"metadata": {"name": full}, "spec": selecting(selector)})
    return full


def selecting(expression: str) -> dict[str, Any]:
    return {"selectors": [{"cel": {"expression": expression}}]}


def test_the_policy_applies_only_to_classes_with_fenced_devices(operator: Process, site: Site) -> None:
    gpu = add_class(site, "gpu", 'device.driver == "gpu.example.com"')
    later = add_class(site, "later", 'device.driver == "gpu.example.com"')
    # No device of the driver is there yet.
    assert may_tolerate(site, site.device_class)
    site.publish(site.node("n1"))
    eventually("the class to be listed", lambda: not may_tolerate(site, site.device_class), process=operator)
    assert may_tolerate(site, gpu)
    assert may_tolerate(site, later)

    change = {"spec": selecting(f'device.driver in ["{site.driver}", "gpu.example.com"]')}
    site.cluster.request("PATCH", f"{CLASSES}/{later}", change, content_type=MERGE)
    eventually("a changed class to be listed", lambda: not may_tolerate(site, later), process=operator)
    new = add_class(site, "new", 'device.driver != "gpu.example.com"')
    eventually("a new class to be listed", lambda: not may_tolerate(site, new), process=operator)
    assert may_tolerate(site, gpu)

    site.withdraw(f"n1-{site.tag}")
    eventually("all to be free again", lambda: may_tolerate(site, site.device_class), process=operator)
    assert may_tolerate(site, later)


async def test_a_changed_or_deleted_list_of_classes_is_restored(
    control_plane: Cluster, kubeconfig: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(policy_parameter, "INTERVAL", 0.02)
    monkeypatch.setattr(policy_parameter, "CHECK", 0.1)
    engine, leading, idle_rounds = Engine(), True, 0
    for raw in (o.device_class("nic"), o.device_class("all", selectors=[]), o.device_slice()):
        engine.observe(Applied(raw))

    async def ask(question: Callable[[Engine], Any]) -> Any:
        return question(engine)

    def leads() -> bool:
        nonlocal idle_rounds
        idle_rounds += not leading
        return leading

    def stored() -> set[str] | None:
        try:
            return set(control_plane.request("GET", PARAMETER)["metadata"]["annotations"][LISTED].split(","))
        except ApiError:
            return None

    async def becomes(wanted: set[str] | None) -> None:
        async with asyncio.timeout(PATIENCE):
            while await asyncio.to_thread(stored) != wanted:  # noqa: ASYNC110 - nor has the server
                await asyncio.sleep(0.02)

    with FaultProxy(control_plane.kubeconfig) as proxy:

        def sent(method: str) -> int:
            return sum(entry[1] == method for entry in proxy.log)

        async def has_read(times: int) -> None:
            reads = sent("GET") + times
            async with asyncio.timeout(PATIENCE):
                while sent("GET") < reads:  # noqa: ASYNC110 - the proxy has no event
                    await asyncio.sleep(0.02)

        async with Client(Login(str(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")))) as client:
            parameter = PolicyParameter(client, ask=ask, blind=list, leading=leads, now=time.monotonic)
            async with in_background(parameter.run()):
                await becomes({"nic", "all"})
                await has_read(1)  # the proxy logs a write after the server has stored it
                writes = sent("PATCH")
                await has_read(6)
                assert sent("PATCH") == writes

                edited = {"metadata": {"annotations": {LISTED: "all,gpu"}}}
                control_plane.request("PATCH", PARAMETER, edited, content_type=MERGE)
                await becomes({"nic", "all"})
                control_plane.request("DELETE", PARAMETER)
                await becomes({"nic", "all"})

                leading = False
                await until(lambda: idle_rounds)
                reads = sent("GET")
                control_plane.request("DELETE", PARAMETER)
                rounds = idle_rounds + 10  # they outlast CHECK
                await until(lambda: idle_rounds >= rounds)
                assert sent("GET") == reads
                assert stored() is None
