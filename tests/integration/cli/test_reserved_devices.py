"""``locks`` and ``explain`` on a real control plane, while the pod of a Deployment is terminating."""

import pytest
from harness.builders import apps
from harness.control_plane.operator import MERGE, answer, command, eventually

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0")


def create(site, manifest, owner=None):
    """Create a workload or a pod. This control plane runs no controllers for workloads."""
    root = "/api/v1" if manifest["apiVersion"] == "v1" else f"/apis/{manifest['apiVersion']}"
    if owner:
        reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True}
        reference |= {field: owner["metadata"][field] for field in ("name", "uid")}
        manifest["metadata"]["ownerReferences"] = [reference]
    path = f"{root}/namespaces/{site.namespace}/{manifest['kind'].lower()}s"
    return site.cluster.request("POST", path, manifest)


def start_deployment(site):
    """Start the Deployment web with the pod web-1-a. With no kubelet, that pod never finishes terminating."""
    create(site, apps.template("web", site.claim_spec("a")))
    slow = {"terminationGracePeriodSeconds": 600}
    deployment = create(site, apps.workload("Deployment", "web", "web", slow, replicas=1))
    revision = apps.workload("ReplicaSet", "web", "web", slow, replicas=1)
    revision["metadata"]["name"] = "web-1"
    template = revision["spec"]["template"]
    template["metadata"]["labels"]["pod-template-hash"] = "1"
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": template["spec"]}
    pod["metadata"] = {**template["metadata"], "name": "web-1-a"}
    create(site, pod, create(site, revision, deployment))
    site.until_bound("web-1-a")


def scale_to_zero(site, workload):
    path = f"/apis/apps/v1/namespaces/{site.namespace}/{workload}/scale"
    site.cluster.request("PATCH", path, {"spec": {"replicas": 0}}, content_type=MERGE)


def shown(site, pool_name):
    """Return the reservations of the only device in the JSON of ``locks``, and the text of both commands."""
    (pool,) = answer(site.cluster, "locks", "--pool", pool_name)["pools"]
    (device,) = pool["devices"]
    locks = command(site.cluster.kubeconfig, "locks", "--pool", pool_name)
    explain = command(site.cluster.kubeconfig, "explain", "pod", "rival", "-n", site.namespace)
    assert (locks.returncode, explain.returncode) == (0, 1), locks.stderr + explain.stderr
    assert device["holders"], "the terminating pod still holds the device"
    return device.get("reservations", []), locks.stdout, explain.stdout


@pytest.mark.usefixtures("operator", "starting_pods")
def test_a_terminating_pod_reserves_its_device_until_its_deployment_is_scaled_to_zero(site):
    node = site.node("n1")
    site.publish(node, ["eth1"])
    start_deployment(site)
    site.run("rival", "b")
    eventually("the operator to refuse the rival", lambda: site.condition_of("rival"))

    # Recreate begins like this: the old ReplicaSet is emptied, and the Deployment still wants its replica.
    scale_to_zero(site, "replicasets/web-1")
    site.cluster.request("DELETE", site.path("pod", "web-1-a"))

    reservations, locks, explain = shown(site, node)
    owner = {"kind": "Deployment", "namespace": site.namespace, "name": "web"}
    reason = f"Deployment {site.namespace}/web is restarting"
    assert reservations == [{"for": owner, "reason": reason}]
    assert f"device {site.driver}/{node}/eth1: reserved: {reason}" in locks.splitlines()
    assert any(f"{node}/eth1" in line and reason in line for line in explain.splitlines()), explain

    scale_to_zero(site, "deployments/web")

    reservations, locks, explain = shown(site, node)
    assert reservations == []
    assert "is restarting" not in locks + explain


@pytest.mark.usefixtures("operator", "starting_pods")
def test_a_terminating_pod_reserves_the_free_room_only_while_its_deployment_has_a_larger_claim(site):
    def use(template):
        claims = [{"name": "nic", "resourceClaimTemplateName": template}]
        patch = {"spec": {"template": {"spec": {"resourceClaims": claims}}}}
        path = f"/apis/apps/v1/namespaces/{site.namespace}/deployments/web"
        site.cluster.request("PATCH", path, patch, content_type=MERGE)

    site.publish(site.node("n1"), ["eth1"])
    start_deployment(site)
    site.run("neighbour")
    site.until_bound("neighbour")
    create(site, apps.template("larger", site.claim_spec("a", slots=15)))
    use("larger")
    site.cluster.request("DELETE", site.path("pod", "web-1-a"))
    site.until_later_turn()

    site.run("rival")
    eventually("the operator to refuse the rival", lambda: site.condition_of("rival"))
    site.until_later_turn()
    assert not site.node_of("rival")

    use("web")
    site.until_bound("rival")
