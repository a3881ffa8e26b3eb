"""The placeholders of a node group, from the first waiting pod to the last holder."""

from harness.builders import objects as o
from harness.engine.node_groups import ZONE, Scaling, machine, node_group

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.sharing.node_groups import Pause
from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine.features.node_groups.fleet import fleet_of


def asking(subnets, *, pod=None, **spec):
    """Return a cluster whose empty node group knows its node type, and has requested nodes for the pods."""
    world = Scaling(node_group(**spec))
    world.remember()
    world.names = world.want(*subnets, **(pod or {}))
    world.steer()
    return world


def arrive(world, name, **more):
    world.boot(name, **more)
    world.bind_ask(name)
    return world.steer()


def test_node_group_scales_from_zero_to_three_nodes_and_back():
    world = Scaling(node_group())
    names = world.want(*"abcde")
    world.steer()
    assert len(world.asks()) == 1
    arrive(world, "n1", devices=0)
    assert (world.kept(), world.asks()) == ({"n1"}, [])
    world.boot("n1")
    world.steer()
    assert len(world.asks()) == 2
    for name in "n2", "n3":
        world.wait(10)
        arrive(world, name)
    world.wait(10)
    world.steer()
    assert (world.kept(), world.asks()) == ({"n1", "n2", "n3"}, [])
    assert sum(verb == "create" and "ask" in name for verb, name in world.writes) == 3
    for name in names[:-1]:
        world.end(name)
    world.steer()
    assert len(world.kept()) == 1
    world.end(names[-1])
    world.steer()
    assert world.kept() == set()


def test_new_node_gets_its_keep_pod_before_its_bound_ask_pod_is_deleted():
    world = asking("a")
    (ask,) = world.asks()
    arrive(world, "n1", devices=0)
    assert world.writes[1:] == [("create", "nics-keep-n1"), ("delete", ask)]


def test_new_node_that_gets_a_holder_first_cancels_one_node_request_even_with_an_old_plan():
    world = asking("abcdefg")
    plan, first = world.plan(), min(world.asks())
    world.boot("n1")
    world.wait(10)
    world.writes.clear()
    for _ in range(3):
        world.round(plan)
    assert world.writes == [("delete", first), ("create", "nics-keep-n1")]


def test_missing_keep_pod_does_not_cancel_a_second_node_request():
    world = asking("abcdefg")
    world.boot("n1")
    world.wait(10)
    world.round()
    world.gone("Pod", "nics-keep-n1", NAMESPACE)
    assert world.round().delete == []


def test_node_request_is_not_replaced_when_the_pods_for_that_node_change():
    world = asking("aab", pod=o.cpu("1"))
    asks = world.asks()
    world.want("b", **o.cpu("1"))
    world.steer()
    for name in world.names:
        world.end(name)
    world.steer()
    assert world.asks() == asks


def test_node_requests_are_deleted_when_their_pending_pods_are_deleted():
    world = asking("abcde")
    for name in world.names[1:]:
        world.end(name)
    assert (world.steer().pending, len(world.asks())) == (1, 1)


def test_max_nodes_counts_nodes_and_node_requests_also_after_a_restart():
    world = asking("abcdefg", maxNodes=2)
    assert (len(world.asks()), world.steer().limited) == (2, True)
    arrive(world, "n1")
    world.wait(10)
    world.fail_over()
    world.run()
    world.writes.clear()
    world.steer()
    world.boot("n2", devices=0)
    world.steer()
    assert (world.writes, len(world.asks())) == ([], 1)
    world.show(node_group(generation=2, maxNodes=1))
    world.steer()
    assert world.asks() == []


def test_placeholder_bound_to_a_node_not_yet_seen_counts_against_max_nodes():
    world = asking("abcd", maxNodes=1)
    world.bind_ask("unseen")
    world.steer()
    assert world.asks() == []


