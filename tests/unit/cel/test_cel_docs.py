"""The page on CEL is true: its commands work, idioms fit the budget, refused expressions exceed it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from harness.manual.transcripts import Command, File, difference, steps

from kubernetes_cel import from_json
from sharing_affinity.affinity import extraction
from sharing_affinity.api import names

TEXT = (Path(__file__).parents[3] / "docs/tasks/cel.md").read_text()
#: tests/e2e/test_driver_pages.py runs the other part.
ON_FILES, _ = TEXT.split("\n## Change extractors while pods run\n")
ENVIRONMENT = extraction.environment()
IDIOMS = re.findall(r"```cel\n(.*?)```", TEXT, re.S)
REFUSED = [
    line.split("|")[1:4]
    for line in TEXT.split("### What admission refuses")[1].split("\n## ")[0].splitlines()
    if line.startswith("| `")
]


def expressions(cell: str) -> list[str]:
    """The expressions in a cell of a table, without the mention of single functions and operators."""
    return [code for code in re.findall(r"`([^`]+)`", cell) if code[0] != "." and "..." not in code]


@pytest.mark.parametrize("block", IDIOMS)
def test_idioms_fit_the_budget(block: str) -> None:
    assert ENVIRONMENT.compile(block, "string").estimate.max <= names.POOL_COST_BUDGET


@pytest.mark.parametrize("row", REFUSED, ids=lambda row: row[0].strip())
def test_refused_expressions_and_their_replacements(row: list[str]) -> None:
    refused, _, instead = row
    assert expressions(refused)
    for expression in expressions(refused):
        assert ENVIRONMENT.compile(expression).estimate.max > names.POOL_COST_BUDGET, expression
    for expression in expressions(instead):
        assert ENVIRONMENT.compile(expression).estimate.max <= names.POOL_COST_BUDGET, expression


def test_optional_numbers_and_booleans_give_their_values() -> None:
    configs = [{}, {"vlan": 0, "link": {"trust": False}}, {"vlan": 7, "link": {"trust": True}}]
    programs = [ENVIRONMENT.compile(block, "string") for block in IDIOMS if "hasValue()" in block]
    values = [[program.evaluate({"parameters": from_json(one)}) for one in configs] for program in programs]
    assert values == [
        ["", "0", "7"],
        ["", "false", "true"],
    ]  # a value in place of "" would override the class


def test_the_commands_print_what_the_page_shows(cli, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    for step in steps(ON_FILES):
        if isinstance(step, File):
            Path(step.name).write_text(step.text)
        else:
            assert isinstance(step, Command)
            code, out, err = cli.run(*step.argv[1:])
            assert (code, difference(step.expected, out + err)) == (0, ""), out + err


def test_there_is_something_to_test() -> None:
    assert len(IDIOMS) >= 6
    assert len(REFUSED) >= 8
