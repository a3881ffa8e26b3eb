"""The placeholders of a node group, from the first waiting pod to the last holder."""

from harness import objects as o
from harness.node_groups import ZONE, Scaling, machine, node_group

from sharing_affinity.api.node_groups import Pause
from sharing_affinity.api.placeholders import NAMESPACE
from sharing_affinity.api.reader import format_time


def asking(subnets, *, pod=None, **spec):
    """A group without nodes, which knows what they look like, and has asked for those that the pods need."""
    world = Scaling(node_group(**spec))
    world.remember()
    world.names = world.want(*subnets, **(pod or {}))
    world.steer()
    return world


def arrive(world, name, **more):
    world.boot(name, **more)
    world.bind_ask(name)
    return world.steer()


def test_from_zero_to_three_nodes_and_back():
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


def test_the_keep_pod_exists_before_the_bound_ask_pod_goes():
    world = asking("a")
    (ask,) = world.asks()
    arrive(world, "n1", devices=0)
    assert world.writes[1:] == [("create", "nics-keep-n1"), ("delete", ask)]


def test_a_holder_before_the_ask_pod_deletes_one_ask_pod_first_even_with_an_old_plan():
    world = asking("abcdefg")
    plan, first = world.plan(), min(world.asks())
    world.boot("n1")
    world.wait(10)
    world.writes.clear()
    for _ in range(3):
        world.round(plan)
    assert world.writes == [("delete", first), ("create", "nics-keep-n1")]


def test_a_keep_pod_that_cannot_be_created_costs_one_ask_pod_only():
    world = asking("abcdefg")
    world.boot("n1")
    world.wait(10)
    world.round()
    world.gone("Pod", "nics-keep-n1", NAMESPACE)
    assert world.round().delete == []


def test_more_pods_for_a_node_that_is_under_way_replace_no_ask_pod():
    world = asking("aab", pod=o.cpu("1"))
    asks = world.asks()
    world.want("b", **o.cpu("1"))
    world.steer()
    for name in world.names:
        world.end(name)
    world.steer()
    assert world.asks() == asks


def test_ask_pods_go_with_the_waiting_pods():
    world = asking("abcde")
    for name in world.names[1:]:
        world.end(name)
    assert (world.steer().pending, len(world.asks())) == (1, 1)


def test_the_maximum_counts_nodes_and_ask_pods_also_after_a_restart():
    world = asking("abcdefg", maxNodes=2)
    assert (len(world.asks()), world.steer().denied) == (2, 2)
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


def test_an_ask_pod_on_a_node_that_the_watch_lacks_counts():
    world = asking("abcd", maxNodes=1)
    world.bind_ask("unseen")
    world.steer()
    assert world.asks() == []


def test_a_new_leader_removes_nothing_before_it_has_decided_on_the_pods():
    world = asking("abcde")
    arrive(world, "n1", devices=0)
    world.fail_over()
    world.writes.clear()
    world.steer()
    assert world.writes == []


def test_a_new_leader_without_a_sample_leaves_the_ask_pods_of_the_last():
    world = asking("abcde")
    world.fail_over()
    world.run()
    world.steer()
    assert len(world.asks()) == 3


def test_a_newcomer_without_a_decision_does_not_stop_the_scale_down():
    world = asking("a")
    world.end(world.names[0])
    world.show(o.claim("new", "b"), o.pod("new", created=format_time(world.now + 1)))
    world.steer()
    assert world.asks() == []


def test_a_node_without_devices_pauses_the_group_for_longer_each_time():
    world = asking("a", startupTimeoutSeconds=100)
    for failures, seconds in enumerate((100, 200, 400, 800, 800), 1):
        arrive(world, "bare", devices=0)
        world.now += 99
        assert world.steer().pause.failures == failures - 1
        world.now += 1
        orders = world.round()
        assert (orders.failed, orders.pause) == ({"bare": False}, Pause(failures, world.now + seconds))
        world.now += seconds - 1
        world.steer()
        assert (world.kept(), world.asks()) == (set(), [])
        world.now += 1
        world.steer()
    arrive(world, "good")
    world.wait(10)
    assert world.steer().pause == Pause()


def test_trial_and_pause_outlast_a_restart_and_end_with_a_change_of_the_spec():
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


def test_a_claim_that_is_too_large_costs_one_node_and_pauses_nothing():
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


def test_a_new_node_stays_for_a_second_driver_and_a_wrong_selector_pauses_nothing():
    world = Scaling(node_group(startupTimeoutSeconds=100))
    world.want("a", claim={"requests": [o.request(selectors=[o.cel("false")])]})
    world.steer()
    arrive(world, "n1")
    world.wait(90)
    world.steer()
    assert world.kept() == {"n1"}
    world.wait(10)
    assert (world.steer().pause, world.kept(), world.asks()) == (Pause(), set(), [])


def test_an_ask_pod_that_gets_no_node_gives_way_at_the_maximum():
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
    assert [pod.meta.namespace for pod in world.engine.fleet("nics", NAMESPACE).asks] == [NAMESPACE]


def test_a_new_node_counts_for_the_need_that_fewest_nodes_satisfy():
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
