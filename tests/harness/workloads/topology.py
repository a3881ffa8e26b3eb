"""Pods with required affinity and spread."""

from collections import Counter

from harness.control_plane.operator import MERGE
from harness.engine.placements import REQUIRED, ZONE, term
from harness.workloads.stage import workload

EVEN = term("web", ZONE, maxSkew=1, whenUnsatisfiable="DoNotSchedule")


@workload
def namespace_selector(stage):
    team = {"team": stage.tag}
    stage.cluster.request(
        "PATCH", f"/api/v1/namespaces/{stage.namespace}", {"metadata": {"labels": team}}, content_type=MERGE
    )
    nodes = stage.nodes(4)
    stage.resident("cache", nodes[3])
    near = {"podAffinity": {REQUIRED: [term("cache", namespaceSelector={"matchLabels": team})]}}
    assert stage.start("web", affinity=near) == nodes[3:]


@workload
def min_domains(stage):
    """The third pod waits without a device until there is a third zone."""
    nodes = stage.nodes(2, zones=2)
    spread = {"topologySpreadConstraints": [{**EVEN, "minDomains": 3}]}
    assert stage.start("web", 2, **spread) == nodes
    third = stage.add_pod("web", **spread)
    stage.refused(third)
    with stage.timed():
        nodes.append(stage.equipped("new", labels={ZONE: "z2"}))
        assert stage.landed("web", 3) == nodes


@workload
def required_spread_of_36_replicas(stage):
    nodes = stage.nodes(6)
    landed = stage.deploy("web", 36, topologySpreadConstraints=[EVEN])
    assert Counter(nodes.index(node) // 2 for node in landed) == {0: 12, 1: 12, 2: 12}


@workload
def spread_with_an_empty_selector(stage):
    """The selector counts no pod. Since Kubernetes 1.38 it counts all pods, so the second one waits."""
    (node,) = stage.nodes(1)
    stage.node("without-nics", labels={ZONE: "z1"})
    spread = {"topologySpreadConstraints": [{**EVEN, "labelSelector": {}}]}
    if stage.cluster.kubernetes == "1.38":
        assert stage.start("web", **spread) == [node]
        stage.refused(stage.add_pod("web", **spread))
    else:
        assert stage.start("web", 3, **spread) == [node] * 3
