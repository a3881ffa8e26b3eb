"""The extraction contract, its stage before decisions, and its limits."""

import itertools
import json
from collections.abc import Iterable

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics
from hypothesis import given
from hypothesis import strategies as st

from kubernetes_cel.memory import Memory
from sharing_affinity.affinity import locks
from sharing_affinity.affinity.extraction import (
    NO_CONFIG,
    CelEvaluator,
    ClaimError,
    Evaluation,
    Extracted,
    Extraction,
    SliceError,
    Unsatisfied,
    extract,
    in_scope_configs,
)
from sharing_affinity.affinity.locks import Hold, Occupancy, derive
from sharing_affinity.api import DeviceConfig, Extractor, names
from sharing_affinity.engine import Applied, Placed, Reason, Unplaced
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue


def config(parameters: object, *requests: str, source: str = "FromClaim", driver: str = "d") -> DeviceConfig:
    return DeviceConfig(source, requests, driver, json.dumps(parameters))


class Table:
    """An evaluator that looks answers up: expression ``x`` yields the config's field ``x``."""

    def __init__(self, cost: int = 1) -> None:
        self.cost = cost
        self.asked = 0

    def evaluate(self, extractor: Extractor, config: DeviceConfig) -> Evaluation:
        self.asked += 1
        value = config.parameters.get(extractor.expression, "") if config != NO_CONFIG else ""
        if not isinstance(value, str):
            return Evaluation(None, "non-string", "no string", self.cost)
        return Evaluation(value, cost=self.cost)


def keys(*extractors: str, configs: list[DeviceConfig]) -> Extraction:
    return extract([Extractor(e, e) for e in extractors], configs, Table())


def test_only_configs_of_the_same_driver_and_request_are_in_scope() -> None:
    configs = [
        config({}),
        config({}, "nic"),
        config({}, "nic/a", "other"),
        config({}, "nic/b"),
        config({}, "ni"),
        config({}, driver="e"),
    ]
    assert in_scope_configs(configs, "d", "nic/a") == tuple(configs[:3])
    assert in_scope_configs(configs, "d", "nic") == tuple(configs[:2])
    assert in_scope_configs(configs, "e", "nic") == (configs[5],)


def test_values_are_merged_over_configs_and_extractors() -> None:
    found = keys("x", "y", configs=[config({"x": "1"}), config({"y": "2", "x": ""}), config({"x": "1"})])
    assert found == Extracted((("x", "1"), ("y", "2")))


def test_extraction_reports_errors_before_conflicts_and_conflicts_before_missing_keys() -> None:
    assert keys("x", "y", "z", configs=[config({"x": "1"})]) == Unsatisfied(("y", "z"))
    torn = [config({"x": "1"}), config({"x": "2"})]
    assert keys("x", "y", configs=torn) == ClaimError("x", ("1", "2"))
    assert isinstance(keys("x", "y", configs=[*torn, config({"y": 7})]), SliceError)
    assert keys("x", configs=[]) == Unsatisfied(("x",))


def test_claim_values_win_even_if_class_values_conflict() -> None:
    classes = [config({"x": v}, source="FromClass") for v in "ab"]
    assert keys("x", configs=classes) == ClaimError("x", ("a", "b"))
    assert keys("x", configs=[*classes, config({"x": "c"})]) == Extracted((("x", "c"),))


PARAMETERS = st.dictionaries(st.sampled_from("xyz"), st.sampled_from(["", "1", "2", 7]), max_size=3)
CONFIGS = st.lists(
    st.builds(config, PARAMETERS, source=st.sampled_from(["FromClaim", "FromClass"])), max_size=4
)


@given(CONFIGS)
def test_extraction_does_not_depend_on_the_order_of_extractors_and_configs(
    configs: list[DeviceConfig],
) -> None:
    extractors = [Extractor(e, e) for e in "xyz"]
    outcomes = {
        extract(some, many, Table())
        for some in itertools.permutations(extractors)
        for many in itertools.islice(itertools.permutations(configs), 6)
    }
    assert len(outcomes) == 1


def test_all_evaluations_of_a_request_share_one_cost_budget() -> None:
    """Over extractors and configs together."""
    extractors, half = [Extractor("x", "x"), Extractor("y", "x")], names.POOL_COST_BUDGET // 2
    one, two = [config({"x": "1"})], [config({"x": "1"}), config({"x": "1"}, "r")]
    assert isinstance(extract(extractors, one, Table(half)), Extracted)
    for over in (extract(extractors, one, Table(half + 1)), extract(extractors, two, Table(half))):
        assert isinstance(over, SliceError)
        assert over.kind == "cost"


def test_results_and_errors_of_extractors_are_cached() -> None:
    evaluator = CelEvaluator()
    for expression, parameters in (("object.x", {"x": "1"}), ("object.x", {}), ("1 +", {})):
        extractor = Extractor("x", expression)
        first = evaluator.evaluate(extractor, config(parameters))
        assert evaluator.known(extractor, config(parameters)) is first
        assert evaluator.evaluate(extractor, config(parameters)) is first


