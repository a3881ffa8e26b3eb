"""Decisions come first: reports and planners share a part of the time, and metrics show when pods wait."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.runtime.controllers import Lead, controller, until
from harness.runtime.virtual_time import now, spend

from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.engine.reports.inventory import inventory
from sharing_affinity.engine.reports.waiting import count_pending
from sharing_affinity.kube.kinds import CLAIMS, NODES
from sharing_affinity.kube.reflector import ListBegun, Upsert
from sharing_affinity.process.spare_time import BEHIND_SHARE, SHARE, SpareTime
from sharing_affinity.runtime.reporting.metrics import Metrics

STEP = 0.02


class Slow(Engine):
    """Each decision takes a step. No two pods are equal, and none fits."""

    def __init__(self, pods, planning=0.0):
        super().__init__(Options(fence_settle=0))
        self.planning, self.planned = planning, 0.0
        for raw in (o.device_class(), o.node(), o.metadata_slice(), o.device_slice()):
            self.observe(Applied(raw), 1.0)
        for number in range(pods):
            wanted = [o.request(slots=str(100 + number))]
            self.observe(Applied(o.claim(f"p{number}", "A", requests=wanted)), 1.0)
            self.observe(Applied(o.pod(f"p{number}")), 1.0)

    def decide(self, *arguments):
        spend(STEP)
        return super().decide(*arguments)

    def plan(self, *_, **__):
        spend(self.planning)
        self.planned += self.planning


@asynccontextmanager
async def reporting(engine, tasks):
    """Yield the seconds of all steps of so many reports that never end."""
    tested, steps = controller(engine, lead=Lead(leading=True)), []

    async def report():
        while True:
            await tested.ask_later(lambda _: steps.append(STEP) or spend(STEP))

    async with in_background(tested.run(), *(report() for _ in range(tasks))):
        yield steps


@pytest.mark.parametrize("tasks", [1, 8])
@pytest.mark.parametrize(("pods", "share"), [(0, SHARE), (400, BEHIND_SHARE)])
async def test_reports_and_planners_together_stay_within_one_time_budget(tasks, pods, share):
    engine = Slow(pods, planning=STEP)
    async with reporting(engine, tasks) as steps:
        await asyncio.sleep(5)
    assert bool(tuple(engine.state.pending.unanswered())) == bool(pods)
    assert min(sum(steps), engine.planned) > 0
    assert 0.8 * share < (sum(steps) + engine.planned) / 5 < 1.2 * share


async def test_deferred_engine_query_sees_earlier_changes_but_not_a_later_relist():
    tested = controller()
    async with in_background(tested.run()):
        await tested.ask_later(lambda _: spend(10))
        await tested.deliver(CLAIMS, [Upsert(o.claim("earlier"))])
        asked = asyncio.create_task(tested.ask_later(lambda engine: inventory(engine.state).claims))
        await asyncio.sleep(1)
        await tested.deliver(NODES, [Upsert(o.node())])
        await tested.ask(lambda engine: count_pending(engine.state))
        assert not asked.done()
        await tested.deliver(CLAIMS, [ListBegun(), Upsert(o.claim("listed"))])
        assert [claim.meta.name for claim in await asked] == ["earlier"]


@pytest.mark.parametrize(("behind", "share"), [(False, SHARE), (True, BEHIND_SHARE)])
async def test_background_thread_pauses_to_stay_within_the_spare_time_budget(behind, share):
    spare_time, began, rests = SpareTime(now), now(), []
    spare_time.behind = behind
    take_break = spare_time.breaks(lambda seconds: rests.append(spare_time.rest()) or spend(seconds))
    for _ in range(100):
        spend(STEP)
        rested = take_break()
    assert now() - began == pytest.approx(100 * STEP / share, rel=0.01)
    assert rested == pytest.approx(sum(rests), rel=0.01)


@pytest.mark.parametrize(("wanted_for", "rested"), [(0, 0), (2.5, 3), (1000, 90)])
async def test_long_pause_of_a_background_thread_ends_when_its_work_is_no_longer_needed(wanted_for, rested):
    spare_time, end = SpareTime(now), now() + 10 + wanted_for
    spare_time.behind = True
    take_break = spare_time.breaks(spend, lambda: now() < end - STEP)
    spend(10)
    assert take_break() == pytest.approx(rested, abs=STEP)


def metric(metrics, name):
    return metrics.registry.get_sample_value(f"sharing_affinity_{name}_seconds")


@pytest.mark.parametrize("leading", [True, False])
async def test_the_age_of_the_oldest_undecided_pod_grows_until_all_have_an_answer(leading):
    engine, metrics = Slow(300), Metrics()
    async with in_background(controller(engine, lead=Lead(leading=leading), metrics=metrics).run()):
        await asyncio.sleep(4)
        assert metric(metrics, "oldest_undecided_pod") == pytest.approx(4 * leading, abs=0.1)
        await until(lambda: not (leading and tuple(engine.state.pending.unanswered())))
        await asyncio.sleep(2.5)
        assert count_pending(engine.state) == 300
        assert metric(metrics, "oldest_undecided_pod") == 0


async def test_longest_turn_metric_shows_a_slow_loop_iteration_while_it_runs_and_for_a_minute():
    metrics = Metrics()
    tested = controller(metrics=metrics)
    async with in_background(tested.run()):
        assert await tested.ask(lambda _: spend(3) or metric(metrics, "longest_turn")) == pytest.approx(3)
        await asyncio.sleep(59)
        assert metric(metrics, "longest_turn") == pytest.approx(3)
        await asyncio.sleep(63)
        assert metric(metrics, "longest_turn") == 0
