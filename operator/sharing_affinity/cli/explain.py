"""``sharing-affinity explain pod NAME``: why a pod is pending, with equal reasons folded.

Against a cluster it asks with the caller's own rights, and says what it could not see and what that means for
the answer.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from sharing_affinity.command_errors import FINDINGS, GOOD, CommandError
from sharing_affinity.deprecated.names import NAMES as _OLD_NAMES

if TYPE_CHECKING:
    from sharing_affinity.inspection.simulation import Simulation
    from sharing_affinity.runtime.kube.client import Client


KINDS = ("pod", "pods", "po")
_WORKLOADS = {
    "deploy", "deployment", "rs", "replicaset", "sts", "statefulset", "ds", "daemonset", "job", "cronjob",
}  # fmt: skip
"""Kinds that people may name instead of their pods."""
_SUGGESTIONS = 10
"""A table of pods has suggestions only for this many, by priority. Each costs a search for victims."""
_EPILOG = """\
examples:
  sharing-affinity explain pod web-0            also: pod/web-0, po web-0
  sharing-affinity explain pods -A              all pending pods with claims
  sharing-affinity explain pod web-0 -o wide    each node and device, or scores
  sharing-affinity explain pod web-0 -f objects.yaml
  sharing-affinity explain pod web-0 --lock-preemption=evict      what if?

Exit code: 0 if each pod is or can be placed, 1 if not or if it never started.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    from sharing_affinity.cli import _arguments, simulate

    parser = subparsers.add_parser(
        "explain",
        help="explain why a pod is pending",
        description="Explain why a pod is pending: for each node and device the reason, what to do, and who "
        "can do it. If the pod could be placed now, show the devices that it would get. With files, explain "
        "the outcome of simulate. In a cluster, the flags for decisions default to the settings of the "
        "leading operator.",
        epilog=_EPILOG,
    )
    target = parser.add_argument(
        "target",
        nargs="*",
        metavar="pod [NAME]",
        help="the pod; without a name, all pending pods with claims",
    )
    target.completer = _complete  # type: ignore[attr-defined]
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument("-n", "--namespace", help="namespace of the pod (default: that of the context)")
    scope.add_argument("-A", "--all-namespaces", action="store_true", help="pending pods of all namespaces")
    _arguments.add_output(parser, wide="has each node and device on its own line, and shows why a node won")
    simulate.add_cluster_or_files(parser)


def arrange(argv: Sequence[str]) -> list[str]:
    """The pod first: ``-f FILE... pod NAME`` would take the pod for a file."""
    words = list(argv)
    for at, word in enumerate(words):
        if word.partition("/")[0] in KINDS and words[at - 1 : at] not in (["-k"], ["--kustomize"]):
            end = at + 1
            if word in KINDS:
                while end < len(words) and not words[end].startswith("-"):
                    end += 1
            return [*words[at:end], *words[:at], *words[end:]]
    return words


def _target(words: Sequence[str]) -> str:
    """The pod's name, perhaps with its namespace; empty for all pods."""
    named = words[1:] if words and words[0] in KINDS else words
    kind = words[0].partition("/")[0] if words else ""
    if kind not in words[-1:] and {kind, kind.removesuffix("s")} & _WORKLOADS:
        raise CommandError("explains only pods; for all pending pods run `sharing-affinity explain pods`")
    if len(named) > 1:
        raise CommandError(f'can only explain "pod NAME", not "{" ".join(words)}"')
    word = named[0] if named else ""
    kind, slash, name = word.partition("/")
    return name if slash and kind in KINDS else word


