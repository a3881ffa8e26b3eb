"""`simulate` and `lint` name what the API server refuses, and say how to correct it.

tests/integration/cli/test_refusals.py compares them with a real server.
"""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.builders import damage
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import read
from tools import kubernetes_fields

ROOT = Path(__file__).parents[4]
POD, DEVICES = "spec.template.spec", "spec.spec.devices"
TEMPLATE = "ResourceClaimTemplate"


def at(raw, path):
    for step in filter(None, path.replace("[", ".").replace("]", "").split(".")):
        raw = raw[int(step)] if step.isdigit() else raw[step]
    return raw


def objects(kind="Deployment"):
    """An object of this kind, and then all else that a simulation needs."""
    found = json.loads(json.dumps(damage.manifests()))
    kinds = dict.fromkeys((kind, "DeviceClass", "ResourceClaim", TEMPLATE, "Deployment"))
    return [*(found[one] for one in kinds), *damage.surroundings()]


def check(cli, raws, *flags):
    """The exit code for CI, and the warnings."""
    return cli.run("simulate", "--fail-on-pending", "-f", cli.file(*raws), *flags)[::2]


def findings(cli, *raws):
    code, out, _ = cli.run("lint", "-o", "json", "-f", cli.file(*raws))
    found = {one["path"]: one["message"] for one in json.loads(out)["findings"]}
    assert code == bool(found)
    return found


def test_the_table_of_fields_is_up_to_date():
    assert kubernetes_fields.TARGET.read_text() == kubernetes_fields.render()


def test_correct_manifests_pass(cli):
    assert check(cli, objects()) == (0, "")
    assert findings(cli, *damage.manifests().values()) == {}


def examples():
    """The objects of the examples, and those of the manual."""
    yield from ((path.name, path.read_text()) for path in sorted(ROOT.glob("examples/*.yaml")))
    for page in (ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))):
        blocks = (
            block.partition("\n")[2].partition("```")[0] for block in page.read_text().split("```yaml")[1:]
        )
        whole = (b for b in blocks if b.startswith("apiVersion") and "Kustomization" not in b)
        yield from ((page.name, block) for block in whole if "..." not in block)


@pytest.mark.parametrize("text", [pytest.param(text, id=name) for name, text in examples()])
def test_the_examples_are_not_refused(cli, text):
    (file := cli.folder / "example.yaml").write_text(text)
    _, out, err = cli.run("lint", "-f", str(file))
    assert "[schema]" not in out
    assert "warning" not in err
    assert offline.build(read([str(file)]), Options()).failed == []


@pytest.mark.parametrize(
    ("kind", "field", "home", "place"),
    [
        ("Deployment", "resourceClaims", POD, "spec"),
        ("Deployment", "resourceClaims", POD, ""),
        ("Deployment", "resourceClaims", POD, f"{POD}.containers[0]"),
        ("Deployment", "claims", f"{POD}.containers[0].resources", f"{POD}.containers[0]"),
        ("Deployment", "nodeSelector", POD, "spec.template"),
        ("Deployment", "replicas", "spec", POD),
        ("Pod", "labels", "metadata", ""),
        ("CronJob", "resourceClaims", "spec.jobTemplate.spec.template.spec", "spec.jobTemplate.spec"),
        (TEMPLATE, "config", DEVICES, f"{DEVICES}.requests[0]"),
        (TEMPLATE, "config", DEVICES, f"{DEVICES}.requests[0].exactly"),
        (TEMPLATE, "config", DEVICES, "spec.spec"),
        (TEMPLATE, "parameters", f"{DEVICES}.config[1].opaque", f"{DEVICES}.config[1]"),
        (TEMPLATE, "requests", f"{DEVICES}.config[1]", f"{DEVICES}.config[1].opaque"),
        ("ResourceClaim", "capacity", "spec.devices.requests[0].exactly", "spec.devices.requests[0]"),
        ("DeviceClass", "config", "spec", ""),
    ],
)
def test_a_misplaced_field_is_told_its_place(cli, kind, field, home, place):
    raws = objects(kind)
    at(raws[0], place)[field] = at(raws[0], home).pop(field)
    path, advice = f"{place}.{field}".lstrip("."), f"unknown field; move it to {home}, beside "
    assert findings(cli, raws[0])[path].startswith(advice)
    code, err = check(cli, raws)
    assert (code, f" {path}: {advice}" in err) == (1, True)
    assert "leave it out" not in cli.run("simulate", "-f", cli.file(*raws))[1]


