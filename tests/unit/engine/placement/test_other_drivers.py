"""An unknown field in what kube-scheduler allocates never blocks a pod. What can be read still counts."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import devices, nics

from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.lock_table import lock_table

GPU = "gpu.example.com"
NEW = {"ofTomorrow": {"x": 1}}
MEMORY = {"memory": {"value": "8"}}
ANY = o.request("gpu", "gpu")
SOME_MEMORY = o.request("gpu", "gpu", capacity={"requests": {"memory": "6"}})
CARD = [{"name": "card", "counters": {"lanes": {"value": "4"}}}]


def gpus(node="node-a", device=None, counters=None, driver=GPU, **spec):
    published = [{"name": "gpu0", **(device or {})}]
    count = 2 if counters else 1
    slices = [o.device_slice(published, f"{node}-gpus", node, count=count, driver=driver)]
    slices[0]["spec"].update(spec)
    if counters:
        slices.append(o.device_slice(None, "counters", node, count=2, driver=driver, sharedCounters=counters))
    return slices


def selecting(test):
    return o.request("gpu", "gpu", selectors=[o.cel(test)])


def using(lanes):
    return {"consumesCounters": [{"counterSet": "card", "counters": {"lanes": lanes}}]}


def gpu_class(**spec):
    return o.device_class("gpu", **{"selectors": [o.cel(f'device.driver == "{GPU}"')], **spec})


def decide(*more, request=ANY, **claim):
    """Decide on a pod with a shared NIC and an ordinary claim."""
    other = o.claim("gpu", requests=[request])
    other["spec"]["devices"].update(claim)
    w = nics(gpu_class(), *more, o.claim("nic", "A"), other, o.pod("pod", ["nic", "gpu"]))
    return w.decide("pod")


def written(decision):
    assert isinstance(decision, Placed), decision.message
    return decision.node, [write.name for write in decision.writes]


FLOAT = {"attributes": {"speed": {"float": 1.5}}}
SPEED = f'device.attributes["{GPU}"].speed'
POOLS = {
    "slice": (gpus(**NEW), ANY),
    "pool": (gpus(pool={"name": "node-a", "generation": 1, **NEW}), ANY),
    "device": (gpus(device=NEW), ANY),
    "devices elsewhere": (gpus(devices=None, **NEW), SOME_MEMORY),
    "name elsewhere": (gpus(devices=[NEW]), ANY),
    "attributes elsewhere": (gpus(device=NEW), selecting(f"{SPEED} > 1")),
    "capacity elsewhere": (gpus(device=NEW), SOME_MEMORY),
    "nodes elsewhere": (gpus(nodeName=None, **NEW), ANY),
    "nodes of a device": (gpus(device=NEW, nodeName=None, perDeviceNodeSelection=True), ANY),
    "node selector": (gpus(nodeName=None, nodeSelector={"nodeSelectorTerms": [NEW]}), ANY),
    "attribute": (gpus(device=FLOAT), ANY),
    "attribute in a selector": (gpus(device=FLOAT), selecting(f"has({SPEED}) && {SPEED} > 1")),
    "optional attribute": (
        gpus(device=FLOAT),
        selecting(f'device.attributes["{GPU}"].?speed.orValue(0) > 1'),
    ),
    "capacity": (gpus(device={"capacity": {"memory": NEW}}), SOME_MEMORY),
    "policy": (
        gpus(
            device={
                "capacity": {"memory": {"value": "8", "requestPolicy": {"validRange": {"step": "1", **NEW}}}}
            }
        ),
        SOME_MEMORY,
    ),
    "taint": (gpus(device={"taints": [{"key": "a", "effect": "None", **NEW}]}), ANY),
    "valueFrom": (gpus(device=using({"valueFrom": {"capacityName": "memory"}}), counters=CARD), ANY),
    "counter use": (gpus(device={"consumesCounters": [NEW]}, counters=CARD), ANY),
    "counter": (
        gpus(device=using({"value": "1"}), counters=[{"name": "card", "counters": {"lanes": NEW}}]),
        ANY,
    ),
}


@pytest.mark.parametrize("where", POOLS)
def test_pod_is_placed_despite_an_unknown_field_in_the_pool_of_its_ordinary_claim(where):
    slices, request = POOLS[where]
    assert written(decide(*slices, request=request)) == ("node-a", ["nic"])


@pytest.mark.parametrize("where", POOLS)
def test_allocation_mode_all_works_despite_unknown_fields_in_an_ordinary_pool(where):
    slices, request = POOLS[where]
    assert nics(*slices).place("pod", "A", requests=[o.request(allocationMode="All")]) == ["eth1", "eth2"]
    every = {"name": "gpu", "exactly": {**request["exactly"], "allocationMode": "All"}}
    assert written(decide(*slices, request=every)) == ("node-a", ["nic"])


@pytest.mark.parametrize("kind", ["matchAttribute", "distinctAttribute"])
def test_pod_is_placed_despite_an_ordinary_constraint_on_an_attribute_of_unknown_type(kind):
    slices = gpus(devices=[{"name": name, **FLOAT} for name in ("gpu0", "gpu1")])
    decision = decide(*slices, request=o.request("gpu", "gpu", count=2), constraints=[{kind: f"{GPU}/speed"}])
    assert written(decision) == ("node-a", ["nic"])


def test_allocation_mode_all_ignores_the_unsupported_pool_of_another_driver():
    w = nics(o.affinity_driver(driver=GPU), o.fence_rule(GPU), *gpus(device=FLOAT))
    assert [pool.reason for pool in lock_table(w.engine.state)] == ["Unsupported", "Joined"]
    assert w.place("pod", "A", requests=[o.request(allocationMode="All")]) == ["eth1", "eth2"]


@pytest.mark.parametrize(
    "spec", [NEW, {"selectors": [NEW]}, {"selectors": [{"cel": NEW}]}, {"config": [NEW]}], ids=str
)
def test_pod_is_placed_despite_an_unknown_field_in_the_class_of_its_ordinary_claim(spec):
    assert written(decide(*gpus(), gpu_class(**spec))) == ("node-a", ["nic"])


@pytest.mark.parametrize(
    "claim",
    [
        NEW,
        {"requests": [{"name": "gpu", **NEW}]},
        {"requests": [{"name": "gpu", "exactly": NEW}]},
        {"requests": [o.request("gpu", "gpu", allocationMode="UpTo", count=4)]},
        {"requests": [{"name": "gpu", "firstAvailable": [{"name": "a", "deviceClassName": "gpu", **NEW}]}]},
        {"constraints": [NEW]},
        {
            "requests": [o.request("gpu", "gpu", derivedAttributes=[{"name": "a/b", "expression": "1"}])],
            "constraints": [{"matchAttribute": "a/b"}],
        },
    ],
    ids=str,
)
def test_pod_is_placed_despite_an_unknown_field_in_its_ordinary_claim(claim):
    assert written(decide(*gpus(), **claim)) == ("node-a", ["nic"])


def test_pod_is_placed_despite_an_unknown_selector_in_a_taint_rule_of_another_driver():
    spec = {"deviceSelector": {"driver": GPU, **NEW}, "taint": {"key": "repair", "effect": "NoSchedule"}}
    assert written(decide(*gpus(), {**o.fence_rule("repair"), "spec": spec})) == ("node-a", ["nic"])


@pytest.mark.parametrize("share", [None, "share"])
def test_used_ordinary_device_with_unknown_fields_sends_the_pod_to_another_node(share):
    device = {"allowMultipleAllocations": bool(share), "capacity": MEMORY, **NEW}
    held = o.allocated(o.claim("held"), "gpu0", driver=GPU, share=share)
    held["status"]["allocation"]["devices"]["results"][0]["consumedCapacity"] = {"memory": "4"}
    first = (*gpus(device=device), held)
    assert "other claims of the pod" in decide(*first, request=SOME_MEMORY).message
    second = (*o.equipped("node-b"), *gpus("node-b", device))
    assert written(decide(*first, *second, request=SOME_MEMORY)) == ("node-b", ["nic"])


def test_the_operator_gives_no_admin_access_to_a_device_with_unknown_fields():
    def watching(device, **spec):
        requests = [o.request(), o.request("gpu", "gpu", adminAccess=True, **spec)]
        return nics(gpu_class(), *gpus(device=device)).try_place("pod", "A", requests=requests)

    assert devices(watching({})) == ["eth1", "gpu0"]
    assert not isinstance(watching(NEW), Placed)
    assert "devices[0].ofTomorrow" in watching(NEW, allocationMode="All").message
