"""`preflight -f`: the workloads that would wait after a DeviceClass has changed."""

import pytest
import yaml
from harness.builders import objects as o
from harness.control_plane import extended as x

from sharing_affinity.api import fence_of
from sharing_affinity.api.sharing.extended_resources import Shape
from sharing_affinity.commands.preflight import adoption
from sharing_affinity.engine import Options
from sharing_affinity.process.command_errors import CommandError

SUBNET = {"name": "subnet", "expression": 'parameters.?subnetID.orValue("")'}
DRIVER = o.affinity_driver([SUBNET])
CHANGE = f"after the change of DeviceClass {o.CLASS}, "
OLD_LOCKS = f"{CHANGE}a new pod in its place would find no device, because running pods keep their locks"
BOUND = {"phase": "Running", "conditions": [{"type": "PodScheduled", "status": "True"}]}


def device_class(subnet="v1", only=None, **more):
    selectors = {"selectors": [o.cel(f'device.attributes["{o.DRIVER}"].id in {only}')]} if only else {}
    parameters = [o.nic(subnet, **more)] if subnet or more else []
    made = o.device_class(config=parameters, extendedResourceName="example.com/nic", **selectors)
    made["metadata"]["labels"] = x.CONVERT
    return made


def cluster(devices, driver="self-tainting"):
    tainted = driver == "self-tainting"
    listed = [o.device(f"eth{n}", "2", fence=tainted, attributes={"id": {"int": n}}) for n in range(devices)]
    fence = {
        "self-tainting": [o.metadata_slice([SUBNET])],
        "adopted": [DRIVER, fence_of(o.DRIVER, DRIVER["metadata"]["uid"])],
        "in the file": [],
    }[driver]
    return [o.node(), device_class(), o.device_slice(listed), *fence]


def replicas(*devices, app="web", source="template", subnet=None):
    """Pods of a StatefulSet that run with v1 on the devices with these numbers."""
    template = {"template": app, "converted": Shape(o.CLASS, (1,)).name, "claim": ""}[source]
    spec = o.claim(app, subnet)["spec"]
    made = {"kind": "ResourceClaimTemplate", "metadata": o.meta(app, "default"), "spec": {"spec": spec}}
    found = [made] if source == "template" else []
    for number, device in enumerate(devices):
        name = f"{app}-{number}"
        pod = o.pod(name, nodeName="node-a", status=BOUND)
        owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": app, "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
        if template:
            pod["spec"]["resourceClaims"] = [{"name": "nic", "resourceClaimTemplateName": template}]
            pod["status"]["resourceClaimStatuses"] = [{"name": "nic", "resourceClaimName": name}]
        found += [pod, o.allocated(o.claim(name, subnet), f"eth{device}", subnet="v1")]
    return found


def wrong(live, *files):
    drivers = tuple(raw["metadata"]["name"] for raw in files if raw["kind"] == DRIVER["kind"])
    found = list(adoption.findings(live, adoption.Proposal(drivers, files), Options(), "default"))
    assert found
    return [f"{one.found} => {one.remedy}" for one in found if one.verdict != "ok"]


@pytest.mark.parametrize("source", ["template", "claim", "converted"])
@pytest.mark.parametrize("driver", ["self-tainting", "adopted", "in the file"])
def test_changed_class_config_is_reported_unless_a_clean_device_exists(driver, source):
    pods, more = replicas(0, 0, source=source), [DRIVER] if driver == "in the file" else []
    (found,) = wrong([*cluster(1, driver), *pods], device_class("v2"), *more)
    assert found.startswith(f"StatefulSet default/web (pods web-0, web-1): {OLD_LOCKS} => add clean devices")
    assert wrong([*cluster(2, driver), *pods], device_class("v2"), *more) == []
    assert wrong([*cluster(1, driver), *pods], device_class("v1"), *more) == []


@pytest.mark.parametrize(("clean", "ok"), [(1, False), (2, True)])
def test_class_change_needs_enough_clean_devices_for_any_replacement_order(clean, ok):
    assert (wrong([*cluster(3 + clean), *replicas(0, 0, 1, 1, 2, 2)], device_class("v2")) == []) == ok


def test_class_change_lists_each_workload_on_an_affected_device():
    found = wrong([*cluster(1), *replicas(0, app="a"), *replicas(0, app="b")], device_class("v2"))
    assert [one.partition(" (")[0] for one in found] == ["StatefulSet default/a", "StatefulSet default/b"]


@pytest.mark.parametrize(
    ("pods", "proposed"),
    [
        (replicas(0), device_class("v2")),
        (replicas(0, 0), device_class("v1", mtu=9000)),
        (replicas(0, 0, subnet="v1"), device_class("v2")),
        (replicas(0, 0), device_class(only=[0])),
        ([o.claim("huge", requests=[o.request(slots="99")]), o.pod("huge")], device_class("v2")),
    ],
    ids=["only holder", "no key", "the claim wins", "same devices", "waits anyway"],
)
def test_harmless_class_change_is_not_reported(pods, proposed):
    assert wrong([*cluster(1), *pods], proposed) == []


@pytest.mark.parametrize("driver", ["self-tainting", "adopted"])
def test_changed_class_selectors_are_reported_when_the_selected_devices_lack_room(driver):
    live = [*cluster(3, driver), *replicas(0, 0, 1)]
    (found,) = wrong(live, device_class(only=[1]))
    assert found.startswith("StatefulSet default/web (pods web-1)")
    assert f"{CHANGE}a new pod in its place would find no room" in found
    assert wrong(live, device_class(only=[1, 2])) == []


@pytest.mark.parametrize(
    ("proposed", "remedy"),
    [
        (device_class(only=[7]), "correct the selectors"),
        (
            device_class(None),
            "if the claim has the setting, correct the extractor's apiGroup, kind or field; "
            "otherwise give the extractor a default",
        ),
    ],
    ids=["no device", "no key"],
)
def test_class_change_that_breaks_all_claims_is_listed_with_all_workloads_of_the_class(proposed, remedy):
    found = wrong([*cluster(2), *replicas(0), *replicas(app="idle")], proposed)
    assert [" ".join(one.split()[:2]).rstrip(":") for one in found] == [
        f"DeviceClass {o.CLASS}",
        "StatefulSet default/web",
        "template default/idle",
    ]
    assert all(CHANGE in one and f"=> {remedy}" in one for one in found)


def test_class_change_counts_a_claim_of_several_pods_only_once():
    pods = [o.pod(name, ["web-0"], nodeName="node-a", status=BOUND) for name in "abc"]
    assert wrong([*cluster(1), *replicas(0, source="claim"), *pods], device_class("v2")) == []


def test_preflight_rejects_a_file_without_a_device_class_or_a_driver(tmp_path):
    file = tmp_path / "objects.yaml"
    file.write_text(yaml.safe_dump(o.device_class()))
    assert adoption.read([str(file)]).drivers == ()
    file.write_text(yaml.safe_dump(o.node()))
    with pytest.raises(CommandError, match="no SharingAffinityDriver"):
        adoption.read([str(file)])
