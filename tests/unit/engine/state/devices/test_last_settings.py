"""A last setting is a hint: it begins with the end of a holder, and outlasts a restart but not its device."""

import pytest
from harness.builders import objects as o
from harness.engine.warm import Warm

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import Unplaced

OTHER = {**o.SUBNET, "expression": f'({o.SUBNET["expression"]}) + ""'}


def used(**options):
    w = Warm(2, **options)
    assert (w.use("A", on="n001"), w.use("B", on="n001")) == ("n001/d0", "n001/d1")
    return w


def test_only_a_clean_device_has_a_last_setting():
    w = used()
    assert w.last() == {"n001/d0": "A", "n001/d1": "B"}
    w.start("A")
    assert w.last() == {"n001/d1": "B"}
    assert w.locks() == {"d0": "subnet=A"}


def test_without_keeps_setting_no_last_setting_is_stored_or_shown():
    w = Warm(2, keeps=False)
    w.use("A", on="n001")
    assert w.use("A") == "n000/d0"
    assert (w.last(), w.placed.warm, w.placed.cold) == ({}, 0, 0)
    assert not any(word in str(w.views()) for word in ("lastSetting", "retention", "extractorsHash"))


def test_an_administrator_can_set_keeps_setting_for_a_driver_with_its_own_extractors():
    w = Warm(2, keeps=False)
    held = w.start("A", on="n001")
    w.show(o.affinity_driver((), keepsSetting=True))
    w.end(held)
    assert w.use("A") == held
    w.show(o.affinity_driver(()))
    assert (w.last(), w.use("A")) == ({}, "n000/d0")


def test_a_last_setting_also_matches_pods_of_another_namespace():
    w = Warm(2)
    w.show(o.affinity_driver((), shareWithin="Namespace"))
    w.use("A", on="n001")
    w.show(o.claim("other", "A", namespace="team"), o.pod("other", namespace="team"))
    placed = w.decide("other", "team")
    assert (placed.node, placed.warm, w.last()) == ("n001", 1, {"n001/d0": "A"})


def test_an_allocation_that_no_pod_used_changes_no_setting():
    w = used()
    placed = w.allocate("job", subnet="C", nodeSelector={"kubernetes.io/hostname": "n001"})
    w.show({**w.objects["ResourceClaim", *placed.pod], "status": {}})
    w.engine.forget(w.assume("refused", "D").writes[0].uid)
    assert w.last() == {"n001/d0": "A", "n001/d1": "B"}


@pytest.mark.parametrize("order", [("Pod", "ResourceClaim"), ("ResourceClaim", "Pod")])
def test_a_device_on_which_the_pod_never_started_loses_its_setting_and_is_chosen_last(order):
    w = Warm(3, each=1)
    assert [w.use(subnet) for subnet in "ABBCC"] == ["n000/d0", *["n001/d0"] * 2, *["n002/d0"] * 2]
    name = w.allocate("job", subnet="A").pod[1]
    raw, since = w.objects["Pod", "default", name], format_time(w.now)
    status = {
        "phase": "Pending",
        "conditions": [{"type": "PodScheduled", "status": "True", "lastTransitionTime": since}],
    }
    w.show({**raw, "spec": {**raw["spec"], "nodeName": "n000"}, "status": status})
    w.now += w.options.grace
    for kind in order:
        w.gone(kind, name, "default")
    assert (w.last(), w.engine.state.last_settings.uses) == ({"n001/d0": "B", "n002/d0": "C"}, {})
    assert w.use("A") == "n001/d0"


@pytest.mark.parametrize("order", [("Pod", "ResourceClaim"), ("ResourceClaim", "Pod")])
def test_a_pod_that_is_deleted_before_its_bind_changes_no_setting(order):
    w = Warm(1, each=1)
    w.use("A")
    name = w.allocate("job", subnet="C").pod[1]
    for kind in order:
        w.gone(kind, name, "default")
    assert (w.last(), w.engine.state.last_settings.uses) == ({"n000/d0": "A"}, {})


def test_a_last_setting_survives_a_new_pool_generation_with_the_same_extractors():
    w = used()
    w.publish("n001", generation=2)
    assert w.use("B") == "n001/d1"


def test_a_last_setting_stays_forgotten_after_the_extractors_change_and_change_back():
    w = used()
    held = w.start("A")
    w.publish("n001", generation=2, extractors=[OTHER])
    w.publish("n001", generation=3)
    assert w.last() == {}
    w.end(held)
    assert w.last() == {"n001/d0": "A"}


def test_a_last_setting_is_forgotten_when_its_device_or_pool_is_removed():
    w = used()
    w.publish("n001", generation=2, names=["d1"])
    w.publish("n001", generation=3)
    assert w.last() == {"n001/d1": "B"}
    w.gone("ResourceSlice", "n001-dev")
    w.gone("SharingAffinitySlice", "n001-meta")
    assert list(w.engine.state.last_settings.by_pool) == [(o.DRIVER, "n000")]


