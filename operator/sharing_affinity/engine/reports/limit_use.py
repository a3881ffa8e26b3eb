"""How much of its lock limit each namespace uses."""

from __future__ import annotations

from typing import NamedTuple

from sharing_affinity.engine.state.cluster_state import ClusterState


class LimitUse(NamedTuple):
    """``devices`` are those that count for the limit."""

    driver: str
    namespace: str
    devices: int
    limit: int


def limit_uses(state: ClusterState, driver: str, now: float) -> list[LimitUse]:
    """List the limited namespaces that hold devices of a driver, or that its limits name."""
    if (limits := state.lock_limits.get(driver)) is None:
        return []
    return [
        LimitUse(driver, name, limit - int(state.reservations.headroom(driver, name, now=now)), limit)
        for name in sorted({*state.ledger.namespaces_on(driver), *limits.namespaces})
        if (limit := limits.of(name)) is not None
    ]
