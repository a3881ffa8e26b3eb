"""A verdict follows the controller's rules for the version of Kubernetes, and after a rollback."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.api.apps.added_labels import DAEMON_GENERATION, GENERATION_LABEL
from sharing_affinity.api.apps.controllers import REVISION_HASH, Ref
from sharing_affinity.engine.features.rollouts.course import Course, Courses


def course(world):
    state = world.engine.handle
    return Courses(state, float("-inf"), world.now).of(Ref(world.kind, "default", "web"))


def test_a_daemon_set_that_was_rolled_back_counts_its_kept_pods_as_new():
    world = Rolling(*nodes("n1", "n2"))
    world.kind = "DaemonSet"
    metadata = o.meta("web", "default", annotations={DAEMON_GENERATION: "3"})
    world.show({**workload("DaemonSet", "web", "nic"), "metadata": metadata})
    world.replica("web-2", "b", node="n2")
    for name, subnet, node, generation in (("web-3", "a", "n2", 3), ("web-1", "a", "n1", 1)):
        labels = {REVISION_HASH: subnet, GENERATION_LABEL: str(generation)}
        world.replica(name, subnet, node=node)
        world.change(
            ("default", name), "metadata", labels=labels, creationTimestamp=f"202{generation}-01-01T00:00:00Z"
        )
    assert [pod.meta.name for pod in course(world).old] == ["web-2"]


@pytest.mark.parametrize(("minor", "expected"), [(37, Course.STANDS), (38, Course.GOES_ON)])
def test_since_1_38_a_waiting_pod_below_the_partition_stops_no_parallel_rollout(minor, expected):
    world = Rolling(kubernetes_version=KubernetesVersion(1, minor))
    update = {"rollingUpdate": {"partition": 1, "maxUnavailable": 2}}
    world.declare("StatefulSet", replicas=3, podManagementPolicy="Parallel", updateStrategy=update)
    assert world.replica("web-1", "a")
    assert not world.replica("web-0", "b")
    assert not world.replica("web-2", "b")
    assert course(world).course is expected