def test_a_last_setting_survives_while_the_driver_unpublishes_an_allocated_device():
    w = Warm(2)
    held = w.start("A", on="n001")
    w.publish("n001", generation=2, names=["d1"])
    w.end(held)
    w.publish("n001", generation=3)
    assert w.use("A") == held


def test_memory_does_not_grow_with_the_number_of_different_settings():
    w = Warm(2)
    for number in range(50):
        w.use(f"s{number}-{'x' * 1000}")
    state = w.engine.state
    (matches,) = state.device_index._entries.values()
    assert [len(value) for value in w.last().values()] == [256] * 4
    assert len(matches.where.clean_settings.lists) <= 5
    assert len(state.large_pods._changed) <= 2


@pytest.mark.parametrize("long", ["", "x" * 1000])
def test_last_settings_lead_to_the_same_decisions_after_a_restart(long):
    worlds = Warm(3), Warm(3)
    for w in worlds:
        for subnet in "ABACDEFAGBB":
            w.use(subnet + long)
    worlds[1].restart(worlds[1].views())
    assert worlds[1].views() == worlds[0].views()
    first, second = ([w.use(subnet + long) for subnet in "HBAGFIC"] for w in worlds)
    assert first == second


def test_a_lock_that_ended_while_no_operator_ran_is_the_last_setting():
    w = used()
    held = w.start("C", on="n000")
    views = w.views()
    w.end(held)
    w.restart(views)
    assert w.last() == {held: "C", "n001/d0": "A", "n001/d1": "B"}
    assert w.use("D") == "n000/d1"
    assert w.use("E") == "n001/d0"


def test_a_stored_setting_never_replaces_a_newer_one():
    w = used()
    views = w.views()
    w.use("C", on="n001")
    w.show(*views)
    assert w.last() == {"n001/d0": "C", "n001/d1": "B"}


@pytest.mark.parametrize("extractors", [[o.SUBNET], [OTHER]])
def test_settings_restored_for_an_incomplete_pool_are_kept_only_if_its_extractors_match(extractors):
    w = used()
    views = w.views()
    w.show(w.device_slice("n001", generation=2))
    w.restart(views)
    w.show(w.metadata("n001", generation=2, extractors=extractors))
    assert len(w.last()) == (2 if extractors == [o.SUBNET] else 0)


@pytest.mark.parametrize(
    "damage",
    [
        {"lastSetting": "A"},
        {"lastSetting": {"subnet": 7}},
        {"lastSetting": None},
        {"lastSetting": {"subnet": ""}},
        {"lastSetting": {"subnet": "A", "vlan": "7"}},
        {"retention": "much"},
        {"retention": float("nan")},
        {"retention": 1e300},
        {"retention": -1},
        {"name": "gone"},
        {"name": None},
    ],
)
def test_a_damaged_device_entry_in_the_pool_status_restores_no_setting_for_that_device(damage):
    w = used()
    views = w.views()
    views[1]["status"]["devices"][0] |= damage
    views[1]["status"]["devices"].append("nonsense")
    w.restart(views)
    assert w.last() == {"n001/d1": "B"}
    assert set(w.engine.state.last_settings.by_pool[o.DRIVER, "n001"].devices) <= {"d0", "d1"}


@pytest.mark.parametrize(
    "damage", [{"status": None}, {"status": []}, {"spec": {"driver": o.DRIVER, "pool": "gone"}}, {"spec": 3}]
)
def test_a_damaged_sharing_affinity_pool_restores_no_settings(damage):
    w = used()
    w.restart([{**view, **damage} for view in w.views()])
    assert (w.last(), w.use("A")) == ({}, "n000/d0")


def test_a_setting_that_names_no_optional_key_is_restored():
    w = Warm(2)
    w.publish("n001", generation=2, extractors=[o.SUBNET, {**o.PKEY, "default": "0xffff"}])
    w.use("A", on="n001")
    w.restart(w.views())
    assert w.last() == {"n001/d0": "A"}


def test_stored_settings_are_not_restored_after_the_extractors_have_changed():
    w = used()
    views = w.views()
    w.publish("n001", generation=2, extractors=[OTHER])
    w.restart(views)
    assert w.last() == {}


def test_a_lock_in_the_stored_pool_status_does_not_decide_which_pods_get_the_device():
    w = Warm(1, each=1)
    held = w.start("A")
    views = w.views()
    w.end(held)
    w.restart(views)
    assert w.start("B") == held
    w.restart(views)
    assert isinstance(w.ask("job", subnet="A"), Unplaced)
