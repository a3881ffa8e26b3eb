"""A leader continues the node groups of an earlier version. The files have a group and its placeholders.

Node 0 has the holders of two subnets, node 1 has come without devices, and four more subnets wait.
"""

import json
from pathlib import Path

from harness.builders import objects as o
from harness.engine.node_groups import Scaling, machine

from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine.features.node_groups.fleet import fleet_of

STORED = Path(__file__).parent / "stored"


class Successor(Scaling):
    def __init__(self, file, time):
        group, *self.stored = json.loads((STORED / file).read_bytes())["items"]
        self.group, (device_class,) = group["metadata"]["name"], group["spec"]["deviceClassNames"]
        self.nodes = [f"{self.group}-{number}" for number in range(2)]
        super().__init__(group, *self.stored, o.device_class(device_class))
        for name, devices in zip(self.nodes, (2, 0), strict=True):
            self.show(*machine(name, devices, labels=group["spec"]["nodeSelector"]))
        self.want(*"abcdef", claim={"requests": [o.request("nic", device_class)]}, **o.cpu("100m"))
        self.now = parse_time(time)


def test_keep_pods_the_ask_pod_and_the_trial_go_on():
    world = Successor("adbb6aa/node-group-asking.json", "2026-12-26T12:42:01Z")
    assert (world.steer().pending, world.writes, world.kept()) == (1, [], set(world.nodes))
    assert len(fleet_of(world.engine.node_groups, world.group, NAMESPACE, 0.0).asks) == 1
    world.now += 1
    assert world.round().failed == world.nodes[1:]


def test_the_pause_goes_on_until_its_end():
    world = Successor("adbb6aa/node-group-paused.json", "2026-12-26T12:42:17Z")
    assert (world.steer().pause.failures, world.writes, world.kept()) == (1, [], {world.nodes[0]})
    world.now += 1
    assert (world.steer().pause.failures, len(world.asks())) == (1, 2)


def test_a_group_that_consolidates_keeps_the_block_pod_of_its_spare_node():
    world = Successor("2948ed99/node-group.json", "2027-01-03T14:41:27Z")
    world.steer()
    fleet = fleet_of(world.engine.node_groups, world.group, NAMESPACE, 0.0)
    assert (fleet.group.consolidates, fleet.group.unsupported) == (True, ())
    assert [*fleet.keeps, *fleet.blocks] == world.nodes
    assert [name for verb, name in world.writes if verb == "delete"] == []
