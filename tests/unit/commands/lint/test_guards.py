"""``lint`` suggests a guard without failing, and accepts its own suggestion."""

import pytest
import yaml
from harness.builders import objects as o


@pytest.fixture
def warnings(cli):
    def lint(expression):
        extractors = [{"name": "key", "expression": expression}]
        pools = (raw for node in "ab" for raw in o.equipped(node, extractors=extractors))
        code, _, err = cli.run("lint", cli.file(*pools))
        assert code == 0
        return err.splitlines()[:-1]

    return lint


@pytest.mark.parametrize(
    ("expression", "guarded"),
    [
        ("parameters.subnet", 'parameters.?subnet.orValue(null) == null ? "" : string(parameters.subnet)'),
        ("object.a.b", 'parameters.?a.?b.orValue(null) == null ? "" : string(parameters.a.b)'),
        ("string(parameters.vlan)", 'parameters.?vlan.orValue(null) == null ? "" : string(parameters.vlan)'),
        ('parameters["a-b"]', 'parameters[?"a-b"].hasValue() ? parameters["a-b"] : ""'),
        ("parameters.a + 'x'", "parameters.?a.hasValue() ? parameters.a + 'x' : \"\""),
    ],
)
def test_lint_suggests_a_presence_check_for_an_extractor_that_fails_on_a_missing_field(
    warnings, expression, guarded
):
    (warning,) = warnings(expression)
    assert yaml.safe_load(warning.partition("; write ")[2]) == guarded
    assert warnings(guarded) == []


def test_lint_advises_a_presence_check_without_rewriting_an_expression_with_branches(warnings):
    expression = 'object.kind == "K" ? object.id : "other"'
    (warning,) = warnings(expression)
    assert warning.endswith('read the field only if parameters.?id.hasValue(), and return "" otherwise')
    assert warnings(expression.replace("object.id", '(parameters.?id.hasValue() ? object.id : "")')) == []


def test_lint_suggests_a_fix_for_a_preferred_key_that_fails_on_a_missing_field(cli):
    driver = o.affinity_driver([{"name": "key", "expression": "parameters.on", "preferred": True}])
    assert 'replace the expression with `field: "on"`' in cli.run("lint", cli.file(driver))[2]
