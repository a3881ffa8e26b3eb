"""The check that saves `rebalance` the searches for pods without a better device."""

import random

import pytest
from harness.builders.running import PREFERRED, TIER, dump

from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.rebalancing.emptiest import Emptiest


def plan(cli, objects):
    return cli.run("rebalance", "--dry-run", "-f", cli.file(*objects), "-o", "json")


@pytest.mark.parametrize("seed", range(12))
def test_random_cluster_gets_the_plan_of_a_search_for_each_pod(cli, monkeypatch, seed):
    chance = random.Random(seed)
    gpus = [chance.choices(chance.choice(["ABC", "def", "ABde"]), k=chance.randint(0, 4)) for _ in range(9)]
    keys = [chance.choice([PREFERRED, TIER])]
    objects = dump(*gpus, per_node=3, policy="Spread", keys=keys, kinds={"C": "StatefulSet", "f": "Job"})
    quick = plan(cli, objects)
    monkeypatch.setattr(Emptiest, "may_be_better", lambda *_: True)
    assert plan(cli, objects) == quick


def test_no_node_is_searched_if_only_the_other_tier_has_emptier_devices(cli, monkeypatch):
    monkeypatch.delattr(Destinations, "_arrive")
    code, out, _ = plan(cli, dump("ABC", "ABC", "d", "e", policy="Spread"))
    assert code == 0
    assert '"moves": []' in out
