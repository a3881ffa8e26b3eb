"""``affinity-driver doctor`` against set-ups that were broken on purpose, each in one way."""

import contextlib
import io
import json
import socket
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.driver.nic import DRIVER, RunningDriver, complete, driver_options, nic_claim, running

from affinity_driver import cli
from e2e import local
from e2e.cluster import Cluster, wait_for
from e2e.names import fresh
from e2e.product import DRIVER_NAMESPACE, Product

pytestmark = pytest.mark.integration
ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/affinity-driver-nic"


@pytest.fixture(scope="module")
def nic(control_plane: Cluster) -> Iterator[RunningDriver]:
    """A healthy driver: published, registered, one claim prepared."""
    Product(control_plane).install("driver-nic")
    name = fresh("n-")
    control_plane.add_node(name)
    kubeconfig = control_plane.service_account_kubeconfig(DRIVER_NAMESPACE, "affinity-driver-nic", name)
    with (
        tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as folder,
        running(driver_options(Path(folder), name), kubeconfig) as made,
    ):
        wait_for("published", complete(control_plane, name))
        claim = nic_claim(control_plane, "default", name, "a")
        made.kubelet.prepare(claim)
        yield made
    control_plane.request("DELETE", control_plane.api.resource_path(claim))
    control_plane.request("DELETE", f"/api/v1/nodes/{name}")


def examine(nic: RunningDriver, *checks: str, **changes: Any) -> list[dict[str, Any]]:
    """What is wrong according to the command; only these checks, where any are named."""
    output = captured(nic, **changes)
    findings = json.loads(output[1])["findings"]
    wrong = [finding for finding in findings if finding["verdict"] == "wrong"]
    assert output[0] == (1 if wrong else 0)
    assert all(finding["remedy"] for finding in findings if finding["verdict"] != "ok")
    return [finding for finding in wrong if not checks or finding["check"] in checks]


def captured(nic: RunningDriver, output: str = "json", **changes: Any) -> tuple[int, str]:
    options = replace(nic.options, **{key: value for key, value in changes.items() if key != "kubeconfig"})
    arguments = [
        "doctor",
        f"--node-name={options.node}",
        f"--kubeconfig={changes.get('kubeconfig', nic.kubeconfig)}",
        f"--kubelet-root-dir={options.kubelet_root}",
        f"--cdi-dir={options.cdi}",
        f"--output={output}",
    ]
    with contextlib.redirect_stdout(io.StringIO()) as text:
        code = cli.main(arguments)
    return code, text.getvalue()


def test_a_healthy_driver(nic: RunningDriver) -> None:
    assert examine(nic) == []
    code, text = captured(nic, "table")
    assert code == 0
    for line in ("the kubelet has accepted it", "1 prepared claims", f"Node {nic.options.node} can be read"):
        assert line in text


def test_a_cdi_directory_that_cannot_be_written(nic: RunningDriver) -> None:
    (finding,) = examine(nic, "CDI directory", cdi=Path("/proc/cdi"))
    assert "is not writable" in finding["found"]
    assert "--cdi-dir" in finding["remedy"]


def test_lost_cdi_files(nic: RunningDriver) -> None:
    (file,) = nic.cdi_files()
    kept = file.read_bytes()
    file.unlink()
    try:
        (finding,) = examine(nic)
        assert finding["found"] == "1 prepared claims have no CDI file, 0 CDI files have no claim"
    finally:
        file.write_bytes(kept)


def test_a_stale_socket(nic: RunningDriver) -> None:
    path = nic.options.kubelet_root / "plugins_registry" / f"{DRIVER}-dead-reg.sock"
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(path))
    try:
        (finding,) = examine(nic)
        assert str(path) in finding["found"]
        assert "delete" in finding["remedy"]
    finally:
        path.unlink()


def test_a_damaged_checkpoint(nic: RunningDriver) -> None:
    nic.stop()  # a running driver would repair the file at its next read
    try:
        (nic.driver.directory / "checkpoint.json").write_bytes(b"\0" * 10)
        (finding,) = examine(nic, "checkpoint")
    finally:
        nic.start_again()
    assert "recovers the claims" in finding["remedy"]
    assert examine(nic) == []
    assert "1 prepared claims" in captured(nic)[1]


def test_no_driver_no_kubelet_and_a_refusal(nic: RunningDriver, root: Path) -> None:
    options = driver_options(root, nic.options.node, publish=False)
    for folder in ("plugins_registry", f"plugins/{DRIVER}"):
        (options.kubelet_root / folder).mkdir(parents=True)
    options.cdi.mkdir()
    assert "does not run" in examine(nic, "driver", kubelet_root=options.kubelet_root)[0]["found"]
    with running(options, nic.kubeconfig, register=False) as made:
        assert "the kubelet has not called" in examine(made, "registration")[0]["found"]
        made.kubelet.register(accept=False)
        assert "refuses the driver: refused" in examine(made, "registration")[0]["found"]


def test_no_api_server(nic: RunningDriver, tmp_path: Path) -> None:
    config = yaml.safe_load(nic.kubeconfig.read_text())
    (port,) = local.free_ports(1)
    config["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{port}"
    path = tmp_path / "kubeconfig"
    path.write_text(yaml.safe_dump(config))
    (finding,) = examine(nic, kubeconfig=path)
    assert "no answer from the API server" in finding["found"]
    (finding,) = examine(nic, kubeconfig=tmp_path / "absent")
    assert "No such file" in finding["found"]
