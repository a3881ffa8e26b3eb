"""Commands take the last settings from the SharingAffinityPools of a dump."""

import re

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.rollout_dumps import Dump, rolling
from harness.builders.stored_settings import keeping, views

CLUSTER = keeping("node-a", "node-b")
VIEWS = views(CLUSTER, {"node-a/eth1": "A", "node-b/eth2": "B"})
POD = o.claim("web", "B"), o.pod("web")


def rows(cli, *argv):
    return [re.split(" {2,}", line) for line in cli.run(*argv)[1].splitlines()]


def last_settings(devices):
    return [device.get("lastSetting") for device in devices]


def test_locks_shows_the_last_setting_of_a_clean_device(cli):
    file = cli.file(*VIEWS, *CLUSTER, o.allocated(o.claim("holder", "C"), "eth1"))
    for form in ("table", "wide"):
        head, *body = cli.run("locks", "-f", file, "-o", form)[1].splitlines()
        column = slice(head.index("LAST SETTING"), head.index("USED"))
        assert [line[column].strip() for line in body[:4]] == ["", "", "", "subnet=B"]
    pools = cli.answer("locks", "-f", file)["pools"]
    assert [last_settings(pool["devices"]) for pool in pools] == [[None, None], [None, {"subnet": "B"}]]


def test_simulate_and_explain_prefer_the_device_whose_last_setting_matches(cli):
    file = cli.file(*VIEWS, *CLUSTER, *POD)
    answer = cli.answer("simulate", "-f", file)
    assert answer["starts"] == {"warm": 1, "cold": 0}
    assert last_settings(answer["devices"]) == [{"subnet": "A"}, None, None, None]
    assert answer["devices"][3]["lock"] == {"subnet": "B"}
    table = rows(cli, "simulate", "-f", file)
    assert [o.DRIVER, "node-a", "eth1", "Clean", "-", "subnet=A"] in table
    assert ["Changes of setting: 0. Warm starts: 1."] in table
    for command in (["simulate"], ["explain", "pod", "web"]):
        wide = rows(cli, *command, "-f", file, "-o", "wide")
        assert any(row[0].startswith("node-b wins for pod default/web: warm") for row in wide)
        assert ["cold starts", "0", "1"] in wide


def test_last_settings_are_not_shown_without_keeps_setting(cli):
    file = cli.file(*VIEWS, *(raw for raw in CLUSTER if raw["kind"] != "SharingAffinityDriver"), *POD)
    assert "starts" not in cli.answer("simulate", "-f", file)
    for command in ("simulate", "locks"):
        assert not re.search("setting|cold", cli.run(command, "-f", file, "-o", "wide")[1], re.IGNORECASE)


def damaged(**fields):
    return [{**view, **fields} for view in VIEWS]


@pytest.mark.parametrize(
    "stored",
    [
        [],
        views([raw for raw in CLUSTER if raw["kind"] != "SharingAffinityDriver"], {"node-b/eth2": "B"}),
        damaged(status=None),
        damaged(status="lost"),
        damaged(spec=[], metadata=None),
        damaged(status={**VIEWS[1]["status"], "extractorsHash": "other"}),
        damaged(status={**VIEWS[1]["status"], "devices": 7}),
        damaged(status={**VIEWS[1]["status"], "devices": [7, None, {"name": "eth2", "lastSetting": "B"}]}),
    ],
)
def test_devices_have_no_last_setting_when_the_pool_status_is_missing_or_invalid(cli, stored):
    answer = cli.answer("simulate", "-f", cli.file(*CLUSTER, *stored, *POD))
    assert answer["starts"] == {"warm": 0, "cold": 1}
    assert last_settings(answer["devices"]) == [None] * 4


def test_control_characters_in_a_last_setting_are_escaped_in_tables(cli):
    file = cli.file(*CLUSTER, *views(CLUSTER, {"node-a/eth1": "a\n\x1b[2J"}))
    for command in ("simulate", "locks"):
        assert r"subnet=a\u000a\u001b[2J" in cli.run(command, "-f", file)[1]


def test_lint_accepts_keeps_setting_and_sharing_affinity_pools(cli):
    objects = [
        {**raw, "spec": {**raw["spec"], "keepsSetting": True}} if "sharingAffinity" in raw["spec"] else raw
        for raw in CLUSTER
    ]
    assert cli.run("lint", "-f", cli.file(*objects)) == cli.run("lint", "-f", cli.file(*objects, *VIEWS))
    assert cli.run("lint", "-f", cli.file(*objects, *VIEWS))[:2] == (0, "")


@pytest.mark.parametrize(
    ("name", "strategy", "spare", "starts"),
    [
        ("b", rolling(1, 0), None, {"warm": 0, "cold": 2}),
        ("b", rolling(1, 0), "B", {"warm": 1, "cold": 1}),
        ("b", {"type": "Recreate"}, "B", {"warm": 1, "cold": 1}),
        ("a-again", {"type": "Recreate"}, "B", {"warm": 2, "cold": 0}),
        ("a-again", rolling(1, 0), None, {"warm": 1, "cold": 1}),
    ],
)
def test_simulate_counts_the_changes_of_setting_in_a_rollout(cli, name, strategy, spare, starts):
    dump = Dump(cli, "Deployment", "n1/eth0", "n1/eth1", "n1/eth2", slots=1)
    dump.objects.append(o.affinity_driver(keepsSetting=True))
    dump.objects += views(dump.objects, {"n1/eth0": spare} if spare else {})
    dump.run("n1/eth1").run("n1/eth2")
    dump.objects.append(template("a-again", o.claim("x", "A")["spec"]))
    manifest = workload("Deployment", "w", name, replicas=2, strategy=strategy)
    assert cli.answer("simulate", "-f", dump.file(manifest))["starts"] == starts
