"""The page "Start on your cluster", on GPUs that kube-scheduler has filled.

tests/long/test_start_with_nvidia_driver.py also installs and removes the operator.
"""

import json

import pytest
from harness import apps, recipes
from harness.operator import eventually, running
from harness.priorities import cluster_with_priorities, contest
from harness.reader import Reader
from harness.transcripts import sections, steps

from e2e.product import ROOT

pytestmark = pytest.mark.integration

PAGE = sections((ROOT / "docs/tasks/your-cluster.md").read_text())


def test_the_steps_separate_the_tiers(tmp_path):
    with cluster_with_priorities() as (cluster, kubeconfig), contest(cluster) as stage:
        reader = Reader(cluster, stage.namespace, tmp_path)
        objects = recipes.objects("gpu-tiers", "DeviceClass", "ResourceSlice", "ResourceClaimTemplate")
        gpus = objects[1]["spec"]["devices"]
        gpus += [gpus[0] | {"name": name} for name in ("gpu-2", "gpu-3")]
        cluster.add_node("node-a")
        for name, tier, replicas in ("chat", "online", 2), ("reports", "offline", 1):
            workload = apps.workload("Deployment", name, "gpu", replicas=replicas)
            workload["spec"]["template"]["metadata"]["labels"]["example.com/tier"] = tier
            reader.write(
                "busy.json", "\n".join(map(json.dumps, (*objects, workload))).replace("node-g", "node-a")
            )
            reader.check(f"kubectl apply -f busy.json; kubectl rollout status deploy/{name} --timeout=2m")
        reader.follow(PAGE["Look at the cluster"] + PAGE["Try the object"])
        with running(kubeconfig, "--fence-settle=1") as operator:
            reader.follow(PAGE["Adopt the driver"])
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 1)
            assert operator.metric("mixed_devices") == 0
            assert "1 of 4 devices are mixed" in reader.execute(["sharing-affinity", "doctor"]).stdout
            reader.follow(PAGE["Separate running pods"] + PAGE["Watch"])
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 0)
        assert_recreate_is_not_restarted(reader)


def assert_recreate_is_not_restarted(reader):
    """A restart would stop all its replicas."""
    strategy = json.dumps({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}})
    reader.check(f"kubectl patch deployment/reports -p '{strategy}'")
    generation = ["kubectl", "get", "deployment/reports", "-o=jsonpath={.metadata.generation}"]
    before = int(reader.execute(generation).stdout)
    assert (
        "Recreate" in reader.execute(["bash", "-c", next(steps(PAGE["Separate running pods"])).text]).stderr
    )
    assert int(reader.execute(generation).stdout) == before
