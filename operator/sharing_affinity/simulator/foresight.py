"""Lets a command's engine do what the leader does with plans: check the stored ones, and make new ones."""

from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.types import makes_plans
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.offline import check_stored as check_stored
from sharing_affinity.simulator.simulation import Simulation


def apply_manifests(simulation: Simulation) -> None:
    """Place the pods of files for a report. Moves are only planned if the files have pods with devices.

    Otherwise the report would hide that a running pod has to be replaced first.
    """
    check_stored(simulation)
    offline.run(simulation, moves=not any(p.claims and p.node_name for p in simulation.every_pod.values()))


def plan_all(simulation: Simulation) -> None:
    """Make the plans for the given state alone: no pending pod gets its devices."""
    engine = simulation.engine
    if makes_plans(engine.reports.options):
        offline.refuse_pending_pods(simulation)
        final_answer(lambda: engine.plan(simulation.now), engine.extract)


def plan_moves(simulation: Simulation) -> None:
    """Plan only the moves that take devices back. The operator stores no such plan."""
    engine = simulation.engine
    if engine.take_back.is_active and simulation.pods:
        offline.refuse_pending_pods(simulation)
        final_answer(lambda: engine.take_back.spare_time(simulation.now, lambda: True), engine.extract)
