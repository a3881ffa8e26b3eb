"""``sharing-affinity explain``: why a pod or the pods of a workload are pending, with equal reasons folded.

Against a cluster it asks with the caller's own rights. If these are too few for a decision, it shows the
operator's answer.
"""

import argparse
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from sharing_affinity.cli._flags import _explain_target
from sharing_affinity.process.command_errors import FINDINGS, GOOD, NO_ACCESS, CommandError
lazy from sharing_affinity.api import Pod
lazy from sharing_affinity.api.apps.controllers import Ref
lazy from sharing_affinity.api.parsing.json_types import JSON
lazy from sharing_affinity.api.parsing.selectors import LabelSelector, parse_selector
lazy from sharing_affinity.cli import simulate
lazy from sharing_affinity.cli._cluster import _access, _live, _node
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._flags._engine_options import given_options
lazy from sharing_affinity.cli._flags._explain_target import Target
lazy from sharing_affinity.cli._printing import explanations, formats
lazy from sharing_affinity.cli._printing.explanations import (
    event_reason,
    outcome,
    show_preemption,
    show_ranking,
)
lazy from sharing_affinity.commands.cluster import partial_view, paused_moves, workloads
lazy from sharing_affinity.commands.cluster.checked_objects import CheckedObjects
lazy from sharing_affinity.commands.cluster.reader import ClusterReader, Sight
lazy from sharing_affinity.commands.explain import (
    claim_creation,
    failed_starts,
    grouped_answers,
    reported,
    stuck_holders,
    workload_pods,
)
lazy from sharing_affinity.commands.explain.explanation import (
    explanation,
    finding_fields,
    is_fine,
    keeps_crashing,
)
lazy from sharing_affinity.commands.explain.workload_pods import Lack, Subject, has_owner_of_kind, live_pods
lazy from sharing_affinity.commands.rebalance.remedy import Remedies
lazy from sharing_affinity.kube import kinds
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.kube.kinds import CORE_EVENTS, NODE_GROUPS, NODES
lazy from sharing_affinity.process import tables
lazy from sharing_affinity.simulator import controller_manager, foresight, pod_affinity
lazy from sharing_affinity.simulator.files.documents import warn
lazy from sharing_affinity.simulator.simulation import Simulation

