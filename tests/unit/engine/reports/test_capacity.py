"""Devices and their capacity, by what a new pod can do with them."""

import pytest
from harness.builders import objects as o
from harness.engine.capacity import holder
from harness.engine.worlds import World, nics

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.engine.reports.capacity import Use, device_uses, tally
from sharing_affinity.engine.reports.lock_table import affinity_pools


def counted(world):
    """The devices by state or obstacle, and the slots by use."""
    sums = tally(tuple(device_uses(world.engine.state, affinity_pools(world.engine.state))))
    devices = {str(key): n for key, n in (sums.devices | sums.obstacles).items() if key != "unusable"}
    slots = {str(use): sums.amount(name, use).value for name in sums.forms for use in Use}
    return devices, {use: amount for use, amount in slots.items() if amount}


def test_unused_capacity_of_a_locked_device_counts_as_stranded():
    world = nics(*holder("a", "A", slots="3"), *holder("b", "A", slots="2"))
    assert counted(world) == ({"locked": 1, "clean": 1}, {"used": 5, "stranded": 11, "free": 16})


def test_no_capacity_is_stranded_without_affinity_keys():
    world = World(o.node(), o.affinity_driver([]), o.device_slice(), *holder("a", None, slots="3"))
    assert counted(world) == ({"locked": 1, "clean": 1}, {"used": 3, "free": 29})


def test_a_claim_without_a_share_uses_the_whole_device():
    world = nics(o.allocated(o.claim("a", "A"), share=None))
    assert counted(world)[1] == {"used": 16, "free": 16}


def test_reported_capacity_is_not_negative_after_a_driver_lowers_it_below_the_use():
    assert counted(nics(*holder("a", "A", slots="20")))[1] == {"used": 16, "free": 16}


def cordon():
    rule = cordon_of(DeviceName(o.DRIVER, "node-a", "eth1"), "resource.k8s.io/v1")
    return {**rule, "metadata": o.meta("cordon")}


def tainted(effect):
    return o.device_slice([o.device("eth1", taints=[{"key": "broken", "effect": effect}]), o.device("eth2")])


@pytest.mark.parametrize(
    ("change", "devices", "slots"),
    [
        ([cordon()], {"Cordoned": 1, "clean": 1}, {"used": 1, "unusable": 15, "free": 16}),
        ([tainted("NoSchedule")], {"Tainted": 1, "clean": 1}, {"used": 1, "unusable": 15, "free": 16}),
        ([tainted("None")], {"locked": 1, "clean": 1}, {"used": 1, "stranded": 15, "free": 16}),
        (holder("b", "B"), {"UnknownLock": 1, "clean": 1}, {"used": 2, "unusable": 14, "free": 16}),
        ([o.node(unschedulable=True)], {"CordonedNode": 2}, {"used": 1, "unusable": 31}),
        ([o.metadata_slice(count=3)], {"WithheldPool": 2}, {"used": 1, "unusable": 31}),
        (
            [o.metadata_slice([{"name": "subnet", "expression": "1 +"}])],
            {"WithheldPool": 2},
            {"used": 1, "unusable": 31},
        ),
        ([o.device_slice([o.device("eth2")])], {"Withdrawn": 1, "clean": 1}, {"free": 16}),
    ],
)
def test_unusable_devices_are_neither_clean_nor_locked(change, devices, slots):
    assert counted(nics(*holder("a", "A"), *change)) == (devices, slots)
