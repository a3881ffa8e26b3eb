"""The order in which ReplicaSets remove pods, as `simulate` shows it."""

from harness.builders.rollout_dumps import Dump, rolling


def cost(value):
    return {"controller.kubernetes.io/pod-deletion-cost": str(value)}


def test_the_first_pod_goes_from_the_fullest_node(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 3).run("n2/a")
    assert dump.apply() == "stops"
    assert (len(dump.left), dump.left[-1]) == (3, 3)


def test_ranks_are_counted_once_for_the_first_batch(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a", "n3/a").run("n1/a", 3).run("n2/a", 2).run("n3/a", 2)
    assert (dump.apply(strategy=rolling(0, 3)), dump.errors) == ("", "")


def test_chance_decides_among_equal_nodes(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 4).run("n2/a", 4)
    assert dump.apply(strategy=rolling(0, 3)) == "stops"
    assert dump.apply(strategy=rolling(0, 6)) == "can stop"
    assert dump.apply(strategy=rolling(0, 7)) == ""


def test_one_spare_device_is_no_promise(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a", "n3/a").run("n1/a", 4).run("n2/a", 4)
    assert dump.apply() == "can stop"
    assert [pod < 4 for pod in dump.left] == [True, False]


def test_a_new_pod_may_raise_the_rank_of_its_node(cli):
    """Without the surge, the first batch empties n1, and all pods fit."""
    dump = Dump(cli, "Deployment", "n1/a", "n2/a", "n2/b").run("n1/a", 3).run("n2/a", 2).hold("n2/a")
    dump.resize("n2/b", 1)
    assert dump.apply(strategy=rolling(0, 3)) == ""
    assert dump.apply(strategy=rolling(1, 3)) == "can stop"


def test_pods_whose_device_stays_locked_may_go_first(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 2).run("n2/a", 2).hold("n2/a")
    assert dump.apply(strategy=rolling(0, 3)) == "can stop"


def test_pods_on_nodes_that_new_pods_cannot_use_may_go_first(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 2).run("n2/a", 2)
    assert dump.apply(strategy=rolling(0, 3)) == ""
    dump.nodes["n2"]["spec"] = {"unschedulable": True}
    assert dump.apply(strategy=rolling(0, 3)) == "can stop"


def test_the_oldest_replica_set_goes_first(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n2/a", revision="zzz").run("n1/a", 3)
    assert dump.apply() == ""


def test_a_scale_down_takes_unready_pods_and_then_the_newest_of_the_fullest_node(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n2/a", ready=False).run("n1/a", 3).run("n2/a")
    assert (dump.apply("a", replicas=3), dump.left) == ("", [1, 2, 4])


def test_a_replica_set_without_a_deployment_has_no_ranks(cli):
    dump = Dump(cli, "ReplicaSet", "n1/a", "n2/a").run("n1/a", 3).run("n2/a")
    assert (dump.apply("a", replicas=3), dump.left) == ("", [0, 1, 2])


def test_one_cost_for_each_device_leaves_nothing_to_chance(cli):
    dump = Dump(cli, "Deployment", *(f"n{number}/a" for number in range(4)))
    for number in range(4):
        dump.run(f"n{number}/a", 4, annotations=cost(number))
    assert (dump.apply(), dump.left) == ("", [])
    assert (dump.apply(strategy=rolling(4, 3)), dump.left[1:]) == ("stops", list(range(4, 16)))


def test_a_scale_down_takes_the_lower_cost_before_the_fuller_node(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n2/a", annotations=cost(-1))
    dump.run("n1/a", 2).run("n1/a", annotations=cost("many"))
    assert (dump.apply("a", replicas=2), dump.left) == ("", [1, 2])


def test_only_pods_without_costs_get_the_hint_at_the_annotation(cli):
    for annotations in ({}, cost(1)):
        dump = Dump(cli, "Deployment", "n1/a", "n2/a")
        dump.run("n1/a", 4, annotations=annotations).run("n2/a", 4, annotations=annotations)
        assert dump.apply(strategy=rolling(0, 4)) == "can stop"
        assert ("sharingaffinity.dev/delete-by-device" in dump.errors) != bool(annotations)
