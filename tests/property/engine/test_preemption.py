"""Preemption of locks in random small clusters, against rules that know nothing of the planner."""

from collections import Counter
from itertools import combinations
from random import Random
from typing import NamedTuple

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting, budget
from harness.plugins import sizes

from sharing_affinity.engine.types import Evict

SLOTS = 4
NODES = {"node-a": ("a1", "a2"), "node-b": ("b1", "b2")}


class Ask(NamedTuple):
    """A pod. Its name is a number, which grows with its start time."""

    name: str
    subnet: str
    priority: int
    slots: int
    count: int
    guard: str


def cluster(allowed, kind=Preempting):
    objects = [budget(name, number) for name, number in allowed.items()]
    for node, names in NODES.items():
        devices = o.device_slice([o.device(name, str(SLOTS)) for name in names], pool=node)
        objects += [o.node(node), o.metadata_slice(pool=node), devices]
    return kind("evict", *objects, closed_share=1.0)


def draw(random, number, priorities):
    slots, count = random.choice((1, 1, 1, 2, 3)), random.choice((1, 1, 1, 2))
    guard = random.choice(("", "", "", "x", "y"))
    return Ask(f"{number:03}", random.choice("ABC"), random.choice(priorities), slots, count, guard)


def start(w, ask, **spec):
    claim = {"requests": [o.request(slots=str(ask.slots), count=ask.count)]}
    return w.start(ask.name, ask.subnet, ask.priority, claim=claim, labels={"guard": ask.guard}, **spec)


def fits(preemptor, holders):
    """Check whether a node has enough devices for the preemptor beside these holders and their devices."""

    def has_room(device):
        here = [ask for ask, devices in holders.items() if device in devices]
        same = all(ask.subnet == preemptor.subnet for ask in here)
        return same and preemptor.slots + sum(ask.slots for ask in here) <= SLOTS

    return any(sum(map(has_room, devices)) >= preemptor.count for devices in NODES.values())


def harm(victims):
    """Rank victims as kube-scheduler does: top priority, sum of priorities, number, and earliest start."""
    top = max(ask.priority for ask in victims)
    first = min(int(ask.name) for ask in victims if ask.priority == top)
    return top, sum(ask.priority + 2**31 for ask in victims), len(victims), -first


def possible_victims(preemptor, holders, allowed):
    lower = [ask for ask in holders if ask.priority < preemptor.priority]
    for victims in (some for size in range(len(lower)) for some in combinations(lower, size + 1)):
        used = Counter(ask.guard for ask in victims if ask.guard)
        staying = {ask: devices for ask, devices in holders.items() if ask not in victims}
        if all(count <= allowed[guard] for guard, count in used.items()) and fits(preemptor, staying):
            yield victims


@pytest.mark.parametrize("seeds", sizes.first(1, [range(n, n + 40) for n in range(0, 160, 40)]), ids=str)
def test_preemption_chooses_victims_as_well_as_a_brute_force_search(seeds):
    evicting = 0
    for seed in seeds:
        random = Random(seed)
        allowed = {"x": random.randrange(3), "y": random.randrange(2)}
        w, holders = cluster(allowed), {}
        for number in range(14):
            ask = draw(random, number, (0, 0, 1, 2, 5))
            if fits(ask, holders) and len(holders) < 9:
                holders[ask] = tuple(start(w, ask))
        preemptor = draw(random, 99, (2, 5, 5))
        if fits(preemptor, holders):
            continue
        start(w, preemptor)
        victims = tuple(ask for ask in holders if ask.name in w.evicted)
        possible = list(possible_victims(preemptor, holders, allowed))
        assert bool(victims) == bool(possible), seed
        if victims:
            evicting += 1
            assert victims in possible, seed
            assert harm(victims) == min(map(harm, possible)), seed
            for victim in victims:
                w.end(victim.name)
            assert w.devices(preemptor.name), seed
    assert evicting >= 10


class Watched(Preempting):
    """Checks each eviction. Budgets count it, as the API server does."""

    def obey(self, order):
        if isinstance(order, Evict):
            preemptor, victims = self.asks[order.pod[1]], [self.asks[victim.name] for victim in order.victims]
            assert preemptor.name not in self.served_by_eviction
            self.served_by_eviction.add(preemptor.name)
            assert all(victim.priority < preemptor.priority for victim in victims)
            live = {a: self.devices(a.name) for a in self.asks.values() if a.name not in self.evicted}
            assert fits(preemptor, {ask: devices for ask, devices in live.items() if ask not in victims})
            for guard in filter(None, (victim.guard for victim in victims)):
                assert self.allowed[guard] > 0
                self.allowed[guard] -= 1
                self.show(budget(guard, self.allowed[guard]))
        super().obey(order)


@pytest.mark.parametrize("seed", sizes.first(2, range(12)))
def test_evictions_come_to_an_end_although_victims_are_replaced_and_leaders_change(seed):
    """Each victim comes back as a new pod. Evictions go only downwards, so they end."""
    random = Random(seed)
    w = cluster({"x": 3, "y": 1}, Watched)
    w.asks, w.served_by_eviction, w.allowed = {}, set(), Counter(x=3, y=1)
    numbers = iter(range(1000))

    def create(ask):
        w.asks[ask.name] = ask
        start(w, ask, owner=f"ReplicaSet/{ask.subnet}-{ask.priority}")

    def replace_victims(share):
        for name in [name for name in w.evicted if name in w.asks and random.random() < share]:
            ask = w.asks.pop(name)
            w.end(name)
            create(ask._replace(name=f"{next(numbers):03}"))

    for step in range(20):
        create(draw(random, next(numbers), range(step // 5 + 1)))
        replace_victims(0.5)
        if random.random() < 0.2:
            w.fail_over()
    for _ in range(12):
        replace_victims(1.0)
        w.wait(12)
    before = list(w.evicted)
    replace_victims(1.0)
    w.wait(60)
    assert w.evicted == before
    assert len(set(before)) == len(before) > 0
    assert "Unreconstructable" not in w.locks().values()
