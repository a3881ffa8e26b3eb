"""Pods that kube-scheduler tries more than once: gangs, and pods whose device fails to attach."""

from harness.control_plane.operator import MERGE, eventually
from harness.engine.placements import HOST, REQUIRED, ZONE, term
from harness.workloads.stage import workload


def pod_group(stage, name, size, **more):
    """Create a gang, and return the fields of its pods."""
    spec = {"schedulingPolicy": {"gang": {"minCount": size}}, **more}
    stage.create("scheduling.k8s.io/v1beta1", "podgroups", name, spec=spec)
    return {"schedulingGroup": {"podGroupName": name}}


@workload
def gang(stage):
    nodes = stage.nodes(4)
    apart = {"podAntiAffinity": {REQUIRED: [term("gang", HOST)]}}
    assert stage.start("gang", 4, affinity=apart, **pod_group(stage, "gang", 4)) == nodes


@workload
def gang_with_required_spread(stage):
    nodes = stage.nodes(3)
    spread = [term("gang", ZONE, maxSkew=1, whenUnsatisfiable="DoNotSchedule", nodeTaintsPolicy="Honor")]
    landed = stage.start("gang", 9, topologySpreadConstraints=spread, **pod_group(stage, "gang", 9))
    assert landed == sorted(nodes * 3)


@workload
def gang_after_one_that_cannot_start(stage):
    nodes = [stage.node(name) for name in ("n1", "n2")]
    for node in nodes:
        stage.nics(node, ["eth1"], slots=1)
    stage.settle()
    large = pod_group(stage, "large", 3)
    for pod in [stage.add_pod("large", **large) for _ in range(3)]:
        stage.refused(pod)
    assert stage.start("small", 2, **pod_group(stage, "small", 2)) == nodes


def _report(stage, condition):
    """Act as the driver: set a condition on the next allocation that kube-scheduler waits for."""

    def waiting():
        [pod] = stage.pods("web")
        claim = stage.get_claim(pod["status"]["resourceClaimStatuses"][0]["resourceClaimName"])
        fresh = claim["status"]["allocation"] and not claim["status"].get("devices")
        return fresh and pod["status"]["nominatedNodeName"] and claim

    claim = eventually("kube-scheduler to wait for the device", waiting)
    allocation = claim["status"]["allocation"]
    [result] = allocation["devices"]["results"]
    since = allocation["allocationTimestamp"]
    device = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    device["conditions"] = [
        {"type": condition, "status": "True", "reason": "Test", "lastTransitionTime": since}
    ]
    path = stage.path("claim", claim["metadata"]["name"], "status")
    stage.cluster.request("PATCH", path, {"status": {"devices": [device]}}, content_type=MERGE)
    return result["pool"]


def _fail_once(stage, nodes):
    stage.retries = True
    for number in range(nodes):
        stage.nics(
            stage.node(f"n{number}"), bindingConditions=["Attached"], bindingFailureConditions=["Failed"]
        )
    with stage.timed():
        stage.add_pod("web")
        _report(stage, "Failed")
        assert [_report(stage, "Attached")] == stage.landed("web", 1)


@workload
def failed_binding_condition(stage):
    _fail_once(stage, nodes=3)


@workload
def failed_binding_condition_on_the_only_node(stage):
    _fail_once(stage, nodes=1)
