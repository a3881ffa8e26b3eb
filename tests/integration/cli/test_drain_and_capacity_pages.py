"""The pages Drain, Capacity and Repacking. A long test follows them with NVIDIA's driver too."""

import json
from contextlib import ExitStack

import pytest
from harness.builders import recipes
from harness.control_plane.operator import running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.manual import gpu_pages
from harness.manual.reader import Reader

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle=1", "--cool-down=2")


@pytest.fixture
def plane():
    with cluster_with_priorities() as made:
        yield made


@pytest.fixture
def operator(plane):
    """Starts the operator with flags, in place of the one that runs."""
    with ExitStack() as stack:

        def restart(*flags):
            stack.close()
            stack.enter_context(running(plane[1], *FLAGS, *flags))

        restart()
        yield restart


@pytest.fixture
def reader(plane, operator, tmp_path):
    with contest(plane[0]) as stage:
        stage.cluster.kubectl("-n", stage.namespace, "delete", "resourceclaimtemplates", "--all")
        stage.cluster.apply(*recipes.objects("gpu-tiers", "DeviceClass", "SharingAffinityDriver"))
        yield Reader(stage.cluster, stage.namespace, tmp_path)


def add_node(cluster, name, gpus):
    (published,) = recipes.objects("gpu-tiers", "ResourceSlice")
    del published["spec"]["devices"][gpus:]
    cluster.add_node(name)
    cluster.apply(json.loads(json.dumps(published).replace("node-g", name)))
    cluster.kubectl("wait", "--for=condition=Ready", "sad", "--all", "--timeout=2m", timeout=130)


def test_manual_pages_on_drain_capacity_and_repacking_work_as_written(plane, operator, reader):
    add_node(plane[0], "node-a", 2)
    for page in (gpu_pages.DRAIN_DEVICE, gpu_pages.CAPACITY):
        reader.follow(page)
        gpu_pages.assert_nothing_is_left(reader)
    gpu_pages.repack(reader, lambda: operator("--repack=true"))
    gpu_pages.assert_nothing_is_left(reader)


def test_manual_steps_for_draining_nodes_work_on_a_full_cluster(plane, reader):
    before, after = gpu_pages.DRAIN_NODES.split("\nThen add a node")
    add_node(plane[0], "node-a", 1)
    reader.follow(before)
    add_node(plane[0], "node-b", 1)
    reader.check("sharing-affinity locks", ("...", "node-b gpu-0 Clean ░░░░ 0/4"))
    reader.follow(after)

    other_tier = "sed 's/chat/reports/; s/online/offline/' examples/gpu-disruption-budget.yaml"
    reader.check(f"{other_tier} | kubectl apply -f -; kubectl rollout status deployment/reports")
    drain = "kubectl drain node-b --ignore-daemonsets --delete-emptydir-data"
    reader.check(f"{drain} --timeout=10s", ("...", "error when evicting pods/... disruption budget."))
    locked = "node-a gpu-0 device is in use by pods with a different value ..."
    reader.check(
        "sharing-affinity explain deployment/chat", ("...", "pod ...: FailedAffinity...", "...", locked)
    )
    reader.check(f"kubectl scale deployment/reports --replicas=0; {drain}; kubectl uncordon node-b")
    reader.check("kubectl delete deployments,poddisruptionbudgets,resourceclaimtemplates --all")
    gpu_pages.assert_nothing_is_left(reader)
