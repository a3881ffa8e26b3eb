"""``status.devices`` of claims, with the rights that ship: written, kept beside other writers, taken away."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from harness.driver.nic import DRIVER, NodeDriver, nic_claim, nic_config, on_a_node

from affinity_driver.kube import ApiError, KubeClient, Login
from e2e.api import ApiClient
from e2e.cluster import Cluster, wait_for
from e2e.names import fresh
from e2e.product import Product

pytestmark = pytest.mark.integration
APPLY = "application/apply-patch+yaml"
ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/affinity-driver-nic"


@pytest.fixture(scope="module", autouse=True)
def installed(control_plane: Cluster) -> None:
    Product(control_plane).install("driver-nic")


@pytest.fixture
def nic(control_plane: Cluster, namespace: str) -> Iterator[NodeDriver]:
    with on_a_node(control_plane, namespace) as made:
        yield made


def path_of(claim: dict[str, Any]) -> str:
    metadata = claim["metadata"]
    return f"/apis/resource.k8s.io/v1/namespaces/{metadata['namespace']}/resourceclaims/{metadata['name']}"


def entries(nic: NodeDriver, claim: dict[str, Any]) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = nic.cluster.request("GET", path_of(claim))["status"].get("devices") or []
    return found


def told(nic: NodeDriver, claim: dict[str, Any], ready: str) -> Callable[[], dict[str, Any] | None]:
    """A probe: the driver's entry, once its condition Ready has that status."""

    def probe() -> dict[str, Any] | None:
        mine = [entry for entry in entries(nic, claim) if entry["driver"] == DRIVER]
        return next((entry for entry in mine if conditions(entry)["Ready"]["status"] == ready), None)

    return probe


def conditions(entry: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {condition["type"]: condition for condition in entry["conditions"]}


def outcome(nic: NodeDriver, name: str) -> float:
    value = nic.driver.metrics.registry.get_sample_value(
        "affinity_driver_claim_status_writes_total", {"driver": DRIVER, "outcome": name}
    )
    assert value is not None
    return value


def event(nic: NodeDriver, claim: dict[str, Any], reason: str) -> str:
    def probe() -> str | None:
        events = nic.cluster.request("GET", f"/api/v1/namespaces/{nic.namespace}/events")["items"]
        for item in events:
            if item["involvedObject"].get("uid") == claim["metadata"]["uid"] and item["reason"] == reason:
                return str(item["message"])
        return None

    return wait_for(f"event {reason}", probe)


def apply(nic: NodeDriver, claim: dict[str, Any], manager: str, *devices: dict[str, Any]) -> None:
    body = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaim",
        "metadata": {"name": claim["metadata"]["name"]},
        "status": {"devices": list(devices)},
    }
    nic.cluster.request("PATCH", f"{path_of(claim)}/status?fieldManager={manager}", body, content_type=APPLY)


def may_write_status(nic: NodeDriver) -> bool:
    """Whether the API server gives the driver its right to ``status.devices`` now."""
    resource = {"group": "resource.k8s.io", "resource": "resourceclaims", "subresource": "driver"}
    spec = {"resourceAttributes": {**resource, "name": DRIVER, "verb": "associated-node:patch"}}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    return bool(ApiClient(nic.kubeconfig).request("POST", path, {"spec": spec})["status"]["allowed"])


def test_the_status_of_a_prepared_claim_has_its_device(nic: NodeDriver) -> None:
    claim = nic.claim("a", mtu=9000)
    uid = claim["metadata"]["uid"]
    result = claim["status"]["allocation"]["devices"]["results"][0]
    assert nic.kubelet.prepare(claim)[uid].error == ""
    entry = wait_for("status", told(nic, claim, "True"))
    assert (entry["pool"], entry["device"], entry["shareID"]) == (nic.node, "eth1", result["shareID"])
    assert conditions(entry)["Ready"]["reason"] == "Prepared"
    locked = conditions(entry)["AffinityLocked"]
    assert (locked["status"], locked["message"]) == ("True", 'subnet="a"')
    assert entry["data"] == {
        "keys": {"pkey": "0xffff", "subnet": "a"},
        "settings": {"mtu": 9000, "subnet": "a"},
    }
    assert entry["networkData"]["interfaceName"] == "eth1"
    assert entry["networkData"]["hardwareAddress"].startswith("02:")
    nic.kubelet.unprepare(claim)
    wait_for("status gone", lambda: entries(nic, claim) == [])


def test_a_restart_writes_what_is_missing_and_nothing_else(nic: NodeDriver) -> None:
    kept, missed = (nic.claim("a") for _ in range(2))
    nic.kubelet.prepare(kept, missed)
    for claim in (kept, missed):
        wait_for("status", told(nic, claim, "True"))
    nic.stop()
    apply(nic, missed, DRIVER)  # as if the driver had died before it wrote
    assert entries(nic, missed) == []
    version = nic.cluster.request("GET", path_of(kept))["metadata"]["resourceVersion"]
    nic.start_again()
    wait_for("status again", told(nic, missed, "True"))
    wait_for("both looked at", lambda: outcome(nic, "written") + outcome(nic, "unchanged") >= 2)
    assert nic.cluster.request("GET", path_of(kept))["metadata"]["resourceVersion"] == version


def test_entries_of_other_drivers_stay(nic: NodeDriver) -> None:
    gpu = {"request": "nic", "driver": "gpu.example.com", "pool": nic.node, "device": "gpu-0"}
    claim = nic.configured(nic_config("a"), extra=[gpu])
    theirs = {"driver": "gpu.example.com", "pool": nic.node, "device": "gpu-0", "data": {"temperature": 40}}
    apply(nic, claim, "gpu.example.com", theirs)
    nic.kubelet.prepare(claim)
    wait_for("status", told(nic, claim, "True"))
    assert len(entries(nic, claim)) == 2
    nic.kubelet.unprepare(claim)
    wait_for("only theirs", lambda: len(entries(nic, claim)) == 1)
    (left,) = entries(nic, claim)
    assert (left["driver"], left["data"]) == ("gpu.example.com", theirs["data"])


