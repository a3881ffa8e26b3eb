"""A node that is down: the answers, figures and plans that follow from it."""

import pytest
from harness.builders import objects as o
from harness.builders.outages import TOLERANT, hang, set_taints, taints
from harness.engine.capacity import holder
from harness.engine.node_groups import Scaling, node_group
from harness.engine.preempting import Preempting
from harness.engine.rollouts import Rolling, nodes
from harness.engine.worlds import World

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine.features.drains import DrainSearch
from sharing_affinity.engine.features.node_groups.fleet import fleet_of
from sharing_affinity.engine.placement.placer import DETAIL
from sharing_affinity.engine.reports.capacity import device_uses
from sharing_affinity.engine.reports.lock_table import affinity_pools, lock_table
from sharing_affinity.engine.reports.reservations import reserved_devices
from sharing_affinity.engine.reports.waiting import waiting_pods
from sharing_affinity.runtime.reporting.statuses import pool_status

DOWN = {
    "unreachable": taints(),
    "not ready": taints("not-ready"),
    "out of service": taints("out-of-service", ["NoExecute"]),
    "only NoSchedule": taints(effects=["NoSchedule"]),
    "shut down": [*taints(), {"key": "node.cloudprovider.kubernetes.io/shutdown", "effect": "NoSchedule"}],
}
TEAM = {"key": "team", "effect": "NoSchedule"}


def waiting(world):
    world.turns()
    return [
        (one.category.value, one.finding.cause.name, one.driver) for one in waiting_pods(world.engine.state)
    ]


def obstacles(world):
    return [
        use.obstacle for use in tuple(device_uses(world.engine.state, affinity_pools(world.engine.state)))
    ]


def of_rack(*names):
    """Nodes that all reach one device."""
    term = {"matchExpressions": [{"key": "rack", "operator": "In", "values": ["1"]}]}
    pool = [o.metadata_slice(pool="rack"), o.device_slice([o.device()], pool="rack")]
    for raw in pool:
        raw["spec"].pop("nodeName")
        raw["spec"]["nodeSelector"] = {"nodeSelectorTerms": [term]}
    return [*(o.node(name, {"rack": "1"}) for name in names), o.node("outside"), *pool]


@pytest.mark.parametrize("held", [False, True], ids=["clean", "locked"])
@pytest.mark.parametrize("how", DOWN)
def test_pod_blocked_by_a_down_node_gets_advice_to_restore_it_and_counts_as_a_shortage(how, held):
    world = World(o.device_class(), *o.equipped("node-a", "eth1", taints=DOWN[how]), o.node("plain"))
    world.show(*holder("old", "B") * held)
    message = world.refuse("new", "A").message
    assert "1 node(s) were down" in message
    assert message.endswith("Bring the nodes that are down back, or replace them.")
    assert waiting(world) == [("shortage", "NODE_DOWN", o.DRIVER)]
    assert obstacles(world) == ["DownNode"]
    assert world.locks() == ({"eth1": "subnet=B"} if held else {})


def test_message_has_advice_for_both_a_live_node_and_a_down_node():
    world = World(o.device_class(), *o.equipped("node-a", "eth1"), *o.equipped("b", taints=taints()))
    world.show(*holder("old", "B"))
    assert "back, or replace them. Long-running pods use the devices" in world.refuse("new", "A").message


@pytest.mark.parametrize(
    ("cause", "more_taints", "claim", "pod"),
    [
        ("NODE_TAINT", [TEAM], {}, {}),
        ("INSUFFICIENT", [], {}, o.cpu("100")),
        ("NO_KEYS", [], {"subnet": None}, {}),
        ("TOO_LARGE", [], {"requests": [o.request(slots="17")]}, {}),
        ("TOO_FEW", [], {"requests": [o.request(count=3)]}, {}),
    ],
)
@pytest.mark.parametrize("count", [1, DETAIL + 2])
def test_down_nodes_that_could_not_serve_the_pod_do_not_hide_the_real_cause(
    cause, more_taints, claim, pod, count
):
    down = (o.equipped(f"n{number}", taints=taints() + more_taints) for number in range(count))
    world = World(o.device_class(), *(raw for raws in down for raw in raws))
    world.show(o.claim("new", **{"subnet": "A", **claim}), o.pod("new", **pod))
    assert [entry[:2] for entry in waiting(world)] == [("user", cause)]
    assert "down" not in world.decide("new").message


