"""A lock limit lets a namespace leave a lost node or a cordon, and no tenant gains devices by that."""

import pytest
from harness.builders import objects as o
from harness.builders.volumes import HOST
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.node_groups import Scaling, node_group
from harness.engine.rollouts import WithWorkloads

from sharing_affinity.api.dra.cordons import CORDON, DeviceName, cordon_of
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.capacity import limit_uses

ANYTHING = [{"operator": "Exists"}]
PAST_CORDON = {"requests": [o.request(slots="1", tolerations=[{"key": CORDON.key, "operator": "Exists"}])]}
AT_LIMIT = "(limit 1, in use 1)"


class Troubles:
    """With ``dated``, a taint says when it was added, as those of kube-controller-manager do."""

    def set_node(self, name, **spec):
        self.show({**self.objects["Node", "", name], "spec": spec})

    def taints(self, reason, dated, effects=("NoSchedule",)):
        added = {"timeAdded": format_time(self.now)} if dated else {}
        return [{"key": f"node.kubernetes.io/{reason}", "effect": effect, **added} for effect in effects]

    def lose(self, node, dated=True, reason="unreachable"):
        self.set_node(node, taints=self.taints(reason, dated, ("NoSchedule", "NoExecute")))

    def cordon(self, node, dated=True):
        self.set_node(node, unschedulable=True, taints=self.taints("unschedulable", dated))

    def cordon_device(self, node, device="eth0"):
        rule = cordon_of(DeviceName(o.DRIVER, node, device), "resource.k8s.io/v1")
        self.show({**rule, "metadata": o.meta(rule["metadata"]["name"])})
        return rule["metadata"]["name"]

    def delete_node(self, node):
        self.gone("Node", node)

    def in_use(self):
        return {use.namespace: use.devices for use in limit_uses(self.engine.state, o.DRIVER, self.now)}[
            "default"
        ]

    def nodes(self, *pods):
        return {self.objects["Pod", "default", pod]["spec"].get("nodeName") for pod in pods}


class World(Troubles, Bounded):
    pass


def serving(limit=1, count=3, devices=1, **options):
    """Two replicas share n0/eth0."""
    world = World(bounded(limit), count, devices, **options)
    world.declare("Deployment", replicas=2)
    world.fill("a", n0=2)
    return world


def on(node):
    return {"nodeSelector": {HOST: node}}


CORDONS = pytest.mark.parametrize("cordon", [World.cordon, World.cordon_device])
MODES = pytest.mark.parametrize("mode", ["off", "close", "evict"])


# --- lost nodes ---


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("reason", ["unreachable", "not-ready", "out-of-service", "deleted"])
def test_replicas_on_a_lost_node_stop_counting_for_the_lock_limit_after_their_grace_period(
    reason, fails_over
):
    world = serving()
    world.delete_node("n0") if reason == "deleted" else world.lose("n0", reason=reason)
    end = world.now + 100
    world.terminate("web-0", 40)
    world.terminate("web-1", 100)
    assert not world.replica("web-2", "a")
    assert not world.replica("web-3", "a")
    if fails_over:
        world.fail_over()
    world.wait(end - 1 - world.now)
    assert (world.in_use(), world.nodes("web-2", "web-3")) == (1, {None})
    assert AT_LIMIT in world.answers["web-2"].message
    world.wait(11)
    assert (world.in_use(), world.nodes("web-2", "web-3")) == (1, {"n1"})
    assert not world.start("rival", "b", namespace=OTHER, tolerations=ANYTHING, **on("n0"))


@pytest.mark.parametrize("grace", [100, 299, 301, 605, 2000])
def test_pod_at_the_lock_limit_is_requeued_when_the_grace_period_on_a_lost_node_ends(grace):
    world = World(bounded(1))
    assert world.start("old", "a", **on("n0"))
    world.lose("n0")
    end = world.now + grace
    world.terminate("old", grace)
    assert not world.start("new", "a")
    while not world.devices("new"):
        world.now = world.engine.state.pending.next_at()
        world.run()
    assert world.now == end


def test_very_long_grace_period_on_a_lost_node_sets_no_retry_time():
    world = World(bounded(1))
    assert world.start("old", "a", **on("n0"))
    world.lose("n0")
    world.terminate("old", 10**8)
    assert not world.start("new", "a")
    assert world.answers["new"].retry_at is None


def test_pod_on_a_lost_node_counts_for_the_lock_limit_until_it_is_deleted():
    world = serving()
    world.lose("n0")
    world.terminate("web-0", 0)
    assert not world.replica("web-2", "a")
    world.wait(400)
    assert (world.in_use(), world.devices("web-2")) == (1, [])
    world.terminate("web-1", 0)
    world.wait(12)
    assert world.devices("web-2")


