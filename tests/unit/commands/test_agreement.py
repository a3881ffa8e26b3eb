"""`simulate`, `explain -f` and `capacity -f` give one outcome for the same files."""

from pathlib import Path

import pytest
from harness.builders import objects as o

NVIDIA = str(Path(__file__).parents[3] / "examples/nvidia-time-slicing.yaml")
SETTING = (
    o.device_class(),
    *o.equipped("node-a", "eth1"),
    *o.equipped("node-b", "eth1"),
    o.claim("uplink", "A"),
)


def outcome(cli, file):
    """The node of each pod, if all commands agree."""
    pods = cli.answer("simulate", "-f", file)["pods"]
    nodes = {pod["name"]: pod["node"] for pod in pods}
    for pod in pods:
        words = ("explain", "pod", pod["name"], "-n", pod["namespace"], "-f", file)
        assert cli.answer(*words, code=0 if pod["node"] else 1)["node"] == pod["node"]
    report = cli.answer("capacity", "-f", file)
    waiting = sum(entry["pods"] for driver in report["drivers"] for entry in driver["waiting"])
    assert (report["fittingPods"], waiting) == (len(pods) - waiting, [*nodes.values()].count(None))
    return nodes


def test_a_pod_waits_for_the_lock_of_an_earlier_pending_pod(cli):
    assert outcome(cli, NVIDIA)["notebook"] is None
    assert "locked to other values" in cli.run("explain", "pod", "notebook", "-f", NVIDIA)[1]


def test_explain_names_the_devices_that_simulate_gives(cli):
    file = cli.file(*SETTING, *(raw for name in "ab" for raw in (o.claim(name, name), o.pod(name))))
    assert [cli.answer("explain", "pod", name, "-f", file)["devices"][0]["pool"] for name in "ab"] == [
        outcome(cli, file)[name] for name in "ab"
    ]


@pytest.mark.parametrize(
    ("spec", "why"),
    [
        (o.cpu("5"), "Insufficient cpu"),
        ({"containers": [{"name": "main", "ports": [{"containerPort": 80, "hostPort": 80}]}]}, "free ports"),
    ],
)
def test_pods_that_share_a_claim_have_to_fit_on_its_node(cli, spec, why):
    file = cli.file(*SETTING, *(o.pod(name, ["uplink"], **spec) for name in "abc"))
    assert outcome(cli, file) == {"a": "node-a", "b": None, "c": None}
    assert why in cli.answer("simulate", "-f", file)["pods"][1]["message"]
    assert why in cli.answer("explain", "pod", "b", "-f", file, code=1)["finding"]["reason"]
    assert why in " ".join(cli.run("explain", "pods", "-f", file)[1].split())


def test_pod_that_joins_a_shared_claim_uses_node_cpu_that_later_pods_cannot_have(cli):
    joining = (o.pod(name, ["uplink"], **o.cpu("4")) for name in "ab")
    file = cli.file(*SETTING, *joining, o.claim("c", "A"), o.pod("c", **o.cpu("4")))
    assert outcome(cli, file) == {"a": "node-a", "b": "node-a", "c": "node-b"}


@pytest.mark.parametrize(("priority", "node"), [(0, None), (10, "node-a")])
def test_pod_that_joins_an_allocated_claim_can_preempt_a_pod_of_lower_priority(cli, priority, node):
    running = o.pod("old", ["uplink"], nodeName="node-a", **o.cpu("5"))
    pending = o.pod("new", ["uplink"], priority=priority, **o.cpu("5"))
    file = cli.file(*SETTING[:-1], o.allocated(SETTING[-1]), running, pending)
    assert outcome(cli, file) == {"new": node}
