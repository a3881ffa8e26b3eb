"""The control loop is never blocked for long: by a relist or an audit of ten thousand claims, an extractor at
the cost limit, new selectors on a large cluster, a taint rule for all its pools, or an endless search.

The tests count the function calls in one turn of the loop, so that a slow machine does not fail them.
"""

import asyncio
import datetime
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any, cast

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.engine import memory
from harness.plugins import sizes
from harness.runtime.controllers import until

from sharing_affinity.engine import Engine, Options, Reason
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.kube.kinds import CLAIMS, FEEDS
from sharing_affinity.kube.reflector import Known, ListBegun, ListEnded, Upsert, _slices
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime import audit
from sharing_affinity.runtime.controller import BACKLOG, Controller
from sharing_affinity.runtime.reporting.conditions import PodConditions
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.views import Views

pytestmark = pytest.mark.real_time

NODES = 50
#: Function calls in one turn of the event loop. A page of 500 claims takes 10,000.
BOUND = 30_000
#: asyncio calls this function once for each turn.
TURN = asyncio.BaseEventLoop._run_once.__code__

Json = dict[str, Any]


class Leader:
    """Always leads, and has taken over."""

    leading = True
    term = 0
    since = 0.0


class Holds:
    """The most calls in one turn of the event loop."""

    def __init__(self) -> None:
        self.longest = 0
        self._calls = 0

    def count(self, frame, event, argument) -> None:
        if event in ("call", "c_call"):
            self._calls += 1
            self.longest = max(self.longest, self._calls)
            if event == "call" and frame.f_code is TURN:
                self._calls = 0


@contextmanager
def watched(what: str) -> Iterator[Holds]:
    holds, before = Holds(), sys.getprofile()
    sys.setprofile(holds.count)
    try:
        yield holds
    finally:
        sys.setprofile(before)
    print(f"{what}: held for {holds.longest} calls")


@pytest.fixture
async def controller() -> AsyncIterator[Controller]:
    nothing = cast(Any, None)
    pacer = Pacer(1, 1)

    def wall() -> datetime.datetime:
        return datetime.datetime.now(datetime.UTC)

    made = Controller(
        Engine(Options(fence_settle=0)),
        writer=nothing,
        lead=Leader(),
        recorder=Recorder(
            nothing, pacer=pacer, identity="x", namespace="x", clock=time.monotonic, wall=wall, new_id=str
        ),
        conditions=PodConditions(
            nothing, pacer=pacer, clock=time.monotonic, wall=wall, leading=lambda: False
        ),
        views=Views(nothing, pacer=pacer, wall=wall, leading=lambda: False),
        metrics=Metrics(),
    )
    async with in_background(made.run()):
        yield made


async def observe(controller: Controller, *raws: Json) -> None:
    for raw in raws:
        kind = next(kind for kind in FEEDS if kind.kind == raw["kind"])
        known = Known(kind)
        known.begin()
        await controller.deliver(kind, known.page([raw]))


async def publish(controller: Controller, nodes: int = NODES) -> None:
    await observe(controller, o.device_class())
    for number in range(nodes):
        name = f"node-{number:02}"
        devices = [o.device(f"eth{index}", slots="64") for index in range(8)]
        await observe(
            controller, o.node(name), o.metadata_slice(pool=name), o.device_slice(devices, pool=name)
        )


def held(number: int) -> Json:
    """An allocated and reserved claim."""
    pool, device = f"node-{number % NODES:02}", f"eth{number // NODES % 8}"
    raw = o.allocated(o.claim(f"c{number}", device), device, pool=pool)
    raw["status"]["reservedFor"] = [{"resource": "pods", "name": f"p{number}", "uid": f"p{number}"}]
    raw["metadata"]["resourceVersion"] = str(1000 + number)
    return raw


async def relist(controller: Controller, known: Known, claims: list[Json], version: str = "100000") -> None:
    """As the reflector delivers it: pages of 500, a hundred changes at a time."""
    known.begin()
    await controller.deliver(CLAIMS, [ListBegun()])
    for start in range(0, len(claims), 500):
        for changes in _slices(known.page(claims[start : start + 500])):
            await controller.deliver(CLAIMS, changes)
            await asyncio.sleep(0)
    await controller.deliver(CLAIMS, [*known.end(version), ListEnded()])
    await controller.ask(lambda engine: None)


async def shown(controller: Controller) -> None:
    """Wait until the views of all changed pools are made."""
    await until(lambda: not controller.reporting._pools)


