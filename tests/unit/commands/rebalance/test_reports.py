"""The other commands suggest `rebalance` where it helps, and give no advice against its moves."""

import pytest
from harness.builders import objects as o
from harness.builders.running import LABEL, PREFERRED, TIER, dump

from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options


@pytest.mark.parametrize(
    ("gpus", "policy", "keys", "helps"),
    [
        (("Ab", ""), "Pack", [PREFERRED], True),
        (("AA", "", ""), "Spread", [PREFERRED], True),
        (("AA", ""), "Spread", [PREFERRED], True),  # pods that can move keep no reserve
        (("Ab", ""), "Pack", [], False),
    ],
)
def test_locks_suggests_rebalance_only_if_it_would_move_pods(cli, gpus, policy, keys, helps):
    file = cli.file(*dump(*gpus, policy=policy, keys=keys))
    assert ("sharing-affinity rebalance" in cli.run("locks", "-f", file, "-L", LABEL)[1]) == helps
    assert bool(cli.answer("rebalance", "--dry-run", "-f", file)["moves"]) == helps


def test_capacity_suggests_no_repacking_under_spread_and_no_drain_while_no_pod_waits(cli):
    def advice(*objects):
        (driver,) = cli.answer("capacity", "-f", cli.file(*objects))["drivers"]
        return bool(driver["repacking"]["devices"]), bool(driver["drains"])

    assert advice(*dump("A", "B", "")) == (True, False)
    assert advice(*dump("A", "B", "", policy="Spread")) == (False, False)
    assert advice(*dump("A", "B", policy="Spread")) == (False, False)


def before_adoption(objects, *keys):
    live = [raw for raw in objects if raw["kind"] not in ("SharingAffinityDriver", "DeviceTaintRule")]
    proposal = Proposal((o.DRIVER,), (o.affinity_driver(keys),))
    return {
        one.found.partition(": ")[2]: one.verdict for one in findings(live, proposal, Options(), "default")
    }


def test_preflight_counts_the_moves_of_rebalance_before_the_installation():
    found = before_adoption(dump("AAb", "CCd", "", kinds={"d": "StatefulSet"}), PREFERRED)
    assert found["rebalance would move 2 pod(s), 1 of them only with --allow-downtime"] == "ok"


def test_preflight_gives_the_pods_per_device_of_each_tier_before_and_after_rebalance():
    tiers = "tier=offline (3.0, then 1.0), tier=online (3.0, then 2.0)"
    found = before_adoption(dump("AAb", ""), PREFERRED)
    assert found[f"pods per device, now and after rebalance: {tiers}"] == "ok"


def test_preflight_warns_if_a_required_key_finds_no_clean_device():
    def verdicts(*arguments):
        return [
            v for found, v in before_adoption(*arguments).items() if found.startswith("no device is clean")
        ]

    assert verdicts(dump("A", "b"), TIER) == ["warning"]
    assert verdicts(dump("A", "b", ""), TIER) == verdicts(dump("A", "b"), PREFERRED) == []


def test_explain_suggests_repacking_before_adding_a_device(cli):
    pod = o.pod("late")
    pod["metadata"]["labels"][LABEL] = "offline"
    stateful = dict.fromkeys("AB", "StatefulSet")
    objects = [*dump("A", "B", "cccc", keys=[TIER], kinds=stateful), o.claim("late"), pod]
    _, out, _ = cli.run("explain", "pod", "late", "-f", cli.file(*objects))
    first, second, third = out.partition("What to do:\n")[2].splitlines()
    assert "--repack" in first
    assert "add a device" in second
    assert "sharing-affinity capacity" in third
