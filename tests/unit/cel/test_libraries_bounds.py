"""Library functions on input chosen to hurt: each ends in little memory, in a value or an error."""

import re
from pathlib import Path

import pytest
from harness.upstream.hostile_cel import ENDS, large_object

from kubernetes_cel import CostLimitExceeded, Environment

#: Growth of the process that one expression may cause, in KiB.
MEMORY_KIB = 400_000


@pytest.fixture(scope="module")
def environment() -> Environment:
    return Environment.admission()


@pytest.fixture(scope="module")
def value() -> dict[str, object]:
    return large_object()


def peak_kib() -> int:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[0])


@pytest.mark.parametrize("text", ENDS)
def test_hostile_expressions_end_with_little_memory(
    environment: Environment, value: dict[str, object], text: str
) -> None:
    program = environment.compile(text)
    Path("/proc/self/clear_refs").write_text("5")  # forget the peak of earlier tests
    before = peak_kib()
    outcome = program.run({"object": value})
    assert peak_kib() - before < MEMORY_KIB
    if ENDS[text] is None:
        assert outcome.error is None
    else:
        assert ENDS[text] in str(outcome.error)


def test_a_list_too_large_to_build_costs_what_it_would_have(environment: Environment) -> None:
    doubled = "[object.list]" + ".map(l, l + l)" * 12 + "[0]"
    outcome = environment.compile(f"{doubled}.reverse().size()").run({"object": {"list": [0] * 1000}})
    assert isinstance(outcome.error, CostLimitExceeded)
    assert outcome.cost > 4_000_000


def test_texts_that_grow_without_cost_are_counted(environment: Environment) -> None:
    text = 'lists.range(3000).map(i, object.w.replace("a", object.w)).size()'
    outcome = environment.compile(text).run({"object": {"w": "a" * 1000}})
    assert "too large" in str(outcome.error)


def test_layers_of_lists_are_printed_within_bounds(environment: Environment) -> None:
    text = '"%s".format([' + "[[1]]" + "".join(f".map(x{i}, [x{i}, x{i}])" for i in range(60)) + "]).size()"
    outcome = environment.compile(text).run({"object": {}})
    assert "too large" in str(outcome.error)
