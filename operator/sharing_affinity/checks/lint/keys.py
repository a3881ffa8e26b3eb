"""Finds the keys in files that protect nothing, by the claims and pods of the same files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from sharing_affinity.api import BadObject, Pod, names, parse_affinity_driver, parse_class, parse_pod
from sharing_affinity.key_use.gaps import gaps, path_of
from sharing_affinity.key_use.samples import collect
from sharing_affinity.manifests import claim_templates
from sharing_affinity.manifests.documents import Document
from sharing_affinity.manifests.driver_names import values_at
from sharing_affinity.manifests.request_keys import CLAIM_KINDS, has_extractors
from sharing_affinity.manifests.workloads.workload import valid


def mistakes(documents: Sequence[Document]) -> Iterator[tuple[Document, str, str]]:
    """Yield the document, the path and the problem of each. The objects may be invalid."""
    declared = [one for one in documents if one.raw["kind"] == names.DRIVER_KIND]
    if not declared:
        return
    raws = [one.raw for one in documents]
    claims, templates = (
        list(valid(claim_templates.parse, (raw for raw in raws if raw["kind"] == kind)))
        for kind in CLAIM_KINDS
    )
    classes = list(valid(parse_class, (raw for raw in raws if raw["kind"] == "DeviceClass")))
    pods = [pod for raw in raws for pod in _pods(raw)]
    publishing = set(values_at([raw for raw in raws if has_extractors(raw)], "spec.driver", str))
    for document in declared:
        for driver in valid(parse_affinity_driver, [document.raw]):
            if driver.meta.name not in publishing:  # otherwise its own extractors apply
                for gap in gaps(driver, collect(driver.meta.name, claims, templates, pods, classes)):
                    yield document, path_of(driver, gap), f"extractor {gap.key}: {gap.problem}; {gap.remedy}"


def _pods(raw: Mapping[str, Any]) -> Iterator[Pod]:
    """Yield a pod, or the pod template of a workload."""
    namespace = next(values_at(raw, "metadata.namespace", str), "default")
    templates = (
        one
        for path in ("spec.template", "spec.jobTemplate.spec.template")
        for one in values_at(raw, path, dict)
    )
    for pod in [raw] if raw["kind"] == "Pod" else templates:
        metadata = {
            "name": "any",
            "namespace": namespace,
            "labels": next(values_at(pod, "metadata.labels", dict), {}),
        }
        with suppress(BadObject):
            yield parse_pod({**pod, "kind": "Pod", "metadata": metadata})
