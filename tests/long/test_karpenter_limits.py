"""The real Karpenter with a LimitRange in the namespace of the placeholders. It concerns all groups."""

from harness.control_plane.operator import install, running
from harness.scaling.fleet import allow_placeholders, limit_range
from harness.scaling.karpenter import KarpenterFleet, karpenter
from harness.scaling.machines import Machine


def test_karpenter_gets_one_ask_pod_for_each_node_in_spite_of_a_limit_range(control_plane_with_apps):
    """The minimum gives each placeholder a request of memory. The pods need more than the default limit."""
    cluster = control_plane_with_apps
    kubeconfig = install(cluster)
    allow_placeholders(cluster)
    with (
        limit_range(cluster, min={"memory": "16Mi"}, default={"cpu": "100m", "memory": "16Mi"}),
        running(kubeconfig, "--log-level=info"),
        karpenter(cluster) as machines,
    ):
        fleet = KarpenterFleet(machines, Machine())
        fleet.add_node_pool()
        fleet.declare()
        fleet.run("abcde", cpu="1")
        fleet.until_served()
        assert (fleet.finish(), fleet.asked) == ((3, 0), 3)
        print(fleet.report())
