"""With a required key, `Spread` uses at most `maxExtraDevices` more devices than packing would need."""

from collections import Counter
from random import Random

import pytest
from harness.builders import gpus
from harness.builders import objects as o
from harness.builders.running import LABEL, TIER, dump
from harness.engine.placements import HOST, prefers_node
from harness.engine.spreading import CARD, HALF, SPREAD, WHOLE, Cards, Gpus, asks, nodes_of
from harness.engine.worlds import World, devices

from sharing_affinity.api import BadObject
from sharing_affinity.api.sharing.custom_objects import parse_affinity_driver

KEYS = (o.SUBNET,)


def limited(limit):
    return SPREAD | {"maxExtraDevices": limit}


def add_node(w, name, count, model="", labels=None, **attributes):
    attributes = {key: {"string": value} for key, value in ({"model": model} | attributes).items()}
    listed = [o.device(f"d{index}", "4", attributes=attributes) for index in range(count)]
    w.show(o.node(name, labels), o.device_slice([one | {"taints": [o.FENCE]} for one in listed], pool=name))


def selects(attribute, value):
    return [o.request(selectors=[o.cel(f'device.attributes["{o.DRIVER}"].{attribute} == "{value}"')])]


def devices_by_node(found):
    return Counter(device.partition("/")[0] for device in set(found))


def test_pods_use_a_quarter_of_the_devices_beyond_those_that_packing_needs():
    w, used = Gpus(5, 8, KEYS), {}
    for pods in range(1, 145):
        w.start()
        used[pods] = len(w.claims)
    assert [used[pods] for pods in (14, 15, 40, 80, 104, 144)] == [14, 14, 20, 30, 36, 36]


def test_later_values_fill_three_quarters_after_the_first_has_spread():
    w = Gpus(4, 4, KEYS)
    w.start(8)
    assert len(w.claims) == 6
    for value in "BCDEF":
        w.start(8, value)
    assert sum(w.crowds()) == 48


@pytest.mark.parametrize(
    ("limit", "used"),
    [(0, 5), ("0%", 5), (3, 8), ("10%", 7), ("14%", 7), ("50%", 15), ("100%", 18), (99, 18)],
)
def test_limit_is_a_number_or_a_percentage_and_the_last_tenth_stays_clean(limit, used):
    w = Gpus(5, 4, KEYS, spec=limited(limit))
    w.start(20)
    assert len(w.claims) == used


@pytest.mark.parametrize("limit", [-1, "4", "a quarter", 0.25, True])
def test_limit_of_another_form_is_refused(limit):
    with pytest.raises(BadObject, match=r"maxExtraDevices.*number of devices, or a percentage"):
        parse_affinity_driver(o.affinity_driver(**limited(limit)))


def test_changed_limit_applies_to_the_next_pod():
    w = Gpus(1, 8, KEYS, spec=limited(0))
    w.start(2)
    w.show(o.affinity_driver(**limited(1)))
    assert w.start(2) == ["n000/d1", "n000/d1"]


def test_last_device_stays_clean_until_a_pod_has_no_other():
    w = Gpus(2, 2, KEYS, spec=limited("100%"))
    w.start(12)
    assert w.crowds() == [4, 4, 4]
    assert w.start() == ["n001/d1"]


@pytest.mark.parametrize("reserve", [0, 0.01, 1])
def test_clean_reserve_does_not_change_the_limit(reserve):
    w = Gpus(5, 8, KEYS, clean_reserve=reserve)
    w.start(44)
    assert len(w.claims) == 21


@pytest.mark.parametrize(
    ("keys", "spec", "used"),
    [
        ((o.SUBNET | {"default": "none"},), SPREAD, 4),
        (({"name": "tier", "podLabel": "tier", "default": "none"},), SPREAD, 4),
        ((), SPREAD | {"shareWithin": "Namespace"}, 4),
        ((o.SUBNET | {"preferred": True},), SPREAD, 8),
        ((), limited(0), 8),
    ],
    ids=["config", "label", "shareWithin", "preferred key", "no key"],
)
def test_limit_applies_only_where_pods_can_lock_each_other_out(keys, spec, used):
    assert len(set(Gpus(1, 8, keys, spec=spec).start(8, subnet=None))) == used