def test_results_over_the_cost_limit_stay_cached_longest() -> None:
    evaluator = CelEvaluator(Memory(64 << 10))
    costly = Extractor("x", 'object.big.all(n, object.big.all(x, x > 0)) ? "x" : ""')
    cheap = Extractor("x", "object.x")
    big = config({"big": [1] * 1000})
    assert evaluator.evaluate(costly, big).error_kind == "cost"
    for index in range(100):
        evaluator.evaluate(cheap, config({"x": str(index)}))
    assert evaluator.known(costly, big) is not None
    assert evaluator.known(cheap, config({"x": "0"})) is None


@pytest.mark.parametrize("kind", ["parse", "type", "length", "runtime", "non-string"])
def test_a_failing_extractor_reports_the_kind_of_its_error(kind: str) -> None:
    expression = {
        "parse": "object.",
        "type": "nobody",
        "length": "'" + "x" * names.MAX_EXPRESSION_LENGTH + "'",
        "runtime": "object.absent",
        "non-string": "object.number",
    }[kind]
    assert CelEvaluator().evaluate(Extractor("x", expression), config({"number": 1})).error_kind == kind


def test_a_decision_queues_extractor_evaluations_instead_of_running_them() -> None:
    """Missing results are queued, and the decision says so: selectors first, then extractors."""
    w = nics()
    w.engine.observe(Applied(o.claim("pod", "A")), w.now)
    w.engine.observe(Applied(o.pod("pod")), w.now)
    before = w.engine.state.extractions.evaluations
    for _ in ("selectors", "extractors"):
        decision = w.engine.decide(("default", "pod"), w.now, w.new_uuid)
        assert isinstance(decision, Unplaced)
        assert decision.reason is Reason.EXTRACTION_PENDING
        assert w.engine.state.extractions.evaluations == before
        assert w.engine.extract(0) == 1
        assert w.engine.extract(10) == 0
    assert isinstance(w.engine.decide(("default", "pod"), w.now, w.new_uuid), Placed)
    assert w.engine.state.extractions.evaluations == before + 1


def test_a_decision_can_finish_an_index_update_that_is_still_queued() -> None:
    """All selectors are evaluated, but the pool is not updated yet. The decision does that, and the queue
    continues."""
    w = nics(devices=[o.device("eth1")])
    w.engine.observe(Applied(o.claim("pod", "A")), w.now)
    w.engine.observe(Applied(o.pod("pod")), w.now)
    decisions = []
    for _ in range(6):
        decisions.append(w.engine.decide(("default", "pod"), w.now, w.new_uuid))
        w.engine.extract(1)
    assert isinstance(decisions[-1], Placed)
    assert w.engine.extract(10) == 0


def test_equal_claims_cost_one_evaluation() -> None:
    w = nics()
    for index in range(5):
        w.place(f"pod{index}", "A")
    assert w.engine.state.extractions.evaluations == 1


def test_lock_is_unknown_until_the_keys_are_extracted() -> None:
    w = nics()
    w.engine.observe(Applied(o.allocated(o.claim("held", "A"), "eth1")), w.now)
    assert w.locks() == {"eth1": "Unreconstructable"}
    assert w.engine.extract(10) == 0
    assert w.locks() == {"eth1": "subnet=A"}
    assert (o.DRIVER, "node-a") in w.engine.settle().pools


def test_deriving_many_holders_of_a_device_takes_linear_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """A start with ten thousand claims settles them all at once; adding up a device for each of its holders
    would take longer than reading them."""
    w = nics()
    for index in range(50):
        w.engine.observe(Applied(o.allocated(o.claim(f"held{index}", "A"), "eth1")), w.now)
    added_up = itertools.count()

    def counted(holds: Iterable[Hold], driver: str) -> Occupancy:
        next(added_up)
        return derive(holds, driver)

    monkeypatch.setattr(locks, "derive", counted)
    assert w.engine.extract(10) == 0
    assert (o.DRIVER, "node-a") in w.engine.settle().pools
    assert next(added_up) <= 1


def test_drivers_with_the_same_extractor_keep_separate_results() -> None:
    """The configs in scope depend on the driver, so equal extractors of two drivers have separate results."""
    other = "other.example.com"
    w = World(
        o.node(),
        o.device_class("any", selectors=[]),
        o.metadata_slice(),
        o.device_slice(),
        o.metadata_slice(name="m2", pool="p2", driver=other),
        o.device_slice([o.device("x1", None)], name="s2", pool="p2", driver=other, nodeName="node-a"),
    )
    configs = [o.config(o.nic("A"), driver=other)]
    assert w.place("pod", requests=[o.request(device_class="any")], configs=configs) == ["x1"]


def test_a_cached_extraction_is_reused_for_an_equal_config_of_another_request() -> None:
    extractions = ExtractionQueue()
    extractor = (Extractor("x", "object.x"),)
    awaited = extractions.outcome(extractor, [config({"x": "1"}, "r")])
    assert extractions.run(5) == [awaited]
    assert extractions.outcome(extractor, [config({"x": "1"}, "other")]) == Extracted((("x", "1"),))
