"""Pools that keep their setting, and the SharingAffinityPools that an operator writes for them."""

from harness.builders import objects as o
from harness.engine.worlds import World
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.runtime.reporting.statuses import pool_status
from sharing_affinity.runtime.reporting.views import view_name


def keeping(*nodes):
    """Nodes with eth1 and eth2, of a driver that keeps its setting."""
    equipped = (raw for node in nodes for raw in o.equipped(node))
    return [o.device_class(), o.affinity_driver(keepsSetting=True), *equipped]


def use(world, place, subnet):
    """Let a claim hold a device such as ``"node-a/eth1"``, and release it."""
    pool, device = place.split("/")
    name = f"used-{next(o._versions)}"
    world.show(o.allocated(o.claim(name, subnet), device, pool=pool))
    world.release(name)


def views(objects, settings):
    """The views after these devices have had these subnets."""
    world = World(*objects)
    for place, subnet in settings.items():
        use(world, place, subnet)
    return views_of(world)


def views_of(world):
    return [
        {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinityPool",
            "metadata": o.meta(view_name(locks.driver, locks.pool)),
            "spec": {"driver": locks.driver, "pool": locks.pool},
            "status": pool_status(locks),
        }
        for locks in lock_table(world.engine.state)
    ]