def test_pods_that_end_give_their_extra_devices_back():
    w, names = Gpus(1, 8, KEYS), []
    for _ in range(3):
        w.start()
        names.append(w.placed.pod[1])
    assert len(set(w.start(2, "B"))) == 1
    w.release(names[0])
    assert w.start(1, "B") == ["n000/d0"]


# --- what packing needs ---


@pytest.mark.parametrize("requests", [WHOLE, [o.request(slots="3")]], ids=["whole", "three shares"])
def test_devices_that_large_pods_need_are_not_extra(requests):
    w = Gpus(2, 8, KEYS)
    w.start(8, requests=requests)
    assert len(set(w.start(8, "B"))) == 6


def test_need_follows_from_memory_if_claims_share_by_memory():
    w = Gpus(2, 8, KEYS, device=gpus.by_memory(1)[0])
    w.start(12, requests=asks(memory="30Gi"))
    assert len(w.claims) == 6 + 4


def test_a_value_needs_one_device_if_shares_are_unlimited():
    w = Gpus(2, 8, KEYS, device=o.device(slots=None))
    w.start(20)
    assert w.crowds() == [4] * 5


@pytest.mark.parametrize(("count", "used"), [(2, 4), (3, 3)])
def test_pod_with_several_devices_spreads_only_if_all_of_them_are_within_the_limit(count, used):
    w = Gpus(1, 12, KEYS)
    assert len(set(w.start(2, requests=asks(count)))) == used


def test_partition_that_overlaps_a_used_one_does_not_count_as_clean():
    w = Cards(2, KEYS, spec=limited("100%"))
    w.start(requests=CARD)
    assert w.start(2, requests=HALF) == ["n000/d1-a"] * 2


# --- unequal clusters ---


@pytest.mark.parametrize("small", ["n000", "n009"])
def test_limit_holds_for_each_model(small):
    w = Gpus(0, 0, KEYS)
    add_node(w, small, 4, "rare")
    add_node(w, "n005", 28, "usual")
    assert devices_by_node(w.start(12)) == {small: 2, "n005": 9}


def test_limit_of_a_model_holds_on_a_node_with_two_models():
    w = Gpus(0, 0, KEYS)
    models = ["rare"] * 2 + ["usual"] * 14
    listed = [
        o.device(f"d{n:02}", "4", attributes={"model": {"string": one}}) for n, one in enumerate(models)
    ]
    w.show(o.node("n000"), o.device_slice([one | {"taints": [o.FENCE]} for one in listed], pool="n000"))
    assert w.start(4) == ["n000/d02", "n000/d03", "n000/d04", "n000/d05"]


def test_a_value_gets_no_free_device_of_each_model():
    w = Gpus(0, 0, KEYS)
    for name, model in (("n000", "A"), ("n001", "B")):
        add_node(w, name, 12, model)
    for value in "ABCDEFGH":
        w.start(2, value)
    assert len(w.claims) == 8 + 6


@pytest.mark.parametrize("pod", [{"nodeSelector": {"pool": "small"}}, {"requests": selects("rack", "small")}])
def test_limit_holds_for_the_devices_that_a_pod_selects(pod):
    w = Gpus(0, 0, KEYS)
    add_node(w, "n000", 32, rack="large")
    add_node(w, "n001", 8, labels={"pool": "small"}, rack="small")
    assert len(set(w.start(8, **pod))) == 4


def test_pods_with_and_without_a_selector_share_one_limit():
    w = Gpus(0, 0, KEYS)
    add_node(w, "n000", 8)
    add_node(w, "n001", 8, labels={"pool": "small"})
    w.start(8, **prefers_node(HOST, "n000"))
    assert len(w.claims) == 6
    assert len(set(w.start(4, "B", nodeSelector={"pool": "small"}))) == 1


