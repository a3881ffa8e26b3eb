"""The pods for which the stand-in for Cluster Autoscaler keeps a node."""

import pytest
from harness.scaling.cluster_autoscaler import _may_go

SAFE = "cluster-autoscaler.kubernetes.io/safe-to-evict"
CACHE, LOGS = {"name": "cache", "emptyDir": {}}, {"name": "logs", "hostPath": {"path": "/var/log"}}


@pytest.mark.parametrize(
    ("volumes", "metadata", "goes"),
    [
        ([], {}, True),
        ([], {"annotations": {SAFE: "false"}}, False),
        ([CACHE], {}, False),
        ([LOGS], {}, False),
        ([{"name": "shm", "emptyDir": {"medium": "Memory"}}], {}, True),
        ([LOGS], {"ownerReferences": [{"kind": "DaemonSet"}]}, True),
        ([CACHE, LOGS], {"annotations": {SAFE: "true"}}, True),
        ([CACHE, LOGS], {"annotations": {f"{SAFE}-local-volumes": "cache"}}, False),
        ([CACHE, LOGS], {"annotations": {f"{SAFE}-local-volumes": "cache,logs"}}, True),
    ],
)
def test_local_storage_keeps_a_node(volumes, metadata, goes):
    assert _may_go({"metadata": metadata, "spec": {"volumes": volumes}}) is goes
