"""Views of SharingAffinitySlices and SharingAffinityDrivers."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.apps.shares import Share, parse_share
from sharing_affinity.api.extractors import (
    PRECEDENCE,
    Extractor,
    read_driver_extractors,
    read_slice_extractors,
)
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing import bounds
from sharing_affinity.api.sharing.last_settings import KEEPS_SETTING

SHARE_WITHIN: Final = "shareWithin"
NAMESPACE: Final = "Namespace"
ALLOCATION_POLICY: Final = "allocationPolicy"
PACK: Final = "Pack"
SPREAD: Final = "Spread"
MAX_EXTRA_DEVICES: Final = "maxExtraDevices"
DEFAULT_MAX_EXTRA_DEVICES: Final = Share(25, is_percentage=True)


@dataclass(frozen=True, slots=True)
class MetadataSlice:
    """A SharingAffinitySlice. ``count`` is the number of all slices of the pool, of both kinds."""

    meta: ObjectMeta
    driver: str
    pool: str
    generation: int
    count: int
    extractors: tuple[Extractor, ...]
    unsupported: tuple[str, ...] = ()
    keeps_setting: bool = False


@dataclass(frozen=True, slots=True)
class AffinityDriver:
    """A SharingAffinityDriver: the extractors of all pools of the driver that it is named after."""

    meta: ObjectMeta
    generation: int
    extractors: tuple[Extractor, ...]
    unsupported: tuple[str, ...] = ()
    by_namespace: bool = False
    """Only claims of one namespace share a device."""
    lock_limits: bounds.LockLimits | None = None
    accepted_values: bounds.AcceptedValues | None = None
    keeps_setting: bool = False
    spreads: bool = False
    """Pods take the least used devices."""
    max_extra_devices: Share = DEFAULT_MAX_EXTRA_DEVICES
    """How many more devices than packing would need may be in use, for pods to spread."""

    @property
    def required(self) -> tuple[Extractor, ...]:
        """The extractors of the lock."""
        return tuple(extractor for extractor in self.extractors if not extractor.preferred)

    @property
    def preferred(self) -> tuple[Extractor, ...]:
        return tuple([extractor for extractor in self.extractors if extractor.preferred])


def parse_metadata_slice(raw: object) -> MetadataSlice:
    """A SharingAffinitySlice. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, names.SLICE_KIND)
    spec = root.obj("spec")
    pool = spec.obj("pool")
    known = ("driver", "pool", "nodeName", "nodeSelector", "allNodes", "sharingAffinity", KEEPS_SETTING)
    unsupported = [*spec.unknown(*known), *pool.unknown("name", "generation", "resourceSliceCount")]
    return MetadataSlice(
        meta=read_meta(root),
        driver=sys.intern(spec.text("driver", None)),
        pool=sys.intern(pool.text("name", None)),
        generation=pool.integer("generation"),
        count=pool.integer("resourceSliceCount", None),
        extractors=read_slice_extractors(spec, unsupported),
        unsupported=tuple(unsupported),
        keeps_setting=spec.flag(KEEPS_SETTING),
    )


def parse_affinity_driver(raw: object) -> AffinityDriver:
    """A SharingAffinityDriver. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, names.DRIVER_KIND)
    spec = root.obj("spec")
    known = ("sharingAffinity", PRECEDENCE, SHARE_WITHIN, bounds.LOCK_LIMITS, bounds.ACCEPTED_VALUES)
    unsupported = [*spec.unknown(*known, KEEPS_SETTING, ALLOCATION_POLICY, MAX_EXTRA_DEVICES)]
    within = spec.text(SHARE_WITHIN)
    if within not in ("", NAMESPACE):
        unsupported.append(f"{spec.at(SHARE_WITHIN)}: {within}")
    policy = spec.text(ALLOCATION_POLICY)
    if policy not in ("", PACK, SPREAD):
        unsupported.append(f"{spec.at(ALLOCATION_POLICY)}: {policy}")
    return AffinityDriver(
        meta=read_meta(root),
        generation=root.obj("metadata").integer("generation"),
        extractors=read_driver_extractors(spec, unsupported),
        lock_limits=bounds.read_lock_limits(spec, unsupported),
        accepted_values=bounds.read_accepted_values(spec),
        unsupported=tuple(unsupported),
        by_namespace=bool(within),
        keeps_setting=spec.flag(KEEPS_SETTING),
        spreads=policy == SPREAD,
        max_extra_devices=parse_share(spec, MAX_EXTRA_DEVICES, str(DEFAULT_MAX_EXTRA_DEVICES), "devices"),
    )
