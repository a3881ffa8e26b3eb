"""A stopped rollout is told to lift cordons, if that is enough."""

from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, annotate, full, nodes, recreate, remedies, unavailable

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of


def cordon_node(world, name):
    world.show(*nodes(name)[:1])
    world.show({**world.objects["Node", "", name], "spec": {"unschedulable": True}}, *nodes(name)[1:])


def cordon_device(world, pool, device="eth1"):
    rule = cordon_of(DeviceName(o.DRIVER, pool, device), "resource.k8s.io/v1")
    world.show({**rule, "metadata": o.meta(rule["metadata"]["name"])})


def test_first_remedy_of_a_stalled_rollout_uncordons_as_few_nodes_as_needed():
    world = full(each=3)
    cordon_node(world, "s1")
    cordon_node(world, "s2")
    assert remedies(world) == ["uncordon node(s) s1", "add 1 clean device(s)", unavailable(3), recreate(3)]


def test_remedies_that_need_no_deletion_costs_are_listed_before_the_annotation():
    world = full(2)
    cordon_node(world, "s1")
    cordon_node(world, "s2")
    assert remedies(world)[0].startswith(f"{annotate('web')}uncordon node(s) s1")
    world = full(2, each=2)
    cordon_node(world, "s1")
    expected = ["uncordon node(s) s1", "add 1 clean device(s)", annotate("web") + unavailable(2), recreate(4)]
    assert remedies(world) == expected


def test_remedy_uncordons_both_the_device_and_its_node_when_both_are_cordoned():
    world = full(each=3)
    cordon_device(world, "s1")
    cordon_node(world, "s1")
    assert remedies(world)[0] == "uncordon node(s) s1 and uncordon device(s) s1/eth1"


def test_uncordon_remedy_includes_a_node_for_another_workloads_pending_pod():
    world = full(each=3)
    cordon_node(world, "s1")
    assert not world.start("rival", "c")
    assert remedies(world)[0] == "add 2 clean device(s)"
    cordon_node(world, "s2")
    world.wait(24)
    assert remedies(world)[0] == "uncordon node(s) s1, s2"


def test_remedy_omits_cordoned_nodes_that_only_other_pods_need():
    world = Rolling(*nodes("n1"))
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    cordon_node(world, "s1")
    cordon_node(world, "s2")
    assert not world.start("rival", "c", nodeSelector={"kubernetes.io/hostname": "s1"})
    assert not world.replica("web-new", "b", node="s2")
    assert remedies(world)[0] == "uncordon node(s) s2"


def test_stalled_rollout_is_not_advised_to_uncordon_a_node_that_is_down():
    world = full(each=3)
    cordon_node(world, "s1")
    taints = [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]
    world.show({**world.objects["Node", "", "s1"], "spec": {"unschedulable": True, "taints": taints}})
    assert remedies(world)[0] == "add 1 clean device(s)"


def test_surging_daemonset_is_advised_to_uncordon_the_second_device_of_its_node():
    world = Rolling(*nodes("n1", devices=("eth1", "eth2")))
    cordon_device(world, "n1", "eth2")
    world.declare("DaemonSet")
    world.fill("a", n1=1)
    assert not world.replica("web-new", "b", node="n1")
    assert remedies(world)[:2] == ["uncordon device(s) n1/eth2", "add 1 clean device(s) on node(s) n1"]
