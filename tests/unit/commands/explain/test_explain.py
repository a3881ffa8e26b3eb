"""`explain` has an answer for every pending pod: the problem, the object, and who can act."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.builders import objects as o
from harness.cli.commands import Cli

Json = dict[str, Any]
EXAMPLE = Path(__file__).parents[4] / "examples/nic-subnet.yaml"


def without(*kinds: str) -> Callable[[list[Json]], list[Json]]:
    return lambda objects: [raw for raw in objects if raw["kind"] not in kinds]


def ahead(objects: list[Json]) -> list[Json]:
    """The driver has published the next generation of its extractors, and not yet of its devices."""
    for raw in objects:
        if raw["kind"] == "SharingAffinitySlice":
            raw["spec"]["pool"]["generation"] += 1
    return objects


def pods(**spec: Any) -> Callable[[list[Json]], list[Json]]:
    def change(objects: list[Json]) -> list[Json]:
        for raw in objects:
            if raw["kind"] == "Pod":
                raw["spec"].update(spec)
        return objects

    return change


@pytest.mark.parametrize(
    ("change", "cause", "actor", "names"),
    [
        (without("ResourceSlice"), "NO_DEVICES", "driver", "driver nic.example.com publishes no devices"),
        (ahead, "NO_DEVICES", "driver", "no ResourceSlice of generation 2 yet"),
        (
            without("ResourceSlice", "SharingAffinitySlice"),
            "NOTHING_PUBLISHED",
            "driver",
            "no driver publishes a device that matches request device",
        ),
        (without("DeviceClass"), "MISSING_CLASS", "pod owner", "DeviceClass shared-nic does not exist"),
        (without("ResourceClaimTemplate"), "NOT_GENERATED", "pod owner", "ResourceClaimTemplate subnet-x"),
        (pods(schedulerName="other"), "OTHER_SCHEDULER", "cluster administrator", "scheduler other"),
        (pods(schedulingGates=[{"name": "example.com/gate"}]), "GATED", "pod owner", "example.com/gate"),
        (
            pods(resourceClaims=[], containers=[{"name": "main", "image": "app"}]),
            "WITHOUT_CLAIMS",
            "pod owner",
            "no resource claims",
        ),
    ],
)
def test_explain_names_cause_actor_and_advice_for_every_pending_pod(
    cli: Cli, change: Callable[[list[Json]], list[Json]], cause: str, actor: str, names: str
) -> None:
    objects = [raw for raw in yaml.safe_load_all(EXAMPLE.read_text()) if raw]
    changed = change(objects)
    lacking = {"ResourceSlice", "DeviceClass"} - {raw["kind"] for raw in changed}
    warning = f"the files have no {min(lacking)}" if lacking else ""
    content = cli.answer("explain", "pod", "x-1", "-f", cli.file(*changed), code=1, warning=warning)

    assert (content["node"], content["finding"]["cause"], content["finding"]["actor"]) == (None, cause, actor)
    assert names in content["finding"]["reason"]
    assert content["finding"]["advice"]


def test_explain_says_that_a_pod_cannot_run_on_the_node_of_its_shared_claim(cli: Cli) -> None:
    """Another pod of the claim was allocated first."""
    claim = o.allocated(o.claim("shared", "A"), "eth1")
    pod = o.pod("second", ["shared"], nodeSelector={"zone": "other"})
    objects = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice(), claim, pod]
    content = cli.answer("explain", "pod", "second", "-f", cli.file(*objects), code=1)

    assert content["node"] is None
    assert "allocated on node node-a, where it cannot run" in content["message"]


HELD = o.allocated(o.claim("p", "A"), "eth1")
BOUND: Json = {"nodeName": "node-a", "status": {"conditions": [{"type": "PodScheduled", "status": "True"}]}}


def refused(claim: Json, message: str) -> Json:
    """The claim as a driver leaves it that does not prepare its device."""
    ready = {"type": "Ready", "status": "False", "reason": "Incompatible", "message": message}
    entry = {"driver": o.DRIVER, "pool": "node-a", "device": "eth1", "conditions": [ready]}
    return {**claim, "status": {**claim["status"], "devices": [entry]}}


def config(**fields: Any) -> Json:
    return o.claim("p", configs=[o.config(fields)])


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([config(kind="NicConfig", subnetID="A")], ['"kind" is "NicConfig", not', 'not "NICConfig"']),
        ([config(kind="NICConfig", subnetID="")], ['field "subnetID" is empty']),
        ([config(kind="NICConfig", subnetID=7)], ["is not a string", "in quotes", "(pod owner)"]),
        ([o.claim("p", "A", requests=[o.request(count=5)])], ["asks for 5 devices, and 2 match"]),
        ([o.claim("p", "A", requests=[o.request(slots="17")])], ["than a device has", "ask for less"]),
        (
            [o.metadata_slice(count=3), o.claim("p", "A", requests=[o.request(allocationMode="All")])],
            ["asks for all devices, but pool node-a is not usable (2 of 3", "(driver)"],
        ),
        ([o.claim("p", "A", requests=[o.request(device_class="shared-nics")])], ['mean "shared-nic"?']),
        ([o.claim("p1", "A")], ["claim p does not exist", 'did you mean "p1"?']),
        ([o.claim("p", "A"), o.pod("p", nodeSelector={"zone": "b"})], ["didn't match Pod's node affinity"]),
        ([o.claim("p", "A"), o.pod("p", **BOUND)], ["Allocatable on node node-a"]),
        ([HELD, o.pod("p", **BOUND)], ["on node node-a", "if it does not start"]),
        ([refused(HELD, "set up for another subnet"), o.pod("p", **BOUND)], ["set up for another subnet"]),
    ],
)
def test_explain_names_the_mistake_in_a_claim(cli: Cli, objects: list[Json], expected: list[str]) -> None:
    every = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice(), o.pod("p"), *objects]
    out = cli.run("explain", "pod", "p", "-f", cli.file(*every))[1]

    assert [text for text in expected if text not in out] == [], out
    assert "not extracted yet" not in out


@pytest.mark.parametrize("others", [[], [{"name": "held", "resourceClaimName": "p"}]])
def test_explain_names_the_missing_template_of_a_bound_pod(cli, others):
    entries = [*others, {"name": "nic", "resourceClaimTemplateName": "absent"}]
    pod = o.pod("p", resourceClaims=entries, **BOUND)
    file = cli.file(*o.equipped("node-a"), o.device_class(), HELD, pod)
    content = cli.answer("explain", "pod", "p", "-f", file, code=1)

    assert (content["node"], content["message"]) == (None, "ResourceClaimTemplate absent does not exist")


def test_explain_blames_a_disabled_feature_gate_on_the_administrator_not_the_driver(cli: Cli) -> None:
    raws = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice(), o.claim("p", "A"), o.pod("p")]
    gates = ("--feature-gates", "DRASharingAffinity=false")
    out = cli.run("explain", "pod", "p", "-f", cli.file(*raws), *gates)[1]

    assert "turn the feature gate on in the operator (cluster administrator)" in out
    assert "(driver)" not in out


def test_a_key_that_a_later_config_hides_is_explained(cli):
    extractors = [o.SUBNET, {**o.PKEY, "default": "0x7fff"}]
    claim = o.claim("web", configs=[o.config(o.nic("A")), o.config(o.nic())])
    driver = o.affinity_driver(extractors, configPrecedence="Last")
    file = cli.file(o.node(), o.device_class(), driver, o.device_slice(), claim, o.pod("web"))
    assert "only the last config of a kind counts" in cli.run("explain", "pod", "web", "-f", file)[1]
    assert '"default": "0x7fff"' in json.dumps(cli.answer("explain", "pod", "web", "-f", file, code=1))
