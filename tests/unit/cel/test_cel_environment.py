"""Environments: the cache, threads, cost limits, and that nothing of the process is changed."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from kubernetes_cel import CheckError, CostLimitExceeded, Environment, EvaluationError, types
from kubernetes_cel.memory import Memory


def test_programs_are_remembered_while_there_is_room() -> None:
    memory = Memory()
    environment = Environment({"x": types.dyn}, memory=memory)
    first = environment.compile("x.a")
    assert environment.compile("x.a") is first
    memory.limit = 2 * memory.used
    environment.compile("x.b")
    assert environment.compile("x.a") is first
    environment.compile("x.c")
    assert environment.compile("x.a") is first
    environment.compile("x.d")
    environment.compile("x.e")
    assert environment.compile("x.a") is not first


def test_failures_are_cached_and_raised_again() -> None:
    environment = Environment({})
    for _ in range(3):
        with pytest.raises(CheckError, match="undeclared reference to 'y'"):
            environment.compile("y")


@pytest.mark.parametrize(
    ("expression", "estimate", "value"),
    [
        ('type(object.u) == string ? "text" : ""', 4, "text"),
        ("url(object.u).getHostname().lowerAscii()", 2050, "a.example.com"),
        ("url(object.u).getEscapedPath().upperAscii()", 4098, "/X%20Y"),
        ('url(object.u).getQuery().exists(k, k == "q")', 62467, True),
        (
            '[cidr("10.0.0.0/8"), cidr("10.0.0.1/8"), cidr("::1/128")].map(n, n.isMask())',
            66,
            [True, False, True],
        ),
    ],
)
def test_what_kubernetes_1_38_added(expression, estimate, value):
    program = Environment.admission().compile(expression)
    assert program.estimate.max == estimate
    assert program.evaluate({"object": {"u": "https://A.example.com/x y?q=1"}}) == value


def test_many_threads_share_a_program() -> None:
    program = Environment.admission().compile(
        'object.list.filter(x, x > object.n).map(x, string(x)).join(",") + (has(object.a) ? object.a : "-")'
    )

    def work(n: int) -> bool:
        value = {"list": list(range(20)), "n": n % 20}
        expected = ",".join(str(i) for i in range(20) if i > n % 20) + "-"
        return all(program.evaluate({"object": value}) == expected for _ in range(50))

    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(work, range(64)))


def test_many_threads_compile_at_once() -> None:
    environment = Environment.admission()
    barrier = threading.Barrier(8)

    def work(n: int) -> int:
        barrier.wait()
        return sum(environment.compile(f"object.a{n} == {i}").estimate.max for i in range(20))

    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(work, range(8))) == {40}


def test_compiling_changes_no_global_settings() -> None:
    code = (
        "import sys, threading; before = sys.getrecursionlimit();"
        "from kubernetes_cel import Environment;"
        "from celpy.celparser import CELParser;"
        "e = Environment.admission(); e.compile('(' * 200 + '1' + ')' * 200).evaluate({});"
        "assert sys.getrecursionlimit() == before;"
        "assert CELParser.CEL_PARSER is None;"
        "assert threading.active_count() == 1;"
        "assert CELParser().parse('a.b(c)').data == 'expr'"
    )
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


class TestCostLimit:
    PROGRAM = Environment.admission().compile("object.list.all(x, x >= 0)")

    def test_stops_right_behind_the_limit(self) -> None:
        value = {"object": {"list": list(range(1000))}}
        full = self.PROGRAM.run(value).cost
        assert self.PROGRAM.run(value, cost_limit=full).value is True
        for limit in (0, 1, 2, 3, 10, 999, full - 1):
            outcome = self.PROGRAM.run(value, cost_limit=limit)
            assert isinstance(outcome.error, CostLimitExceeded)
            assert outcome.cost == limit + 1

    def test_is_never_absorbed(self) -> None:
        environment = Environment.admission()
        value = {"object": {"list": list(range(1000))}}
        for expression in (
            "object.list.all(x, x >= 0) || true",
            "true && object.list.all(x, x >= 0) || true",
            "[1].exists(i, object.list.all(x, x >= 0)) || true",
            "object.list.all(x, x >= 0) ? true : true",
        ):
            with pytest.raises(CostLimitExceeded):
                environment.compile(expression).evaluate(value, cost_limit=100)

    def test_errors_carry_the_cost(self) -> None:
        with pytest.raises(EvaluationError) as caught:
            Environment.admission().compile("object.a.b").evaluate({"object": {"a": {}}})
        assert caught.value.cost == 3
