"""Pods that accept any device leave scarce models to the pods that select them."""

from collections import Counter
from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.outages import set_taints, taints
from harness.engine.placements import HOST, REQUIRED, ZONE, Zones, prefers_node

from sharing_affinity.cli._printing import rankings
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.engine.state.devices.scarcity import Pressures
from sharing_affinity.engine.state.what_if import WhatIf

LABEL = "example.com/gpu"


def is_one_of(*models, attribute="model"):
    return o.cel(f'device.attributes["{o.DRIVER}"].{attribute} in {list(models)}')


def selects(*models, **more):
    return o.request(slots="16", selectors=[is_one_of(*models, **more)])


class Fleet(Zones):
    """So many nodes of each model, named like ``T4-000``. Each has 4 devices and 48 cores."""

    def __init__(self, attribute="model", options=None, **models):
        super().__init__(0, **options or {})
        self.attribute = attribute
        for model, count in models.items():
            for number in range(count):
                self.equip(f"{model}-{number:03}", model, f"z{number % 2}")

    def equip(self, name, model, zone="z0"):
        room = {"cpu": "48", "memory": "192Gi"}
        node, metadata, _ = o.equipped(name, labels={ZONE: zone, LABEL: model}, allocatable=room)
        node["metadata"]["uid"] = self.new_uuid()  # a deleted node never returns with its UID
        self.show(node, metadata)
        self.publish(name, model)

    def publish(self, name, model):
        def device(number):
            attributes = {self.attribute: {"string": model}, "uuid": {"string": f"{name}-{number}"}}
            return o.device(f"gpu{number}", attributes=attributes)

        self.show(o.device_slice([device(number) for number in range(4)], pool=name))

    def spec(self, request=None, cpu=8, **spec):
        containers = [{"name": "main", "resources": {"requests": {"cpu": str(cpu), "memory": "8Gi"}}}]
        return {"claim": {"requests": [request or o.request(slots="16")]}, "containers": containers, **spec}

    def run(self, request=None, count=1, app="job", **spec):
        """Returns the models that the pods get."""
        return [node.partition("-")[0] for node in self.land(app, count, **self.spec(request, **spec))]

    def end(self, name):
        self.gone("ResourceClaim", name, "default")
        self.gone("Pod", name, "default")

    def pressure(self, *nodes):
        return pressure(self, *nodes)


def pressure(world, *nodes):
    found = world.engine.state.scarcity.pressures().get(o.DRIVER)
    return found and [round(found.on(node), 3) for node in nodes]


@pytest.mark.parametrize("attribute", ["model", "family"])
@pytest.mark.parametrize("plenty", [3, 120])
def test_pod_that_accepts_any_gpu_avoids_the_model_that_other_pods_select(attribute, plenty):
    w = Fleet(attribute, T4=1, V100=plenty)
    t4 = selects("T4", attribute=attribute)
    assert w.run(t4) + w.run(count=4) + w.run(t4, 3) == ["T4", *["V100"] * 4, *["T4"] * 3]


def test_sample_finds_the_few_nodes_whose_gpu_model_no_pod_selects():
    w = Fleet("family", T4=150, V100=2)
    w.run(selects("T4", attribute="family"), 2)
    assert w.run(count=3) == ["V100"] * 3


def test_gpu_model_scarcity_follows_the_current_selector_of_a_device_class():
    w = Fleet(T4=1, V100=3)
    w.show(o.device_class("small", selectors=[is_one_of("T4")]))
    w.run(o.request(device_class="small", slots="16"))
    assert w.pressure("T4-000", "V100-000") == [4, 0]
    w.show(o.device_class("small", selectors=[is_one_of("T4", "V100")]))
    assert w.run() == ["T4"]
    w.show(o.device_class("small", selectors=[is_one_of("T4")]))
    assert w.run() == ["V100"]
    w.gone("DeviceClass", "small")
    assert w.pressure() is None


