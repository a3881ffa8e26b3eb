"""The expression that a refusal for cost advises is admitted, and gives the values of the refused one."""

import pytest
import yaml
from harness.builders import objects as o
from harness.engine.worlds import World

from kubernetes_cel import from_json
from sharing_affinity.affinity import extraction
from sharing_affinity.affinity.cost_advice import cost_advice
from sharing_affinity.api import names
from sharing_affinity.engine.reports.lock_table import driver_statuses, lock_table

ENVIRONMENT = extraction.environment()
CONFIGS = [
    {},
    {"link": {}},
    {"link": None},
    {"vlan": 0, "trust": False, "link": {"vlan": 0}, "a": "", "ports": [{}]},
    {"vlan": 7, "trust": True, "link": {"vlan": 7.5}, "a": "X", "b": "y", "ports": [{"mtu": 9000}]},
]


def estimate(expression):
    return ENVIRONMENT.compile(expression, "string").estimate.max


def values(expression):
    program = ENVIRONMENT.compile(expression, "string")
    return [program.run(dict.fromkeys(extraction.VARIABLES, from_json(one))).value for one in CONFIGS]


@pytest.mark.parametrize(
    "refused",
    [
        "string(parameters.?vlan.orValue(0))",
        "string(parameters.?link.?vlan.orValue(1))",
        "string(parameters.?sharing.?spacePartitioningConfig.?partitionCount.orValue(1))",
        "string( object.link.?vlan.orValue( -1 ) )",
        "string(parameters.?trust.orValue(false))",
        'string(parameters.?vlan.orValue(""))',
        "string(parameters.ports[0].?mtu.orValue(1500))",
        "parameters.?a.orValue('Z').lowerAscii()",
        'parameters.?a.orValue("")\n  + "/" + parameters.?b.orValue("none")',
        'parameters.?trust.orValue(false) ? "vlan-" + string(parameters.?vlan.orValue(0)) : ""',
    ],
)
def test_the_advised_expression_is_admitted_and_equivalent(refused):
    advised = yaml.safe_load(cost_advice("parameters.subnet", refused).partition("so write: ")[2])

    assert estimate(advised) <= names.POOL_COST_BUDGET < estimate(refused)
    assert values(advised) == values(refused)
    assert any(values(advised))
    assert "\n" not in advised


@pytest.mark.parametrize(
    "refused",
    [
        'parameters.?vlan.optMap(v, string(v)).orValue("")',
        "string(parameters.?vlan.orValue(parameters.?link.?vlan.orValue(0)))",
        " + ".join(["string(parameters.?vlan.orValue(0))"] * 20),
    ],
    ids=["optMap", "nested", "long"],
)
def test_other_optional_fields_get_an_example_that_is_admitted(refused):
    example = yaml.safe_load(cost_advice(refused).partition(" as in ")[2])

    assert estimate(example) <= names.POOL_COST_BUDGET < estimate(refused)


def test_no_advice_silently_puts_a_default_into_the_expression():
    assert "overrides the DeviceClass" in cost_advice("string(parameters.?vlan.orValue(0))")
    assert "DeviceClass" not in cost_advice('string(parameters.?vlan.orValue(""))')
    example = cost_advice('parameters.?vlan.optMap(v, string(v)).orValue("")').partition(" as in ")[2]
    assert values(yaml.safe_load(example))[0] == ""


def test_other_causes_are_left_to_the_manual():
    assert cost_advice("parameters.list.sort()[0]") == "docs/tasks/cel.md says what to write instead"
    harmless = 'parameters.?a.orValue("") == "x" ? parameters.list.sort()[0] : ""'
    assert "so write" not in cost_advice(harmless)


@pytest.mark.parametrize(
    ("expressions", "said"),
    [
        (["string(parameters.?a.?b.orValue(0))"] * 2, "the estimated cost has no bound"),
        (["parameters.list.map(x, x.id)[0]"] * 8, "the estimated cost is 1065064"),
    ],
)
def test_what_doctor_prints_has_a_number_only_for_a_bounded_cost(expressions, said):
    extractors = [{"name": f"key{i}", "expression": text} for i, text in enumerate(expressions)]
    devices = o.device_slice([o.device(fence=False)])
    w = World(o.node(), o.affinity_driver(extractors), o.fence_rule(), devices)

    (pool,), (driver,) = lock_table(w.engine.state), driver_statuses(w.engine.state, w.now)
    assert said in pool.message
    assert said in driver.accepted_message


def test_lint_accepts_what_it_advises(cli):
    def lint(expression, code):
        driver = {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinityDriver",
            "metadata": {"name": "nic.example.com"},
            "spec": {"sharingAffinity": [{"name": "vlan", "expression": expression}]},
        }
        return cli.answer("lint", "-f", cli.file(driver), code=code)["findings"]

    (finding,) = lint("string(parameters.?link.?vlan.orValue(1))", 1)
    assert lint(yaml.safe_load(finding["message"].partition("so write: ")[2]), 0) == []
