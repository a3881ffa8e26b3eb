"""Node groups with the real kube-scheduler and the operator's own rights. The test is the autoscaler: it adds
a node for each pending ask pod. `tests/long/test_karpenter.py` has a real one.

A node has 8 CPUs and 2 devices of 4 slots. Each letter in `Fleet.run` is an app with a subnet of its own.
"""

from contextlib import ExitStack

import pytest
from harness.builders import volumes
from harness.builders.placeholders import GROUPS, node_group, pods_of
from harness.control_plane.admission import changing_pods
from harness.control_plane.operator import ACCOUNT, MERGE, install, running
from harness.scaling.fleet import Fleet, allow_placeholders, limit_range
from harness.scaling.machines import CPUS, INSTANCE_TYPE, NOT_READY, POOL, ZONE, Machine, Machines

from sharing_affinity.api.sharing.placeholders import ASK, BLOCK, KEEP, NAMESPACE, ROLE_LABEL

QUICK = Machine(boot=0.2, driver=0.3)
PLACEHOLDERS = f"/api/v1/namespaces/{NAMESPACE}/pods"
HOSTNAME = "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture(scope="module")
def restart(control_plane_with_apps):
    """Runs an operator. The function replaces it with a new process."""
    kubeconfig = install(control_plane_with_apps)
    allow_placeholders(control_plane_with_apps)
    with ExitStack() as operator:

        def replace():
            operator.close()
            operator.enter_context(running(kubeconfig, "--fence-settle=1", "--log-level=info"))

        replace()
        yield replace


@pytest.fixture
def fleet(request, control_plane_with_apps, restart):
    with Machines(control_plane_with_apps).playing() as machines:
        made = Fleet(machines, getattr(request, "param", QUICK))
        yield made
        print(made.report())
        made.delete_group()
        made.end()


def asks(fleet, count):
    """Wait for exactly so many pending ask pods."""
    fleet.until(f"{count} pending ask pods", lambda: len(fleet.waiting(ASK)) == count)


def add_nodes(fleet, count):
    """Wait for so many ask pods, add a node for each, and wait until the nodes are seen."""
    asks(fleet, count)
    names = {f"{fleet.name}-{fleet.created + number}" for number in range(count)}
    labels = {POOL: fleet.name, INSTANCE_TYPE: "small", ZONE: "a"}
    for name in sorted(names):
        fleet.cluster.add_node(name, labels=labels, taints=[NOT_READY], allocatable={"cpu": str(CPUS)})
    fleet.until("the new nodes", lambda: names <= fleet.kept())
    return names


def one_full_node(fleet, **spec):
    fleet.declare(**spec)
    fleet.run("ab")
    (node,) = add_nodes(fleet, 1)
    fleet.until_served()
    return node


def columns(fleet, *names):
    header, row = map(str.split, fleet.cluster.kubectl("get", "sang", fleet.name).splitlines())
    return [dict(zip(header, row, strict=False)).get(name) for name in names]


def test_a_group_is_off_until_the_operator_may_create_pods(fleet):
    fleet.cluster.kubectl("delete", "rolebinding", ACCOUNT, "--namespace", NAMESPACE)
    try:
        fleet.declare()
        fleet.run("a")
        fleet.until("the condition", lambda: fleet.condition("Ready") == ("False", "NotPermitted"))
        fleet.until("the pod to count", lambda: fleet.status()["waitingPods"] == 1)
        assert not fleet.placeholders()
    finally:
        allow_placeholders(fleet.cluster)
    asks(fleet, 1)
    fleet.until("the group to work", lambda: fleet.condition("Ready") == ("True", "Active"))
    assert "lastHeartbeatTime" in fleet.status()


