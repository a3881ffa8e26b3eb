"""The affinity keys of claims in files, with the extractors in files."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from sharing_affinity.affinity.extraction import CelEvaluator, RequestKeys, extract
from sharing_affinity.affinity.key_inputs import Pending, key_inputs
from sharing_affinity.api import (
    Extractor,
    MetadataSlice,
    names,
    parse_affinity_driver,
    parse_class,
    parse_metadata_slice,
    parse_slice,
)
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.simulator.files.claim_templates import checked
from sharing_affinity.simulator.files.claim_templates import parse as parse
from sharing_affinity.simulator.files.documents import Document, check_version, located
from sharing_affinity.simulator.files.native_pools import has_native_field

CLAIM_KINDS: Final = ("ResourceClaim", "ResourceClaimTemplate")
EXTRACTOR_KINDS: Final = (names.SLICE_KIND, names.DRIVER_KIND)


def requests(
    documents: Iterable[Document], slices: Iterable[MetadataSlice], expression: str | None = None
) -> Iterator[tuple[Document, RequestKeys]]:
    """Every request with the extractors of each driver. ``expression`` replaces them by one extractor.

    Keys from pod labels are left out, because a claim does not show them.
    """
    evaluator = CelEvaluator()
    every = list(documents)
    views = (located(d, parse_class) for d in every if d.raw["kind"] == "DeviceClass")
    classes = {view.meta.name: view for view in views}
    pools: dict[tuple[str, str], set[Extractor]] = {}
    for metadata in slices:
        pools.setdefault((metadata.driver, metadata.pool), set()).update(
            one for one in metadata.extractors if not isinstance(one, LabelExtractor)
        )
    published = {(driver, _ordered(extractors)) for (driver, _), extractors in pools.items()}
    for document in every:
        if document.raw["kind"] not in CLAIM_KINDS:
            continue
        check_version(document)
        claim = located(document, checked)
        one = (Extractor("expression", expression or ""),)
        sets = published or {(config.driver, one) for config in claim.configs}
        for name, spec in (way for request in claim.requests for way in request.alternatives()):
            for driver, extractors in sorted(sets, key=str):
                inputs = key_inputs(claim, driver, name, Pending(classes.get(spec.device_class)))
                keys = extract(extractors, inputs.configs, evaluator)
                yield (
                    document,
                    RequestKeys(claim.meta.name, name, driver, extractors, inputs.all_configs, keys),
                )


def _ordered(extractors: Iterable[Extractor]) -> tuple[Extractor, ...]:
    return tuple(sorted(extractors, key=lambda extractor: extractor.name))


def has_extractors(raw: Mapping[str, Any]) -> bool:
    """Whether an object is one for `parse_extractors`."""
    return raw["kind"] in EXTRACTOR_KINDS or has_native_field(raw)


def parse_extractors(raw: Mapping[str, Any]) -> MetadataSlice:
    """A slice of either kind, or a SharingAffinityDriver as the slice of a pool without a name."""
    if raw["kind"] == names.SLICE_KIND:
        return parse_metadata_slice(raw)
    if raw["kind"] == "ResourceSlice":
        own = parse_slice(raw)
        return MetadataSlice(own.meta, own.driver, own.pool, own.generation, own.count, own.extractors)
    found = parse_affinity_driver(raw)
    return MetadataSlice(found.meta, found.meta.name, "", 0, 0, found.extractors, found.unsupported)
