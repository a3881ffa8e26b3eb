"""A lower bound for the clean devices that a pod locks on a node.

Without it, a search with too little headroom would try the clean devices in all orders before it fails.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from math import ceil

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.allocator import needs
from sharing_affinity.allocator.model import Leaf, Problem
from sharing_affinity.api import KeyMap


def fewest_new_locks(problem: Problem, ledger: Ledger) -> Counter[str]:
    """By driver. Only requests count that have one lock, whatever devices they get."""
    by_lock: dict[tuple[str, KeyMap], dict[Hashable, list[Leaf]]] = defaultdict(lambda: defaultdict(list))
    for leaf in (ways[0] for claim in problem.requests for ways in claim if len(ways) == 1):
        found = {(c.id[0], problem.keys.get((c.pool.id, leaf.claim, leaf.name))) for c in leaf.candidates}
        driver, extraction = found.pop() if len(found) == 1 else ("", None)
        if isinstance(extraction, Extracted) and extraction.keys:
            by_lock[driver, extraction.keys][needs.share_of(leaf.spec)].append(leaf)
    needed: Counter[str] = Counter()
    for (driver, keys), by_share in by_lock.items():
        needed[driver] += max(_for_equal_shares(problem, ledger, keys, same) for same in by_share.values())
    return needed


def _for_equal_shares(problem: Problem, ledger: Ledger, keys: KeyMap, leaves: Sequence[Leaf]) -> int:
    demands = needs.Demands(leaves[0].spec, problem.version)
    missing, on_clean = sum(leaf.count for leaf in leaves), 1
    for device_id, device in {c.id: c.entry.device for leaf in leaves for c in leaf.candidates}.items():
        occupancy, demand = ledger.occupancy(device_id), demands.on(device, device_id[0])
        if demand is None or demand.problem or not device.allow_multiple:
            continue
        seats = needs.seats_on(device, demand.amounts, len(leaves), occupancy.consumed)
        if not occupancy.holds:
            on_clean = max(on_clean, seats)
        elif occupancy.keys == keys:
            missing -= seats
    return max(ceil(missing / on_clean), 0)
