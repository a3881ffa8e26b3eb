"""`sharing-affinity doctor` against clusters that lack something a driver needs."""

import contextlib
import io
import json
import os
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from harness.driver.nic import DRIVER

from e2e import local
from e2e.cluster import Cluster, wait_for
from e2e.fixtures import CRDS
from e2e.manifests import load_all
from e2e.options import Options
from e2e.product import DRIVER_NAMESPACE, MANIFESTS, Product
from sharing_affinity.cli import main
from sharing_affinity.commands.doctor import cluster as doctor
from sharing_affinity.kube import kinds, snapshot

pytestmark = pytest.mark.integration
ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/affinity-driver-nic"


def examine(kubeconfig: Path, *checks: str) -> list[dict[str, Any]]:
    """The findings of the command for the NIC driver, of these checks."""
    account = f"--service-account={DRIVER_NAMESPACE}/affinity-driver-nic"
    with contextlib.redirect_stdout(io.StringIO()) as text:
        code = main(["doctor", f"--driver={DRIVER}", account, f"--kubeconfig={kubeconfig}", "-o", "json"])
    findings: list[dict[str, Any]] = json.loads(text.getvalue())["findings"]
    assert code == int(any(finding["verdict"] == doctor.WRONG for finding in findings))
    assert all(finding["remedy"] for finding in findings if finding["verdict"] != doctor.OK)
    return [finding for finding in findings if finding["check"] in checks]


@pytest.mark.parametrize("profile", ["nic", "fpga"])
def test_doctor_checks_the_same_rights_that_the_driver_manifests_grant(profile: str) -> None:
    objects = list(load_all((MANIFESTS / f"driver-{profile}" / "rbac.yaml").read_text()))
    (role,) = (obj for obj in objects if obj["kind"] == "ClusterRole")
    granted = {
        (verb, group, resource, name)
        for rule in role["rules"]
        for verb in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for name in rule.get("resourceNames", [""])
    }
    assert granted == set(doctor.rights(f"{profile}.sharingaffinity.dev"))


def test_doctor_names_a_right_that_the_driver_lacks(control_plane: Cluster) -> None:
    Product(control_plane).install("driver-nic")
    kubeconfig = control_plane.kubeconfig
    wait_for("all rights", lambda: examine(kubeconfig, "rights")[0]["verdict"] == doctor.OK)
    assert {finding["verdict"] for finding in examine(kubeconfig, "API server", "fields")} == {doctor.OK}
    role = control_plane.request("GET", ROLE)
    rules = [rule for rule in role["rules"] if rule["resources"] != ["resourceclaims/driver"]]
    control_plane.request("PUT", ROLE, {**role, "rules": rules})
    try:
        wait_for("the finding", lambda: examine(kubeconfig, "rights")[0]["verdict"] == doctor.WRONG)
        (finding,) = examine(kubeconfig, "rights")
        assert finding["found"].endswith("associated-node:patch resourceclaims/driver.resource.k8s.io")
    finally:
        control_plane.request(
            "PUT", ROLE, {**role, "metadata": {key: role["metadata"][key] for key in ("name", "labels")}}
        )


@pytest.mark.parametrize(
    "words", [["doctor"], ["preflight"], ["preflight", "-f", "examples/two-subnets.yaml"]]
)
def test_doctor_and_preflight_list_each_kind_only_once(control_plane: Cluster, words: list[str]) -> None:
    with mock.patch.object(snapshot, "pages", wraps=snapshot.pages) as pages:
        main([*words, f"--kubeconfig={control_plane.kubeconfig}"])
    listed = Counter((call.args[1].path, *call.args[2:]) for call in pages.call_args_list)
    assert listed[kinds.CLAIMS.path, ""] == 1
    assert max(listed.values()) == 1, listed


@pytest.fixture(scope="module")
def gate_off() -> Iterator[Cluster]:
    """A control plane without the feature gate and without our custom resources."""
    name = f"pytest-doc-{os.getpid()}"
    gates = "DRAConsumableCapacity=false,DRAFractionalCapacityRange=false"  # the second needs the first
    cluster = local.up(Options(name=name, nodes=0, feature_gates=gates))
    try:
        yield cluster
    finally:
        cluster.down()


def test_doctor_reports_a_disabled_feature_gate_and_missing_crds(gate_off: Cluster) -> None:
    devices, metadata = examine(gate_off.kubeconfig, "fields")
    assert devices["remedy"] == "enable feature gate DRAConsumableCapacity"
    assert metadata["remedy"] == "install the custom resource definitions"
    gate_off.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))
    assert [finding["verdict"] for finding in examine(gate_off.kubeconfig, "fields")] == ["wrong", "ok"]
    assert "publishes no slices" in examine(gate_off.kubeconfig, "slices")[0]["found"]
