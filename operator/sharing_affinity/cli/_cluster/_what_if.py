"""``simulate --cluster``: loads a cluster with the files applied. It sends only GET requests."""

import argparse
import asyncio
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import quote

from sharing_affinity.api import parse_class, parse_pod
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.unseen import marker
from sharing_affinity.cli._cluster import _access
from sharing_affinity.cli._flags._engine_options import options_of
from sharing_affinity.commands.cluster import last_settings, leadership, partial_view
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine import Options
from sharing_affinity.engine.types import uses_evictions
from sharing_affinity.engine.workloads.reader import lineage_of
from sharing_affinity.kube import kinds, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.api_server.inventory import identity_of
from sharing_affinity.simulator.files.documents import NAMESPACED, Document, InputError, read, warn
from sharing_affinity.simulator.files.kinds import VERSIONS, WORKLOADS
from sharing_affinity.simulator.simulation import Simulation
from sharing_affinity.simulator.workloads import autoscalers
from sharing_affinity.simulator.workloads.workload import valid

_RUNTIMES = Kind("RuntimeClass", VERSIONS["RuntimeClass"], "runtimeclasses")
_MEANS = {
    kinds.TEMPLATES.kind: "only the templates of the files are known",
    kinds.PRIORITIES.kind: "only the PriorityClasses of the files are known",
    _RUNTIMES.kind: "only the RuntimeClasses of the files are known",
    kinds.MUTATING_BINDINGS.kind: "extended resources count as converted if their class has the label",
    autoscalers.KIND: "only the HorizontalPodAutoscalers of the files are known",
    **dict.fromkeys(WORKLOADS, "a changed template is noticed only by its claims"),
}


def load(args: argparse.Namespace) -> Simulation:
    """Read the files and the cluster, and print the warnings. Raises `CommandError`."""
    documents = read(args.filename, args.recursive)
    options_of(args)  # a wrong flag needs no cluster
    if args.namespace:
        for document in documents:
            if document.raw["kind"] in NAMESPACED and _namespace(document, args.namespace) != args.namespace:
                problem = f"differs from -n {args.namespace}"
                raise InputError([document.describe("metadata.namespace", problem)])
    return _access.ask(args, lambda client: _load(client, documents, args))


def load_for_drain(node: str, args: argparse.Namespace) -> Simulation:
    """Read the cluster with all that is needed to replace the pods of a node. Raises `CommandError`."""
    options_of(args)  # a wrong flag needs no cluster
    return _access.ask(args, lambda client: _load(client, (), args, node))


def _namespace(document: Document, default: str) -> str:
    metadata = document.raw.get("metadata")
    return str((metadata.get("namespace") if isinstance(metadata, dict) else "") or default)


async def _load(
    client: Client, documents: Sequence[Document], args: argparse.Namespace, drained: str = ""
) -> Simulation:
    namespace = args.namespace or await client.login.namespace()
    leader = await leadership.find(client, args.lease, quick=True)
    # The answer is the state after all waiting.
    learnt = replace((leader.options if leader else None) or Options(), fence_settle=0.0)
    options = options_of(args, await leadership.for_server(client, learnt))
    reader = ClusterReader(client)
    sight = await reader.look(kinds.ESSENTIAL, namespace)
    _access.require(sight.unseen, {*partial_view.FOR_DEVICES, kinds.NODES.kind}, _access.ADMIN_ROLE)
    if await leadership.is_absent(client, leader):
        leader = None
        warn(["sharing affinity is not installed; the answer assumes that you install it"])
    elif leader is None and args.lease != "":
        raise CommandError(leadership.UNREAD, NO_ACCESS)
    sight = await last_settings.add(client, sight)
    stored, unseen = sight.objects, list(sight.unseen)
    further = [
        *kinds.ADVISORY,
        kinds.TEMPLATES,
        _RUNTIMES,
        *_workload_kinds(documents, namespace),
        *([kinds.MUTATING_BINDINGS] if _converts([*stored, *(one.raw for one in documents)]) else ()),
    ]
    lists = await asyncio.gather(
        *(reader.visible(k, "" if k in kinds.STORAGE else namespace) for k in further)
    )
    for kind, (listed, objects) in zip(further, lists, strict=True):
        stored += objects
        if listed is None:
            unseen.append(kind)
            stored += [marker(kind.kind)] if kind.advisory else []
    if drained or uses_evictions(options) or options.move_pods:
        stored += await _controllers(client, stored, options, drained)
    unlisted = {kind.kind for kind in unseen}
    simulation = offline.build(documents, options, namespace, stored, client.server_time, unlisted)
    coming = valid(
        parse_pod, (raw for one in (*simulation.rollouts, *simulation.unapplied) for raw in one.new)
    )
    _access.require(unseen, partial_view.for_placing(*simulation.pods.values(), *coming), _access.ADMIN_ROLE)
    if drained:
        evicted = (pod for pod in simulation.every_pod.values() if pod.node_name == drained)
        needed = {kinds.BUDGETS.kind, kinds.TEMPLATES.kind, *partial_view.for_placing(*evicted)}
        _access.require(unseen, needed, _access.ADMIN_ROLE)
    warn(simulation.warnings)
    _access.warn(_access.as_json(replace(sight, unseen=tuple(k for k in unseen if k.kind not in _MEANS))))
    outage = leadership.outage(leader)
    if drained:
        simulation.outage = outage  # it is a part of the answer
        return simulation
    warn(dict.fromkeys(f"cannot list {k.resource}: {_MEANS[k.kind]}" for k in unseen if k.kind in _MEANS))
    if outage:
        warn([outage.sentence])
    return simulation


