"""Finds pods that were meant to have the label of a key, and lack it. The texts name no value."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.extractors import POD_LABEL, LabelExtractor, label_keys
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.api.parsing.spelling import is_slip
from sharing_affinity.checks.findings import CheckResult, on_field, on_key
from sharing_affinity.checks.keys.gaps import effect_of
from sharing_affinity.checks.keys.samples import Samples
from sharing_affinity.checks.snapshot import Snapshot, claims_of

CHECK: Final = "keys"
_POD_LABELS: Final = {"Pod": "metadata.labels", "CronJob": "spec.jobTemplate.spec.template.metadata.labels"}


def unused(snapshot: Snapshot) -> Iterator[CheckResult]:
    return _unused(snapshot, lambda label, key: is_slip(label, key.label))


def similar(snapshot: Snapshot) -> Iterator[CheckResult]:
    return _unused(snapshot, lambda label, key: _is_alike(label, key) and not is_slip(label, key.label))


def _unused(snapshot: Snapshot, is_meant: Callable[[str, LabelExtractor], bool]) -> Iterator[CheckResult]:
    """Find keys whose label no pod has. That is right if nobody needs it yet, so a like name must exist."""
    for samples, key in _keys(snapshot):
        if _is_used(samples, key):
            continue
        for label in _other_labels(samples, key):
            if is_meant(label, key):
                effect = effect_of(key) if key.default or key.preferred else "all pods wait"
                problem = f'no pod has the label "{key.label}", so {effect}'
                yield on_key(samples.driver, key.name, POD_LABEL, problem, f'did you mean "{label}"?')
                break


def misspelt(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find swapped letters. One letter more or less can make another word, as in ``mode`` and ``model``."""
    for samples, key in _keys(snapshot):
        others = _other_labels(samples, key)
        slips = [label for label in others if len(label) == len(key.label) and is_slip(label, key.label)]
        if not slips or not _is_used(samples, key):
            continue
        for ref, pod in _lacking(samples.pods, key).items():
            for label in filter(pod.labels.get, slips):
                path = _POD_LABELS.get(ref.kind, "spec.template.metadata.labels")
                problem = f'key {key.name} does not read the label "{label}"'
                yield on_field(CHECK, ref, path, problem, f'did you mean "{key.label}"?')


def on_workloads(snapshot: Snapshot) -> Iterator[CheckResult]:
    for samples, key in _keys(snapshot):
        for ref in _lacking(samples.pods, key):
            for path in _places(snapshot, ref, key, "spec.jobTemplate.metadata.labels")[:1]:
                yield _not_on_pods(ref, path, key, "move this label into the pod template")


def elsewhere(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find namespaces and claim templates that have a label, while none of their pods has it."""
    remedy = "add this label to the pod templates"
    for samples, key in _keys(snapshot):
        users = [(ref, pod) for _, pod in samples.pods for ref in claims_of(pod)]
        for ref in _lacking(users, key):
            for path in _places(snapshot, ref, key, "spec.metadata.labels")[:1]:
                yield _not_on_pods(ref, path, key, remedy)
        for ref in _lacking(
            [(Ref("Namespace", "", pod.meta.namespace), pod) for _, pod in samples.pods], key
        ):
            if _sets(snapshot.inventory.namespaces.get(ref.name, {}), key):
                yield _not_on_pods(ref, "metadata.labels", key, remedy)


def _keys(snapshot: Snapshot) -> Iterator[tuple[Samples, LabelExtractor]]:
    for samples in snapshot.samples:
        snapshot.pause()
        yield from ((samples, key) for key in samples.driver.extractors if isinstance(key, LabelExtractor))


def _is_used(samples: Samples, key: LabelExtractor) -> bool:
    return any(pod.labels.get(key.label) for _, pod in samples.pods)


def _lacking(pods: Sequence[tuple[Ref, Pod]], key: LabelExtractor) -> dict[Ref, Pod]:
    """Select the objects of which no pod has the label. A webhook may add what a template lacks."""
    having = {ref for ref, pod in pods if pod.labels.get(key.label)}
    return {ref: pod for ref, pod in pods if ref not in having}


def _other_labels(samples: Samples, key: LabelExtractor) -> list[str]:
    """List the labels that may stand for that of a key: no key reads them, and no pod has both."""
    every = {label for _, pod in samples.pods for label, value in pod.labels.items() if value}
    beside = {label for _, pod in samples.pods if pod.labels.get(key.label) for label in pod.labels}
    return sorted(every - beside - set(label_keys(samples.driver.extractors).values()))


def _is_alike(label: str, key: LabelExtractor) -> bool:
    """Compare names without prefixes. A bare ``tier`` has many meanings, and counts only if all pods wait."""
    (prefix, _, name), (domain, _, wanted) = label.lower().rpartition("/"), key.label.rpartition("/")
    words = re.split("[-_.]", name) if prefix == domain else [name]
    return bool(prefix or not (key.default or key.preferred)) and (
        is_slip(name, wanted) or key.name.lower() in words
    )


def _sets(labels: Mapping[str, object], key: LabelExtractor) -> bool:
    return labels.get(key.label) not in (None, "", key.default)


def _places(snapshot: Snapshot, ref: Ref, key: LabelExtractor, inner: str) -> list[str]:
    raw, paths = snapshot.by_ref.get(ref), ("metadata.labels", inner)
    return [path for path in paths for labels in values_at(raw, path, dict) if _sets(labels, key)]


def _not_on_pods(ref: Ref, path: str, key: LabelExtractor, remedy: str) -> CheckResult:
    return on_field(CHECK, ref, path, f"key {key.name} reads {key.label} from pods, which lack it", remedy)
