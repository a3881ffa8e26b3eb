"""The flags for scoring, and why a node won."""

import json
import re

import pytest
from harness.builders import objects as o
from harness.engine.placements import HOST, Zones, prefers_node, spreads


def nodes(cli, w, *flags):
    _, out, _ = cli.run("simulate", "-f", cli.file(*w.objects.values()), "-o", "json", *flags)
    return [pod["node"] for pod in json.loads(out)["pods"]]


@pytest.mark.parametrize(
    ("spec", "flags", "used"),
    [
        ({}, [], 1),
        ({}, ["--packing=false"], 3),
        ({}, ["--packing=false", "--scoring-strategy=MostAllocated"], 1),
        ({"replica": True}, [], 3),
        ({"replica": True}, ["--clean-reserve=1"], 1),
        ({"replica": True}, ["--feature-gates=DRASharingAffinityScoring=false"], 1),
        (spreads("web"), [], 3),
    ],
)
def test_simulated_pods_count_for_the_next(cli, spec, flags, used):
    w = Zones(3)
    for _ in range(6):
        w.pod("web", **spec, **o.cpu("1"))
    assert set(nodes(cli, w, *flags)) == set(w.names[:used])


@pytest.mark.parametrize("command", [["simulate"], ["explain", "pods"], ["explain", "pod", "web-1"]])
@pytest.mark.parametrize(
    ("spec", "why"),
    [
        (
            {},
            r"n000 wins for pod default/web-1: packing: .* than n001\n"
            r"first difference from n001: new locks\n(.*\n)+new locks +0 +1\n",
        ),
        (
            prefers_node(HOST, "n001"),
            r"n001 wins .* leads n000 in NodeAffinity\n(.*\n)+NodeAffinity +200 +0\n",
        ),
        ({"priority": 1, "nodeSelector": {HOST: "n000"}, **o.cpu("8")}, "it evicts default/old-0"),
    ],
)
def test_wide_shows_why_a_node_won(cli, command, spec, why):
    w = Zones(2)
    w.land("old", **o.cpu("4"))
    w.pod("web", **spec)
    file = cli.file(*w.objects.values())
    assert re.search(why, cli.run(*command, "-f", file, "-o", "wide")[1])
    assert " wins " not in cli.run(*command, "-f", file)[1]


@pytest.mark.parametrize(
    ("flags", "node", "shown"),
    [
        (
            [],
            "n000",
            r"keeps n001 whole .*\n(.*\n)+stranded devices .*\n(.*\n)+waste \(LeastStranded\) +-?0\.",
        ),
        (["--scoring-strategy=LeastStranded"], "n000", r"whole node +0.000 +1\."),
        (
            ["--scoring-strategy=LeastAllocated"],
            "n001",
            r"leads n000 in NodeResourcesFit\n(.*\n)+new locks.*\n\n",
        ),
    ],
)
def test_the_strategy_chooses_between_a_node_in_use_and_a_whole_one(cli, flags, node, shown):
    w = Zones(2)
    w.land("old", subnet="B", **o.cpu("100m"))
    w.land("large", subnet="B", **o.cpu("1"))
    w.pod("web", **o.cpu("100m"))
    assert nodes(cli, w, *flags) == [node]
    assert re.search(shown, cli.run("simulate", "-f", cli.file(*w.objects.values()), "-o", "wide", *flags)[1])
