"""Each report names a tainted device, its taint, and the pods on it."""

import pytest
from harness.builders import objects as o
from harness.builders.running import TIER, dump, find, pending

from sharing_affinity.api import names
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.snapshot import Snapshot, load
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.runtime.reporting.statuses import pool_status

TAINT = {"key": "example.com/lost", "value": "79", "effect": "NoSchedule"}
SAID = "n0/gpu0: has the taint example.com/lost=79:NoSchedule; in use by pod default/online-a-0"
REPORTS = ["locks", "capacity", "explain online-a-0", "explain deploy/online-a", "explain late"]


def broken(*gpus, taint=TAINT):
    objects = dump(*gpus, keys=[TIER])
    find(objects, "ResourceSlice", "n0-dev")["spec"]["devices"][0]["taints"] = [taint]
    return objects


def cordon(device):
    rule = cordon_of(DeviceName(o.DRIVER, "n0", device), names.RESOURCE_API_VERSION)
    return rule | {"metadata": o.meta(f"cordon-{device}")}


def findings(objects):
    engine, _ = load(objects, Options(fence_settle=0.0))
    return [(one.code, one.found) for one in mistakes(Snapshot(engine, objects))]


def states(cli, objects):
    lines = cli.run("locks", "-f", cli.file(*objects))[1].splitlines()
    return [line.split()[2] for line in lines if line.startswith("n0 ")]


@pytest.mark.parametrize("question", REPORTS)
def test_report_names_the_device_the_taint_and_the_pods(cli, question):
    argv = (*question.split(), "-f", cli.file(*broken("A", "AAAA"), *pending()))
    code, out, _ = cli.run(*argv)
    assert out.count(SAID) == 1
    assert "example.com/lost" in str(cli.answer(*argv, code=code))


def test_pod_on_another_device_hears_of_no_taint(cli):
    assert "taint" not in cli.run("explain", "online-b-0", "-f", cli.file(*broken("A", "B")))[1]


def test_claim_stands_for_a_pod_that_is_not_seen(cli):
    objects = [raw for raw in broken("A") if raw["kind"] != "Pod"]
    assert "in use by claim default/online-a-0" in cli.run("locks", "-f", cli.file(*objects))[1]


def test_locks_shows_taints_and_cordons_as_states_but_json_keeps_the_state_of_the_lock(cli):
    objects = [*broken("", "A", ""), cordon("gpu1")]
    assert states(cli, objects) == ["Tainted", "Locked,Cordoned", "Clean"]
    (pool,) = cli.answer("locks", "-f", cli.file(*objects))["pools"]
    found = [(one["state"], one.get("unusable", {}).get("reason")) for one in pool["devices"]]
    assert found == [("Clean", "Tainted"), ("Locked", "Cordoned"), ("Clean", None)]
    find(objects, "Node", "n0")["spec"] = {"unschedulable": True}
    assert states(cli, objects)[2] == "Clean,NodeCordoned"


def test_cordon_does_not_hide_the_taint_of_a_driver(cli):
    objects = [*broken("A"), cordon("gpu0")]
    assert states(cli, objects) == ["Locked,Cordoned,Tainted"]
    (cordoned, tainted) = findings(objects)
    assert cordoned == ("Cordoned", "cordoned devices get no new pods: n0/gpu0; in use by default/online-a-0")
    assert "example.com/lost=79" in tainted[1]


def test_capacity_counts_by_the_states_of_locks_but_json_keeps_its_names(cli):
    objects = [*broken("A", "", ""), cordon("gpu0"), cordon("gpu1")]
    find(objects, "Node", "n0")["spec"] = {"unschedulable": True}
    file = cli.file(*objects)
    said = " ".join(cli.run("capacity", "-f", file)[1].split())
    assert "3 unusable (1 Cordoned, 1 Tainted, 1 NodeCordoned)" in said
    assert cli.answer("capacity", "-f", file)["drivers"][0]["unusable"] == {"Cordoned": 2, "CordonedNode": 1}


def test_taint_without_effect_is_not_reported(cli):
    objects = broken("A", taint=TAINT | {"effect": "None"})
    assert (states(cli, objects), findings(objects)) == (["Locked"], [])


def test_doctor_names_the_tainted_devices_in_use_first_and_counts_the_rest():
    objects = dump(*[""] * 11, "A", per_node=12, keys=[TIER])
    rule = o.fence_rule() | {"metadata": o.meta("repair")}
    rule["spec"]["taint"] = TAINT
    found = findings([*objects, rule])
    assert found[0] == ("Tainted", f"driver {o.DRIVER}: device {SAID.replace('gpu0', 'gpu11')}")
    assert found[10:] == [("Tainted", "2 more device(s) have a taint")]


def test_pool_status_counts_an_idle_tainted_or_cordoned_device_as_blocked():
    engine, _ = load([*broken("", "", ""), cordon("gpu1")], Options(fence_settle=0.0))
    status = pool_status(*lock_table(engine.state))
    assert (status["counts"]["clean"], status["counts"]["blocked"]) == (1, 2)
    assert status["summary"] == "gpu0 (taint example.com/lost)"


def test_simulate_shows_an_idle_tainted_device_as_tainted(cli):
    file = cli.file(*broken("", ""))
    assert [one.get("taints") for one in cli.answer("simulate", "-f", file)["devices"]] == [
        [TAINT["key"]],
        None,
    ]
    rows = (line.split() for line in cli.run("simulate", "-f", file)[1].splitlines() if " n0 " in line)
    assert [row[3] for row in rows] == ["Tainted", "Clean"]
