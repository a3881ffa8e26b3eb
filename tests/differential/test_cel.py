"""Generated expressions and objects: this project's CEL and cel-go agree on all but the wording of errors.

Each pair compares the kind of compile error, the static type, the estimate, the value or the kind of run-time
error, and the cost. The mix of the corpus is printed and asserted, so that a generator that only makes
nonsense cannot pass for a test. `CEL_PAIRS` and `CEL_SEED` choose other corpora.
"""

import itertools
import json
import os
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest
from differential.cel_compare import upstream
from differential.cel_generator import Expression, Generator
from differential.cel_releases import COSTS, RESULTS, Releases
from harness.upstream.oracle import MINOR

pytestmark = pytest.mark.differential

MANY = 20000
#: The stage 1.38 is a long one.
PAIRS = int(os.environ.get("CEL_PAIRS", 4000 if MINOR == "1.37" else MANY))
SEED = int(os.environ.get("CEL_SEED", "20261130"))
BATCH = 1000


def _pairs(generator: Generator, count: int) -> Iterator[tuple[Expression, dict[str, Any]]]:
    made = 0
    while made < count:
        expression = generator.expression()
        for _ in range(generator.random.choice([1, 1, 2, 3])):
            value = generator.device() if expression.env == "device" else generator.object()
            yield expression, {"expression": expression.text, "env": expression.env, "object": value}
            made += 1


def _shown(request: dict[str, Any]) -> str:
    """The parts of an object that an expression names."""
    value = request["object"]
    return json.dumps({key: value[key] for key in value if key in request["expression"]}, ensure_ascii=False)


@pytest.mark.parametrize("count", [PAIRS, pytest.param(MANY, marks=pytest.mark.long)], ids=["short", "long"])
def test_generated_expressions_agree_with_cel_go(releases: Releases, count: int) -> None:
    releases.explained.clear()
    pairs = _pairs(Generator(SEED), count)
    mix: Counter[str] = Counter()
    wrong: list[str] = []
    while batch := list(itertools.islice(pairs, BATCH)):
        answers = releases.compare([request for _, request in batch])
        for (expression, request), (answer, problem) in zip(batch, answers, strict=True):
            theirs = upstream(answer, expression.env)
            mix["pairs"] += 1
            mix[expression.source] += 1
            mix[theirs.kind] += 1
            mix[f"{expression.source} {theirs.kind}"] += 1
            mix["unstable"] += answer.get("unstable", False)
            mix["compiles"] += theirs.kind in ("value", "error", "cost")
            if problem is not None:
                wrong.append(f"{expression.source}: {expression.text}\n    {problem}\n    {_shown(request)}")
    for name, number in sorted(mix.items()):
        print(f"{number:6d} {name}")
    for reason, number in releases.explained.items():
        print(f"{number:6d} different in 1.38: {reason}")
    assert not wrong, f"{len(wrong)} of {mix['pairs']} differ:\n" + "\n".join(wrong[:40])
    total = mix["pairs"]
    assert total >= count
    assert 0.45 <= mix["compiles"] / total <= 0.62
    assert mix["extractor"] >= 0.2 * total
    assert mix["value"] >= 0.25 * total
    assert mix["error"] >= 0.05 * total
    assert mix["cost"] >= 0.0005 * total
    assert mix["parse"] >= 0.1 * total
    assert mix["type"] >= 0.08 * total
    assert mix["unstable"] <= 0.02 * total
    assert sum(releases.explained[reason] for reason in (*RESULTS, *COSTS)) <= 0.005 * total
