"""Measures how many pods share a device, for each set of key values, such as a tier.

Pods with other values on a mixed device count too, because they compete for that device. Otherwise a mixed
device would look less crowded than it is.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from sharing_affinity.api import KeyMap, keys

Tier = tuple[str, KeyMap]
"""A driver, and the values of its required and preferred keys."""


class Density(NamedTuple):
    """The pods of one tier, and their devices. ``load`` adds up the pods of all tiers on each of these."""

    pods: int = 0
    devices: int = 0
    load: int = 0

    @property
    def pods_per_device(self) -> float:
        return self.load / self.devices if self.devices else 0.0


class Change(NamedTuple):
    """The density of one tier before and after the moves."""

    driver: str
    values: KeyMap
    before: Density
    after: Density

    @property
    def name(self) -> str:
        return keys.render(self.values) or "(no keys)"

    @property
    def figures(self) -> str:
        return f"{self.before.pods_per_device:.1f}, then {self.after.pods_per_device:.1f}"


def changes(before: Mapping[Tier, Density], after: Mapping[Tier, Density]) -> list[Change]:
    """Pair the densities of each tier. The tiers whose density changes come first, and then the others."""
    found = [
        Change(*tier, before.get(tier, Density()), after.get(tier, Density()))
        for tier in sorted({*before, *after})
    ]
    return sorted(found, key=lambda change: change.before == change.after)
