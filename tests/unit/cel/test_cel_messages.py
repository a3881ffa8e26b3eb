"""Literals of protobuf's well-known types, where cel-go's answers (test_cel_goldens.py) do not help."""

from typing import Any

import pytest

from kubernetes_cel import Environment, EvaluationError
from kubernetes_cel.values import ListView

ENVIRONMENT = Environment.admission()


@pytest.mark.parametrize(
    "expression",
    [
        "google.protobuf.Timestamp{seconds: 253402300800}",
        "google.protobuf.Any{type_url: 'x/google.protobuf.Int32Value', value: b'\\x08\\x01'}",
    ],
)
def test_what_cel_go_alone_can_make_is_an_error(expression: str) -> None:
    assert isinstance(ENVIRONMENT.compile(expression).run({}).error, EvaluationError)


def test_conversions_of_shared_lists_end() -> None:
    shared: list[Any] = [1]
    for _ in range(100):
        shared = [shared, shared]
    program = ENVIRONMENT.compile("google.protobuf.ListValue{values: object}.size()")
    assert program.evaluate({"object": shared}) == 2


def test_conversions_of_deep_lists_end() -> None:
    deep: list[Any] = []
    for _ in range(5000):
        deep = [deep]
    program = ENVIRONMENT.compile("google.protobuf.ListValue{values: object}.size()")
    assert program.evaluate({"object": deep}) == 1


def test_long_lists_are_not_converted() -> None:
    doubled: Any = [1] * 100
    for _ in range(40):
        doubled = ListView(doubled, doubled)
    program = ENVIRONMENT.compile("google.protobuf.ListValue{values: object}.size()")
    outcome = program.run({"object": doubled})
    assert outcome.error is not None
    assert "too large" in str(outcome.error)
