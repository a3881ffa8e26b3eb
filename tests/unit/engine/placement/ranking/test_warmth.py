"""A pod joins a lock, else takes a warm device, else replaces the setting that is least likely to return."""

from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.outages import set_taints, taints
from harness.engine.placements import HOST, ZONE, prefers_node, spreads
from harness.engine.warm import Warm

from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.types import ScoringStrategy

BROKEN = {"key": "example.com/broken", "effect": "NoSchedule"}
SIZES = [4, 105]
"""All nodes are scored, or a sample."""
STRATEGIES = [
    {},
    {"scoring_strategy": ScoringStrategy.LEAST_ALLOCATED},
    {"scoring_strategy": ScoringStrategy.MOST_ALLOCATED},
]


def seasoned(size, each=2, **options):
    """Each device has had a setting of its own, those of the last node first."""
    w = Warm(size, each, **options)
    for number, view in enumerate(w.views()):
        for index, device in enumerate(view["status"]["devices"]):
            age = (size - number) * each + index
            device |= {"lastSetting": {"subnet": f"s{number}-{index}"}, "retention": 1 + age / 10_000}
        w.show(view)
    return w


@pytest.mark.parametrize("options", STRATEGIES)
@pytest.mark.parametrize("exclusive", [False, True])
@pytest.mark.parametrize("size", SIZES)
def test_a_pod_gets_the_device_that_had_its_setting(size, exclusive, options):
    w = seasoned(size, exclusive=exclusive, **options)
    w.start("s0-0")
    assert (w.start("s2-1"), w.placed.warm, w.placed.cold) == ("n002/d1", 1, 0)
    assert (w.start("new"), w.placed.warm, w.placed.cold) == (f"n{size - 1:03}/d0", 0, 1)


@pytest.mark.parametrize("size", SIZES)
def test_device_with_a_matching_lock_outranks_an_idle_device_with_the_setting_loaded(size):
    w = Warm(size)
    w.end(w.start("A", on="n001"), w.start("A", on="n002"))
    assert w.start("A", on="n001") == w.start("A")
    assert (w.placed.warm, w.placed.cold) == (0, 0)


def test_never_used_devices_are_taken_before_a_loaded_setting_is_replaced():
    w = Warm(3)
    first = [w.use(subnet) for subnet in "ABCDEF"]
    assert first == [f"n00{node}/d{device}" for node in range(3) for device in range(2)]
    assert [w.use(subnet) for subnet in "GH"] == first[:2]


def test_frequently_used_setting_stays_loaded_longer_than_newer_ones_but_not_forever():
    w = Warm(2, each=1)
    (often,) = {w.use("A") for _ in range(20)}
    assert [w.use(f"once-{number}") == often for number in range(6)] == [False] * 4 + [True, False]


def test_spare_copies_of_a_setting_are_replaced_first():
    w = Warm(3, each=1, exclusive=True)
    w.end(*[w.start(subnet) for subnet in "AAB"])
    assert {w.use("A"), w.use("B"), w.use("A")} == {"n001/d0", "n002/d0"}
    assert w.use("C") == "n000/d0"


@pytest.mark.parametrize("size", SIZES)
def test_a_pod_with_several_devices_gets_the_node_with_the_most_warm_ones(size):
    w = Warm(size, each=4, exclusive=True)
    w.use("A", on="n002", count=2)
    for node in ("n001", "n003"):
        w.use("A", on=node)
    assert (w.start("A", count=3)[:4], w.placed.warm, w.placed.cold) == ("n002", 2, 1)


def test_request_does_not_take_the_warm_device_that_another_request_of_the_pod_needs():
    w = Warm(1)
    w.use("B")
    w.use("C")
    requests = [o.request("first"), o.request("second")]
    configs = [o.config(o.nic("A"), ["first"]), o.config(o.nic("B"), ["second"])]
    assert w.start(None, claim={"requests": requests, "configs": configs}) == "n000/d1"
    assert (w.placed.warm, w.placed.cold) == (1, 1)


