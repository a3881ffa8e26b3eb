"""The operator is killed while Karpenter adds nodes. Its successor knows only what the cluster stores."""

from contextlib import ExitStack

import pytest
from harness.control_plane.operator import eventually, install, running
from harness.scaling.fleet import allow_placeholders
from harness.scaling.karpenter import KarpenterFleet, karpenter
from harness.scaling.machines import Machine

from sharing_affinity.api.sharing.placeholders import ASK


@pytest.fixture
def fleet(control_plane_with_apps):
    """Launch and driver take longer than a change of the leader."""
    with karpenter(control_plane_with_apps) as machines:
        made = KarpenterFleet(machines, Machine(driver=25))
        made.add_node_pool(launch=25)
        yield made
        print(made.report())


@pytest.fixture
def start(control_plane_with_apps):
    """Starts an operator, which leads as soon as it can."""
    kubeconfig = install(control_plane_with_apps)
    allow_placeholders(control_plane_with_apps)
    with ExitStack() as operators:
        yield lambda: operators.enter_context(running(kubeconfig, "--log-level=info", wait=False))


def leading(operator):
    eventually("the operator to allocate", operator.allocating, process=operator)
    return operator


def test_karpenter_adds_no_extra_node_for_a_new_leader(start, fleet):
    first, second = leading(start()), start()
    fleet.declare()
    fleet.run("abcdefg")
    fleet.until("a node on trial", lambda: fleet.kept() and not fleet.pods(ASK))
    first.kill()
    leading(second)
    third = start()
    fleet.until("ask pods for the other nodes", lambda: len(fleet.pods(ASK)) == 3)
    second.kill()
    leading(third)
    fleet.until_served()
    assert fleet.finish() == (4, 0)


def test_karpenter_stays_below_the_maximum_across_a_restart(start, fleet):
    first = leading(start())
    fleet.declare(maxNodes=2)
    fleet.run("abcdefg")
    fleet.until("an ask pod for the second node", lambda: fleet.running() and fleet.waiting(ASK))
    first.kill()
    leading(start())
    fleet.until_served(4)
    fleet.stays("no ask pod", lambda: not fleet.pods(ASK), 15)
    assert fleet.condition("Limited") == ("True", "MaxNodesReached")
    assert fleet.finish() == (2, 0)