async def _controllers(client: Client, stored: Sequence[JSON], options: Options, drained: str) -> list[JSON]:
    """The further workloads that the operator may move, or whose pods may have their claims from a webhook.

    New pods can make any device worth emptying.

    If a node is ``drained``, the workloads of its pods and of all pods with claims are read.
    """
    raws = (raw for raw in stored if raw["kind"] == "Pod")
    pods = valid(
        parse_pod,
        (r for r in raws if r["spec"].get("resourceClaims") or r["spec"].get("nodeName") == drained),
    )
    spreads = any(
        raw["kind"] == kinds.DRIVERS.kind and raw["spec"].get("allocationPolicy") == "Spread"
        for raw in stored
    )
    may_move = options.repack or (options.move_pods and spreads)
    if not drained:
        pods = (p for p in pods if (may_move and p.owner_uid) or not all(e.generated for e in p.claims))
    refs = {ref for pod in pods for ref in lineage_of(pod) or ()}
    answers = await workloads.read(client, refs.difference(map(identity_of, stored)))
    warn(f"cannot get {kind.resource}: {_access.STAYING}" for kind in workloads.unread(answers))
    return list(answers.found.values())


def _converts(objects: Sequence[JSON]) -> bool:
    classes = valid(parse_class, (raw for raw in objects if raw["kind"] == kinds.CLASSES.kind))
    return any(device_class.converts for device_class in classes)


def _workload_kinds(documents: Sequence[Document], namespace: str) -> list[Kind]:
    """The workloads that the files may change, and their autoscalers: by kind and namespace."""
    wanted = {(d.raw["kind"], _namespace(d, namespace)) for d in documents if d.raw["kind"] in WORKLOADS}
    for document in (d for d in documents if d.raw["kind"] == autoscalers.KIND):
        within = _namespace(document, namespace)
        wanted |= {(kind, within) for kind in autoscalers.SCALABLE}
    wanted |= {(autoscalers.KIND, within) for kind, within in wanted if kind in autoscalers.SCALABLE}
    wanted |= {("ReplicaSet", within) for kind, within in wanted if kind == "Deployment"}
    return [
        Kind(kind, VERSIONS[kind], f"{kind.lower()}s", namespaced=True, within=quote(within, safe=""))
        for kind, within in sorted(wanted)
    ]


def of_pending_pods(simulation: Simulation, content: JSON) -> JSON:
    """Reduce the result to what the pending pods use. The rest of a cluster would hide the answer."""
    users = {pod.meta.uid for pod in simulation.pods.values()}
    keys = {(key[0], entry.claim) for key, pod in simulation.pods.items() for entry in pod.claims}
    for key, raw in simulation.claims.items():
        if any(owner.get("uid") in users for owner in raw["metadata"].get("ownerReferences") or ()):
            keys.add(key)
    claims = [claim for claim in content["claims"] if (claim["namespace"], claim["name"]) in keys]
    results = [
        r for claim in claims if claim["allocation"] for r in claim["allocation"]["devices"]["results"]
    ]
    used = {(result["driver"], result["pool"], result["device"]) for result in results}
    planned = (device for pod in content["pods"] if "plan" in pod for device in pod["plan"]["devices"])
    used |= {(device["driver"], device["pool"], device["device"]) for device in planned}
    devices = [row for row in content["devices"] if (row["driver"], row["pool"], row["device"]) in used]
    return {**content, "claims": claims, "devices": devices}
