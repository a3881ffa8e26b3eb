"""The optional features of one history. Its seed decides them."""

import random
from dataclasses import dataclass


@dataclass(frozen=True)
class Features:
    """``preemption``, ``repack`` and ``takes_back`` are flags of the operator. The others need none."""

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
    takes_back: bool = False
    """Whether a driver with Spread has moves also without ``repack``."""

    @property
    def moves_pods(self) -> bool:
        return self.repack or (self.spreads and self.takes_back)

    @property
    def flags(self) -> tuple[str, ...]:
        moves = ["--move-pods"] if self.moves_pods and not self.repack else []
        return f"--lock-preemption={self.preemption}", f"--repack={str(self.repack).lower()}", *moves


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
        takes_back=random.Random(f"moves {seed}").random() < 1 / 2,
    )
