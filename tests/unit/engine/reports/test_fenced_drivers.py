"""The drivers for which the API server refuses other allocators."""

from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.engine.reports import fenced_drivers
from sharing_affinity.engine.reports.inventory import classes_and_pools, inventory


def entries(world, named=(), before=()):
    declared = fenced_drivers.Declarations.of(inventory(world.engine.state))
    found = fenced_drivers.find(declared, classes_and_pools(world.engine.state)[1], named)
    return fenced_drivers.in_force(found, before)


def test_adopted_driver_is_fenced_once_its_taint_rule_exists_and_stays_so_without_it():
    w = World(o.affinity_driver())
    assert entries(w) == []
    assert [len(one.owners) for one in entries(w, before=[o.DRIVER])] == [1]
    w.show(o.fence_rule())
    assert [(one.name, len(one.owners)) for one in entries(w)] == [(o.DRIVER, 2)]


def test_beta_taint_rule_does_not_fence_a_driver_without_the_flag():
    assert (
        entries(World(o.affinity_driver(), o.fence_rule() | {"apiVersion": "resource.k8s.io/v1beta2"})) == []
    )


def test_policy_entry_of_a_self_tainting_driver_has_few_owners_and_ends_with_the_last():
    w = World(*(one for number in range(20) for one in o.equipped(f"node-{number}", "nic")))
    assert entries(w) == []
    stored = policy_parameter.encode((), entries(w, [o.DRIVER, "absent.example.com"]))
    owners = stored["metadata"]["ownerReferences"]
    assert len(owners) == fenced_drivers.OWNING_SLICES
    del owners[1:]
    assert policy_parameter.fenced_drivers(stored) == {o.DRIVER}
    owners.clear()
    assert policy_parameter.fenced_drivers(stored) == set()


def test_pool_stays_fenced_while_it_publishes_no_devices():
    (entry,) = entries(World(o.metadata_slice()), [o.DRIVER])
    assert entry.open_pools == ()


def test_driver_with_too_many_unfenced_pools_gets_no_policy_entry(monkeypatch):
    w = World(*o.equipped("node-b", "nic"), o.device_slice(devices=[o.device(fence=False)]))
    assert [one.open_pools for one in entries(w, [o.DRIVER])] == [("node-a",)]
    monkeypatch.setattr(fenced_drivers, "OPEN_POOLS", 5)
    assert entries(w, [o.DRIVER]) == []
