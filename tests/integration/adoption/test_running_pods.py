"""The page "Start on your cluster", on GPUs that kube-scheduler has filled.

tests/long/test_start_with_nvidia_driver.py also installs and removes the operator.
"""

import json

import pytest
from harness.builders import apps, recipes
from harness.control_plane.history import History
from harness.control_plane.operator import eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.manual.reader import Reader
from harness.manual.transcripts import File, sections, steps
from harness.real_controllers.progress import fewest_replicas

from e2e.product import ROOT

pytestmark = pytest.mark.integration

PAGE = sections((ROOT / "docs/tasks/your-cluster.md").read_text())
TIERS = {"chat": "online", "reports": "offline"}


def fill(reader, cluster, gpus, *sizes):
    """Let kube-scheduler fill a node's GPUs. Each size is a Deployment's name and replicas."""
    objects = recipes.objects("gpu-tiers", "DeviceClass", "ResourceSlice", "ResourceClaimTemplate")
    devices = objects[1]["spec"]["devices"]
    devices[:] = [devices[0] | {"name": f"gpu-{number}"} for number in range(gpus)]
    cluster.add_node("node-a")
    for name, replicas in sizes:
        workload = apps.workload("Deployment", name, "gpu", replicas=replicas)
        workload["spec"]["template"]["metadata"]["labels"]["example.com/tier"] = TIERS[name]
        text = "\n".join(map(json.dumps, (*objects, workload)))
        reader.write("busy.json", text.replace("node-g", "node-a"))
        reader.check(f"kubectl apply -f busy.json; kubectl rollout status deploy/{name} --timeout=2m")


def test_steps_of_the_your_cluster_page_separate_running_pods_by_tier(tmp_path):
    with cluster_with_priorities() as (cluster, kubeconfig), contest(cluster) as stage:
        reader = Reader(cluster, stage.namespace, tmp_path)
        fill(reader, cluster, 4, ("chat", 2), ("reports", 1))
        reader.follow(PAGE["Look at the cluster"] + PAGE["Try the object"])
        with running(kubeconfig, "--fence-settle=1", "--cool-down=2") as operator:
            reader.follow(PAGE["Adopt the driver"])
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 1)
            assert operator.metric("mixed_devices") == 0
            assert "1 of 4 devices are mixed" in reader.execute(["sharing-affinity", "doctor"]).stdout
            reader.follow(PAGE["Separate running pods"] + PAGE["Watch"])
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 0)


def test_rebalance_in_a_crowded_cluster_keeps_all_replicas_running(tmp_path):
    with cluster_with_priorities() as (cluster, kubeconfig), contest(cluster) as stage:
        reader = Reader(cluster, stage.namespace, tmp_path)
        # gpu-0 gets three pods of chat and one of reports, and gpu-1 three of reports.
        fill(reader, cluster, 2, ("chat", 3), ("reports", 1))
        (on_mixed,) = pods_of(reader, "reports")
        reader.check("kubectl scale deploy/reports --replicas=4; kubectl rollout status deploy/reports")
        others = pods_of(reader, "reports") - {on_mixed}
        reader.take(next(one for one in steps(PAGE["Try the object"]) if isinstance(one, File)), None)

        with (
            running(kubeconfig, "--fence-settle=8", "--cool-down=2"),
            History(cluster.kubeconfig, stage.namespace, pods=True) as history,
        ):
            reader.check("kubectl apply -f tiers.yaml; sharing-affinity rebalance")  # it waits by itself
            replaced = pods_of(reader, "reports")
            assert others < replaced
            assert on_mixed not in replaced

        assert not history.problem
        assert [fewest_replicas(history, name, 7) for name in TIERS] == [3, 4]


def pods_of(reader, app):
    command = ["kubectl", "get", "pods", f"--selector=app={app}", "-o=jsonpath={.items[*].metadata.name}"]
    return set(reader.execute(command).stdout.split())