def test_new_leader_deletes_no_placeholder_before_it_has_tried_the_pending_pods():
    world = asking("abcde")
    arrive(world, "n1", devices=0)
    world.fail_over()
    world.writes.clear()
    world.steer()
    assert world.writes == []


def test_new_leader_that_knows_no_node_type_keeps_the_previous_node_requests():
    world = asking("abcde")
    world.fail_over()
    world.run()
    world.steer()
    assert len(world.asks()) == 3


def test_unneeded_node_request_is_deleted_although_a_newer_pod_has_no_decision_yet():
    world = asking("a")
    world.end(world.names[0])
    world.show(o.claim("new", "b"), o.pod("new", created=format_time(world.now + 1)))
    world.steer()
    assert world.asks() == []


def test_a_node_without_devices_pauses_the_group_for_longer_each_time():
    world = asking("a", startupTimeoutSeconds=100)
    for failures, seconds in enumerate((100, 200, 400, 800, 800), 1):
        arrive(world, bare := f"bare-{failures}", devices=0)
        world.now += 99
        assert world.steer().pause.failures == failures - 1
        world.now += 1
        orders = world.round()
        assert (orders.failed, orders.pause) == ([bare], Pause(failures, world.now + seconds))
        world.now += seconds - 1
        world.steer()
        assert (world.kept(), world.asks()) == (set(), [])
        world.now += 1
        world.steer()
        assert bare in world.blocked()
    arrive(world, "good")
    world.wait(10)
    assert world.steer().pause == Pause()


def test_startup_timeout_and_group_pause_survive_a_restart_and_a_spec_change_ends_the_pause():
    world = asking("a", startupTimeoutSeconds=100)
    arrive(world, "bare", devices=0)
    world.now += 100
    world.fail_over()
    world.run()
    pause = world.round().pause
    status = {"observedGeneration": 1, "failures": 1, "pausedUntil": format_time(pause.until)}
    world.show(node_group(status=status))
    world.fail_over()
    world.run()
    assert (pause.failures, world.steer().pause, world.asks()) == (1, pause, [])
    world.show(node_group(generation=2, status=status))
    assert (world.steer().pause, len(world.asks())) == (Pause(), 1)


def test_oversized_claim_causes_only_one_new_node_and_does_not_pause_the_group():
    world = Scaling(node_group())
    world.want("a", slots="99")
    world.steer()
    arrive(world, "n1")
    world.wait(10)
    world.steer()
    assert world.kept() == set()
    world.remove("n1")
    world.wait(10)
    assert (world.steer().pause, world.asks()) == (Pause(), [])


def test_new_node_without_a_matching_device_is_kept_until_the_timeout_and_causes_no_pause():
    world = Scaling(node_group(startupTimeoutSeconds=100))
    world.want("a", claim={"requests": [o.request(selectors=[o.cel("false")])]})
    world.steer()
    arrive(world, "n1")
    world.wait(90)
    world.steer()
    assert world.kept() == {"n1"}
    world.wait(10)
    assert (world.steer().pause, world.kept(), world.asks()) == (Pause(), set(), [])


def test_overdue_node_request_is_replaced_by_another_when_the_group_is_at_max_nodes():
    world = Scaling(node_group(maxNodes=1, startupTimeoutSeconds=100))
    world.want("a", nodeSelector={ZONE: "nowhere"})
    world.steer()
    world.want("b", nodeSelector={ZONE: "b"})
    world.steer()
    stuck = world.asks()
    world.now += 100
    assert world.round().overdue == stuck[0]
    world.steer()
    (ask,) = world.placeholders("ask")
    assert "'b'" in str(ask["spec"]["affinity"]["nodeAffinity"])


def test_a_node_that_is_cordoned_removed_or_relabelled_loses_its_keep_pod():
    changes = [
        {"unschedulable": True},
        {"taints": [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]},
        {"taints": [{"key": "karpenter.sh/rebooting", "effect": "NoSchedule"}]},
        {"taints": [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]},
        {"labels": {"pool": "other"}},
    ]
    for change in changes:
        world = Scaling(node_group(), *machine("n1"))
        world.want("a")
        world.steer()
        assert world.kept() == {"n1"}
        world.show(machine("n1", **change)[0])
        world.steer()
        assert world.kept() == set()


