"""Counts that were kept up to date rank nodes like counts that are made from scratch."""

import random

import pytest
from harness.builders import objects as o
from harness.engine.placements import (
    HOST,
    SHUNNED,
    ZONE,
    Zones,
    namespace,
    prefers_pod,
    requires_pod,
    spreads,
)
from harness.plugins import sizes

from sharing_affinity.engine import Placed
from sharing_affinity.nodes import census


def constraints(rng):
    app, key, kind = (
        rng.choice("ab"),
        rng.choice([HOST, ZONE]),
        rng.choice(["podAffinity", "podAntiAffinity"]),
    )
    where = rng.choice(
        [{}, {"namespaceSelector": {}}, {"namespaceSelector": {"matchLabels": {"team": "red"}}}]
    )
    return rng.choice(
        [
            {"replica": True},
            prefers_pod(app, kind, key=key, **where),
            requires_pod(app, kind, key=key, **where),
            spreads(app, key, rng.choice(["DoNotSchedule", "ScheduleAnyway"]), nodeTaintsPolicy="Honor"),
        ]
    )


def change(w, rng):
    node, space = rng.choice(w.names), rng.choice(["default", "other"])
    match rng.randrange(6):
        case 0:
            taints = rng.choice([[], SHUNNED, [{"key": "down", "effect": "NoSchedule"}]])
            raw = o.node(node, rng.choice([{}, {ZONE: "z0"}, {ZONE: "z1"}]), taints=taints)
            raw["metadata"]["uid"] = w.new_uuid()
            w.show(raw)
        case 1:
            w.show(namespace(space, team=rng.choice(["red", "blue"])))
        case 2:
            kind, space, name = rng.choice([key for key in w.objects if key[0] in ("Pod", "Node")])
            w.gone(kind, name, space)
        case _:
            w.pod(rng.choice("ab"), namespace=space, nodeName=node, **constraints(rng))


@pytest.mark.parametrize("seed", sizes.first(2, range(8)))
def test_incrementally_updated_pod_counts_rank_nodes_as_a_restarted_engine_does(seed, monkeypatch):
    if seed % 2:
        monkeypatch.setattr(census, "_SELECTIONS", 2)
    rng, w, placed = random.Random(seed), Zones(6, ranked=True, packing=False), 0
    for _ in range(40):
        change(w, rng)
        name = w.pod(rng.choice("ab"), **constraints(rng))
        kept, fresh = w.decide(name), w.restarted().decide(name)
        if isinstance(kept, Placed):
            placed += 1
            assert kept.ranking == fresh.ranking
            assert kept.ranking.nodes[0].total == max(node.total for node in kept.ranking.nodes)
        else:
            assert kept.diagnosis == fresh.diagnosis
        w.release(name)
    assert placed >= 10