def test_scale_up_from_zero_asks_for_one_node_and_then_for_the_right_number(fleet):
    fleet.declare()
    fleet.run("abcde")
    fleet.until("5 pods", lambda: len(fleet.waiting()) == 5)
    pod = fleet.waiting()[0]["metadata"]["name"]
    condition = fleet.until("the pod's condition", lambda: fleet.site.condition_of(pod))
    assert (condition["status"], condition["reason"]) == ("False", "FailedAffinityAllocation")
    assert f"node group {fleet.name}" in condition["message"]
    fleet.until("the pod's Event", lambda: fleet.site.events(pod, "FailedAffinityAllocation"))
    fleet.until("the group's Event", lambda: fleet.events("NodesRequested"))
    fleet.until("no node", lambda: columns(fleet, "NODES", "WAITING", "ASKED") == ["0", "5", "1"])

    add_nodes(fleet, 1)
    fleet.until("one node", lambda: columns(fleet, "NODES", "WAITING", "ASKED") == ["1", "3", "2"])
    add_nodes(fleet, 2)
    fleet.until_served()
    fleet.until("three nodes", lambda: columns(fleet, "NODES", "WAITING", "ASKED") == ["3", "0", "0"])
    assert len(fleet.kept()) == 3


def test_placeholders_come_and_go_with_the_pods_that_need_them(fleet):
    node = one_full_node(fleet)
    fleet.run("c")
    asks(fleet, 1)
    fleet.end("c")
    asks(fleet, 0)
    fleet.end("a")
    fleet.until_running()
    fleet.stays_through_two_plans("the keep pod of the last holder", lambda: fleet.kept() == {node})
    fleet.end("b")
    fleet.until("no placeholder", lambda: not fleet.placeholders())
    fleet.run("d")
    fleet.until_served()
    assert fleet.kept() == {node}


def test_max_nodes_holds_across_a_restart_of_the_operator(fleet, restart):
    one_full_node(fleet, maxNodes=2)
    fleet.run("cdefg")
    fleet.until("the limit", lambda: fleet.condition("Limited") == ("True", "MaxNodesReached"))
    asks(fleet, 1)
    before = {pod["metadata"]["uid"] for pod in fleet.placeholders()}
    restart()
    fleet.stays_through_two_plans(
        "the same pods", lambda: {pod["metadata"]["uid"] for pod in fleet.placeholders()} == before
    )
    add_nodes(fleet, 1)
    fleet.until_served(4)
    fleet.stays_through_two_plans("no ask pod", lambda: not fleet.pods(ASK))
    fleet.declare(maxNodes=4)
    asks(fleet, 2)
    fleet.until("no limit", lambda: fleet.condition("Limited") == ("False", "BelowMaxNodes"))


@pytest.mark.parametrize("fleet", [Machine(boot=0.2, driver=None)], indirect=True, ids=["no-driver"])
def test_a_node_without_devices_pauses_the_group_across_a_restart(fleet, restart):
    fleet.declare(startupTimeoutSeconds=12)
    fleet.run("a")
    (node,) = add_nodes(fleet, 1)
    fleet.until("the pause", lambda: fleet.condition("Ready") == ("False", "Paused"))
    end = fleet.status()["pausedUntil"]
    (event,) = fleet.until("the Event", lambda: fleet.events("NodeGroupPaused"))
    assert event["type"] == "Warning"
    assert node in event["message"]
    fleet.until("the node to be released", lambda: not fleet.placeholders())
    restart()

    asks(fleet, 1)
    assert fleet.waiting(ASK)[0]["metadata"]["creationTimestamp"] >= end
    assert fleet.status()["failures"] == 1
    assert [pod["spec"]["nodeName"] for pod in fleet.pods(BLOCK)] == [node]


def test_kubectl_drain_of_a_node_with_a_placeholder_needs_no_force(fleet):
    drained = one_full_node(fleet)
    fleet.cluster.kubectl("drain", drained)
    new = add_nodes(fleet, 1)
    fleet.until_served()
    assert fleet.kept() == new
    assert fleet.evictions == 2


def test_a_deleted_or_failed_keep_pod_is_replaced(fleet):
    node = one_full_node(fleet)

    def after(method, suffix, body):
        (old,) = (pod["metadata"] for pod in fleet.pods(KEEP))
        fleet.cluster.request(method, f"{PLACEHOLDERS}/{old['name']}{suffix}", body, content_type=MERGE)
        fleet.until(
            "a new keep pod",
            lambda: (
                [(p["metadata"]["uid"] != old["uid"], p["status"]["phase"]) for p in fleet.pods(KEEP)]
                == [(True, "Running")]
            ),
        )

    after("DELETE", "", None)
    after("PATCH", "/status", {"status": {"phase": "Failed", "reason": "Evicted"}})
    assert fleet.kept() == {node}


