"""What the operator and `explain` say about pods beside the real kube-scheduler."""

import json

import pytest
from harness.builders import objects as o
from harness.control_plane.operator import MERGE, command, eventually

FLAGS = ("--fence-settle=0",)
RESOURCES = "/apis/resource.k8s.io/v1"


def explained(site, pod):
    done = command(site.cluster.kubeconfig, "explain", "pod", pod, "-n", site.namespace, "-o", "json")
    return done.returncode, json.loads(done.stdout)["finding"]


def containers(**resources):
    return [{"name": "main", "image": "none", "resources": {"limits": resources, "claims": [{"name": "c0"}]}}]


def test_explain_agrees_with_the_scheduler_when_a_pod_does_not_fit_on_the_node_of_its_claim(operator, site):
    site.publish(site.node("n1", allocatable={"cpu": "4"}))
    site.claim("uplink")
    site.pod("first", "uplink", containers=containers(cpu="3"))
    site.until_bound("first")
    site.pod("second", "uplink", containers=containers(cpu="3"))
    refusal = eventually("the refusal", lambda: site.condition_of("second", "PodScheduled"))
    code, finding = explained(site, "second")
    assert (code, finding["reason"]) == (1, "Insufficient cpu")
    assert finding["reason"] in refusal["message"]


def test_explain_names_the_binding_condition_that_a_pod_waits_for(operator, site):
    site.publish(site.node("n1"), bindingConditions=["Attached"], bindingFailureConditions=["Failed"])
    site.run("pod")
    eventually("the allocation", lambda: site.allocation("pod"), process=operator)
    code, finding = explained(site, "pod")
    assert (code, finding["cause"], finding["names"]["condition"]) == (1, "AWAITS_BINDING", "Attached")
    assert not site.node_of("pod")

    (result,) = site.get_claim("pod")["status"]["allocation"]["devices"]["results"]
    condition = {
        "type": "Attached",
        "status": "True",
        "reason": "Done",
        "message": "",
        "lastTransitionTime": o.EPOCH,
    }
    device = {field: result[field] for field in ("driver", "pool", "device", "shareID")}
    status = {"status": {"devices": [{**device, "conditions": [condition]}]}}
    site.cluster.request("PATCH", site.path("claim", "pod", "status"), status, content_type=MERGE)
    site.until_bound("pod")
    assert explained(site, "pod")[0] == 0


@pytest.mark.parametrize("source", ["plugin", "driver"])
def test_pods_with_a_gpu_and_a_shared_nic_are_placed_on_the_nodes_with_free_gpus(operator, site, source):
    resource, driver = f"gpu-{site.tag}.example.com/gpu", f"gpu-{site.tag}.example.com"
    for name in ("a", "b"):
        site.publish(site.node(name))
    equipped = [site.node(name, allocatable={resource: "1"} if source == "plugin" else {}) for name in "yz"]
    if source == "driver":
        spec = {"selectors": [o.cel(f'device.driver == "{driver}"')], "extendedResourceName": resource}
        site.create_cluster(f"{RESOURCES}/deviceclasses", {"metadata": {"name": driver}, "spec": spec})
    for node in equipped:
        site.publish(node)
        if source == "driver":
            spec = o.device_slice([{"name": "gpu-0"}], pool=node, driver=driver)["spec"]
            site.create_cluster(
                f"{RESOURCES}/resourceslices", {"metadata": {"name": f"gpus-{node}"}, "spec": spec}
            )

    pods = ("first", "second", "third")
    for pod in pods:
        site.run(pod, containers=containers(**{resource: "1"}))
    # Any of them may be left over: a new pod overtakes one that came before the operator saw the last pool.
    eventually("two binds", lambda: sum(bool(site.node_of(pod)) for pod in pods) >= 2)
    pending_pod, *bound = sorted(pods, key=site.node_of)
    assert list(map(site.node_of, bound)) == equipped
    eventually("the refusal", lambda: f"4 Insufficient {resource}" in str(site.condition_of(pending_pod)))
    assert site.allocation(pending_pod) is None

    site.delete_pod(bound[0])
    site.until_bound(pending_pod)
