"""Compares this project's CEL with the oracle's answer to the same expression and object.

Equal means: the same kind of compile error, or the same static type and estimate; and then the same value
(typed), or an error of the same kind, at the same cost. Texts of errors are not compared.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from harness.upstream.cel_values import typed

from kubernetes_cel import (
    CompileError,
    CostLimitExceeded,
    Environment,
    EvaluationError,
    device,
    from_json,
    types,
)
from kubernetes_cel.costs import NOMINAL, UNKNOWN, SizeHint
from kubernetes_cel.device import device_variable
from kubernetes_cel.environment import object_size
from kubernetes_cel.libraries import ADMISSION, urls
from kubernetes_cel.macros import BINDINGS


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer of one engine. `kind` is parse, type, value, error, cost or panic."""

    kind: str
    estimate: tuple[str, str] | None = None
    out_type: str = ""
    value: Any = None
    cost: str = ""
    message: str = field(default="", compare=False)


def _as_in_1_37(
    variables: Mapping[str, types.Type], hint: SizeHint, *more: Any, **options: Any
) -> Environment:
    """An environment that knows no size of a type or of a part of a URL."""
    plain = [
        replace(one, cost=NOMINAL) if one.name.startswith("get") else one for one in urls.LIBRARY.functions
    ]
    libraries = [replace(one, functions=tuple(plain)) if one is urls.LIBRARY else one for one in ADMISSION]
    return Environment(
        variables,
        (*libraries, *more),
        size_hint=lambda node: hint(node) or (UNKNOWN if node.type.kind == types.TYPE else None),
        **options,
    )


class Engine:
    """This project's environments, compared as one would use them."""

    def __init__(self) -> None:
        self._admission = Environment.admission()
        self._device = Environment.device()
        self._old_admission = _as_in_1_37({"object": types.dyn}, object_size(["object"]))
        self._old_device = _as_in_1_37(
            {"device": device.DEVICE}, device.size_hint, BINDINGS, fields=device.FIELDS
        )

    def problem(self, request: Mapping[str, Any], mine: Answer, answer: Mapping[str, Any]) -> str | None:
        """What is wrong with our answer, given that of 1.37, or None.

        We have one function and two sizes of 1.38. The sizes may only lower an estimate, and without them the
        estimate has to be that of 1.37.
        """
        env = request.get("env", "admission")
        theirs = upstream(answer, env)
        if "undeclared reference to 'isMask'" in theirs.message:
            return None
        ours, estimate = mine.estimate, theirs.estimate
        if ours and estimate and ours != estimate and int(ours[1]) <= int(estimate[1]):
            old = self._old_admission if env == "admission" else self._old_device
            least, most = old.compile(request["expression"]).estimate
            mine = replace(mine, estimate=(str(least), str(most)))
        return difference(mine, theirs, unstable=answer.get("unstable", False))

    def ask(self, request: Mapping[str, Any]) -> Answer:
        """Answer a request as the oracle would (`expression`, `env`, `object`)."""
        env = request.get("env", "admission")
        selector = env != "admission"
        environment = self._device if selector else self._admission
        try:
            program = environment.compile(request["expression"], output="bool" if env == "device" else "any")
        except CompileError as error:
            return Answer("parse" if error.kind == "parse" else "type", message=error.message)
        estimate = (str(program.estimate.min), str(program.estimate.max))
        try:
            variables = self._variables(selector, request.get("object"))
        except EvaluationError as error:
            return Answer("error", estimate, program.output_type, message=error.message)
        outcome = program.run(variables)
        if isinstance(outcome.error, CostLimitExceeded):
            return Answer("cost", estimate, program.output_type, cost=str(outcome.cost))
        if outcome.error is not None:
            return Answer(
                "error", estimate, program.output_type, None, str(outcome.cost), outcome.error.message
            )
        return Answer("value", estimate, program.output_type, typed(outcome.value), str(outcome.cost))

    @staticmethod
    def _variables(selector: bool, value: Any) -> dict[str, Any]:
        if not selector:
            return {"object": from_json(value)}
        variable = device_variable(
            value.get("driver", ""),
            value.get("attributes") or {},
            value.get("capacity") or {},
            value.get("allowMultipleAllocations") or False,
        )
        return {"device": variable}


def upstream(answer: Mapping[str, Any], env: str) -> Answer:
    """The oracle's answer in the same form."""
    if "panic" in answer:
        return Answer("panic", message=answer["panic"])
    failure = answer.get("compileError")
    if failure is not None:
        return Answer(failure["kind"], message=failure["message"])
    estimate = tuple(answer["estHint" if env == "admission" else "estDevice"])
    kind = "cost" if answer.get("costExceeded") else "error" if "error" in answer else "value"
    return Answer(
        kind,
        (estimate[0], estimate[1]),
        answer["outType"],
        answer.get("value"),
        answer.get("cost", ""),
        answer.get("error", ""),
    )


def difference(mine: Answer, theirs: Answer, *, unstable: bool = False) -> str | None:
    """What differs, or None. Answers that depend on Go's order of map entries agree on less."""
    if theirs.kind == "panic":
        # Upstream crashes; this project has to return an error.
        return None if mine.kind in ("type", "parse", "error", "cost") else f"{theirs.message}, ours {mine}"
    if mine.kind in ("parse", "type") or theirs.kind in ("parse", "type"):
        return None if mine.kind == theirs.kind else f"kind: {mine.kind} instead of {theirs.kind}"
    for what in ("out_type", "estimate"):
        if getattr(mine, what) != getattr(theirs, what):
            return f"{what}: {getattr(mine, what)} instead of {getattr(theirs, what)}"
    if unstable:
        return None
    for what in ("kind", "value", "cost"):
        if getattr(mine, what) != getattr(theirs, what):
            return f"{what}: {getattr(mine, what)} instead of {getattr(theirs, what)}"
    return None
