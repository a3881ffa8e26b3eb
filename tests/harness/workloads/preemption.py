"""Pods that fit only if kube-scheduler evicts others."""

from harness.control_plane.operator import MERGE
from harness.engine.placements import REQUIRED, term
from harness.workloads.retries import pod_group
from harness.workloads.stage import workload

_STARTED = {"status": {"startTime": "2026-01-01T00:00:00Z"}}


@workload
def victim_without_a_budget(stage):
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "database"}}}
    stage.create("policy/v1", "poddisruptionbudgets", "database", spec=budget)
    nodes = stage.nodes(2)
    stage.node("without-nics")
    stage.resident("database", nodes[0], cpu="3")
    stage.resident("batch", nodes[1], cpu="3", **stage.priority(1))
    assert stage.start("urgent", cpu="3", **stage.priority(100)) == nodes[1:]
    assert (len(stage.pods("database")), len(stage.pods("batch"))) == (1, 0)


def _evicts_the_least_important(stage, residents, preemptor):
    nodes = stage.nodes(3)
    for node, priority in zip(nodes, (3, 1, 2), strict=True):
        stage.resident("old", node, **residents, **stage.priority(priority))
    assert stage.start("urgent", **preemptor, **stage.priority(100)) == [nodes[1]]
    assert sorted(pod["spec"]["priority"] for pod in stage.pods("old")) == [2, 3]


@workload
def preemption_with_all_nodes_full(stage):
    _evicts_the_least_important(stage, {"cpu": "3"}, {"cpu": "3"})


@workload
def preemption_for_anti_affinity(stage):
    _evicts_the_least_important(stage, {}, {"affinity": {"podAntiAffinity": {REQUIRED: [term("old")]}}})


@workload
def preemption_for_a_port(stage):
    port = {"ports": [{"containerPort": 80, "hostPort": 80}]}
    _evicts_the_least_important(stage, port, port)


@workload
def preemption_beside_a_gang_that_ends_as_a_whole(stage):
    """The gang is younger, so one of its pods alone would be the better victim."""
    nodes = stage.nodes(4)
    single = stage.resident("single", nodes[0], cpu="3")
    stage.cluster.request("PATCH", stage.path("pod", single, "status"), _STARTED, content_type=MERGE)
    gang = pod_group(stage, "gang", 3, disruptionMode={"all": {}})
    assert stage.start("gang", 3, templates=(), cpu="3", **gang) == nodes[1:]
    assert stage.start("urgent", cpu="3", **stage.priority(100)) == nodes[:1]
    assert (len(stage.pods("single")), len(stage.pods("gang"))) == (0, 3)
