"""Reads what a drain needs to plan its moves: the cluster, the pods' workloads, and the caller's rights.

A broken device has to be emptied in any case. So without an operator, or without the rights for a move, each
pod is forecast to be down.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.commands.drain import rights
from sharing_affinity.commands.drain.holders import User
from sharing_affinity.commands.drain.planning import DrainPlanner, Fate, Forecast
from sharing_affinity.commands.drain.targets import Target
from sharing_affinity.commands.rebalance.remedy import MUST_SEE
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.workloads.reader import references
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError
from sharing_affinity.simulator import foresight, offline
from sharing_affinity.simulator.simulation import Simulation

type Load = Callable[[], Awaitable[Simulation]]

_NO_RIGHTS: Final = f"you lack the permissions to start its replacement first; bind ClusterRole {rights.ROLE}"


class Outlook(NamedTuple):
    """The forecast of each pod by its UID, and the moves that can begin now.

    ``released`` are the old pods of the open moves in the pods' workloads. ``lacks_operator``: pods would
    move if an operator allocated.
    """

    forecasts: dict[str, Forecast]
    startable: Collection[Move] = ()
    released: Collection[Pod] = ()
    lacks_operator: bool = False


async def whole_cluster(load: Load) -> Simulation | None:
    """Read the cluster. Returns None if the caller may not see all that a move depends on."""
    try:
        simulation = await load()
    except CommandError as error:
        if error.code != NO_ACCESS:
            raise
        return None
    return simulation if MUST_SEE.isdisjoint(simulation.unseen) else None


async def read(
    client: Client,
    load: Load,
    target: Target,
    scope: Scope,
    users: Collection[User],
    announced: Mapping[str, Destination],
) -> Outlook:
    """Plan for these pods. One that has ended meanwhile gets no forecast."""
    if (simulation := await whole_cluster(load)) is None:
        return Outlook({user.uid: _without_move(user, _NO_RIGHTS) for user in users})
    by_uid = {user.uid: user for user in users}
    pods = [pod for pod in simulation.every_pod.values() if pod.meta.uid in by_uid]
    known = {pod.meta.uid for pod in pods}
    pods = [pod for pod in pods if not (pod.meta.deleting or pod.finished)]
    objects = simulation.engine.workload_objects
    answers = await workloads.read(client, {ref for pod in pods for ref in references(pod)})
    objects.note(answers, inf)
    stalled = [ref for ref, raw in answers.found.items() if _fails_to_create(raw)]
    target.simulate_cordon(simulation)
    foresight.check_stored(simulation)
    offline.settle(simulation)
    planner = DrainPlanner(simulation, scope, target.has_device, target.node, stalled)
    forecasts = planner.plan(pods, announced)
    for uid in by_uid.keys() - known:
        forecasts[uid] = _without_move(by_uid[uid], "it cannot be read")

    moving = [pod for pod in pods if forecasts[pod.meta.uid].fate in (Fate.MOVES, Fate.WAITS)]
    needed = {("patch", PODS, pod.meta.namespace) for pod in moving}
    if await rights.missing(client, needed):
        return Outlook(forecasts | {pod.meta.uid: Forecast(Fate.DOWN, _NO_RIGHTS) for pod in moving})
    beside = (one for pod in moving for one in (pod, *objects.open_moves.released_beside(pod)))
    released = list({pod.meta.uid: pod for pod in beside if pod.move}.values())
    if simulation.outage:
        down = {pod.meta.uid: Forecast(Fate.DOWN, str(simulation.outage)) for pod in moving if not pod.move}
        return Outlook(forecasts | down, released=released, lacks_operator=bool(down))
    return Outlook(forecasts, planner.startable(forecasts), released)


def _without_move(user: User, reason: str) -> Forecast:
    return Forecast(Fate.DOWN, reason) if user.ready else Forecast(Fate.UNREADY)


def _fails_to_create(controller: JSON) -> bool:
    conditions = (controller.get("status") or {}).get("conditions") or ()
    return any((one.get("type"), one.get("status")) == ("ReplicaFailure", "True") for one in conditions)