def test_selector_on_a_capacity_makes_the_matching_devices_scarce():
    w = Fleet(T4=3)
    w.equip("large-000", "T4")
    w.show(o.device_slice([o.device(f"gpu{number}", "17") for number in range(4)], pool="large-000"))
    domain, _, name = o.SLOTS.rpartition("/")
    large = o.cel(f'device.capacity["{domain or o.DRIVER}"].{name}.isGreaterThan(quantity("16"))')
    assert w.run(o.request(slots="17", selectors=[large])) + w.run() == ["large", "T4"]


def requires(key, value):
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}
    return {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}}


@pytest.mark.parametrize("spec", [{"nodeSelector": {LABEL: "T4"}}, requires(LABEL, "T4")])
def test_node_selector_for_a_gpu_model_makes_that_model_scarce(spec):
    w = Fleet(T4=2, V100=20)
    assert w.run(**spec) + w.run() == ["T4", "V100"]


@pytest.mark.parametrize(
    "spec",
    [
        {"nodeSelector": {ZONE: "z0"}},
        {"nodeSelector": {HOST: "T4-000"}},
        requires(HOST, "T4-000"),
        {"request": selects("T4", "V100")},
        {"request": selects("T4-000-0", attribute="uuid")},
        {
            "request": {
                "name": "nic",
                "firstAvailable": [
                    {"name": "first", **selects("T4")["exactly"]},
                    {"name": "any", **o.request(slots="16")["exactly"]},
                ],
            }
        },
    ],
    ids=["zone", "host", "affinity for a host", "all models", "one device", "second choice"],
)
def test_running_pods_that_need_no_specific_gpu_model_make_none_scarce(spec):
    w = Fleet(T4=1, V100=70)
    w.run(**spec)
    assert w.pressure() is None
    w.run(selects("T4"))
    assert w.pressure("T4-000", "V100-000") == [35.5, 0]


def test_selector_makes_no_model_scarce_if_every_node_has_a_matching_device():
    w = Fleet(T4=2, V100=1)
    devices = [o.device(name.lower(), attributes={"model": {"string": name}}) for name in ("V100", "T4")]
    w.show(o.device_slice(devices, pool="V100-000"))
    w.run(selects("T4"))
    assert w.pressure() is None


def test_simulated_deallocation_lowers_model_scarcity_only_during_the_simulation():
    w = Fleet(T4=1, V100=3)
    placed = w.allocate("job", **w.spec(selects("T4")))
    with WhatIf(w.engine.state) as what_if:
        what_if.hold(placed.writes[0].uid, ())
        assert w.pressure() is None
    assert w.pressure("T4-000") == [4]


def test_pending_pods_make_no_model_scarce():
    w = Fleet(T4=1, V100=3)
    w.run(nodeSelector={HOST: "T4-000"})
    w.ask("waits", **w.spec(selects("T4")))
    assert w.run() == ["T4"]


def test_model_scarcity_is_its_share_of_demand_divided_by_its_share_of_devices():
    w = Fleet(T4=1, P100=1, V100=8)
    w.run(o.request(slots="8", selectors=[is_one_of("T4")]))
    w.run(selects("T4", "P100"))
    w.run(o.request(count=3, slots="16"))
    w.run(o.request(slots="8"))
    assert w.pressure("T4-000", "P100-000", "V100-000") == [2, 1, 0]


def test_pods_use_the_least_scarce_gpu_model_first_and_scarce_ones_when_it_is_full():
    w = Fleet(T4=1, P100=1, V100=1)
    w.run(selects("T4"), 2)
    w.run(selects("P100"))
    w.run(nodeSelector={HOST: "V100-000"})
    assert w.run(count=8) == ["V100"] * 3 + ["P100"] * 3 + ["T4"] * 2


def test_node_preference_and_a_matching_lock_outrank_gpu_model_scarcity():
    w = Fleet(T4=1, V100=3)
    w.run(selects("T4"))
    w.run(o.request(slots="4", selectors=[is_one_of("T4")]))
    assert w.run(o.request(slots="4")) + w.run(**prefers_node(LABEL, "T4")) + w.run() == ["T4", "T4", "V100"]


