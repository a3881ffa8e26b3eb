"""Says which clean devices a pod may take although it could join a device in use (`maxExtraDevices`).

A device is *extra* if it is in use, and packing would not need it. If at most a quarter of the devices are
extra, each load that fits into the other three quarters finds room, in any order: a pod needs a clean device
only when the devices of its value are full, and then packing needs one more too.

1. A pod spreads only while the extra devices stay within the limit. The last tenth of the devices, or the
   last one, also stays clean.
2. That has to hold for all devices of a model, for those of them that the pod could get, and for all devices
   that the pod could get. So neither a rare model nor a small node pool is used up.
3. Without a required key or `shareWithin`, no pod locks another out, and there is no limit. Only while one
   claim fills a device, the last fifth stays clean for the next such claim.
4. A pod that the operator can move has no limit. A device with only such pods counts as clean.

The limit only ranks devices, so it never makes a pod wait.
"""

from collections.abc import Callable, Iterator
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool, PoolDevice
from sharing_affinity.api import Node
from sharing_affinity.api.apps.shares import Share
from sharing_affinity.api.sharing.custom_objects import DEFAULT_MAX_EXTRA_DEVICES
from sharing_affinity.engine.placement.candidates.reserve import few_usable_nodes, repel, unusable_nodes
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import signature
from sharing_affinity.engine.state.devices.model_usage import DeviceSet
from sharing_affinity.engine.state.devices.packed_need import Usage
from sharing_affinity.nodes.node_fit import NodeFit

_CLEAN_PART: Final = 10
"""One of this many devices stays clean for other values."""
_CLEAN_PART_WITHOUT_LOCKS: Final = 5
"""One of this many devices stays clean for claims of a whole device. `bench trace crowding` tunes it."""


def max_extra_devices(state: ClusterState, driver: str) -> Share:
    declared = state.pool_cache.drivers.get(driver)
    return declared.max_extra_devices if declared is not None else DEFAULT_MAX_EXTRA_DEVICES


def spare_devices(usage: Usage, limit: Share | None) -> int:
    """Return how many further clean devices spreading may take. Devices without locks have no ``limit``."""
    if limit is None:
        return usage.clean - usage.devices // _CLEAN_PART_WITHOUT_LOCKS
    within_limit = limit.of(usage.devices, round_up=False) - usage.extra
    return min(within_limit, usage.clean - max(1, usage.devices // _CLEAN_PART))


class SpreadLimit:
    """The devices of one driver to which a request of a pod must not spread.

    ``taken`` is the number of devices that the pod needs of that driver. With ``only_on``, the limit holds
    only on the nodes that pass this check.
    """

    def __init__(
        self,
        state: ClusterState,
        fit: NodeFit,
        way: Alternative,
        pool: Pool,
        taken: int,
        only_on: Callable[[Node], bool] | None = None,
    ) -> None:
        self._state, self.driver, self._only_on = state, pool.driver, only_on
        self.limit = max_extra_devices(state, pool.driver) if pool.has_locks else None
        usable = _usable_devices(state, fit, way, pool.driver)
        whole = state.model_usage.of_driver(pool.driver)
        with_clean = {model: usage for model, usage in usable.by_model.items() if usage.clean}
        self.models: set[str] = set()
        """The models whose clean devices should stay clean."""
        for model, usage in with_clean.items():
            usages = usable.total, usage, whole.by_model[model]
            if any(spare_devices(one, self.limit) < taken for one in usages):
                self.models.add(model)
        self.has_all_models = only_on is None and len(self.models) == len(with_clean)

    def devices_on(self, node: Node) -> Iterator[DeviceId]:
        """Yield the devices of these models that a node reaches, and that are clean or count as clean."""
        if self._only_on and not self._only_on(node):
            return
        for here in self._state.pool_cache.node_pools(node):
            if here.pool.driver == self.driver:
                for device in self._state.model_usage.devices_of(here.pool):
                    if device.load is None and device.model in self.models:
                        yield (self.driver, here.pool.name, device.entry.name)


def limits_of(
    state: ClusterState, fit: NodeFit, way: Alternative, taken: dict[str, int]
) -> list[SpreadLimit]:
    """List the limits that keep a request of a pod off some clean devices.

    ``taken`` is the number of devices that the pod needs, by driver.
    """
    if not way.matches:
        return []
    matches = way.matches[0]
    limited: dict[str, Pool] = {}
    for extractors, pools in matches.sets.items():
        pool, tally = state.pools[next(iter(pools))], matches.where.tallies.get(extractors)
        if pool.has_locks:
            limited[pool.driver] = pool
        elif tally is not None and tally.filled:
            limited.setdefault(pool.driver, pool)
    if not limited:
        return []
    only_on = None
    if state.lender.can_move(fit.pod) and (only_on := state.lender.stays_on(fit.pod)) is None:
        return []
    state.model_usage.set_lent(set(state.lender.devices()))
    limits = (SpreadLimit(state, fit, way, pool, taken[driver], only_on) for driver, pool in limited.items())
    return [limit for limit in limits if limit.models]


def _usable_devices(state: ClusterState, fit: NodeFit, way: Alternative, driver: str) -> DeviceSet:
    """Return the usage of the devices that a request could get if they and their nodes were free."""
    assert way.device_class is not None
    verdicts = way.matches[0].verdicts
    few = few_usable_nodes(state, fit)
    allowed = None if few is None else frozenset(few)
    barred = frozenset(unusable_nodes(state, fit) if allowed is None else ())

    def is_usable(pool: Pool, device: PoolDevice) -> bool:
        if pool.node_name in barred or (
            pool.node_name and allowed is not None and pool.node_name not in allowed
        ):
            return False
        taints = (taint for taint in device.taints if taint.blocks_operator)
        return device.name in verdicts.get(pool.id, ()) and not repel(taints, way.spec)

    key = signature(way.device_class, way.spec), way.spec.tolerations, allowed, barred
    return state.model_usage.of(driver, key, is_usable)
