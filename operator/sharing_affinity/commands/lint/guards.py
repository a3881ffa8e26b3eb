"""Suggests a presence check for each extractor that fails on a config that lacks the extractor's field.

Such an extractor is valid, so this is not a finding. But one user's typo then counts as an error of the
driver.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from sharing_affinity.affinity.cost_advice import quoted
from sharing_affinity.affinity.extraction import CelEvaluator, SliceError, extract
from sharing_affinity.api import BadObject, DeviceConfig, Extractor
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.sharing.config_fields import Field, fields_of
from sharing_affinity.checks.keys.extractors import replacement
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.files.request_keys import has_extractors, parse_extractors

_MAX_SHOWN = 300
"""The maximum length of an expression that a suggestion repeats."""


def suggestions(documents: Sequence[Document]) -> Iterator[str]:
    """Yield one suggestion for each extractor that fails on a missing field, even if many pools have it."""
    first: dict[Extractor, tuple[Document, int]] = {}
    for document in documents:
        if has_extractors(document.raw):
            with suppress(BadObject):  # a finding says so
                for index, extractor in enumerate(parse_extractors(document.raw).extractors):
                    first.setdefault(extractor, (document, index))
    evaluator = CelEvaluator()
    for extractor, (document, index) in first.items():
        if advice := _advice(document, extractor, evaluator):
            yield f"{document.locate(f'spec.sharingAffinity[{index}].expression')}: {advice}"


def _advice(document: Document, extractor: Extractor, evaluator: CelEvaluator) -> str:
    extractor = replace(extractor, preferred=False)  # `extract` would skip it
    for field in fields_of(extractor.expression):
        empty = {"apiVersion": f"{extractor.api_group}/v1", "kind": extractor.kind, **field.config_type}
        outcome = extract([extractor], [DeviceConfig(FROM_CLAIM, (), "", json.dumps(empty))], evaluator)
        if isinstance(outcome, SliceError) and outcome.lacks_field == field.path[0]:
            guard = replacement(document.raw["kind"], extractor) or _guard(extractor.expression, field)
            return f'extractor {extractor.name} fails if a claim lacks "{".".join(field.path)}"; {guard}'
    return ""


def _guard(expression: str, field: Field) -> str:
    """Return advice on how to make an expression check that its field exists.

    The advice has the whole new expression if wrapping the old one in a condition changes no value.
    """
    steps = (f".?{name}" if name.isidentifier() else f"[?{json.dumps(name)}]" for name in field.path)
    # The result of orValue() has no known size, so no function may read it.
    test = f"parameters{''.join(steps)}.hasValue()"
    has_branches = any(sign in expression for sign in ("?", "||", "&&", "has(", "//"))
    if len(fields_of(expression)) == 1 and not has_branches and len(expression) <= _MAX_SHOWN:
        whole = f'{test} ? {expression.strip()} : ""'
        return f"write {quoted(whole)}"
    return f'read the field only if {test}, and return "" otherwise'
