"""Accounts for the shared counters of a pool, by which the partitions of one device overlap."""

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.affinity.pools import Pool

type Counter = tuple[str, str]
"""The names of a counter set, and of a counter in it."""


def counters_left(pool: Pool, ledger: Ledger) -> dict[Counter, int]:
    """Return the billionths of each counter that existing claims leave. A shared device counts once."""
    left = {
        (name, one): total.nano for name, of_set in pool.counter_sets.items() for one, total in of_set.items()
    }
    for entry in pool.devices:
        if entry.device.counters and ledger.occupancy((*pool.id, entry.name)).holds:
            for use in entry.device.counters:
                for counter, amount in use.counters.items():
                    if (key := (use.counter_set, counter)) in left:
                        left[key] -= amount.nano
    return left


def overlapped(pool: Pool, ledger: Ledger) -> set[str]:
    """Name the devices without a claim that no claim can get, because other partitions use their counters."""
    left = counters_left(pool, ledger)
    return {
        entry.name
        for entry in pool.devices
        for use in entry.device.counters
        for counter, amount in use.counters.items()
        if amount.nano > left.get((use.counter_set, counter), amount.nano)
        if not ledger.occupancy((*pool.id, entry.name)).holds
    }
