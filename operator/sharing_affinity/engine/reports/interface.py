"""The read-only interface through which commands and reporters ask the engine: `Engine.reports`.

It has a few parsed objects, and the reports of this package, bound to the cluster state. Add a report if a
caller needs more, and keep the trackers of the state out of this interface.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Protocol

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.evaluations import Evaluations
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader
from sharing_affinity.engine.placement.ranking.room import pods_short_of_room
from sharing_affinity.engine.placement.ranking.scores import ranked_nodes
from sharing_affinity.engine.reports import (
    capacity,
    device_users,
    inventory,
    lock_table,
    mixed_keys,
    mixing,
    models,
    reservations,
    usage,
    waiting,
)
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.stuck import stuck_on
from sharing_affinity.engine.types import NotServed, Options, PodKey, PoolId, Reason, Unplaced


class QueueStatus(Protocol):
    """What a report may read of the scheduling queue (`PendingPods`)."""

    @property
    def revision(self) -> int: ...
    def answer(self, key: PodKey) -> Unplaced | NotServed | None: ...
    def reasons(self) -> Counter[Reason]: ...
    def unanswered(self) -> Iterator[PodKey]: ...


class Reports:
    """Answers questions about the cluster. The mappings change with each event, unlike an `Inventory`."""

    def __init__(self, state: ClusterState, reader: ClaimReader, evaluations: Evaluations) -> None:
        self._state = state

        # Objects
        self.pods: Mapping[PodKey, Pod] = state.pods
        self.nodes: Mapping[str, Node] = state.nodes
        self.pools: Mapping[PoolId, Pool] = state.pools
        self.down_nodes: Collection[str] = state.down_nodes
        self.extended_resources: Mapping[str, str] = state.extended
        self.pools_of = state.pool_cache.published_by
        self.budgets_of = state.surroundings.budgets.guarding
        self.inventory = partial(inventory.inventory, state)
        self.classes_and_pools = partial(inventory.classes_and_pools, state)

        # Locks
        self.affinity_pools = partial(lock_table.affinity_pools, state)
        self.lock_table = partial(lock_table.lock_table, state)
        self.driver_statuses = partial(lock_table.driver_statuses, state)
        self.slice_status = partial(lock_table.slice_status, state)
        self.mixed_devices = partial(mixed_keys.mixed_devices, state)
        self.has_unknown_lock = partial(mixing.has_unknown_lock, state)
        self.changed_labels = partial(mixing.changed_labels, state)

        # Devices and their users
        self.device_uses = partial(capacity.device_uses, state)
        self.limit_uses = partial(capacity.limit_uses, state)
        self.usage_by = partial(usage.grouped, state)
        self.spare_by_model = partial(models.spare_by_model, state)
        self.reserved_devices = partial(reservations.reserved_devices, state)
        self.pool_users = partial(device_users.pool_users, state)
        self.users_of = partial(device_users.users_of, state)
        self.pods_of = partial(mixing.pods_of, state)
        self.pods_on_node = partial(device_users.pods_on_node, state)
        self.stuck_on = partial(stuck_on, state)

        # Pending pods
        self.queue: QueueStatus = state.pending
        self.count_pending = partial(waiting.count_pending, state)
        self.waiting_pods = partial(waiting.waiting_pods, state)
        self.refused_groups = partial(waiting.refused_groups, state)
        self.pods_short_of_room = partial(pods_short_of_room, state)
        self.pinned_node = state.pinned_if_whole
        self.ranked_nodes = partial(ranked_nodes, state, reader)
        self.pods_go_first = evaluations.pods_go_first

    @property
    def options(self) -> Options:
        return self._state.options
