"""A large rollout is simulated in short steps, which leave the state as it was."""

from itertools import chain, count, repeat
from random import Random

import pytest
from harness.builders.rollout_dumps import rolling
from harness.engine import memory
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.features.rollouts import simulation
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.runtime.plan_turns import REVIEWS, PlanTurns

PENDING_POD = ("default", "web-new")
SPREAD = {"maxSkew": 9, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}


def full(size, **spec):
    names = [f"n{number}" for number in range(size)]
    world = Rolling(*nodes(*names))
    world.declare("Deployment", replicas=4 * size, strategy=rolling(1, 0))
    world.fill("a", **dict.fromkeys(names, 4))
    assert not world.replica("web-new", "b", **spec)
    world.now += 3
    return world


def one_step(world):
    world.engine.plan(world.now, iter((True, False, False)).__next__)


def test_each_step_of_a_large_rollout_simulation_places_few_pods(monkeypatch):
    world, arrivals, arrive = full(30), [], RolloutSimulation.arrive
    monkeypatch.setattr(RolloutSimulation, "arrive", lambda *a, **k: arrivals.append(1) or arrive(*a, **k))
    one_step(world)
    assert world.engine.state.has_busy_feature()
    while world.engine.state.has_busy_feature():
        assert len(arrivals) <= simulation.STEP + 2
        arrivals.clear()
        one_step(world)
    world.run()
    assert "add 1 clean device(s), or set maxUnavailable to 4 " in world.answers["web-new"].stall.advice


def test_first_verdict_on_a_workload_precedes_refreshes_in_three_of_four_reviews():
    world = full(3)
    world.run()
    assert not world.replica("db-new", "b")
    world.wait(12)
    observed, firsts = world.engine.rollouts.stalls._observed, []
    for _ in range(4):
        for ref, one in observed.items():
            one.look_at = world.now - (100 if ref.name == "web" else 1)
        observed[Ref("Deployment", "default", "db")].judged_at = float("-inf")
        world.engine.plan(world.now, chain([True], repeat(False)).__next__)
        firsts += [ref.name for ref, one in observed.items() if one.look_at > world.now]
    assert sorted(firsts) == ["db", "db", "db", "web"]


def test_paused_rollout_simulation_resumes_as_soon_as_its_time_share_allows():
    world, ticks = full(30), count()
    turns = PlanTurns(lambda: next(ticks) / 500)
    turns.take(world.engine, world.now)
    assert world.now < turns.next_at < world.now + REVIEWS


@pytest.mark.parametrize("spec", [{}, {"topologySpreadConstraints": [SPREAD | {"labelSelector": {}}]}])
def test_pauses_in_a_rollout_simulation_change_neither_the_state_nor_the_remedies(monkeypatch, spec):
    world = full(4, **spec)
    whole, before = world.engine.explain(PENDING_POD, world.now).stall, memory.fingerprint(world.engine)
    monkeypatch.setattr(simulation, "STEP", 1)
    one_step(world)
    assert world.engine.state.has_busy_feature()
    while world.engine.state.has_busy_feature():
        assert memory.fingerprint(world.engine) == before
        one_step(world)
    world.run()
    assert world.answers["web-new"].stall == whole is not None


@pytest.mark.parametrize("steps", [1, 7, 20])
@pytest.mark.parametrize("gone", ["node", "pod"])
def test_state_stays_correct_when_a_node_or_pod_is_deleted_during_a_rollout_simulation(
    monkeypatch, steps, gone
):
    world = full(3)
    monkeypatch.setattr(simulation, "STEP", 1)
    for _ in range(steps):
        one_step(world)
    if gone == "node":
        world.gone("Node", "n0")
    else:
        world.release("web-0")
    world.wait(30)
    assert memory.fingerprint(world.engine) == memory.fingerprint(world.restarted().engine)


@pytest.mark.parametrize("seed", range(12))
def test_state_stays_correct_when_objects_of_other_rollouts_are_deleted_during_a_simulation(
    monkeypatch, seed
):
    pick, world = Random(seed), Rolling(*nodes("n0", "n1", "spare", slots="2"))
    world.show({**world.objects["Node", "", "spare"], "spec": {"unschedulable": True}})
    for name in ("web", "api"):
        world.declare("Deployment", name, replicas=2, strategy=rolling(1, 0))
        assert all(world.replica(f"{name}-{number}", "a", node=f"n{number}") for number in range(2))
    assert not any(world.replica(name, "b") for name in ("web-new", "api-new", "db-new"))
    world.now += 3
    monkeypatch.setattr(simulation, "STEP", 1)
    for _ in range(pick.randrange(200)):
        one_step(world)
    for name in pick.sample(["api-0", "api-new", "db-new", "n1", "spare"], 2):
        if "-" in name:
            world.release(name)
        else:
            world.gone("ResourceSlice", f"{name}-dev")
            world.gone("Node", name)
    monkeypatch.undo()
    world.wait(6)
    assert memory.fingerprint(world.engine) == memory.fingerprint(world.restarted().engine)