@pytest.mark.parametrize("size", SIZES)
def test_a_warm_device_of_a_rack_draws_the_pod_to_that_rack(size):
    w = Warm(0)
    for number in range(size):
        w.show(o.node(f"n{number:03}", {"rack": f"r{number // 2}"}))
    for rack in (f"r{number}" for number in range(size // 2)):
        term = {"matchExpressions": [{"key": "rack", "operator": "In", "values": [rack]}]}
        w.show(o.device_slice(pool=rack, nodeSelector={"nodeSelectorTerms": [term]}), w.metadata(rack))
    w.use("A", on="n003")
    w.start("A")
    assert (w.placed.node, w.placed.warm) in (("n002", 1), ("n003", 1))


# --- what comes first ---


@pytest.mark.parametrize("options", STRATEGIES)
@pytest.mark.parametrize("size", SIZES)
def test_pod_preferences_outrank_a_device_with_the_setting_loaded(size, options):
    w = Warm(size, exclusive=True, **options)
    w.use("A", on="n000")
    assert w.use("A", **prefers_node(HOST, "n002")) == "n002/d0"
    spread = spreads("web", HOST, "ScheduleAnyway")
    w.end(w.start("B", on="n001"), w.start("B", on="n001"))
    assert len({w.start("B", app="web", **spread)[:4] for _ in range(2)}) == 2


def test_a_pod_gets_a_warm_device_of_the_zone_that_it_prefers():
    w = Warm(105)
    for node in ("n100", "n001", "n002", "n003"):
        w.use("A", on=node)
    assert w.start("A", **prefers_node(ZONE, "z2")) == "n100/d0"


@pytest.mark.parametrize("options", STRATEGIES)
def test_default_spreading_uses_only_devices_that_have_the_setting_loaded(options):
    w = Warm(6, **options)
    w.end(w.start("A", on="n001"), w.start("A", on="n005"))
    assert {w.start("A", app="web", replica=True) for _ in range(4)} == {"n001/d0", "n005/d0"}


def test_replicas_that_all_start_cold_are_still_spread():
    w = Warm(6, exclusive=True)
    assert len({w.start("A", app="web", replica=True)[:4] for _ in range(3)}) == 3


def test_clean_reserve_keeps_replicas_from_taking_a_second_warm_device():
    w = Warm(2, each=1)
    w.end(w.start("A", on="n000"), w.start("A", on="n001"))
    assert len({w.start("A", app="web", replica=True) for _ in range(3)}) == 1


def test_lock_limit_keeps_replicas_from_taking_a_second_warm_device():
    w = Warm(6)
    w.end(w.start("A", on="n001"), w.start("A", on="n005"))
    w.show(o.affinity_driver((), lockLimits={"default": 1}))
    assert len({w.start("A", app="web", replica=True) for _ in range(3)}) == 1


def test_with_packing_off_the_loaded_setting_chooses_the_device_but_not_the_node():
    w = seasoned(3, packing=False)
    assert (w.use("s0-1"), w.use("s2-1")) == ("n000/d1", "n000/d0")


def test_without_scoring_the_first_device_wins_over_one_with_the_setting_loaded():
    assert seasoned(3, scoring=False).use("s2-1") == "n000/d0"


# --- with something broken ---


@pytest.mark.parametrize("size", [12, 105])
def test_pod_finds_a_usable_warm_device_among_many_tainted_or_unreachable_ones(size):
    w = Warm(size, exclusive=True)
    w.end(*[w.start("A", on=f"n{number:03}") for number in range(10)])
    for node in ("n009", "n008", "n007"):
        set_taints(w, node, taints("unreachable"))
    for node in ("n006", "n005", "n004", "n003", "n002"):
        w.publish(node, generation=2, taints={"d0": [BROKEN]})
    assert w.start("A") == "n001/d0"
    tolerant = {"requests": [o.request(tolerations=[{"key": BROKEN["key"], "operator": "Exists"}])]}
    assert w.start("A", claim=tolerant) == "n006/d0"


@pytest.mark.parametrize("size", SIZES)
def test_tainted_unused_device_does_not_make_its_node_the_choice_for_a_cold_start(size):
    w = seasoned(size, each=1)
    w.publish("n000", generation=2, names=["d0", "d1"], taints={"d1": [BROKEN]})
    assert w.start("new") == f"n{size - 1:03}/d0"


@pytest.mark.parametrize("size", SIZES)
def test_a_warm_device_that_is_too_small_does_not_draw_the_pod(size):
    w = Warm(size)
    w.end(w.start("A", on="n001"), w.start("A", on="n002"))
    w.show(o.device_slice([o.device("d0", slots="2"), o.device("d1")], pool="n002"))
    assert w.start("A", claim={"requests": [o.request(slots="8")]}) == "n001/d0"


# --- whole nodes ---


def test_cold_start_avoids_the_last_empty_node_of_a_large_cluster():
    w = seasoned(16)
    for node in range(15):
        w.start(f"s{node}-0")
    assert w.use("new") == "n014/d1"
    assert w.use("s15-1") == "n015/d1"


@pytest.mark.parametrize("size", [2, 3, 6])
def test_small_cluster_uses_its_idle_node_instead_of_reloading_settings(size):
    w = Warm(size)
    for node in range(size - 1):
        w.start(f"service-{node}", on=f"n{node:03}")
    turns = [f"s{number}" for number in range(size + 1)]
    assert [w.use(subnet) and w.placed.cold for subnet in turns * 3] == [1] * len(turns) + [0] * 2 * len(
        turns
    )


def test_last_empty_node_is_kept_free_for_a_day_after_a_multi_device_pod_ran():
    w = Warm(2)
    w.start("service")
    w.use("nightly", count=2)
    assert {w.use(subnet) for subnet in "ABCD"} == {"n000/d1"}
    w.now += 26 * 3600
    assert w.use("E")[:4] == "n001"


@pytest.mark.parametrize("options", [{}, {"scoring_strategy": ScoringStrategy.MOST_ALLOCATED}])
@pytest.mark.parametrize(
    "claim", [{"count": 4}, {"allocationMode": "All"}, None], ids=["count", "all", "claims"]
)
def test_pod_skips_a_warm_device_on_an_empty_node_while_larger_pods_lack_nodes(claim, options):
    w = seasoned(4, each=4, exclusive=True, **options)
    w.start("s0-0")
    w.show(*[o.claim(f"part-{index}", "big") for index in range(3)])
    spec = (
        {"claim": {"requests": [o.request(**claim)]}} if claim else {"claims": ["part-0", "part-1", "part-2"]}
    )
    large = w.start("big", on="n003", **spec)
    assert (w.use("s0-2"), w.start("s1-1")[:4]) == ("n000/d2", "n000")
    w.end(large)
    assert w.use("s1-2") == "n001/d2"


def test_warm_device_on_an_empty_node_is_used_while_each_larger_pod_has_over_two_empty_nodes():
    w = seasoned(5, each=4)
    w.start("s0-0")
    w.start("big", on="n004", count=4)
    assert w.start("s1-1") == "n001/d1"
    assert w.start("s2-1")[:4] in ("n000", "n001")


def test_empty_nodes_are_kept_for_a_pending_large_pod_unless_no_node_is_large_enough():
    w = seasoned(3, each=4)
    w.start("s0-0")
    w.pod("huge", claim={"requests": [o.request(count=5)]})
    assert w.use("s1-1") == "n001/d1"
    w.pod("large", claim={"requests": [o.request(count=4)]})
    assert w.use("s1-1")[:4] == "n000"


@pytest.mark.parametrize(("cores", "node"), [("8", "n001"), ("100", "n000")])
def test_pod_takes_its_warm_device_unless_the_largest_pod_needs_the_cpu_of_that_node(cores, node):
    w = seasoned(3, each=4)
    w.show(*[o.node(f"n00{n}", allocatable={"cpu": cpu}) for n, cpu in enumerate(("64", "128", "128"))])
    for subnet in ("s0-0", "s0-1", "s1-0"):
        w.start(subnet)
    w.start("big", count=4, **o.cpu(cores))
    assert w.use("s1-1")[:4] == node


def test_pods_of_equal_size_each_get_the_node_with_their_setting_loaded():
    w = Warm(4, each=4, exclusive=True)
    w.end(*[w.start(subnet, count=4) for subnet in "ABCD"])
    assert [w.start(subnet, count=4)[:4] for subnet in "CDBA"] == ["n002", "n003", "n001", "n000"]


def test_two_settings_of_pods_that_need_whole_nodes_stay_loaded_on_two_nodes():
    w = Warm(2, each=4, exclusive=True)
    assert [w.use(subnet, count=4) and w.placed.cold for subnet in "ABABAB"] == [4, 4, 0, 0, 0, 0]


def test_large_pod_gets_the_least_wasteful_node_type_while_empty_nodes_are_scarce():
    w = seasoned(3, each=4)
    w.show(*[o.node(f"n00{n}", allocatable={"cpu": cpu}) for n, cpu in enumerate(("96", "128", "96"))])
    w.start("s0-0", **o.cpu("8"))
    assert w.start("big", count=4, **o.cpu("8"))[:4] == "n001"


def test_small_pod_takes_a_small_node_while_larger_pods_lack_empty_nodes():
    w = Warm(3, each=4)
    for name in (f"small-{number}" for number in range(8)):
        w.show(o.node(name))
        w.publish(name, names=["d0", "d1"])
    w.start("A", on="n000")
    assert w.use("B") == "n000/d1"
    w.start("big", count=4)
    assert w.start("C") == "small-0/d0"


# --- why ---


@pytest.mark.parametrize(
    ("subnet", "field", "why"),
    [
        (
            "s1-0",
            "cold starts",
            "a device still has the pod's setting, and on n002 one would have to load it",
        ),
        ("new", "replaced setting", "on n001, a setting that is more likely to be needed would be lost"),
    ],
)
def test_ranking_explains_when_a_loaded_setting_decided(subnet, field, why):
    w = seasoned(3, ranked=True)
    w.start("s0-0")
    ranking = w.ask("job", subnet=subnet).ranking
    assert (ranking.decided_by, ranking.why) == (field, f"warm devices: {why}")


def test_ranking_explains_when_keeping_a_node_empty_outranked_a_loaded_setting():
    w = seasoned(2, each=4, ranked=True)
    w.start("s0-0")
    w.use("s1-0", count=2, on="n001")
    assert w.ask("job", subnet="new").ranking.why == "warm devices: it keeps n001 whole for a larger pod"
    w.pod("large", claim={"requests": [o.request(count=4)]})
    why = "packing: larger pods need room, which counts more than the warm device on n001"
    assert w.ask("job", subnet="s1-0").ranking.why == why


# --- through the index ---


def test_search_for_warm_devices_filters_no_more_nodes_in_a_larger_cluster(monkeypatch):
    def looked_at(size):
        w, nodes, fits = seasoned(size, each=1), [], Attempt.fits
        with monkeypatch.context() as patch:
            patch.setattr(Attempt, "fits", lambda self, node: nodes.append(node) or fits(self, node))
            assert [w.ask("job", subnet=subnet).warm for subnet in ("s77-0", "new")] == [1, 0]
        return len(nodes)

    assert looked_at(110) == looked_at(220) < 30


@pytest.mark.parametrize(("size", "seed"), [(3, 0), (5, 1), (105, 2)])
def test_pod_always_gets_an_idle_device_with_its_setting_loaded_if_one_exists(size, seed):
    w, random, last, held = Warm(size, exclusive=True), Random(seed), {}, set()
    for _ in range(120):
        if held and (len(held) == 2 * size or random.random() < 0.45):
            w.end(device := random.choice(sorted(held)))
            held.remove(device)
            continue
        subnet = random.choice("AAABBCDE")
        warm = {device for device in last if last[device] == subnet} - held
        device = w.start(subnet)
        assert (device in warm, w.placed.warm) == (bool(warm), bool(warm))
        last[device] = subnet
        held.add(device)
    assert w.last() == {device: last[device] for device in last.keys() - held}
