"""The search for a plan takes short steps, and the cluster may change between them."""

import pytest
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.engine.features.preemption import planner, victims

NODES = 3 * victims.STEP
LAST = f"n{NODES - 1:03}"


def full(cheapest):
    """Each node has one holder. That of the node ``cheapest`` has the lowest priority. A pod was refused."""
    names = [f"n{number:03}" for number in range(NODES)]
    world = Rolling(*nodes(*names), mode="evict")
    for name in names:
        assert world.start(name, name, int(name != cheapest), nodeSelector={"kubernetes.io/hostname": name})
    world.engine.plan = lambda *_: None
    assert not world.start("waiter", "w", 5)
    del world.engine.plan
    return world


def step(world):
    turns = iter([True])
    world.engine.plan(world.now, lambda: next(turns, False))


@pytest.mark.parametrize("cheapest", ["n000", "n040", LAST])
def test_victim_search_checks_few_nodes_per_step_and_still_finds_the_best_node(cheapest, monkeypatch):
    world, looked, held = full(cheapest), [], planner.VictimPlanner._held
    monkeypatch.setattr(
        planner.VictimPlanner, "_held", lambda self, node: looked.append(node) or held(self, node)
    )
    steps = []
    while not world.engine.preemption.described():
        step(world)
        steps.append(len(looked) - sum(steps))
    assert max(steps) <= victims.STEP + 1
    assert sum(steps) <= NODES + 1
    assert [plan.node for plan in world.engine.preemption.described()] == [cheapest]


def test_victim_search_picks_another_node_if_the_best_is_deleted_between_steps():
    world = full(first := f"n{victims.NODES % NODES:03}")
    step(world)
    world.gone("Node", first)
    world.run()
    assert len(world.evicted) == 1
    assert world.evicted != [first]