@pytest.mark.parametrize(
    ("kind", "path", "value", "problem"),
    [
        (
            TEMPLATE,
            f"{DEVICES}.config[0].requests",
            ["uplink"],
            '"uplink" is not in spec.spec.devices.requests',
        ),
        (TEMPLATE, f"{DEVICES}.constraints[0].requests", ["spare/frist"], 'did you mean "spare/first"?'),
        (TEMPLATE, f"{DEVICES}.constraints[0].matchAttribute", "speed", "with its domain"),
        (TEMPLATE, f"{DEVICES}.requests[0].exactly.allocationMode", "All", "count: cannot be set"),
        ("DeviceClass", "spec.selectors[0].cel.expression", "device.drivr == 'a'", "does not compile"),
        ("Job", f"{POD}.initContainers[0].resources.claims[0].name", "nics", 'did you mean "nic"?'),
        ("Job", f"{POD}.containers[0].resources.limits", {"gpu": 1}, "unknown resource"),
        ("Job", f"{POD}.containers[0].resources.limits", {"a.io/gpu": 0.5}, "must be a whole number"),
        ("Job", f"{POD}.containers[0].resources.requests", {"a.io/gpu": 1}, "needs a limit"),
        ("Job", "apiVersion", "batch/v1beta1", "must be batch/v1"),
        ("Pod", "spec.resourceClaims[0].name", "my_nic", "is no valid name"),
        ("Pod", "spec.resources", {"claims": [{"name": "nic"}]}, "move it to the resources of a container"),
        ("Pod", "metadata.labels", {"tier": "on line"}, '"on line" is no valid value of a label'),
        ("Pod", "metadata.labels", {"a/b/tier": "online"}, "is no valid key of a label"),
        ("Deployment", "spec.selector.matchLabels", {"app": "db"}, "must select the labels of the template"),
    ],
)
def test_a_wrong_value(cli, kind, path, value, problem):
    raws, (owner, _, field) = objects(kind), path.rpartition(".")
    at(raws[0], owner)[field] = value
    assert problem in "".join(f"{path}: {text}" for path, text in findings(cli, raws[0]).items())
    code, err = check(cli, raws)
    assert (code, problem in err) == (1, True)
    assert f"would be refused or would not work: {kind} " in err


def test_a_refused_object_stops_no_other_work(cli):
    wrong = workload("Deployment", "wrong", "blue", nodeSelector={"disk": "ssd"})
    code, out, _ = cli.run("simulate", "-o", "json", "-f", cli.file(wrong, *objects()))
    assert (code, [(pod["name"][:3], pod["node"]) for pod in json.loads(out)["pods"]]) == (
        0,
        [("web", "node-a")],
    )


def test_a_number_as_the_name_of_a_container_is_bad_input(cli):
    raws = objects()
    at(raws[0], POD)["containers"][0]["name"] = 1
    code, err = check(cli, raws)
    assert (code, f'{POD}.containers[0].name: is a number, not a string; write "1"' in err) == (2, True)


@pytest.mark.parametrize(
    ("volume", "problem"),
    [
        ({"name": 1, "emptyDir": {}}, "name: is a number, not a string"),
        ({"name": "data", "emptyDir": []}, "emptyDir: is a list, not an object"),
        ({"name": "data", "hostPath": {"path": 1}}, "hostPath.path: is a number, not a string"),
    ],
)
def test_a_wrong_type_in_a_volume_is_bad_input(cli: Any, volume: dict[str, Any], problem: str) -> None:
    raws = objects()
    at(raws[0], POD)["volumes"] = [volume]
    code, err = check(cli, raws)
    assert (code, f"{POD}.volumes[0].{problem}" in err) == (2, True)


def test_a_misspelt_kind_fails(cli):
    assert check(cli, [*objects(), {**workload("Job", "j", "blue"), "kind": "job"}])[0] == 1


@pytest.mark.parametrize("kind", ["Pod", "Deployment"])
def test_fields_of_a_newer_kubernetes(cli, kind):
    raws = objects(kind)
    raws[0]["spec"]["quantumState"] = "both"
    code, err = check(cli, raws)
    assert (code, "set --kubernetes-version" in err) == (1, True)
    assert check(cli, raws, "--kubernetes-version", "1.99") == (0, "")
    raws[0]["metadata"]["uid"] = "of-a-dump"
    assert check(cli, raws) == (0, "")


