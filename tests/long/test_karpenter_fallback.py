"""The real Karpenter with two NodePools, each with a node group. The first can get no machine."""

from harness.control_plane.operator import command, install, running
from harness.scaling.fleet import allow_placeholders
from harness.scaling.karpenter import KarpenterFleet, karpenter
from harness.scaling.machines import Machine


def test_a_sold_out_pool_passes_its_pods_to_the_next_group(control_plane_with_apps):
    cluster = control_plane_with_apps
    kubeconfig = install(cluster)
    allow_placeholders(cluster)
    with running(kubeconfig, "--log-level=info"), karpenter(cluster) as machines:
        first, second = sorted((KarpenterFleet(machines, Machine()) for _ in "ab"), key=lambda one: one.name)
        first.add_node_pool(limits={"cpu": "0"})
        first.declare(deviceClassNames=[second.site.device_class], startupTimeoutSeconds=20)
        second.declare()
        second.run("abcde")
        first.until("the timeout", lambda: first.condition("Ready") == ("True", "NodesOverdue"))
        second.until("a request of the next group", lambda: second.status()["askedNodes"])
        said = command(cluster.kubeconfig, "explain", "replicaset/a", "-n", second.name).stdout
        print(said)
        assert f"node group {second.name} has requested 1 node(s)" in " ".join(said.split())

        second.add_node_pool()
        second.until_served()
        first.until("the end of the first request", lambda: not first.placeholders())
        assert (first.created, first.asked, second.finish()) == (0, 1, (3, 0))
        print(first.report(), second.report())
