"""A new leader allocates at once. What earlier leaders may still write is settled beside that."""

import asyncio
import time

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.runtime.controllers import Lead, controller, until
from structlog.testing import capture_logs

from sharing_affinity.api import Record, RecordedResult
from sharing_affinity.api.stored.record import encode
from sharing_affinity.engine import Applied, ClaimWrite, Engine, Options
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import FeedStatus, Upsert
from sharing_affinity.runtime.writes import lost_writes
from sharing_affinity.runtime.writes.writer import Result


def record(device: str) -> str:
    """What the previous leader wrote before it ended."""
    result = RecordedResult("nic", o.DRIVER, "node-a", device, "share", (("subnet", "A"),))
    return encode(Record("lost", "2026-01-01T00:00:00Z", (result,)))


class Feed:
    """Has listed everything."""

    kind = CLAIMS
    synced = fresh = True
    status = FeedStatus(synced=True)

    def age(self) -> float:
        return 0.0

    async def relist(self) -> None: ...


class Writer:
    """Somebody's policy is against any change of one claim, at first."""

    def __init__(self) -> None:
        self.refusing = True
        self.written: dict[str, str] = {}

    async def refute(self, namespace: str, name: str, uid: str) -> bool:
        if self.refusing:
            raise ApiError(403, "Forbidden", f"policy labels denies the request for {name}")
        return True

    async def write(self, order: ClaimWrite, wanted: object, priority: int = 0) -> Result:
        self.written[order.name] = order.allocation["devices"]["results"][0]["device"]
        return Result(order.uid, WriteOutcome.WRITTEN)


async def test_late_result_for_a_lost_write_does_not_free_the_device_of_a_newer_write() -> None:
    """The watch can be faster than the answer. The device of the new write is not free then."""

    class Slow(Writer):
        async def refute(self, namespace: str, name: str, uid: str) -> bool:
            await tested.deliver(CLAIMS, [Upsert(o.claim(name, "A"))])
            await until(lambda: name in self.written)
            return True

        async def write(self, order: ClaimWrite, wanted: object, priority: int = 0) -> Result:
            await super().write(order, wanted)
            return await asyncio.get_running_loop().create_future()

    engine, writer = Engine(Options(fence_settle=0)), Slow()
    lost = o.claim("lost", "A", annotations={"sharingaffinity.dev/allocation": record("eth1")})
    for raw in (o.device_class(), o.node(), o.metadata_slice(), o.device_slice(), lost, o.pod("lost")):
        engine.observe(Applied(raw), time.time())
    tested = controller(engine, feeds=[Feed()], writer=writer, lead=Lead(leading=True, term=1))
    async with in_background(tested.run(), tested.lost_writes.run()):
        await until(lambda: writer.written and not tested.lost_writes._tasks)
        assumed = await tested.ask(lambda engine: tuple(engine.state.assumed))

    assert assumed == ("uid-default-lost",)


async def test_records_of_deallocated_claims_are_removed_at_most_four_at_a_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """New allocations in the namespace wait for them."""

    class Slow(Writer):
        asked, ended = 0, asyncio.Event()

        async def refute(self, namespace: str, name: str, uid: str) -> bool:
            self.asked += 1
            return await self.ended.wait()

    monkeypatch.setattr(lost_writes, "OLD", 0.0)
    engine, writer = Engine(Options(fence_settle=0)), Slow()
    for number in range(20):
        annotations = {"sharingaffinity.dev/allocation": record("eth1")}
        before = o.claim(f"old-{number}", "A", annotations=annotations)
        for raw in (o.allocated(before, "eth1"), o.claim(f"old-{number}", "A", annotations=annotations)):
            engine.observe(Applied(raw), time.time())
    assert len(engine.state.old_records()) == 20
    tested = controller(engine, feeds=[Feed()], writer=writer, lead=Lead(leading=True, term=1))
    async with in_background(tested.run(), tested.lost_writes.run()):
        await until(lambda: writer.asked)
        await asyncio.sleep(1.5)
        at_once = writer.asked
        writer.ended.set()
        await until(lambda: writer.asked >= 20)

    assert at_once == 4


async def test_record_annotation_that_cannot_be_removed_blocks_only_its_own_claim() -> None:
    """The record names eth1, so that is not for pods with other values."""
    writer, engine = Writer(), Engine(Options(fence_settle=0))
    stuck = o.claim("stuck", "A", annotations={"sharingaffinity.dev/allocation": record("eth1")})
    for raw in (
        o.device_class(),
        o.node(),
        o.metadata_slice(),
        o.device_slice(),
        stuck,
        o.pod("stuck"),
        o.claim("other", "B"),
        o.pod("other"),
    ):
        engine.observe(Applied(raw), time.time())
    tested = controller(engine, feeds=[Feed()], writer=writer, lead=Lead(leading=True, term=1))
    with capture_logs() as logs:
        async with in_background(tested.run(), tested.lost_writes.run()):
            await until(lambda: "other" in writer.written)
            await until(lambda: any(entry["log_level"] == "warning" for entry in logs))
            assert writer.written == {"other": "eth2"}
            writer.refusing = False
            await until(lambda: not tested.lost_writes._tasks)
            await tested.deliver(CLAIMS, [Upsert(o.claim("stuck", "A"))])
            await until(lambda: "stuck" in writer.written)

    told = [entry for entry in logs if entry["log_level"] == "warning"]
    assert [(entry["claim"], entry["problem"]) for entry in told] == [
        ("default/stuck", "403 Forbidden: policy labels denies the request for stuck")
    ]
