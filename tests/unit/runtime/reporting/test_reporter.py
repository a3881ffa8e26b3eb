"""A standby follows the cluster, and does no more work than necessary."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.engine.worlds import nics
from harness.runtime.controllers import controller
from structlog.testing import capture_logs

from sharing_affinity.engine import Applied, Changes, Decided, Engine, Options
from sharing_affinity.engine.reports.lock_table import affinity_pools, lock_table
from sharing_affinity.kube.kinds import FEEDS, METADATA, PODS
from sharing_affinity.kube.reflector import Removal, Upsert
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.reporter import Shown


async def test_standby_queues_no_status_updates_and_its_loop_stays_idle() -> None:
    tested = controller()
    turns = 0
    look = tested.reporting.stand_by

    def count() -> None:
        nonlocal turns
        turns += 1
        look()

    tested.reporting.stand_by = count  # type: ignore[method-assign]
    async with in_background(tested.run()):
        for raw in (o.metadata_slice(), o.device_slice()):
            kind = next(kind for kind in FEEDS if kind.kind == raw["kind"])
            meta = raw["metadata"]
            await tested.deliver(kind, [Upsert(raw), Removal(raw["kind"], "", meta["name"], meta["uid"])])
        await tested.ask(lambda engine: None)
        await asyncio.sleep(1.2)
        turns = 0
        await asyncio.sleep(1.0)

    assert 0 < turns < 10
    assert tested.reporting.rests() == float("inf")


async def test_slices_with_failing_extractors_are_counted_by_their_stored_condition() -> None:
    metrics = Metrics()
    reporting = controller(metrics=metrics).reporting
    raw = o.metadata_slice()
    failing = {"type": "ExtractorsHealthy", "status": "False"}
    counted = []
    for change in (
        Upsert({**raw, "status": {"conditions": [failing]}}),
        Upsert({**raw, "status": {"conditions": [{**failing, "status": "True"}]}}),
        Upsert({**raw, "status": {"conditions": [failing]}}),
        Removal(raw["kind"], "", raw["metadata"]["name"], raw["metadata"]["uid"]),
    ):
        reporting.observed(METADATA, [change])
        counted.append(metrics.failing_slices._value.get())

    assert counted == [1, 0, 1, 0]


def test_an_unreconstructable_device_is_logged_once_with_its_claims() -> None:
    w = nics()
    for name, subnet in (("one", "A"), ("two", "B")):
        w.show(o.allocated(o.claim(name, subnet), "eth1"))
    reporting = controller(w.engine).reporting
    pool = (o.DRIVER, "node-a")
    with capture_logs() as log:
        for _ in range(2):
            reporting.show(Shown({pool: lock_table(w.engine.state, [pool])}))
        w.gone("ResourceClaim", "two", "default")
        reporting.show(Shown({pool: lock_table(w.engine.state, [pool])}))

    warnings = [line for line in log if line["log_level"] == "warning"]
    assert [(line["device"], line["claims"]) for line in warnings] == [
        (f"{o.DRIVER}/node-a/eth1", ["default/one", "default/two"])
    ]
    assert "A" not in warnings[0]["reason"].split()


class Told:
    """Takes views and Events, and keeps what Events are about."""

    def __init__(self) -> None:
        self.names: list[str] = []

    def emit(self, about: Any, *_: object, warning: bool = True) -> None:
        self.names.append(about.name)

    def lead(self, *_: object) -> None: ...


@pytest.mark.parametrize(("later", "told"), [(20.0, ["breach"]), (40.0, [])])
async def test_new_leader_reports_a_foreign_allocation_that_it_saw_recently_as_standby(
    later: float, told: list[str]
) -> None:
    """The leader has died, and its lease has still to run out."""
    engine, everything, now = Engine(Options()), Told(), 1000.0
    clock: Callable[[], float] = lambda: now  # noqa: E731
    reporting = controller(recorder=everything, views=everything, clock=clock).reporting
    claim = o.claim("breach", "A")
    for raw in (o.metadata_slice(), o.device_slice(), claim, o.allocated(claim)):
        engine.observe(Applied(raw), now)
    reporting.noticed(engine.state.pop_notices(), leading=False)
    now += later
    reporting.lead(())

    assert everything.names == told


async def test_waiting_pods_are_counted_at_most_twice_a_second_while_writes_are_in_progress() -> None:
    reporting = controller().reporting
    counted = []
    for now in (1.0, 1.1, 1.2, 1.5, 1.6):
        reporting._clock = lambda now=now: now
        if reporting.due(busy=True) is not None:
            counted.append(now)
    assert counted == [1.0, 1.5]


async def test_pool_status_is_updated_when_placements_pause_and_at_least_every_minute() -> None:
    world, reporting, shown_at = nics(), controller().reporting, []
    world.add("p", "A")
    decided = Decided(("default", "p"), world.decide("p"), {})
    for now in (step / 4 for step in range(300)):
        reporting._clock = lambda now=now: now
        if now <= 70:
            reporting.placed(decided)
            reporting.changed(Changes(pools=frozenset(affinity_pools(world.engine.state))))
        if wanted := reporting.due(busy=False):
            reporting.show(wanted.look_up(world.engine, float("inf")))
            shown_at += [now] * bool(wanted.pools)
    assert shown_at == [60, 70.5]


def test_pool_status_waits_for_the_bind_of_a_placed_pod_but_not_for_its_later_changes() -> None:
    world, reporting, shown_at = nics(), controller().reporting, []
    world.add("p", "A")
    reporting._clock = lambda: 1.0
    reporting.placed(Decided(("default", "p"), world.decide("p"), {}))
    for now in (step / 4 for step in range(5, 9)):
        reporting._clock = lambda now=now: now
        reporting.observed(PODS, [Upsert(o.pod("p", nodeName="node-a"))])
        if not shown_at:
            reporting.changed(Changes(pools=frozenset(affinity_pools(world.engine.state))))
        if wanted := reporting.due(busy=False):
            reporting.show(wanted.look_up(world.engine, float("inf")))
            shown_at += [now] * bool(wanted.pools)
    assert shown_at == [1.75]
