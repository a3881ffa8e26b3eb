"""docs/tasks/kueue.md with the real Kueue, real kubelets, and one mock NIC on each of two nodes."""

import json

import pytest
from harness.builders import placeholders
from harness.builders.kueue_objects import API, topology
from harness.cli.health import doctor
from harness.control_plane import extended, pod_webhook
from harness.control_plane.operator import MERGE, STEADY_LEASE, command
from harness.manual.reader import Reader
from harness.nodes.own_nodes import own_nodes
from harness.nodes.pods import URGENT_CLASS
from harness.upstream.kueue import QUEUE, Batch, Kueue, manual

from e2e import demo, local, product
from e2e.cluster import wait_for
from e2e.product import Product
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

A, B = "example.com/nic-a", "example.com/nic-b"
HOST, RACK = "kubernetes.io/hostname", "example.com/rack"
#: Jobs with this selector compete for one device.
ON_A = {"nodeSelector": {HOST: "node-a"}}
ONE_QUOTA = {"deviceClassMappings": [{"name": "nic", "deviceClassNames": ["nic-a", "nic-b"]}]}


@pytest.fixture(scope="module")
def cluster():
    """Kueue's webhooks see every pod, so the cluster is this module's own."""
    with own_nodes("local", "kueue", nodes=2) as made, Product(made) as drivers:
        drivers.install("overlays/local", "components/extended-resources", "driver-nic")
        product.allow_evictions(made)
        placeholders.allow(made)
        for node in made.nodes():
            drivers.driver(node, "--devices=1", "--fence-settle=1")
        yield made


@pytest.fixture(scope="module")
def installed(cluster):
    made = Kueue(cluster)
    yield made
    made.stop()


@pytest.fixture
def kueue(installed, request):
    installed.run(**getattr(request, "param", {}))
    return installed


def configured(**changes):
    """Start the test with these changes to the manual's configuration."""
    return pytest.mark.parametrize("kueue", [changes], indirect=True, ids=["changed"])


@pytest.fixture
def operator(cluster, request):
    with Product(cluster) as made:
        made.operator(
            request.node.originalname, *STEADY_LEASE, "--fence-settle=1", *getattr(request, "param", ())
        )
        yield


@pytest.fixture
def batch(cluster, kueue, operator):
    name = cluster.request("POST", "/api/v1/namespaces", {"metadata": {"generateName": "batch-"}})[
        "metadata"
    ]["name"]
    local.wait_usable(cluster, name)
    made = Batch(cluster, name)
    wait_for("the conversion", lambda: all(extended.converts(cluster, c, name) for c in ("nic-a", "nic-b")))
    yield made
    made.close()


def warnings(cluster):
    """What ``doctor`` warns of about Kueue."""
    found = doctor(cluster.kubeconfig)
    assert "Kueue" not in found["wrong"]
    assert ("Kueue" in found["ok"]) != ("Kueue" in found["unknown"])
    return found["unknown"].get("Kueue", "")


def waits_for_a_lock(batch, job):
    """Return a pod of an admitted job, once the operator has refused it."""
    batch.until(job, "Admitted")
    pod, condition = batch.having(job, CLAIMS_ALLOCATED)
    assert "locked" in condition["message"]
    return pod


def hold(batch, **more):
    """Lock the NIC of node-a to subnet a."""
    batch.job("holder", "a", stays=True, **ON_A, **more)
    batch.running("holder")


def test_the_commands_of_the_page(cluster, kueue, operator, tmp_path):
    Reader(cluster, "default", tmp_path).follow((product.ROOT / "docs/tasks/kueue.md").read_text())
    wait_for("the NIC is clean again", lambda: not cluster.kubectl("get", "resourceclaims", "-o", "name"))


def test_jobs_with_claims_are_admitted_run_and_finish(batch):
    batch.job("first", "a", pods=3, **ON_A)
    batch.job("second", "a", pods=3, **ON_A)  # the quota is 4
    batch.job("other", "b", pods=2, **ON_A)

    assert batch.finished("first", 3) == batch.finished("second", 3) == {("node-a", "eth1", "a")}
    assert batch.finished("other", 2) == {("node-a", "eth1", "b")}
    assert [batch.usage(job) for job in ("first", "second", "other")] == [{A: "3"}, {A: "3"}, {B: "2"}]
    found = doctor(batch.cluster.kubeconfig)
    assert (found["wrong"], "Kueue" in found["ok"]) == ({}, True)


def test_the_pod_webhook_delays_the_pods_of_a_job_and_no_gated_pod(cluster, batch):
    with pod_webhook.serving(cluster):
        batch.job("job", "a", pods=2, **ON_A)
        batch.job("pod", "a", kind="Pod", **ON_A)
        assert batch.finished("job", 2) == batch.finished("pod") == {("node-a", "eth1", "a")}
    metrics = cluster.kubectl("get", "--raw", "/metrics").splitlines()
    (calls,) = (line for line in metrics if "webhook_request_total" in line and "delay.pods" in line)
    assert ('code="200"' in calls, calls.split()[-1]) == (True, "2")


