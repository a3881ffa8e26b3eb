"""An unbound pod loses its devices to a pod of higher priority, while kube-scheduler is behind."""

from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.volumes import HOST
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.lagging import Behind, Lagging, priority_class
from harness.engine.rollouts import Rolling, nodes
from harness.plugins.sizes import first

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.preemption.unbound import UnboundSearch
from sharing_affinity.engine.reports.reservations import reserved_devices

UNALLOCATED = "0/2 nodes are available: 2 cannot allocate all claims."
NOT_THERE = "0/2 nodes are available: 1 resourceclaim not available on the node, 1 no."


def on(node):
    return {"nodeSelector": {HOST: node}}


@pytest.mark.parametrize(("name", "guarded"), [("", False), ("system-node-critical", False), ("high", True)])
def test_allocation_gets_a_guard_only_if_the_cluster_has_its_own_priority_classes(name, guarded):
    world = Rolling(*nodes("n1"), *([priority_class(name)] if name else []))
    assert world.assume("pod", "a").writes[0].guarded is guarded


@pytest.mark.parametrize(
    ("spec", "guarded"),
    [({}, True), ({"nodeName": "n1"}, False), ({"schedulerName": "other"}, False)],
    ids=["queued", "bound", "of another scheduler"],
)
def test_allocation_gets_a_guard_while_kube_scheduler_has_a_backlog(spec, guarded):
    world = Rolling(*nodes("n1"), o.pod("plain", resourceClaims=[], **spec))
    world.now += 5.0
    assert world.assume("pod", "a").writes[0].guarded is guarded
    world.gone("Pod", "plain", "default")
    assert not world.assume("next", "a").writes[0].guarded


@pytest.mark.parametrize("mode", ["off", "close", "evict"])
@pytest.mark.parametrize(("subnet", "losers"), [("a", 1), ("w", 4)], ids=["same value", "other value"])
def test_fewest_and_youngest_unbound_pods_lose_their_devices_to_a_higher_priority(mode, subnet, losers):
    world = Behind(*nodes("n1", "n2"), mode=mode)
    world.queue("old", 4, **on("n1"))
    world.queue("young", 4, **on("n2"))
    assert world.start("urgent", subnet, 100)
    assert world.gave_way() == [f"young{number}" for number in range(4 - losers, 4)]
    assert world.evicted == []
    assert "urgent" not in {one.owner.name for one in reserved_devices(world.engine.state, world.now)}


def test_pod_with_preemption_policy_never_still_takes_devices_from_unbound_pods():
    world = Behind()
    world.queue("low", 4)
    assert world.start("urgent", "w", 100, preemptionPolicy="Never")


@pytest.mark.parametrize("why", ["equal priority", "kube-scheduler has reserved it", "a running holder"])
def test_unbound_pods_keep_their_device_if_the_preemptor_could_not_get_it(why):
    world = Behind()
    world.queue("low", 3, priority=100 if why == "equal priority" else 0)
    if why != "equal priority":
        (world.schedule if why == "a running holder" else world.reserve)("low0")
    assert not world.start("urgent", "w", 100)
    world.wait(120)
    assert (world.gave_way(), world.devices("urgent")) == ([], [])


def test_unbound_pods_stay_preemptible_while_kube_scheduler_is_behind():
    world = Behind()
    world.queue("low", 2)
    world.refuse_with("low0", UNALLOCATED)
    world.wait(600)
    assert world.start("urgent", "w", 100)


def test_operator_adds_the_pod_to_reserved_for_if_kube_scheduler_cannot():
    world = Behind()
    world.queue("low", 1)
    world.refuse_with("low0", 'running PreBind plugin "DynamicResources": add reservation to claim: denied')
    world.wait(20)
    assert [one["name"] for one in world.claims_of("low0")[0]["status"]["reservedFor"]] == ["low0"]


def test_preemptor_takes_the_device_from_unbound_pods_once_its_last_running_pod_ends():
    world = Behind()
    world.running("job", 1)
    world.queue("low", 2)
    assert not world.start("urgent", "w", 100)
    world.wait(60)
    world.end("job0")
    assert world.devices("urgent")


