"""All pools of the cluster, validated from ResourceSlices, SharingAffinitySlices, SharingAffinityDrivers and
DeviceTaintRules.

A pool is validated again when one of its slices changes. A taint rule may select every pool of the cluster,
so the caller can mark pools as stale and refresh them step by step.

The cache also knows the pools of each node, and since when each device has been tainted. A driver's taint
counts after `--fence-settle`, so that schedulers have seen it. The operator's own rule also waits for
`--cool-down`, because kube-scheduler may still be binding pods to the devices.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool, validate
from sharing_affinity.allocator import NodePool, pools_on_node
from sharing_affinity.api import (
    AffinityDriver,
    Extractor,
    KubernetesVersion,
    MetadataSlice,
    Node,
    ResourceSlice,
    TaintRule,
    names,
)
from sharing_affinity.api.dra.taints import is_fence_rule
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.engine.types import Options, PoolId


@dataclass(frozen=True, slots=True)
class Refreshed:
    """A pool before and after validation, with the names of its SharingAffinitySlices."""

    id: PoolId
    before: Pool | None
    after: Pool | None
    metadata: frozenset[str]


class PoolCache:
    """Caches the slices, DeviceTaintRules and SharingAffinityDrivers, and the pools that follow from them.

    The ``put`` and ``drop`` methods return the pools that have to be validated again with :meth:`refresh`.
    """

    def __init__(self, options: Options, estimate: Callable[[str], int | None]) -> None:
        self.slices: dict[str, ResourceSlice] = {}
        self.metadata: dict[str, MetadataSlice] = {}
        self.rules: dict[str, TaintRule] = {}
        self.drivers: dict[str, AffinityDriver] = {}
        self.key_labels: tuple[str, ...] = ()
        """The pod labels that any of the `drivers` reads."""
        self.breaches: dict[str, str] = {}
        """For each driver whose fence a scheduler has ignored, a description of the proof."""
        self._own_rules: dict[str, float] = {}
        """When each rule that the operator made was created, as the API server has it."""
        self._changed_at: dict[str, float] = {}
        """When a rule was last seen to change."""
        self.pools: dict[PoolId, Pool] = {}
        self.stale: dict[PoolId, float] = {}
        """Pools to refresh because a taint rule changed, and when it did."""
        self._options = options
        self._version = options.kubernetes_version
        self.estimate = estimate
        self._sets: dict[tuple[Extractor, ...], tuple[Extractor, ...]] = {}
        self._members: dict[PoolId, tuple[dict[str, ResourceSlice], dict[str, MetadataSlice]]] = {}
        self._node_pools: dict[str, tuple[NodePool, ...]] = {}
        self._pools_by_node: dict[str, dict[PoolId, None]] = {}
        self._pools_anywhere: dict[PoolId, None] = {}
        self._fenced_since: dict[DeviceId, float] = {}
        self._last_fenced = 0.0
        self._fenced_in: dict[PoolId, frozenset[str]] = {}
        self._shareable: Counter[str] = Counter()
        """By driver, the number of pools with a shareable device."""

    def put_slice(self, member: ResourceSlice) -> tuple[PoolId, ...]:
        left = self.drop_slice(member.meta.name)
        self.slices[member.meta.name] = member
        pool_id = (member.driver, member.pool)
        self._members.setdefault(pool_id, ({}, {}))[0][member.meta.name] = member
        return tuple(dict.fromkeys((*left, pool_id)))

    def put_metadata(self, meta: MetadataSlice) -> tuple[PoolId, ...]:
        left = self.drop_metadata(meta.meta.name)
        self.metadata[meta.meta.name] = meta
        pool_id = (meta.driver, meta.pool)
        self._members.setdefault(pool_id, ({}, {}))[1][meta.meta.name] = meta
        return tuple(dict.fromkeys((*left, pool_id)))

    def drop_slice(self, name: str) -> tuple[PoolId, ...]:
        member = self.slices.pop(name, None)
        return self._left((member.driver, member.pool), 0, name) if member is not None else ()

    def drop_metadata(self, name: str) -> tuple[PoolId, ...]:
        meta = self.metadata.pop(name, None)
        return self._left((meta.driver, meta.pool), 1, name) if meta is not None else ()

    def _left(self, pool_id: PoolId, side: int, name: str) -> tuple[PoolId, ...]:
        members = self._members[pool_id]
        del members[side][name]
        if not members[0] and not members[1]:
            del self._members[pool_id]
        return (pool_id,)

    def put_driver(self, driver: AffinityDriver) -> tuple[PoolId, ...]:
        self.drivers[driver.meta.name] = driver
        self._note_labels()
        return self.pools_of(driver.meta.name)

    def drop_driver(self, name: str) -> tuple[PoolId, ...]:
        if self.drivers.pop(name, None) is None:
            return ()
        self._note_labels()
        return self.pools_of(name)

    def _note_labels(self) -> None:
        found = (label_keys(driver.extractors).values() for driver in self.drivers.values())
        self.key_labels = tuple(sorted(set().union(*found)))

    def put_version(self, version: KubernetesVersion) -> tuple[PoolId, ...]:
        self._version = version
        return tuple(self._members)

    def pools_of(self, driver: str) -> tuple[PoolId, ...]:
        """Return the pools of a driver."""
        return tuple(pool_id for pool_id in self._members if pool_id[0] == driver)

    def published_by(self, driver: str) -> tuple[Pool, ...]:
        """Return the pools of a driver, as far as they have been validated."""
        return tuple(self.pools[pool_id] for pool_id in self.pools_of(driver) if pool_id in self.pools)

    def shares_in_vain(self, pool: Pool) -> bool:
        """Check whether the affinity keys of a pool are useless, because its driver has no shareable device.

        With ``keepsSetting``, they choose among exclusive devices too.
        """
        has_keys = pool.affinity and bool(pool.extractors)
        return has_keys and not pool.keeps_setting and pool.driver not in self._shareable

    def metadata_of(self, pool_id: PoolId) -> Iterable[MetadataSlice]:
        """Return the SharingAffinitySlices of an existing pool."""
        return self._members[pool_id][1].values()

    def fenced_at(self, driver: str) -> float | None:
        """Return the time since which the operator's DeviceTaintRule has fenced a driver's devices, or
        None."""
        return self._own_rules.get(names.fence_rule(driver))

    def _fences(self, rule: TaintRule) -> bool:
        """Check whether a DeviceTaintRule has the fence taint, and schedulers can be trusted to obey the
        rule.
        """
        counts = rule.stable or self._options.rule_fences
        return counts and rule.taint is not None and rule.taint.is_fence

    def put_rule(self, rule: TaintRule, now: float) -> tuple[PoolId, ...]:
        self._own_rules.pop(rule.meta.name, None)
        if is_fence_rule(rule) and rule.taint is not None and rule.taint.added is not None:
            self._own_rules[rule.meta.name] = rule.taint.added
        before = self.rules.get(rule.meta.name)
        left: tuple[PoolId, ...] = ()
        if before is not None and _effect_of(before) != _effect_of(rule):
            # The API server keeps the time of the taint when a rule changes. For new devices it begins now.
            self._changed_at[rule.meta.name] = now
            left = self._unfence(before, rule if _origin(before) == _origin(rule) else None)
        self.rules[rule.meta.name] = rule
        return tuple(dict.fromkeys((*left, *self._selected(rule))))

    def drop_rule(self, name: str) -> tuple[PoolId, ...]:
        self._own_rules.pop(name, None)
        self._changed_at.pop(name, None)
        rule = self.rules.pop(name, None)
        return self._unfence(rule) if rule is not None else ()

    def _unfence(self, rule: TaintRule, successor: TaintRule | None = None) -> tuple[PoolId, ...]:
        """Forget since when the devices of a deleted or changed DeviceTaintRule have been fenced.

        A device keeps its time if its driver, another rule, or the rule's new version ``successor`` fences it
        too. Returns the pools that the rule selects. The rule may be back before these are refreshed, so this
        cannot wait.
        """
        pools = tuple(self._selected(rule))
        if not self._fences(rule):
            return pools
        others = [r for r in (*self.rules.values(), successor) if r and r is not rule and self._fences(r)]
        for pool_id in pools:
            for member in self._members[pool_id][0].values():
                for device in member.devices:
                    if not any(taint.is_fence for taint in device.taints) and not any(
                        r.fences(*pool_id, device.name) for r in others
                    ):
                        self._fenced_since.pop((*pool_id, device.name), None)
        return pools

    def _selected(self, rule: TaintRule) -> Iterable[PoolId]:
        return (i for i in self._members if rule.driver in ("", i[0]) and rule.pool in ("", i[1]))

    def refresh(self, pool_id: PoolId, now: float) -> Refreshed:
        """Validate a pool from its current slices and rules. Returns the pool before and after."""
        self.stale.pop(pool_id, None)
        before = self.pools.get(pool_id)
        members = self._members.get(pool_id)
        self._forget_places(before)
        if before is not None and before.shareable:
            self._shareable -= Counter([before.driver])
        self._note_fences(pool_id, members[0].values() if members else (), now)
        if members is None:
            self.pools.pop(pool_id, None)
            return Refreshed(pool_id, before, None, frozenset())
        rules = [r for r in self.rules.values() if r.driver in ("", pool_id[0])]
        pool = validate(
            *pool_id,
            members[0].values(),
            members[1].values(),
            rules=rules,
            rule_fences=self._options.rule_fences,
            declared=self.drivers.get(pool_id[0]),
            breach=self.breaches.get(pool_id[0], ""),
            gate=self._options.sharing_affinity,
            estimate=self.estimate,
            version=self._version,
        )
        # Pools of one driver have the same extractors. As the same object they are compared quickly.
        if len(self._sets) > 2 * len(self.pools) + 8:
            self._sets = {known.extractors: known.extractors for known in self.pools.values()}
        pool = replace(pool, extractors=self._sets.setdefault(pool.extractors, pool.extractors))
        self.pools[pool_id] = pool
        self._remember_places(pool)
        if pool.shareable:
            self._shareable[pool.driver] += 1
        return Refreshed(pool_id, before, pool, frozenset(members[1]))

    def _remember_places(self, pool: Pool) -> None:
        if all(m.node_name for m in pool.members):
            for member in pool.members:
                self._pools_by_node.setdefault(member.node_name, {})[pool.id] = None
                self._node_pools.pop(member.node_name, None)
        else:
            self._pools_anywhere[pool.id] = None
            self._node_pools.clear()

    def _forget_places(self, pool: Pool | None) -> None:
        if pool is None:
            return
        if pool.id in self._pools_anywhere:
            del self._pools_anywhere[pool.id]
            self._node_pools.clear()
        for member in pool.members:
            here = self._pools_by_node.get(member.node_name)
            if here is not None:
                here.pop(pool.id, None)
                self._node_pools.pop(member.node_name, None)
                if not here:
                    del self._pools_by_node[member.node_name]

    def _note_fences(self, pool_id: PoolId, members: Iterable[ResourceSlice], now: float) -> None:
        """Record since when each device of a pool has had the fence taint without interruption.

        A device counts as fenced only if it has the taint in every slice that lists it, from its driver or
        from a rule.
        """
        fenced: dict[str, bool] = {}
        added: dict[str, float] = {}
        rules = [r for r in self.rules.values() if r.driver in ("", pool_id[0]) and self._fences(r)]
        for member in members:
            for device in member.devices:
                stamps = [t.added for t in device.taints if t.is_fence] or [
                    self._changed_at.get(r.meta.name, r.taint.added)
                    for r in rules
                    if r.taint and r.fences(*pool_id, device.name)
                ]
                fenced[device.name] = bool(stamps) and fenced.get(device.name, True)
                stamp = max((at for at in stamps if at is not None), default=now)
                added[device.name] = max(stamp, added.get(device.name, stamp))
        current = frozenset(name for name, yes in fenced.items() if yes)
        for name in self._fenced_in.get(pool_id, frozenset()) - current:
            self._fenced_since.pop((*pool_id, name), None)
        for name in current:
            device_id = (*pool_id, name)
            since = min(added[name], now)
            self._fenced_since[device_id] = min(self._fenced_since.get(device_id, since), since)
            self._last_fenced = max(self._last_fenced, self._fenced_since[device_id])
        if current:
            self._fenced_in[pool_id] = current
        else:
            self._fenced_in.pop(pool_id, None)

    def settles_at(self, device: DeviceId) -> float:
        """Return the time from which a device's fence is old enough for the operator to allocate it.

        Schedulers must have seen the taint by then. A device without the taint does not have to wait.
        """
        pool = self.pools.get(device[:2])
        settle = self._settle_in_use if pool is not None and pool.declared else self._options.fence_settle
        return self._fenced_since.get(device, 0.0) + settle

    def is_settled(self, now: float) -> bool:
        """Check whether the fences of all devices are old enough for the operator to allocate them.

        Only True is certain. Otherwise ask `settles_at` for each device.
        """
        return now >= self._last_fenced + self._settle_in_use

    def rule_settles_at(self, driver: str) -> float:
        """Return when the operator's DeviceTaintRule for a driver is old enough to rely on."""
        return self._own_rules.get(names.fence_rule(driver), float("inf")) + self._settle_in_use

    @property
    def _settle_in_use(self) -> float:
        """Seconds until a new fence can be relied on, for devices that were in use when they were tainted.

        This covers the cool-down too, because kube-scheduler may still be binding a pod to such a device.
        """
        settle = self._options.fence_settle
        return max(settle, self._options.cool_down) if settle else 0.0

    def node_pools(self, node: Node) -> tuple[NodePool, ...]:
        """Return the pools of a node in search order."""
        found = self._node_pools.get(node.name)
        if found is None:
            ids = [*self._pools_by_node.get(node.name, ()), *self._pools_anywhere]
            found = pools_on_node((self.pools[i] for i in dict.fromkeys(ids)), node.name, node.labels)
            self._node_pools[node.name] = found
        return found

    def forget_node(self, name: str) -> None:
        """Drop the cached pools of a node that was deleted, or whose labels have changed."""
        self._node_pools.pop(name, None)


def _origin(rule: TaintRule) -> object:
    """Return a value that changes when a DeviceTaintRule is renewed or recreated.

    An interrupted watch shows no deletion between the old and the new rule.
    """
    return (rule.meta.uid, rule.taint and rule.taint.added)


def _effect_of(rule: TaintRule) -> object:
    taint = rule.taint and (rule.taint.key, rule.taint.effect)
    return (rule.driver, rule.pool, rule.device, rule.unsupported, taint, _origin(rule))
