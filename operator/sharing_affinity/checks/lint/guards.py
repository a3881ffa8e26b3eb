"""Suggests a guard for each extractor that fails on a config without its field.

Such an extractor is valid, so this is no finding. But one user's typo then counts as an error of the driver.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

from sharing_affinity.api import BadObject, DeviceConfig, Extractor
from sharing_affinity.api.classes import FROM_CLAIM
from sharing_affinity.api.config_fields import fields_of
from sharing_affinity.api.extractors import read_extractors
from sharing_affinity.api.reader import Reader
from sharing_affinity.extraction import CelEvaluator, SliceError, extract
from sharing_affinity.manifests.documents import Document
from sharing_affinity.manifests.request_keys import has_extractors

_PLAIN = re.compile(r"\w+(\.\w+)+")


def suggestions(documents: Sequence[Document]) -> Iterator[str]:
    """Yield one line for each extractor, however many pools have it."""
    first: dict[Extractor, tuple[Document, int]] = {}
    for document in documents:
        if has_extractors(document.raw):
            with suppress(BadObject):  # a finding says so
                spec = Reader.document_of(document.raw, document.raw["kind"]).obj("spec")
                for index, extractor in enumerate(read_extractors(spec, [])):
                    first.setdefault(extractor, (document, index))
    evaluator = CelEvaluator()
    for extractor, (document, index) in first.items():
        if advice := _advice(extractor, evaluator):
            yield f"{document.locate(f'spec.sharingAffinity[{index}].expression')}: {advice}"


def _advice(extractor: Extractor, evaluator: CelEvaluator) -> str:
    for field in fields_of(extractor.expression):
        empty = {"apiVersion": f"{extractor.api_group}/v1", "kind": extractor.kind, **field.config_type}
        outcome = extract([extractor], [DeviceConfig(FROM_CLAIM, (), "", json.dumps(empty))], evaluator)
        if isinstance(outcome, SliceError) and outcome.lacks_field == field.path[0]:
            steps = (f".?{name}" if name.isidentifier() else f"[?{json.dumps(name)}]" for name in field.path)
            optional = f"parameters{''.join(steps)}"
            # The result of orValue() has no known size, so no function may read it.
            guard = f'write {optional}.hasValue() ? ... : ""'
            if _PLAIN.fullmatch(extractor.expression.strip()):
                guard = f'write {optional}.orValue("")'
            return f'extractor {extractor.name} fails if a claim lacks "{".".join(field.path)}"; {guard}'
    return ""
