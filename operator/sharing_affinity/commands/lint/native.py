"""Finds settings that the operator accepts, but the native sharing affinity of Kubernetes does not.

The field ``ResourceSlice.spec.sharingAffinity`` allows shorter names. Its expressions can use only the
variable ``parameters``. A claim cannot override a key of its DeviceClass. It has no ``default``,
``configPrecedence``, ``preferred``, ``podLabel`` or ``shareWithin``, and kube-scheduler ignores the strategy
NeverSetLock.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from kubernetes_cel import CompileError, Environment
from sharing_affinity.affinity.extraction import (
    CelEvaluator,
    ClaimError,
    Extracted,
    Unsatisfied,
    extract,
    in_scope_configs,
)
from sharing_affinity.api import BadObject, MetadataSlice, names
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.extractors import (
    DEFAULT,
    FIELD,
    POD_LABEL,
    PRECEDENCE,
    PREFERRED,
    FieldExtractor,
    LabelExtractor,
    expanded,
)
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing.bounds import ACCEPTED_VALUES, LOCK_LIMITS
from sharing_affinity.api.sharing.custom_objects import SHARE_WITHIN
from sharing_affinity.commands.lint.slices import LintFinding, finding
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.files.request_keys import (
    CLAIM_KINDS,
    has_extractors,
    parse_extractors,
    requests,
)

_LABEL: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def native_findings(documents: Sequence[Document]) -> Iterator[LintFinding]:
    """Yield what in the documents works with the operator, but not with Kubernetes' native sharing affinity.

    Slices, SharingAffinityDrivers, claims and claim templates are checked.
    """
    slices = []
    for document in documents:
        if has_extractors(document.raw):
            with suppress(BadObject):
                slices.append(parse_extractors(document.raw))
                yield from _extractors(document, slices[-1])
        elif document.raw["kind"] in CLAIM_KINDS:
            with suppress(BadObject):
                yield from _strategy(document)
    yield from _claims(documents, slices)


def _strategy(document: Document) -> Iterator[LintFinding]:
    root = Reader.document_of(document.raw, document.raw["kind"])
    for labels in (owner.obj("metadata").obj("labels") for owner in (root, root.obj("spec"))):
        if labels.data.get(names.STRATEGY_LABEL) == names.NEVER_SET_LOCK:
            message = f"the native feature has no {names.NEVER_SET_LOCK}; claims would lock clean devices"
            yield finding(document, labels.path, "native", message)
            return


def _extractors(document: Document, metadata: MetadataSlice) -> Iterator[LintFinding]:
    native = Environment.admission(variables=("parameters",))
    if any(extractor.last_only for extractor in metadata.extractors):
        message = "the native field has no configPrecedence; each request needs one value for each key"
        yield finding(document, f"spec.{PRECEDENCE}", "native", message)
    if document.raw["kind"] == names.DRIVER_KIND and document.raw["spec"].get(SHARE_WITHIN):
        message = (
            f"the native field has no {SHARE_WITHIN}; claims of different namespaces would share devices"
        )
        yield finding(document, f"spec.{SHARE_WITHIN}", "native", message)
    for bound in (LOCK_LIMITS, ACCEPTED_VALUES):
        if document.raw["kind"] == names.DRIVER_KIND and document.raw["spec"].get(bound):
            message = f"the native feature has no {bound}; one namespace could lock all devices to any values"
            yield finding(document, f"spec.{bound}", "native", message)
    for index, extractor in enumerate(metadata.extractors):
        path = f"spec.sharingAffinity[{index}]"
        if extractor.preferred:
            message = f"{extractor.name}: the native field has no preferred keys; leave the key out"
            yield finding(document, f"{path}.{PREFERRED}", "native", message)
            continue
        if isinstance(extractor, LabelExtractor):
            message = f"{extractor.name}: the native field reads no pod labels; all pods would share devices"
            yield finding(document, f"{path}.{POD_LABEL}", "native", message)
            continue
        if extractor.default:
            message = f"{extractor.name}: the native field has no default; set the key in every claim"
            yield finding(document, f"{path}.{DEFAULT}", "native", message)
        if isinstance(extractor, FieldExtractor):
            message = (
                f"{extractor.name}: the native feature needs an expression; "
                "`sharing-affinity extractors expand` prints it"
            )
            yield finding(document, f"{path}.{FIELD}", "native", message)
        if not _LABEL.fullmatch(extractor.name):
            message = f"{extractor.name}: must be a lower-case DNS label of at most 63 characters"
            yield finding(document, f"{path}.name", "native", message)
        if CelEvaluator().problem(extractor.expression):
            continue
        try:
            native.compile(extractor.expression, output="string")
        except CompileError:
            message = (
                f"{extractor.name}: rename the variable object to parameters; the KEP's text has object, but "
                "its implementation does not"
            )
            yield finding(document, f"{path}.expression", "native", message)


def _claims(documents: Sequence[Document], slices: Sequence[MetadataSlice]) -> Iterator[LintFinding]:
    evaluator = CelEvaluator()
    if not slices:
        return
    for document, request in requests(documents, slices):
        configs = in_scope_configs(request.configs, request.driver, request.request)
        equals = [replace(config, source=FROM_CLAIM) for config in configs]
        native = [
            replace(expanded(extractor), default="", last_only=False) for extractor in request.extractors
        ]
        outcome = extract(native, equals, evaluator)
        if not isinstance(request.extraction, Extracted):
            continue
        if isinstance(outcome, ClaimError):
            within = isinstance(extract(native, configs, evaluator), ClaimError)
            message = (
                f"request {request.request}: {'its configs' if within else 'the claim and its DeviceClass'} "
                f"set different values for sharing affinity key {outcome.key}; set the key in one of them"
            )
            yield finding(document, "spec", "native", message)
        elif isinstance(outcome, Unsatisfied) and configs:
            # Without a config for the driver, the request may be for other devices.
            keys = ", ".join(outcome.missing)
            message = f"request {request.request}: relies on the default of key {keys}; set the key"
            yield finding(document, "spec", "native", message)