def test_a_holder_keeps_its_node_while_the_slices_are_gone_but_a_daemonset_keeps_none():
    world = Scaling(node_group(), *machine("n1"))
    world.start("agent", "agents", owner="DaemonSet/agent")
    world.steer()
    assert world.kept() == set()
    world.want("a")
    world.gone("ResourceSlice", "n1-dev")
    world.gone("SharingAffinitySlice", "n1-meta")
    world.steer()
    assert world.kept() == {"n1"}


def test_pods_with_the_labels_in_other_namespaces_are_no_placeholders():
    world = asking("a")
    (ask,) = world.placeholders("ask")
    world.show({**ask, "metadata": {**ask["metadata"], "namespace": "default", "uid": "foreign"}})
    assert [
        pod.meta.namespace for pod in fleet_of(world.engine.node_groups, "nics", NAMESPACE, 0.0).asks
    ] == [NAMESPACE]


def test_new_node_satisfies_the_most_constrained_node_request_that_it_matches():
    world = asking("abc")
    world.want("d", nodeSelector={ZONE: "b"})
    world.steer()
    *others, ask = world.asks()
    world.boot("in-b", devices=0, labels={ZONE: "b"})
    world.change((NAMESPACE, ask), "spec", nodeName="in-b")
    world.steer()
    assert world.asks() == others


def test_a_group_with_an_unknown_field_asks_for_nothing_and_still_releases_nodes():
    world = asking("abc")
    arrive(world, "n1")
    world.wait(10)
    world.show(node_group(generation=2, minNodes=1))
    world.steer()
    assert (world.kept(), world.asks()) == ({"n1"}, [])
    for name in world.names:
        world.release(name)
    world.steer()
    assert world.kept() == set()


STAYING = {"taints": [{"key": "example.com/not-for-all", "effect": "NoSchedule"}]}


def refused_by_its_node(world, name):
    """Add a node with a taint that keeps the pending pods off. Returns the orders after the timeout."""
    arrive(world, name, **STAYING)
    world.wait(98)
    assert (world.steer().rests, world.kept()) == ([], {name})
    world.wait(2)
    orders = world.round()
    world.steer()
    world.remove(name)
    return orders


def test_pod_that_does_not_use_its_new_node_backs_off_longer_each_time_without_a_group_pause():
    world = asking("a", startupTimeoutSeconds=100)
    for seconds in (100, 200, 400, 800, 800):
        orders = refused_by_its_node(world, f"n-{world.now}")
        assert [(rest.pod.meta.name, rest.until - world.now) for rest in orders.rests] == [("a-0", seconds)]
        assert (orders.failed, orders.pause) == ([], Pause())
        world.now += seconds - 1
        world.steer()
        assert (world.kept(), world.asks()) == (set(), [])
        world.now += 1
        world.steer()


def test_back_off_from_node_requests_covers_only_equal_pods_and_ends_with_a_spec_change():
    world = asking("a", startupTimeoutSeconds=100)
    stale = world.plan()
    refused_by_its_node(world, "n1")
    assert world.round(stale).ask == []
    world.want("a")
    world.steer()
    assert world.asks() == []
    (other,) = world.want("b")
    assert [pod.meta.name for need in world.plan().groups["nics"].nodes for pod in need.pods] == [other]
    world.end(other)
    world.show(node_group(generation=2))
    world.round()
    world.steer()
    assert len(world.asks()) == 1


def full_old_node(**spec):
    """Pods without claims have the CPU of the only node, and a pod with a claim waits."""
    world = Scaling(node_group(autoscaler="ClusterAutoscaler", **spec), *machine("old"))
    world.show(o.pod("plain", resourceClaims=[], nodeName="old", **o.cpu("7")))
    world.names = world.want("a", **o.cpu("2"))
    return world


