"""Random workloads with an autoscaler that adds a node for each ask pod, and removes unprotected ones."""

from collections import Counter
from math import ceil
from random import Random

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import ZONE, Scaling, finish, node_group
from harness.plugins import sizes

from sharing_affinity.api.sharing.placeholders import NAMESPACE


class Cloud(Scaling):
    def __init__(self, random, most):
        super().__init__(node_group(maxNodes=most), packing=True, clean_reserve=1.0)
        self.random, self.most, self.created, self.names = random, most, 0, []
        self.starting = {}

    def nodes(self):
        return {name for kind, _, name in self.objects if kind == "Node"}

    def used(self):
        return {self.objects["Pod", "default", name]["spec"].get("nodeName") for name in self.names}

    def add_node(self):
        """A node becomes ready, and gets its ask pod. Its driver starts later."""
        for ask in self.asks()[:1]:
            affinity = str(self.objects["Pod", NAMESPACE, ask]["spec"]["affinity"].get("nodeAffinity"))
            self.created += 1
            name, labels = f"node-{self.created}", {ZONE: "b" if "['b']" in affinity else "a"}
            self.boot(name, devices=0, labels=labels)
            self.bind_ask(name)
            self.starting[name] = labels

    def start_driver(self):
        for name in list(self.starting)[:1]:
            self.boot(name, labels=self.starting.pop(name))

    def remove_nodes(self):
        bound = {ask["spec"].get("nodeName") for ask in self.placeholders("ask")}
        for name in self.nodes() - self.kept() - bound - self.used():
            self.starting.pop(name, None)
            self.remove(name)

    def new_pod(self):
        random = self.random
        pod = {"slots": random.choice("1123"), **o.cpu(random.choice("113"))}
        pod |= {"nodeSelector": {ZONE: "b"}} if random.random() < 0.2 else {}
        self.names += self.want(random.choice("abcde"), **pod)

    def end_pod(self):
        if self.names:
            self.release(self.names.pop(self.random.randrange(len(self.names))))

    def happen(self):
        events = [self.new_pod] * 3 + [
            self.end_pod,
            self.add_node,
            self.start_driver,
            self.remove_nodes,
            self.turn,
        ]
        self.random.choice(events)()

    def settle(self):
        for _ in range(30):
            self.wait(10)
            self.steer()
            self.remove_nodes()
            if not (self.steer().pending or self.starting or self.plan().expected):
                return
            self.add_node()
            self.start_driver()
        raise AssertionError("nodes keep coming")


@pytest.mark.parametrize("seed", sizes.first(8, range(25)))
def test_random_events_during_a_scale_up_never_exceed_the_maximum_or_leave_unused_nodes(seed):
    random = Random(seed)
    world = Cloud(random, random.choice((2, 4, 100)))
    for _ in range(12):
        if random.random() < 0.1:
            world.fail_over()
        plan = finish(
            world.engine.node_planner.plan(world.now), lambda: random.random() < 0.15 and world.happen()
        )
        world.happen()
        world.round(plan)
        assert len(world.nodes()) + len(world.asks()) <= world.most
    world.settle()
    assert world.kept() == world.nodes() == world.used() - {None}
    assert None not in world.used() or len(world.nodes()) == world.most
    while world.names:
        world.end_pod()
    world.settle()
    assert (world.nodes(), world.kept(), world.asks()) == (set(), set(), [])


@pytest.mark.parametrize("seed", sizes.first(3, range(10)))
def test_pods_with_equal_requests_get_the_fewest_new_nodes_that_their_locks_allow(seed):
    random = Random(seed)
    world, subnets = Cloud(random, 100), random.choices("abcdefg", k=random.randint(1, 40))
    world.names = world.want(*subnets)
    world.settle()
    devices = sum(ceil(pods / 4) for pods in Counter(subnets).values())
    assert (world.created, None in world.used()) == (ceil(devices / 2), False)