@pytest.mark.parametrize("count", [2000, sizes.long(10_000)])
async def test_relist_and_audit_of_many_claims_do_not_block_the_event_loop(
    controller: Controller, count: int
) -> None:
    await publish(controller)
    claims = [held(number) for number in range(count)]
    known = Known(CLAIMS)
    with watched("first list") as first:
        await relist(controller, known, claims)
        await shown(controller)
    with watched("relist, half of it new") as again:
        for raw in claims[::2]:
            raw["metadata"]["resourceVersion"] = str(int(raw["metadata"]["resourceVersion"]) + 100_000)
        await relist(controller, known, claims, "200000")
        await shown(controller)
    with watched("relist, half of it gone") as gone:
        await relist(controller, known, claims[::2], "200000")
        await shown(controller)
    with watched("audit") as audited:
        differences = await audit.compare(controller, claims[::2], "200000")
        controller.tell(await controller.ask(memory.misplaced))

    before = await controller.ask(memory.fingerprint)
    with watched("rebuild") as rebuilt:
        await controller.repair()
    assert await controller.ask(memory.fingerprint) == before

    assert differences == ()
    table = await controller.ask(lambda engine: lock_table(engine.state))
    assert sum(len(d.holders) for locks in table for d in locks.devices) == count / 2
    for holds in (first, again, audited, rebuilt):
        assert holds.longest < BOUND
    # The end of a list reports all deleted claims in one turn, with about 20 calls for each.
    assert gone.longest < BOUND + 25 * count / 2


async def test_delivery_of_a_large_list_blocks_while_the_engine_is_behind(controller: Controller) -> None:
    await publish(controller)
    for first in range(0, 3000, 100):
        await controller.deliver(CLAIMS, [Upsert(held(number)) for number in range(first, first + 100)])
    assert len(controller._engine.state.claims) >= 3000 - BACKLOG


async def test_incremental_audit_finds_the_same_differences_as_a_single_pass(controller: Controller) -> None:
    await publish(controller)
    claims = [held(number) for number in range(500)]
    known = Known(CLAIMS)
    await relist(controller, known, claims)
    # One claim that memory never saw, and one that the list does not have.
    listed = [*claims[1:], held(600)]
    differences = await audit.compare(controller, listed, "100000")

    assert len(differences) == 2
    assert differences == await controller.ask(lambda engine: memory.differences(engine, listed, "100000"))


async def test_a_hostile_extractor_does_not_block_the_control_loop(controller: Controller) -> None:
    inner = ", ".join(map(str, range(1, 13)))
    costly = {
        "name": "subnet",
        "expression": f'object.list.all(a, [{inner}].all(x, x > 0)) ? object.name : ""',
    }
    await observe(
        controller, o.device_class(), o.node(), o.metadata_slice([costly]), o.device_slice(), o.node("node-b")
    )
    hostile = o.claim("hostile")
    hostile["spec"]["devices"]["config"] = [
        o.config({"name": "a", "config": index, "list": [1] * 5000}) for index in range(32)
    ]
    with watched("hostile extractor") as holds:
        await observe(controller, hostile, o.pod("hostile"))
        evaluated = controller._metrics.extractor_evaluations
        await until(lambda: evaluated._value.get() >= 3)

    assert holds.longest < BOUND


async def refused(controller: Controller, number: int) -> None:
    """Wait until so many pods have been refused."""
    while (await controller.ask(lambda engine: engine.state.pending.reasons()))[Reason.NO_NODE] < number:  # noqa: ASYNC110 - others' state
        await asyncio.sleep(0.01)


async def test_new_selectors_and_a_taint_rule_on_a_large_cluster_do_not_block_the_loop(
    controller: Controller,
) -> None:
    await publish(controller, 600)
    wanted = [o.request(selectors=[o.cel(f"device.driver != 'x{kind}'")], slots="65") for kind in range(8)]
    with watched("eight new kinds of requests") as kinds:
        for number, request in enumerate(wanted):
            await observe(controller, o.claim(f"p{number}", "A", requests=[request]), o.pod(f"p{number}"))
        await refused(controller, len(wanted))
    with watched("a rule for all pools") as rule:
        await observe(
            controller,
            {
                "apiVersion": "resource.k8s.io/v1beta2",
                "kind": "DeviceTaintRule",
                "metadata": o.meta("broken"),
                "spec": {
                    "deviceSelector": {"driver": o.DRIVER},
                    "taint": {"key": "example.com/broken", "effect": "NoSchedule"},
                },
            },
        )
        published = controller._engine.state.pool_cache
        await until(lambda: "broken" in published.rules and not published.stale)
    assert kinds.longest < BOUND
    assert rule.longest < BOUND


async def test_unsatisfiable_claim_with_a_huge_search_does_not_block_the_control_loop(
    controller: Controller,
) -> None:
    """Two requests of one claim can never be satisfied together, and all pairs of devices are tried."""
    devices = [o.device(f"eth{i}", slots="64", attributes={"index": {"int": i}}) for i in range(64)]
    await observe(controller, o.device_class(), o.node(), o.metadata_slice(), o.device_slice(devices))
    wanted = [o.request(f"r{i}") for i in range(8)]
    claim = o.claim("hostile", "A", requests=wanted, constraints=[{"distinctAttribute": f"{o.DRIVER}/index"}])
    claim["spec"]["devices"]["requests"].append(o.request("never", slots="65"))
    with watched("search without an end") as holds:
        await observe(controller, claim, o.pod("hostile"))
        await refused(controller, 1)
    assert holds.longest < BOUND