def test_converted_resources_are_counted_once_like_claims(batch):
    batch.job("job", "a", pods=2, limits={A: 1}, **ON_A)
    batch.job("pod", "a", kind="Pod", limits={A: 1}, **ON_A)
    batch.job("other", "b", limits={B: 1}, **ON_A)

    assert batch.finished("job", 2) == {("node-a", "eth1", "a")}
    assert batch.finished("other") == {("node-a", "eth1", "b")}
    assert batch.finished("pod") == {("node-a", "eth1", "a")}
    assert [batch.usage(job) for job in ("job", "pod", "other")] == [{A: "2"}, {A: "1"}, {B: "1"}]
    assert all(pod["spec"]["resourceClaims"] for job in ("job", "pod", "other") for pod in batch.pods(job))


@configured(resources=ONE_QUOTA)
def test_with_another_name_in_the_mapping_a_job_and_a_plain_pod_count_apart(batch):
    batch.queue("both", {"nic": 4, A: 4})
    converted = {"limits": {A: 1}, "labels": {QUEUE: "both"}}
    batch.job("job", "a", **converted)
    batch.job("pod", "a", kind="Pod", **converted)
    assert (batch.usage("job"), batch.usage("pod")) == ({A: "1"}, {"nic": "1"})


def test_with_a_quota_for_each_setting_a_waiting_job_stops_no_other(batch):
    hold(batch)
    batch.job("waiter", "b", pods=4, **ON_A)
    waits_for_a_lock(batch, "waiter")

    batch.job("joiner", "a", **ON_A)
    assert batch.finished("joiner") == {("node-a", "eth1", "a")}

    batch.delete("job/holder")
    assert batch.finished("waiter", 4) == {("node-a", "eth1", "b")}


@configured(resources=ONE_QUOTA)
def test_with_one_quota_a_waiting_job_stops_a_job_that_could_run(batch):
    batch.queue("shared", {"nic": 3})
    shared = {"labels": {QUEUE: "shared"}}
    hold(batch, **shared)
    batch.job("waiter", "b", pods=2, **ON_A, **shared)
    waits_for_a_lock(batch, "waiter")

    batch.job("joiner", "a", **ON_A, **shared)
    batch.until("joiner", "QuotaReserved", "False", "insufficient unused quota for nic")
    waiter = batch.workload("waiter")
    named = f"{batch.namespace}/{waiter['metadata']['name']}"
    assert (
        warnings(batch.cluster) == f"quota is held by jobs that wait for shared devices: Workload {named}\n"
    )

    path = f"/apis/{API}/namespaces/{batch.namespace}/workloads/{waiter['metadata']['name']}"
    batch.cluster.request("PATCH", path, {"spec": {"active": False}}, content_type=MERGE)
    assert batch.finished("joiner") == {("node-a", "eth1", "a")}
    batch.delete("job/holder")
    batch.cluster.request("PATCH", path, {"spec": {"active": True}}, content_type=MERGE)
    assert batch.finished("waiter", 2) == {("node-a", "eth1", "b")}


def test_the_timeout_takes_the_quota_from_a_waiting_job(batch, kueue):
    hold(batch)
    batch.until("holder", "PodsReady")
    kueue.run(waitForPodsReady={"timeout": "5s"})
    batch.job("waiter", "b", **ON_A)

    evicted = batch.until("waiter", "QuotaReserved", "False", "Exceeded the PodsReady timeout")
    assert "admission" not in evicted["status"]
    assert "requeueAt" in evicted["status"]["requeueState"]


@configured(waitForPodsReady={"timeout": "10m", "blockAdmission": True})
def test_block_admission_stops_jobs_without_devices_in_other_queues(batch, kueue):
    assert (
        warnings(batch.cluster) == "while one job waits for a lock, Kueue admits no other job in any queue\n"
    )
    batch.queue("cpus", {})
    hold(batch)
    batch.job("waiter", "b", **ON_A)
    waits_for_a_lock(batch, "waiter")

    batch.job("plain", "a", limits={}, labels={QUEUE: "cpus"})
    batch.until("plain", "QuotaReserved", "False", "waiting for all admitted workloads")

    kueue.run()
    batch.finished("plain")
    waits_for_a_lock(batch, "waiter")


def queue_with_topology(batch, *levels):
    """Both nodes are in one rack. Returns the labels for jobs."""
    batch.cluster.kubectl("label", "nodes", "--all", f"{RACK}=1")
    batch.apply(topology("racks", *levels))
    batch.queue("racks", {A: 4, B: 4}, topologyName="racks", nodeLabels={RACK: "1"})
    return {"labels": {QUEUE: "racks"}}


