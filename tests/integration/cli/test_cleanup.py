"""``sharing-affinity cleanup`` after an operator that was killed, on a real control plane."""

import json
from typing import Any

from harness.control_plane.operator import (
    FENCE,
    FINALIZER,
    MERGE,
    QUICK_LEASE,
    RECORD,
    Process,
    Site,
    command,
    eventually,
    install,
)
from harness.driver.nic import allocate

from e2e import local
from e2e.api import STRATEGIC_PATCH
from e2e.cluster import Cluster
from e2e.errors import ApiError
from e2e.fixtures import CRDS
from e2e.product import MANIFESTS
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.api.stored.plans import StoredPlan, storing
from sharing_affinity.commands import cleanup as leftovers
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

NAMESPACE = "t-cleanup"
RULES = "/apis/resource.k8s.io/v1/devicetaintrules"


def cleanup(cluster: Cluster, *flags: str) -> tuple[int, dict[tuple[str, str], Any], str]:
    """Exit code, what it says by kind and name, and its standard error."""
    run = command(cluster.kubeconfig, "cleanup", "-o", "json", *flags)
    listed = json.loads(run.stdout)["leftovers"] if run.stdout else []
    return run.returncode, {(entry["kind"], entry["name"]): entry for entry in listed}, run.stderr


def test_leftovers_of_a_killed_operator_are_removed(own_control_plane: Cluster) -> None:
    cluster = own_control_plane
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    local.wait_usable(cluster, NAMESPACE)
    site = Site(cluster, NAMESPACE)
    operator = Process(install(cluster), *QUICK_LEASE, "--fence-settle", "0.2")
    try:
        node = site.node("n1")
        site.publish(node)
        site.run("used", "a")
        eventually("used to be bound", lambda: site.node_of("used"), process=operator)
        site.run("waits", None)
        eventually("waits to say why", lambda: told(site), process=operator)
        # Nobody binds the second pod: its allocation is the operator's alone.
        cluster.kill("scheduler")
        site.run("unused", "a")
        eventually("unused to be allocated", lambda: site.allocation("unused"), process=operator)
        for elsewhere in ((), ("--namespace", "default")):
            code, _, said = cleanup(cluster, "--yes", *elsewhere)
            assert code == 1
            assert "an operator still runs" in said
    finally:
        operator.kill()
    # As after the first step of a release; otherwise kube-controller-manager frees the claim with its pod.
    unreserved = {"status": {"reservedFor": None}}
    cluster.request("PATCH", f"{site.path('claim', 'unused')}/status", unreserved, content_type=MERGE)
    site.delete_pod("unused")
    rule = {"deviceSelector": {"driver": "other.example.com"}, "taint": FENCE}
    cluster.request("POST", RULES, {"metadata": {"name": "fence"}, "spec": rule})
    cordon = cordon_of(DeviceName(site.driver, node, "eth2"), "resource.k8s.io/v1")
    cluster.request("POST", RULES, cordon)
    plan = storing(StoredPlan(0.0, node, ((site.driver, node, "eth1"),)), "")
    cluster.request("PATCH", site.path("pod", "waits", "status"), plan, content_type=STRATEGIC_PATCH)
    assert "sharingaffinity.dev/Preemption" in told(site)

    # Without --yes nothing changes.
    before = [site.get_claim(name) for name in ("used", "unused")]
    code, found, _ = cleanup(cluster)
    assert code == 1
    assert {kind for kind, _ in found} == {
        "ResourceClaim", "Pod", "SharingAffinitySlice", "SharingAffinityPool", "DeviceTaintRule",
        "Lease",
    }  # fmt: skip
    assert "which no pod uses" in found["ResourceClaim", "unused"]["action"]
    assert "stay with the pods" in found["ResourceClaim", "used"]["action"]
    assert [site.get_claim(name) for name in ("used", "unused")] == before

    # The policy that guards the records guards them from administrators too.
    code, found, _ = cleanup(cluster, "--yes")
    assert code == 1
    assert "ValidatingAdmissionPolicy" in found["ResourceClaim", "used"]["problem"]
    cluster.kubectl("delete", "-k", str(MANIFESTS / "policies"))

    # An attempt that came no further than its first write.
    path = f"/apis/resource.k8s.io/v1/namespaces/{NAMESPACE}/resourceclaims"
    spec = before[0]["spec"]
    half = {"annotations": {RECORD: "{}"}, "finalizers": [FINALIZER], "name": "half"}
    eventually("the policy to be gone", lambda: posted(cluster, path, {"metadata": half, "spec": spec}))

    code, found, _ = cleanup(cluster, "--yes")
    assert code == 0
    assert all(entry["done"] for entry in found.values())
    assert cleanup(cluster)[:2] == (0, {})
    assert f"device {node}/eth2 stays cordoned" in command(cluster.kubeconfig, "cleanup").stdout
    used, unused, half_done = (site.get_claim(name) for name in ("used", "unused", "half"))
    assert used["status"] == before[0]["status"]
    assert FINALIZER in used["metadata"]["finalizers"]
    for claim in (unused, half_done):
        assert not (claim.get("status") or {}).get("allocation")
        assert not claim["metadata"].get("finalizers")
    for claim in (used, unused, half_done):
        assert RECORD not in (claim["metadata"].get("annotations") or {})
    assert not told(site)
    assert site.get_pod("waits")["status"]["conditions"]
    for stored in cluster.request("GET", "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices")["items"]:
        assert not stored["status"]["conditions"]

    # Nothing of ours holds up a deletion; Kubernetes' own controller takes its finalizer off.
    site.delete_pod("used")
    for name in ("used", "unused", "half", "waits"):
        cluster.request("DELETE", f"{path}/{name}")
    eventually("the claims to be gone", lambda: not cluster.request("GET", path)["items"])


