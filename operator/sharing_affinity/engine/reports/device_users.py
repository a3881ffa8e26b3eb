"""Lists who uses each device and how full it is, also in pools that kube-scheduler allocates.

Only commands need this. So it is no part of the lock table, which the operator derives after
each change.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine.reports import capacity, lock_table, mixing
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import PodKey, PoolId, PoolLocks


class User(NamedTuple):
    """A pod that uses a device. A claim without a known pod is its own ``workload``, without ``labels``."""

    ref: Ref
    workload: Ref
    labels: Mapping[str, str] | None


@dataclass(frozen=True, slots=True)
class PoolUsers:
    """A pool with the ``uses`` and ``users`` of its devices, by name. An ``ordinary`` pool has no locks."""

    locks: PoolLocks
    ordinary: bool
    uses: Mapping[str, capacity.DeviceUse]
    users: Mapping[str, tuple[User, ...]]
    spreads: bool = False


def pool_users(state: ClusterState, driver: str, labels: Sequence[str]) -> list[PoolUsers]:
    """List the pools of a driver with the users of each device. Without a driver, list the operator's pools.

    A device also counts as mixed if its pods differ in one of ``labels``.
    """
    wanted = set(lock_table.affinity_pools(state))
    if driver:
        wanted = {pool for pool in wanted.union(state.pools) if pool[0] == driver}
    return [_pool(state, pool, labels) for pool in sorted(wanted)]


def _pool(state: ClusterState, pool: PoolId, labels: Sequence[str]) -> PoolUsers:
    locks = lock_table.pool_locks(state, pool)
    if labels:
        rows = (replace(d, mixed=mixing.with_labels(state, (*pool, d.device), labels)) for d in locks.devices)
        locks = replace(locks, devices=tuple(rows))
    uses = {use.id[2]: use for use in capacity.device_uses(state, [pool], every=True)}
    users = {name: users_of(state, use) for name, use in uses.items()}
    found = state.pools.get(pool)
    return PoolUsers(locks, bool(found and not found.affinity), uses, users, bool(found and found.spreads))


def users_of(state: ClusterState, use: capacity.DeviceUse) -> tuple[User, ...]:
    """List each pod on a device once, or its claim if no pod is known."""
    found = {}
    for hold in use.occupancy.holds:
        pods = mixing.pods_of(state, hold)
        for pod in pods:
            ref = Ref("Pod", *pod.key)
            found[ref] = User(ref, workload_of(pod) or ref, pod.labels)
        if not pods:
            ref = Ref("ResourceClaim", hold.namespace, hold.claim)
            found[ref] = User(ref, ref, None)
    return tuple(found.values())


def pods_on_node(state: ClusterState, node: str) -> Mapping[PodKey, Pod]:
    """Return the pods that count for the load of a node."""
    return state.usage.load(node).pods
