"""An extractor of a SharingAffinityDriver that names a field in place of an expression."""

import json

import pytest
import yaml
from harness.builders import objects as o
from harness.cli.commands import Cli
from harness.cli.extractors import parse_list
from harness.engine.warm import Warm

from sharing_affinity.affinity.extraction import CelEvaluator, Extracted, SliceError, Unsatisfied, extract
from sharing_affinity.api import BadObject, DeviceConfig, names, parse_affinity_driver, parse_metadata_slice
from sharing_affinity.api.sharing.config_fields import plain_field
from sharing_affinity.simulator.files.errors import InputError

DEEPEST = ".".join(["a-" * 31 + "a"] * 16)
EQUAL = [
    'parameters.?subnetID.orValue("")',
    "has(object.subnetID) ? object.subnetID : ''",
    'parameters.?subnetID.hasValue()\n ? string(parameters.subnetID) : ""',
    "parameters.subnetID",
]


def driver(*entries, **spec):
    return {
        "apiVersion": names.API_VERSION,
        "kind": names.DRIVER_KIND,
        "metadata": {"name": o.DRIVER, "uid": "driver"},
        "spec": {"sharingAffinity": [{"name": "subnet", **entry} for entry in entries], **spec},
    }


def read(field, parameters, **entry):
    extractors = parse_affinity_driver(driver({"field": field, **entry})).extractors
    return extract(
        extractors, [DeviceConfig("FromClaim", (), o.DRIVER, json.dumps(parameters))], CelEvaluator()
    )


def nested(field, value):
    for name in reversed(field.split(".")):
        value = {name: value}
    return value


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


@pytest.mark.parametrize("field", ["mhz", "tuner.mhz", "vlan-id", "in.true.5g", "a/b", "namespace", DEEPEST])
def test_strings_numbers_and_booleans_become_the_key(field):
    values = [("a", "a"), (1090, "1090"), (1090.0, "1090"), (433.92, "433.92"), (0, "0"), (False, "false")]
    for value, key in values:
        assert read(field, nested(field, value)) == Extracted((("subnet", key),))
    (extractor,) = parse_affinity_driver(driver({"field": field})).extractors
    assert 8 * CelEvaluator().estimate(extractor.expression) < names.POOL_COST_BUDGET


@pytest.mark.parametrize("tuner", [None, {}, {"mhz": None}, {"mhz": ""}, "text", 7])
@pytest.mark.parametrize("field", ["tuner.mhz", "tuner.m-hz"])
def test_a_field_without_a_value_is_no_error(field, tuner):
    assert read(field, {}) == read(field, {"tuner": tuner}) == Unsatisfied(("subnet",))
    assert read(field, {"tuner": tuner}, default="1") == Extracted((("subnet", "1"),))


@pytest.mark.parametrize("tuner", [{"mhz": {"a": 1}}, {"mhz": [1]}, {"mhz": {}}, [{"mhz": 1}]])
def test_an_object_or_a_list_is_an_error_without_the_words_of_cel(tuner):
    found = read("tuner.mhz", {"tuner": tuner})
    assert isinstance(found, SliceError)
    assert found.problem == 'field "tuner.mhz" must be a string, a number or a boolean, and in no list'


@pytest.mark.parametrize(
    ("entry", "said"),
    [
        ({}, "exactly one of field, expression and podLabel"),
        ({"field": "a", "expression": '"a"'}, "exactly one of field, expression and podLabel"),
        *(
            ({"field": f}, "such as network.vlan")
            for f in (".a", "a..b", "a[0]", 'a"', "a\n", f"{DEEPEST}.a")
        ),
    ],
)
def test_the_schema_and_the_operator_refuse_the_same(cli, entry, said):
    with pytest.raises(BadObject, match=said):
        parse_affinity_driver(driver(entry))
    code, out, _ = cli.run("lint", "-f", cli.file(driver(entry)))
    assert (code, out.count(said)) == (1, 1)
    with pytest.raises(InputError, match=r"network\.vlan|one of field, expression and podLabel"):
        parse_list(yaml.dump(driver(entry)["spec"]))


def test_a_slice_has_no_field():
    raw = o.metadata_slice()
    raw["spec"]["sharingAffinity"] = [{"name": "subnet", "field": "subnet"}]
    with pytest.raises(BadObject, match="expression"):
        parse_metadata_slice(raw)


def test_a_field_is_written_back_as_a_field():
    raw = driver({"kind": "NICConfig", "field": "a.b", "default": "0"})
    extractors = parse_affinity_driver(raw).extractors
    assert [extractor.as_json() for extractor in extractors] == raw["spec"]["sharingAffinity"]
    assert parse_list(yaml.dump(raw["spec"])) == extractors


def test_expand_changes_only_the_fields(cli):
    node, entries = o.node("a"), ({"field": "vlan", "default": "1e3"}, {"name": "mode", "expression": '"a"'})
    stored = {**driver(*entries, shareWithin="Namespace"), "status": {"pools": 1}}
    stored["metadata"]["resourceVersion"] = "7"
    path = cli.folder / "objects.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [node, stored]}))
    code, out, _ = cli.run("extractors", "expand", "-f", str(path))
    expression = 'parameters.?vlan.orValue(null) == null ? "" : string(parameters.vlan)'
    wanted = driver({"default": "1e3", "expression": expression}, entries[1], shareWithin="Namespace")
    assert (code, list(yaml.safe_load_all(out))) == (0, [node, wanted])
    assert "default: '1e3'" in out  # without the quotes, kubectl reads a number
    code, out, err = cli.run("extractors", "expand", "-f", cli.file(driver({"field": "a[0]"})))
    assert (code, out) == (2, "")
    assert "objects.yaml:9" in err


def test_the_native_feature_needs_the_expression(cli):
    code, out, _ = cli.run("lint", "--target=native", "-f", cli.file(driver({"field": "vlan"})))
    assert code == 1
    assert "extractors expand" in out


@pytest.mark.parametrize(
    "expression",
    ['parameters.?a.orValue("x")', 'parameters.?a.orValue(" ")', "parameters.a.lowerAscii()", '"a"', "("],
)
def test_an_expression_that_does_more_is_no_plain_field(expression):
    assert plain_field(expression) == ""


class Adopted(Warm):
    def publish(self, node):
        self.show(self.device_slice(node))


@pytest.mark.parametrize("expression", EQUAL)
def test_a_change_to_the_field_and_back_keeps_locks_and_last_settings(expression):
    world = Adopted(1, each=3)
    world.show(driver({"expression": expression}, keepsSetting=True))
    devices = [world.start(subnet) for subnet in "abc"]
    world.end(*devices[1:])
    before = world.locks(), world.last()
    assert len(before[1]) == 2
    for entry in ({"field": "subnetID"}, {"expression": expression}, {"field": "subnetID"}):
        views = world.views()
        world.show(driver(entry, keepsSetting=True))
        assert (world.locks(), world.last()) == before
        world.restart(views)
        assert (world.locks(), world.last()) == before
    assert [world.start(subnet) for subnet in "ca"] == [devices[2], devices[0]]