def test_a_broken_extractor_of_a_down_node_stops_no_pod_and_is_no_shortage():
    broken = [{"name": "subnet", "expression": "parameters.missing"}]
    world = World(o.device_class(), *o.equipped("node-a", extractors=broken, taints=taints()))
    world.add("new", "A")
    assert waiting(world)[0][0] != "shortage"
    world.show(*o.equipped("node-b"))
    assert world.decide("new").node == "node-b"


def test_pending_pod_is_placed_when_the_down_node_returns():
    world = Preempting("off", *o.equipped("node-a", "eth1", taints=taints()))
    assert not world.start("new", "A")
    set_taints(world, "node-a", [])
    world.wait(2)
    assert world.devices("new") == ["eth1"]


@pytest.mark.parametrize("scoring", [False, True])
def test_a_pod_that_tolerates_everything_gets_a_down_node_last(scoring):
    down = o.equipped("node-a", "eth1", taints=taints())
    world = World(o.device_class(), *down, *holder("old", "A"), scoring=scoring, ranked=True)
    world.show(o.claim("new", "A"), o.pod("new", **TOLERANT))
    assert world.decide("new").node == "node-a"
    world.show(*o.equipped("node-b"))
    placed = world.decide("new")
    assert (placed.node, placed.ranking.why) == ("node-b", "node node-a is down")