def test_a_model_is_no_longer_scarce_when_its_pods_have_left():
    w = Fleet(T4=1, V100=3)
    w.run(selects("T4"))
    w.run(nodeSelector={HOST: "T4-000"})
    w.end("job-0")
    assert w.run() == ["T4"]
    for name in ("job-1", "job-2"):
        w.end(name)
    assert w.pressure() is None
    for name in ("T4-000", "V100-000", "V100-001", "V100-002"):
        w.gone("Node", name)
    assert w.pressure() is None
    assert not w.engine.state.scarcity._drivers
    kept = vars(w.engine.state.holders.selections)
    assert not [
        name for name, value in kept.items() if isinstance(value, dict | set) and value and name != "_pools"
    ]


def test_a_down_node_makes_its_model_scarcer():
    w = Fleet(T4=2, V100=4)
    w.run(selects("T4"))
    assert w.pressure("T4-000") == [3]
    set_taints(w, "T4-001", taints())
    assert w.pressure("T4-000") == [5]
    set_taints(w, "T4-001", [])
    assert w.pressure("T4-000") == [3]


def test_pods_still_share_a_node_after_selecting_pods_used_up_the_other_node_types():
    """The last type always has the largest share of whole nodes, which alone makes its nodes cheap."""
    w = Fleet(T4=1, V100=40)
    w.run(selects("T4"), 4, cpu=12)
    w.run(o.request(count=4, slots="16"), 24, cpu=48)
    assert w.land("job", **w.spec(cpu=20)) == w.land("job", **w.spec(cpu=16))


def test_the_first_decision_after_a_restart_knows_the_scarce_models():
    w = Fleet(T4=1, V100=3)
    w.run(selects("T4"))
    w.pod("job", **w.spec())
    engine = Engine(w.options)
    for raw in reversed(w.objects.values()):
        engine.observe(Applied(raw), w.now)
    nodes = []
    for _ in range(1000):  # a decision is tried after each single evaluation
        nodes += [getattr(one.decision, "node", "") for one in engine.work(w.now, w.new_uuid)]
        engine.extract(1)
    assert [node for node in nodes if node] == ["V100-000"]


def test_decision_evaluates_no_selector_of_an_allocated_claim():
    w = Fleet(T4=1, V100=3)
    w.run()
    w.show(o.allocated(o.claim("old", "A", requests=[selects("T4")]), "gpu3", pool="T4-000", slots="16"))
    selectors, name = w.engine.state.selectors, w.pod("job", **w.spec())
    before = selectors.evaluations
    w.engine.decide(("default", name), w.now, w.new_uuid)
    assert selectors.evaluations == before
    w.extract()
    assert selectors.evaluations == before + 2
    assert w.pressure("T4-000") == [2]


def hold(w, name, selector, node, device="gpu0", slots="1"):
    claim = o.claim(name, "A", requests=[o.request(slots=slots, selectors=[selector])])
    w.show(o.allocated(claim, device, pool=node, slots=slots))


@pytest.mark.parametrize("text", ["device.attributes[", f'device.attributes["{o.DRIVER}"].missing == 1'])
def test_failing_selector_of_one_claim_does_not_disable_model_scarcity(text):
    w = Fleet(T4=1, V100=3)
    hold(w, "broken", o.cel(text), "T4-000")
    assert w.run(selects("T4")) + w.run() == ["T4", "V100"]


def test_many_distinct_selectors_make_a_model_scarce_with_a_bounded_number_of_evaluations():
    def evaluations(count):
        w = Fleet(T4=4, V100=12)
        for number in range(count):
            hold(w, f"c{number}", is_one_of("T4", f"x{number}"), f"T4-{number % 4:03}", f"gpu{number // 64}")
        assert w.run() == ["V100"]
        w.end("job-0")
        assert w.pressure("T4-000", "V100-000") == [4, 0]
        return w.engine.state.selectors.evaluations

    assert evaluations(200) == evaluations(50)