KINDS = _explain_target.POD_WORDS
_FOR_PROGRAMS = ("json", "yaml")
_SUGGESTIONS = 10
"""A table of pods has suggestions only for this many, by priority. Each costs a search for victims."""
_REPORTED = "the answer is read from the pod, its claims and Events"
_EPILOG = """\
examples:
  sharing-affinity explain pod web-0            also: pod/web-0, po web-0
  sharing-affinity explain deployment/web       also: deploy web, sts/db, job/a
  sharing-affinity explain -l app=web           all pods with this label
  sharing-affinity explain pods -A              all pending pods with claims
  sharing-affinity explain node node-a          can I drain this node?
  sharing-affinity explain pod web-0 -o wide    each node and device, or scores
  sharing-affinity explain pod web-0 -f objects.yaml
  sharing-affinity explain pod web-0 --lock-preemption=evict      what if?

Exit code: 0 if each pod is or can be placed, 1 if not or if it never started.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "explain",
        help="explain why a pod is pending, or if a node can be drained",
        description="Explain why a pod is pending: for each node and device the reason, what to do, and who "
        "can do it. If the pod could be placed now, show the devices that it would get. A dump gets the "
        "answer of its cluster, and manifests are applied first. In a cluster, the flags that imitate the "
        "operator default to its settings. For a workload or a selector, pods with equal answers are "
        "grouped. With rights in only one namespace, show the operator's own answer from the pod, its claims "
        "and Events. For a node, predict what kubectl drain would do to each pod, and what would make room.",
        epilog=_EPILOG,
    )
    target = parser.add_argument(
        "target",
        nargs="*",
        metavar="KIND [NAME]",
        help="a pod, deployment, statefulset, daemonset, replicaset, replicationcontroller, job, cronjob, "
        "node, or another project's controller, such as rollout; without a name, all pending pods with "
        "claims",
    )
    target.completer = _complete  # type: ignore[attr-defined]
    parser.add_argument(
        "-l",
        "--selector",
        type=_selector,
        metavar="SELECTOR",
        help="explain the pods with these labels, such as app=web or 'tier in (a,b),!canary'",
    )
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument("-n", "--namespace", help="namespace to look in (default: that of the context)")
    scope.add_argument("-A", "--all-namespaces", action="store_true", help="look for pods in all namespaces")
    _arguments.add_output(
        parser,
        wide="has a line for each node and device, and shows why a node won, or if a pod can move",
    )
    simulate.add_cluster_or_files(parser)


def arrange(argv: Sequence[str]) -> list[str]:
    return _explain_target.target_first(argv)


def _selector(text: str) -> LabelSelector:
    try:
        return parse_selector(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


class _Question(NamedTuple):
    """The pods to explain. ``namespace`` is None for all namespaces."""

    namespace: str | None
    pod: str
    # Without the quotes, NamedTuple would load the lazy imports for `--help`.
    workload: "Subject | None"  # noqa: UP037
    selector: "LabelSelector | None"  # noqa: UP037
    kind: str = "Pod"
    """Without a name, the kind of the workloads whose pods are meant."""

    def pods(self, simulation: Simulation) -> list[Pod]:
        if self.workload:
            return self.workload.pods(simulation)
        pods = self._of_any_owner(simulation)
        return pods if self.kind == "Pod" else [pod for pod in pods if has_owner_of_kind(pod, self.kind)]

    def _of_any_owner(self, simulation: Simulation) -> list[Pod]:
        if self.selector:
            return [pod for pod in live_pods(simulation, self.namespace) if self.selector.matches(pod.labels)]
        here = (pod for key, pod in sorted(simulation.every_pod.items()) if self.namespace in (None, key[0]))
        if self.pod:
            return [pod for pod in here if pod.meta.name == self.pod]
        # A simulation of moves binds pods that were pending in the files.
        pending = (pod for pod in here if not pod.node_name or pod.key in simulation.pods)
        return [pod for pod in pending if pod.claims and not pod.finished]

    @property
    def where(self) -> str:
        return "any namespace" if self.namespace is None else f'namespace "{self.namespace}"'


def _question(target: Target, workload: Subject | None, args: argparse.Namespace) -> _Question:
    namespace = None if args.all_namespaces and not target.name else target.namespace
    selector = vars(args).get("selector")
    return _Question(namespace, "" if workload else target.name, workload, selector, target.kind)


def run(args: argparse.Namespace) -> int:
    """0: placed or placeable; 1: not; 2: not found, or bad files; 3: no access to the cluster."""
    try:
        return _run(_explain_target.parse(args.target), args)
    except CommandError:
        # In rollout/web, the first word is a namespace if that has such a pod.
        if (other := _explain_target.of_other_kind(args.target)) is not None:
            with suppress(CommandError):
                return _run(other, args)
        raise


def _run(target: Target, args: argparse.Namespace) -> int:
    if target.name and vars(args).get("selector"):
        raise CommandError("give either a name or a selector (-l), not both")
    if target.kind == "Node":
        return _explain_node(target, args)
    if target.is_workload and args.all_namespaces:
        raise CommandError(f"cannot find a {target.kind} by name in all namespaces; use -n NAMESPACE")
    target = target._replace(namespace=target.namespace or args.namespace or "")
    unseen: list[JSON] = []
    notes: list[str] = []
    if args.filename:
        question, simulation = _of_files(target, args)
    else:
        question, simulation, unseen, notes = _access.ask(
            args, lambda client: _of_cluster(client, target, args)
        )
    if (simulation.is_dump or not args.filename) and partial_view.can_decide(simulation.unseen):
        if simulation.what_if:
            foresight.plan_all(simulation)  # otherwise only the stored plans are true
        else:
            foresight.plan_moves(simulation)
    if question.workload or question.selector:
        answers, is_whole = _explain_groups(simulation, question, unseen, args.output)
    else:
        explain = _explain_pod if question.pod else _explain_pending
        answers, is_whole = explain(simulation, question, unseen, args.output), True
    for note in notes:
        print(f"note: {note}", file=sys.stderr)
    _access.warn(entry for entry in unseen if entry["means"] != _REPORTED)
    if any("reported" in answer for answer in answers):
        print(f"note: you may not read the whole cluster, so {_REPORTED}", file=sys.stderr)
        if _asks_what_if(args):
            raise CommandError(f"flags for decisions need ClusterRole {_access.ADMIN_ROLE}", NO_ACCESS)
    shown = [answer["finding"] for answer in answers] if target.name or question.selector else []
    if simulation.outage and finding_fields(simulation.outage) not in shown:
        print(f"warning: {simulation.outage.sentence}", file=sys.stderr)
    return GOOD if is_whole and all(map(is_fine, answers)) else FINDINGS


def _explain_node(target: Target, args: argparse.Namespace) -> int:
    if not target.name or target.namespace:
        raise CommandError('name one node, as in "explain node NAME"')
    of_files = simulate.load_files(args, simulate.options_of(args)) if args.filename else None
    return _node.explain(target.name, args, of_files)


def _asks_what_if(args: argparse.Namespace) -> bool:
    return bool(given_options(args))


def _running(simulation: Simulation, pods: Iterable[Pod]) -> set[tuple[str, str]]:
    """Find the pods that run. A pod keeps the phase Running also if it crashes, or its node is down."""
    running = (pod for pod in pods if pod.phase == "Running" and not keeps_crashing(pod))
    return {pod.key for pod in running if not stuck_holders.of_pod(simulation, pod)}


def _explain_pod(simulation: Simulation, question: _Question, unseen: list[JSON], form: str) -> list[JSON]:
    content: JSON = explanation(simulation, (question.namespace or "", question.pod)) | {"unseen": unseen}
    if form in _FOR_PROGRAMS:
        sys.stdout.write(formats.as_text(content, form))
    else:
        pod = simulation.every_pod[content["namespace"], content["name"]]
        explanations.show(content, wide=form == "wide", running=_running(simulation, [pod]))
    return [content]


def _explain_pending(
    simulation: Simulation, question: _Question, unseen: list[JSON], form: str
) -> list[JSON]:
    pending = question.pods(simulation)
    first = [pod.key for pod in sorted(pending, key=lambda pod: -pod.priority)[:_SUGGESTIONS]]
    is_table = form not in _FOR_PROGRAMS
    remedies = Remedies(simulation)
    pods = [explanation(simulation, pod.key, is_table and pod.key not in first, remedies) for pod in pending]
    if not is_table:
        sys.stdout.write(formats.as_text({"pods": pods, "unseen": unseen}, form))
    elif pods:
        rows = [(f"{p['namespace']}/{p['name']}", event_reason(p) or "-", outcome(p)) for p in pods]
        tables.show("", ("POD", "REASON", "NODE OR MESSAGE"), rows)
        show_preemption(pods)
        for pod in pods:
            show_ranking(pod)
    else:
        owners = "" if question.kind == "Pod" else f" of {question.kind}s"
        print(f"no pending pods{owners} with claims in {question.where}")
    return pods


def _explain_groups(
    simulation: Simulation, question: _Question, unseen: list[JSON], form: str
) -> tuple[list[JSON], bool]:
    """Returns an answer for each group, and whether the workload has the pods that it should have."""
    pods, workload = question.pods(simulation), question.workload
    if workload:
        lack = workload.lack(simulation, len(pods))
    else:
        lack = None if pods else Lack(f"no pods match the selector in {question.where}", intended=True)
    content: JSON = {
        "workload": workload.ref._asdict() if workload else None,
        "message": lack.message if lack else "",
        "groups": grouped_answers.groups(simulation, pods),
        "unseen": unseen,
    }
    if form in _FOR_PROGRAMS:
        sys.stdout.write(formats.as_text(content, form))
    else:
        explanations.show_groups(content, wide=form == "wide", running=_running(simulation, pods))
    return [group["answer"] for group in content["groups"]], lack is None or lack.intended


def _of_files(target: Target, args: argparse.Namespace) -> tuple[_Question, Simulation]:
    simulation = simulate.load_files(args, simulate.options_of(args))
    simulation.what_if = bool(args.lock_preemption or args.repack)
    paused_moves.of_files(simulation)
    if simulation.is_dump:
        foresight.check_stored(simulation)
    else:
        foresight.apply_manifests(simulation)
        warn((*controller_manager.stalled(simulation), *pod_affinity.doubts(simulation)))
    target, workload = target._replace(namespace=target.namespace or "default"), None
    if target.is_workload:
        workload = workload_pods.in_files(simulation, Ref(*target), args.namespace or "default")
    return _question(target, workload, args), simulation


async def _of_cluster(
    client: Client, target: Target, args: argparse.Namespace
) -> tuple[_Question, Simulation, list[JSON], list[str]]:
    """Read the cluster, and why the pods in question lack claims or do not start."""
    whole = args.all_namespaces and not target.name
    namespace, simulation, unseen = await _live.load(client, target.namespace, args, whole=whole)
    simulation.what_if = bool(args.lock_preemption or args.repack)
    if partial_view.can_decide(simulation.unseen):
        await paused_moves.of_cluster(client, simulation)
    else:
        unseen = [entry | {"means": _REPORTED} for entry in unseen]
    target, workload = target._replace(namespace=namespace), None
    if target.is_workload:
        workload = await workload_pods.in_cluster(client, simulation, Ref(*target))
        if workload.forbidden:
            means = "it is not known whether the workload lacks pods"
            unseen.append({"kind": target.kind, "namespace": None, "means": means})
    question = _question(target, workload, args)
    pods = question.pods(simulation)
    if partial_view.can_decide(simulation.unseen):
        await workloads.read_makers(client, simulation, pods)
    if simulation.unseen:
        await reported.read(client, simulation, pods)
    is_waiting = any(pod.claims and not pod.node_name for pod in pods)
    if is_waiting and simulation.unseen.isdisjoint((NODES.kind, NODE_GROUPS.kind)):
        simulation.autoscaler = await CheckedObjects(ClusterReader(client)).autoscaler()
    if not await claim_creation.read(client, simulation, pods):
        unseen += _access.as_json(Sight([], (), (CORE_EVENTS,)))
    if not await failed_starts.read(client, simulation, pods):
        means = "the kubelet's error for a pod that never started is not known"
        unseen.append({"kind": CORE_EVENTS.kind, "namespace": None, "means": means})
    return question, simulation, unseen, await claim_creation.replaced_templates(client, simulation, pods)


def _complete(prefix: str, parsed_args: argparse.Namespace, **_: Any) -> list[str]:
    """For the shell: the kind, then names of pods."""
    if not parsed_args.target:
        return list(_explain_target.KIND_WORDS)
    if _explain_target.workload_kind(parsed_args.target[0]):
        return []

    async def names(client: Client) -> list[str]:
        namespace = parsed_args.namespace or await client.login.namespace()
        path = kinds.PODS.item(namespace, "").rstrip("/")
        params = {"fieldSelector": "status.phase=Pending", "limit": "500"}
        listed = await client.request("GET", path, params=params, within=2.0)
        return [pod["metadata"]["name"] for pod in listed["items"]]

    try:
        return _access.ask(parsed_args, names)
    except CommandError:
        return []