@pytest.mark.parametrize("unusable", ["cordoned node", "tainted node", "tainted devices"])
def test_devices_that_a_pod_cannot_use_do_not_raise_its_limit(unusable):
    w = Gpus(2, 8, KEYS)
    w.start()
    taint = {"key": "broken", "effect": "NoSchedule"}
    if unusable == "tainted devices":
        listed = [o.device(f"d{index}", "4") | {"taints": [o.FENCE, taint]} for index in range(8)]
        w.show(o.device_slice(listed, pool="n001", generation=2))
    else:
        node = o.node("n001", taints=[taint] * (unusable == "tainted node"))
        node["spec"]["unschedulable"] = unusable == "cordoned node"
        w.show(node)
    w.start(7)
    assert len(w.claims) == 4


def test_new_node_raises_the_limit():
    w = Gpus(0, 0, KEYS)
    add_node(w, "n000", 4)
    assert len(set(w.start(4))) == 2
    add_node(w, "n001", 12)
    w.start(4)
    assert len(w.claims) == 6


def test_limit_holds_for_each_model_in_a_large_cluster():
    w = Gpus(0, 0, KEYS)
    for number in range(120):
        add_node(w, f"n{number:03}", 1, "rare" if number < 20 else "usual")
    found = devices_by_node(w.start(80))
    rare = sum(w.claims[f"n{number:03}/d0"] for number in range(20))
    assert len([node for node in found if node < "n020"]) <= -(-rare // 4) + 5
    assert 48 <= len(found) <= 20 + 30


# --- what comes first ---


def test_replicas_spread_over_three_nodes_as_with_pack_and_count_against_the_limit():
    w = Gpus(4, 2, KEYS, spec=limited(2))
    assert len(nodes_of(w.start(4, app="web", replica=True))) == 3
    assert len(set(w.start(2, "B"))) == 1


def test_replicas_spread_as_with_pack_although_the_limit_is_used_up():
    w = Gpus(4, 4, KEYS)
    w.start(5)
    assert len(nodes_of(w.start(3, "B", app="web", replica=True))) == 3


def test_preferred_node_comes_before_the_limit():
    w = Gpus(2, 2, KEYS, spec=limited(0))
    w.start()
    assert nodes_of(w.start(**prefers_node(HOST, "n001"))) == {"n001"}


@pytest.mark.parametrize("seed", range(3))
def test_limit_is_the_same_after_a_restart(seed):
    random, w, running = Random(seed), Gpus(0, 0, KEYS), []
    add_node(w, "n000", 8, "A")
    add_node(w, "n001", 16, "B")
    for _ in range(40):
        w.start(1, random.choice("AB"), requests=[o.request(slots=random.choice("1112"))])
        running.append(w.placed.pod[1])
        if random.random() < 0.4:
            w.release(running.pop(random.randrange(len(running))))
        sets = [one.engine.state.model_usage.of_driver(o.DRIVER) for one in (w, w.restarted())]
        kept, afresh = ({model: (u.in_use, u.extra) for model, u in one.by_model.items()} for one in sets)
        assert kept == afresh


# --- with moves on ---


def next_device(*gpus, move_pods):
    """Return the device for a further pod of the tier, which cannot move. ``J`` is a Job."""
    w = World(
        *dump(*gpus, policy="Spread", keys=[TIER], kinds={"J": "Job"}), scoring=True, move_pods=move_pods
    )
    pod = o.pod("further")
    pod["metadata"]["labels"][LABEL] = "online"
    w.show(o.claim("further"), pod)
    return devices(w.decide("further"))


@pytest.mark.parametrize(("move_pods", "device"), [(False, "gpu0"), (True, "gpu3")])
def test_devices_whose_pods_can_move_are_not_extra(move_pods, device):
    assert next_device("J", "A", "A", "", move_pods=move_pods) == [device]


def test_pod_that_cannot_move_does_not_join_a_device_that_counts_as_clean():
    assert next_device("JJ", "JJ", "A", "", move_pods=True) == ["gpu0"]
