"""Counts the claims that give each key its value, and those that take its default."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from sharing_affinity.api import Extractor
from sharing_affinity.api.extractors import FieldExtractor, LabelExtractor
from sharing_affinity.checks.findings import OK, CheckResult
from sharing_affinity.checks.keys.samples import Sample, Samples
from sharing_affinity.checks.snapshot import Snapshot


class Count(NamedTuple):
    """``without`` have no value: the key has no default, or its extractor fails on them."""

    given: int
    defaulted: int
    without: int


class KeyCounts(NamedTuple):
    """``source`` says what the key reads."""

    key: str
    source: str
    claims: Count
    templates: Count


def of_keys(snapshot: Snapshot) -> Iterator[CheckResult]:
    for samples in snapshot.samples:
        for one in counts(samples):
            of_templates = f"; {_of(one.templates, 'template')}" if any(one.templates) else ""
            key = f"driver {samples.driver.meta.name}, key {one.key} ({one.source})"
            yield CheckResult("keys", OK, f"{key}: {_of(one.claims, 'claim')}{of_templates}")


def _of(count: Count, noun: str) -> str:
    if not any(count):
        return f"no {noun} yet"
    without = f", {count.without} have none" if count.without else ""
    return (
        f"of {sum(count)} {noun}(s), {count.given} give a value, {count.defaulted} take the default{without}"
    )


def counts(samples: Samples) -> list[KeyCounts]:
    """Count for each key. For a key from a pod label, only claims with a pod count."""
    return [
        KeyCounts(
            one.name,
            _source(one),
            _count(one, samples, samples.claims),
            _count(one, samples, samples.templates),
        )
        for one in samples.driver.extractors
        if samples.can_read(one)
    ]


def _count(extractor: Extractor, samples: Samples, of: Iterable[Sample]) -> Count:
    given = defaulted = without = 0
    for sample in of:
        if not isinstance(extractor, LabelExtractor):
            values = [samples.value(extractor, configs) for configs in sample.requests]
        elif sample.labels is not None:
            values = [sample.labels.get(extractor.label, "")]
        else:
            continue
        if any(values):
            given += 1
        elif extractor.default and None not in values:
            defaulted += 1
        else:
            without += 1
    return Count(given, defaulted, without)


def _source(extractor: Extractor) -> str:
    if isinstance(extractor, LabelExtractor):
        return f"pod label {extractor.label}"
    return f"field {extractor.field}" if isinstance(extractor, FieldExtractor) else "expression"
