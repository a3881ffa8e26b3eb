"""Indexes the pools with clean devices that match a set of selectors, by the last settings of the devices."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import NamedTuple

from sharing_affinity.affinity.pools import PoolId
from sharing_affinity.api import KeyMap
from sharing_affinity.api.dra.taints import Taint
from sharing_affinity.api.sharing.last_settings import LastSetting
from sharing_affinity.nodes.usage import keep_sorted


class CleanDevice(NamedTuple):
    last: LastSetting
    name: str
    taints: Sequence[Taint]


@dataclass(slots=True)
class CleanSettings:
    """The pools with clean devices, by driver and by the last setting of these devices.

    The entry for the empty setting has all pools, the lowest retention first.
    """

    lists: dict[tuple[str, KeyMap], list[tuple[float, PoolId]]] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.lists)

    def warm(self, driver: str, keys: KeyMap) -> Iterator[PoolId]:
        """Iterate over the pools with a clean device whose last setting is ``keys``, highest retention
        first."""
        return map(itemgetter(1), self.lists.get((driver, keys), ()))

    def coldest(self, driver: str) -> Iterator[PoolId]:
        return self.warm(driver, ())

    def replace(self, pool: PoolId, before: Sequence[CleanDevice], after: Sequence[CleanDevice]) -> None:
        old, new = _entries(before), _entries(after)
        for entries, step in ((old - new, -1), (new - old, 1)):
            for keys, rank in entries:
                keep_sorted(self.lists, (pool[0], keys), (rank, pool), step)


def _entries(devices: Sequence[CleanDevice]) -> set[tuple[KeyMap, float]]:
    """Return the entries under which a pool with these clean ``devices`` is indexed: setting and sort key.

    Each last setting sorts by its highest retention. The empty setting sorts by the lowest retention of an
    untainted device, because a tainted one would keep that rank for ever. ``devices`` must be sorted by
    retention.
    """
    ranks = {last.keys: -last.retention for last, _, _ in devices}
    if devices:
        ranks[()] = next((one for one in devices if not one.taints), devices[-1]).last.retention
    return set(ranks.items())
