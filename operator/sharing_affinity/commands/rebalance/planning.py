"""Creates the planner of ``rebalance`` for a cluster or a dump, and reads the workloads that it needs."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf
from typing import Any, Final

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine import Engine, PodKey
from sharing_affinity.engine.adoption import idle_workloads
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan, RebalancePlanner
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.reports.capacity import device_uses
from sharing_affinity.engine.reports.lock_table import affinity_pools
from sharing_affinity.engine.reports.waiting import Category, waiting_pods
from sharing_affinity.engine.workloads.reader import references
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CRON_JOBS, Kind
from sharing_affinity.simulator import foresight, offline
from sharing_affinity.simulator.simulation import Simulation

_MAY_BE_IDLE: Final = (CRON_JOBS, *(workloads.KINDS[kind] for kind in ("Job", "Deployment", "StatefulSet")))


def planner_for(simulation: Simulation, scope: Scope) -> RebalancePlanner:
    """Simulate the placement of the pending pods that fit, and return a planner for ``rebalance``'s moves."""
    foresight.check_stored(simulation)
    offline.settle(simulation)
    return planner_of(simulation.engine, simulation.now, scope)


def planner_of(engine: Engine, now: float, scope: Scope) -> RebalancePlanner:
    """Return a planner for moves of running pods. Decide on the pending pods before calling this."""
    waiting = [group.pod for group in waiting_pods(engine.state) if group.category is Category.SHORTAGE]
    return RebalancePlanner(engine.handle, Candidates(engine.handle, now, scope), waiting)


def whole_plan(simulation: Simulation, scope: Scope, most: float) -> RebalancePlan:
    """Return the plan of a dry run."""
    return _with_further_reasons(planner_for(simulation, scope).plan(most), simulation, scope)


def _with_further_reasons(plan: RebalancePlan, simulation: Simulation, scope: Scope) -> RebalancePlan:
    """For each pod that stays for its emptyDir, add why it would also stay with ``--delete-emptydir-data``.

    So one run names all flags that a pod needs.
    """
    pods = simulation.engine.handle.pods
    with_data = [key for key in plan.stays if key in pods and pods[key].replica.local_data.empty_dirs]
    if scope.deletes_empty_dirs or not with_data:
        return plan
    other = planner_of(simulation.engine, simulation.now, replace(scope, deletes_empty_dirs=True)).plan()
    stays, moved = dict(plan.stays), {move.pod.key for move in other.moves}
    for key in with_data:
        if key not in moved and (further := other.stays.get(key, stays[key])) != stays[key]:
            stays[key] += f". Also, {further}"
    return plan._replace(stays=stays)


class Plans:
    """Makes the plans of one run, each for the cluster as the moves so far have left it.

    A new plan can make other choices than an earlier one, and leave more devices mixed. Then the earlier plan
    goes on.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._best: RebalancePlan | None = None
        self._simulation: Simulation | None = None

    def make(self, simulation: Simulation, most: float) -> tuple[RebalancePlan, list[Move]]:
        """Return a plan with at most ``most`` moves, and those of its moves that can begin now."""
        self._simulation = simulation
        planner, best = planner_for(simulation, self._scope), self._best
        plan = planner.plan(most)
        if best is not None and not plan.is_cut and _mixed_after(plan) > _mixed_after(best):
            again = planner_of(simulation.engine, simulation.now, self._scope)
            if _mixed_after(other := again.plan(most, earlier=best.moves)) < _mixed_after(plan):
                planner, plan = again, other
        if best is None or _mixed_after(plan) <= _mixed_after(best):
            self._best = plan
        return plan, planner.side_by_side(plan.moves[: 4 * AT_ONCE])

    def stays_of(self, last: RebalancePlan) -> dict[PodKey, str]:
        """Return the pods that stay after the plan that was made last, each with its reasons."""
        assert self._simulation is not None
        return _with_further_reasons(last, self._simulation, self._scope).stays


def _mixed_after(plan: RebalancePlan) -> int:
    return plan.after.mixed_devices


def idle_among(objects: Iterable[Mapping[str, Any]], simulation: Simulation) -> list[tuple[str, Pod]]:
    """Return the kind and the next pod of each workload in ``objects`` that has no pod now."""
    kinds = {kind.kind for kind in _MAY_BE_IDLE}
    listed = (dict(raw) for raw in objects if raw["kind"] in kinds)
    found = idle_workloads.next_pods(listed, simulation.every_pod.values())
    return [one for one in found if not isinstance(one, BadObject)]


async def list_idle(client: Client, simulation: Simulation) -> tuple[list[tuple[str, Pod]], list[Kind]]:
    """List the cluster's Deployments, StatefulSets, Jobs and CronJobs that have no pod now.

    Returns the kind and the next pod of each, and the kinds that the caller may not list.
    """
    reader, objects, refused = ClusterReader(client), [], []
    for kind in _MAY_BE_IDLE:
        listed, found = await reader.visible(kind)
        objects += found
        if listed is None:
            refused.append(kind)
    return idle_among(objects, simulation), refused


async def read_workloads(client: Client, simulation: Simulation, scope: Scope) -> None:
    """Read the controllers and templates of the pods that may move, and of the idle workloads.

    A pod that has a device to itself moves only for a pending pod.
    """
    fewest = 1 if any(pod.claims for pod in simulation.pods.values()) else 2
    engine, objects = simulation.engine, simulation.engine.state.workload_objects
    uses = tuple(
        device_uses(
            engine.state, (pool for pool in affinity_pools(engine.state) if scope.driver in ("", pool[0]))
        )
    )
    holds = (hold for use in uses if len(use.occupancy.holds) >= fewest for hold in use.occupancy.holds)
    keys = (key for hold in holds for key in simulation.users.get((hold.namespace, hold.claim), ()))
    pods = [*(simulation.every_pod[key] for key in keys), *(pod for _, pod in scope.idle_workloads)]
    refs = {ref for pod in pods for ref in references(pod)}
    objects.note(await workloads.read(client, refs - objects.views.keys()), inf)