def test_unbound_allocation_on_a_lost_node_does_not_count_for_the_lock_limit():
    world = World(bounded(1))
    world.place("unbound", "a")
    ((node, _),) = world.held()
    world.lose(node)
    assert world.start("new", "a")


def test_devices_count_for_the_lock_limit_again_when_their_node_returns():
    world = serving(count=3)
    world.lose("n0")
    world.terminate("web-0", 0)
    world.terminate("web-1", 0)
    assert world.replica("web-2", "a")
    world.set_node("n0")
    assert world.in_use() == 2
    world.end("web-2")
    world.wait(120)
    assert not world.start("other", "b")


def test_replacement_from_a_lost_node_goes_before_an_older_pod_at_the_lock_limit():
    world = serving()
    assert not world.start("waiter", "b")
    world.lose("n0")
    world.terminate("web-0", 60)
    world.terminate("web-1", 60)
    assert not world.replica("web-2", "a")
    world.wait(200)
    assert (world.devices("waiter"), world.devices("web-2")) == ([], ["eth0"])


@pytest.mark.parametrize("new_process", [False, True])
def test_lock_limit_freed_by_a_lost_node_stays_reserved_while_the_replacement_is_pending(new_process):
    world = serving()
    assert not world.start("waiter", "b")
    world.lose("n0")
    for name in ("web-0", "web-1"):
        world.terminate(name, 0)
    assert not world.replica("web-2", "a", node="still-booting")
    if new_process:
        world.fail_over()
    world.wait(120)
    assert not world.devices("waiter")
    world.end("web-2")
    world.wait(12)
    assert world.devices("waiter")


def test_lock_limit_freed_by_a_lost_node_goes_to_any_pod_if_no_replacement_comes():
    world = serving()
    assert not world.start("waiter", "b")
    world.lose("n0")
    world.terminate("web-0", 30)
    world.terminate("web-1", 30)
    world.wait(120)
    assert world.devices("waiter")


# --- cordons ---


@CORDONS
@MODES
@pytest.mark.parametrize("devices", [1, 2])
@pytest.mark.parametrize("fails_over", [False, True])
def test_drain_at_the_lock_limit_can_move_replicas_one_at_a_time(cordon, mode, devices, fails_over):
    world = serving(devices=devices, mode=mode)
    assert not world.start("waiter", "b")
    cordon(world, "n0")
    for number in range(2):
        world.wait(60)
        world.terminate(f"web-{number}")
        if fails_over:
            world.fail_over()
        assert world.replica(f"web-new-{number}", "a")
        world.end(f"web-{number}")
    world.wait(60)
    assert len(world.held()) == 1
    assert ("n0", "eth0") not in world.held()
    assert AT_LIMIT in world.answers["waiter"].message


@CORDONS
def test_cordon_frees_the_lock_limit_for_a_pending_replica_but_not_for_an_equal_pod(cordon):
    world = World(bounded(1))
    world.declare("Deployment", replicas=5)
    world.fill("a", n0=4)
    assert not world.start("equal", "a", slots="3")
    assert not world.replica("web-4", "a", slots="3")
    cordon(world, "n0")
    world.wait(12)
    assert (world.devices("equal"), world.devices("web-4")) == ([], ["eth0"])


@pytest.mark.parametrize("trouble", [World.cordon, World.lose])
@pytest.mark.parametrize("ended", [False, True])
def test_two_workloads_at_the_lock_limit_both_leave_a_cordoned_or_lost_node(trouble, ended):
    world = World(bounded(2), 2, 2)
    for app, subnet in (("web", "a"), ("db", "b")):
        world.declare("Deployment", app, replicas=2)
        assert world.replica(f"{app}-0", subnet, node="n0")
    trouble(world, "n0")
    for app in ("web", "db"):
        world.end(f"{app}-0") if ended else world.terminate(f"{app}-0", 0)
    assert world.replica("web-1", "a")
    assert world.replica("db-1", "b")
    assert not world.start("third", "c")


def test_reserved_shares_on_a_cordoned_device_do_not_count_for_the_lock_limit():
    world = serving(count=1, devices=2)
    world.declare("Deployment", "db", replicas=1)
    assert world.replica("db-0", "a")
    world.cordon_device("n0")
    world.end("db-0")
    world.terminate("web-0")
    assert world.replica("web-2", "a") == ["eth1"]


