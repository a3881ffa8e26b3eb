"""Tracks the allocated devices that their driver no longer publishes.

Some drivers withdraw a device while a pod has it. Its attributes are unknown then, so no selector and no plan
can count on it. It only explains why a pod waits.

An empty pool of an adopted driver stays an affinity pool.
"""

from collections.abc import Mapping

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.affinity.pools import Pool, PoolId


def unpublished(ledger: Ledger, pool_id: PoolId, pool: Pool | None) -> list[str]:
    """Return the names of the held devices that the slices of a pool do not list."""
    held = {d[2] for uid in ledger.claims_in(pool_id) for d in ledger.devices_of(uid) if d[:2] == pool_id}
    return sorted(held.difference(device.name for device in pool.listed) if held and pool else held)


class Withdrawals:
    """The withdrawn devices of affinity pools, and the held devices of pools without slices."""

    def __init__(self, pools: Mapping[PoolId, Pool], ledger: Ledger) -> None:
        self._pools, self._ledger = pools, ledger
        self._found: dict[PoolId, list[str]] = {}
        self._stale: set[PoolId] = set()

    def changed(self, pool_id: PoolId) -> None:
        """Note that the devices or holders of a pool may have changed.

        The pool is examined later, and only if a refusal needs the result.
        """
        if pool_id in self._pools or self._ledger.claims_in(pool_id):
            self._stale.add(pool_id)
        else:
            self._stale.discard(pool_id)
            self._found.pop(pool_id, None)

    def by_pool(self) -> Mapping[PoolId, list[str]]:
        while self._stale:
            pool = self._pools.get(pool_id := self._stale.pop())
            # An incomplete pool may have the device in a slice that is missing.
            counts = pool is None or (pool.affinity and pool.complete)
            if counts and (names := unpublished(self._ledger, pool_id, pool)):
                self._found[pool_id] = names
            else:
                self._found.pop(pool_id, None)
        return self._found
