"""What extractor authors rely on: missing fields, and results that are no strings."""

from typing import Any

import pytest

from kubernetes_cel import CheckError, Environment, EvaluationError, NonStringError, from_json

ENVIRONMENT = Environment.admission()


def run(expression: str, value: Any) -> Any:
    return ENVIRONMENT.compile(expression, "string").evaluate({"object": from_json(value)})


class TestMissingFields:
    """Comparing with a missing field is an error; `has` is not."""

    def test_reading_one_is_an_error(self) -> None:
        with pytest.raises(EvaluationError, match="no such key: ibPKey"):
            run("object.ibPKey", {})

    def test_comparing_one_is_an_error_and_not_false(self) -> None:
        with pytest.raises(EvaluationError, match="no such key: ibPKey"):
            run('object.ibPKey == "x" ? "y" : ""', {})

    def test_has_says_no(self) -> None:
        assert run('has(object.ibPKey) ? object.ibPKey : ""', {}) == ""

    def test_null_is_there_but_no_string(self) -> None:
        value = {"ibPKey": None}
        assert run('has(object.ibPKey) ? "y" : "n"', value) == "y"
        assert run('object.ibPKey == "x" ? "y" : ""', value) == ""
        with pytest.raises(NonStringError, match="null_type"):
            run("object.ibPKey", value)

    def test_has_looks_one_level_deep_only(self) -> None:
        with pytest.raises(EvaluationError):
            run('has(object.a.b) ? "y" : "n"', {})
        assert run('has(object.a.b) ? "y" : "n"', {"a": {}}) == "n"


class TestTypedSurprises:
    """An unquoted identifier that YAML turns into a number is no key; a quoted one is."""

    @pytest.mark.parametrize("value", [32769, False, 8, 1.5, None, ["x"], {"a": "b"}])
    def test_other_types_are_errors(self, value: Any) -> None:
        with pytest.raises(NonStringError):
            run("object.key", {"key": value})

    @pytest.mark.parametrize(
        "value",
        ["0x8001", "0X8001", "32769", " a", "a ", "A", "e\u0301", "\u00e9", "line\nbreak", "x" * (1 << 20)],
    )
    def test_texts_come_through_untouched(self, value: str) -> None:
        assert run("object.key", {"key": value}) == value

    def test_static_types_are_refused_while_compiling(self) -> None:
        for expression in ("1", "true", "[object.a]", "object.a == 1", "size(object.a)", "null"):
            with pytest.raises(CheckError, match="must evaluate to string"):
                ENVIRONMENT.compile(expression, "string")