def test_a_topology_down_to_the_host_sends_a_job_to_a_locked_node(batch):
    in_racks = queue_with_topology(batch, RACK, HOST)
    assert "in ResourceFlavor racks, Kueue chooses the node" in warnings(batch.cluster)
    batch.job("holder", "a", stays=True, **in_racks)
    locked = batch.running("holder")

    batch.job("waiter", "b", **in_racks)
    pod = waits_for_a_lock(batch, "waiter")
    assert pod["spec"]["nodeSelector"][HOST] == locked
    argv = ("explain", "pod", pod["metadata"]["name"], "--namespace", batch.namespace, "-o", "json")
    hidden = json.loads(command(batch.cluster.kubeconfig, *argv).stdout)["hidden"]
    (clean,) = {"node-a", "node-b"} - {locked}
    assert hidden["cause"] == "HIDDEN_BY_KUEUE"
    assert f"device {clean}/eth1 is clean" in str(hidden)


def test_a_topology_that_ends_above_the_host_leaves_the_choice(batch):
    in_racks = queue_with_topology(batch, RACK)
    batch.job("holder", "a", stays=True, **in_racks)
    (clean,) = {"node-a", "node-b"} - {batch.running("holder")}

    batch.job("other", "b", **in_racks)
    assert batch.finished("other") == {(clean, "eth1", "b")}
    assert warnings(batch.cluster) == ""

    batch.job("converted", "a", limits={A: 1}, **in_racks)
    batch.until("converted", "QuotaReserved", "False", "doesn't allow to fit any")


@pytest.mark.parametrize("operator", [["--lock-preemption=evict"]], indirect=True, ids=["evict"])
def test_only_the_priority_of_pods_frees_a_device(batch):
    high = {"apiVersion": API, "kind": "WorkloadPriorityClass", "metadata": {"name": "high"}, "value": 1000}
    batch.apply(high, URGENT_CLASS)
    urgent = {"labels": {"kueue.x-k8s.io/priority-class": "high"}, **ON_A}
    hold(batch)

    batch.job("in-kueue", "b", **urgent)
    pod = waits_for_a_lock(batch, "in-kueue")
    assert (batch.workload("in-kueue")["spec"]["priority"], pod["spec"]["priority"]) == (1000, 0)
    _, plan = batch.having("in-kueue", PREEMPTION)
    assert json.loads(plan["message"])["victims"] == []
    assert "jobs of WorkloadPriorityClass high wait for shared devices" in warnings(batch.cluster)
    batch.delete("job/in-kueue", "--cascade=foreground")

    batch.job("in-both", "b", priorityClassName=URGENT_CLASS["metadata"]["name"], **urgent)
    assert batch.finished("in-both") == {("node-a", "eth1", "b")}


@configured(manageJobsWithoutQueueName=True, managedJobsNamespaceSelector=None)
def test_manage_jobs_without_queue_name_needs_the_selector(cluster, kueue, operator):
    def gated():
        run = command(cluster.kubeconfig, "preflight", "-o", "json")
        return [f["found"] for f in json.loads(run.stdout)["findings"] if f["verdict"] == "wrong"]

    def until_group(reason):
        def reached():
            conditions = cluster.request("GET", f"{placeholders.GROUPS}/nics")["status"]["conditions"]
            return any((c["type"], c["reason"]) == ("Ready", reason) for c in conditions)

        wait_for(f"the node group is {reason}", reached)

    assert "adds the scheduling gate kueue.x-k8s.io/admission" in gated()[0]
    own = "sharing-affinity-drivers, sharing-affinity-placeholders, sharing-affinity-system"
    assert warnings(cluster).endswith(f"new pods of sharing affinity in namespace {own}\n")
    group = placeholders.node_group(autoscaler="ClusterAutoscaler", deviceClassNames=[demo.CLASS])
    cluster.request("POST", placeholders.GROUPS, group)
    try:
        until_group("PlaceholderRefused")

        kueue.run(manageJobsWithoutQueueName=True)
        until_group("Active")
    finally:
        cluster.kubectl("delete", "sang", "nics")
    assert (gated(), warnings(cluster)) == ([], "")


def test_a_job_for_an_unconverted_resource_holds_quota(batch):
    (unconverted,) = manual("class.yaml", "c")
    del unconverted["metadata"]["labels"]
    batch.apply(unconverted)
    resource = unconverted["spec"]["extendedResourceName"]
    batch.queue("unconverted", {resource: 1})
    job = {"limits": {resource: 1}, "labels": {QUEUE: "unconverted"}}

    batch.job("stuck", "c", **job)
    assert batch.usage("stuck") == {resource: "1"}
    assert batch.having("stuck", CLAIMS_ALLOCATED)[1]["reason"] == "SharingAffinityUnsupported"
    batch.job("next", "c", **job)
    batch.until("next", "QuotaReserved", "False", "insufficient unused quota")
    assert "quota is held" in warnings(batch.cluster)


def test_a_claim_with_a_config_takes_the_quota_of_its_class(batch):
    template = demo.claim_template("configured", "b")
    (request,) = template["spec"]["spec"]["devices"]["requests"]
    request["exactly"]["deviceClassName"] = "nic-a"
    batch.apply(template)
    batch.job("job", "a", resourceClaims=[{"name": "nic", "resourceClaimTemplateName": "configured"}], **ON_A)
    assert batch.finished("job") == {("node-a", "eth1", "b")}
    assert batch.usage("job") == {A: "1"}
