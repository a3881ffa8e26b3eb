"""`explain` names the moves that `simulate --repack` makes, in random small clusters that pack."""

import json
from random import Random

import pytest
from harness.builders.running import TIER, dump, pending


def draw(seed):
    """The workloads S, T and u are StatefulSets, so their pods are evicted."""
    random = Random(seed)
    tiers = (random.choice(("ABCS", "ABST", "defu")) for _ in range(random.randint(3, 6)))
    gpus = ["".join(sorted(random.choices(workloads, k=random.randint(1, 3)))) for workloads in tiers]
    kinds = dict.fromkeys("STu", "StatefulSet")
    running = dump(*gpus, per_node=random.choice((1, 2, 8)), keys=[TIER], kinds=kinds)
    tier, slots = random.choice((("late", "1"), ("late", "1"), ("online", "4"), ("online", "3")))
    return [*running, *pending("late", tier, slots, priority=random.choice((0, 0, 0, -1)))]


@pytest.mark.parametrize(
    "seeds", [range(1000, 1040), pytest.param(range(1040, 1400), marks=pytest.mark.long)]
)
def test_explain_counts_the_moves_that_repacking_makes(cli, tmp_path, seeds):
    file, with_moves = tmp_path / "dump.json", 0
    for seed in seeds:
        file.write_text("\n".join(map(json.dumps, draw(seed))))
        moves = json.loads(cli.run("simulate", "--repack", "-f", str(file), "-o", "json")[1])["moves"]
        answer = json.loads(cli.run("explain", "pod", "late", "-f", str(file), "-o", "json")[1])
        advice = answer.get("suggestion") or {}
        said = int(advice["reason"].split()[1]) if advice.get("cause") == "COULD_REPACK" else 0
        assert said == len(moves), f"seed {seed}"
        with_moves += bool(moves)
    assert with_moves >= 0.6 * len(seeds)
