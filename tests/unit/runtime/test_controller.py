"""Every task ends when it is cancelled, also if data arrives at the same moment."""

import asyncio
import threading
from collections.abc import Callable
from random import Random
from typing import Any, cast

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.runtime.controllers import Lead, controller, until
from harness.runtime.virtual_time import spend
from prometheus_client import generate_latest

from sharing_affinity.engine import Applied, Deallocation, Decision, Engine, Options, Placed, PodKey
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.kube.kinds import CLAIMS, FEEDS
from sharing_affinity.kube.reflector import Reflector, Upsert
from sharing_affinity.runtime.reporting.metrics import Metrics


@pytest.mark.parametrize("turns", range(6))
async def test_controller_stops_when_it_is_woken_and_cancelled_at_the_same_time(turns: int) -> None:
    tested = controller()
    async with in_background(tested.run()) as (task,):
        await asyncio.sleep(0.02)
        tested.poke()
        for _ in range(turns):
            await asyncio.sleep(0)
        task.cancel()
        await until(task.cancelled)


@pytest.mark.parametrize("turns", range(6))
async def test_watch_stops_when_a_relist_and_a_cancellation_arrive_at_the_same_time(turns: int) -> None:
    class Refusing:
        async def request(self, *_: object, **__: object) -> object:
            from sharing_affinity.kube.errors import NoAnswerError

            raise NoAnswerError("nobody there", sent=False)

    async def deliver(*_: object) -> None: ...

    feed = Reflector(cast(Any, Refusing()), CLAIMS, deliver, random=Random(1))
    async with in_background(feed.run()) as (task,):
        await asyncio.sleep(0.05)
        async with in_background(feed.relist()):
            for _ in range(turns):
                await asyncio.sleep(0)
            task.cancel()
        await until(task.cancelled)


async def test_shutdown_cancels_and_reports_writes_that_do_not_end_in_time() -> None:
    class Hanging:
        cancelled = False

        async def release(self, _: Deallocation) -> None:
            try:
                await asyncio.sleep(60)
            except asyncio.CancelledError:
                self.cancelled = True
                raise

    writer = Hanging()
    tested = controller(writer=writer)
    tested.writes.deallocate(Deallocation("ns", "claim", "uid", "1", "nobody needs it"))
    await asyncio.sleep(0)

    assert await tested.stop(0.05) is False
    await until(lambda: writer.cancelled)


class Ending(Engine):
    """Comes to an end in the middle of a decision."""

    def __init__(self, end: Callable[[], None]) -> None:
        super().__init__(Options(fence_settle=0))
        self.end = end

    def decide(self, pod: PodKey, now: float, new_uuid: Callable[[], str]) -> Decision:
        decision = super().decide(pod, now, new_uuid)
        if isinstance(decision, Placed):
            self.end()
        return decision


class Writing:
    """A writer that must not be asked."""

    def __init__(self) -> None:
        self.asked = 0

    async def write(self, *_: object) -> object:
        self.asked += 1
        raise AssertionError


@pytest.mark.real_time
@pytest.mark.parametrize("how", ["stop", "lease"])
async def test_decision_is_not_written_when_the_operator_stops_or_loses_the_lease_meanwhile(how: str) -> None:
    """Decisions are made in a thread, and the controller may stop at the same time."""
    lead, writer = Lead(leading=True), Writing()
    decided = threading.Event()

    def end() -> None:
        if how == "stop":
            asyncio.run_coroutine_threadsafe(tested.stop(1), loop).result(60)
        else:
            lead.leading = False
        decided.set()

    loop = asyncio.get_running_loop()
    engine = Ending(end)
    for raw in (
        o.device_class(),
        o.node(),
        o.metadata_slice(),
        o.device_slice(),
        o.claim("p", "A"),
        o.pod("p"),
    ):
        engine.observe(Applied(raw), 1.0)
    tested = controller(engine, writer=writer, lead=lead)
    async with in_background(tested.run()):
        await until(decided.is_set)
        await until(lambda: not tuple(engine.state.assumed))

    assert writer.asked == 0
    assert not tested.writes.busy
    assert not lock_table(engine.state)[0].devices[0].holders


async def test_metrics_report_decision_time_and_watch_age() -> None:
    """Alerts rest on these figures."""

    async def deliver(*_: object) -> None: ...

    feed = Reflector(cast(Any, None), CLAIMS, deliver, random=Random(1))
    measured, silent = Metrics(), Metrics()
    tested = controller(lead=Lead(leading=True), metrics=measured)
    blind = controller(feeds=[feed], metrics=silent)
    async with in_background(tested.run(), blind.run()):
        for raw in (o.device_class(), o.node(), o.claim("p", "A"), o.pod("p")):
            await tested.deliver(next(kind for kind in FEEDS if kind.kind == raw["kind"]), [Upsert(raw)])
        await until(lambda: b"decision_seconds_count 0.0" not in generate_latest(measured.registry))
        await until(
            lambda: b'feed_age_seconds{kind="ResourceClaim"} +Inf' in generate_latest(silent.registry)
        )


async def test_slow_searches_for_unused_allocations_take_only_a_tenth_of_the_time() -> None:
    class Searching(Engine):
        searches = ()

        def deallocations(self, now: float, *, only_urgent: bool = False) -> tuple[Deallocation, ...]:
            if not only_urgent:
                self.searches += (now,)
                spend(0.2)
            return super().deallocations(now, only_urgent=only_urgent)

    engine = Searching(Options())
    tested = controller(engine, lead=Lead(leading=True))
    async with in_background(tested.run()):
        await until(lambda: engine.searches)
        for _ in range(30):
            await tested.deliver(CLAIMS, [])
            await asyncio.sleep(0.1)

    first, second = engine.searches
    assert second - first == pytest.approx(2.0, abs=0.11)
