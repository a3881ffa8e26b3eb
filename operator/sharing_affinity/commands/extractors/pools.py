"""Reads a driver's pools and all claims of a cluster, and writes new extractors.

A driver that publishes its own extractors is asked to publish the new ones. The extractors of a
SharingAffinityDriver are replaced for all its pools at once.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from sharing_affinity.api import (
    BadObject,
    Claim,
    DeviceClass,
    Extractor,
    parse_affinity_driver,
    parse_claim,
)
from sharing_affinity.api.extractors import LAST, PRECEDENCE, same_extractors
from sharing_affinity.api.sharing.custom_objects import NAMESPACE, SHARE_WITHIN
from sharing_affinity.api.sharing.rollout import Rollout, published, rolled_out, with_rollout
from sharing_affinity.checks.snapshot import load
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.engine.reports.inventory import classes_and_pools
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS, CLASSES, DRIVERS, METADATA, SLICES


@dataclass(frozen=True, slots=True)
class LivePool:
    """A pool as read from the cluster: its device names, and the sources of its extractors.

    ``metadata`` has its SharingAffinitySlices, sorted by name. ``declared`` has the extractors of the
    SharingAffinityDriver, or None if there is no such object.
    """

    devices: tuple[str, ...]
    metadata: tuple[dict[str, Any], ...]
    declared: tuple[Extractor, ...] | None = None
    abandoned: bool = False
    """Whether the pool has no ResourceSlice."""

    @property
    def extractors(self) -> tuple[Extractor, ...]:
        """The extractors in use; empty for a pool without sharing affinity."""
        return published(self.metadata) if self.metadata else self.declared or ()

    @property
    def rollout(self) -> Rollout | None:
        """The unfinished rollout of new extractors in this pool, or None."""
        return rolled_out(self.metadata)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The pools and claims that are needed to check a change of extractors.

    ``unreadable`` says which claims are left out, and why. ``declared`` is the SharingAffinityDriver, if
    there is one.
    """

    pools: Mapping[str, LivePool]
    claims: tuple[Claim, ...]
    unreadable: tuple[str, ...]
    declared: dict[str, Any] | None = None

    @property
    def by_namespace(self) -> bool:
        """Whether only claims of one namespace share a device."""
        return self.declared is not None and parse_affinity_driver(self.declared).by_namespace


async def read(client: Client, driver: str) -> Snapshot:
    """Read the driver's pools and all claims. Raises `ApiError` and `NoAnswerError`."""
    devices: dict[str, dict[int, list[str]]] = defaultdict(lambda: defaultdict(list))
    metadata: dict[str, list[dict[str, Any]]] = defaultdict(list)
    claims, unreadable = [], []
    declared: dict[str, Any] | None = None
    for raw in await snapshot.read(client, (SLICES, METADATA, CLAIMS, DRIVERS)):
        if raw["kind"] == DRIVERS.kind:
            declared = raw if raw["metadata"]["name"] == driver else declared
        elif raw["kind"] == CLAIMS.kind:
            try:
                claims.append(parse_claim(raw))
            except BadObject as error:
                unreadable.append(str(error))
        elif raw["spec"]["driver"] == driver:
            pool = raw["spec"]["pool"]
            if raw["kind"] == METADATA.kind:
                metadata[pool["name"]].append(raw)
            else:
                listed = [device["name"] for device in raw["spec"].get("devices") or ()]
                devices[pool["name"]][pool["generation"]] += listed
    keys = parse_affinity_driver(declared).extractors if declared is not None else None
    pools = {}
    for name in sorted({*devices, *metadata}):
        abandoned = name not in devices
        newest = max(devices[name], default=0)
        ordered = sorted(metadata[name], key=lambda item: str(item["metadata"]["name"]))
        pools[name] = LivePool(tuple(devices[name][newest]), tuple(ordered), keys, abandoned)
    return Snapshot(pools, tuple(claims), tuple(unreadable), declared)


async def start(client: Client, pool: LivePool, rollout: Rollout) -> bool:
    """Ask the pool's driver to publish other extractors, by writing ``rollout`` into a SharingAffinitySlice.

    Returns False if that slice has changed or gone since it was read. Raises `ApiError` and `NoAnswerError`.
    """
    first = pool.metadata[0]
    path = METADATA.item("", first["metadata"]["name"])
    try:
        await client.request("PUT", path, body=with_rollout(first, rollout))
    except ApiError as error:
        if error.status in (404, 409):
            return False
        raise
    return True


async def declare(
    client: Client, declared: dict[str, Any], extractors: Sequence[Extractor], *, separate: bool = False
) -> bool:
    """Replace the extractors of the SharingAffinityDriver ``declared`` in the cluster.

    With ``separate``, also set ``shareWithin``. Returns False, and changes nothing, if the CRD is too old to
    store all fields. Raises `ApiError` and `NoAnswerError`.
    """
    metadata = declared["metadata"]
    spec = {
        "sharingAffinity": [extractor.as_json() for extractor in extractors],
        PRECEDENCE: LAST if any(extractor.last_only for extractor in extractors) else None,
        **({SHARE_WITHIN: NAMESPACE} if separate else {}),
    }
    # Without the resourceVersion: the operator writes the status meanwhile.
    body = {"metadata": {"uid": metadata["uid"]}, "spec": spec}
    for params in ({"dryRun": "All"}, None):
        path = DRIVERS.item("", metadata["name"])
        stored = await client.request("PATCH", path, params=params, body=body, content_type=MERGE_PATCH)
        found = parse_affinity_driver(stored)
        if not same_extractors(found.extractors, extractors) or (separate and not found.by_namespace):
            return False
    return True


async def classes_of(client: Client, driver: str) -> list[DeviceClass]:
    """Read the DeviceClasses that match a device of the driver. Raises `ApiError` and `NoAnswerError`."""
    engine, _ = load(await snapshot.read(client, (CLASSES, SLICES)), Options(), adopted=[driver])
    classes = classes_and_pools(engine.state)[0]
    found = FencedClasses().find(classes, engine.state.pool_cache.published_by(driver))
    return [device_class for device_class in classes if device_class.meta.name in found]
