"""``sharing-affinity capacity`` on files."""

import json

import pytest
import yaml
from harness.builders import objects as o
from harness.cli.commands import Cli
from harness.engine.capacity import holder
from harness.engine.warm import Warm

from sharing_affinity.cli._printing.capacity import BAR, bar


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def pending(name, subnet):
    return [o.claim(name, subnet), o.pod(name)]


@pytest.fixture
def crowded(cli):
    """Two locked devices with one subnet. Three other subnets wait, and a claim without one."""
    held = [*holder("a1", "A", slots="4"), *holder("a2", "A", "node-a/eth2", "4")]
    waiting = [raw for name in ("b", "c", "d") for raw in pending(name, name)]
    return cli.file(*o.equipped("node-a"), o.device_class(), *held, *waiting, *pending("keyless", None))


def test_capacity_table_shows_usage_bars_pending_causes_missing_nodes_and_drains(cli, crowded):
    code, out, err = cli.run("capacity", "-f", crowded)
    assert (code, err) == (0, "")
    lines = [" ".join(line.split()) for line in out.splitlines()]
    for line in (
        f"Driver {o.DRIVER}",
        "devices 2 [####################] 2 locked, 0 clean, 0 unusable",
        "slots 32 [######++++++++++++++] 8 used, 24 stranded, 0 free, 0 unusable",
        "subnet=A 2 2 slots 8 24 [######++++++++++++++]",
        "3 shortage default/b device is locked to other values of sharing affinity key subnet",
        "1 user default/keyless claim has no value for sharing affinity key subnet",
        "2 more node(s) would serve 3 pod(s).",
        f"sharing-affinity drain device node-a/eth1 --driver {o.DRIVER}",
    ):
        assert line in lines
    assert "(subnet=A) for default/" in out
    assert "evicts 1 pod(s): default/" in out


def test_capacity_gives_the_same_answer_in_json_and_yaml(cli, crowded):
    content = cli.answer("capacity", "-f", crowded)
    (driver,) = content["drivers"]
    assert driver["scaleUp"] == {"nodes": 2, "pods": 3}
    assert driver["drains"][0]["pods"] == [{"namespace": "default", "name": "a1", "newNode": "node-a"}]
    assert yaml.safe_load(cli.run("capacity", crowded, "-o", "yaml")[1]) == content


def test_capacity_counts_pending_pods_that_fit_as_placed(cli):
    file = cli.file(*o.equipped("node-a"), o.device_class(), *pending("web", "A"), o.pod("lost"))
    content = cli.answer("capacity", "-f", file)
    nic, unknown = content["drivers"]
    assert (content["fittingPods"], nic["devices"]["locked"], nic["waiting"]) == (1, 1, [])
    assert (unknown["driver"], unknown["waiting"][0]["cause"]) == (None, "MISSING_CLAIM")
    assert cli.answer("capacity", "-f", file, "--driver", o.DRIVER)["drivers"] == [nic]


def test_capacity_shows_more_than_ten_locks_only_in_wide_output(cli):
    held = [raw for n in range(12) for raw in holder(f"p{n}", f"net-{n}", f"node-a/eth{n}")]
    file = cli.file(*o.equipped("node-a", *(f"eth{n}" for n in range(12))), o.device_class(), *held)
    table = cli.run("capacity", "-f", file)[1]
    assert (table.count("subnet=net-"), "2 more lock(s)" in table) == (10, True)
    assert cli.run("capacity", "-f", file, "-o", "wide")[1].count("subnet=net-") == 12


def test_capacity_exits_with_2_for_bad_input_and_3_without_access(cli, crowded):
    code, _, err = cli.run("capacity", "-f", crowded, "--driver", o.DRIVER[:-1])
    assert (code, f'did you mean "{o.DRIVER}"' in err) == (2, True)
    assert cli.run("capacity", "-f", str(cli.folder / "missing.yaml"))[0] == 2
    assert cli.run("capacity", "--kubeconfig", cli.file({"apiVersion": "v1", "kind": "Config"}))[0] == 3
    assert cli.run("capacity", "-f", cli.file(o.node())) == (
        0,
        "no devices with sharing affinity found\n",
        "",
    )


@pytest.mark.parametrize(
    ("parts", "total", "drawn"),
    [
        ({"used": 1, "stranded": 1, "free": 9998}, 10_000, "#+" + "." * 18),
        ({"used": 9999, "unusable": 1}, 10_000, "#" * 19 + "x"),
        ({"used": 8, "stranded": 0}, 16, "#" * 10 + "." * 10),
        ({"used": 0}, 0, " " * BAR),
    ],
)
def test_usage_bar_has_a_fixed_length_and_shows_even_tiny_parts(parts, total, drawn):
    assert bar(parts, total) == f"[{drawn}]"


@pytest.mark.parametrize(
    ("nodes", "keeps", "flags", "is_short"),
    [(2, True, [], True), (8, True, [], False), (2, False, [], False), (2, True, ["--packing=false"], False)],
)
def test_capacity_names_the_pods_with_several_devices_that_are_short_of_room(
    cli, nodes, keeps, flags, is_short
):
    w, large = Warm(nodes, keeps=keeps), {"requests": [o.request(count=2)]}
    w.start("A", app="running", claim=large)
    w.start("B")
    w.pod("waiting", "C", claim=large)
    w.pod("gated", "C", claim=large, schedulingGates=[{"name": "example.com/hold"}])
    command = "capacity", "-f", cli.file(*w.objects.values()), *flags
    text = "Room is short for 2 pod(s) with several devices: default/running-0, default/waiting-2."
    assert (text in " ".join(cli.run(*command)[1].split())) == is_short
    (driver,) = json.loads(cli.run(*command, "-o", "json")[1])["drivers"]
    assert [pod["name"] for pod in driver.get("shortOfRoom", ())] == ["running-0", "waiting-2"] * is_short
