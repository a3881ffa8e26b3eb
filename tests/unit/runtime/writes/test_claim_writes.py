"""What happens to pods and claims while an allocation is being written."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest
from harness.builders import objects as o
from harness.builders.stored_settings import keeping, use
from harness.control_plane.background import in_background
from harness.engine.capacity import samples
from harness.engine.worlds import World
from harness.runtime.controllers import Lead, controller, until

from sharing_affinity.engine import Applied, ClaimWrite, Decision, Engine, Options, PodKey
from sharing_affinity.kube.kinds import FEEDS, PODS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import Removal, Upsert
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.writes.writer import Result


class Writer:
    """A writer whose outcomes the test decides."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self._answers: dict[str, asyncio.Future[WriteOutcome]] = {}
        self.wanted: Callable[[], bool] = lambda: True

    async def write(self, order: ClaimWrite, wanted: Callable[[], bool], priority: int = 0) -> Result:
        answer = self._answers[order.name] = asyncio.get_running_loop().create_future()
        self.asked.append(order.name)
        self.wanted = wanted
        return Result(order.uid, await answer, resource_version=order.resource_version)

    def hurry(self, uid):
        self.hurried = uid

    async def refute(self, *_: object) -> bool:
        return True

    def end(self, name: str, outcome: WriteOutcome) -> None:
        self._answers[name].set_result(outcome)


@asynccontextmanager
async def running(writer: Writer, engine: Engine) -> AsyncIterator[Controller]:
    tested = controller(engine, writer=writer, lead=Lead(leading=True))
    for raw in (o.device_class(), o.node(), o.metadata_slice(), o.device_slice()):
        engine.observe(Applied(raw), tested.now())
    async with in_background(tested.run()):
        yield tested


async def observe(tested: Controller, *raws: dict[str, Any]) -> None:
    for raw in raws:
        await tested.deliver(next(kind for kind in FEEDS if kind.kind == raw["kind"]), [Upsert(raw)])


async def test_recreated_pod_is_placed_while_the_claim_of_its_predecessor_is_being_written() -> None:
    """A pod of a StatefulSet is deleted and created again while the claim of the first is being written."""
    writer = Writer()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("first", "A"), o.pod("web-0", ["first"], uid="one"))
        await until(lambda: writer.asked == ["first"])
        await tested.deliver(PODS, [Removal("Pod", "default", "web-0", "one")])
        await observe(tested, o.claim("second", "A"), o.pod("web-0", ["second"], uid="two"))
        await until(lambda: writer.asked == ["first", "second"])
        writer.end("first", WriteOutcome.WRITTEN)


async def test_a_pod_is_tried_again_if_its_write_fails() -> None:
    writer = Writer()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("claim", "A"), o.pod("pod", ["claim"]))
        await until(lambda: writer.asked == ["claim"])
        writer.end("claim", WriteOutcome.CONFLICT)

        await until(lambda: writer.asked == ["claim", "claim"])


async def test_warm_and_cold_device_starts_are_counted_once_when_a_write_is_retried():
    writer, metrics = Writer(), Metrics()
    world = World(*keeping("node-a"))
    use(world, "node-a/eth1", "A")
    world.show(o.claim("warm", "A"), o.claim("cold", "B"), o.claim("joins", "A"))
    world.show(o.pod("pod", ["warm", "cold", "joins"]))
    tested = controller(world.engine, writer=writer, lead=Lead(leading=True), metrics=metrics)
    async with in_background(tested.run()):
        await until(lambda: len(writer.asked) == 3)
        for name in writer.asked:
            writer.end(name, WriteOutcome.CONFLICT if name == "cold" else WriteOutcome.WRITTEN)
        await until(lambda: writer.asked[3:] == ["cold"])
        assert samples(metrics, "device_starts_total") == {("warm",): 1, ("cold",): 0}
        writer.end("cold", WriteOutcome.WRITTEN)
        await until(lambda: not tested.writes.busy)
    assert samples(metrics, "device_starts_total") == {("warm",): 1, ("cold",): 1}


