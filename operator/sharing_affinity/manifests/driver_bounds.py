"""Finds the bounds of a SharingAffinityDriver that would guard nothing.

The schema cannot, because it sees no pools.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from sharing_affinity.api import AffinityDriver, MetadataSlice, ResourceSlice
from sharing_affinity.api.bounds import ACCEPTED_VALUES, LOCK_LIMITS
from sharing_affinity.command_errors import suggestion
from sharing_affinity.pools import Pool


def without_effect(
    declared: AffinityDriver, published: Iterable[Pool | MetadataSlice | ResourceSlice]
) -> Iterator[tuple[str, str]]:
    """Yield the field and the problem of each. Nothing is known before the driver has published a pool."""
    if not (own := [one for one in published if one.driver == declared.meta.name]):
        return
    keys = {extractor.name for one in own for extractor in (*one.extractors, *declared.required)}
    for key in declared.accepted_values.by_key if declared.accepted_values else ():
        if key not in keys:
            yield (
                f"spec.{ACCEPTED_VALUES}.{key}",
                f"no pool of the driver has this key{suggestion(key, sorted(keys))}",
            )
    if declared.lock_limits and not (keys or declared.by_namespace):
        yield (
            f"spec.{LOCK_LIMITS}",
            "without a required key or shareWithin, the devices have no locks to limit",
        )
