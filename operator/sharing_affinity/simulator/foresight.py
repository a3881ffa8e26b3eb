"""Lets a command's engine do what the leader does with plans: check the stored ones, and make new ones."""

from __future__ import annotations

from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.state.what_if import any_share
from sharing_affinity.engine.types import makes_plans
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.offline import check_stored as check_stored
from sharing_affinity.simulator.simulation import Simulation


def plan_all(simulation: Simulation) -> None:
    """Make the plans for the given state alone: no pending pod gets its devices."""
    engine, now = simulation.engine, simulation.now
    if not makes_plans(engine.state.options):
        return
    check_stored(simulation)
    for key in engine.state.pending.in_order():
        offline.decide(engine, key, now - offline.EPOCH)
    # Only its turn in the queue offers a refused pod for a plan.
    while engine.work(now, any_share):
        pass
    for uid in tuple(engine.state.assumed):
        engine.forget(uid)
    final_answer(lambda: engine.plan(now), engine.extract)
