"""A new leader decides on the pods that it finds by priority, also if their keys are not evaluated yet."""

import pytest
from harness.builders import objects as o
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.engine import Applied, Engine, Placed, durations

SELECTING = {"requests": [o.request(selectors=[o.cel("device.driver != 'other'")])]}


def new_leader(world, *, standby):
    """A standby has evaluated the keys of holders, but none of a pod that waits."""
    if standby:
        world.fail_over()
        return world.engine
    engine = Engine(world.options)
    for _, raw in sorted(world.objects.items()):
        engine.observe(Applied(raw), world.now)
    engine.resume_plans(world.now)
    return engine


def placed(world, engine, seconds=0.01, *, evaluates=True):
    """Take turns with one step of evaluation each."""
    found = []
    for _ in range(80):
        engine.extract(int(evaluates))
        decided = engine.work(world.now, world.new_uuid)
        found += [one.pod[1] for one in decided if isinstance(one.decision, Placed)]
        world.now += seconds
    return found


@pytest.mark.parametrize("standby", [True, False], ids=["standby", "new process"])
@pytest.mark.parametrize("priority", [1000, 0], ids=["more important", "older"])
@pytest.mark.parametrize("asks", [{}, {"claim": SELECTING}], ids=["keys", "selector"])
def test_new_leader_gives_the_only_free_device_to_the_first_pod_in_the_queue(standby, priority, asks):
    world = Rolling(*nodes("n1", "n2"))
    assert world.start("holder", "a", slots="4")
    assert world.start("job", "j")
    assert not world.start("first", "u", priority, **asks)
    assert not world.start("second", "a")
    world.release("job")
    assert placed(world, new_leader(world, standby=standby)) == ["first"]


def test_new_leader_gives_the_last_slot_to_the_highest_priority_despite_unevaluated_holders():
    world = Rolling()
    for number in range(4):
        assert world.start(f"holder{number}", "a", claim={"configs": [o.config(o.nic("a", mtu=number))]})
    assert not world.start("urgent", "a", 1000)
    for number in range(30):
        assert not world.start(f"batch{number}", "a", tolerations=[{"key": str(number)}])
    world.release("holder0")
    assert placed(world, new_leader(world, standby=False)) == ["urgent"]


@pytest.mark.parametrize(
    ("slow", "limit"), [(1, durations.TAKEOVER_CEL_WAIT), (50, durations.TAKEOVER_PRIORITY_ORDER)]
)
def test_slow_cel_expressions_delay_other_pods_only_briefly_after_a_failover(slow, limit):
    world = Rolling(*nodes("n1", "n2"))
    assert world.start("holder", "a", slots="4")
    assert world.start("job", "j")
    for number in range(slow):
        assert not world.start(f"slow{number}", f"u{number}", 1000)
    assert not world.start("batch", "a")
    world.release("job")
    engine = new_leader(world, standby=True)
    engine.explain(("default", "batch"), world.now)
    world.extract()
    began = world.now
    assert placed(world, engine, limit / 100, evaluates=False) == []
    assert world.now < engine.state.pending.next_at() <= began + limit
    assert placed(world, engine, limit / 100, evaluates=False) == ["batch"]
