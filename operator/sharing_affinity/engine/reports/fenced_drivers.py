"""The drivers whose devices only the operator may allocate. An admission policy enforces this.

The policy must not refuse a device that is kube-scheduler's, also while no operator runs. So each entry has
owners, which are deleted when the driver is given back:

* An adopted driver is fenced as a whole. Its owners are the DeviceTaintRule and the SharingAffinityDriver.
* A driver that taints its own devices can publish a pool without the taint at any time, and only the operator
  would notice. So an administrator has to name such a driver. Its owners are some of its
  SharingAffinitySlices.
"""

from collections.abc import Collection, Iterable, Iterator
from heapq import nsmallest
from typing import Any, Final, NamedTuple

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import AffinityDriver, MetadataSlice, TaintRule, names
from sharing_affinity.api.dra.taints import is_fence_rule
from sharing_affinity.api.sharing.policy_parameter import FencedDriver
from sharing_affinity.engine.reports.inventory import Inventory

OWNING_SLICES: Final = 8
"""Number of SharingAffinitySlices that own a driver's policy entry, so it survives the loss of some nodes."""
OPEN_POOLS: Final = 50_000
"""Maximum total length of the names of a driver's unfenced pools.

With more, the driver gets no policy entry, because the size of annotations and the cost of a policy are
limited.
"""


class Declarations(NamedTuple):
    """The objects that say which drivers are fenced. They are immutable, so another thread may read them."""

    rules: tuple[TaintRule, ...]
    drivers: tuple[AffinityDriver, ...]
    metadata: tuple[MetadataSlice, ...]

    @staticmethod
    def of(inventory: Inventory) -> Declarations:
        views: dict[str, Any] = dict(inventory.setting)
        rules = (rule for rule in views["DeviceTaintRule"] if rule.stable or inventory.options.rule_fences)
        return Declarations(tuple(rules), views[names.DRIVER_KIND], views[names.SLICE_KIND])


def find(declared: Declarations, pools: Collection[Pool], named: Collection[str]) -> list[FencedDriver]:
    """List the drivers that the admission policy may reserve for the operator, sorted by name.

    ``named`` are the drivers that taint their own devices.
    """
    objects = {driver.meta.name: (driver,) for driver in declared.drivers}
    found = {name: FencedDriver(name, owners) for name, owners in objects.items()}
    found |= {driver.name: driver for driver in _self_tainting(declared, pools, named)}
    for rule in filter(is_fence_rule, declared.rules):
        found[rule.driver] = FencedDriver(rule.driver, (rule, *objects.get(rule.driver, ())))
    return [found[name] for name in sorted(found)]


def in_force(found: Iterable[FencedDriver], before: Collection[str]) -> list[FencedDriver]:
    """Select those of the drivers ``found`` that the admission policy has to enforce now.

    A SharingAffinityDriver without its DeviceTaintRule fences nothing yet, and is left out. But a driver that
    was enforced ``before`` stays enforced if its rule is lost.
    """
    return [one for one in found if one.name in before or not isinstance(one.owners[0], AffinityDriver)]


def _self_tainting(
    declared: Declarations, pools: Collection[Pool], named: Collection[str]
) -> Iterator[FencedDriver]:
    for driver in named:
        slices = (one for one in declared.metadata if one.driver == driver)
        owners = nsmallest(OWNING_SLICES, slices, key=lambda one: (one.meta.created, one.meta.name))
        open_pools = sorted(pool.name for pool in pools if pool.driver == driver and _is_open(pool))
        if owners and sum(map(len, open_pools)) <= OPEN_POOLS:
            yield FencedDriver(driver, tuple(owners), tuple(open_pools))


def _is_open(pool: Pool) -> bool:
    """Check whether kube-scheduler may allocate some devices of a pool.

    A pool of the operator without devices stays fenced, because they return after a restart of the kubelet.
    """
    return not pool.affinity or not all(device.fenced for device in pool.listed)