@pytest.mark.parametrize("step", ["reserve", "schedule"])
def test_preemptor_picks_other_victims_if_kube_scheduler_reserves_or_binds_one_first(step):
    world = Behind(*nodes("n1", "n2"), mode="evict")
    world.queue("old", 4, **on("n1"))
    world.queue("young", 4, **on("n2"))
    world.releasing = False
    assert not world.start("urgent", "w", 100)
    getattr(world, step)("young0")
    world.releasing = True
    world.run()
    assert (world.node_of("urgent"), world.evicted) == ("n1", [])
    assert world.gave_way() == [f"old{number}" for number in range(4)]


def test_reserved_device_reopens_at_the_deadline_if_victims_cannot_be_deallocated():
    world = Behind()
    world.queue("low", 2)
    world.releasing = False
    assert not world.start("urgent", "w", 100)
    assert not world.start("further", "a")
    assert world.engine.explain(("default", "urgent"), world.now).outlook.cause is Cause.AWAITS_UNBOUND
    world.wait(durations.GIVING_WAY_DEADLINE + 2)
    assert world.devices("further")


def test_unwritten_allocation_is_withdrawn_for_a_higher_priority_pod():
    world = Behind()
    world.writing = False
    for number in range(4):
        world.start(f"low{number}", "a")
    world.writing = True
    assert world.start("urgent", "w", 100)
    assert tuple(world.engine.state.assumed) == ()


def test_preemptors_of_equal_priority_share_a_device_taken_from_unbound_pods():
    world = Behind(*nodes("n1", "n2"), mode="evict")
    world.running("busy", 4, "b", **on("n2"))
    world.queue("low", 4)
    world.releasing = False
    for number in range(3):
        assert not world.start(f"urgent{number}", "a", 100, tolerations=[{"key": str(number)}])
    world.releasing = True
    world.wait(4)
    assert [world.node_of(f"urgent{number}") for number in range(3)] == ["n1"] * 3
    assert (world.gave_way(), world.evicted) == (["low1", "low2", "low3"], [])


def test_unbound_victim_gets_the_device_back_before_a_younger_pod():
    world = Behind()
    world.queue("low", 4)
    assert not world.start("later", "a")
    assert world.start("urgent", "a", 100)
    world.schedule("urgent")
    world.end("urgent")
    world.wait(12)
    assert (world.devices("low3"), world.devices("later")) == (["eth1"], [])


def test_unbound_pods_also_lose_a_device_that_all_nodes_can_use():
    pool = o.device_slice([o.device("link", "4")], pool="fabric", allNodes=True)
    metadata = o.metadata_slice(pool="fabric")
    metadata["spec"] = {**metadata["spec"], "nodeName": None, "allNodes": True}
    world = Behind(o.node("n1"), o.node("n2"), pool, metadata)
    world.queue("low", 2)
    assert world.start("urgent", "w", 100) == ["link"]


@pytest.mark.parametrize(("priority", "gives_way"), [(0, True), (100, False)])
def test_a_shared_claim_has_the_priority_of_its_most_important_pod(priority, gives_way):
    world = Behind()
    world.show(o.claim("shared", "a"), o.pod("first", ["shared"]))
    world.run()
    world.show(o.pod("second", ["shared"], priority=priority))
    assert bool(world.start("urgent", "w", 100)) is gives_way


def loser_beside_a_free_node(**options):
    """The victim fits on n2, but must not move there while kube-scheduler may be binding it to n1."""
    world = Behind(*nodes("n1"), **options)
    world.queue("low", 1)
    world.refuse_with("low0", UNALLOCATED)
    world.show(*nodes("n2"))
    assert world.start("urgent", "w", 100, **on("n1"))
    return world


def consumers(world, pod):
    return [one["resource"] for one in world.claims_of(pod)[0]["status"]["reservedFor"]]


@pytest.mark.parametrize("new_process", [False, True])
def test_unbound_victim_changes_node_only_after_kube_scheduler_has_refused_it(new_process):
    """The bind of a later pod proves nothing, because it may have overtaken."""
    world = loser_beside_a_free_node()
    world.schedule("urgent")
    world.wait(100)
    if new_process:
        world.fail_over()
    world.wait(100)
    assert world.node_of("low0") == ""
    world.refuse_with("low0", UNALLOCATED)
    world.wait(12)
    assert (world.node_of("low0"), consumers(world, "low0")) == ("n2", ["guards"])


