"""Node groups in the files of offline commands."""

import pytest
from harness.builders.placeholders import node_group
from harness.cli.commands import Cli


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


@pytest.mark.parametrize("command", ["simulate", "locks", "lint"])
def test_a_valid_group_is_read_without_a_warning(cli, command):
    code, _, errors = cli.run(command, "-f", cli.file(node_group()))
    assert (code, "warning" in errors) == (0, False)


def test_all_mistakes_are_named_with_their_lines(cli):
    group = node_group(nodeSelector={"pool": "a b"}, maxNodes=-1)
    code, _, errors = cli.run("simulate", "-f", cli.file(group))
    assert code == 2
    first, second = errors.splitlines()
    assert "objects.yaml:10" in first
    assert "must be a label value" in first
    assert "objects.yaml:11" in second
    assert "must be at least 0" in second


def test_a_misspelt_field_gets_a_warning(cli):
    code, _, errors = cli.run("simulate", "-f", cli.file(node_group(toleration=[])))
    assert code == 0
    assert 'did you mean "tolerations"?' in errors


def test_lint_finds_a_wrong_version(cli):
    group = {**node_group(), "apiVersion": "karpenter.sh/v1"}
    (finding,) = cli.answer("lint", "-f", cli.file(group), code=1)["findings"]
    assert (finding["path"], finding["rule"]) == ("apiVersion", "schema")
