"""The pods per device of each tier, before and after the moves of `rebalance`."""

import pytest
from harness.builders.running import PREFERRED, TIER, dump

from sharing_affinity.cli._printing import moves


def densities(cli, objects):
    answer = cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects))
    return {
        one["keys"].get("tier"): (tuple(one["before"].values()), tuple(one["after"].values()))
        for one in answer["density"]
    }


@pytest.mark.parametrize("key", [TIER, PREFERRED], ids=["required", "preferred"])
def test_density_on_a_mixed_device_counts_the_pods_of_the_other_tier(cli, key):
    assert densities(cli, dump("AAb", "A", "", keys=[key])) == {
        "online": ((3, 2, 2.0), (3, 2, 1.5)),
        "offline": ((1, 1, 3.0), (1, 1, 1.0)),
    }


def test_density_of_a_driver_without_keys_has_one_entry(cli):
    assert densities(cli, dump("AAb", "", "", policy="Spread", keys=[])) == {None: ((3, 1, 3.0), (3, 3, 1.0))}


def test_table_with_too_many_tiers_keeps_those_that_change(cli, monkeypatch):
    monkeypatch.setattr(moves, "_TIERS", 1)
    _, out, _ = cli.run("rebalance", "--dry-run", "-f", cli.file(*dump("AA", "b", "", "", policy="Spread")))
    assert ("tier=online" in out, "tier=offline" in out, "1 more row(s)" in out) == (True, False, True)
