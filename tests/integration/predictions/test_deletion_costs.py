"""The writes of deletion costs, with the shipped role and a real API server."""

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import MERGE, eventually, running
from harness.engine.rollouts import BY_DEVICE

from e2e.errors import ApiError
from sharing_affinity.api import parse_pod
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.kube.client import JSON_PATCH
from sharing_affinity.runtime import deletion_costs

pytestmark = pytest.mark.integration


def annotate(stage, pod, annotations):
    patch = {"metadata": {"annotations": annotations}}
    stage.cluster.request("PATCH", stage.path("pod", pod["metadata"]["name"]), patch, content_type=MERGE)


def costs(stage, app):
    return [pod["metadata"].get("annotations", {}).get(DELETION_COST) for pod in stage.pods(app)]


def test_deletion_cost_is_written_once_and_only_to_pods_that_opt_in(installed, stage, tmp_path):
    stage.nics(stage.node("n1"))
    cluster, kubeconfig = installed
    with (
        FaultProxy(cluster.kubeconfig) as proxy,
        running(proxy.kubeconfig(kubeconfig, tmp_path / "config"), "--fence-settle=0"),
    ):
        writes = Rule(method="PATCH", path="/pods/", where=lambda body: "pod-deletion-cost" in str(body))
        proxy.add(writes)
        stage.serve("deployments", "plain", 2, "b")
        stage.serve("deployments", "web", 3, "a")
        first, *others = stage.pods("web")
        annotate(stage, first, BY_DEVICE | {DELETION_COST: "7"})
        for pod in others:
            annotate(stage, pod, BY_DEVICE)
        eventually("the costs", lambda: costs(stage, "web") == ["7", "-1", "-1"])
        stage.until_later_turn()
    assert writes.hits == len(others)

    # The operator's view may be from before somebody set a cost.
    path, late = stage.path("pod", first["metadata"]["name"], "status"), parse_pod(first)
    with pytest.raises(ApiError):
        stage.cluster.request("PATCH", path, deletion_costs._patch(late, -1), content_type=JSON_PATCH)
    assert costs(stage, "web")[0] == "7"
