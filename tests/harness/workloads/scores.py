"""Pods with preferences. The node that they prefer is never the first by name."""

from collections import Counter

from harness.engine.placements import HOST, PREFERRED, ZONE, term
from harness.workloads.stage import workload


@workload
def deployment_in_three_zones(stage):
    nodes = stage.nodes(6)
    landed = stage.deploy("web", 6)
    zones = {
        node: stage.cluster.request("GET", f"/api/v1/nodes/{node}")["metadata"]["labels"][ZONE]
        for node in nodes
    }
    assert list(Counter(map(zones.get, landed)).values()) == [2, 2, 2]
    assert len(set(landed)) == (3 if stage.shared else 6)


@workload
def pods_of_a_service(stage):
    stage.create("v1", "services", "web", spec={"selector": {"app": "web"}, "clusterIP": "None"})
    nodes = stage.nodes(3)
    assert stage.start("web", 3) == nodes


@workload
def preferred_anti_affinity(stage):
    nodes = stage.nodes(4)
    apart = {"podAntiAffinity": {PREFERRED: [{"weight": 100, "podAffinityTerm": term("web")}]}}
    assert stage.start("web", 4, affinity=apart) == nodes


@workload
def schedule_anyway(stage):
    nodes = stage.nodes(6)
    spread = term("web", ZONE, maxSkew=1, whenUnsatisfiable="ScheduleAnyway")
    landed = stage.start("web", 6, topologySpreadConstraints=[spread])
    assert Counter(nodes.index(node) // 2 for node in landed) == {0: 2, 1: 2, 2: 2}


@workload
def preferred_node(stage):
    nodes = stage.nodes(3)
    stage.start("lock", nodeSelector={HOST: nodes[0]})
    last = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["z2"]}]}
    assert (
        stage.start("web", affinity={"nodeAffinity": {PREFERRED: [{"weight": 1, "preference": last}]}})
        == nodes[2:]
    )


@workload
def preferred_pod(stage):
    nodes = stage.nodes(3)
    stage.resident("cache", nodes[2])
    stage.start("lock", nodeSelector={HOST: nodes[0]})
    near = {"podAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": term("cache")}]}}
    assert stage.start("web", affinity=near) == nodes[2:]


@workload
def prefer_no_schedule(stage):
    shunned = stage.equipped("a", taints=[{"key": "leaving", "effect": "PreferNoSchedule"}])
    other = stage.equipped("b")
    stage.start("lock", nodeSelector={HOST: shunned})
    assert stage.start("web") == [other]


@workload
def free_cpu(stage):
    nodes = stage.nodes(3)
    for node in nodes[:2]:
        stage.resident("busy", node, cpu="3")
    assert stage.start("web") == nodes[2:]


@workload
def node_with_the_first_choice(stage):
    nodes = stage.nodes(3)
    stage.nics(nodes[2], slots=64)
    ways = [
        {"name": name, "deviceClassName": stage.device_class, "capacity": {"requests": {"slots": slots}}}
        for name, slots in (("large", "32"), ("small", "1"))
    ]
    spec = stage.claim_spec()
    spec["devices"]["requests"] = [{"name": "nic", "firstAvailable": ways}]
    stage.template("either", spec)
    stage.start("lock", nodeSelector={HOST: nodes[0]})
    assert stage.start("web", templates=["either"]) == nodes[2:]
