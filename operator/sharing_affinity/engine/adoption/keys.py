"""Gives :mod:`key_use` the objects that an engine knows."""

from __future__ import annotations

from collections.abc import Iterable

from sharing_affinity.api import Claim, DeviceClass
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.types import DriverStatus
from sharing_affinity.key_use.samples import Samples, collect


def applies(status: DriverStatus) -> bool:
    """Whether the keys of a SharingAffinityDriver count, because not all its pools have their own."""
    return not status.overridden or len(status.overridden) < status.pools


def samples_of(driver: str, inventory: Inventory, templates: Iterable[Claim]) -> Samples:
    """``templates`` are the claims that templates make, named as their templates."""
    classes = (one for one in dict(inventory.setting)["DeviceClass"] if isinstance(one, DeviceClass))
    pods = (*inventory.pods, *(pod for _, pod in inventory.idle))
    return collect(driver, inventory.claims, templates, pods, classes)