@CORDONS
def test_stateful_set_pod_at_the_lock_limit_restarts_while_others_hold_its_cordoned_device(cordon):
    world = serving()
    world.declare("StatefulSet", "db", replicas=1)
    assert world.replica("db-0", "a")
    cordon(world, "n0")
    world.end("db-0")
    assert world.replica("db-0-again", "a")


@CORDONS
def test_lock_limit_set_during_a_cordon_does_not_count_the_cordoned_device(cordon):
    world = serving(limit=None)
    cordon(world, "n0")
    world.apply(bounded(1))
    assert world.in_use() == 0


def test_device_counts_for_the_lock_limit_again_after_it_is_uncordoned():
    world = serving()
    rule = world.cordon_device("n0")
    assert world.in_use() == 0
    world.gone("DeviceTaintRule", rule)
    assert world.in_use() == 1
    assert not world.replica("web-2", "b")


@CORDONS
def test_replacement_of_a_cordoned_replica_may_evict_despite_the_lock_limit(cordon):
    world = World(bounded(1), 2, mode="evict", closed_share=1.0)
    world.declare("Deployment", replicas=2)
    for number in range(2):
        assert world.replica(f"web-{number}", "a", 10, node="n0")
    assert world.start("batch", "x", namespace=OTHER)
    cordon(world, "n0")
    world.end("web-0")
    assert not world.replica("web-2", "a", 10)
    world.wait(60)
    assert world.evicted == ["batch"]
    world.end("batch", OTHER)
    world.wait(12)
    assert world.nodes("web-2") == {"n1"}


class Growing(Troubles, WithWorkloads, Scaling):
    pass


@pytest.mark.parametrize("trouble", [Troubles.cordon, Troubles.cordon_device, Troubles.lose])
def test_node_is_added_for_a_displaced_replica_despite_the_lock_limit(trouble):
    world = Growing(node_group(), bounded(1))
    world.remember()
    world.boot("n0", devices=1)
    world.declare("Deployment", replicas=1)
    (device,) = world.replica("web-0", "a")
    trouble(world, "n0", *[device] * (trouble is Troubles.cordon_device))
    world.terminate("web-0", 0)
    assert not world.replica("web-1", "a")
    world.wait(4)
    world.steer()
    assert len(world.asks()) == 1


# --- what a tenant can try ---


@pytest.mark.parametrize("grace", [0, 30, 10**8])
def test_stuck_terminating_pod_on_a_healthy_node_counts_for_the_lock_limit(grace):
    """A finalizer keeps the pod beyond its grace period."""
    world = World(bounded(1))
    assert world.start("stuck", "a", **on("n0"))
    world.change(("default", "stuck"), "metadata", finalizers=["example.com/stay"])
    world.terminate("stuck", grace)
    world.cordon("n1")
    world.lose("n2")
    assert not world.start("next", "b")
    world.wait(700)
    assert world.held() == {("n0", "eth0")}


def test_claim_of_a_force_deleted_pod_counts_for_the_lock_limit_until_deallocated():
    world = World(bounded(1))
    assert world.start("forced", "a")
    world.gone("Pod", "forced", "default")
    assert not world.start("next", "b")
    world.end("forced")
    world.wait(12)
    assert world.devices("next")


@pytest.mark.parametrize("dated", [False, True])
@pytest.mark.parametrize("trouble", [World.cordon, World.lose])
def test_pod_tolerations_for_a_cordoned_or_lost_node_do_not_bypass_the_lock_limit(trouble, dated):
    world = World(bounded(1), 2, 4)
    trouble(world, "n0", dated)
    got = [world.start(value, value, tolerations=ANYTHING, **on("n0")) for value in "abc"]
    assert got == [["eth0"], [], []]
    assert not world.start("elsewhere", "d")


def test_claim_tolerations_for_cordoned_devices_do_not_bypass_the_lock_limit():
    world = World(bounded(1), 2, 3)
    for number in range(3):
        world.cordon_device("n0", f"eth{number}")
    assert [bool(world.start(v, v, claim=PAST_CORDON, **on("n0"))) for v in "abc"] == [True, False, False]
    assert not world.start("elsewhere", "d")


def test_device_on_a_cordoned_node_counts_for_the_lock_limit_once_its_pod_tolerates_that():
    world = serving()
    world.cordon("n0")
    world.change(("default", "web-0"), "spec", tolerations=ANYTHING)
    assert not world.replica("web-2", "a")