def test_explain_says_why_an_unbound_victim_cannot_use_a_free_device_yet():
    world = loser_beside_a_free_node()
    answer = world.engine.explain(("default", "low0"), world.now)
    assert "took this pod's devices" in answer.message
    assert "Wait until kube-scheduler has tried the pod again" in answer.message
    assert answer.advice is None


@pytest.mark.parametrize("new_process", [False, True])
@pytest.mark.parametrize("priority", [0, -5], ids=["an equal", "a lower priority"])
def test_device_on_another_node_is_reserved_for_an_unbound_victim(priority, new_process):
    world = loser_beside_a_free_node()
    world.wait(4)
    assert not world.start("other-value", "b", priority)
    if new_process:
        world.fail_over()
    joined = [world.start(f"same-value{number}", "a", priority) for number in range(4)]
    assert joined == [["eth1"]] * 3 + [[]]
    world.refuse_with("low0", UNALLOCATED)
    world.wait(44)
    assert (world.node_of("low0"), reserved_devices(world.engine.state, world.now)) == ("n2", ())


def test_device_reserved_for_an_unbound_victim_is_freed_when_the_pod_is_deleted():
    world = loser_beside_a_free_node()
    assert not world.start("later", "b")
    world.end("low0")
    world.wait(12)
    assert world.node_of("later") == "n2"


@pytest.mark.parametrize("mode", ["off", "close", "evict"])
def test_unbound_victim_takes_devices_from_lower_priority_pods_on_another_node(mode):
    world = Behind(*nodes("n1"), mode=mode)
    world.queue("middle", 2, "m", 10)
    world.show(*nodes("n2"))
    world.queue("low", 4)
    assert world.start("urgent", "w", 100, **on("n1"))
    world.wait(4)
    assert world.answers["middle0"].outlook is None
    world.wait(100)
    assert [world.node_of(f"low{number}") for number in range(4)] == [""] * 4
    assert "1 node(s): a pod of higher priority took this pod's devices" in world.answers["middle0"].message
    for name in ("middle0", "middle1"):
        world.refuse_with(name, UNALLOCATED)
    world.wait(12)
    assert (world.node_of("middle0"), world.node_of("middle1"), world.evicted) == ("n2", "n2", [])


def test_unbound_victim_does_not_change_node_when_a_standby_takes_over():
    world = loser_beside_a_free_node()
    world.fail_over()
    world.now += 100
    world.engine.resume_plans(world.now)
    world.wait(10)
    assert world.node_of("low0") == ""


@pytest.mark.parametrize("why", ["cool-down", "nomination", "error"])
def test_unbound_victim_does_not_change_node_while_a_bind_may_follow(why):
    world = loser_beside_a_free_node()
    world.refuse_with("low0", "claim got deallocated elsewhere" if why == "error" else UNALLOCATED)
    world.change(("default", "low0"), "status", nominatedNodeName="n1" if why == "nomination" else "")
    world.wait(26 if why == "cool-down" else 200)
    assert world.node_of("low0") == ""
    world.refuse_with("low0", UNALLOCATED)
    world.change(("default", "low0"), "status", nominatedNodeName="")
    world.wait(16)
    assert (world.node_of("low0"), consumers(world, "low0")) == ("n2", ["guards"])


def test_unbound_victim_changes_node_late_and_unguarded_if_kube_scheduler_never_refuses_it():
    world = loser_beside_a_free_node()
    world.wait(320)
    assert (world.node_of("low0"), consumers(world, "low0")) == ("n2", ["pods"])


def test_claim_annotation_of_an_unbound_victim_is_removed_after_its_cool_down():
    world = loser_beside_a_free_node()
    world.show(o.node("n2", unschedulable=True))
    world.wait(60)
    assert world.claims_of("low0")[0]["metadata"]["annotations"]
    world.refuse_with("low0", UNALLOCATED)
    world.wait(4)
    assert world.claims_of("low0")[0]["metadata"]["annotations"] == {}


def test_unbound_victim_returns_to_its_node_without_a_cool_down():
    world = loser_beside_a_free_node()
    world.end("urgent")
    world.wait(12)
    assert world.node_of("low0") == "n1"


