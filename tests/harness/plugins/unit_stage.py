"""A pytest plugin that keeps the stage `unit` short.

Its tests with hypothesis try few examples, and the stage `long` repeats them with hypothesis' default. For
other tests, `sizes` divides the cases. Thousands of engines compile the same few expressions, so they share
the programs, which cannot change. Tests of CEL itself, and of memory, compile their own.
"""

import re
from pathlib import Path
from unittest import mock

import hypothesis
import pytest

from harness.plugins.policy import FOLDERS
from harness.plugins.stages import stage_of
from kubernetes_cel import Environment
from tools.long_groups import GROUPS

FEW_EXAMPLES = 20
OTHER_STAGES = {Path(__file__).parents[2] / name for name in FOLDERS}
OWN_PROGRAMS = re.compile(r"cel|memory|month")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.stages == "unit":
        hypothesis.settings.register_profile("few", hypothesis.settings(), max_examples=FEW_EXAMPLES)
        hypothesis.settings.load_profile("few")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    return True if config.option.stages == "unit" and collection_path in OTHER_STAGES else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if {"long", *GROUPS}.intersection(config.option.stages.split(",")):
        for item in items:
            if hypothesis.is_hypothesis_test(getattr(item, "obj", None)) and stage_of(item) == "unit":
                item.add_marker("long")


@pytest.fixture(scope="session")
def compile_once():
    """Return a replacement for the method of that name. Its variables tell our environments apart."""
    compile_, programs = Environment._compile_once, {}

    def shared(environment, text, output):
        key = (*environment._declarations.variables, text, output)
        if key not in programs:
            programs[key] = compile_(environment, text, output)
        return programs[key]

    return shared


@pytest.fixture(autouse=True)
def shared_programs(request, compile_once):
    if stage_of(request.node) != "unit" or OWN_PROGRAMS.search(request.node.nodeid):
        yield
        return
    with mock.patch.object(Environment, "_compile_once", compile_once):
        yield
