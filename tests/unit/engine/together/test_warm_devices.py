"""A pod does not get a device that is reserved for a restart, even if the device still has its setting."""

from harness.builders import objects as o
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.engine.reports.lock_table import lock_table


def test_a_restarting_workload_keeps_its_device_from_a_pod_with_the_same_setting():
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.show(o.affinity_driver((), keepsSetting=True))
    world.declare("Deployment", replicas=1)
    assert world.replica("web-0", "a", node="n2", slots="4")
    world.end("web-0")
    assert world.start("other", "a", slots="4")
    assert world.replica("web-1", "a", slots="4")
    holders = {
        row.pool: [one.name for one in row.devices[0].holders] for row in lock_table(world.engine.state)
    }
    assert holders["n2"] == ["web-1"]
