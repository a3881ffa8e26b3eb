"""Finds the problems of a SharingAffinitySlice or -Driver, and words them as the API server does.

Paths, values and reasons follow the messages for a CEL selector of a DeviceClass, which drivers' authors
know. The rules are elsewhere: the schema is in the CRD, `kubernetes_cel` compiles expressions, and `pools`
compares the slices of a pool.

A change outside of ``spec`` is never refused, so that finalizers and owners of an invalid slice can be
removed.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, override

from kubernetes_cel import CompileError, Environment
from sharing_affinity.affinity import pools
from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.api import (
    AffinityDriver,
    BadObject,
    MetadataSlice,
    names,
    parse_affinity_driver,
    parse_metadata_slice,
)


@dataclass(frozen=True, slots=True)
class FieldError:
    """An invalid field: its path, the kind of error, the value (None if it is of no help), and the reason."""

    path: str
    problem: str
    value: str | None
    detail: str

    @override
    def __str__(self) -> str:
        value = "" if self.value is None else f" {json.dumps(self.value, ensure_ascii=False)}:"
        return f"{self.path}: {self.problem}:{value} {self.detail}"


def judge(
    raw: Mapping[str, Any],
    old: Mapping[str, Any] | None,
    peers: Iterable[MetadataSlice],
    environment: Environment,
) -> list[FieldError]:
    """Return all invalid fields of the SharingAffinitySlice ``raw``.

    ``old`` is the stored slice, and ``peers`` are the slices of the same pool.

    Peers of other generations, and the stored version of the slice itself, do not count.
    """
    if old is not None and old.get("spec") == raw.get("spec"):
        return []
    try:
        found = parse_metadata_slice(raw)
    except BadObject as problem:
        return [FieldError(problem.path, "Invalid value", None, problem.problem)]
    findings = list(_extractors(found, environment))
    same = [
        peer for peer in peers if peer.generation == found.generation and peer.meta.name != found.meta.name
    ]
    findings += _together(found, sorted(same, key=lambda peer: peer.meta.name), environment)
    return findings


def judge_driver(
    raw: Mapping[str, Any], old: Mapping[str, Any] | None, environment: Environment
) -> list[FieldError]:
    """Return all invalid fields of the SharingAffinityDriver ``raw``. ``old`` is the stored object."""
    if old is not None and old.get("spec") == raw.get("spec"):
        return []
    try:
        found = parse_affinity_driver(raw)
    except BadObject as problem:
        return [FieldError(problem.path, "Invalid value", None, problem.problem)]
    together = pools.extractor_problems([found], pools.estimates(environment))
    return [
        *_extractors(found, environment),
        *(FieldError("spec.sharingAffinity", "Forbidden", None, problem.message) for problem in together),
    ]


def message(name: str, findings: Sequence[FieldError], kind: str = names.SLICE_KIND) -> str:
    """Return one message with all field errors, in the format of the API server."""
    texts = list(map(str, findings))
    said = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
    return f'{kind}.{names.GROUP} "{name}" is invalid: {said}'


def _extractors(found: MetadataSlice | AffinityDriver, environment: Environment) -> Iterator[FieldError]:
    for index, extractor in enumerate(found.extractors):
        path = f"spec.sharingAffinity[{index}].expression"
        try:
            estimate = environment.compile(extractor.expression, output="string").estimate.max
        except CompileError as error:
            yield FieldError(
                path, "Invalid value", extractor.expression, f"compilation failed: {error.message}"
            )
            continue
        if estimate > names.POOL_COST_BUDGET:
            detail = (
                f"too complex, exceeds cost limit: {estimated_cost(estimate)}, the budget of a pool is "
                f"{names.POOL_COST_BUDGET}; {cost_advice(extractor.expression)}"
            )
            yield FieldError(path, "Forbidden", None, detail)


def _together(
    found: MetadataSlice, peers: Sequence[MetadataSlice], environment: Environment
) -> Iterator[FieldError]:
    for problem in pools.extractor_problems([*peers, found], pools.estimates(environment)):
        if problem.owner is not found:
            continue
        if problem.index is None:
            yield FieldError(
                "spec.sharingAffinity", "Forbidden", None, f"pool {found.pool}: {problem.message}"
            )
        else:
            name = found.extractors[problem.index].name
            yield FieldError(problem.path, "Duplicate value", name, f"pool {found.pool}: {problem.message}")
