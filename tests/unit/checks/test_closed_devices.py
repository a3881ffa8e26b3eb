"""No reporter calls a device separated that takes no pod because of its holders."""

import pytest
from harness.builders import objects as o
from harness.cli.commands import Cli
from harness.engine.preempting import Preempting

from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.lock_table import driver_statuses
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

LABEL = "example.com/tier"
NEEDED = {"name": "tier", "podLabel": LABEL}
TIER = {**NEEDED, "default": "none"}
ONLINE = {LABEL: "online"}
OWN_CLAIM = "give each value its own claim in place of default/late"


def preferred(key):
    return {**key, "preferred": True}


def relabelled(*keys, labels=None):
    """Two online pods share the only device. The pod `late` had other labels when it got the device."""
    w = Preempting("off", o.node(), o.affinity_driver(keys), o.device_slice([o.device()]))
    assert w.start("chat", None, labels=ONLINE) == w.start("late", None, labels=labels) == ["eth1"]
    w.change(("default", "late"), "metadata", labels={**(labels or {}), **ONLINE})
    return w


def separated(w):
    view = driver_view(driver_statuses(w.engine.state, w.now)[0], rules_served=False)
    return next(one["status"] == "True" for one in view["conditions"] if one["type"] == "PodsSeparated")


def doctor(w):
    return {one.code: one for one in mistakes(Snapshot(w.engine, []))}


def preflight(w, key):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver([key]),))
    return " ".join(one.found for one in findings(w.objects.values(), proposal, Options(), "default"))


def printed(w, cli, *command):
    return " ".join(cli.run(*command, "-f", cli.file(*w.objects.values()))[1].split())


@pytest.mark.parametrize(
    ("key", "labels", "stored"),
    [(TIER, {}, "tier=none"), (TIER, {LABEL: "batch"}, "tier=batch"), (NEEDED, {}, "no tier")],
)
def test_a_corrected_label_separates_nothing_before_the_key_is_required(
    tmp_path, capsys, key, labels, stored
):
    w = relabelled(preferred(key), labels=labels)
    assert not separated(w)
    assert [*doctor(w)] == ["MixedPreferences"]
    assert "no device is mixed" not in preflight(w, key) + preflight(w, preferred(key))
    line = f"eth1 is mixed ({stored}: default/late (when allocated); tier=online: default/chat)"
    assert line in printed(w, Cli(tmp_path, capsys), "locks", "-o", "wide")


def test_the_advice_for_a_device_that_stored_labels_close_works(tmp_path, capsys):
    w, cli = relabelled(preferred(TIER)), Cli(tmp_path, capsys)
    w.show(o.affinity_driver([TIER]))
    assert (w.start("replica", None, labels=ONLINE), separated(w)) == ([], False)
    assert "separate the pods" in printed(w, cli, "explain", "pod", "replica")
    assert "1 mixed" in printed(w, cli, "locks")
    assert "run `sharing-affinity rebalance`" in doctor(w)["MixedDevices"].remedy

    w.end("late")
    w.wait(12)
    assert (w.devices("replica"), separated(w), doctor(w)) == (["eth1"], True, {})
    assert "no device is mixed" in preflight(w, TIER)


def test_a_key_whose_pods_differ_hides_no_key_whose_stored_labels_differ():
    team = {"name": "team", "podLabel": "team", "default": "none", "preferred": True}
    w = relabelled(preferred(TIER), team, labels={"team": "red"})
    assert "mixed in key team, tier" in doctor(w)["MixedPreferences"].found


def test_a_named_claim_has_to_be_replaced_because_new_pods_inherit_its_value():
    w = relabelled(preferred(TIER))
    assert OWN_CLAIM not in doctor(w)["MixedPreferences"].remedy
    claim = w.objects["ResourceClaim", "default", "late"]
    w.show({**claim, "metadata": {**claim["metadata"], "ownerReferences": []}})
    assert doctor(w)["MixedPreferences"].remedy.startswith(OWN_CLAIM)


def test_pods_that_were_all_relabelled_alike_are_separated():
    w = relabelled(preferred(TIER), labels=ONLINE)
    for name in "chat", "late":
        w.change(("default", name), "metadata", labels={LABEL: "batch"})
    assert (separated(w), doctor(w)) == (True, {})


def test_a_device_whose_holder_lacks_the_label_is_separated_and_takes_no_labelled_pod():
    w = Preempting("off", o.node(), o.affinity_driver([]), o.device_slice([o.device()]))
    assert w.start("old", None)
    w.show(o.affinity_driver([NEEDED]))
    assert (w.start("new", "A", labels=ONLINE), separated(w)) == ([], True)
    w.end("old")
    w.wait(12)
    assert w.devices("new") == ["eth1"]


def test_a_device_whose_holder_has_no_value_is_not_separated():
    w = Preempting("off", o.node(), o.affinity_driver([]), o.device_slice([o.device()]))
    assert w.start("old", None)
    assert "no device is mixed" not in preflight(w, o.SUBNET)
    w.show(o.affinity_driver([o.SUBNET]))
    assert (w.start("new", "A", labels=ONLINE), separated(w)) == ([], False)
    assert "delete the pods" in doctor(w)["Unreconstructable"].remedy
    w.end("old")
    w.wait(12)
    assert (w.devices("new"), separated(w)) == (["eth1"], True)
