"""Compares this project's one CEL with the releases of Kubernetes, which differ from each other.

An answer always has to be that of 1.37, apart from what 1.38 added (`Engine.problem`).
With E2E_KUBERNETES=1.38 the libraries of 1.38 answer as well. Where they differ from ours, one of the reasons
below has to explain it.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from differential.cel_compare import Answer, Engine, upstream
from harness.upstream.oracle import Oracle

from kubernetes_cel.program import COST_LIMIT

#: Other results of 1.38: the reason, and a pattern in the expression and our error.
RESULTS = {
    "a macro takes an empty text for an empty list": r"got '(string|bytes)', expected iterable",
    "quantities of 19 digits or more are rounded and converted otherwise": r"quantity\(.*(\d{19}|e\d\d)",
}
#: Other costs of a value in 1.38.
COSTS = {
    "a call ends at its first failed argument, and logic can absorb that": r"&&|\|\||\.(all|exists)\(",
    "an optional has the size 1": r"(\?|optional\.).*[=!]=",
}
ERRORS = "a call ends at its first failed argument"
SELECTIONS = "the estimate is higher, mostly by 1 for a selection on a dynamic value"


def _reason(reasons: Mapping[str, str], text: str) -> str | None:
    return next((reason for reason, pattern in reasons.items() if re.search(pattern, text, re.S)), None)


def reason_for_cost(expression: str, *, failed: bool) -> str | None:
    """Explain why 1.38 may count another cost for an evaluation."""
    return ERRORS if failed else _reason(COSTS, expression)


class Releases:
    """`old` has the libraries of 1.37, `new` those of 1.38. `explained` counts the differences by reason."""

    def __init__(self, old: Oracle, new: Oracle | None) -> None:
        self.old, self.new = old, new
        self.explained: Counter[str] = Counter()
        self._engine = Engine()

    def compare(self, requests: Sequence[Mapping[str, Any]]) -> Iterator[tuple[dict[str, Any], str | None]]:
        """Yield the answer of the newest release to each request, and what is wrong with ours, or None."""
        olds = list(self.old.ask_all(requests))
        news = list(self.new.ask_all(requests)) if self.new else olds
        for request, old, new in zip(requests, olds, news, strict=True):
            try:
                mine = self._engine.ask(request)
                problem = self._engine.problem(request, mine, old)
            except Exception as error:
                problem = f"crash: {type(error).__name__}: {error}"
            if self.new and not problem:
                problem = self._problem_in_1_38(request, mine, old, new)
            yield new, problem

    def _problem_in_1_38(
        self, request: Mapping[str, Any], mine: Answer, old: Mapping[str, Any], new: Mapping[str, Any]
    ) -> str | None:
        text, env = request["expression"], request.get("env", "admission")
        theirs = upstream(new, env)
        problem = f"1.38: {mine} instead of {theirs}"
        if theirs.kind == "panic":
            return problem if mine.kind == "value" else None
        if mine.estimate is None or theirs.estimate is None:
            return None if mine.kind == theirs.kind else problem
        if mine.out_type != theirs.out_type:
            return problem
        ours, most = (min(int(answer.estimate[1]), COST_LIMIT + 1) for answer in (mine, theirs))
        if ours > most:
            return problem
        # A size that 1.38 added has to be the same here. Then only selections make a difference.
        if mine.estimate != upstream(old, env).estimate and most > ours * (1 + text.count(".")):
            return problem
        self.explained[SELECTIONS] += ours < most
        if old.get("unstable") or new.get("unstable"):
            return None
        if (mine.kind, mine.value) != (theirs.kind, theirs.value):
            reason = _reason(RESULTS, f"{text} {mine.message}")
        elif mine.cost != theirs.cost and mine.kind != "cost":
            reason = reason_for_cost(text, failed=mine.kind == "error")
        else:
            return None
        if reason is None:
            return problem
        self.explained[reason] += 1
        return None
