"""Finds typos in the extractors of optional keys, for ``preflight`` and ``doctor``.

No pod waits because of such a typo. Each claim gets the default, so different settings share a device.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from sharing_affinity.api import AffinityDriver
from sharing_affinity.api.unread import unread
from sharing_affinity.checks.verdicts import WARNING, Finding
from sharing_affinity.manifests.first_mistakes import configs_of


def findings(driver: AffinityDriver, objects: Iterable[Mapping[str, Any]]) -> Iterator[Finding]:
    """Compare the extractors with the claims, templates and DeviceClasses among the objects."""
    optional = [extractor for extractor in driver.extractors if extractor.default or extractor.preferred]
    if not optional:
        return
    configs = [config.parameters for config in configs_of(objects).get(driver.meta.name, ())]
    for extractor in optional:
        if other := unread(extractor, driver.extractors, configs):
            effect = "all get its default" if extractor.default else "it orders no devices"
            found = (
                f"driver {driver.meta.name}, key {extractor.name}: no claim has the {other.noun} "
                f'"{other.wanted}", so {effect}'
            )
            yield Finding(
                "extractors", WARNING, found, f"correct the extractor or the claims; {other.remedy}"
            )