@pytest.mark.parametrize(("dated", "held"), [(True, 1), (False, 2)])
def test_repeatedly_deleting_pods_on_a_lost_node_does_not_bypass_the_lock_limit(dated, held):
    """Without the time of the taint, the first pod cannot be told from one that the node has lost."""
    world = World(bounded(1), 2, 4)
    world.lose("n0", dated)
    for value in "abc":
        if world.start(value, value, tolerations=ANYTHING, **on("n0")):
            world.terminate(value, 1)
        world.wait(12)
    assert world.held() == {("n0", "eth0")}
    assert AT_LIMIT in world.answers["b"].message
    for value in "de":
        world.start(value, value)
    assert len(world.held()) == held


@pytest.mark.parametrize(("dated", "held"), [(True, 1), (False, 2)])
def test_repeatedly_handing_claims_to_pods_with_a_node_name_does_not_bypass_the_lock_limit(dated, held):
    world = World(bounded(1), 2, 4)
    world.cordon("n0", dated)
    for value in "abc":
        world.apply(o.claim(value, value), o.pod(value, tolerations=ANYTHING, **on("n0")))
        world.apply(o.pod(f"heir-{value}", [value], nodeName="n0"))
        world.gone("Pod", value, "default")
    assert world.held() == {("n0", "eth0")}
    for value in "de":
        world.start(value, value)
    assert len(world.held()) == held


@pytest.mark.parametrize("trouble", [World.cordon, World.lose])
@pytest.mark.parametrize("heirs", [[], [o.pod("heir", ["late"], schedulingGates=[{"name": "wait"}])]])
def test_claim_allocated_after_the_node_taint_counts_for_the_lock_limit_without_a_bound_pod(trouble, heirs):
    world = World(bounded(1))
    trouble(world, "n0")
    world.wait(2)
    world.apply(o.claim("late", "a"), o.pod("late", tolerations=ANYTHING, **on("n0")), *heirs)
    world.gone("Pod", "late", "default")
    assert not world.start("next", "b")


def test_claims_of_already_bound_pods_are_allocated_only_within_the_lock_limit():
    world = World(bounded(1), 2, 4)
    world.cordon("n0", dated=False)
    scheduled = {"conditions": [{"type": "PodScheduled", "status": "True"}]}
    for value in "abc":
        world.apply(o.claim(value, value), o.pod(value, nodeName="n0", status=scheduled))
    assert world.held() == {("n0", "eth0")}


@pytest.mark.parametrize("trouble", [World.cordon, World.lose])
def test_shared_claim_counts_for_the_lock_limit_while_one_of_its_pods_is_not_exempt(trouble):
    world = World(bounded(1))
    world.apply(o.claim("shared", "a"), o.pod("first", ["shared"], **on("n0")))
    world.apply(o.pod("second", ["shared"], nodeName="n0", tolerations=ANYTHING))
    trouble(world, "n0")
    world.terminate("first", 0)
    assert not world.start("next", "b")
    world.gone("Pod", "second", "default")
    world.wait(12)
    assert world.devices("next")


@CORDONS
def test_one_cordon_frees_the_lock_limit_for_only_one_further_device(cordon):
    world = serving(count=4)
    cordon(world, "n0")
    for number, value in enumerate("bcd", 2):
        if world.replica(f"web-{number}", value):
            world.terminate(f"web-{number}", 0)
        world.wait(60)
    assert len(world.held()) == 2


def test_pod_pending_for_a_cordoned_node_is_requeued_when_an_exempt_device_is_freed():
    world = World(bounded(1), 2, 2)
    assert world.start("old", "a", **on("n0"))
    world.cordon("n0")
    world.cordon("n1")
    assert not world.start("agent", "b", tolerations=ANYTHING, **on("n1"))
    assert AT_LIMIT in world.answers["agent"].message
    world.end("old")
    world.wait(12)
    assert world.devices("agent")


# --- commands ---


@pytest.mark.parametrize(("grace", "counts"), [(5, False), (60, True)])
def test_commands_count_a_lost_node_for_the_lock_limit_as_the_operator_does(cli, grace, counts):
    """In files, the time is the creation of the youngest pod."""
    world = World(bounded(1))
    assert world.start("old", "a", **on("n0"))
    world.lose("n0")
    world.terminate("old", grace)
    world.wait(20)
    world.show(o.claim("new", "a"), o.pod("new", created=format_time(world.now)))
    file = cli.file(*world.objects.values())
    assert (AT_LIMIT in cli.run("simulate", "-f", file)[1]) == counts
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    assert driver["lockLimits"] == [{"namespace": "default", "devices": 1, "limit": 1}]
    proposal = Proposal((o.DRIVER,), (bounded(0),))
    found = findings(world.objects.values(), proposal, Options(), "default", now=world.now)
    assert any("uses 1 device(s)" in one.found for one in found) == counts
