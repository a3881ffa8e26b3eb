"""`sharing-affinity verify` with real kubelets: the NIC driver, and one that refuses nothing."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.operator import STEADY_LEASE

from e2e import demo
from e2e.cluster import Cluster, wait_for
from e2e.installation import AsPods
from e2e.product import NIC_DRIVER, PYTHON_PATH, Product

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]
CARELESS = """\
from affinity_driver import prepare
from affinity_driver.profiles.nic import NicProfile

prepare.check_compatible = lambda *_: None

class Careless(NicProfile):
    def slot_capacity(self):
        return {"value": "16", "requestPolicy": {"default": "16", "validRange": {"min": "2"}}}
"""


@pytest.fixture(scope="module")
def installed(two_nodes: Cluster) -> Iterator[Cluster]:
    made = AsPods(two_nodes, two_nodes.nodes()[0])
    try:
        made.operators(*STEADY_LEASE, "--fence-settle=1")
        yield two_nodes
    finally:
        made.stop()


@pytest.fixture
def driver(installed: Cluster) -> Iterator[Product]:
    with Product(installed) as product:
        product.install("driver-nic")
        # Devices of an earlier driver remain for a while. `Product.driver` would take them for new ones.
        installed.request("DELETE", "/apis/resource.k8s.io/v1/resourceslices")
        yield product
        left = installed.request("GET", "/api/v1/namespaces")["items"]
        assert not [item for item in left if item["metadata"]["name"].startswith("sharing-affinity-verify")]


def start(cluster: Cluster, folder: Path, *flags: str) -> subprocess.Popen[str]:
    file = folder / "claims.json"
    file.write_text("\n".join(json.dumps(demo.claim_template(subnet, subnet)) for subnet in ("a", "b")))
    argv = [
        sys.executable,
        "-m",
        "sharing_affinity",
        "verify",
        f"--driver={NIC_DRIVER}",
        f"--filename={file}",
    ]
    argv += [f"--kubeconfig={cluster.kubeconfig}", "--output=json", *flags]
    env = {**os.environ, "PYTHONPATH": PYTHON_PATH}
    return subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def findings(process: subprocess.Popen[str]) -> dict[str, tuple[str, str]]:
    out, err = process.communicate(timeout=400)
    print(out, err)
    found: list[dict[str, Any]] = json.loads(out)["findings"]
    return {finding["check"]: (finding["verdict"], finding["found"]) for finding in found}


def test_a_driver_that_refuses_other_settings(driver: Product, tmp_path: Path) -> None:
    """It has more devices than a claim can have."""
    driver.driver(driver.cluster.nodes()[0], "--fence-settle=1", "--devices=40")
    process = start(driver.cluster, tmp_path, "--yes")
    found = findings(process)
    assert process.returncode == 0
    assert list(found) == ["start", "share", "separate", "take over", "refuse"]
    assert {verdict for verdict, _ in found.values()} == {"ok"}
    assert "is in use with another subnet" in found["refuse"][1]


def test_a_driver_that_refuses_nothing(driver: Product, tmp_path: Path) -> None:
    """Its default request takes a whole device."""
    (tmp_path / "careless.py").write_text(CARELESS)
    driver.driver(driver.cluster.nodes()[0], "--fence-settle=1", f"--profile={tmp_path / 'careless.py'}")
    process = start(driver.cluster, tmp_path, "--yes")
    found = findings(process)
    assert process.returncode == 1
    assert [check for check, (verdict, _) in found.items() if verdict != "ok"] == ["refuse"]
    assert "does not refuse a pod whose settings differ" in found["refuse"][1]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_ctrl_c_leaves_nothing(driver: Product, tmp_path: Path, number: signal.Signals) -> None:
    """The fixture looks for the namespace."""
    driver.driver(driver.cluster.nodes()[0], "--fence-settle=1")
    process = start(driver.cluster, tmp_path)

    def begun() -> bool:
        pods = driver.cluster.request("GET", "/api/v1/pods")["items"]
        return any(pod["metadata"]["name"] == "first" and pod["spec"].get("nodeName") for pod in pods)

    wait_for("the first pod", begun)
    process.send_signal(number)
    out, err = process.communicate(timeout=200)
    assert (process.returncode, out) == (130, "")
    assert "deleting namespace" in err
    assert "Traceback" not in err
