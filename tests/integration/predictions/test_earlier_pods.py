"""Pods that kube-scheduler gave an extended resource are holders, once their driver is adopted."""

from harness.control_plane import extended as x
from harness.control_plane.adopted import is_ready
from harness.control_plane.operator import SUBNET, answer, eventually, running

FLAGS = ("--fence-settle=0", "--cool-down=1", "--clean-reserve=0", "--repack=true", "--lock-preemption=evict")


def test_pods_with_extended_resources_from_before_the_adoption_can_be_moved_and_evicted(stage, installed):
    def serve(app):
        spec = stock.pod(app, terminationGracePeriodSeconds=30, **stage.priority(1))["spec"]
        template = {"metadata": {"labels": {"app": app}}, "spec": spec}
        spec = {"selector": {"matchLabels": {"app": app}}, "template": template}
        stage.create("apps/v1", "deployments", app, spec=spec)
        stage.landed(app, 1)
        return stage.pods(app)[0]["metadata"]["name"]

    stock, earlier = x.Resource(stage, subnet="a", labelled=False), set()
    for name in ("n1", "n2"):
        stage.publish(node := stage.node(name), ["eth1"], extractors=None, fenced=False)
        earlier.add(serve(name))
        stage.cluster.kubectl("cordon", node)
    for name in earlier:
        stage.cluster.kubectl("uncordon", stage.node_of(name))
    with x.turned_on(stage.cluster), running(installed[1], *FLAGS):
        x.Resource(stage, "own", "a", name=stock.name)
        stage.declare(SUBNET)
        eventually("the adoption", lambda: is_ready(stage))
        eventually(
            "a device to free",
            lambda: answer(stage.cluster, "capacity")["drivers"][0]["repacking"]["devices"],
        )

        stage.add("equal", "w")
        stage.until_bound("equal")
        assert stage.landed("n1", 1) == stage.landed("n2", 1)
        (stayed,) = earlier & {pod["metadata"]["name"] for app in ("n1", "n2") for pod in stage.pods(app)}
        assert stage.evicted == earlier - {stayed}
        assert stage.plan_of("equal") is None  # the new pod has started first, which needs no stored plan

        stage.hold("w", "peer", priority=100)
        stage.hold("b", "urgent", priority=100)
        assert stayed in stage.evicted
