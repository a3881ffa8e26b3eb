"""What ``explain`` says about the node groups of a cluster."""

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import Scaling, machine, node_group

from sharing_affinity.cli._cluster._live import of_objects
from sharing_affinity.cli._printing import explanations
from sharing_affinity.commands.explain.explanation import explanation


@pytest.fixture
def explain(capsys):
    def text(world, pod, autoscaler="Cluster Autoscaler"):
        simulation = of_objects(list(world.objects.values()), world.engine.state.options, world.now)
        simulation.autoscaler = autoscaler
        explanations.show(explanation(simulation, ("default", pod)), wide=False)
        return " ".join(capsys.readouterr().out.split())

    return text


def test_explain_suggests_a_node_group_only_with_an_autoscaler_and_if_a_node_would_help(explain):
    world = Scaling(*machine("n1"))
    *_, locked_out = world.want(*"abc")
    (too_large,) = world.want("a", slots="99")
    assert f"no node group has DeviceClass {o.CLASS}" in explain(world, locked_out)
    assert "node group" not in explain(world, locked_out, "") + explain(world, too_large)


def test_explain_reports_a_node_request_only_for_the_pods_that_the_node_would_help(explain):
    world = Scaling(node_group(), *machine("n1"))
    *_, pod = world.want(*"abc")
    (too_large,) = world.want("a", slots="99")
    assert "nics requests no node" in explain(world, pod)
    world.steer()
    assert "nics has requested 1 node(s)" in explain(world, pod)
    assert "nics requests no node" in explain(world, too_large)
    world.now += 900
    world.steer()
    assert "none came in time" in explain(world, pod)


def test_explain_does_not_advise_waiting_when_the_groups_nodes_are_too_small(explain):
    world = Scaling(node_group(autoscaler="ClusterAutoscaler"))
    world.remember()
    (pod,) = world.want("a", **o.cpu("12"))
    world.steer()
    assert "nics requests no node" in (said := explain(world, pod))
    assert "wait" not in said + world.answers[pod].finding.sentence


def test_explain_reports_max_nodes_until_the_limit_is_raised(explain):
    world = Scaling(node_group(maxNodes=1), *machine("n1"))
    *_, pod = world.want(*"abc")
    world.steer()
    assert "has reached maxNodes (1)" in explain(world, pod)
    world.show(node_group(generation=2, maxNodes=2))
    world.steer()
    assert "nics has requested 1 node(s)" in explain(world, pod)
