"""CEL: five extractors, evaluated with cost tracking, beside cel-go and cel-python in the same run.

Targets: at most 3 times cel-go for an evaluation, at least 50 times faster than cel-python's interpreter, and
compiling at most 3 times what cel-python's parser takes for the same text. No expression of
tests/harness/upstream/hostile_cel.py may take more than 10 times as long as a plain loop that reaches the
cost limit.

Each number is the best of several rounds, and the three engines take turns, so that a busy machine slows all
of them. Exit code 1 when a target is missed.
"""

import argparse
import json
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from harness.upstream import hostile_cel
from harness.upstream.oracle import Oracle

from kubernetes_cel import Environment, from_json

ROOT = Path(__file__).parent.parent
_VERSIONS = " || ".join(
    f'object.apiVersion == "networking.example.com/{version}"' for version in ("v2", "v1beta1", "v1")
)
_GUARD = 'object.apiVersion == "networking.example.com/v1" && object.kind == "NICConfig"'
EXTRACTORS = {
    "guard": f'{_GUARD} ? object.subnetID : ""',
    "multi-version guard": f'({_VERSIONS}) && object.kind == "NICConfig" ? object.subnetID : ""',
    "has() guard": 'has(object.network) && has(object.network.vpc) ? object.network.vpc : ""',
    "strings": (
        'object.subnetID.lowerAscii().replace("-", "_").split("_")[0] + "-" + object.ibPKey.substring(2)'
    ),
    "nested": (
        'object.network.subnets.exists(s, s.role == "data") ? '
        'object.network.subnets.filter(s, s.role == "data").map(s, s.id)[0] : ""'
    ),
}
#: What cel-python can take of the object: no integers beyond int64.
_PLAIN = ("apiVersion", "kind", "subnetID", "ibPKey", "network")
_LOOP_TO_COST_LIMIT = "object.list.all(a, object.list.all(b, a + b >= 0))"
_COLUMNS = ("ours", "cel-go", "ratio", "cel-python", "faster", "compile", "its parse", "ratio")


def per_call(work: Callable[[], Any], times: int) -> float:
    """Seconds a call, over `times` calls."""
    started = time.perf_counter()
    for _ in range(times):
        work()
    return (time.perf_counter() - started) / times


def interpreted(expression: str, value: Any) -> Callable[[], Any] | None:
    """The expression in cel-python's interpreter, on a converted object; None where it cannot run it."""
    import celpy

    limit = sys.getrecursionlimit()
    environment = celpy.Environment()
    sys.setrecursionlimit(limit)
    program = environment.program(environment.compile(expression))
    variables = {"object": celpy.json_to_cel(value)}
    try:
        program.evaluate(variables)
    except Exception:
        return None
    return lambda: program.evaluate(variables)


def slowest_hostile(rounds: int) -> tuple[float, str]:
    """The slowest hostile expression, with its time divided by that of a loop to the cost limit."""
    variables = {"object": hostile_cel.large_object()}

    def seconds(expression: str) -> float:
        program = Environment.admission().compile(expression)
        return min(per_call(partial(program.run, variables), 1) for _ in range(rounds))

    unit = seconds(_LOOP_TO_COST_LIMIT)
    return max((seconds(expression) / unit, expression) for expression in hostile_cel.ENDS)


def main(argv: list[str]) -> int:
    """Print one row for each extractor, and the worst ratios."""
    parser = argparse.ArgumentParser(prog="python -m bench cel", description=__doc__)
    parser.add_argument("--rounds", type=int, default=7, help="rounds to take the best of (default: 7)")
    args = parser.parse_args(argv)
    from celpy.celparser import CELParser

    golden = json.loads((ROOT / "tests" / "data" / "cel_golden.json").read_text())
    raw = golden["objects"]["dev"]
    small = {name: raw[name] for name in _PLAIN}
    value = from_json(raw)
    missed: list[str] = []
    print(f"{'microseconds':20}" + "".join(f"{column:>11}" for column in _COLUMNS))
    with Oracle("cel") as oracle:
        for name, expression in EXTRACTORS.items():
            program = Environment.admission().compile(expression, "string")
            variables = {"object": value}
            slow = interpreted(expression, small)
            reference_parser = CELParser()
            ours = go = theirs = compiled = parsed = float("inf")
            for _ in range(args.rounds):
                # Short batches, because the fastest of many was probably not interrupted.
                for _ in range(20):
                    ours = min(ours, per_call(lambda p=program, v=variables: p.run(v), 200))
                    if slow is not None:
                        theirs = min(theirs, per_call(slow, 3))
                for _ in range(5):
                    request = {"expression": expression, "env": "admission", "object": raw, "bench": 400}
                    go = min(go, oracle.ask(request)["runNanos"] / 1e9)
                fresh = Environment.admission()
                texts = iter(f"{expression} // {i}" for i in range(30))
                for _ in range(15):
                    compiled = min(
                        compiled, per_call(lambda e=fresh, t=texts: e.compile(next(t), "string"), 2)
                    )
                    parsed = min(parsed, per_call(lambda p=reference_parser, e=expression: p.parse(e), 2))
            row = (ours / go, theirs / ours, compiled / parsed)
            cells = [f"{ours * 1e6:.2f}", f"{go * 1e6:.2f}", f"{row[0]:.2f}"]
            cells += [f"{theirs * 1e6:.0f}", f"{row[1]:.0f}"] if slow is not None else ["fails", "-"]
            cells += [f"{compiled * 1e6:.0f}", f"{parsed * 1e6:.0f}", f"{row[2]:.2f}"]
            print(f"{name:20}" + "".join(f"{cell:>11}" for cell in cells))
            if row[0] > 3:
                missed.append(f"{name}: {row[0]:.1f} times cel-go")
            if slow is not None and row[1] < 50:
                missed.append(f"{name}: only {row[1]:.0f} times faster than cel-python")
            if row[2] > 3:
                missed.append(f"{name}: compiling takes {row[2]:.1f} times cel-python's parse")
    ratio, expression = slowest_hostile(args.rounds)
    print(f"slowest hostile expression: {ratio:.1f} times a loop to the cost limit: {expression}")
    if ratio > 10:
        missed.append(f"{expression}: {ratio:.1f} times a loop to the cost limit")
    for line in missed:
        print(f"target missed: {line}")
    return 1 if missed else 0