def test_a_refused_claim_says_why_and_recovers(nic: NodeDriver) -> None:
    first, second = (nic.claim(subnet) for subnet in "ab")
    nic.kubelet.prepare(first)
    assert nic.kubelet.prepare(second)[second["metadata"]["uid"]].error
    entry = wait_for("refusal", told(nic, second, "False"))
    ready = conditions(entry)["Ready"]
    assert (ready["reason"], conditions(entry)["AffinityLocked"]["status"]) == ("Incompatible", "False")
    assert "in use with another subnet" in ready["message"]
    assert first["metadata"]["name"] not in ready["message"]
    assert event(nic, second, "PrepareIncompatible") == ready["message"]
    nic.kubelet.unprepare(first)
    nic.kubelet.prepare(second)
    entry = wait_for("prepared", told(nic, second, "True"))
    assert conditions(entry)["AffinityLocked"]["message"] == 'subnet="b"'


def test_fields_of_other_managers_are_kept_and_reported(nic: NodeDriver) -> None:
    claim = nic.claim("a")
    uid = claim["metadata"]["uid"]
    result = claim["status"]["allocation"]["devices"]["results"][0]
    mine = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    apply(nic, claim, "somebody", {**mine, "data": {"owner": "somebody"}})
    assert nic.kubelet.prepare(claim)[uid].error == ""
    text = event(nic, claim, "StatusContested")
    assert 'conflict with "somebody"' in text
    assert ".data" in text
    (entry,) = entries(nic, claim)
    assert entry["data"] == {"owner": "somebody"}
    wait_for("counted", lambda: outcome(nic, "conflict") == 1)
    assert nic.kubelet.unprepare(claim) == {uid: ""}


def test_claims_that_the_server_cannot_patch_are_reported(nic: NodeDriver) -> None:
    """Server-side apply sends the allocation through Go's JSON; other spellings then count as a change."""
    claim = nic.claim("a&b")
    assert nic.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
    assert "as Go writes JSON" in event(nic, claim, "StatusUnpatchable")
    wait_for("counted", lambda: outcome(nic, "unpatchable") == 1)


def test_the_data_of_another_driver_is_not_mistaken_for_a_missing_permission(nic):
    claim = nic.claim("a")
    path, status = f"{path_of(claim)}/status", claim["status"]
    other = {"driver": "other.example.com", "pool": "pool", "device": "device"}
    results = status["allocation"]["devices"]["results"]
    results.append({**other, "request": results[0]["request"]})
    status["devices"] = [{**other, "data": {"b": 1, "a": 2}}]
    for step in ({}, status):
        nic.cluster.request("PUT", path, nic.cluster.request("GET", path) | {"status": step})

    assert nic.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
    assert "the data of driver other.example.com" in event(nic, claim, "StatusUnpatchable")


def test_a_missing_permission_for_the_status_fails_no_prepare(nic: NodeDriver) -> None:
    role = nic.cluster.request("GET", ROLE)
    rules = [rule for rule in role["rules"] if rule["resources"] != ["resourceclaims/driver"]]
    assert len(rules) == len(role["rules"]) - 1
    nic.cluster.request("PUT", ROLE, {**role, "rules": rules})
    try:
        wait_for("the right to be gone", lambda: not may_write_status(nic))
        claim = nic.claim("a")

        def refused() -> bool:
            nic.kubelet.unprepare(claim)
            assert nic.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
            return outcome(nic, "retried") > 0

        wait_for("a write refused", refused, pause=0.5)
        assert entries(nic, claim) == []
        found = nic.cluster.request("GET", "/api/v1/namespaces/default/events")["items"]
        texts = [item["message"] for item in found if item["reason"] == "StatusForbidden"]
        assert any("associated-node:patch on resourceclaims/driver" in text for text in texts)
    finally:
        role["metadata"] = {key: role["metadata"][key] for key in ("name", "labels")}
        nic.cluster.request("PUT", ROLE, role)
    wait_for("written after all", told(nic, claim, "True"))


def test_an_absent_api_server_delays_status_and_nothing_else(nic: NodeDriver) -> None:
    claim = nic.claim("a")
    uid = claim["metadata"]["uid"]
    nic.kubelet.prepare(claim)
    wait_for("status", told(nic, claim, "True"))
    nic.cluster.kill("apiserver")
    try:
        assert nic.kubelet.unprepare(claim) == {uid: ""}
        wait_for("tried", lambda: outcome(nic, "retried") > 0)
    finally:
        nic.cluster.start("apiserver")
    wait_for("status gone", lambda: entries(nic, claim) == [])


def test_another_nodes_claims_are_out_of_reach(nic: NodeDriver) -> None:
    """No policy is needed for this: the API server's own authorization binds the verb to the token's node."""
    other = fresh("n-")
    claim = nic_claim(nic.cluster, nic.namespace, other, "a")
    result = claim["status"]["allocation"]["devices"]["results"][0]
    entry = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    body = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaim",
        "metadata": {"name": claim["metadata"]["name"]},
        "status": {"devices": [entry]},
    }
    api = KubeClient(Login(nic.kubeconfig))
    with pytest.raises(ApiError, match=r"status\.devices: Forbidden"):
        api.apply_status(path_of(claim), body, DRIVER, force=False)
