"""The annotation that rolls out extractors on a pool, instead of its driver's own.

`sharing-affinity extractors` writes it to the pool's first SharingAffinitySlice. The driver publishes these
extractors under a new generation, since only drivers write the spec of slices. A roll-out ends when a newer
driver version has the same extractors. One with ``hold`` does not end by itself: it keeps a pool unchanged
while drivers are replaced.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from sharing_affinity.api import names
from sharing_affinity.api.extractors import (
    Extractor,
    extractor_problems,
    read_slice_extractors,
    same_extractors,
)
from sharing_affinity.api.parsing.reader import Reader

_Object = dict[str, Any]
_DOCUMENT = (names.SLICE_KIND, "", "")


@dataclass(frozen=True, slots=True)
class Rollout:
    """The extractors to publish on a pool."""

    extractors: tuple[Extractor, ...]
    hold: bool = False

    def finished(self, own: Iterable[Extractor]) -> bool:
        """Whether the driver's own extractors make the roll-out unnecessary."""
        return not self.hold and same_extractors(self.extractors, own)


def published(metadata: Sequence[Mapping[str, Any]]) -> tuple[Extractor, ...]:
    """The extractors in a pool's SharingAffinitySlices of the newest generation."""
    newest = max((item["spec"]["pool"].get("generation", 0) for item in metadata), default=0)
    return tuple(
        extractor
        for item in metadata
        if item["spec"]["pool"].get("generation", 0) == newest
        for extractor in read_slice_extractors(Reader(item["spec"], "spec", _DOCUMENT), [])
    )


def rolled_out(metadata: Iterable[Mapping[str, Any]]) -> Rollout | None:
    """The roll-out among a pool's SharingAffinitySlices."""
    for item in metadata:
        annotations = item["metadata"].get("annotations") or {}
        if names.EXTRACTORS_ANNOTATION in annotations:
            return decode(annotations[names.EXTRACTORS_ANNOTATION])
    return None


def with_rollout(item: _Object, rollout: Rollout | None) -> _Object:
    """The SharingAffinitySlice with this annotation; None removes it."""
    annotations = dict(item["metadata"].get("annotations") or {})
    annotations.pop(names.EXTRACTORS_ANNOTATION, None)
    if rollout is not None:
        annotations[names.EXTRACTORS_ANNOTATION] = encode(rollout)
    return {**item, "metadata": {**item["metadata"], "annotations": annotations}}


def encode(rollout: Rollout) -> str:
    """The annotation's value."""
    content: _Object = {"sharingAffinity": [extractor.as_json() for extractor in rollout.extractors]}
    if rollout.hold:
        content["hold"] = True
    return json.dumps(content, separators=(",", ":"))


def decode(text: str) -> Rollout | None:
    """The roll-out in an annotation; None if the value is invalid, which has no effect."""
    unknown: list[str] = []
    try:
        content = json.loads(text)
        extractors = read_slice_extractors(Reader(content, "", _DOCUMENT), unknown)
    except ValueError, AttributeError:
        return None
    if not extractors or unknown or extractor_problems(extractors):
        return None
    return Rollout(extractors, content.get("hold") is True)