def test_a_dump_keeps_an_object_with_a_field_that_looks_misplaced(cli):
    raws = objects()
    raws[0]["metadata"]["uid"], raws[0]["spec"]["priorityClassName"] = "of-a-dump", "high"
    code, err = check(cli, raws)
    assert (code, f"unknown field; move it to {POD}" in err) == (0, True)


def in_cluster(cli, *applied):
    stored = [
        {**raw, "metadata": o.meta(raw["metadata"]["name"], "default" * (i in (0, 2, 3)))}
        for i, raw in enumerate(objects())
    ]
    return offline.build(read([cli.file(*applied)]), Options(), stored=stored)


def test_a_patch_is_checked_together_with_the_stored_object(cli):
    patch = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}
    assert in_cluster(cli, {**patch, "spec": {"replicas": 2}}).warnings == []
    wrong = {
        "template": {"spec": {"containers": [{"name": "main", "resources": {"claims": [{"name": "x"}]}}]}}
    }
    assert in_cluster(cli, {**patch, "spec": wrong}).failed == ["Deployment default/web"]


@pytest.mark.parametrize("change", damage.ODD, ids=lambda change: change[1])
def test_what_kubectl_applies_passes_and_is_placed(cli, change):
    raws = [damage.with_field(objects()[0], *change), *objects()[1:]]
    assert findings(cli, raws[0]) == {}
    assert check(cli, raws) == (0, "")
    assert in_cluster(cli, raws[0]).failed == []


def test_a_null_in_parameters_reaches_the_extractor(cli):
    key = {"name": "key", "expression": 'has(parameters.vlan) ? "kept" : "removed"'}
    raws = [o.affinity_driver([key]), *adopted(o.DRIVER)[1:]]
    for raw, path in zip(raws[2:5], ("spec", "spec.devices", DEVICES), strict=True):
        for config in at(raw, path)["config"]:
            config["opaque"]["parameters"]["vlan"] = None
    node, _, devices = damage.surroundings()
    assert "key=kept" in cli.run("simulate", "-f", cli.file(*raws[:5], node, devices))[1]


def test_a_change_of_an_immutable_field_fails(cli):
    assert in_cluster(cli, template("blue", o.claim("x", "B")["spec"])).failed == [f"{TEMPLATE} default/blue"]


@pytest.mark.parametrize("kind", ["Pod", "Job"])
@pytest.mark.parametrize("field", ["priorityClassName", "runtimeClassName"])
def test_a_class_that_the_cluster_lacks_fails(cli, kind, field):
    raws = objects(kind)
    at(raws[0], "spec" if kind == "Pod" else POD)[field] = "absent"
    simulation = in_cluster(cli, raws[0])
    assert (len(simulation.failed), simulation.pods) == (1, {})
    assert "Class absent does not exist" in simulation.warnings[0]
    assert check(cli, raws)[0] == 0


def adopted(name):
    """Devices without extractors, and the manifest of a SharingAffinityDriver."""
    driver = {**o.affinity_driver(), "metadata": {"name": name}}
    return [driver, *objects()[:4], o.node(), o.device_slice([o.device(fence=False)])]


def test_a_driver_with_a_wrong_name_fails(cli):
    code, err = check(cli, adopted("net.exmaple.com"))
    assert (code, "would not work: SharingAffinityDriver net.exmaple.com" in err) == (1, True)


def test_a_driver_without_nodes_passes(cli):
    of_class = o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')])
    assert check(cli, [adopted("gpu.example.com")[0], of_class, *objects()])[0] == 0


def test_a_misplaced_field_of_a_driver_fails(cli):
    driver = adopted(o.DRIVER)[0] | {"keepsSetting": True}
    code, err = check(cli, [driver, *objects()])
    assert (code, "keepsSetting: unknown field; move it to spec" in err) == (1, True)


@pytest.mark.parametrize("selectors", [None, [o.cel("true")]], ids=["by driver", "any driver"])
@pytest.mark.parametrize(("kind", "owner"), [(TEMPLATE, DEVICES), ("DeviceClass", "spec")])
@pytest.mark.parametrize("name", ["net.exmaple.com", "mine"])
def test_a_config_for_a_wrong_driver_fails(cli, kind, owner, name, selectors):
    raws = objects(kind)
    at(raws[0], owner)["config"][0]["opaque"]["driver"] = name
    of_class = next(raw for raw in raws if raw["kind"] == "DeviceClass")
    of_class["spec"]["selectors"] = selectors or of_class["spec"]["selectors"]
    problem = f'config has no effect: DeviceClass {o.CLASS} has no device of driver "{name}"'
    code, err = check(cli, raws)
    assert (code, problem in err, o.DRIVER in err) == (1, True, True)
    assert problem in cli.run("lint", "-f", cli.file(*raws))[2]


