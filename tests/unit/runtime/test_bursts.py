"""While many allocations wait for the API server, the control loop takes fewer turns, and still decides."""

import asyncio
from contextlib import asynccontextmanager

from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.runtime.controllers import Lead, controller, until
from harness.runtime.virtual_time import now

from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import Upsert
from sharing_affinity.runtime.controller import BURST
from sharing_affinity.runtime.writes.writer import Result


class Counting(Engine):
    turns = searches = 0

    def settle(self):
        self.turns += 1
        return super().settle()

    def deallocations(self, now, *, only_urgent=False):
        self.searches += not only_urgent
        return super().deallocations(now, only_urgent=only_urgent)


class SlowWriter:
    def __init__(self):
        self.answers, self.claims = asyncio.Event(), []

    async def write(self, order, *_):
        self.claims.append(order.name)
        await self.answers.wait()
        return Result(order.uid, WriteOutcome.WRITTEN)


@asynccontextmanager
async def writing(pods):
    engine, writer = Counting(Options(fence_settle=0)), SlowWriter()
    for raw in (
        o.device_class(),
        o.node(),
        o.metadata_slice(),
        o.device_slice([o.device("eth0", slots="64")]),
    ):
        engine.observe(Applied(raw), 1.0)
    tested = controller(engine, writer=writer, lead=Lead(leading=True))
    async with in_background(tested.run()):
        await asyncio.sleep(1)
        for number in range(pods):
            await arrive(tested, f"p{number}")
        await until(lambda: len(writer.claims) == pods)
        engine.turns = engine.searches = 0
        yield tested, engine, writer
        await tested.stop(0)


async def arrive(tested, name):
    await tested.deliver(CLAIMS, [Upsert(o.claim(name, "A"))])
    await tested.deliver(PODS, [Upsert(o.pod(name))])


async def hundred_events_a_second(tested, seconds):
    for _ in range(100 * seconds):
        await tested.deliver(PODS, [])
        await asyncio.sleep(0.01)


async def test_control_loop_batches_watch_events_only_during_a_burst_of_writes():
    async with writing(BURST) as (tested, engine, writer):
        await hundred_events_a_second(tested, 6)
        assert engine.turns <= 61
        assert engine.searches == 1

        writer.answers.set()
        await until(lambda: not tested.writes.busy)
        engine.turns = engine.searches = 0
        await hundred_events_a_second(tested, 2)
        assert engine.turns > 180
        assert engine.searches >= 3


async def test_new_pod_is_placed_promptly_during_a_burst_of_writes():
    async with writing(BURST) as (tested, _, writer):
        began = now()
        await arrive(tested, "new")
        await until(lambda: "new" in writer.claims)
        assert now() - began < 0.12  # virtual time


async def test_control_loop_stays_idle_while_status_updates_wait_for_a_claim_write():
    async with writing(1) as (_, engine, _):
        await asyncio.sleep(4)
        assert engine.turns <= 5
