"""The DeviceClasses that match a fenced device. Admission policies are stricter for claims of these classes.

Decisions do not depend on this. The search works on immutable classes and pools, so it can run in a thread of
its own.

To evaluate few selectors, each class keeps one matching pool until that pool changes. A class without a match
is compared only with changed pools. A selector that rules out a driver is evaluated once for all devices of
that driver.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import DeviceClass


@dataclass(slots=True)
class _Search:
    """The cached result for a DeviceClass's selectors: a matching pool, and the excluded drivers."""

    match: Pool | None = None
    ruled_out: dict[str, bool] = field(default_factory=dict)


class FencedClasses:
    """Finds the DeviceClasses that match a fenced device, and reuses earlier results. Not thread-safe."""

    def __init__(self) -> None:
        self._selectors = Selectors()
        self._seen: tuple[tuple[DeviceClass, ...], tuple[Pool, ...]] = ((), ())
        self._found: frozenset[str] = frozenset()
        self._fenced: dict[tuple[str, str], Pool] = {}
        self._searches: dict[tuple[str, ...], _Search] = {}

    def find(self, classes: tuple[DeviceClass, ...], pools: tuple[Pool, ...]) -> frozenset[str]:
        """Return the names of the classes that match a fenced device.

        A selector that fails matches nothing, as in kube-scheduler.
        """
        if self._seen == (classes, pools):
            return self._found
        self._seen = (classes, pools)
        before = self._fenced
        self._fenced = {pool.id: pool for pool in pools if any(device.fenced for device in pool.listed)}
        changed = [pool for pool in self._fenced.values() if before.get(pool.id) is not pool]
        known, self._searches = self._searches, {}
        for selectors in {device_class.selectors for device_class in classes}:
            search = self._searches[selectors] = known.get(selectors) or _Search()
            if selectors in known and search.match is None:
                search.match = self._match(selectors, search, changed)
            elif search.match is None or self._fenced.get(search.match.id) is not search.match:
                search.match = self._match(selectors, search, self._fenced.values())
        if known.keys() - self._searches.keys():
            self._selectors = Selectors()  # without the programs of former classes
        drivers = {driver for driver, _ in self._fenced}
        for search in self._searches.values():
            search.ruled_out = {driver: out for driver, out in search.ruled_out.items() if driver in drivers}
        self._found = frozenset(c.meta.name for c in classes if self._searches[c.selectors].match is not None)
        return self._found

    def _match(self, selectors: tuple[str, ...], search: _Search, pools: Iterable[Pool]) -> Pool | None:
        compared = set()
        for pool in pools:
            if pool.driver not in search.ruled_out:
                search.ruled_out[pool.driver] = any(
                    self._selectors.rules_out(expression, pool.driver) for expression in selectors
                )
            if search.ruled_out[pool.driver]:
                continue
            for device in pool.listed:
                seen = (pool.driver, device.device.content)
                if device.fenced and seen not in compared:
                    compared.add(seen)
                    verdicts = (self._selectors.judge(e, pool.driver, device.device)[0] for e in selectors)
                    if all(verdict is True for verdict in verdicts):
                        return pool
        return None
