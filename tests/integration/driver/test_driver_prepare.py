"""Prepare and unprepare over the driver's sockets, with claims in a real API server, allocated by hand."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from harness.driver.nic import DRIVER, NodeDriver, allocate, create_claim, nic_config, on_a_node

from affinity_driver import cli, node_status
from affinity_driver.profiles import ProfileOptions
from e2e.cluster import Cluster
from e2e.product import Product

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module", autouse=True)
def installed(control_plane: Cluster) -> None:
    Product(control_plane).install("driver-nic")


@pytest.fixture
def nic(control_plane: Cluster, namespace: str) -> Iterator[NodeDriver]:
    with on_a_node(control_plane, namespace, profile_options=ProfileOptions(slots=32)) as made:
        yield made


def environment(nic: NodeDriver, claim: dict[str, Any]) -> dict[str, str]:
    """The variables of all CDI devices of a claim."""
    uid = claim["metadata"]["uid"]
    spec = json.loads((nic.options.cdi / f"{DRIVER}-nic_{uid}.json").read_text())
    return dict(
        entry.split("=", 1) for device in spec["devices"] for entry in device["containerEdits"]["env"]
    )


def test_prepared_device_and_its_environment(nic: NodeDriver) -> None:
    claim = nic.claim("subnet-a", mtu=9000)
    uid = claim["metadata"]["uid"]
    result = claim["status"]["allocation"]["devices"]["results"][0]
    entry = nic.kubelet.prepare(claim)[uid]
    assert entry.error == ""
    (device,) = entry.devices
    assert (device.pool_name, device.device_name, device.share_id) == (nic.node, "eth1", result["shareID"])
    assert list(device.cdi_device_ids) == [f"{DRIVER}/nic={uid}-eth1-{result['shareID']}"]
    seen = environment(nic, claim)
    assert seen["NIC_DEVICE"] == "eth1"
    assert seen["NIC_SUBNET"] == "subnet-a"
    assert seen["NIC_SHARE_ID"] == result["shareID"]
    assert seen["NIC_MTU"] == "9000"
    assert nic.kubelet.unprepare(claim) == {uid: ""}
    assert nic.cdi_files() == []


def test_prepare_refuses_another_subnet_without_naming_the_holder(nic: NodeDriver) -> None:
    """The KEP's test item "Driver Backstop"."""
    first, other = (nic.claim(subnet) for subnet in ("subnet-a", "subnet-b"))
    third = nic.claim("subnet-a")
    assert nic.prepare(first) == ""
    assert nic.prepare(third) == ""
    error = nic.prepare(other)
    assert error == "device eth1 is in use with another subnet by 2 prepared claims"
    assert "subnet-b" not in error
    assert first["metadata"]["name"] not in error
    shares = node_status.describe(nic.driver.state.snapshot(), nic.driver.profile.hardware)["devices"]["eth1"]
    assert {share["claim"] for share in shares} == {c["metadata"]["name"] for c in (first, third)}
    nic.restart()
    assert "another subnet" in nic.prepare(other)
    nic.kubelet.unprepare(first, third)
    assert nic.prepare(other) == ""


def test_another_device_takes_the_other_subnet(nic: NodeDriver) -> None:
    assert nic.prepare(nic.claim("subnet-a")) == ""
    assert nic.prepare(nic.claim("subnet-b", "eth2")) == ""


def test_one_bad_claim_of_a_batch_fails_alone(nic: NodeDriver) -> None:
    good = nic.claim("subnet-a")
    bad = nic.claim("subnet-a", mut=9000)
    answer = nic.kubelet.prepare(good, bad)
    assert answer[good["metadata"]["uid"]].error == ""
    assert (
        "parameters.mut: unknown field; NICConfig has mtu, pkey, subnet, vlan"
        in answer[bad["metadata"]["uid"]].error
    )


