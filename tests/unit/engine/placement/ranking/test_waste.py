"""LeastStranded keeps nodes whole, and leaves CPU and memory for their free devices."""

from collections import Counter
from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.outages import set_taints, taints
from harness.engine.placements import HOST, ZONE, Zones, prefers_node, prefers_pod, spreads

from sharing_affinity.engine.state.devices.node_index import NodeRooms
from sharing_affinity.engine.types import ScoringStrategy

OTHER = "other.example.com"


class Gpus(Zones):
    """Nodes by name, each with its number of devices and cores. A core comes with 4 GiB."""

    def __init__(self, shapes, zones=1, **options):
        super().__init__(0, **options)
        for number, (name, (devices, cores)) in enumerate(shapes.items()):
            self.zones[name] = f"z{number % zones}"
            room = {"cpu": str(cores), "memory": f"{4 * cores}Gi"}
            names = [f"gpu{index}" for index in range(devices)]
            self.show(*o.equipped(name, *names, labels={ZONE: self.zones[name]}, allocatable=room))

    def run(self, count=1, devices=1, slots=16, cpu=8, memory=8, on=None, requests=None, app="job", **spec):
        resources = {"requests": {"cpu": str(cpu), "memory": f"{memory}Gi"}}
        claim = {"requests": requests or [o.request(count=devices, slots=str(slots))]}
        spec |= {
            "containers": [{"name": "main", "resources": resources}],
            "nodeSelector": {HOST: on} if on else {},
        }
        return self.land(app, count, claim=claim, **spec)


def equal(nodes, devices=8, cores=96):
    return {f"n{number:03}": (devices, cores) for number in range(nodes)}


@pytest.mark.parametrize("size", [4, 120])
def test_small_pods_fill_a_node_before_they_use_the_next(size):
    assert list(Counter(Gpus(equal(size)).run(20)).values()) == [8, 8, 4]


def test_small_pods_of_varied_sizes_leave_one_node_empty_for_an_eight_gpu_pod():
    w, random = Gpus(equal(4)), Random(1)
    for _ in range(20):
        w.run(cpu=random.choice([3, 8, 11, 18]), slots=random.choice([8, 13, 16]))
    assert len(w.run(devices=8, cpu=64)) == 1


@pytest.mark.parametrize("size", [4, 120])
def test_pod_goes_to_the_partly_used_node_whatever_its_name(size):
    w = Gpus(equal(size))
    assert w.run(on=f"n{size - 2:03}") == w.run(subnet="B")


@pytest.mark.parametrize(
    "options", [{"scoring_strategy": ScoringStrategy.LEAST_ALLOCATED}, {"packing": False}]
)
def test_least_allocated_or_packing_off_take_the_emptiest_node(options):
    assert Gpus(equal(4), **options).run(4) == ["n000", "n001", "n002", "n003"]


@pytest.mark.parametrize("names", ["ab", "ba"])
@pytest.mark.parametrize("large", [{"cpu": 24}, {"memory": 120}])
def test_large_pod_avoids_a_node_whose_free_devices_would_lack_cpu_or_memory(names, large):
    poor, rich = names
    w = Gpus({poor: (4, 32), rich: (4, 96)})
    for name in names:
        w.run(on=name)
    assert w.run(**large) == [rich]
    assert w.run(cpu=2, memory=2) == [poor]


def test_pod_takes_an_empty_node_rather_than_leaving_several_devices_without_cpu():
    w = Gpus({"a": (8, 64), "b": (2, 96), "c": (2, 96)})
    w.run(4, on="a")
    assert w.run(cpu=32) == ["b"]


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_small_pod_leaves_the_last_large_node_empty(names):
    """Small nodes are being used up faster, which alone would send the pod to the large one."""
    large, small = names
    w = Gpus({large: (8, 96), small: (2, 24), "full": (2, 24)})
    w.run(2, on="full")
    assert w.run() == [small]
    assert w.run(devices=8, cpu=64) == [large]


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_waste_of_a_node_counts_all_device_requests_of_a_pod(names):
    """Four devices are all that the first node has left. On the other, three stay without CPU."""
    exact, larger = names
    w = Gpus({exact: (5, 48), larger: (8, 56)})
    for name in names:
        w.run(on=name)
    requests = [o.request("first", slots="16"), o.request("second", count=3, slots="16")]
    assert w.run(cpu=40, requests=requests) == [exact]


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_a_pod_leaves_cpu_for_the_devices_of_another_driver(names):
    free, full = names
    w = Gpus({free: (4, 32), full: (4, 64)})
    w.run(on=free)
    w.run(4, on=full)
    w.show(o.affinity_driver(driver=OTHER, extractors=()), o.fence_rule(OTHER))
    w.show(o.device_class("other", selectors=[o.cel(f'device.driver == "{OTHER}"')]))
    for name in names:
        w.show(o.device_slice([o.device("port", None, fence=False)], f"{name}-other", name, driver=OTHER))
    assert w.run(cpu=20, requests=[o.request(device_class="other")]) == [full]


