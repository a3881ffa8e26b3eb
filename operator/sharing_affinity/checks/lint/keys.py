"""Finds the keys in files that protect nothing, by the claims and pods of the same files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from sharing_affinity.api import Pod, names, parse_affinity_driver, parse_class, parse_pod
from sharing_affinity.api.controllers import VERSIONS, parse_controller
from sharing_affinity.engine.workloads.objects import WorkloadObjects
from sharing_affinity.engine.workloads.reader import Workloads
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
    namespaces = {_name(raw): _labels(raw) for raw in raws if raw["kind"] == "Namespace"}
    workloads = Workloads(WorkloadObjects({}), {}, {one.meta.name: one for one in classes}, namespaces)
    pods = [
        pod if pod.node_name else workloads.successor(replace(pod, scheduled=True))
        for raw in raws
        for pod in _pods(raw)
    ]
    used = {(pod.meta.namespace, entry.template) for pod in pods for entry in pod.claims}
    for key in sorted(used - {one.key for one in templates}):
        templates += workloads.templates(*key)  # those of converted extended resources
    publishing = set(values_at([raw for raw in raws if has_extractors(raw)], "spec.driver", str))
    for document in declared:
        for driver in valid(parse_affinity_driver, [document.raw]):
            if driver.meta.name not in publishing:  # otherwise its own extractors apply
                for gap in gaps(driver, collect(driver.meta.name, claims, templates, pods, classes)):
                    yield document, path_of(driver, gap), f"extractor {gap.key}: {gap.problem}; {gap.remedy}"


def _pods(raw: Mapping[str, Any]) -> Iterator[Pod]:
    """Yield a pod, or the next pod of a workload. For other projects' kinds, that is the bare template."""
    metadata = {"name": _name(raw), "namespace": next(values_at(raw, "metadata.namespace", str), "default")}
    if raw["kind"] in (*VERSIONS, "CronJob"):
        yield from (one.next_pod() for one in valid(parse_controller, [{**raw, "metadata": metadata}]))
        return
    paths = ("spec.template", "spec.jobTemplate.spec.template")
    for pod in [raw] if raw["kind"] == "Pod" else (one for p in paths for one in values_at(raw, p, dict)):
        yield from valid(
            parse_pod, [{**pod, "kind": "Pod", "metadata": {**metadata, "labels": _labels(pod)}}]
        )


def _name(raw: Mapping[str, Any]) -> str:
    return next(values_at(raw, "metadata.name", str), "") or "any"


def _labels(raw: Mapping[str, Any]) -> dict[str, str]:
    return next(values_at(raw, "metadata.labels", dict), {})
