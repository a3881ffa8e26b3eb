"""``sharing-affinity eval``: run extractors on an object.

Evaluates an expression, the extractors in a file, or JSON lines from standard input. Expressions
with a high estimated cost are evaluated as well; `lint` and the webhook refuse them.
"""

import argparse
import json
import sys
from collections.abc import Iterable, Mapping
from typing import IO, Any

from sharing_affinity.process.command_errors import BAD_INPUT, FINDINGS, GOOD, CommandError
lazy from kubernetes_cel import CelError, Environment, from_json
lazy from kubernetes_cel.values import well_formed
lazy from sharing_affinity.affinity import extraction
lazy from sharing_affinity.affinity.cost_advice import cost_advice
lazy from sharing_affinity.affinity.extraction import VARIABLES, CelEvaluator
lazy from sharing_affinity.api import MetadataSlice, names
lazy from sharing_affinity.api.extractors import label_keys
lazy from sharing_affinity.api.keys import key_map, render
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import claim_keys
lazy from sharing_affinity.commands.explain import missing_keys
lazy from sharing_affinity.process import tables
lazy from sharing_affinity.simulator.api_server.crd_schema import unknown_fields
lazy from sharing_affinity.simulator.files.documents import Document, located, read, read_parameters, warn
lazy from sharing_affinity.simulator.files.kinds import of_interest
lazy from sharing_affinity.simulator.files.notes import Notes
lazy from sharing_affinity.simulator.files.request_keys import (
    EXTRACTOR_KINDS,
    has_extractors,
    parse_extractors,
    requests,
)

