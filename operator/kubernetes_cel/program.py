"""A compiled expression, with its estimated cost."""

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from kubernetes_cel.costs import Range
from kubernetes_cel.errors import (
    CelError,
    CostLimitExceeded,
    EvaluationAborted,
    EvaluationError,
    NonStringError,
)
from kubernetes_cel.planner import ProgramPlan
from kubernetes_cel.runtime import Run
from kubernetes_cel.types import Type
from kubernetes_cel.values import type_name

#: The cost at which an evaluation is stopped unless the caller says otherwise (Kubernetes' limit for DRA).
COST_LIMIT = 1_000_000


class RunResult(NamedTuple):
    """The result of an evaluation: a value or an error, and the cost."""

    value: Any
    error: CelError | None
    cost: int

    def unwrap(self) -> Any:
        """The value; raises the error if there is one."""
        if self.error is not None:
            raise self.error
        return self.value


@dataclass(frozen=True, slots=True, weakref_slot=True)
class Program:
    """A compiled expression. Safe to run from many threads at once.

    `estimate` is the least and most that an evaluation should cost; 2**64 - 1 means that there is no bound.
    """

    text: str
    estimate: Range
    static_type: Type
    plan: ProgramPlan
    wants_string: bool = False

    @property
    def output_type(self) -> str:
        """The static type of the result, such as `string`, `dyn` or `list(string)`."""
        return str(self.static_type)

    def evaluate(self, variables: Mapping[str, Any], cost_limit: int = COST_LIMIT) -> Any:
        """The value of the expression.

        `variables` maps names (`object`, `device`) to plain JSON values. Raises `EvaluationError`,
        `CostLimitExceeded`, or, where a string is required, `NonStringError`; each has the `cost` so far.
        """
        return self.run(variables, cost_limit).unwrap()

    def run(self, variables: Mapping[str, Any], cost_limit: int = COST_LIMIT) -> RunResult:
        """Like `evaluate`, but errors are returned, always with the cost."""
        run = Run(variables, cost_limit, self.plan.slots)
        try:
            value = self.plan.code(run)
        except (EvaluationError, EvaluationAborted) as error:
            # A copy: the exception may stand in a slot that other code raises again.
            return _failed(error.message, run.cost)
        except CostLimitExceeded as error:
            return RunResult(None, error.with_traceback(None), error.cost)
        except RecursionError:
            try:
                return on_fresh_stack(lambda: self.run(variables, cost_limit))
            except EvaluationError as error:
                return _failed(error.message, run.cost)
        except Exception as problem:  # a defect must not stop the evaluation of other expressions
            return _failed(f"internal error: {type(problem).__name__}: {problem}", run.cost)
        if self.wants_string and type(value) is not str:
            message = f"expected a string, but the expression yielded {type_name(value)}"
            return RunResult(None, NonStringError(message, run.cost), run.cost)
        return RunResult(value, None, run.cost)


def _failed(message: str, cost: int) -> RunResult:
    error = EvaluationError(message)
    error.cost = cost
    return RunResult(None, error, cost)


def on_fresh_stack[T](work: Callable[[], T]) -> T:
    """Do work on a thread of its own, whose stack is empty: the deepest expressions need most of one.

    Work that fails for recursion there, too, fails as an `EvaluationError`.
    """
    result: list[T] = []
    failure: list[BaseException] = []

    def body() -> None:
        try:
            result.append(work())
        except BaseException as problem:
            failure.append(problem)

    if threading.current_thread().name == _FRESH:
        raise EvaluationError("expression or value is nested too deeply")
    thread = threading.Thread(target=body, name=_FRESH)
    thread.start()
    thread.join()
    if failure:
        raise failure[0]
    return result[0]


_FRESH = "cel-fresh-stack"
