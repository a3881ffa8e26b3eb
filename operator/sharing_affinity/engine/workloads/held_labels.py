"""Compares the pod labels in a claim's allocation with those of a pod.

They differ if the pod was relabelled, or shares the claim of another pod.
"""

from collections.abc import Mapping
from typing import NamedTuple

from sharing_affinity.affinity.holder_labels import holder_labels
from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.api import Claim
from sharing_affinity.api.extractors import LabelExtractor


class HeldLabel(NamedTuple):
    """The value that an allocated claim has for a key from a pod label. It is empty if there is none."""

    claim: str
    driver: str
    extractor: LabelExtractor
    value: str

    def differs(self, labels: Mapping[str, str]) -> bool:
        """Check whether a pod with these labels would get another value for the key than the claim has."""
        return self.extractor.value(labels) != self.value


def held_labels(claim: Claim, pools: Mapping[PoolId, Pool], of_pod: Mapping[str, str]) -> list[HeldLabel]:
    """List the values that an allocated claim has for the required keys that come from pod labels.

    ``of_pod`` are the labels of the claim's pod. They count where the allocation has stored none.
    """
    if (allocation := claim.allocation) is None:
        return []
    held = (pools.get((one.driver, one.pool)) for one in allocation.results if not one.admin)
    extractors = {
        (pool.driver, one): None for pool in held if pool and pool.label_keys for one in pool.extractors
    }
    return [
        HeldLabel(
            claim.meta.name, driver, one, one.value(holder_labels(claim, {one.name: one.label}, of_pod))
        )
        for driver, one in extractors
        if isinstance(one, LabelExtractor)
    ]
