"""Pods with volumes."""

from harness.control_plane.operator import eventually
from harness.engine.placements import HOST
from harness.workloads.stage import workload

STORAGE = "/apis/storage.k8s.io/v1"


def _volume(stage, name, **spec):
    """Add a PersistentVolume, and return the spec of a claim for it."""
    both = {"accessModes": ["ReadWriteOnce"], "storageClassName": stage.tag}
    body = {
        "metadata": {"name": f"{name}-{stage.tag}"},
        "spec": {"capacity": {"storage": "1Gi"}, **both, **spec},
    }
    stage.create_cluster("/api/v1/persistentvolumes", body)
    return {**both, "resources": {"requests": {"storage": "1Gi"}}}


def _local_volume(stage, node):
    late = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    stage.create_cluster(f"{STORAGE}/storageclasses", {"metadata": {"name": stage.tag}, **late})
    there = {"nodeSelectorTerms": [{"matchExpressions": [{"key": HOST, "operator": "In", "values": [node]}]}]}
    return _volume(stage, "disk", local={"path": "/mnt/disk"}, nodeAffinity={"required": there})


def _uses(claim):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]


@workload
def unbound_local_volume(stage):
    nodes = stage.nodes(30)
    stage.create("v1", "persistentvolumeclaims", "data", spec=_local_volume(stage, nodes[-1]))
    assert stage.start("database", volumes=_uses("data")) == nodes[-1:]


@workload
def ephemeral_volume(stage):
    nodes = stage.nodes(3)
    volume = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": _local_volume(stage, nodes[-1])}}}
    assert stage.start("job", volumes=[volume]) == nodes[-1:]


@workload
def csi_volume_limit(stage):
    nodes, driver = stage.nodes(3), "disk.example.com"
    for node in nodes:
        limit = {"name": driver, "nodeID": node, "allocatable": {"count": 1}}
        stage.create_cluster(
            f"{STORAGE}/csinodes", {"metadata": {"name": node}, "spec": {"drivers": [limit]}}
        )
    for name in "abc":
        spec = _volume(stage, name, csi={"driver": driver, "volumeHandle": name})
        stage.create("v1", "persistentvolumeclaims", name, spec={**spec, "volumeName": f"{name}-{stage.tag}"})
    claims = f"/api/v1/namespaces/{stage.namespace}/persistentvolumeclaims"
    eventually(
        "the volumes to be bound",
        lambda: all(c["status"]["phase"] == "Bound" for c in stage.cluster.request("GET", claims)["items"]),
    )
    with stage.timed():
        for name in "abc":
            stage.add_pod("database", volumes=_uses(name))
        assert stage.landed("database", 3) == nodes


@workload
def pod_after_one_without_its_volume(stage):
    (node,) = stage.nodes(1)
    stage.nics(node, ["eth1"], slots=1)
    stage.settle()
    stage.refused(stage.add_pod("broken", volumes=_uses("missing")))
    assert stage.start("web") == [node]