async def test_cleanup_succeeds_when_a_claim_is_deallocated_meanwhile(own_control_plane: Cluster) -> None:
    """kube-controller-manager does this as soon as the guard of a claim without a pod is gone."""
    site = Site(own_control_plane, "default")
    metadata = {"name": "c", "annotations": {RECORD: "{}"}}
    made = site.cluster.request("POST", site.path("claim"), {"metadata": metadata, "spec": site.claim_spec()})
    allocate(site.cluster, made, "n1")
    async with Client(Login(str(site.cluster.kubeconfig))) as client:
        (found,) = await leftovers.find(client, "default")
        site.cluster.request("PATCH", site.path("claim", "c", "status"), {"status": None}, content_type=MERGE)
        assert await leftovers.Remover(client).remove(found) == ""
    assert "annotations" not in site.get_claim("c")["metadata"]


def test_cleanup_removes_the_policy_parameter_after_the_crds_are_deleted(own_control_plane: Cluster) -> None:
    """The garbage collector keeps an object whose owner is of a kind that it has never seen."""
    cluster = own_control_plane
    cluster.kubectl("delete", "-k", str(CRDS))
    parameter = policy_parameter.encode(())
    missed = {"apiVersion": "missed.example.com/v1", "kind": "Missed", "name": "m", "uid": "gone"}
    parameter["metadata"]["ownerReferences"] = [missed]
    cluster.apply(parameter)
    code, found, _ = cleanup(cluster, "--yes")
    assert (code, list(found)) == (0, [("DeviceClass", policy_parameter.NAME)])
    assert cluster.kubectl("get", "deviceclasses", "--output", "name") == ""


def told(site: Site) -> list[str]:
    """The operator's conditions on the pod that waits."""
    conditions = site.get_pod("waits")["status"].get("conditions") or ()
    return [c["type"] for c in conditions if c["type"].startswith("sharingaffinity.dev/")]


def posted(cluster: Cluster, path: str, body: dict[str, Any]) -> bool:
    try:
        if "annotations" not in cluster.request("POST", f"{path}?dryRun=All", body)["metadata"]:
            return False
        cluster.request("POST", path, body)
    except ApiError:
        return False
    return True
