"""Checks a file that has only the extractors of a SharingAffinityDriver.

    sharingAffinity:
      - name: subnet
        apiGroup: networking.example.com
        kind: NICConfig
        expression: parameters.subnetID

The rules are those of a SharingAffinityDriver. So an entry can also have ``field``, ``podLabel``, ``default``
and ``preferred``, and ``configPrecedence`` can stand beside the list. Every mistake is reported with its
line. The file can also be the bare list, or have the SharingAffinitySlices that a driver publishes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.api import BadObject, Extractor, names, parse_metadata_slice
from sharing_affinity.api.extractors import (
    LAST,
    PRECEDENCE,
    expanded,
    extractor_problems,
    read_driver_extractor,
)
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.files.documents import Document, InputError, located

FIELD: Final = "sharingAffinity"
_ENTRY_FIELDS: Final = ("name", "field", "expression", "podLabel", "apiGroup", "kind", "default", "preferred")
_EXPECTED: Final = f"the file needs one field, {FIELD}: a list of name and expression"

_Problem = tuple[int, str]
"""A line and a message."""


def is_manifest(document: Document) -> bool:
    """Return whether a document is meant as a Kubernetes object, and not as a list of extractors."""
    return isinstance(document.raw, dict) and "apiVersion" in document.raw and FIELD not in document.raw


def parse(documents: Sequence[Document], file: str) -> tuple[Extractor, ...]:
    """Return the extractors in the documents of a file, sorted by name. Raises :class:`InputError`."""
    filled = [document for document in documents if document.raw is not None]
    if not filled:
        raise InputError([f"{file}:1: {_EXPECTED}"])
    if len(filled) > 1:
        raise InputError([f"{filled[1].locate()}: a list of extractors must be the only document"])
    document = filled[0]
    is_bare = isinstance(document.raw, list)
    content = {FIELD: document.raw} if is_bare else document.raw
    if not _has_entries(content):
        raise InputError([f"{document.locate()}: {_EXPECTED}"])

    # A forgotten dash joins two entries, and the first extractor would be removed from the cluster.
    problems = [(line, f"{name}: is set twice") for line, name in document.repeated_fields()]
    last_only = PRECEDENCE in content
    if last_only and content[PRECEDENCE] != LAST:
        problems.append((document.line(PRECEDENCE), f"{PRECEDENCE}: must be {LAST}"))
    found: list[tuple[int, Extractor]] = []
    for index, entry in enumerate(content[FIELD]):
        path = f"{'' if is_bare else FIELD}[{index}]"
        try:
            found.append((document.line(path), _extractor(entry, last_only)))
        except BadObject as error:
            problems.append((document.line(f"{path}.{error.path}"), _message(error)))
    problems += _extractor_problems(found)
    if problems:
        raise InputError(f"{document.file}:{line}: {problem}" for line, problem in sorted(problems))
    return tuple(sorted((extractor for _, extractor in found), key=lambda extractor: extractor.name))


def of_slices(
    documents: Sequence[Document], file: str, driver: str | None
) -> tuple[str, tuple[Extractor, ...]]:
    """Return the driver and the extractors of SharingAffinitySlices. Raises :class:`InputError`."""
    pools: dict[tuple[str, str], list[tuple[int, Extractor]]] = {}
    for document in documents:
        metadata = located(document, parse_metadata_slice)
        if driver not in (None, metadata.driver):
            continue
        for path in metadata.unsupported:
            raise InputError([document.describe(path, "unknown field")])
        if not metadata.extractors:
            raise InputError([document.describe(f"spec.{FIELD}", "must have at least one entry")])
        pools.setdefault((metadata.driver, metadata.pool), []).extend(
            (document.line(f"spec.{FIELD}[{index}]"), expanded(extractor))
            for index, extractor in enumerate(metadata.extractors)
        )
    if not pools:
        raise InputError([f"{file}: no {names.SLICE_KIND} of driver {driver} in it"])
    if len({(name, frozenset(one for _, one in found)) for (name, _), found in pools.items()}) > 1:
        raise InputError([f"{file}: the pools differ in their driver or extractors; keep the slices of one"])
    (name, _), found = pools.popitem()
    if problems := sorted(_extractor_problems(found)):
        raise InputError(f"{file}:{line}: {problem}" for line, problem in problems)
    return name, tuple(sorted((extractor for _, extractor in found), key=lambda extractor: extractor.name))


def _has_entries(raw: object) -> bool:
    if not isinstance(raw, dict) or raw.keys() - {PRECEDENCE} != {FIELD}:
        return False
    return isinstance(raw[FIELD], list) and len(raw[FIELD]) > 0


def _extractor(raw: object, last_only: bool) -> Extractor:
    """Parse one entry of ``sharingAffinity`` into an extractor. Raises `BadObject`, also for unknown fields.

    ``last_only`` says that only the last config of a kind counts (``configPrecedence``).
    """
    entry = Reader(raw if isinstance(raw, dict) else {}, "", (names.DRIVER_KIND, "", ""))
    if unknown := entry.unknown(*_ENTRY_FIELDS):
        raise entry.fail(unknown[0], f"unknown field; an entry can have {', '.join(_ENTRY_FIELDS)}")
    return read_driver_extractor(entry, [], last_only=last_only)


def _message(error: BadObject) -> str:
    if error.path == "$":
        return error.problem
    if error.problem.endswith("not a string"):
        return f"{error.path}: must be a string; put it in quotes"
    return f"{error.path}: {error.problem}"


def _extractor_problems(found: Sequence[tuple[int, Extractor]]) -> Iterator[_Problem]:
    """Yield a line number and a message for each problem of the extractors, which ``found`` has by line.

    Problems are a repeated name, an invalid extractor, and a total cost above the pool's budget.
    """
    evaluator = CelEvaluator()
    first: dict[str, int] = {}
    total = 0
    for line, extractor in found:
        if extractor.name in first:
            yield line, f"{extractor.name}: already declared in line {first[extractor.name]}"
        first.setdefault(extractor.name, line)
        if problems := extractor_problems([extractor]):
            yield line, problems[0]
        elif problem := evaluator.problem(extractor.expression):
            yield line, f"{extractor.name}: {problem.splitlines()[0]}"
        else:
            total += evaluator.estimate(extractor.expression) or 0
            if total > names.POOL_COST_BUDGET:
                yield (
                    line,
                    f"{extractor.name}: for the extractors up to here, {estimated_cost(total)}, over "
                    f"the budget of {names.POOL_COST_BUDGET}; {cost_advice(extractor.expression)}",
                )
                return
