"""`sharing-affinity verify` with real kubelets: the NIC and Go drivers, and copies that refuse nothing."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from harness.cli.health import doctor
from harness.control_plane.operator import STEADY_LEASE, Site
from harness.driver import go_driver

from e2e import demo, images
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
    return verify(cluster, NIC_DRIVER, file, *flags)


def verify(cluster: Cluster, driver: str, file: Path, *flags: str) -> subprocess.Popen[str]:
    argv = [sys.executable, "-m", "sharing_affinity", "verify", f"--driver={driver}", f"--filename={file}"]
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


@pytest.mark.long
def test_a_driver_that_refuses_nothing(driver: Product, tmp_path: Path) -> None:
    """Its default request takes a whole device."""
    (tmp_path / "careless.py").write_text(CARELESS)
    driver.driver(driver.cluster.nodes()[0], "--fence-settle=1", f"--profile={tmp_path / 'careless.py'}")
    process = start(driver.cluster, tmp_path, "--yes")
    found = findings(process)
    assert process.returncode == 1
    assert [check for check, (verdict, _) in found.items() if verdict != "ok"] == ["refuse"]
    assert "does not refuse a pod whose settings differ" in found["refuse"][1]


@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.long)])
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


@pytest.fixture(scope="module")
def for_radios(installed: Cluster) -> Iterator[Cluster]:
    yield installed
    go_driver.remove(installed)


@pytest.fixture
def radios(for_radios: Cluster, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The Go driver runs on both nodes."""
    careless = getattr(request, "param", "") == "careless"
    sources = go_driver.without_comparison(tmp_path) if careless else go_driver.FOLDER
    go_driver.load(for_radios, sources, tmp_path)
    try:
        go_driver.start(for_radios)
        yield for_radios
        wait_for("no file of a claim is left", lambda: not go_driver.claim_files(for_radios))
    finally:
        go_driver.stop(for_radios)


@pytest.mark.parametrize(
    ("radios", "verdict", "said"),
    [
        pytest.param("careless", "wrong", "does not refuse", marks=pytest.mark.long),
        ("unchanged", "ok", "is in use with another band"),
    ],
    indirect=["radios"],
)
def test_the_go_driver_passes_only_with_its_comparison(radios: Cluster, verdict: str, said: str) -> None:
    process = verify(radios, go_driver.DRIVER, go_driver.FOLDER / "claims.yaml", "--yes")
    account = f"--service-account={go_driver.NAME}/{go_driver.NAME}"
    examined = doctor(radios.kubeconfig, f"--driver={go_driver.DRIVER}", account)
    found = findings(process)
    assert [verdict for verdict, _ in found.values()] == ["ok", "ok", "ok", "ok", verdict]
    assert said in found["refuse"][1]
    assert process.returncode == (verdict == "wrong")
    assert "rights" in examined["ok"]


def use_radio(site: Site, name: str, *configs: dict[str, str]) -> None:
    """Create a pod for the first radio of the first node."""
    first = {"cel": {"expression": f'device.attributes["{go_driver.DRIVER}"].name == "radio0"'}}
    request = {"name": "radio", "exactly": {"deviceClassName": go_driver.DRIVER, "selectors": [first]}}
    kind = {"apiVersion": f"{go_driver.DRIVER}/v1", "kind": "RadioConfig"}
    config = [{"opaque": {"driver": go_driver.DRIVER, "parameters": kind | one}} for one in configs]
    site.add_claim(name, {"devices": {"requests": [request], "config": config}})
    container = {"name": "main", "image": images.TEST, "resources": {"claims": [{"name": "c0"}]}}
    node = {"kubernetes.io/hostname": site.cluster.nodes()[0].name}
    site.pod(name, containers=[container], nodeSelector=node)


def band_of(site: Site, name: str) -> str:
    wait_for(f"pod {name} runs", lambda: site.get_pod(name)["status"]["phase"] == "Running")
    seen = site.cluster.kubectl("-n", site.namespace, "exec", name, "--", "/test", "env", "RADIO_radio0")
    return seen.strip().partition("=")[2]


def refusal_of(site: Site, name: str) -> str:
    query = f"involvedObject.name={name},reason=FailedPrepareDynamicResources"
    path = f"/api/v1/namespaces/{site.namespace}/events?fieldSelector={query}"
    return str(
        wait_for(f"pod {name} is refused", lambda: site.cluster.request("GET", path)["items"])[0]["message"]
    )


def test_the_go_driver_knows_its_bands_after_a_restart(radios: Cluster, namespace: str) -> None:
    with closing(Site(radios, namespace)) as site:
        use_radio(site, "holder")
        assert band_of(site, "holder") == "uhf"
        go_driver.stop(radios)
        go_driver.start(radios)
        # From now on kube-scheduler allocates, so only the driver compares.
        radios.kubectl("delete", "sad", go_driver.DRIVER, "--cascade=foreground")
        use_radio(site, "other", {"band": "vhf"})
        use_radio(site, "typo", {"Band": "uhf"})
        assert "radio0 is in use with another band" in refusal_of(site, "other")
        assert 'unknown field "Band"' in refusal_of(site, "typo")
        use_radio(site, "same", {"band": "vhf"}, {"band": "uhf"})
        assert band_of(site, "same") == "uhf"
        assert len(go_driver.claim_files(radios)) == 4