def test_a_deleted_group_leaves_no_placeholder(fleet):
    one_full_node(fleet)
    fleet.run("cde")
    asks(fleet, 2)
    fleet.delete_group()
    fleet.until("no placeholder", lambda: not fleet.placeholders())
    fleet.stays_through_two_plans(
        "only the apps", lambda: not fleet.placeholders() and len(fleet.running()) == 2
    )


def test_a_scheduling_gate_on_pause_pods_is_reported_before_the_first_node(fleet):
    gates = [{"name": "kueue.x-k8s.io/admission"}]
    _, ask = pods_of(fleet.cluster.request("POST", f"{GROUPS}?dryRun=All", node_group()))
    with changing_pods(fleet.cluster, NAMESPACE, "schedulingGates", gates, probe=ask):
        fleet.declare()
        fleet.run("a")
        fleet.until("the refusal", lambda: fleet.condition("Ready") == ("False", "PlaceholderRefused"))
        assert "managedJobsNamespaceSelector" in str(fleet.status())
        assert fleet.placeholders() == []
    asks(fleet, 1)


def refused_by_the_scheduler(fleet):
    """Wait for one ask pod that kube-scheduler has tried, and that an autoscaler would serve."""
    fleet.until(
        "a refused ask pod",
        lambda: [bool(p["status"].get("conditions")) for p in fleet.waiting(ASK)] == [True],
    )


@pytest.mark.parametrize(
    "fleet", [Machine(boot=0.2, driver=0.3, devices=1)], indirect=True, ids=["one-device"]
)
def test_node_request_stays_pending_beside_nodes_with_a_drained_device_or_without_cpu(fleet):
    fleet.declare(autoscaler="ClusterAutoscaler")
    fleet.run("a")
    (drained,) = add_nodes(fleet, 1)
    fleet.until_served()
    fleet.drain_device(drained)
    refused_by_the_scheduler(fleet)
    (full,) = add_nodes(fleet, 1)
    fleet.until_served()
    fleet.run_plain(2, cpu="7")
    fleet.until_running()
    fleet.end("a")
    fleet.until("no placeholder", lambda: not fleet.placeholders())
    fleet.run("b", cpu="2")
    refused_by_the_scheduler(fleet)
    assert {pod["spec"]["nodeName"] for pod in fleet.pods(BLOCK)} == {drained, full}
    assert max(map(fleet.asked_on().count, (drained, full))) <= 1


def test_high_priority_pod_displaces_a_node_request_with_a_mistyped_selector_at_max_nodes(fleet):
    one_full_node(fleet, maxNodes=2)
    for subnet, typo in zip("xy", ("sdd", "ssdd"), strict=True):
        fleet.run(subnet, nodeSelector={"disk": typo})
    fleet.until("the limit", lambda: fleet.condition("Limited") == ("True", "MaxNodesReached"))
    fleet.run("c", priorityClassName="system-cluster-critical")
    fleet.until("another ask pod", lambda: ["sdd" in str(pod["spec"]) for pod in fleet.pods(ASK)] == [False])
    add_nodes(fleet, 1)
    fleet.until_served(3)


def test_a_dead_node_and_expendable_pods_get_no_placeholder(fleet):
    spare = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "spare"}}
    fleet.cluster.apply({**spare, "value": -11})
    dead = one_full_node(fleet, autoscaler="ClusterAutoscaler")
    fleet.hang(dead)
    fleet.until("the dead node to be released", lambda: not fleet.kept())
    add_nodes(fleet, 1)
    fleet.until_served()
    fleet.run("cde", priorityClassName="spare")
    fleet.end("a", "b")
    fleet.until(
        "two expendable holders",
        lambda: {p["spec"]["priority"] for p in fleet.running()} == {-11} and len(fleet.waiting()) == 1,
    )
    fleet.until("no placeholder", lambda: not fleet.placeholders())


