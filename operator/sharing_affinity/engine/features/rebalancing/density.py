"""Measures how many pods share a device, for each set of key values, such as a tier.

Pods with other values on a mixed device count too, because they compete for that device. Otherwise a mixed
device would look less crowded than it is.
"""

from collections.abc import Mapping
from typing import NamedTuple

from sharing_affinity.api import KeyMap, keys

type Tier = tuple[str, KeyMap]
"""A driver, and the values of its required and preferred keys."""


class Density(NamedTuple):
    """The numbers of pods and of devices of one tier, which is one set of key values.

    ``load`` is the total number of pods on these devices, including pods of other tiers.
    """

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
    """Return each tier's pods per device before and after the moves. Tiers that change come first."""
    found = [
        Change(*tier, before.get(tier, Density()), after.get(tier, Density()))
        for tier in sorted({*before, *after})
    ]
    return sorted(found, key=lambda change: change.before == change.after)
