"""Within a namespace, allocations are written by the priority of their pods."""

import asyncio
from dataclasses import replace
from random import Random

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.engine.worlds import nics
from harness.runtime.controllers import Lead, controller, until
from harness.runtime.virtual_time import now

from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.kube.reflector import Upsert
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.writes.slots import Slots
from sharing_affinity.runtime.writes.writer import Writer


async def test_write_for_a_high_priority_pod_overtakes_queued_writes_in_its_namespace():
    begun = []

    class Slow:
        async def request(self, _method, path, **_):
            begun.append(path.rpartition("/")[2])
            await asyncio.sleep(100)
            raise ApiError(404, "NotFound", path)

    engine = Engine(Options(fence_settle=0))
    for raw in (o.device_class(), o.node(), o.metadata_slice(), o.device_slice([o.device(slots="64")])):
        engine.observe(Applied(raw), 1.0)
    for name in (f"p{number:02}" for number in range(30)):
        engine.observe(Applied(o.claim(name, "A")), 1.0)
        engine.observe(Applied(o.pod(name)), 1.0)
    pacer = Pacer(50, 100, clock=now)
    writer = Writer(Slow(), budget=lambda: 60, pacer=pacer, new_id=str, random=Random(1), concurrency=2)
    tested = controller(engine, writer=writer, lead=Lead(leading=True))
    async with in_background(tested.run()):
        await until(lambda: len(tuple(engine.state.assumed)) == 30)
        await tested.deliver(CLAIMS, [Upsert(o.claim("important", "A"))])
        await tested.deliver(PODS, [Upsert(o.pod("important", priority=1))])
        await asyncio.sleep(150)
        await tested.stop(0)
    assert begun == ["p00", "p01", "important", "p02"]


@pytest.mark.parametrize("size", [1, 9000], ids=["many", "large"])
async def test_namespaces_take_turns_at_the_rate_limit(size):
    begun = []

    class Gone:
        async def request(self, _method, path, **_):
            begun.append((path.split("/")[-3], now()))
            raise ApiError(404, "NotFound", path)

    def write(namespace, size):
        world = nics(o.claim("pod", configs=[o.config(o.nic("A", note="x" * size))]), o.pod("pod"))
        return writer.write(replace(world.decide("pod").writes[0], namespace=namespace))

    writer = Writer(Gone(), budget=lambda: 60, pacer=Pacer(1, 1, clock=now), new_id=str, random=Random(1))
    await asyncio.gather(*(write("busy", size) for _ in range(12)), write("other", 1))
    assert [namespace for namespace, _ in begun].index("other") <= 2
    assert round(begun[-1][1] - begun[-2][1]) == (3 if size > 1 else 1)


async def hold(slots, order, name, priority=None):
    async with slots.take(priority, name):
        order.append(name)
        await asyncio.sleep(1)


async def test_queued_allocations_alternate_with_other_requests():
    slots, order = Slots(1), []
    wanted = {"first": 0, "low": -1, "a": 5, "b": 5, "high": 9, "release": None, "eviction": None}
    await asyncio.gather(*(hold(slots, order, *one) for one in wanted.items()))
    assert order == ["first", "high", "release", "a", "eviction", "b", "low"]


@pytest.mark.parametrize("has_slot", [False, True])
async def test_cancelled_request_does_not_leak_a_concurrency_slot(has_slot):
    slots, order = Slots(1), []
    async with slots.take():
        cancelled, other = (asyncio.create_task(hold(slots, order, name, 0)) for name in "ab")
        await asyncio.sleep(1)
        if not has_slot:
            cancelled.cancel()
    cancelled.cancel()
    async with asyncio.timeout(60):
        await other
        await asyncio.gather(*(hold(slots, order, name) for name in "cd"))
    assert order == ["b", "c", "d"]


async def test_withdrawn_write_moves_ahead_in_the_queue():
    slots, order = Slots(1), []
    writes = asyncio.gather(*(hold(slots, order, name, 0) for name in "abcde"))
    await asyncio.sleep(0.5)
    slots.hurry("e")
    await writes
    assert order == ["a", "b", "e", "c", "d"]