def test_idle_node_gets_a_block_pod_before_a_node_request_and_only_while_the_request_fits_there():
    world = full_old_node()
    world.steer()
    assert [name for _, name in world.writes] == ["nics-block-old", *world.asks()]
    world.want("b", nodeSelector={ZONE: "elsewhere"})
    world.end(world.names[0])
    world.steer()
    assert (len(world.asks()), world.blocked(), world.kept()) == (1, set(), set())


def test_node_request_is_replaced_when_its_placeholder_is_bound_to_an_existing_node():
    world = full_old_node(startupTimeoutSeconds=100)
    world.steer()
    world.gone("Pod", "nics-block-old", NAMESPACE)
    world.bind_ask("old")
    world.steer()
    world.wait(100)
    orders = world.steer()
    assert (len(world.asks()), world.blocked(), world.kept()) == (1, {"old"}, set())
    assert orders.pause == Pause()


def test_blocked_node_that_gets_a_holder_gets_a_keep_pod_and_cancels_no_node_request():
    world = full_old_node()
    world.steer()
    world.writes.clear()
    world.want("b")
    world.steer()
    assert world.writes == [("create", "nics-keep-old"), ("delete", "nics-block-old")]


def test_another_node_is_requested_at_once_when_other_pods_take_the_new_nodes_cpu():
    world = asking("a", pod=o.cpu("2"), autoscaler="ClusterAutoscaler")
    arrive(world, "n1", devices=0)
    world.show(o.pod("plain", resourceClaims=[], nodeName="n1", **o.cpu("7")))
    world.boot("n1")
    world.wait(10)
    world.steer()
    assert (len(world.asks()), world.blocked(), world.kept()) == (1, {"n1"}, set())


def test_a_new_node_stays_for_a_resource_that_a_plugin_has_not_announced_yet():
    gpu = {"example.com/gpu": "1"}
    needy = {"containers": [{"name": "main", "resources": {"requests": gpu}}]}
    world = Scaling(node_group(autoscaler="ClusterAutoscaler"), *machine("old", devices=3, allocatable=gpu))
    world.show(o.pod("plain", resourceClaims=[], nodeName="old", **needy))
    world.want("a", **needy)
    world.steer()
    arrive(world, "n1")
    world.wait(10)
    world.steer()
    assert (world.kept(), world.asks()) == ({"n1"}, [])


def test_cpu_taken_by_a_bound_placeholder_causes_no_second_node_request():
    world = asking("a", pod=o.cpu("5"))
    world.want("b", **o.cpu("1"))
    arrive(world, "n1")
    assert [name for verb, name in world.writes if verb == "create"][1:] == ["nics-keep-n1"]


def test_node_that_is_still_starting_gets_no_block_pod():
    world = asking("a", startupTimeoutSeconds=100)
    world.boot("slow", devices=0)
    world.now += 200
    world.steer()
    assert (len(world.asks()), world.blocked()) == (1, set())


def test_a_holder_keeps_its_node_until_its_deletion_time():
    world = Scaling(node_group(), *machine("n1"))
    (name,) = world.want("a")
    world.change(("default", name), "metadata", deletionTimestamp=format_time(world.now + 30))
    for seconds, kept in (30, {"n1"}), (1, set()):
        world.now += seconds
        world.steer()
        assert world.kept() == kept


def test_pods_below_a_custom_priority_cutoff_neither_keep_nor_request_a_node():
    world = Scaling(node_group(priorityCutoff=-100), *machine("n1"))
    world.want("a", priority=-101)
    world.want("b", priority=-101)
    world.want("c", priority=-101)
    world.steer()
    assert (world.kept(), world.asks()) == (set(), [])
    world.want("d", priority=-100)
    world.steer()
    assert len(world.asks()) == 1