_EPILOG = """\
examples:
  sharing-affinity eval -f slice.yaml --object claim.yaml    each request
  sharing-affinity eval -f slice.yaml --object config.yaml   one config
  sharing-affinity eval -e parameters.subnet --object config.yaml

An expression reads the config as "parameters", or by its other name, "object".

With --stdin, each line is {"id", "expression", "object"}. Each answer, in the
same order, is {"id", "value"} or {"id", "error": {"kind", "message"}}, where
kind is parse, type, length, runtime, cost or non-string. "estimatedCost" is
there if the expression compiled, "cost" if it ran.

Exit code: 0; 1 if an evaluation failed or a request has no keys (not with
--stdin); 2 for bad input.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "eval",
        help="show what extractors read from a claim; needs no cluster",
        description="Evaluate extractors as the operator does, on a claim, a claim template, or the opaque "
        "parameters of one config.",
        epilog=_EPILOG,
    )
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("-e", "--expression", metavar="CEL", help="evaluate this CEL expression")
    what.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        help="evaluate the extractors of the slices and SharingAffinityDrivers in FILE",
    )
    what.add_argument("--stdin", action="store_true", help="read JSON lines from standard input")
    parser.add_argument(
        "--object",
        metavar="FILE",
        help="ResourceClaims, ResourceClaimTemplates, or the parameters of one config (YAML or JSON; - for "
        "standard input; default: null)",
    )
    _arguments.add_recursive(parser)
    parser.add_argument(
        "-o",
        "--output",
        choices=("text", "json"),
        default="text",
        metavar="FORM",
        help="text, or json: one object per line (default: text)",
    )


def run(args: argparse.Namespace) -> int:
    environment = extraction.environment()
    if args.stdin:
        return _lines(environment, sys.stdin.buffer, sys.stdout)
    slices = [] if args.filename is None else _slices(args.filename, args.recursive)
    of_labels = label_keys(extractor for one in slices for extractor in one.extractors)
    if args.output == "text":
        warn([f"key {key} is left out: it is the pod label {label}" for key, label in of_labels.items()])
        _warn_of_cost([args.expression] if args.filename is None else _expressions(slices))
    documents, value = ([], None) if args.object is None else read_parameters(args.object, args.recursive)
    if documents:
        return _claims(of_interest(documents), slices, args)
    if args.object is None and slices and args.output == "text":
        warn(["without --object, the extractors read null; give a claim or the parameters of a config"])
    value = from_json(value)
    if args.expression is not None:
        answers = [evaluate(environment, {"expression": args.expression}, value)]
    else:
        answers = []
        for name, extractor in (
            (s.meta.name, e) for s in slices for e in s.extractors if e.name not in of_labels
        ):
            head = {"slice": name, "key": extractor.name, "expression": extractor.expression}
            applies = not isinstance(value, dict) or extractor.reads(value)
            answers.append(answer := evaluate(environment, head, value, applies=applies))
            if "error" in answer and (problem := extraction.field_problem(extractor)):
                answer["error"] = {"kind": "non-string", "message": problem}
    for answer in answers:
        print(_json(answer) if args.output == "json" else _text(answer))
    return FINDINGS if any("error" in answer for answer in answers) else GOOD


def _expressions(slices: Iterable[MetadataSlice]) -> list[str]:
    return list(dict.fromkeys(extractor.expression for found in slices for extractor in found.extractors))


def _warn_of_cost(expressions: Iterable[str]) -> None:
    for expression in expressions:
        if (CelEvaluator().estimate(expression) or 0) > names.POOL_COST_BUDGET:
            warn([f"admission refuses an expression for its estimated cost; {cost_advice(expression)}"])


def _claims(documents: Iterable[Document], slices: Iterable[MetadataSlice], args: argparse.Namespace) -> int:
    """Print a row for each request of the claims and templates among the documents."""
    found = [missing_keys.as_json(request) for _, request in requests(documents, slices, args.expression)]
    if not found:
        raise CommandError(f"{args.object}: no ResourceClaim or ResourceClaimTemplate with requests in it")
    if args.output == "json":
        for request in found:
            print(_json(request))
    else:
        rows = [
            (r["claim"], r["request"], r["driver"], "-" if r["keys"] is None else render(key_map(r["keys"])))
            for r in found
        ]
        tables.show("", ("CLAIM", "REQUEST", "DRIVER", "KEYS"), rows)
        for request in found:
            if request["keys"] is None:
                claim_keys.show(request)
    return FINDINGS if any(request["keys"] is None for request in found) else GOOD


def evaluate(
    environment: Environment, head: Mapping[str, Any], value: Any, *, applies: bool = True
) -> dict[str, Any]:
    """Evaluate an expression on an object. `head` has `expression` and the other fields at the start of the
    answer. If the extractor does not read this object, the expression is only compiled."""
    answer = {key: item for key, item in head.items() if key != "expression"}
    try:
        program = environment.compile(head["expression"], output="string")
    except CelError as error:
        answer["error"] = {"kind": error.kind, "message": error.message}
        return answer
    if not applies:
        return {**answer, "value": "", "applies": False, "estimatedCost": program.estimate.max}
    outcome = program.run(dict.fromkeys(VARIABLES, value))
    if outcome.error is None:
        answer["value"] = outcome.value
    else:
        answer["error"] = {"kind": outcome.error.kind, "message": outcome.error.message}
    answer["estimatedCost"] = program.estimate.max
    answer["cost"] = outcome.cost
    return answer


def _slices(file: str, recursive: bool) -> list[MetadataSlice]:
    found = of_interest(read([file], recursive), any_version=EXTRACTOR_KINDS)
    documents = [document for document in found if has_extractors(document.raw)]
    if not documents:
        raise CommandError(
            f"{file}: no {' or '.join(EXTRACTOR_KINDS)} in it, and no ResourceSlice with sharingAffinity"
        )
    slices, notes = [located(document, parse_extractors) for document in documents], Notes()
    for document in documents:
        for path, problem in unknown_fields(document.raw):
            notes.add(document, path, problem)
    warn(notes.lines())
    return slices


def _lines(environment: Environment, source: IO[bytes], sink: IO[str]) -> int:
    code = GOOD
    for number, line in enumerate(source, 1):
        if not line.strip():
            continue
        try:
            request = _request(line)
        except ValueError as problem:
            print(f"line {number}: {problem}", file=sys.stderr)
            answer: dict[str, Any] = {"id": None, "error": {"kind": "input", "message": str(problem)}}
            code = BAD_INPUT
        else:
            head = {"id": request.get("id"), "expression": well_formed(request["expression"])}
            answer = evaluate(environment, head, from_json(request.get("object")))
        sink.write(_json(answer) + "\n")
        sink.flush()
    return code


def _request(line: bytes) -> dict[str, Any]:
    try:
        request = json.loads(line.decode("utf-8", "replace"), parse_constant=_no_constant)
    except RecursionError:
        raise ValueError("JSON is nested too deeply") from None
    if not isinstance(request, dict) or not isinstance(request.get("expression"), str):
        raise ValueError('want an object with a string "expression"')
    return request


def _no_constant(name: str) -> Any:
    raise ValueError(f"{name} is not JSON")


def _json(answer: Mapping[str, Any]) -> str:
    return well_formed(json.dumps(answer, ensure_ascii=False, separators=(", ", ": ")))


def _text(answer: Mapping[str, Any]) -> str:
    head = f"{answer['slice']} {answer['key']}: " if "key" in answer else ""
    error = answer.get("error")
    outcome = f"{error['kind']} error: {error['message']}" if error else json.dumps(answer["value"])
    costs = [
        f"{label} {answer[field]}"
        for field, label in (("cost", "cost"), ("estimatedCost", "estimate"))
        if field in answer
    ]
    if "applies" in answer:
        costs = ["not evaluated: the config is not of the extractor's apiGroup and kind"]
    return f"{head}{outcome}" + (f"  ({', '.join(costs)})" if costs else "")
