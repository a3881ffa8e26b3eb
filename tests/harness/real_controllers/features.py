"""The optional features of one history. Its seed decides them."""

import random
from dataclasses import dataclass


@dataclass(frozen=True)
class Features:
    """``preemption`` and ``repack`` are flags of the operator. The other fields need no flag."""

    preemption: str = "off"
    repack: bool = True
    lock_limit: bool = False
    share_within: bool = False
    node_group: bool = False
    counters: bool = False
    labels: str = ""
    """Where the keys come from: see `labelled`."""
    spreads: bool = False
    """Whether the driver gets `allocationPolicy: Spread`, at some step."""

    @property
    def flags(self) -> tuple[str, str]:
        return f"--lock-preemption={self.preemption}", f"--repack={str(self.repack).lower()}"


def features_of(seed: int) -> Features:
    pick = random.Random(f"features {seed}")
    return Features(
        preemption=pick.choice(("off", "close", "evict")),
        repack=pick.random() < 2 / 3,
        lock_limit=pick.random() < 1 / 3,
        share_within=pick.random() < 1 / 4,
        node_group=pick.random() < 1 / 4,
        counters=pick.random() < 1 / 3,
        spreads=random.Random(f"policy {seed}").random() < 1 / 5,
    )
