"""Finds what the native sharing affinity of Kubernetes refuses, and the operator accepts.

The field ``ResourceSlice.spec.sharingAffinity`` allows shorter names. Its expressions can use only the
variable ``parameters``. A claim cannot override a key of its DeviceClass.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from kubernetes_cel import CompileError, Environment
from sharing_affinity.api import BadObject, MetadataSlice
from sharing_affinity.api.classes import FROM_CLAIM
from sharing_affinity.checks.lint.slices import LintFinding, finding
from sharing_affinity.extraction import CelEvaluator, ClaimError, Extracted, extract, in_scope_configs
from sharing_affinity.manifests.documents import Document
from sharing_affinity.manifests.request_keys import EXTRACTOR_KINDS, parse_extractors, requests

_LABEL: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def native_findings(documents: Sequence[Document]) -> Iterator[LintFinding]:
    """Find the problems of slices, and of the claims that use them, in addition to those of `lint`."""
    slices = []
    for document in documents:
        if document.raw["kind"] in EXTRACTOR_KINDS:
            with suppress(BadObject):
                slices.append(parse_extractors(document.raw))
                yield from _extractors(document, slices[-1])
    yield from _claims(documents, slices)


def _extractors(document: Document, metadata: MetadataSlice) -> Iterator[LintFinding]:
    native = Environment.admission(variables=("parameters",))
    for index, extractor in enumerate(metadata.extractors):
        path = f"spec.sharingAffinity[{index}]"
        if not _LABEL.fullmatch(extractor.name):
            message = f"{extractor.name}: must be a lower-case DNS label of at most 63 characters"
            yield finding(document, f"{path}.name", "native", message)
        if CelEvaluator().problem(extractor.expression):
            continue
        try:
            native.compile(extractor.expression, output="string")
        except CompileError:
            message = f"{extractor.name}: rename the variable object to parameters"
            yield finding(document, f"{path}.expression", "native", message)


def _claims(documents: Sequence[Document], slices: Sequence[MetadataSlice]) -> Iterator[LintFinding]:
    evaluator = CelEvaluator()
    for document, request in requests(documents, slices) if slices else ():
        configs = in_scope_configs(request.configs, request.driver, request.request)
        equals = [replace(config, source=FROM_CLAIM) for config in configs]
        outcome = extract(request.extractors, equals, evaluator)
        if isinstance(request.extraction, Extracted) and isinstance(outcome, ClaimError):
            message = (
                f"request {request.request}: the claim and its DeviceClass set different values for sharing "
                f"affinity key {outcome.key}; set the key in one of them"
            )
            yield finding(document, "spec", "native", message)