def test_expensive_selectors_of_allocated_claims_do_not_delay_a_new_pod():
    w, numbers = Fleet(T4=1, V100=1), list(range(60))
    slow = f"{numbers}.all(a, {numbers}.all(b, {numbers}.all(c, a + b + c >= 0)))"
    for number in range(3):
        hold(
            w,
            f"c{number}",
            o.cel(f"{slow} && {is_one_of('T4', number * 'x')['cel']['expression']}"),
            "T4-000",
        )
    name = w.pod("job", **w.spec())
    w.engine.decide(("default", name), w.now, w.new_uuid)
    while w.engine.state.device_index.busy:
        w.engine.extract(1)
    assert w.engine.state.scarcity.waiting


def test_scarcity_is_looked_up_for_no_more_nodes_in_a_larger_cluster(monkeypatch):
    def looks(size):
        w = Fleet(T4=size // 10, V100=size)
        w.run(selects("T4"))
        w.run()
        for name in ("job-0", "job-1"):
            w.end(name)
        assert w.pressure() is None
        asked, on = [], Pressures.on
        with monkeypatch.context() as patch:
            patch.setattr(Pressures, "on", lambda *given: asked.append(1) or on(*given))
            patch.setattr("sharing_affinity.engine.state.devices.models.model_of", None)
            assert w.run(selects("T4")) + w.run() == ["T4", "V100"]
        return len(asked)

    assert 0 < looks(330) <= looks(110)


@pytest.mark.parametrize("seed", range(4))
def test_model_scarcity_after_random_changes_equals_that_after_a_restart(seed):
    w, random, models = Fleet(T4=3, P100=3, V100=6), Random(seed), ["T4", "P100", "V100"]
    nodes, seen = [key[2] for key in w.objects if key[0] == "Node"], Counter()
    for _ in range(40):
        node, pods = random.choice(nodes), [key[2] for key in w.objects if key[0] == "Pod"]
        step = random.randrange(9)
        if step == 0 and pods:
            w.end(random.choice(pods))
        elif step == 1:
            w.equip(node, random.choice(models))
        elif step == 2 and ("Node", "", node) in w.objects:
            set_taints(w, node, random.choice([taints(), []]))
        elif step == 3 and ("Node", "", node) in w.objects:
            w.gone("Node", node)
        else:
            request = o.request(slots=random.choice("248"), selectors=[is_one_of(*random.sample(models, 2))])
            spec = random.choice([{}, {"request": request}, {"nodeSelector": {LABEL: random.choice(models)}}])
            if hasattr(placed := w.ask("job", **w.spec(cpu=1, **spec)), "writes"):
                w.engine.assume(placed)
                w.write(placed)
                w.bind(placed)
        found = []
        for world in (w, w.restarted()):
            pressure(world)
            world.extract()
            found.append(pressure(world, *nodes))
        assert found[0] == found[1]
        seen[bool(found[0])] += 1
    assert seen[True] > 20


def test_the_ranking_says_that_a_model_is_scarce(capsys):
    w = Fleet(options={"ranked": True}, T4=1, V100=3)
    for request, is_shown in ((None, False), (selects("T4"), False), (None, True)):
        placed = w.allocate("job", **w.spec(request))
        rankings.show("job", placed.node, placed.ranking)
        assert ("scarce model" in capsys.readouterr().out) == is_shown
    assert placed.node == "V100-000"
    assert placed.ranking.why == "packing: it leaves the devices of T4-000 to pods that select their model"


@pytest.mark.parametrize("plenty", [3, 105])
def test_loaded_setting_does_not_attract_a_pod_to_a_scarce_gpu_model(plenty):
    w = Fleet(options={"ranked": True}, T4=2, V100=plenty)
    w.show(o.affinity_driver((), keepsSetting=True))

    def use(request, subnet, count=1):
        pods = [w.allocate("job", subnet=subnet, **w.spec(request)) for _ in range(count)]
        for placed in pods:
            w.bind(placed)
            w.end(placed.pod[1])
        return pods[0]

    use(selects("V100"), "old", 12)
    w.run(selects("T4"))
    first = use(selects("T4"), "B")
    for subnet in ("new", "B"):
        placed = use(None, subnet)
        assert (placed.node[:4], placed.cold) == ("V100", 1)
    again = use(selects("T4"), "B")
    assert (again.node, again.warm) == (first.node, 1)