def test_an_allocation_for_a_down_node_is_freed_although_the_pod_tolerates_no_execute():
    world = World(o.device_class(), *o.equipped("node-a"))
    usual = [{"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}]
    world.show(o.claim("new", "A"), o.pod("new", tolerations=usual))
    world.write(world.assume_for("new"))
    assert not world.engine.deallocations(world.now)
    set_taints(world, "node-a", taints())
    refusal = {"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available"}
    world.show({**world.objects["Pod", "default", "new"], "status": {"conditions": [refusal]}})
    assert [one.reason for one in world.engine.deallocations(world.now)] == ["node node-a is down"]


def test_pool_status_shows_no_free_capacity_while_its_node_is_down():
    world = World(o.device_class(), *o.equipped("node-a"), *holder("old", "A"))

    def shown(found):
        assert set_taints(world, "node-a", found).pools == {(o.DRIVER, "node-a")}
        status = pool_status(*lock_table(world.engine.state))
        counts = [status["counts"][state] for state in ("locked", "clean", "blocked")]
        return counts, [(one.get("message"), *one["freeCapacity"].values()) for one in status["devices"]]

    assert shown(taints()) == ([1, 0, 1], [("its node is down", "0")] * 2)
    assert shown([]) == ([1, 1, 0], [(None, "15"), (None, "16")])
    assert not set_taints(world, "node-a", [TEAM]).pools


def test_a_device_of_many_nodes_is_usable_while_one_of_them_is_up():
    world, pool = World(o.device_class(), *of_rack("a", "b")), {(o.DRIVER, "rack")}
    set_taints(world, "a", taints())
    assert obstacles(world) == [None]
    assert (set_taints(world, "b", taints()).pools, obstacles(world)) == (pool, ["DownNode"])
    assert (world.show(o.node("c", {"rack": "1"})).pools, obstacles(world)) == (pool, [None])
    assert (world.gone("Node", "c").pools, obstacles(world)) == (pool, ["DownNode"])


def test_a_holder_on_a_down_node_is_not_evicted_from_a_device_of_many_nodes():
    world = Preempting("evict", *of_rack("a", "b"))
    assert world.start("old", "A", nodeSelector={"kubernetes.io/hostname": "a"})
    set_taints(world, "a", taints())
    world.start("urgent", "B", 10)
    assert (world.evicted, world.closed()) == ([], {})
    assert Cause.STUCK_HOLDER() in world.answers["urgent"].diagnosis.counts()


def two_nodes(mode):
    """The device of node a costs least."""
    world = Preempting(mode, *o.equipped("a", "eth1"), *o.equipped("b", "eth2"))
    assert world.start("on-a", "A") == ["eth1"]
    assert world.start("on-b", "B", 1) == ["eth2"]
    return world


@pytest.mark.parametrize("spec", [{}, TOLERANT], ids=["usual", "tolerant"])
@pytest.mark.parametrize(("mode", "evicted"), [("close", []), ("evict", ["on-b"])])
def test_preemption_skips_devices_on_a_down_node(mode, evicted, spec):
    world = two_nodes(mode)
    set_taints(world, "a", taints())
    world.start("urgent", "C", 10, **spec)
    assert (world.closed(), world.evicted) == ({"eth2": "urgent"}, evicted)


@pytest.mark.parametrize("spec", [{}, TOLERANT], ids=["usual", "tolerant"])
def test_a_plan_ends_at_once_if_the_node_of_its_victim_goes_down(spec):
    world = two_nodes("evict")
    world.start("urgent", "C", 10, **spec)
    set_taints(world, "a", taints())
    world.wait(12)
    assert world.closed() == {"eth2": "urgent"}
    assert "opened again: node a is down" in world.events[-1][2]
    world.wait(70)
    assert world.evicted == ["on-a", "on-b"]


@pytest.mark.parametrize("repacking", [False, True])
def test_no_drain_or_move_sends_pods_to_a_down_node(repacking):
    pods = [raw for name in "ab" for raw in holder(name, "A", f"{name}/eth1", **TOLERANT)]
    world = World(o.device_class(), *o.equipped("a", "eth1"), *o.equipped("b", "eth1"), *pods, scoring=True)
    assert DrainSearch(world.engine.handle, world.now, repacking=repacking).run().drains
    set_taints(world, "b", taints())
    assert not DrainSearch(world.engine.handle, world.now, repacking=repacking).run().drains


@pytest.mark.parametrize("first", ["the node", "the pod"])
def test_a_restart_reserves_nothing_on_a_down_node(first):
    world = Rolling()
    world.declare("Deployment", replicas=1)
    world.replica("web-0", "a", terminationGracePeriodSeconds=600)
    if first == "the pod":
        world.terminate("web-0", 600)
        assert reserved_devices(world.engine.state, world.now)
    set_taints(world, "n1", taints())
    world.terminate("web-0", 600)
    world.wait(12)
    assert not reserved_devices(world.engine.state, world.now)
    world.end("web-0")
    assert not reserved_devices(world.engine.state, world.now)


def test_a_pod_on_a_down_node_prolongs_no_reservation_elsewhere():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=2)
    for name, node in (("web-0", "n1"), ("web-1", "n2")):
        world.replica(name, "a", node=node, terminationGracePeriodSeconds=600)
        world.terminate(name, 600)
    world.end("web-1")
    set_taints(world, "n1", taints())
    world.start("waiter", "w")
    world.wait(60)
    assert world.devices("waiter")


def test_remedies_for_a_stalled_rollout_do_not_rely_on_a_down_node():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=2, strategy={"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}})
    world.fill("a", n1=1, n2=1)
    set_taints(world, "n1", taints())
    world.start("other", "a")
    assert not world.replica("web-new", "b", **TOLERANT)
    world.wait(6)
    assert world.answers["web-new"].stall.advice == "add 1 clean device(s)"


@pytest.mark.parametrize(
    ("name", "has_user", "is_old"),
    [
        ("not-ready", False, False),
        ("not-ready", True, True),
        ("unreachable", False, True),
        ("out-of-service", False, True),
    ],
)
def test_node_group_distinguishes_a_failed_node_from_a_starting_node(name, has_user, is_old):
    world = Scaling(node_group())
    world.boot("n1")
    if has_user:
        world.start("old", "A")
        hang(world, "old", 1)
    set_taints(world, "n1", taints(name))
    assert (
        fleet_of(world.engine.node_groups, "nics", NAMESPACE, world.now).unused["n1"].out_of_service is is_old
    )


def test_a_node_group_asks_for_no_second_node_while_the_first_is_not_ready():
    world = Scaling(node_group())
    world.remember()
    world.want("A")
    world.round()
    world.boot("n1")
    world.bind_ask("n1")
    set_taints(world, "n1", taints("not-ready"))
    for _ in range(3):
        world.wait(12)
        world.round()
    assert (world.asks(), world.kept()) == ([], {"n1"})


def test_a_node_group_replaces_a_down_node():
    world = Scaling(node_group())
    world.boot("n1")
    set_taints(world, "n1", taints())
    world.want("A")
    assert len(world.wishes()) == 1
