"""Pods that ask for ordinary devices too."""

from collections import Counter

from harness.workloads.stage import workload


def _ordinary_devices(stage, nodes, count):
    for node in nodes:
        stage.other.publish(node, [f"d{n}" for n in range(count)], slots=1, fenced=False, extractors=None)


@workload
def gpu_and_shared_nic(stage):
    nodes = stage.nodes(4)
    _ordinary_devices(stage, nodes, 2)
    stage.template("gpu", stage.other.claim_spec(None))
    assert stage.start("train", 8, templates=["gpu", "nic"]) == sorted(nodes * 2)


def _choices(stage, devices, pods):
    _ordinary_devices(stage, stage.nodes(3), devices // 3)
    ways = [
        {"name": "ordinary", "deviceClassName": stage.other.device_class},
        {"name": "shared", "deviceClassName": stage.device_class},
    ]
    spec = stage.claim_spec()
    spec["devices"]["requests"] = [{"name": "nic", "firstAvailable": ways}]
    stage.template("either", spec)
    stage.start("web", pods, templates=["either"])
    return Counter(found[0]["request"] for pod, found in stage.results().items() if pod.startswith("web"))


@workload
def ordinary_device_first(stage):
    assert _choices(stage, devices=24, pods=24) == {"nic/ordinary": 24}


@workload
def shared_device_when_the_ordinary_run_out(stage):
    assert _choices(stage, devices=3, pods=6) == {"nic/ordinary": 3, "nic/shared": 3}