def test_new_leader_finishes_deallocating_unbound_victims():
    world = Behind()
    world.queue("low", 4)
    world.releasing = False
    assert not world.start("urgent", "w", 100)
    for release in world.engine.deallocations(world.now)[:2]:
        world._release(release)
    world.fail_over()
    world.releasing = True
    world.wait(4)
    assert world.devices("urgent")


@pytest.mark.parametrize(("priority", "seconds"), [(100, 36), (0, 160)])
def test_pod_refused_by_kube_scheduler_loses_its_device_after_the_cool_down(priority, seconds):
    world = Behind()
    world.queue("low", 1)
    world.refuse_with("low0", NOT_THERE)
    world.wait(4)
    assert not world.start("waiter", "w", priority)
    world.wait(seconds - 16)
    assert not world.devices("waiter")
    world.wait(16)
    assert world.devices("waiter")


# With other features.


@pytest.mark.parametrize("repack", [False, True])
def test_no_running_pod_is_evicted_while_another_device_has_only_unbound_holders(repack):
    world = Behind(*nodes("n1", "n2"), mode="evict", repack=repack)
    world.running("running", 1, "b", -5)
    world.queue("low", 3, priority=5)
    assert world.start("urgent", "w", 100)
    world.wait(60)
    assert (world.evicted, world.node_of("running0")) == ([], "n1")


def test_unbound_victims_are_deallocated_and_only_running_victims_are_evicted():
    world = Behind(*nodes("n1", "n2"), mode="evict")
    world.running("two", 2, "b", **on("n1"))
    world.running("one", 1, **on("n2"))
    world.queue("low", 3, **on("n2"))
    assert not world.start("urgent", "w", 100)
    world.wait(10)
    assert (world.evicted, world.gave_way()) == (["one0"], ["low0", "low1", "low2"])
    world.end("one0")
    world.wait(4)
    assert world.node_of("urgent") == "n2"


def test_no_pod_is_evicted_for_an_unbound_victim_that_will_get_another_node():
    world = Behind(*nodes("n1", devices=("eth1", "eth2")), mode="evict")
    world.running("least", 1, "b", -5)
    world.queue("low", 1)
    world.show(*nodes("n2"))
    assert world.start("urgent", "w", 100, **on("n1"))
    world.wait(200)
    assert (world.gave_way(), world.evicted) == (["low0"], [])


def evicting_for_first():
    """The pod `first` has evicted on n1, and has its device."""
    world = Behind(*nodes("n1", "n2"), mode="evict")
    world.running("victim", 1, **on("n1"))
    world.running("other", 1, "b", 5, **on("n2"))
    assert not world.start("first", "w", 10, **on("n1"))
    world.wait(4)
    world.end("victim0")
    return world


@pytest.mark.parametrize("policy", ["Never", "PreemptLowerPriority"])
def test_unbound_preemptor_loses_its_device_to_a_newer_pod_of_higher_priority(policy):
    world = evicting_for_first()
    assert world.devices("first")
    assert world.start("second", "x", 100, preemptionPolicy=policy)
    world.wait(20)
    assert (world.gave_way(), world.evicted, world.node_of("second")) == (["first"], ["victim0"], "n1")


def test_preemptor_that_has_its_device_does_not_count_for_the_share_of_closed_devices():
    world = evicting_for_first()
    assert not world.start("second", "x", 100, **on("n2"))
    world.wait(4)
    assert world.evicted == ["victim0", "other0"]


class BehindAndBounded(Lagging, Bounded):
    pass


@pytest.mark.parametrize(("namespace", "placed"), [("default", True), (OTHER, False)])
def test_taking_devices_from_unbound_pods_respects_the_lock_limit(namespace, placed):
    """Only an unbound pod of its own namespace gives the pod a part of the limit."""
    world = BehindAndBounded(bounded(1), 2)
    if namespace == OTHER:
        assert world.start("running", "r", nodeSelector={HOST: "n1"})
    world.fall_behind()
    assert world.start("low", "a", namespace=namespace)
    assert bool(world.start("urgent", "w", 100)) is placed
    assert (len(world.held()), bool(world.gave_way())) == (1, placed)


