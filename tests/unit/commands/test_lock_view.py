"""The table of ``locks``: its columns, sums and selection, and how it fits a terminal."""

import json
import re

import pytest
from harness.builders import objects as o

from sharing_affinity.process import terminal

TIER = "example.com/tier"
DRIVER = f"--driver={o.DRIVER}"
KEY = o.affinity_driver([{"name": "tier", "podLabel": TIER, "default": "none"}])


def node(name="node-a", **more):
    devices = [o.device(f"eth{n}", "4", fence=False, **more) for n in (1, 2)]
    for device in devices:
        device["capacity"]["memory"] = {"value": "80Gi"}
    return [o.node(name), o.device_slice(devices, pool=name)]


def replica(app, tier, number=0, on="node-a", namespace="default", **allocation):
    name = f"{app}-abc-{number}"
    pod = o.pod(name, [name], namespace=namespace, nodeName=on, status={"phase": "Running"})
    owner = {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "name": f"{app}-abc",
        "uid": app,
        "controller": True,
    }
    labels = {"pod-template-hash": "abc"} | ({TIER: tier} if tier else {})
    pod["metadata"] |= {"labels": labels, "ownerReferences": [owner]}
    return [o.allocated(o.claim(name, namespace=namespace), pool=on, **allocation), pod]


BUSY = [*node(), *replica("chat", "online"), *replica("chat", "online", 1), *replica("reports", "offline")]


def shown(cli, objects, *flags):
    code, out, err = cli.run("locks", "-f", cli.file(*objects), *flags)
    assert code == 0, err
    return [" ".join(line.split()) for line in out.splitlines() if line]


def test_locks_shows_the_devices_of_a_driver_without_sharing_affinity(cli):
    (hint,) = shown(cli, BUSY)
    assert shown(cli, BUSY, hint.split()[-1], "-L", TIER) == [
        "NODE DEVICE STATE USED TIER WORKLOADS",
        "node-a eth1 Mixed ███░ 3/4 offline,online chat (2), reports",
        "node-a eth2 Clean ░░░░ 0/4",
        "For the pods of mixed devices, add `-o wide`.",
        "2 devices: 1 clean, 1 shared, 1 mixed. Some pods share a device, although another is clean.",
    ]
    assert shown(cli, BUSY, DRIVER)[1] == "node-a eth1 InUse ███░ 3/4 chat (2), reports"
    wide = shown(cli, BUSY, DRIVER, "-L", TIER, "-o", "wide")
    assert "memory 0/80Gi" in wide[1]
    assert wide[1].endswith("default/chat-abc-0, default/chat-abc-1, default/reports-abc-0")
    assert f"is mixed ({TIER}=offline: default/reports-abc-0; " in wide[-2]


@pytest.mark.parametrize(("adoption", "key"), [([], TIER), ([KEY], "tier")])
def test_label_that_is_both_a_key_and_a_column_is_reported_as_mixed_only_once(cli, adoption, key):
    (pool,) = cli.answer("locks", "-f", cli.file(*BUSY, *adoption), DRIVER, "-L", TIER)["pools"]
    assert [device.get("mixed") for device in pool["devices"]] == [{key: ["offline", "online"]}, None]


def test_the_table_is_sorted_whatever_order_the_driver_publishes(cli):
    devices = [o.device(f"gpu-{n}", "4", fence=False) for n in (2, 10, 0)]
    _, *rows, _ = shown(cli, [o.node("node-a"), o.device_slice(devices, pool="node-a")], DRIVER)
    assert [row.split()[1] for row in rows] == ["gpu-0", "gpu-2", "gpu-10"]


def test_lock_column_is_hidden_only_if_it_repeats_the_label_column(cli):
    lines = shown(cli, [*BUSY, KEY], "-L", TIER)
    assert "LOCK" not in lines[0]
    assert "1 device(s) have several values of key tier, and take no other workload" in lines
    assert "tier=none █░░░ 1/4 <none>" in shown(cli, [*node(), *replica("a", ""), KEY], "-L", TIER)[1]


def test_missing_label_makes_a_device_mixed_but_an_unknown_pod_does_not(cli):
    known, (claim, pod) = [*node(), *replica("a", "online")], replica("b", "")
    assert "Mixed ██░░ 2/4 <none>,online a, b" in shown(cli, [*known, claim, pod], DRIVER, "-L", TIER)[1]
    lines = shown(cli, [*known, claim], DRIVER, "-L", TIER)
    assert "InUse ██░░ 2/4 ?,online a, claim:b-abc-0" in lines[1]
    assert "1 shared, 1 with unknown pods." in lines[-1]


def test_workloads_with_the_same_name_are_shown_with_their_namespace(cli):
    assert shown(cli, [*BUSY, *replica("chat", "", 2, namespace="b")], DRIVER)[1].endswith(
        "████ 4/4 b/chat, default/chat (2), reports"
    )


def test_locks_names_each_used_capacity_and_shows_a_dedicated_device_as_full(cli):
    claim, pod = replica("a", "")
    claim["status"]["allocation"]["devices"]["results"][0]["consumedCapacity"]["memory"] = "79Gi"
    lines = shown(cli, [*node(), claim, pod, *replica("b", "", device="eth2", share=None)], DRIVER)
    assert lines[1:3] == [
        "node-a eth1 InUse ███░ slots 1/4, memory 79Gi/80Gi a",
        "node-a eth2 InUse ████ all b",
    ]


