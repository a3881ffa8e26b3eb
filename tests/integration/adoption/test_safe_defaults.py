"""With the default installation, an administrator who reads no warning loses no replica."""

import json
import time

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop
from harness.real_controllers.progress import is_available

from e2e.api import STRATEGIC_PATCH
from sharing_affinity.runtime.reporting.others_affected import RESTART_GAP

pytestmark = pytest.mark.integration
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("job") as (cluster, kubeconfig):
        yield cluster, kubeconfig


@pytest.fixture
def leader(plane):
    with running(plane[1], "--fence-settle=0", "--cool-down=1") as process:
        yield process


@pytest.fixture
def shop(plane, leader):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def ready(shop):
    status = json.loads(shop.kubectl("get", "sad", shop.stage.driver, "-o=json")).get("status", {})
    return next((one for one in status.get("conditions", ()) if one["type"] == "Ready"), {"reason": ""})


def until_ready(shop):
    shop.kubectl("wait", "--for=condition=Ready", f"sad/{shop.stage.driver}", "--timeout=1m")


def test_an_adoption_that_would_strand_a_workload_waits_for_the_annotation(shop):
    shop.serve("Deployment", "chat", 1)
    shop.stage.declare({"name": "team", "podLabel": "team"})
    eventually("the reason", lambda: ready(shop)["reason"] == "AdoptionHeldBack")
    assert f"Deployment {shop.stage.namespace}/chat" in ready(shop)["message"]
    assert "give the extractor a default" in ready(shop)["message"]
    assert "give the extractor a default" in command(shop.cluster.kubeconfig, "doctor", "-o=json").stdout
    shop.stage.starting = False
    shop.kubectl("delete", "pods", "--all")
    time.sleep(2 * RESTART_GAP)  # no event would show that the operator has checked again
    assert ready(shop)["reason"] == "AdoptionHeldBack"
    shop.stage.starting = True
    shop.kubectl("rollout", "status", "deployment/chat", "--timeout=1m")

    shop.kubectl("annotate", "sad", shop.stage.driver, "sharingaffinity.dev/adopt-anyway=true")
    until_ready(shop)

    shop.kubectl("annotate", "sad", shop.stage.driver, "sharingaffinity.dev/adopt-anyway-")
    rule = f"devicetaintrule/sharing-affinity-{shop.stage.driver}"
    eventually(
        "the second fence",
        lambda: shop.stage.driver in shop.kubectl("get", "deviceclass/sharing-affinity-fence", "-o=json"),
    )
    shop.kubectl("annotate", rule, "sharingaffinity.dev/unprotected=true")
    shop.kubectl("delete", rule, "--wait=false")
    shop.kubectl("wait", "--for=create", rule, "--timeout=1m")


def test_adoption_stays_held_back_through_a_night_without_pods_and_nodes(shop):
    stage, resource = shop.stage, f"deviceclass.resource.kubernetes.io/{shop.stage.device_class}"
    main = {"name": "main", "image": "none", "resources": {"limits": {resource: "1"}}}
    shop.serve("Deployment", "chat", 1, {"resourceClaims": [], "containers": [main]})
    (node,) = (pod["spec"]["nodeName"] for pod in shop.pods("chat").values())
    stage.declare(TIER)
    eventually("the reason", lambda: ready(shop)["reason"] == "AdoptionHeldBack")

    shop.kubectl("scale", "deployment/chat", "--replicas=0")
    stage.withdraw(node)
    time.sleep(2 * RESTART_GAP)  # no event would show that the operator has checked again
    stage.publish(node, ["gpu0"], slots=4, extractors=None, fenced=False)
    shop.kubectl("scale", "deployment/chat", "--replicas=1")
    shop.kubectl("rollout", "status", "deployment/chat", "--timeout=1m")
    assert ready(shop)["reason"] == "AdoptionHeldBack"

    shop.kubectl("delete", "deployment/chat")
    until_ready(shop)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"])
def test_workload_without_pods_holds_an_adoption_back(shop, kind):
    made = apps.workload("Job" if kind == "CronJob" else kind, "nightly", "gpu")
    if kind == "CronJob":
        made |= {"kind": kind, "spec": {"schedule": "@daily", "jobTemplate": {"spec": made["spec"]}}}
    elif kind != "DaemonSet":  # no controller runs for it
        made["spec"] |= {"suspend": True} if kind == "Job" else {"replicas": 0}
    shop.apply(made)
    shop.stage.declare({"name": "team", "podLabel": "team"})
    eventually("the reason", lambda: ready(shop)["reason"] == "AdoptionHeldBack")
    assert f"{kind} {shop.stage.namespace}/nightly" in ready(shop)["message"]
    shop.kubectl("delete", f"{kind}/nightly")
    until_ready(shop)


def test_two_drivers_of_one_claim_are_adopted_when_both_are_declared(shop):
    stage, other = shop.stage, shop.stage.other
    stage.publish(node := stage.node("m"), ["gpu0"], slots=4, extractors=None, fenced=False)
    other.publish(node, ["eth0"], extractors=None, fenced=False, pool=f"nic-{node}")
    spec = stage.claim_spec(None)
    spec["devices"]["requests"].append({"name": "net", "exactly": {"deviceClassName": other.device_class}})
    stage.template("both", spec)
    shop.serve(
        "Deployment", "train", 1, {"resourceClaims": [{"name": "nic", "resourceClaimTemplateName": "both"}]}
    )
    stage.declare(TIER)
    eventually("the reason", lambda: ready(shop)["reason"] == "AdoptionHeldBack")
    assert "for the other driver too" in ready(shop)["message"]

    other.declare()
    shop.kubectl("wait", "--for=condition=Ready", "sad", stage.driver, other.driver, "--timeout=1m")
    shop.kubectl("rollout", "restart", "deployment/train")
    shop.kubectl("rollout", "status", "deployment/train", "--timeout=1m")


