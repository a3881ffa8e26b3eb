"""Node groups for an administrator: `doctor`, an upgrade, and the ways to remove their pods."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.placeholders import COMPONENT, GROUPS, PODS, allow, deployment, node_group, pods_of
from harness.cli.health import doctor, doctor_once_fenced
from harness.control_plane.operator import (
    ACCOUNT,
    MERGE,
    QUICK_RETRY,
    RBAC,
    Site,
    command,
    eventually,
    install,
    running,
)

from e2e.cluster import wait_for
from e2e.product import MANIFESTS

NICS = {"karpenter.sh/nodepool": "nics"}
#: As much of Karpenter's definition as `doctor` needs.
NODE_POOLS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "nodepools.karpenter.sh"},
    "spec": {
        "group": "karpenter.sh",
        "scope": "Cluster",
        "names": {"kind": "NodePool", "plural": "nodepools"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
}


def report_ready(cluster, group):
    ready = {"type": "Ready", "status": "True", "reason": "Active", "message": ""}
    ready["lastTransitionTime"] = o.EPOCH
    status = {"status": {"observedGeneration": 1, "conditions": [ready]}}
    cluster.request("PATCH", f"{GROUPS}/{group}/status", status, content_type=MERGE)


def test_doctor_reports_what_is_missing_at_each_step_of_setting_up_node_groups(own_control_plane):
    cluster, site = own_control_plane, Site(own_control_plane, "default")
    install(cluster)
    admin = site.caller("admin", role="sharing-affinity-admin")

    def found(caller=admin):
        findings = doctor(caller, "--lease=")
        checks = ("autoscaler", "node groups")
        return {verdict: "".join(texts.get(c, "") for c in checks) for verdict, texts in findings.items()}

    assert found() == {
        "ok": "neither Karpenter nor Cluster Autoscaler was found\n",
        "unknown": "",
        "wrong": "",
    }

    node = site.node("n1", labels=NICS)
    site.publish(node)
    cluster.apply(NODE_POOLS, o.device_class() | {"metadata": {"name": "nic.example.com"}})
    node_pool = {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": "nics"},
        "spec": {},
    }
    setting = {"name": "IGNORE_DRA_REQUESTS", "value": "false"}
    cluster.apply(node_pool, deployment("karpenter/controller", env=[setting]))
    cluster.request("POST", GROUPS, node_group(nodeSelector=NICS))
    wrong = found()["wrong"]
    assert node not in wrong  # an annotation of the operator keeps the node
    assert "nics has no status" in wrong
    assert "lack: namespace sharing-affinity-placeholders, PriorityClass" in wrong

    allow(cluster)
    report_ready(cluster, "nics")
    findings = found()
    assert (findings["wrong"], findings["unknown"]) == ("", "")
    assert "node groups cover all nodes" in findings["ok"]

    findings = found(site.caller("viewer", role="sharing-affinity-view"))
    assert findings["wrong"] == ""
    assert "cannot read nodes, nodepools.karpenter.sh, deployments.apps" in findings["unknown"]

    cluster.kubectl("create", "configmap", "cluster-autoscaler-status", "--namespace=kube-system")
    site.publish(other := site.node("n2"))
    cluster.kubectl("delete", "validatingadmissionpolicybinding", "sharing-affinity-pause-pods")
    findings = found()
    assert (
        findings["unknown"]
        == f"Cluster Autoscaler adds no node for pods that wait for the shared devices of node {other}\n"
    )
    assert findings["wrong"].endswith(
        "lack: the binding of sharing-affinity-pause-pods with the action Deny\n"
    )


@pytest.mark.parametrize("orphaned", [False, pytest.param(True, marks=pytest.mark.long)])
def test_node_groups_work_when_their_crd_and_rbac_are_installed_after_the_operator_starts(
    own_control_plane, orphaned
):
    cluster, site = own_control_plane, Site(own_control_plane, "default")
    kubeconfig, role = install(cluster), f"{RBAC}/clusterroles/{ACCOUNT}"
    cluster.kubectl("delete", "crd", "sharingaffinitynodegroups.sharingaffinity.dev")
    rules = [rule for rule in cluster.request("GET", role)["rules"] if "nodegroups" not in str(rule)]
    cluster.request("PATCH", role, {"rules": rules}, content_type=MERGE)
    site.publish(node := site.node("n1", labels={"pool": "nics"}))

    with running(kubeconfig, "--fence-settle=0.2", *QUICK_RETRY) as operator:
        site.run("holder")
        site.until_bound("holder")
        assert doctor_once_fenced(cluster.kubeconfig)["wrong"] == {}

        install(cluster)
        allow(cluster)
        cluster.request(
            "POST", GROUPS, node_group(autoscaler="ClusterAutoscaler", deviceClassNames=[site.device_class])
        )
        (keep,) = eventually("the keep pod", lambda: cluster.request("GET", PODS)["items"], 120, operator)
        assert keep["spec"]["nodeName"] == node
        eventually("a ready group", lambda: doctor(cluster.kubeconfig)["wrong"] == {})

        if orphaned:
            cluster.kubectl("delete", "sang", "nics", "--cascade=orphan", timeout=120)
            (keep,) = cluster.request("GET", PODS)["items"]
            assert "ownerReferences" not in keep["metadata"]
            eventually("the pod to go", lambda: not cluster.request("GET", PODS)["items"], 90, operator)


def test_placeholder_pods_are_deleted_by_group_deletion_cleanup_and_uninstall(own_control_plane):
    cluster = own_control_plane
    install(cluster)
    allow(cluster)

    def pods():
        return {pod["metadata"]["name"] for pod in cluster.request("GET", "/api/v1/pods")["items"]}

    def create(name):
        for pod in pods_of(cluster.request("POST", GROUPS, node_group(name))):
            cluster.request("POST", PODS, pod)
        return {f"{name}-keep-node-a", f"{name}-ask-0"}

    def cleanup(*flags):
        run = command(cluster.kubeconfig, "cleanup", "-o", "json", *flags)
        return run.returncode, {entry["name"] for entry in json.loads(run.stdout)["leftovers"]}

    # The garbage collector orphans only pods that it has seen. When it deletes the last ones, it knows all.
    orphans, owned, _ = create("orphaned"), create("owned"), create("deleted")
    cluster.kubectl("delete", "sang", "deleted")
    eventually("the pods of the deleted group to go", lambda: pods() == orphans | owned)
    cluster.kubectl("delete", "sang", "orphaned", "--cascade=orphan")
    assert pods() == orphans | owned

    report_ready(cluster, "owned")
    cluster.kubectl("run", "copy", "--image=pause", "--labels=sharingaffinity.dev/placeholder=keep")
    assert cleanup() == (1, {*orphans, *owned, "owned"})
    assert cleanup("--yes")[0] == 0
    assert cleanup() == (0, set())
    assert pods() == {"copy"}

    create("turned-off")
    cluster.kubectl("delete", "-k", str(COMPONENT))
    assert pods() == {"copy"}

    # The component stays, and the groups go with their definition.
    allow(cluster)
    create("uninstalled")
    cluster.kubectl("delete", "--ignore-not-found", "--wait=false", "-k", str(MANIFESTS / "overlays/default"))
    wait_for("the pods to go", lambda: pods() == {"copy"})
