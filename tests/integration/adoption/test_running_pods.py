"""The section "Separate running pods" of the manual, on GPUs that kube-scheduler has filled."""

import json

import pytest
from harness import apps, recipes
from harness.operator import eventually, running
from harness.priorities import cluster_with_priorities, contest
from harness.reader import Reader
from harness.transcripts import sections

from e2e.product import ROOT

pytestmark = pytest.mark.integration

PAGE = sections((ROOT / "docs/tasks/similar-pods.md").read_text())["Separate running pods"]


def test_the_steps_separate_the_tiers(tmp_path):
    with cluster_with_priorities() as (cluster, kubeconfig), contest(cluster) as stage:
        reader = Reader(cluster, stage.namespace, tmp_path)
        objects = recipes.objects("gpu-tiers", "DeviceClass", "ResourceSlice", "ResourceClaimTemplate")
        cluster.add_node("node-a")
        for name, tier, replicas in ("chat", "online", 2), ("reports", "offline", 1):
            workload = apps.workload("StatefulSet", name, "gpu", replicas=replicas)
            workload["spec"]["template"]["metadata"]["labels"]["example.com/tier"] = tier
            reader.write(
                "busy.json", "\n".join(map(json.dumps, (*objects, workload))).replace("node-g", "node-a")
            )
            reader.check(f"kubectl apply -f busy.json; kubectl rollout status sts/{name} --timeout=2m")
        prefer, separate = PAGE.replace("default/", f"{stage.namespace}/").split("**3. ")
        with running(kubeconfig, "--fence-settle=1") as operator:
            reader.follow(prefer)
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 1)
            assert operator.metric("mixed_devices") == 0
            assert "1 of 2 devices are mixed" in reader.execute(["sharing-affinity", "doctor"]).stdout
            reader.follow(separate)
            locks = "...", "node-a gpu-0 Locked tier=online ...", "node-a gpu-1 Locked tier=offline ..."
            reader.check("sharing-affinity locks", locks)
            eventually("the metric", lambda: operator.metric("devices_with_mixed_pods") == 0)