@pytest.mark.parametrize(("minimum", "memory"), [({}, "0"), ({"memory": "16Mi"}, "16Mi")])
def test_limit_range_that_changes_a_placeholder_causes_no_second_node_request(fleet, minimum, memory):
    with limit_range(fleet.cluster, min=minimum, default={"cpu": "10m", "memory": "16Mi"}):
        fleet.declare()
        fleet.run("a", cpu="1")
        refused_by_the_scheduler(fleet)
        fleet.stays_through_two_plans("one ask pod", lambda: fleet.asked == 1)
        (ask,) = fleet.pods(ASK)
        assert ask["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "1", "memory": memory}


def test_pod_whose_new_node_lacks_local_storage_backs_off_without_pausing_the_group(fleet):
    node, name = one_full_node(fleet), fleet.name
    claim = volumes.claim("data", storage_class=name, metadata={"namespace": name})
    capacity = {**volumes.capacity(node, 10, name), "metadata": {"name": name, "namespace": name}}
    driver = volumes.csi_driver(name, storageCapacity=True)
    fleet.cluster.apply(driver, volumes.storage_class(name, name), capacity, claim)
    fleet.run("c", volumes=volumes.mounts("data"))
    (new,) = add_nodes(fleet, 1)
    fleet.until("its devices", lambda: f"{new} has devices" in fleet.report())
    fleet.declare(startupTimeoutSeconds=5)
    (event,) = fleet.until("the Event", lambda: fleet.site.events(reason="NewNodeNotUsed"))
    assert new in event["note"]
    fleet.run("def")
    refused_by_the_scheduler(fleet)
    assert (fleet.status()["failures"], fleet.events("NodeGroupPaused")) == (0, [])


@pytest.mark.parametrize(("autoscaler", "cpu"), [("ClusterAutoscaler", "0"), ("Karpenter", "3")])
def test_stored_placeholders_have_the_form_that_the_autoscaler_needs(fleet, autoscaler, cpu):
    """No test runs Cluster Autoscaler, so these are its rules."""
    # No ask pod until all pods wait: one that was made for the first of them would stay.
    node = one_full_node(fleet, autoscaler=autoscaler, maxNodes=1)
    elsewhere = {"matchExpressions": [{"key": HOSTNAME, "operator": "NotIn", "values": [node]}]}
    affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [elsewhere]}}}
    fleet.run("c", 3, cpu="1", nodeSelector={ZONE: "a"}, affinity=affinity)
    fleet.until("all pods to count", lambda: fleet.status()["waitingPods"] == 3)
    fleet.declare(autoscaler=autoscaler)
    asks(fleet, 1)
    (keep,), (ask,) = fleet.pods(KEEP), fleet.pods(ASK)

    for pod in (keep, ask):
        meta, spec = pod["metadata"], pod["spec"]
        assert meta["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict"] == "false"
        assert meta["annotations"]["karpenter.sh/do-not-disrupt"] == "true"
        # The pods of a DaemonSet would not keep a node.
        assert [(o["kind"], o["controller"]) for o in meta["ownerReferences"]] == [
            ("SharingAffinityNodeGroup", True)
        ]
        assert -10 <= spec["priority"] < 0  # Cluster Autoscaler ignores lower ones
        assert spec["preemptionPolicy"] == "Never"
        assert "resourceClaims" not in spec  # a group without nodes has no devices in its template
    assert keep["spec"]["containers"][0]["resources"] == {"requests": {"cpu": "0", "memory": "0"}}
    # Cluster Autoscaler also scales for the waiting pods themselves, and would count requests twice.
    assert ask["spec"]["containers"][0]["resources"]["requests"] == {"cpu": cpu, "memory": "0"}

    # Karpenter ignores a pod that names host names, and Cluster Autoscaler copies a node's labels into its
    # template. So only other placeholders keep an ask pod away from used nodes.
    zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a"]}]}
    others = {"matchExpressions": [{"key": ROLE_LABEL, "operator": "Exists"}]}
    assert ask["spec"]["nodeSelector"] == {POOL: fleet.name}
    assert ask["spec"]["affinity"] == {
        "nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [zone]}},
        "podAntiAffinity": {REQUIRED: [{"topologyKey": HOSTNAME, "labelSelector": others}]},
    }
    stored = fleet.cluster.request("GET", f"/api/v1/nodes/{node}")
    assert stored["metadata"]["labels"].keys() == {HOSTNAME, POOL, INSTANCE_TYPE, ZONE}
    assert not stored["spec"].get("taints")
