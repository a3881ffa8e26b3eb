"""Hostile input ends with an error: depth, size, loops, texts and lists that double themselves.

cel-go would not come back from most of these. The others are in tests/differential/test_cel_hostile.py.
"""

from dataclasses import replace

import pytest
from harness.plugins import sizes

from kubernetes_cel import (
    CheckError,
    CostLimitExceeded,
    Environment,
    EvaluationError,
    ParseError,
    RunResult,
    patterns,
)

ENVIRONMENT = Environment.admission()
OBJECT = {
    "s": "x" * 1000,
    "l": list(range(10)),
    "big": list(range(1000)),
    "strs": ["abc" * 30] * 200,
    "deep": None,
}


def run(expression: str) -> RunResult:
    return ENVIRONMENT.compile(expression).run({"object": OBJECT})


@pytest.mark.parametrize(
    ("shape", "deepest"),
    [
        (lambda n: "(" * n + "1" + ")" * n, 249),
        (lambda n: "+".join(["1"] * (n + 1)), 250),
        (lambda n: "true ? 'a' : " * n + "'b'", 249),
        (lambda n: "object.s == 'y' ? 'a' : " * n + "'b'", 248),
        (lambda n: "object" + ".a" * n, 250),
        (lambda n: "[" * n + "]" * n, 250),
        (lambda n: "dyn(" * n + "1" + ")" * n, 249),
        (lambda n: "object[" * n + "1" + "]" * n, 249),
        (lambda n: "[1].all(x, " * n + "true" + ")" * n, 249),
        (lambda n: "[1].map(x, " * n + "x" + ")" * n, 249),
        (lambda n: "{'a': " * n + "1" + "}" * n, 249),
    ],
)
def test_the_limit_of_nesting_is_that_of_cel_go(shape: object, deepest: int) -> None:
    assert callable(shape)
    program = ENVIRONMENT.compile(shape(deepest))
    outcome = program.run({"object": OBJECT})
    assert outcome.error is None or "no such key" in outcome.error.message
    with pytest.raises(ParseError, match="recursion"):
        ENVIRONMENT.compile(shape(deepest + 1))


@pytest.mark.parametrize(
    ("expression", "problem"),
    [
        ("[" * 249 + "1" + "]" * 249, "must evaluate to string"),
        ("{1:" * 249 + "{}" + "}" * 249, "must evaluate to string"),
        ("[" * 249 + "]" * 249 + " == " + "[" * 249 + "1" + "]" * 249, "must evaluate to string"),
        (
            "[" * 249 + "1" + "]" * 249 + " == " + "[" * 249 + "1u" + "]" * 249,
            "no matching overload for '_==_'",
        ),
    ],
    ids=["list", "map", "equal", "unequal"],
)
def test_deep_types_are_checked_and_printed(expression: str, problem: str) -> None:
    with pytest.raises(CheckError, match=problem):
        ENVIRONMENT.compile(expression, output="string")


def nested(depth: int) -> tuple[object, object]:
    """The same as lists and as maps."""
    one: object = 1
    other: object = 1
    for _ in range(depth):
        one, other = [one], {"a": other}
    return one, other


def test_deep_values_are_printed() -> None:
    """A user's config may nest that deep, and an extractor may print any part of it."""
    program = ENVIRONMENT.compile("'%s %s'.format([object.a, object.b])", output="string")
    lists, maps = nested(900)
    outcome = program.run({"object": {"a": lists, "b": maps}})
    assert outcome.value == f"{'[' * 900}1{']' * 900} " + '{"a":' * 900 + "1" + "}" * 900


def test_too_deep_expressions_are_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def too_deep(*_: object) -> object:
        raise RecursionError

    program = ENVIRONMENT.compile("object.a + 'x'")
    outcome = replace(program, plan=replace(program.plan, code=too_deep)).run({"object": {"a": "a"}})
    assert outcome.error is not None
    assert "too deep" in outcome.error.message
    monkeypatch.setattr("kubernetes_cel.environment.check", too_deep)
    with pytest.raises(CheckError, match="too deep"):
        Environment.admission().compile("object.b")


DOUBLED = "[object.l]" + ".map(x, x + x)" * 45


@pytest.mark.parametrize(
    "expression",
    [
        "[object.s]" + ".map(x, x + x)" * 40 + "[0].size()",
        DOUBLED + "[0].sum()",
        DOUBLED + "[0].isSorted()",
        DOUBLED + "[0].reverse().size()",
        DOUBLED + ".map(x, x == x)[0]",
        DOUBLED + ".map(x, 55 in x)[0]",
        f"[{DOUBLED}] == [{DOUBLED}]",
        DOUBLED + "[0].all(y, y >= 0)",
    ],
)
def test_doubling_a_text_ends_at_a_limit(expression: str) -> None:
    """Text and lists of more elements than memory: upstream would not come back from most of these."""
    assert isinstance(run(expression).error, CostLimitExceeded | EvaluationError)


def test_doubled_lists_use_no_memory_until_they_are_read() -> None:
    assert run(DOUBLED + "[0].size()").value == 10 * 2**45
    assert run(DOUBLED + "[0][12345678901234]").value == 4
    assert run("[object.l]" + ".map(x, [x, x])" * 40 + ".map(x, x == x)[0]").value is True


def test_macros_that_copy_their_receiver_are_bounded() -> None:
    assert run("optional.of(1)" + ".optMap(x, x)" * 10 + ".value()").value == 1
    with pytest.raises(ParseError, match="too large"):
        run("optional.of(1)" + ".optMap(x, x)" * 100 + ".value()")


def test_big_numbers_and_texts() -> None:
    assert run("quantity('1e999999999').isGreaterThan(quantity('1'))").value is True
    assert run("sign(quantity('" + "9" * 3000 + "'))").value == 1
    assert run("object.strs.join(object.s).size()").value == 200 * 90 + 199 * 1000
    assert run('"%s".format([object.strs]).size()').value == 200 * len(f'"{"abc" * 30}", ')
    assert "too large" in str(run("object.s.replace('', object.s).replace('', object.s).size()").error)
    assert "exceeds maximum" in str(run("lists.range(1000000000).size()").error)


@pytest.mark.parametrize("dearer", [16, sizes.long(1)])
@pytest.mark.parametrize(
    ("test", "ends"),
    [
        (r'object.text.matches("\\pL{" + string(100 + i % 90) + "}")', True),
        (r'object.text.matches("\\pL{101}") || object.text.matches("\\pL{102}")', True),
        (r'object.text.matches("^[a-y]+" + string(i) + "$")', False),
    ],
)
def test_patterns_that_take_long_to_compile_end_an_evaluation(test, ends, dearer, monkeypatch):
    """They cost next to nothing, and a thousand of them would take minutes. Dearer ones end sooner."""
    monkeypatch.setattr(patterns, "_INSTRUCTION", patterns._INSTRUCTION * dearer)
    program = Environment.admission().compile(f'object.list.exists(i, {test}) ? "a" : "b"', output="string")
    outcome = program.run({"object": {"list": list(range(1000)), "text": "z1"}}, cost_limit=1_000_000)

    assert (outcome.error is not None) is ends
