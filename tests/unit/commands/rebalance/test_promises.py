"""What each plan of `rebalance` keeps to, on seeded clusters. Figures are counted from the moves alone."""

import random
from collections import Counter
from math import ceil, inf

import pytest
from harness.builders.running import TIER, dump, find, finish, name_of, pending

from sharing_affinity.commands.rebalance.planning import Plans, planner_for
from sharing_affinity.engine import Options
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import Document

SEEDS = range(20)


def simulation_of(objects):
    return offline.build(map(Document, objects), Options())


def plan_for(objects):
    simulation = simulation_of(objects)  # the planner does not keep the engine alive
    return planner_for(simulation, Scope()).plan()


def drawn(chance, kinds_of_gpus, idle):
    used = [chance.choices(chance.choice(kinds_of_gpus), k=chance.randint(1, 4)) for _ in range(8)]
    return [*used, *[[]] * idle]


def pods_by_device(gpus):
    """Return the tier of each pod, by device, as `dump` places them."""
    return {("n0", f"gpu{number}"): [one.isupper() for one in gpu] for number, gpu in enumerate(gpus)}


def make(move, pods):
    (source,), (target,) = move.source, move.destination.devices
    pods[source[1:]].remove(tier := move.pod.meta.name.startswith("online"))
    pods[target[1:]].append(tier)


def extra_devices(pods):
    tiers = Counter(tier for crowd in pods.values() for tier in crowd)
    return sum(map(bool, pods.values())) - sum(ceil(count / 4) for count in tiers.values())


def figures(pods):
    """Count the mixed devices, and the pods per device of each tier. Less is better."""
    crowds = [[len(crowd) for crowd in pods.values() if tier in crowd] for tier in (True, False)]
    mixed = sum(len(set(crowd)) > 1 for crowd in pods.values())
    return mixed, *(sum(sizes) / len(sizes) for sizes in crowds if sizes)


@pytest.mark.parametrize("seed", SEEDS)
def test_pods_spread_only_within_the_limit_and_by_priority(seed):
    chance = random.Random(seed)
    gpus = drawn(chance, ["ABC", "def"], idle=chance.randint(1, 16))
    important = chance.choice(["ABC", "def"])
    wishes = {letter: {"priority": 7} for letter in important}
    plan = plan_for(dump(*gpus, per_node=len(gpus), policy="Spread", keys=[TIER], pods=wishes))
    pods = pods_by_device(gpus)
    for move in plan.moves:
        is_crowded = any(crowd[1:] and crowd[0] == important.isupper() for crowd in pods.values())
        assert move.pod.priority == 7 or not is_crowded
        make(move, pods)
        assert extra_devices(pods) <= len(gpus) // 4
        assert sum(not crowd for crowd in pods.values()) >= max(1, len(gpus) // 10)
    is_at_limit = extra_devices(pods) >= len(gpus) // 4
    is_last_clean = sum(not crowd for crowd in pods.values()) <= max(1, len(gpus) // 10)
    assert is_at_limit or is_last_clean or not any(crowd[1:] for crowd in pods.values())


def test_pods_of_a_mixed_device_leave_the_extra_devices_to_a_higher_priority():
    gpus = ["AAAA", "Jb", "Jb", "c", *[""] * 8]
    objects = dump(
        *gpus, per_node=12, policy="Spread", keys=[TIER], kinds={"J": "Job"}, pods={"A": {"priority": 7}}
    )
    moves = [(move.pod.meta.name[:-2], move.destination.devices[0][2]) for move in plan_for(objects).moves]
    assert moves[:2] == [(name_of("b"), "gpu3")] * 2
    assert {name for name, _ in moves[2:]} == {name_of("A")}


@pytest.mark.parametrize("seed", SEEDS)
def test_each_restart_improves_a_figure_and_no_pod_moves_twice(seed):
    chance = random.Random(seed)
    gpus = drawn(chance, ["ABC", "def", "ABde"], idle=chance.choice([0, 0, 1, 6]))
    late = [raw for number in range(chance.randint(0, 9)) for raw in pending(f"late-{number}")]
    objects = dump(*gpus, per_node=len(gpus), policy="Spread", keys=[TIER], kinds={"C": "Job"})
    plan, pods = plan_for([*objects, *late]), pods_by_device(gpus)
    assert len({move.pod.key for move in plan.moves}) == len(plan.moves)
    for move in plan.moves:
        before = figures(pods)
        make(move, pods)
        if move.serves:
            assert move.serves in plan.served
        elif move.makes_room:
            assert plan.after.mixed_devices < plan.before.mixed_devices
        else:
            assert any(new < old for old, new in zip(before, figures(pods), strict=True))
    emptied = {move.source[0][1:] for move in plan.moves if move.serves}
    assert not any(pods[device] for device in emptied)
    assert plan.before.waiting_pods - plan.after.waiting_pods == len(plan.served)


@pytest.mark.parametrize("seed", SEEDS[:10])
def test_run_that_plans_after_each_round_moves_no_replacement_and_serves_the_foreseen_pods(seed):
    chance = random.Random(seed)
    gpus = drawn(chance, ["ABC", "def", "ABde"], idle=chance.choice([0, 0, 4]))
    objects = dump(*gpus, per_node=4, policy="Spread", keys=[TIER])
    objects += [raw for number in range(6) for raw in pending(f"late-{number}")]
    foreseen, plans = plan_for(objects), Plans(scope := Scope())
    while (made := plans.make(simulation_of(objects), inf))[1]:
        for move in made[1]:
            uid = find(objects, "Pod", move.pod.meta.name)["metadata"]["uid"]
            assert uid not in scope.replacements
            scope.replacements.add(uid)
            finish(objects, move)
    assert made[0].before.waiting_pods <= foreseen.after.waiting_pods