def test_job_across_two_gpus_replaces_its_worker_on_the_closed_one(shop):
    stage = shop.stage
    stage.template("half", stage.claim_spec(None, slots=2))
    stage.declare(TIER)
    until_ready(shop)

    def running(job):
        return [pod for pod in shop.pods(job).values() if pod["status"]["phase"] == "Running"]

    for job, pods in (("other", 1), ("train", 2)):
        shop.apply(apps.workload("Job", job, "half", completions=pods, parallelism=pods))
        eventually(f"Job {job}", lambda job=job, pods=pods: len(running(job)) == pods)
    shop.apply(apps.workload("Deployment", "filler", "half", replicas=3))
    eventually("the other shares to fill", lambda: len(running("filler")) == 3)
    urgent = apps.workload("Deployment", "urgent", "gpu", stage.priority(100), replicas=1)
    urgent["spec"]["template"]["metadata"]["labels"][LABEL] = "urgent"
    shop.apply(urgent)
    closed = eventually("the closing", lambda: [row for row in stage.table().values() if row.get("closed")])
    (worker,) = (one["name"] for one in closed[0]["holders"] if one["name"].startswith("train"))

    name = stage.get_claim(worker)["metadata"]["ownerReferences"][0]["name"]
    body = {"status": {"phase": "Failed"}}
    shop.cluster.request("PATCH", stage.path("pod", name, "status"), body, content_type=STRATEGIC_PATCH)
    eventually("the replacement", lambda: len(running("train")) == 2)


def test_pool_status_follows_the_removal_of_the_last_key(shop):
    def locks():
        return [(row["state"], row.get("lock")) for row in shop.stage.table().values() if row["holders"]]

    shop.serve("Deployment", "chat", 1)
    shop.stage.declare(TIER)
    eventually("the lock", lambda: locks() == [("Locked", {"tier": "chat"})])
    shop.kubectl("patch", "sad", shop.stage.driver, "--type=merge", '-p={"spec":{"sharingAffinity":[]}}')
    eventually("a lock without keys", lambda: locks() == [("Locked", None)])


def test_pod_without_a_controller_does_not_block_an_adoption(shop):
    shop.stage.run("notebook", None)
    shop.stage.until_bound("notebook")
    shop.stage.declare({"name": "team", "podLabel": "team"})
    until_ready(shop)


def test_new_pod_avoids_a_device_on_which_two_pods_of_its_namespace_have_failed(shop, leader):
    shop.adopt("Spread")
    stage, devices = shop.stage, []
    spec = apps.workload("Job", "", "gpu")["spec"]["template"]["spec"]
    for number, phase in enumerate(["Succeeded", "Succeeded", "Failed", "Failed", "Failed"]):
        stage.create("v1", "pods", name := f"try-{number}", spec=spec)
        eventually("the pod to run", lambda name=name: stage.get_pod(name)["status"]["phase"] == "Running")
        claim = stage.get_pod(name)["status"]["resourceClaimStatuses"][0]["resourceClaimName"]
        devices.append(stage.allocation(claim)[1])
        body = {"status": {"phase": phase}}
        shop.cluster.request("PATCH", stage.path("pod", name, "status"), body, content_type=STRATEGIC_PATCH)
        if phase == "Failed":
            line = f'"pod": "{stage.namespace}/{name}", "devices"'
            eventually("the operator to read the pod", lambda line=line: leader.said(line))
        eventually("the claim to go", lambda: not shop.cluster.request("GET", stage.path("claim"))["items"])
    assert devices == ["gpu0"] * 4 + ["gpu1"]


def test_new_leader_lets_a_replacement_return_to_its_mixed_device(plane, shop, leader):
    shop.serve("Deployment", "chat", 3)
    shop.serve("Deployment", "reports", 1)
    (old,) = shop.pods().values()
    shop.stage.publish(old["spec"]["nodeName"], ["gpu0"], slots=4, extractors=None, fenced=False)
    shop.stage.declare(TIER)
    until_ready(shop)
    with running(plane[1], "--fence-settle=0", wait=False) as standby:
        eventually("the standby", lambda: standby.get("/readyz")[0] == 200)
        leader.stop()
        shop.kubectl("delete", "pod", old["metadata"]["name"])
        shop.kubectl("rollout", "status", "deployment/reports", "--timeout=1m")
        assert sum(map(is_available, shop.pods().values())) == 1


def test_one_pod_on_a_locked_node_is_marked_not_safe_to_evict_until_cleanup(shop, leader):
    def values():
        annotations = [pod["metadata"].get("annotations", {}) for pod in shop.pods("chat").values()]
        return sorted(one.get(SAFE_TO_EVICT) for one in annotations)

    shop.serve("Deployment", "chat", 2, annotations={SAFE_TO_EVICT: "true"})
    shop.stage.declare(TIER, allocationPolicy="Spread", maxExtraDevices=1)
    eventually("one pod to keep the node", lambda: values() == ["false", "true"])
    until_ready(shop)
    assert len(shop.rebalance()["moves"]) == 1
    eventually("one pod to keep the node", lambda: values() == ["false", "true"])
    leader.stop()
    command(shop.cluster.kubeconfig, "cleanup", "--yes")
    assert values() == ["true", "true"]
    assert "keeps-node" not in json.dumps(
        [pod["metadata"]["annotations"] for pod in shop.pods("chat").values()]
    )