def test_a_further_config_for_another_vendor_passes(cli):
    raws = objects(TEMPLATE)
    at(raws[0], DEVICES)["config"].append({"opaque": {"driver": "nic.vendor.org", "parameters": {}}})
    assert check(cli, raws) == (0, "")


def test_a_class_for_a_wrong_driver_fails(cli):
    raws = objects("DeviceClass")
    raws[0]["spec"] = {"selectors": [o.cel('device.driver == "net.exmaple.com"')]}
    assert check(cli, raws)[0] == 1


def test_a_container_with_an_unknown_request_fails(cli):
    raws = objects()
    at(raws[0], f"{POD}.containers[0].resources.claims[0]")["request"] = "uplink"
    code, err = check(cli, raws)
    assert (code, f'request "uplink" is not in {TEMPLATE} blue' in err) == (1, True)


@pytest.mark.parametrize("kind", ["Pod", "Job"])
def test_a_pod_that_bypasses_the_scheduler_fails(cli, kind):
    raws = objects(kind)
    at(raws[0], "spec" if kind == "Pod" else POD)["nodeName"] = "node-a"
    code, err = check(cli, raws)
    assert (code, "1 pod(s) would stay pending" in err) == (1, True)


def written(cli, raws, word):
    """A file in which WORD is replaced by text as people type it."""
    (file := cli.folder / "typed.yaml").write_text(yaml.safe_dump_all(raws).replace("WORD", word))
    return str(file)


def keyed(source, where, value):
    key = {"name": "key", source: "subnetID"} | ({"default": value} if where == "default" else {})
    return o.affinity_driver([key], **({} if where == "default" else {"acceptedValues": {"key": [value]}}))


WORDS = {
    "0x7fff": "32767",
    "off": "false",
    "010": "8",
    "1.10": "1.1",
    "1e3": "1000",
    "True": "true",
    "7": "7",
}


@pytest.mark.parametrize("where", ["default", "acceptedValues"])
@pytest.mark.parametrize("word", WORDS)
def test_the_advised_value_equals_that_of_a_claim(cli, where, word):
    for command in ("lint", "simulate"):
        said = cli.run(command, "-f", written(cli, [keyed("field", where, "WORD")], word))
        assert f'; write "{WORDS[word]}"' in said[1] + said[2]
    rest = [o.node(), o.device_class(), o.device_slice([o.device()]), o.claim("a", "WORD"), o.pod("a")]
    rest += [o.claim("b"), o.pod("b")] if where == "default" else []
    file = written(cli, [keyed("field", where, WORDS[word]), *rest], word)
    assert cli.run("simulate", "--fail-on-pending", "-f", file)[::2] == (0, "")


@pytest.mark.parametrize("where", ["default", "acceptedValues"])
@pytest.mark.parametrize("word", ["0x7fff", "off"])
@pytest.mark.parametrize("command", ["lint", "simulate"])
def test_quotes_get_a_warning_unless_the_claims_have_them_too(cli, command, where, word):
    raws = [keyed("field", where, word), o.claim("a", "WORD")]
    assert f'; write "{WORDS[word]}"' in cli.run(command, "-f", written(cli, raws, word))[2]
    assert "warning" not in cli.run(command, "-f", written(cli, raws, f'"{word}"'))[2]


@pytest.mark.parametrize("word", ["1", "true", "off", "010"])
def test_the_value_of_a_label_only_needs_quotes(cli, word):
    pod = damage.manifests()["Pod"] | {"metadata": {"name": "p", "labels": {"tier": "WORD"}}}
    for raw in (keyed("podLabel", "default", "WORD"), keyed("podLabel", "acceptedValues", "WORD"), pod):
        for command in ("lint", "simulate"):
            _, out, err = cli.run(command, "-f", written(cli, [raw], word))
            assert f'; write "{word}"' in out + err


def test_an_accepted_value_that_no_label_can_have(cli):
    _, _, err = cli.run("lint", "-f", cli.file(keyed("podLabel", "acceptedValues", "tier=online")))
    assert 'no pod can have "tier=online"' in err