def test_tainted_device_counts_as_unusable_not_idle(cli):
    tainted = node(taints=[{"key": "broken", "effect": "NoSchedule"}])
    assert shown(cli, [*tainted, *BUSY[2:]], DRIVER)[-1] == "2 devices: 0 clean, 1 shared, 2 unusable."


def test_node_flag_selects_devices_whose_pool_has_another_name(cli):
    rack = o.device_slice([o.device(fence=False)], pool="rack", nodeName="node-b")
    assert shown(cli, [*BUSY, o.node("node-b"), rack], DRIVER, "--node=node-b")[1:] == [
        "node-b rack/eth1 Clean ░░░░ 0/16",
        "1 device: 1 clean, 0 shared.",
    ]


@pytest.mark.parametrize(
    ("flag", "problem"),
    [
        (DRIVER[:-1], f'did you mean "{o.DRIVER}"?'),
        ("--node=nodea", 'did you mean "node-a"?'),
        ("-Ltier=online", "must be the key of a label"),
    ],
)
def test_locks_exits_with_2_for_a_wrong_driver_node_or_label(cli, flag, problem):
    code, out, err = cli.run("locks", "-f", cli.file(*BUSY), DRIVER, flag)
    assert (code, out) == (2, "")
    assert problem in err


@pytest.mark.parametrize("width", [80, 120])
@pytest.mark.parametrize("adoption", [[], [KEY], [o.affinity_driver((), shareWithin="Namespace")]])
@pytest.mark.parametrize(
    "pattern",
    [
        "gke-production-europe-a100-pool-5f2c91d7-x00{}",
        "ip-10-120-130-14{}.eu-central-1.compute.internal",
        "aks-gpupool{}-31415926-vmss000000",
    ],
)
def test_narrow_table_has_one_line_per_device_and_distinct_node_names(
    cli, monkeypatch, pattern, adoption, width
):
    objects = list(adoption)
    for number in range(3):
        objects += node(name := pattern.format(number))
        for app, tier in ("chat-completions-api", "online"), ("nightly-reports", "offline"), ("ranker", ""):
            objects += replica(app, tier, number, name)
    monkeypatch.setattr(terminal, "width", lambda: width)
    out = cli.run("locks", "-f", cli.file(*objects), DRIVER, "-L", TIER)[1]
    rows = out.partition("\n\n")[0].splitlines()[1:]
    assert max(map(len, out.splitlines())) <= width, out
    assert len({tuple(row.split()[:2]) for row in rows}) == len(rows) == 6
    assert all(re.search("Mixed .* 3/4 .* chat", row) for row in rows[::2]), out


def test_wide_characters_count_as_two_columns_in_the_table(cli, monkeypatch):
    monkeypatch.setattr(terminal, "width", lambda: 80)
    file = cli.file(*node(), o.affinity_driver(), o.allocated(o.claim("a", "東" * 40)))
    row = cli.run("locks", "-f", file)[1].splitlines()[1]
    assert 70 < len(row) + row.count("東") <= 80


def test_colour_is_used_only_on_a_terminal_and_changes_no_text(cli, monkeypatch):
    argv = "locks", "-f", cli.file(*BUSY, KEY)
    piped = cli.run(*argv)[1]
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "120")
    monkeypatch.delenv("NO_COLOR", raising=False)
    assert "\x1b[31mLocked,Mixed\x1b[0m" in (out := cli.run(*argv)[1])
    assert re.sub(r"\x1b\[\d+m", "", out) == piped
    monkeypatch.setenv("NO_COLOR", "1")
    assert cli.run(*argv)[1] == piped


@pytest.mark.parametrize("form", ["table", "wide", "json", "yaml"])
def test_names_and_values_cannot_control_the_terminal(cli, form):
    """The API server accepts any text as the name of an owner, and in a config."""
    text, (_, pod) = "x\x1b[2J\x9b2J\r", replica("a", "")
    pod["metadata"]["ownerReferences"][0]["name"] = text
    file = cli.file(*node(), o.affinity_driver(), o.allocated(o.claim("a-abc-0", text)), pod)
    _, out, err = cli.run("locks", "-f", file, "-o", form)
    assert "2J" in out
    assert (out + err).replace("\n", "").isprintable()
    assert form != "json" or json.loads(out)["pools"][0]["devices"][0]["lock"] == {"subnet": text}


def test_preferred_column_is_hidden_if_it_repeats_the_label_column(cli):
    objects = (
        *node(),
        *replica("a", "online"),
        o.affinity_driver([{"name": "t", "podLabel": TIER, "preferred": True}]),
    )
    assert "PREFERRED" not in shown(cli, objects, "-L", TIER)[0]
    lines = shown(cli, objects, "-L", "tier")
    assert "PREFERRED" in lines[0]
    assert "None of these pods has the label tier." in lines


def test_long_workload_name_keeps_both_ends_and_a_node_is_selected_without_its_domain(cli, monkeypatch):
    name = "ip-10-120-130-140.eu-central-1.compute.internal"
    objects = *node(name), *replica("product-recommendation-service-of-the-shop-training", "", on=name)
    monkeypatch.setattr(terminal, "width", lambda: 80)
    assert re.search("product.*….*training$", shown(cli, objects, DRIVER, "--node=ip-10-120-130-140")[1])
