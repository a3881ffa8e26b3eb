"""The stored SharingAffinitySlices by pool, from a watch.

Without the watch, each new slice would need a list, and many nodes may start at once. A slice that was stored
a moment ago may be missing here. The operator's own check has no such gap.
"""

from collections import defaultdict

import structlog

from sharing_affinity.api import BadObject, MetadataSlice, parse_metadata_slice
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.kube.reflector import Change, Removal, Upsert

log = structlog.get_logger("peers")


class Peers:
    """An index of the stored SharingAffinitySlices by driver and pool.

    A watch updates it through `deliver`.
    """

    def __init__(self) -> None:
        self._pools: dict[tuple[str, str], dict[str, MetadataSlice]] = defaultdict(dict)
        self._pool_of: dict[str, tuple[str, str]] = {}

    def of(self, driver: str, pool: str) -> tuple[MetadataSlice, ...]:
        """Return the stored SharingAffinitySlices of a pool, of all generations."""
        return tuple(self._pools.get((driver, pool), {}).values())

    async def deliver(self, kind: Kind, changes: list[Change]) -> None:
        """Update the index with the SharingAffinitySlices that were added, changed or deleted."""
        for change in changes:
            match change:
                case Upsert(raw):
                    name = raw["metadata"]["name"]
                    self._forget(name)
                    try:
                        found = parse_metadata_slice(raw)
                    except BadObject as problem:
                        log.warning("object left out of account", object=name, problem=str(problem))
                        continue
                    self._pool_of[name] = (found.driver, found.pool)
                    self._pools[found.driver, found.pool][name] = found
                case Removal():
                    self._forget(change.name)
                case _:
                    pass

    def _forget(self, name: str) -> None:
        pool = self._pool_of.pop(name, None)
        if pool is not None:
            slices = self._pools[pool]
            slices.pop(name, None)
            if not slices:
                del self._pools[pool]
