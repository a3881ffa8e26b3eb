"""Loads a cluster into an engine that has the settings of the cluster's operator."""

import argparse
import sys
from dataclasses import replace
from typing import Any

from sharing_affinity.api import parse_pod
from sharing_affinity.api.parsing.raw_objects import valid
from sharing_affinity.cli._cluster import _access
from sharing_affinity.cli._flags._engine_options import options_of
from sharing_affinity.commands.cluster import last_settings, leadership, partial_view, workloads
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.engine.loading import settle
from sharing_affinity.kube import kinds
from sharing_affinity.kube.client import Client
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError
from sharing_affinity.simulator import kueue, offline
from sharing_affinity.simulator.offline import Simulation


async def load(
    client: Client, namespace: str, args: argparse.Namespace, *, whole: bool = True, running: bool = False
) -> tuple[str, Simulation, list[dict[str, Any]]]:
    """Read everything the operator looks at. Returns the namespace, the state, and what the caller may not
    list. Unless the ``whole`` cluster is needed, the pods and claims of the namespace are enough.
    ``running``: running pods will be placed again."""
    namespace = namespace or await client.login.namespace()
    # The leader first: to find out that it was killed takes seconds, and the objects have to be fresh.
    leader = await leadership.find(client, args.lease, quick=True)
    sight = await ClusterReader(client).look(kinds.FEEDS, namespace, running=running)
    if whole:
        _access.require(sight.unseen, partial_view.FOR_DEVICES)
    elif denied := ", ".join(kind.resource for kind in (kinds.CLAIMS, kinds.PODS) if kind in sight.unseen):
        problem = f'cannot list {denied} in namespace "{namespace}": permission denied'
        raise CommandError(f"{problem}; use -n with a namespace in which you have the role view", NO_ACCESS)
    unseen = {kind.kind for kind in sight.unseen}
    if await leadership.is_absent(client, leader):
        leader = None
    elif leader is None and args.lease != "":
        unseen.add(partial_view.SETTINGS)
        if unseen.isdisjoint(partial_view.FOR_DEVICES):
            print(f"warning: {leadership.UNREAD}", file=sys.stderr)
    slices = (raw["spec"] for raw in sight.objects if raw["kind"] == kinds.SLICES.kind)
    if kinds.NODES in sight.unseen and not all(
        spec.get("nodeName") or spec.get("allNodes") for spec in slices
    ):
        unseen.add(kinds.SLICES.kind)  # only the labels of nodes say where these devices are
    if partial_view.can_decide(unseen):
        sight = await last_settings.add(client, sight)
    learnt = leader.options if leader else None
    if leader and learnt and not leader.leads:
        learnt = replace(learnt, fence_settle=0.0)  # nobody waits for a taint
    learnt = await leadership.for_server(client, learnt or Options(fence_settle=0.0))
    nodes = offline.nodes_of_slices(sight.objects) if kinds.NODES in sight.unseen else []
    simulation = of_objects([*sight.objects, *nodes], options_of(args, learnt), client.server_time)
    simulation.unseen = frozenset(unseen)
    simulation.outage = leadership.outage(leader)
    simulation.repacked = leader.repacked if leader and leader.options and leader.options.repack else None
    if partial_view.can_decide(unseen):
        sight = replace(sight, unseen=(*sight.unseen, *await workloads.read(client, simulation)))
    return namespace, simulation, _access.as_json(sight)


def of_objects(objects: list[dict[str, Any]], options: Options, now: float) -> Simulation:
    """Build the state. An object that the engine does not understand is left out, as in the operator."""
    engine = Engine(options)
    engine.workload_objects.on_demand = True
    simulation = Simulation(engine, {}, {}, {}, now=now)
    pods = []
    for raw in objects:
        pod = next(valid(parse_pod, [raw]), None) if raw["kind"] == "Pod" else None
        changes = engine.take("Pod", pod, now) if pod else engine.observe(Applied(raw), now)
        if (problem := changes.problem) is not None:
            print(f"warning: ignored: {problem}", file=sys.stderr)
        elif pod:
            pods.append(pod)
            conditions = (raw.get("status") or {}).get("conditions") or ()
            if false := {one["type"]: one for one in conditions if one.get("status") == "False"}:
                simulation.conditions[pod.key] = false
            if kueue.has_topology(raw):
                simulation.in_topology.add(pod.key)
        elif raw["kind"] == "ResourceClaim":
            simulation.claims[raw["metadata"]["namespace"], raw["metadata"]["name"]] = raw
    # The engine also knows the generated claims that a pod's status does not name yet.
    claims = {pod.key: pod.claims for pod in engine.reports.pods.values()}
    for pod in pods:
        simulation.add(pod if pod.claims == claims[pod.key] else replace(pod, claims=claims[pod.key]))
    engine.resume_plans(now)
    settle(engine)
    return simulation
