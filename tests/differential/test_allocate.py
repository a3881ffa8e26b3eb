"""The device search against upstream's structured allocator, on random clusters, node by node.

The version is that of the oracle. Same results, or none on both sides.
The mix is printed and asserted, so that agreement means something.
"""

import itertools
import os
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
from differential.allocate_scenarios import Scenario, fenced, for_go, generate
from harness.upstream import oracle

from sharing_affinity.allocator import NodeError, Search, Selectors
from sharing_affinity.allocator.result import allocation
from sharing_affinity.api import parse_claim, parse_kubernetes_version
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.api.parsing import quantity
from sharing_affinity.engine import Applied, Options
from sharing_affinity.engine.adoption.trial import ANY_POD
from sharing_affinity.engine.placement.candidates.devices import affinity_problem
from sharing_affinity.engine.placement.claims.pod_claims import PodClaims
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady

pytestmark = pytest.mark.differential
JSON = dict[str, Any]

VERSION = parse_kubernetes_version(oracle.MINOR)
MANY = 3000
#: The stage 1.38 is a long one.
SCENARIOS = int(os.environ.get("ALLOCATE_SCENARIOS", MANY if VERSION >= V1_38 else 1000))
FIRST_SEED = int(os.environ.get("ALLOCATE_SEED", "1"))
FEATURES = (
    "All", "admin", "binding conditions", "capacity request", "class config", "class selector", "config",
    "count",
    "counters", "distinctAttribute", "firstAvailable", "holder", "incomplete", "matchAttribute",
    "node selection",
    "policy default", "policy fraction", "policy range", "policy step", "policy values", "request selector",
    "rule", "several slices", "shareable", "taint", "toleration", "list", "skipNodeOperations", "spelling",
    "build metadata",
)  # fmt: skip


class Ours:
    """Our side, with compiled expressions and their results shared between scenarios."""

    def __init__(self) -> None:
        self.extractions = ExtractionQueue()
        self.selectors = Selectors()
        self.backtracked = False

    def solve(self, scenario: Scenario) -> dict[str, list[JSON] | str]:
        """By node: allocations of the claims, or why there are none."""
        state = ClusterState(
            Options(scoring=False, fence_settle=0.0, kubernetes_version=VERSION),
            self.extractions,
            self.selectors,
        )
        for raw in fenced(scenario):
            changes = state.observe(Applied(raw), 0.0)
            assert changes.problem is None, changes.problem
        while self.extractions.run(100):
            pass
        state.settle_extractions()
        decider = Placer(state)
        claims = tuple(parse_claim(raw) for raw in scenario.claims)
        self.backtracked = False
        return {name: self._on_node(state, decider, claims, name) for name in sorted(state.nodes)}

    def _look_up(self, state: ClusterState, decider: Placer, claims: Any) -> None:
        with suppress(NotReady):
            state.device_index.require(decider.reader.signatures(claims))
        while state.device_index.busy:
            state.device_index.work()

    def _extract(self, state: ClusterState, decider: Placer, pod_claims: PodClaims) -> None:
        for pool in state.pools.values():
            for index, claim in enumerate(pod_claims.ours):
                for request in claim.requests:
                    for alternative, _ in request.alternatives():
                        decider.reader.outcome(pod_claims, pool, index, alternative)
        while self.extractions.run(100):
            pass

    def _on_node(self, state: ClusterState, decider: Placer, claims: Any, name: str) -> list[JSON] | str:
        pod_claims = PodClaims(pod=ANY_POD, ours=claims)
        node = state.nodes[name]
        try:
            self._look_up(state, decider, claims)
            self._extract(state, decider, pod_claims)
            search = Search(affinity_problem(state, decider.reader, pod_claims, node, 0.0), state.ledger)
            solution = search.run()
        except NodeError as error:
            return str(error)
        self.backtracked = self.backtracked or search.backtracks > 0
        if solution is None:
            return "nothing found"
        numbers = itertools.count()
        written = []
        for index, claim in enumerate(claims):
            selected = [solution.selected[(index, i)] for i in range(len(claim.requests))]
            written.append(
                allocation(
                    claim,
                    solution.results[index],
                    selected,
                    name,
                    "",
                    lambda: str(uuid.UUID(int=next(numbers))),
                )
            )
        return written


def normal(allocation: JSON) -> JSON:
    """The parts that have to be equal: no share IDs or times, quantities by value, no empty fields."""
    devices = allocation.get("devices") or {}
    results = []
    for raw in devices.get("results") or []:
        result = {k: v for k, v in raw.items() if v not in (None, [], {})}
        if "shareID" in result:
            result["shareID"] = "some"
        if "consumedCapacity" in result:
            result["consumedCapacity"] = {
                n: quantity.parse(v).amount for n, v in result["consumedCapacity"].items()
            }
        results.append(result)
    configs = [{k: v for k, v in c.items() if v not in (None, [])} for c in devices.get("config") or []]
    return {"results": results, "config": configs, "nodeSelector": allocation.get("nodeSelector")}


@pytest.fixture(scope="module")
def go() -> Iterator[Any]:
    with oracle.Oracle("allocate") as running:
        yield running


def test_same_allocations_as_upstream(go: Any) -> None:
    compare(go, SCENARIOS)


@pytest.mark.long
def test_many_allocations_are_the_same_as_upstream(go: Any) -> None:
    compare(go, MANY)


def compare(go: Any, count: int) -> None:
    ours = Ours()
    mix: Counter[str] = Counter()
    seeds = range(FIRST_SEED, FIRST_SEED + count)
    for start in range(0, count, 200):
        batch = seeds[start : start + 200]
        scenarios = [generate(seed, VERSION >= V1_38) for seed in batch]
        answers = go.ask_all([for_go(scenario, VERSION >= V1_38) for scenario in scenarios])
        for seed, scenario, answer in zip(batch, scenarios, answers, strict=True):
            assert "error" not in answer, (seed, answer)
            found = ours.solve(scenario)
            allocated = False
            for theirs in answer["nodes"]:
                assert "panic" not in theirs, (seed, theirs)
                mine = found[theirs["node"]]
                if isinstance(mine, str) and "given up" in mine:
                    mix["given up"] += 1  # our limit of steps; kube-scheduler has a limit of time
                    continue
                expected = [normal(a) for a in theirs["results"]] if theirs["results"] else None
                got = None if isinstance(mine, str) else [normal(a) for a in mine]
                assert got == expected, f"seed {seed}, node {theirs['node']}: {mine} / {theirs}"
                allocated = allocated or expected is not None
            mix["allocated" if allocated else "not allocated"] += 1
            mix["backtracked"] += ours.backtracked
            mix.update(scenario.features)
    report(mix, count)
    if count >= 1000:
        check(mix, count)


def report(mix: Counter[str], count: int) -> None:
    print(f"\n{count} scenarios from seed {FIRST_SEED}, no difference; share of scenarios with:")
    for name, number in sorted(mix.items()):
        print(f"  {name:22} {number / count:6.1%}")


def check(mix: Counter[str], count: int) -> None:
    assert mix["allocated"] >= 0.4 * count
    assert mix["not allocated"] >= 0.2 * count
    assert mix["given up"] <= 0.001 * count
    assert mix["backtracked"] >= 0.15 * count
    for feature in FEATURES:
        assert mix[feature] >= 0.05 * count, feature