async def test_a_pod_deleted_during_a_failed_write_is_forgotten() -> None:
    writer = Writer()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("first", "A"), o.pod("job", ["first"], uid="one"))
        await until(lambda: writer.asked == ["first"])
        await tested.deliver(PODS, [Removal("Pod", "default", "job", "one")])
        writer.end("first", WriteOutcome.CONFLICT)
        await until(lambda: not tested.writes.busy)

        assert await tested.ask(
            lambda engine: (
                engine.state.pending.in_order(),
                engine.state.pending.reasons(),
                tuple(engine.state.assumed),
            )
        ) == (
            (),
            {},
            (),
        )


async def test_pending_write_is_withdrawn_when_its_devices_return_to_kube_scheduler() -> None:
    """It may wait for many others, and kube-scheduler allocates the devices meanwhile."""
    writer = Writer()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("claim", "A"), o.pod("pod", ["claim"]))
        await until(lambda: writer.asked == ["claim"])
        assert writer.wanted()
        await observe(tested, o.device_slice([{"name": "eth1"}, {"name": "eth2"}]))
        await until(lambda: not writer.wanted())
        writer.end("claim", WriteOutcome.RETRY)
        await until(lambda: not tested.writes.busy)

        assert (writer.asked, writer.hurried) == (["claim"], "uid-default-claim")


class Meanwhile(Engine):
    """Something happens while a certain pod is being decided on."""

    def __init__(self) -> None:
        super().__init__(Options(fence_settle=0))
        self.pod: PodKey | None = None
        self.happens: Callable[[], None] = lambda: None

    def decide(self, pod: PodKey, now: float, new_uuid: Callable[[], str]) -> Decision:
        decision = super().decide(pod, now, new_uuid)
        if pod == self.pod:
            self.pod = None
            self.happens()
        return decision


@pytest.mark.real_time
async def test_write_is_dropped_when_the_allocation_that_it_depends_on_fails() -> None:
    """Two pods share a claim. The second decision relies on a write that has failed, which the engine does
    not know yet. The other claim of the second pod must not be written, because the shared claim may go to
    another node."""
    writer, engine, loop = Writer(), Meanwhile(), asyncio.get_running_loop()
    async with running(writer, engine) as tested:

        async def fail() -> None:
            writer.end("shared", WriteOutcome.CONFLICT)
            await until(tested.writes._written["uid-default-shared"].done)

        await observe(tested, o.claim("shared", "A"), o.pod("one", ["shared"]))
        await until(lambda: writer.asked == ["shared"])
        engine.pod = ("default", "two")
        engine.happens = lambda: asyncio.run_coroutine_threadsafe(fail(), loop).result()
        await observe(tested, o.claim("own", "A"), o.pod("two", ["shared", "own"]))

        await until(lambda: len(writer.asked) > 1)
        assert writer.asked[1] == "shared"


async def test_late_result_of_an_old_write_does_not_affect_a_newer_write_of_the_same_claim() -> None:
    """A pod has two claims, and is deleted while the second is being written. The first is freed, and written
    for another pod."""
    writer = Writer()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("one", "A"), o.claim("two", "A"), o.pod("first", ["one", "two"]))
        await until(lambda: sorted(writer.asked) == ["one", "two"])
        writer.end("one", WriteOutcome.WRITTEN)
        await observe(tested, o.allocated(o.claim("one", "A"), "eth1"))
        await tested.deliver(PODS, [Removal("Pod", "default", "first", "uid-default-first")])
        await observe(tested, o.claim("one", "A"), o.pod("second", ["one"]))
        await until(lambda: writer.asked.count("one") == 2)
        writer.end("two", WriteOutcome.CONFLICT)
        await until(lambda: "uid-default-two" not in tested.writes._written)

        assert await tested.ask(lambda engine: tuple(engine.state.assumed)) == ("uid-default-one",)


async def test_unexpected_exception_in_a_write_makes_its_outcome_unknown() -> None:
    class Broken(Writer):
        async def write(self, order: ClaimWrite, wanted: Callable[[], bool], priority: int = 0) -> Result:
            self.asked.append(order.name)
            raise RuntimeError("a defect")

    writer = Broken()
    async with running(writer, Engine(Options(fence_settle=0))) as tested:
        await observe(tested, o.claim("claim", "A"), o.pod("pod", ["claim"]))
        await until(lambda: writer.asked and not tested.writes.busy)

        assert list((await tested.ask(lambda engine: engine.state.unsettled())).values()) == [
            ("default", "claim")
        ]