class TestIdentity:
    def test_unknown_claim(self, nic: NodeDriver) -> None:
        ghost = {"metadata": {"namespace": nic.namespace, "name": "ghost", "uid": "ghost-uid"}}
        assert "no longer exists" in nic.prepare(ghost)
        assert nic.kubelet.unprepare(ghost) == {"ghost-uid": ""}

    def test_unallocated_claim(self, nic: NodeDriver) -> None:
        assert "is not allocated" in nic.prepare(create_claim(nic.cluster, nic.namespace, "c", []))

    def test_a_new_claim_with_the_name_of_an_old_one(self, nic: NodeDriver) -> None:
        path = f"/apis/resource.k8s.io/v1/namespaces/{nic.namespace}/resourceclaims/nic"
        old = nic.configured(nic_config("A"), name="nic")
        assert nic.prepare(old) == ""
        nic.cluster.request("DELETE", path)
        new = nic.configured(nic_config("B"), name="nic", device="eth2")
        assert "was replaced" in nic.prepare(old)
        assert nic.prepare(new) == ""
        assert nic.kubelet.unprepare(old) == {old["metadata"]["uid"]: ""}
        assert environment(nic, new)["NIC_SUBNET"] == "B"
        assert len(nic.cdi_files()) == 1

    def test_foreign_pool_and_missing_device(self, nic: NodeDriver) -> None:
        assert "is not on this node" in nic.prepare(nic.configured(nic_config("A"), pool="other"))
        assert "does not exist" in nic.prepare(nic.claim("A", "eth9"))

    def test_a_claim_of_other_drivers_only(self, nic: NodeDriver) -> None:
        foreign = nic.configured(driver="gpu.example.com")
        assert f"has no device of driver {DRIVER}" in nic.prepare(foreign)

    def test_results_of_other_drivers_are_left_to_them(self, nic: NodeDriver) -> None:
        gpu = {"request": "nic", "driver": "gpu.example.com", "pool": nic.node, "device": "gpu-0"}
        both = nic.configured(nic_config("A"), extra=[gpu])
        (device,) = nic.kubelet.prepare(both)[both["metadata"]["uid"]].devices
        assert device.device_name == "eth1"


class TestConfig:
    def test_no_config_is_refused(self, nic: NodeDriver) -> None:
        error = nic.prepare(nic.claim(None))
        assert error == "no config for request nic sets subnet"

    @pytest.mark.parametrize(
        ("fields", "expected"),
        [
            ({"subnet": 42}, "parameters.subnet: must be a string, not a number"),
            ({"subnet": ""}, "parameters.subnet: must have 1 to 253 characters, not 0"),
            ({"subnet": "a", "mtu": "9000"}, "parameters.mtu: must be an integer, not a string"),
            ({"subnet": "a", "mtu": 10}, "parameters.mtu: must be 576 to 9216, not 10"),
            ({"subnet": "a", "vlan": True}, "parameters.vlan: must be an integer, not a boolean"),
            ({"subnet": "a\n"}, "parameters.subnet: must have printable characters only"),
            ({"apiVersion": "v9", "subnet": "a"}, "unknown apiVersion 'v9' with kind 'NICConfig'"),
        ],
    )
    def test_wrong_configs_are_explained(
        self, nic: NodeDriver, fields: dict[str, Any], expected: str
    ) -> None:
        parameters = {"apiVersion": f"{DRIVER}/v1", "kind": "NICConfig", **fields}
        config = {"opaque": {"driver": DRIVER, "parameters": parameters}}
        error = nic.prepare(nic.configured(config))
        assert error.startswith("config of the claim for request nic: ")
        assert expected in error

    def test_both_schema_versions_meet_on_one_device(self, nic: NodeDriver) -> None:
        parameters = {"apiVersion": f"{DRIVER}/v1beta1", "kind": "NICConfig", "subnetID": "A"}
        config = {"opaque": {"driver": DRIVER, "parameters": parameters}}
        old = nic.configured(config)
        assert nic.prepare(old) == ""
        assert nic.prepare(nic.claim("A")) == ""
        assert "another subnet" in nic.prepare(nic.claim("B"))
        assert environment(nic, old)["NIC_SUBNET"] == "A"

    def test_configs_of_requests_reach_their_own_devices(self, nic: NodeDriver) -> None:
        configs = [{"requests": [name], **nic_config(name)} for name in ("left", "right")]
        claim = create_claim(nic.cluster, nic.namespace, "two", configs, ("left", "right"))
        claim = allocate(nic.cluster, claim, nic.node, {"left": "eth1", "right": "eth2"})
        entry = nic.kubelet.prepare(claim)[claim["metadata"]["uid"]]
        names = {tuple(device.request_names): device.device_name for device in entry.devices}
        assert names == {("left",): "eth1", ("right",): "eth2"}
        seen = environment(nic, claim)
        assert (seen["NIC_ETH1_SUBNET"], seen["NIC_ETH2_SUBNET"]) == ("left", "right")

    def test_two_values_for_one_request_are_the_claims_mistake(self, nic: NodeDriver) -> None:
        assert "two values" in nic.prepare(nic.configured(nic_config("A"), nic_config("B")))

    def test_configs_of_other_drivers_are_none_of_ours(self, nic: NodeDriver) -> None:
        other = {"opaque": {"driver": "gpu.example.com", "parameters": {"subnet": "B", "odd": True}}}
        assert nic.prepare(nic.configured(other, nic_config("A"))) == ""


