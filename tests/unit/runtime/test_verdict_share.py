"""Verdicts on rollouts come soon also if the operator is always behind, and decisions keep their share."""

import asyncio
from unittest.mock import Mock

import pytest
from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.engine.rollouts import unjudged
from harness.runtime.controllers import Lead, controller, until
from harness.runtime.virtual_time import now, spend

from sharing_affinity.engine import Engine
from sharing_affinity.engine.features.rollouts.forecast import Forecast
from sharing_affinity.engine.features.rollouts.verdict import Verdict
from sharing_affinity.runtime.plan_turns import BESIDE_RETRIES_SHARE, VERDICTS_SHARE
from sharing_affinity.runtime.reporting.metrics import Metrics

STEP = 0.1
"""Seconds for a decision or a simulation in a process that gets a tenth of a core."""
NAMES = ("web", "api", "db")


def leading(world, **given):
    offset = world.now - now()
    return controller(world.engine, lead=Lead(leading=True), wall=lambda: offset + now(), **given)


def slow_down(monkeypatch, owner, name):
    """Let each call take a step. Returns a list with an entry for each."""
    calls, original = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *a, **k: calls.append(spend(STEP)) or original(*a, **k))
    return calls


def retry_all(engine):
    """Wake all refused pods."""
    engine.state.pending.happened(list(engine.state.pending._by_hint))
    engine.state.pending.hurry()


@pytest.mark.parametrize(
    ("disturb", "share"),
    [
        (lambda engine: engine.state.pending.renew(), VERDICTS_SHARE),
        (retry_all, BESIDE_RETRIES_SHARE),
        (None, 1.0),
    ],
    ids=["new pods", "retries", "idle"],
)
async def test_checks_for_stalled_rollouts_get_their_share_of_the_engine_time(monkeypatch, disturb, share):
    world, conditions = unjudged(monkeypatch, NAMES), Mock()
    for number in range(3):
        world.show(o.claim(f"p{number}", "A", requests=[o.request(slots=str(100 + number))]))
        world.show(o.pod(f"p{number}"))
    world.now += 2
    world.extract()
    world.engine.work(world.now, world.new_uuid)
    simulations = slow_down(monkeypatch, Forecast, "simulation")
    decisions = slow_down(monkeypatch, Engine, "decide") if disturb else []
    tested, began = leading(world, conditions=conditions), now()

    def told():
        return {call.args[0] for call in conditions.failed.mock_calls if "cannot finish" in call.args[-1]}

    async with in_background(tested.run()), asyncio.timeout(30):
        while world.engine.rollouts.stalls.owed_at() <= tested.now():
            await (tested.ask(disturb) if disturb else asyncio.sleep(STEP))
        shares = [len(calls) * STEP / (now() - began) for calls in (simulations, decisions)]
        assert shares == pytest.approx([share, 1 - share], abs=0.12)
        await until(lambda: len(told()) == len(NAMES))


async def test_error_in_a_stalled_rollout_check_is_counted_and_not_retried_at_once(monkeypatch):
    world, metrics, broken = unjudged(monkeypatch, NAMES), Metrics(), Mock(side_effect=KeyError("bug"))
    monkeypatch.setattr(Verdict, "find", broken)
    async with in_background(leading(world, metrics=metrics).run()):
        await asyncio.sleep(9)
    errors = metrics.registry.get_sample_value(
        "sharing_affinity_planner_errors_total", {"planner": "preemption"}
    )
    assert len(NAMES) <= errors <= broken.call_count <= 5 * len(NAMES)