@pytest.mark.parametrize("size", [3, 120])
def test_shared_request_takes_the_fullest_device_on_which_it_fits(size):
    w = Gpus(equal(size))
    for name, slots in zip(("n000", "n001", "n002"), (8, 11, 14), strict=True):
        w.run(slots=slots, on=name)
    assert w.run(slots=4) == ["n001"]


def test_small_and_large_nodes_are_used_alike_whatever_their_names():
    def used(shapes):
        named = {f"n{number:03}": shape for number, shape in enumerate(shapes)}
        return Counter(named[name][0] for name in set(Gpus(named).run(100)))

    shapes = [(2, 24)] * 60 + [(8, 96)] * 60
    found = used(shapes)
    assert found == used(shapes[::-1]) == used(Random(1).sample(shapes, 120))
    assert found[8] <= found[2] <= 2 * found[8]


@pytest.mark.parametrize(
    "stated",
    [
        prefers_node(HOST, "n001"),
        prefers_pod("job", "podAntiAffinity"),
        spreads("job", HOST, "ScheduleAnyway"),
    ],
)
def test_pod_preferences_outrank_keeping_a_node_empty(stated):
    w = Gpus(equal(2))
    assert w.run() + w.run(**stated) == ["n000", "n001"]


@pytest.mark.parametrize("size", [12, 120])
def test_replicas_spread_over_three_zones_on_nodes_that_are_already_in_use(size):
    w = Gpus(equal(size), zones=3)
    in_use = [w.run(on=name)[0] for name in ("n006", "n010", "n005", "n009")]
    landed = w.run(12, app="web", replica=True)
    assert {w.zones[name] for name in landed[:3]} == {"z0", "z1", "z2"}
    assert set(landed) <= set(in_use)


def test_replicas_take_an_empty_node_in_a_zone_that_has_no_node_in_use():
    w = Gpus(equal(12), zones=3)
    w.run(on="n003")
    landed = w.run(12, app="web", replica=True)
    assert sorted(w.zones[name] for name in set(landed)) == ["z0", "z1", "z2"]
    assert "n003" in landed


def test_node_counts_as_empty_again_when_its_last_claim_is_deleted():
    w = Gpus(equal(3))
    w.run(on="n001")
    w.run(on="n002")
    w.gone("ResourceClaim", "job-0", "default")
    w.gone("Pod", "job-0", "default")
    assert w.run() == ["n002"]


@pytest.mark.parametrize("spec", [{}, {"replica": True}, {"slots": None}])
@pytest.mark.parametrize("strategy", [ScoringStrategy.LEAST_STRANDED, ScoringStrategy.LEAST_ALLOCATED])
def test_devices_with_too_little_free_capacity_are_not_checked_one_by_one(monkeypatch, spec, strategy):
    def looks(nodes):
        w = Gpus(equal(nodes, devices=1), scoring_strategy=strategy)
        for name in list(w.zones)[:-1]:
            w.show(
                o.allocated(o.claim(name, "A"), "gpu0", pool=name, slots="16" if "slots" in spec else "14")
            )
        w.run(slots=4, app="web", replica="replica" in spec)
        asked, has_room = [], NodeRooms.has_room
        with monkeypatch.context() as patch:
            patch.setattr(NodeRooms, "has_room", lambda *given: asked.append(1) or has_room(*given))
            w.land(
                "web",
                replica="replica" in spec,
                claim=None if "slots" in spec else {"requests": [o.request(slots="4")]},
            )
        return len(asked)

    assert looks(220) <= looks(110) < 20


@pytest.mark.parametrize("size", [3, 120])
def test_node_counts_as_empty_although_an_agent_uses_a_device_of_another_driver(size):
    w = Gpus(equal(size, 4, 48))
    w.show(o.affinity_driver(driver=OTHER), o.fence_rule(OTHER))
    for name in w.zones:
        w.show(o.device_slice([o.device("port", fence=False)], f"{name}-other", name, driver=OTHER))
        w.show(o.allocated(o.claim(f"agent-{name}", "A"), "port", pool=name, driver=OTHER))
    assert list(Counter(w.run(7)).values()) == [4, 3]


@pytest.mark.parametrize("rare", ["a", "z"])
def test_one_node_of_each_gpu_model_stays_empty_whatever_the_node_names(rare):
    models = {f"{rare}1": "A100", f"{rare}2": "A100", "m1": "T4", "m2": "T4", "m3": "T4"}
    w = Gpus(dict.fromkeys(models, (4, 48)))
    for name, model in models.items():
        devices = [o.device(f"gpu{n}", attributes={"model": {"string": model}}) for n in range(4)]
        w.show(o.device_slice(devices, pool=name))
    assert [models[name] for name in dict.fromkeys(w.run(12))] == ["T4", "A100", "T4"]


def test_node_that_is_down_does_not_count_as_an_empty_node():
    w = Gpus(equal(2))
    fill = w.engine.state.fill
    for found, whole in ((taints(), ["n001"]), ([], ["n000", "n001"])):
        set_taints(w, "n000", found)
        fill.refresh()
        assert list(fill.whole.values()) == [whole]
