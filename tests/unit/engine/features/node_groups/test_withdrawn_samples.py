"""A node whose driver has withdrawn devices in use does not show what a new node will have."""

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import POOL, Scaling, node_group

from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine.features.node_groups.fleet import fleet_of

OLD, GPU = "2025-01-01T00:00:00Z", "gpu.example.com"
NIC = {"requests": [o.request()]}


def nics(node, count):
    return o.device_slice([{"name": f"eth{number}"} for number in range(count)], pool=node)


def holders(node, numbers):
    return [o.allocated(o.claim(f"{node}-{n}", "A"), f"eth{n}", pool=node, share=None) for n in numbers]


def group(*nodes):
    """Each node has four NICs, and all are in use."""
    world = Scaling(node_group(), o.affinity_driver(()), o.fence_rule(added=OLD))
    for name in nodes:
        world.show(o.node(name, POOL), nics(name, 4), *holders(name, range(4)))
    return world


def test_model_for_new_nodes_keeps_all_devices_when_a_driver_withdraws_some():
    world = group("a", "b")
    world.plan()
    world.show(nics("a", 0), nics("b", 1))
    world.want(*"abcdefgh", claim=NIC)
    assert len(world.wishes()) == 2
    world.show(nics("a", 1), nics("b", 0))
    assert len(world.wishes()) == 2


@pytest.mark.parametrize("published", [0, 1])
def test_new_leader_requests_one_node_when_the_only_node_has_withdrawn_devices(published):
    world = group("a")
    world.show(nics("a", published))
    world.want(*"abcdefgh", claim=NIC)
    assert len(world.wishes()) == 1


def test_node_with_withdrawn_nics_is_a_model_for_new_nodes_only_for_gpu_pods():
    world = group("a")
    world.show(o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    world.show(o.affinity_driver((), GPU), o.fence_rule(GPU, OLD), nics("a", 0))
    world.show(o.device_slice([{"name": "gpu-0"}], "gpus", "a", driver=GPU))
    world.show(node_group(generation=2, deviceClassNames=[o.CLASS, "gpu"]))
    (name,) = world.want("a", claim=NIC)
    assert len(world.wishes()) == 1
    world.end(name)
    world.want(*"abcd", claim={"requests": [o.request("gpu", "gpu")]})
    assert len(world.wishes()) == 3


def test_node_whose_devices_in_use_are_withdrawn_does_not_count_as_starting():
    world = group("a")
    world.show(nics("a", 0))
    unused = fleet_of(world.engine.node_groups, "nics", NAMESPACE, world.now).unused["a"]
    assert (unused.bare, unused.has_devices) == (False, True)