def test_thirty_claims_share_a_device_of_32_slots(nic: NodeDriver) -> None:
    claims = [nic.claim("A") for _ in range(33)]
    answer = nic.kubelet.prepare(*claims)
    errors = [entry.error for entry in answer.values() if entry.error]
    assert len(errors) == 1
    assert errors[0] == "insufficient slots on device eth1, in use by 32 prepared claims"
    assert len(nic.cdi_files()) == 32
    nic.kubelet.unprepare(*claims)
    assert nic.cdi_files() == []


def test_unprepare_needs_no_api_server(nic: NodeDriver) -> None:
    claim = nic.claim("A")
    assert nic.prepare(claim) == ""
    nic.cluster.kill("apiserver")
    try:
        assert nic.kubelet.unprepare(claim) == {claim["metadata"]["uid"]: ""}
        assert "cannot be read" in nic.prepare(claim)
    finally:
        nic.cluster.start("apiserver")
    assert nic.prepare(claim) == ""


def test_status(nic: NodeDriver, capsys: pytest.CaptureFixture[str]) -> None:
    claim = nic.claim("A")
    nic.prepare(claim)
    assert cli.main(["status", f"--kubelet-root-dir={nic.options.kubelet_root}"]) == 0
    out = capsys.readouterr().out
    assert f"{nic.namespace}/{claim['metadata']['name']}" in out
    assert "eth1    subnet=A  1        subnet=A    -" in out


def test_metrics_count_outcomes(nic: NodeDriver) -> None:
    nic.prepare(nic.claim("A"))
    nic.prepare(nic.claim("B"))
    value = nic.driver.metrics.registry.get_sample_value
    labels = {"driver": DRIVER, "operation": "prepare"}
    assert value("affinity_driver_claims_total", {**labels, "outcome": "ok"}) == 1
    assert value("affinity_driver_claims_total", {**labels, "outcome": "incompatible"}) == 1
    assert value("affinity_driver_claims_total", {**labels, "outcome": "internal"}) == 0
    assert value("affinity_driver_affinity_rejections_total", {"driver": DRIVER, "key": "subnet"}) == 1
    assert value("affinity_driver_prepared_claims", {"driver": DRIVER, "phase": "Completed"}) == 1


def test_claims_cannot_be_read_without_rights(nic: NodeDriver) -> None:
    """A silent RBAC mistake becomes a sentence in the pod's event."""
    claim = nic.claim("A")
    binding = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/affinity-driver-nic"
    stored = nic.cluster.request("GET", binding)
    nic.cluster.request("DELETE", binding)
    try:
        for _ in range(100):
            error = nic.prepare(claim)
            nic.kubelet.unprepare(claim)
            if error:
                break
        assert "403 Forbidden" in error
    finally:
        stored["metadata"] = {key: stored["metadata"][key] for key in ("name", "labels")}
        nic.cluster.request("POST", binding.rpartition("/")[0], stored)
        for _ in range(100):
            if nic.prepare(claim) == "":
                break
