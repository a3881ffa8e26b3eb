"""An operator runs for months: what has left the cluster leaves its memory, without a garbage collection."""

import time
from dataclasses import replace
from functools import cache
from itertools import pairwise, starmap
from operator import lt

import pytest
import structlog
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.closed_loop.history import History
from harness.closed_loop.situations import ONE_DEVICE, WAITER, WEB, start
from harness.closed_loop.watched import WatchedCluster
from harness.closed_loop.workloads import Ask, Want
from harness.control_plane.background import in_background
from harness.engine.rollouts import BY_DEVICE, Rolling, nodes
from harness.runtime import churn
from harness.runtime.loops import Loops

from sharing_affinity.allocator import sieve
from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL
from sharing_affinity.api.sharing.extended_resources import Shape
from sharing_affinity.engine.state import versions
from sharing_affinity.engine.state.devices import device_index, extractor_health
from sharing_affinity.kube import workloads
from sharing_affinity.nodes import census, domains
from sharing_affinity.runtime.reporting.metrics import PlannerLabel

#: They keep former names up to a bound.
CACHES = {
    "Census._selected",
    "Census._selections",
    "CelEvaluator._environment",
    "CelEvaluator._memo",
    "DeviceIndex._entries",
    "DeviceIndex.offers",
    "ExtractorHealth._proven",
    "ExtractorHealth._totals",
    "PoolCache._sets",
    "Recorder._known",
    "Selectors._environment",
    "Selectors._memo",
    "Versions._dead",
}


def density():
    """Repacking frees a device, an important pod evicts, and a gang gets a new node."""
    cluster = WatchedCluster(ONE_DEVICE, "evict")
    cluster.show(o.affinity_driver(shareWithin="Namespace", lockLimits={"default": 8}))
    for zone in "aba":
        cluster.add_node(zone)

    def story(cluster):
        cluster.show({"apiVersion": "v1", "kind": "Namespace", "metadata": o.meta("default")})
        start(cluster, WEB._replace(spare=1), 6)
        start(cluster, WAITER._replace(volume="data"))
        cluster.wait(50)
        start(cluster, Ask("waiter-b", (Want("b", 4),), priority=10, avoids="waiter", gpu=True))
        cluster.wait(30)

    return cluster, story


def growth():
    cluster = WatchedCluster(ONE_DEVICE, "close", 4)
    cluster.add_node("a")

    def story(cluster):
        start(cluster, WEB._replace(spreads=True, controller="StatefulSet"), 2)
        start(cluster, Ask("batch", (Want("g", 2),), gang=2, controller=""), 2)
        start(cluster, WAITER._replace(avoids="web", volume="data"))
        cluster.wait(40)
        cluster.retire(WEB._replace(spreads=True, controller="StatefulSet"))
        cluster.wait(30)

    return cluster, story


def rollout():
    """A rollout stalls. Other pods lack a template, fail in an extractor, or mix the keys of a device."""
    world = Rolling(*nodes("node-1", "node-2"), mode="close")

    def story(world):
        converting = o.device_class("batch", extendedResourceName="batch.test/nic")
        converting["metadata"]["labels"] = {EXTENDED_RESOURCES_LABEL: "convert"}
        entry = {"name": "nic", "resourceClaimTemplateName": Shape("batch", (1,)).name}
        world.show(converting, o.pod("batch", resourceClaims=[entry]))
        world.declare("Deployment", replicas=4, strategy=rolling(1, 0))
        for number in range(4):
            world.replica(f"web-{number}", "a", node=f"node-{1 + number % 2}", annotations=BY_DEVICE)
        world.replica("web-new", "b")
        for _ in range(3):
            world.wait(3)
            world.start(f"waiter-{world.now:.0f}", None, claim={"configs": [o.config(o.nic(subnetID=[]))]})
        world.show(o.allocated(o.claim("waiter", "x"), pool="node-1"), o.pod("waiter", nodeName="node-1"))
        world.wait(4)

    return world, story


@cache
def recorded(story):
    if isinstance(story, int):
        history = History(story)
        world, steps = history.cluster, lambda _: history.play()
    else:
        world, steps = story()
    # Half of it has to hold a compiled extractor beside its results.
    return replace(world.options, memory=44 << 10), churn.record(world, steps)


@pytest.fixture(autouse=True)
def small_caches(monkeypatch):
    """Caches have bounds that would take months to reach."""
    for module, name in (
        (versions, "_TOMBSTONES"),
        (extractor_health, "_SETS"),
        (census, "_SELECTIONS"),
        (domains, "_KEPT"),
        (sieve, "_ROOM"),
    ):
        monkeypatch.setattr(module, name, 2)
    for name in ("_ENTRIES", "_LEAST_ENTRIES"):
        monkeypatch.setattr(device_index, name, 4)
    monkeypatch.setattr(time, "thread_time", float)  # pauses must not depend on the machine
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())


async def live(story, days, monkeypatch, *, leading=True, lasting=False):
    """Returns the operator, and its weight at the end of each day but the first."""
    options, moments = recorded(story)
    loops, weights = Loops(options, leading=leading), []
    monkeypatch.setattr(workloads, "read", churn.reading(loops))
    async with in_background(*loops.all()) as tasks:
        await churn.play(loops, moments, 0, lasting=lasting)
        with churn.garbage() as garbage:
            for day in range(1, days):
                await churn.play(loops, moments, day, lasting=lasting)
                weights.append(churn.weigh([loops, *tasks], CACHES))
    assert not garbage
    assert not any(loops.metric("planner_errors_total", planner=planner) for planner in PlannerLabel)
    series = {owner: [weight[owner] for weight in weights] for owner in weights[-1].keys() - CACHES}
    assert not {owner: one for owner, one in series.items() if all(starmap(lt, pairwise(one)))}
    return loops, weights


@pytest.mark.parametrize(
    ("story", "signs"),
    [
        (density, ["moved_pods_total", "repacked_devices_total"]),
        (growth, ["closings_total"]),
        (rollout, ["lock_conflict_total"]),
    ],
)
async def test_memory_of_a_leader_does_not_grow_over_days_of_churn(story, signs, monkeypatch):
    loops, _ = await live(story, 4, monkeypatch)
    assert all(loops.metric(sign) >= 4 for sign in signs)


async def test_memory_of_a_standby_does_not_grow_over_days_of_churn(monkeypatch):
    await live(growth, 4, monkeypatch, leading=False)


@pytest.mark.long
@pytest.mark.parametrize("story", [density, growth, rollout, 2, 4, 6])
@pytest.mark.parametrize("how", [{}, {"lasting": True}, {"leading": False}], ids=str)
async def test_caches_stop_growing_within_a_month_of_churn(story, how, monkeypatch):
    _, weights = await live(story, 31, monkeypatch, **how)
    for owner in CACHES:
        before, after = (max(weight[owner] for weight in half) for half in (weights[:15], weights[15:]))
        assert after <= 1.2 * before + 100, owner
