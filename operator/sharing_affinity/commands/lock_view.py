"""Selects the devices that ``locks`` shows, and gives them as data (`docs/schemas/locks.schema.json`)."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks import unusable_devices
from sharing_affinity.checks.named_holders import StuckHolders
from sharing_affinity.commands.cluster import reservations
from sharing_affinity.commands.cluster.unstarted_holders import Unstarted
from sharing_affinity.engine.idle_devices import IdleReason
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.reports.device_users import PoolUsers, User
from sharing_affinity.engine.reports.reservations import Reserved
from sharing_affinity.engine.types import WITHDRAWN, DeviceLock, DeviceState, Holder
from sharing_affinity.simulator import mixing
from sharing_affinity.simulator.preemption import pod_fields


class Row(NamedTuple):
    """A device in the output of ``locks``. ``node`` is empty unless the device belongs to a single node."""

    pool: PoolUsers
    node: str
    lock: DeviceLock
    use: DeviceUse
    users: tuple[User, ...]
    fields: JSON


class LockView:
    """The pools and devices that ``locks`` shows.

    ``consumed`` has, by driver, the names of the capacities that claims in any pool consume.
    """

    def __init__(
        self,
        pools: Sequence[PoolUsers],
        unstarted: Unstarted,
        reserved: Iterable[Reserved],
        stuck: StuckHolders,
        why_idle: Mapping[DeviceId, IdleReason],
    ) -> None:
        self.pools, self._stuck, self.why_idle = pools, stuck, why_idle
        ours = {(pool.locks.driver, pool.locks.pool) for pool in pools if not pool.ordinary}
        self._unstarted = {device: found for device, found in unstarted.items() if device[:2] in ours}
        self._reserved: dict[DeviceId, list[JSON]] = defaultdict(list)
        for one in reserved:
            self._reserved[one.device].append(reservations.fields(one))
        self.consumed: dict[str, set[str]] = defaultdict(set)
        for pool in pools:
            self.consumed[pool.locks.driver].update(*(use.consumed for use in pool.uses.values()))

    def select_pool(self, name: str) -> list[str]:
        """Keep only the pools with this name. Return the names of all pools, for suggestions."""
        known = [(one.locks.pool, f"{one.locks.driver}/{one.locks.pool}") for one in self.pools]
        self.pools = [pool for pool, names in zip(self.pools, known, strict=True) if name in names]
        return [one for names in known for one in names]

    def select_node(self, name: str) -> list[str]:
        """Keep only the devices of this node. Return the names of all nodes, for suggestions."""
        known = {_node(pool, device) for pool in self.pools for device in pool.locks.devices}
        with_domain = [one for one in known if one.startswith(f"{name}.")]  # narrow tables leave it out
        name = with_domain[0] if name not in known and len(with_domain) == 1 else name
        self.pools = [
            replace(pool, locks=replace(pool.locks, devices=devices))
            for pool in self.pools
            if (devices := tuple(one for one in pool.locks.devices if _node(pool, one) == name))
        ]
        return sorted(filter(None, known))

    def select_namespace(self, name: str) -> None:
        """Keep only the devices that this namespace holds or has reserved, with all their holders."""

        def is_wanted(use: DeviceUse) -> bool:
            if any(hold.namespace == name for hold in use.occupancy.holds):
                return True
            return any(one["for"]["namespace"] == name for one in self._reserved.get(use.id, ()))

        self.pools = [
            replace(pool, locks=replace(pool.locks, devices=devices))
            for pool in self.pools
            if (devices := tuple(one for one in pool.locks.devices if is_wanted(pool.uses[one.device])))
        ]

    def rows(self, pool: PoolUsers) -> Iterator[Row]:
        for lock in pool.locks.devices:
            use = pool.uses[lock.device]
            users, fields = pool.users[lock.device], self._device(use.id, lock)
            if use.obstacle:
                fields["unusable"] = unusable_devices.fields(use, users)
            yield Row(pool, _node(pool, lock), lock, use, users, fields)

    def as_json(self) -> list[JSON]:
        return [*map(self._pool, self.pools)]

    def shown(self, labels: Sequence[str], *, users: bool) -> object:
        """Return a value that ``locks --watch`` compares with the last one, to detect a change in the output.

        The value has the JSON of all pools. With ``users``, it also has what only tables show, such as the
        workloads on each device and their values of the pod ``labels``.
        """

        def of_table(pool: PoolUsers, device: DeviceLock) -> object:
            pods = ((u.workload, *map((u.labels or {}).get, labels)) for u in pool.users[device.device])
            use = pool.uses[device.device]
            return Counter(pods), device.mixed, self.why_idle.get(use.id)

        return self.as_json(), users and [of_table(p, d) for p in self.pools for d in p.locks.devices]

    def _pool(self, pool: PoolUsers) -> JSON:
        locks = pool.locks
        return {
            "driver": locks.driver,
            "pool": locks.pool,
            "generation": locks.generation,
            "node": locks.node or None,
            "usable": locks.status,
            "reason": locks.reason,
            "message": locks.message,
            "keys": [name for name, _ in locks.extractors],
            **({"podLabels": dict(locks.label_keys)} if locks.label_keys else {}),
            "devices": [row.fields for row in self.rows(pool)],
        }

    def _device(self, key: DeviceId, device: DeviceLock) -> JSON:
        return {
            "device": device.device,
            "state": device.state.value,
            "lock": dict(device.keys) if device.state is DeviceState.LOCKED else None,
            **({"lastSetting": dict(device.last_setting)} if device.last_setting else {}),
            **({"preferred": dict(device.preferred)} if device.preferred else {}),
            "reason": device.reason,
            **({"withdrawn": True} if device.reason == WITHDRAWN else {}),
            **({"nodeDown": True} if device.node_down else {}),
            **({} if device.offered else {"notOffered": True}),
            **({"closedFor": pod_fields(device.closed_for)} if device.closed_for else {}),
            **({"reservations": self._reserved[key]} if key in self._reserved else {}),
            **mixing.fields(device),
            "capacity": {name: {"consumed": used, "total": total} for name, used, total in device.capacity},
            "holders": [self._holder(key, holder) for holder in device.holders],
        }

    def _holder(self, device: DeviceId, holder: Holder) -> JSON:
        claim = holder.namespace, holder.name
        unstarted = self._unstarted.get(device, {}).get(claim)
        stuck = [one for one in self._stuck.get(device, ()) if (one["namespace"], one["claim"]) == claim]
        return {
            "namespace": holder.namespace,
            "claim": holder.name,
            "uid": holder.uid,
            "request": holder.request,
            "shareID": holder.share_id or None,
            "keys": None if holder.keys is None else dict(holder.keys),
            "consumed": dict(holder.consumed),
            **({"neverStarted": [*map(pod_fields, unstarted)]} if unstarted else {}),
            **({"stuck": stuck} if stuck else {}),
        }


def _node(pool: PoolUsers, device: DeviceLock) -> str:
    return pool.uses[device.device].node or pool.locks.node
