"""Within the size limits, the pods of one namespace do not hold up those of another. Work is counted."""

from collections import Counter
from unittest import mock

import pytest
from harness.builders import large_pods
from harness.builders import objects as o
from harness.builders.large_pods import large_pod, newcomer
from harness.engine.worlds import World

from kubernetes_cel import Environment
from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.allocator.search import Search
from sharing_affinity.allocator.selectors import Selectors
from sharing_affinity.engine import Applied, Placed


class Loop(World):
    """Runs the engine as the controller does when each step takes long."""

    def __init__(self, *more, policy="Spread", **options):
        super().__init__(*large_pods.cluster(policy), *more, scoring=True, **options)
        self.placed = []

    def arrive(self, *raws):
        for raw in raws:
            self.objects[raw["kind"], raw["metadata"].get("namespace", ""), raw["metadata"]["name"]] = raw
            self.engine.observe(Applied(raw), self.now)

    def turn(self):
        self.now += 0.01
        if not self.engine.handle.evaluations.pods_go_first(self.now):
            self.engine.extract(1)
        once = iter([True])
        for one in self.engine.work(self.now, self.new_uuid, lambda: next(once, False)):
            if isinstance(one.decision, Placed):
                self.placed.append(one.pod[1])

    def until(self, what, is_true):
        for _ in range(3000):
            if is_true():
                return
            self.turn()
        raise AssertionError(f"no turn led to this: {what}")

    def until_placed(self, pod):
        self.until(f"{pod} is placed", lambda: pod in self.placed)


@pytest.fixture
def work():
    """Counts the long steps, which only large pods cause."""
    counted = Counter()

    def counting(owner, method, is_long):
        real = getattr(owner, method)

        def noting(*given):
            counted[method] += is_long(*given)
            return real(*given)

        return mock.patch.object(owner, method, noting)

    with (
        counting(Environment, "_compile_once", lambda _, text, __: len(text) > 2000),
        counting(Selectors, "judge", lambda _, text, *__: ".all(" in text),
        counting(CelEvaluator, "_run", lambda _, __, config: "pad" in config.text),
        counting(Search, "run", lambda search: sum(map(len, search._problem.requests)) > 16),
    ):
        yield counted


@pytest.mark.parametrize(
    ("shape", "size", "step", "most"),
    [
        ("selector_text", 12_000, "_compile_once", 1),
        ("selector_cost", 200_000, "judge", 1),
        ("configs", 120_000, "_run", 20),
        ("claims", 64, "run", len(large_pods.NODES)),
        ("amounts", 32, "run", len(large_pods.NODES)),
    ],
)
@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_many_large_pods_delay_a_pod_of_another_namespace_by_at_most_one_turn(
    work, policy, shape, size, step, most
):
    loop = Loop(policy=policy)
    for number in range(20):
        loop.arrive(*large_pod(shape, size, number))
    loop.until("a debt", lambda: work[step] and loop.engine.state.debts.of("large"))
    work.clear()
    loop.arrive(o.node("joins", taints=[large_pods.TAINT]), large_pods.gpus("joins"), *newcomer(0))
    loop.until_placed("new-0")
    assert work[step] <= most


def test_a_pod_of_another_namespace_is_placed_between_the_long_selectors_of_one_pod(work):
    loop = Loop()
    loop.arrive(*large_pod("selector_text", 60_000, 0))
    loop.until("a selector is compiled", lambda: work["_compile_once"])
    loop.arrive(*newcomer(0))
    loop.until_placed("new-0")
    assert work["_compile_once"] == 1


def test_large_pods_are_not_starved_by_a_stream_of_small_pods():
    loop = Loop(policy="Pack")
    for number in range(3):
        loop.arrive(*large_pod("claims", 32, number))
    for number in range(200):
        loop.arrive(
            *large_pods.pod_with([large_pods.devices()], {"created": "2026-02"}, f"s{number}", "small")
        )
    loop.until_placed("large-2")
    assert 10 < len(loop.placed) < 60


def test_a_selector_is_compiled_once_although_the_cache_is_too_small_for_all(work):
    loop = Loop(memory=4 << 20)
    for number in range(4):
        loop.arrive(*large_pod("selector_text", 3000, number))
    loop.until_placed("large-3")
    assert work["_compile_once"] == 4


def test_expensive_pods_are_not_overtaken_by_a_pod_of_lower_priority():
    loop = Loop(policy="Pack")
    loop.arrive(*large_pods.pod_with([large_pods.devices()], {}, "first", "small"))
    loop.until_placed("first")
    for number in range(4):
        *claims, pod = large_pod("claims", 32, number)
        loop.arrive(*claims, pod | {"spec": pod["spec"] | {"priority": 10}})
    loop.arrive(*large_pods.pod_with([large_pods.devices()], {}, "low", "small"))
    loop.until_placed("low")
    assert loop.placed[-1] == "low"
    assert len(loop.placed) == 6


def test_ordinary_pods_keep_their_order_across_namespaces():
    loop, names = Loop(), [f"p{number:03}" for number in range(120)]
    for number, name in enumerate(names):
        spec = {"created": f"2026-01-01T00:{number // 60:02}:{number % 60:02}Z"}
        loop.arrive(*large_pods.pod_with([large_pods.devices()], spec, name, "ab"[number >= 100]))
    loop.decide("p000", "a")
    loop.until_placed(names[-1])
    assert loop.placed == names


def test_the_lock_of_a_new_holder_does_not_wait_for_the_configs_of_pending_pods(work):
    loop = Loop()
    for number in range(10):
        loop.arrive(*large_pod("configs", 120_000, number))
    loop.until("a config is read", lambda: work["_run"])
    loop.arrive(o.allocated(o.claim("holder", "b"), "gpu0", pool="n00"))
    for _ in range(20):
        loop.turn()
    assert loop.engine.extract(0)
    assert not loop.engine.state.holders.unextracted


def test_many_affinity_terms_of_pending_pods_do_not_slow_the_decision_on_a_new_pod():
    loop = Loop()
    for number in range(40):
        loop.arrive(*large_pod("anti_affinity", 100, number))
    loop.until_placed("large-10")
    loop.arrive(*newcomer(0))
    census = loop.engine.state.surroundings.census
    loop.decide("new-0")
    before = census.rule_steps
    assert isinstance(loop.decide("new-0"), Placed)
    assert census.rule_steps - before < 30_000


def test_long_device_searches_of_pending_pods_do_not_slow_the_decision_on_a_new_pod():
    loop = Loop()
    for number in range(10):
        loop.arrive(*large_pod("constraints", 32, number))
    loop.arrive(*newcomer(0))
    loop.decide("new-0")
    with mock.patch.object(Search, "_take", autospec=True, side_effect=Search._take) as take:
        assert isinstance(loop.decide("new-0"), Placed)
    assert take.call_count < 3000
