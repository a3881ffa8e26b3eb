"""Finds the nodes and devices that the replacement of a moved pod tries before nodes are ranked.

The replacement of an evicted pod first waits until the old pod has left its devices. A ReplicaSet creates the
replacement at once. But its destination was chosen for the time after the eviction, and the two pods must not
run side by side.
"""

from collections.abc import Sequence
from typing import NamedTuple

from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine import durations
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.workloads.open_moves import Eviction


class Steering(NamedTuple):
    """The nodes and devices that the replacement of a moved pod tries first, in order.

    ``is_binding``: the pod may go nowhere else. ``retry_at``: when to try again, even without an event.
    """

    places: Sequence[Destination]
    is_binding: bool
    retry_at: float | None = None


def steering_of(state: ClusterState, view: View) -> Steering | None:
    """Return the destinations planned for a pod, or None if the pod replaces no moved pod."""
    if state.reservations.with_places and (reserved := view.own_places()) is not None:
        return Steering(*reserved)
    moves = state.workload_objects.open_moves
    if moves.released and (destination := moves.destination_of(view.pod, state.usage)):
        return Steering([destination], is_binding=False)
    if moves.evictions and (eviction := moves.eviction_before(view.pod)):
        return _after(state, eviction, view.now)
    return None


def _after(state: ClusterState, eviction: Eviction, now: float) -> Steering | None:
    old, (destination, deadline, keeps_node) = eviction.old, eviction.planned
    if now > deadline and not keeps_node:
        return None
    if now <= deadline and any(old.meta.uid in claim.reserved_for for claim in state.claims_of(old)):
        return Steering([], is_binding=True, retry_at=now + durations.RESERVATION_RECHECK)
    # Any device of the planned node is no worse for the workload, and neither is the old node.
    return Steering(
        [destination, Destination(destination.node, ()), Destination(old.node_name, ())], keeps_node
    )