def run(args: argparse.Namespace) -> int:
    """0: placed or placeable; 1: not; 2: no such pod, or bad files; 3: no access to the cluster."""
    from sharing_affinity.cli import _access, simulate
    from sharing_affinity.cli._printing import formats
    from sharing_affinity.cli._printing.explanations import (
        event_reason,
        outcome,
        show,
        show_preemption,
        show_ranking,
    )
    from sharing_affinity.inspection import controller_manager, foresight, offline
    from sharing_affinity.inspection.explanation import explanation, finding_fields, is_fine
    from sharing_affinity.manifests.documents import warn

    namespace, _, name = _target(args.target).rpartition("/")
    namespace = namespace or args.namespace or ""
    unseen: list[dict[str, Any]] = []
    if args.filename:
        simulation = simulate.load_files(args, simulate.options_of(args))
        namespace = namespace or "default"
        foresight.check_stored(simulation)
        warn(controller_manager.stalled(offline.run(simulation)))
    else:
        namespace, simulation, unseen = _access.ask(args, lambda client: _load(client, namespace, name, args))
        if args.lock_preemption or args.repack:
            foresight.plan_all(simulation)  # otherwise only the stored plans are true
    if name:
        content = explanation(simulation, (namespace, name))
        content["unseen"] = unseen
        pods = [content]
    else:
        keys = [
            key
            for key, pod in sorted(simulation.every_pod.items())
            if pod.claims and not pod.node_name and not pod.finished
            and (args.all_namespaces or key[0] == namespace)
        ]  # fmt: skip
        first = sorted(keys, key=lambda key: -simulation.every_pod[key].priority)[:_SUGGESTIONS]
        is_table = args.output not in ("json", "yaml")
        pods = [explanation(simulation, key, brief=is_table and key not in first) for key in keys]
        content = {"pods": pods, "unseen": unseen}
    if args.output in ("json", "yaml"):
        sys.stdout.write(formats.as_text(content, args.output))
    elif name:
        show(content, wide=args.output == "wide")
    elif pods:
        rows = [(f"{p['namespace']}/{p['name']}", event_reason(p) or "-", outcome(p)) for p in pods]
        formats.table("", ("POD", "REASON", "NODE OR MESSAGE"), rows)
        show_preemption(pods)
        for pod in pods:
            show_ranking(pod)
    else:
        where = "any namespace" if args.all_namespaces else f'namespace "{namespace}"'
        print(f"no pending pods with claims in {where}")
    _access.warn(unseen)
    if simulation.outage and not any(
        pod["finding"] == finding_fields(simulation.outage) for pod in pods if name
    ):
        print(f"warning: {simulation.outage.sentence}", file=sys.stderr)
    return GOOD if all(map(is_fine, pods)) else FINDINGS


async def _load(
    client: Client, namespace: str, name: str, args: argparse.Namespace
) -> tuple[str, Simulation, list[dict[str, Any]]]:
    """Read the cluster, and why the pods in question lack claims."""
    from sharing_affinity.cli import _access, _live
    from sharing_affinity.inspection import claim_creation, failed_starts
    from sharing_affinity.runtime.kube.snapshot import Sight

    namespace, simulation, unseen = await _live.load(client, namespace, args)
    pods = (
        pod
        for key, pod in simulation.every_pod.items()
        if (key == (namespace, name) if name else args.all_namespaces or key[0] == namespace)
    )
    if not await claim_creation.read(client, simulation, pods):
        unseen += _access.as_json(Sight([], (), (claim_creation.EVENTS,)))
    named = simulation.every_pod.get((namespace, name))
    if not await failed_starts.read(client, simulation, [named] if named else []):
        means = "the kubelet's error for a pod that never started is not known"
        unseen.append({"kind": claim_creation.EVENTS.kind, "namespace": None, "means": means})
    return namespace, simulation, unseen


def _complete(prefix: str, parsed_args: argparse.Namespace, **_: Any) -> list[str]:
    """For the shell: the kind, then names of pods."""
    if not parsed_args.target:
        return ["pod"]
    from sharing_affinity.cli import _access
    from sharing_affinity.runtime.kube import kinds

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


_OLD_NAMES.serve(__name__)