@pytest.mark.parametrize("seed", first(12, range(300)))
def test_no_unbound_pod_keeps_a_device_from_a_more_important_one(seed):
    chance, names, pods = Random(seed), ("n1", "n2", "n3"), {}
    world = Behind(*nodes(*names), mode=("off", "close", "evict")[seed % 3], closed_share=1.0)
    bound = set()
    for number in range(40):
        unbound = sorted(pod for pod in pods.keys() - bound if world.node_of(pod))
        step = chance.choice(("start",) * 5 + ("bind", "bind", "end", "fail over"))
        if step == "start":
            pods[f"p{number}"] = chance.choice("abc"), chance.choice((0, 10, 100)), chance.choice((1, 1, 2))
            subnet, priority, slots = pods[f"p{number}"]
            world.start(f"p{number}", subnet, priority, slots=str(slots))
        elif step == "bind" and unbound:
            world.schedule(pod := chance.choice(unbound))
            bound.add(pod)
        elif step == "fail over":
            world.fail_over()
        for pod in [*world.evicted, *(chance.sample(sorted(pods), 1) if step == "end" and pods else ())]:
            assert pod in bound or pod not in world.evicted
            pods.pop(pod, None)
            world.release(pod)
        world.evicted.clear()
        world.wait(12)
        assert all(world.node_of(pod) for pod in bound & pods.keys())
        planned = {plan.node for plan in world.engine.preemption.described()}
        kept = {(one.owner.name, one.device[1]) for one in reserved_devices(world.engine.state, world.now)}
        for waiter in (
            pod for pod in pods.keys() - dict(kept) if not world.node_of(pod) and not world.evicted
        ):
            subnet, priority, slots = pods[waiter]
            for node in set(names) - planned:
                holders = (pod for pod in pods if world.node_of(pod) == node or (pod, node) in kept)
                stay = [pods[pod] for pod in holders if pod in bound or pods[pod][1] >= priority]
                fits = all(one[0] == subnet for one in stay) and sum(one[2] for one in stay) + slots <= 4
                assert not fits, (number, waiter, node)


def many_nodes(count):
    names = [f"n{number:02}" for number in range(count)]
    return Behind(*nodes(*names)), names


@pytest.mark.parametrize("count", [2, 12])
def test_preemptor_prefers_the_node_where_no_running_pod_must_be_preempted(count):
    w, names = many_nodes(count)
    for node in names:
        assert w.start(f"low-{node}", "a", **on(node))
    for node in names[1:]:
        w.show(
            o.pod(f"db-{node}", resourceClaims=[], nodeName=node, status={"phase": "Running"}, **o.cpu("7"))
        )
    assert w.start("urgent", "w", 100, **o.cpu("4"))
    assert (w.gave_way(), w.answers["urgent"].victims) == (["low-n00"], ())


@pytest.mark.parametrize("count", [2, 12])
def test_node_whose_most_important_victim_has_the_lowest_priority_is_chosen(count):
    w, names = many_nodes(count)
    assert w.start("p10", "a", 10, **on(names[0]))
    for node in names[1:]:
        w.queue(f"p90-{node}-", 3, "b", 90, **on(node))
        assert w.start(f"p0-{node}", "b", **on(node))
    assert w.start("urgent", "w", 100)
    assert w.gave_way() == ["p10"]


def test_node_with_fewer_victims_is_chosen_when_priorities_are_equal():
    w, names = many_nodes(2)
    w.queue("alone", 1, **on(names[0]))
    w.queue("younger", 3, **on(names[1]))
    assert w.start("urgent", "w", 100)
    assert w.gave_way() == ["alone0"]


def test_search_for_unbound_victims_stops_after_eight_equal_nodes(monkeypatch):
    (w, names), tried, fewest = many_nodes(20), set(), UnboundSearch._fewest
    for node in names:
        w.queue(f"low-{node}-", 2, **on(node))
    monkeypatch.setattr(UnboundSearch, "_fewest", lambda *args: tried.add(args[1].name) or fewest(*args))
    assert w.start("urgent", "w", 100)
    assert (len(tried), w.gave_way()) == (8, ["low-n19-0", "low-n19-1"])
