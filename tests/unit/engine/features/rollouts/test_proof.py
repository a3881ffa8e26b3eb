"""A rollout is reported as stalled only if no expected change, such as the end of a Job, can make room."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.node_groups import Scaling, node_group
from harness.engine.preempting import budget
from harness.engine.rollouts import Rolling, WithWorkloads, annotate, down, full, nodes, remedies, unavailable

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.kubernetes_version import KubernetesVersion
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.sharing.placeholders import ASK, GROUP_LABEL, ROLE_LABEL


def cause(world, pod="web-new"):
    return remedies(world, pod) and world.answers[pod].stall.cause


def members(waiting, minor=37, policy="Parallel", **update):
    """Six members fill three devices. The first old ones have gone, two have returned, and others wait."""
    world = Rolling(*nodes("n0", "n1", "n2", slots="2"), kubernetes_version=KubernetesVersion(1, minor))
    strategy = {"rollingUpdate": update}
    world.declare("StatefulSet", replicas=6, podManagementPolicy=policy, updateStrategy=strategy)
    world.fill("a", n0=2, n1=2 - waiting)
    if waiting == 2:
        assert world.start("other", "a", owner="ReplicaSet/other")
    for number in (4, 5):
        assert world.replica(f"web-{number}", "b", node="n2")
    for number in range(4 - waiting, 4):
        assert not world.replica(f"web-{number}", "b")
    return world


def test_a_parallel_statefulset_goes_on_while_fewer_pods_wait_than_max_unavailable():
    assert remedies(members(1, maxUnavailable=3), "web-3") is None
    assert remedies(members(1, maxUnavailable="50%"), "web-3") is None
    assert cause(members(2, maxUnavailable=2), "web-3") is Cause.STALLED


def test_a_higher_max_unavailable_is_advised_only_where_the_controller_follows_it():
    devices, delete = "add 1 clean device(s)", down("delete its 3 old pod(s) at once", 4)
    assert remedies(members(1, maxUnavailable=1), "web-3") == [devices, unavailable(2), delete]
    assert remedies(members(1, 36, partition=0), "web-3") == [devices, delete]
    assert remedies(members(1, policy="OrderedReady", maxUnavailable=1), "web-3") == [devices, delete]


def test_remedy_counts_the_statefulset_pods_that_are_not_created_yet():
    world = Rolling(*nodes("n0", "n1", slots="2"))
    world.declare("StatefulSet", replicas=4, updateStrategy={"rollingUpdate": {"maxUnavailable": 3}})
    world.fill("a", n0=1)
    assert world.start("other", "a", owner="ReplicaSet/other", nodeSelector={"kubernetes.io/hostname": "n1"})
    assert not world.replica("web-1", "b")
    assert remedies(world, "web-1") == ["add 2 clean device(s)"]


def test_rollout_blocked_by_its_own_unready_pod_names_that_pod():
    world = Rolling(*nodes("n1", "n2", slots="1"))
    world.declare("Deployment", replicas=2, strategy=rolling(1, 1))
    world.fill("a", n1=1)
    assert world.replica("web-crashing", "b")
    world.change(("default", "web-crashing"), "status", conditions=[{"type": "Ready", "status": "False"}])
    assert not world.replica("web-new", "b")
    assert remedies(world) is None
    world.wait(world.engine.state.options.grace + 20)
    assert remedies(world) == ["if that takes too long, see `kubectl describe pod web-crashing`"]


def beside(owner, mode="off", priority=0, **spec):
    """The Deployment fills one device, and another pod locks the other."""
    world = Rolling(*nodes("n1", "n2"), mode=mode)
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    assert world.start("other", "c", priority, owner=owner, **spec)
    assert not world.replica("web-new", "b")
    return world


@pytest.mark.parametrize("mode", ["off", "close", "evict"])
def test_rollout_is_not_reported_as_stalled_while_a_job_may_free_a_device(mode):
    world = beside("Job/other", mode)
    assert remedies(world) is None
    assert ("the operator has closed" in world.answers["web-new"].message) == (mode != "off")
    world.end("other")
    assert world.devices("web-new")


def test_bare_pod_is_expected_to_free_its_device_only_if_it_never_restarts():
    assert cause(beside("", restartPolicy="Never")) is None
    assert cause(beside("", restartPolicy="Always")) is Cause.STALLED


def test_rollout_is_stalled_when_the_job_that_could_free_a_device_is_on_a_down_node():
    world = beside("Job/other")
    node = world.objects["Node", "", "n2"]
    world.show(
        {**node, "spec": {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]}}
    )
    assert cause(world) is Cause.STALLED


def test_rollout_is_stalled_when_a_job_shares_its_device_with_a_long_running_pod():
    world = beside("Job/other")
    assert world.start("service", "c", owner="ReplicaSet/service")
    assert cause(world) is Cause.STALLED


def three_old_pods_and_a_spare_node():
    world = Rolling(*nodes("n1", "spare"))
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    return world


def test_rollout_is_not_stalled_while_a_job_may_free_the_cpu_beside_a_clean_device():
    world = three_old_pods_and_a_spare_node()
    cpu = o.cpu(world.objects["Node", "", "spare"]["status"]["allocatable"]["cpu"])
    world.show(o.pod("batch", claims=(), nodeName="spare", restartPolicy="Never", **cpu))
    assert not world.replica("web-new", "b", **o.cpu("1"))
    assert remedies(world) is None


def test_rollout_is_not_stalled_while_a_claim_without_a_pod_awaits_deallocation():
    world = beside("ReplicaSet/other")
    world.gone("Pod", "other", "default")
    assert remedies(world) is None


@pytest.mark.parametrize("mode", ["off", "close"])
def test_futile_search_for_preemption_does_not_delay_the_report_of_a_stall(mode):
    world = full(each=3, mode=mode)
    world.now += 3
    world.engine.state.pending.renew()
    world.engine.work(world.now, world.new_uuid)
    world.run()
    assert world.answers["web-new"].stall


def test_rollout_is_not_stalled_while_evicted_pods_are_about_to_free_a_device():
    world = beside("ReplicaSet/other", "evict", -1)
    assert world.evicted == ["other"]
    assert remedies(world) is None


@pytest.mark.parametrize(("healthy", "expected"), [(1, None), (2, Cause.STALLED)])
def test_rollout_is_not_stalled_if_a_disruption_budget_may_allow_an_eviction_once_healthy(healthy, expected):
    world = Rolling(*nodes("n1", "n2"), mode="evict")
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    world.show({**budget("low", 0), "status": {"currentHealthy": healthy, "expectedPods": 2}})
    assert world.start("other", "c", -1, owner="ReplicaSet/other", labels={"guard": "low"})
    assert not world.replica("web-new", "b")
    assert cause(world) is expected
    assert world.engine.explain(("default", "web-new"), world.now).advice.cause is Cause.BUDGET_IN_THE_WAY


def test_stall_is_no_longer_reported_once_an_old_pod_begins_to_terminate():
    world = full(each=3)
    assert remedies(world)
    world.change(("default", "web-0"), "metadata", deletionTimestamp=format_time(world.now + 30))
    assert world.engine.decide(("default", "web-new"), world.now, world.new_uuid).stall is None


def test_rollout_is_not_stalled_while_a_statefulset_that_scales_down_will_free_a_device():
    world = three_old_pods_and_a_spare_node()
    world.declare("StatefulSet", "db", replicas=0)
    for number in range(2):
        assert world.replica(f"db-{number}", "c")
    world.terminate("db-1")
    world.kind = "Deployment"
    assert not world.replica("web-new", "b")
    assert remedies(world) is None


class WithNodeGroup(WithWorkloads, Scaling):
    def __init__(self):
        super().__init__(node_group())
        self.boot("n1", devices=1)
        self.declare("Deployment", replicas=3)
        self.fill("a", n1=3)


def test_stall_is_reported_although_a_tenants_pod_has_the_labels_of_a_placeholder():
    world = full()
    world.show(group := node_group())
    pod = o.pod("copy", namespace="other", resourceClaims=[], nodeName="n0")
    pod["metadata"]["labels"] = {GROUP_LABEL: group["metadata"]["name"], ROLE_LABEL: ASK}
    world.show(pod)
    world.wait(60)
    assert cause(world) is Cause.STALLED


def test_rollout_is_not_stalled_while_a_requested_node_may_come():
    world = WithNodeGroup()
    world.replica("web-new", "b")
    assert remedies(world) is None
    world.steer()
    assert world.asks()
    world.wait(60)
    assert remedies(world) is None
    world.boot("n2", devices=1)
    world.wait(12)
    assert world.devices("web-new")


def test_rollout_is_reported_as_stalled_once_the_requested_node_is_overdue():
    world = WithNodeGroup()
    world.replica("web-new", "b")
    world.steer()
    world.wait(900)
    assert remedies(world) is None
    world.steer()
    world.wait(60)
    assert world.asks()
    assert remedies(world)


def test_node_group_that_requests_no_node_delays_the_report_of_a_stall_only_briefly():
    world = WithNodeGroup()
    world.replica("web-new", "b", nodeSelector={"kubernetes.io/hostname": "n1"})
    world.steer()
    assert not world.asks()
    world.wait(14)
    assert cause(world) is Cause.STALLED


@pytest.mark.parametrize("is_known", [False, True], ids=["unreadable", "OnDelete"])
def test_unreadable_or_on_delete_statefulset_gets_only_conditional_advice(is_known):
    world = Rolling()
    world.kind = "StatefulSet"
    if is_known:
        world.declare("StatefulSet", replicas=3, updateStrategy={"type": "OnDelete"})
    world.fill("a", n1=2)
    assert not world.replica("web-2", "b")
    devices, delete = (
        "wait if its rollout removes them; if they stay until a new pod runs, add 1 clean device(s)",
        "delete its 2 old pod(s) at once",
    )
    assert remedies(world, "web-2") == [devices, *[down(delete, 3)] * is_known]
    assert world.answers["web-2"].message.startswith(
        "no new pod of StatefulSet web fits beside its 2 old pod(s)"
    )


def test_advice_for_an_unreadable_deployment_adds_devices_for_the_whole_rollout():
    world = full(2)
    world.gone("Deployment", "web", "default")
    (remedy,) = remedies(world)
    condition = "wait if its rollout removes them; if they stay until a new pod runs"
    assert remedy == f"{condition}, {annotate('web')}add 1 clean device(s)"


def test_statefulset_pod_that_is_pending_after_a_rollback_gets_the_advice_to_delete_it():
    world = Rolling()
    world.declare("StatefulSet", replicas=3)
    world.show({**world.objects["StatefulSet", "default", "web"], "status": {"updateRevision": "a"}})
    world.fill("a", n1=2)
    assert not world.replica("web-2", "b")
    assert remedies(world, "web-2") == ["run `kubectl delete pod web-2`, which takes no replica down"]


@pytest.mark.parametrize("with_job", [False, True])
def test_blocked_statefulset_rollback_frees_room_only_if_its_outdated_pod_can_get_a_device(with_job):
    world = Rolling(*nodes("n1", "n2", "n3"))
    lasts = {"owner": "Job/migrate"} if with_job else {"owner": "ReplicaSet/other"}
    assert world.start("other", "o", nodeSelector={"kubernetes.io/hostname": "n3"}, **lasts)
    world.declare("StatefulSet", "db", replicas=3)
    world.show({**world.objects["StatefulSet", "default", "db"], "status": {"updateRevision": "r"}})
    assert world.replica("db-0", "r", node="n2")
    assert world.replica("db-2", "a", node="n1")
    world.declare("Deployment", replicas=4, strategy=rolling(0, 1))
    world.fill("a", n1=3)
    assert not world.replica("web-new", "a", revision="2", node="n1")
    world.kind = "StatefulSet"
    assert not world.replica("db-1", "a")
    assert cause(world, "db-1") is Cause.OLD_POD_WAITS
    assert cause(world) is (None if with_job else Cause.STALLED)
