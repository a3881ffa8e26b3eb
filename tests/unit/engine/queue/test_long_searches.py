"""A long device search takes several turns, and finds what it would find in one."""

from random import Random
from unittest import mock

import pytest
from harness.builders import large_pods
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.allocator import budget, progress
from sharing_affinity.engine import Placed, Reason

ROOT, UUID = f"{o.DRIVER}/root", f"{o.DRIVER}/uuid"


def turns(w, between=lambda: None):
    """Return the decision, and the number of turns that paused."""
    w.decide("pod")
    for paused in range(5000):
        once = iter([True])
        (decided,) = w.engine.work(w.now, w.new_uuid, lambda once=once: next(once, False))
        if isinstance(decided.decision, Placed) or decided.decision.reason is not Reason.EXTRACTION_PENDING:
            return decided.decision, paused
        between()
    raise AssertionError("the decision does not end")


def result(decision):
    if not isinstance(decision, Placed):
        return decision.reason, decision.diagnosis.counts().keys()
    return [(one.request, one.pool, one.device) for write in decision.writes for one in write.record.results]


def drawn(seed):
    """Return a random cluster and pod whose requests nearly fill the small nodes.

    Some requests have alternatives, counts and constraints.
    """
    pick = Random(seed)

    def way(name):
        amount = {"requests": {o.SLOTS: str(pick.randint(250, 520))}}
        return {"name": name, "deviceClassName": o.CLASS, "capacity": amount, "count": pick.choice((1, 1, 2))}

    requests = []
    for name in (f"r{number}" for number in range(pick.randint(5, 8))):
        exactly = {field: value for field, value in way(name).items() if field != "name"}
        either = {"firstAvailable": [way("a"), way("b")]}
        requests.append({"name": name, **(either if pick.random() < 0.25 else {"exactly": exactly})})
    rules = [
        {"matchAttribute": ROOT, "requests": ["r0", "r3"]},
        {"distinctAttribute": UUID, "requests": ["r1", "r4"]},
    ]
    policy = pick.choice(("Pack", "Spread"))
    raws = [o.device_class(), o.affinity_driver(allocationPolicy=policy), o.fence_rule()]
    for name in ("n1", "n2"):
        raws += o.node(name), large_pods.gpus(name, pick.randint(3, 4))
    claim = o.claim("pod", "a", requests=requests, constraints=rules[: pick.randint(0, 2)])
    return World(*raws, claim, o.pod("pod"), scoring=True)


@pytest.fixture(autouse=True)
def short_turns(monkeypatch):
    monkeypatch.setattr(progress, "TURN", 30)
    monkeypatch.setattr(progress, "_SHORT", 10)


def test_a_paused_device_search_has_the_same_result_as_an_uninterrupted_one():
    paused_and = {True: 0, False: 0}
    for seed in range(40):
        w = drawn(seed)
        whole = w.decide("pod")
        decision, paused = turns(w)
        assert result(decision) == result(whole), seed
        paused_and[isinstance(decision, Placed)] += paused > 1
    assert min(paused_and.values()) >= 3


def hard():
    """Return a cluster in which no node has room for the pod, and the search for it takes long."""
    raws = [o.device_class(), o.affinity_driver(), o.fence_rule(), o.node("n1"), large_pods.gpus("n1", 4)]
    requests = [o.request(f"r{number}", slots=str(340 + number)) for number in range(7)]
    held = o.allocated(o.claim("holder", "b"), "gpu3", pool="n1")
    return World(*raws, held, o.claim("pod", "a", requests=requests), o.pod("pod"))


def test_a_device_that_is_freed_while_the_search_is_paused_is_found():
    assert turns(hard())[1] > 1
    w = hard()
    decision, _ = turns(
        w, lambda: ("ResourceClaim", "default", "holder") in w.objects and w.release("holder")
    )
    assert isinstance(decision, Placed)


def test_a_long_search_gives_up_although_its_devices_keep_changing():
    w, names = hard(), (f"other{number}" for number in range(2000))

    def change():
        w.show(o.allocated(o.claim(next(names), "b"), "gpu3", pool="n1"))

    with mock.patch.object(progress, "MOST", 600):
        assert "given up" in turns(w, change)[0].message


def test_the_step_budget_of_a_search_counts_across_its_pauses():
    with mock.patch.object(budget, "MAX_STEPS", 50), mock.patch.object(budget, "MAX_ALL_STEPS", 70):
        decision, paused = turns(hard())
    assert ("given up after 70 steps" in decision.message, paused) == (True, 2)


@pytest.mark.parametrize("later", [1, 5])
def test_long_searches_of_one_namespace_all_finish_after_a_leader_change(later, monkeypatch):
    """A new leader takes turns between the pods that it has found and newer ones."""
    monkeypatch.setattr(progress, "TURN", 4000)
    names = [f"pod{number}" for number in range(1 + later)]
    requests = [o.request(f"r{number}", slots=str(340 + number)) for number in range(9)]
    almost, enough = large_pods.gpus("n1", 4), large_pods.gpus("n2", 32)
    adopted = o.device_class(), o.affinity_driver(), o.fence_rule()
    world = World(*adopted, o.node("n1"), almost, o.node("n2"), enough)
    for name in names:
        world.add(name, "a", requests=requests)
        if name == names[0]:
            world.engine.resume_plans(world.now)
    for _ in range(30 * len(names)):
        world.now += 0.6
        world.extract()
        world.engine.work(world.now, world.new_uuid, iter([True, False]).__next__)
    assert len(tuple(world.engine.state.assumed)) == len(names)
