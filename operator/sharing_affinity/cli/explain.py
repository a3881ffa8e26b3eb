"""``sharing-affinity explain pod NAME``: why a pod is pending, with equal reasons folded.

Against a cluster it asks with the caller's own rights, and says what it could not see and what that means for
the answer.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from sharing_affinity.command_errors import FINDINGS, GOOD, CommandError, suggestion

if TYPE_CHECKING:
    from sharing_affinity.api import Pod
    from sharing_affinity.api.findings import Finding
    from sharing_affinity.inspection.offline import Simulation
    from sharing_affinity.runtime.kube.client import Client

KINDS = ("pod", "pods", "po")
_WORKLOADS = {
    "deploy", "deployment", "rs", "replicaset", "sts", "statefulset", "ds", "daemonset", "job", "cronjob",
}  # fmt: skip
"""Kinds that people may name instead of their pods."""
_EPILOG = """\
examples:
  sharing-affinity explain pod web-0            also: pod/web-0, po web-0
  sharing-affinity explain pods -A              all pending pods with claims
  sharing-affinity explain pod web-0 -o wide    a line for each node and device
  sharing-affinity explain pod web-0 -f objects.yaml

Exit code: 0 if each pod is or can be placed, 1 if not.
"""
_OUTAGE = "OperatorUnavailable"
"""The reason of a pod that would get devices if the operator worked."""
_REPAIRED = 60.0
"""Seconds after which the operator surely looks at bound pods without an allocation."""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    from sharing_affinity.cli import _arguments, simulate

    parser = subparsers.add_parser(
        "explain",
        help="explain why a pod is pending",
        description="Explain why a pod is pending: for each node and device the reason, what to do, and who "
        "can do it. If the pod could be placed now, show the devices that it would get. In a cluster, the "
        "flags for decisions default to the settings of the leading operator.",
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
    _arguments.add_output(parser, wide="has each node and device on its own line")
    _arguments.add_files(parser, "read these files instead of a cluster", required=False)
    simulate.add_engine(parser)
    parser.set_defaults(scheduler_names=None, extractor_errors=None)
    _arguments.add_lease(parser)
    _arguments.add_cluster(parser)


def arrange(argv: Sequence[str]) -> list[str]:
    """The pod first: ``-f FILE... pod NAME`` would take the pod for a file."""
    words = list(argv)
    for at, word in enumerate(words):
        if word in KINDS or word.partition("/")[0] in KINDS:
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
    from sharing_affinity.inspection import offline

    namespace, _, name = _target(args.target).rpartition("/")
    namespace = namespace or args.namespace or ""
    unseen: list[dict[str, Any]] = []
    if args.filename:
        simulation = offline.load(args.filename, simulate.options_of(args))
        namespace = namespace or "default"
    else:
        from sharing_affinity.cli import _live

        namespace, simulation, unseen = _access.ask(args, lambda client: _live.load(client, namespace, args))
    if name:
        content = explanation(simulation, (namespace, name))
        content["unseen"] = unseen
        pods = [content]
    else:
        pods = [
            explanation(simulation, key)
            for key, pod in sorted(simulation.every_pod.items())
            if pod.claims and not pod.node_name and not pod.finished
            and (args.all_namespaces or key[0] == namespace)
        ]  # fmt: skip
        content = {"pods": pods, "unseen": unseen}
    if args.output in ("json", "yaml"):
        sys.stdout.write(formats.as_text(content, args.output))
    elif name:
        _show(content, wide=args.output == "wide")
    elif pods:
        rows = [
            (f"{p['namespace']}/{p['name']}", _reason(p) or "-", p["message"] or p["node"] or "")
            for p in pods
        ]
        formats.table("", ("POD", "REASON", "NODE OR MESSAGE"), rows)
    else:
        where = "any namespace" if args.all_namespaces else f'namespace "{namespace}"'
        print(f"no pending pods with claims in {where}")
    _access.warn(unseen)
    if simulation.outage and not any(pod["finding"] == _finding(simulation.outage) for pod in pods if name):
        print(f"warning: {simulation.outage.sentence}", file=sys.stderr)
    return GOOD if all(pod["node"] is not None and pod["reason"] != _OUTAGE for pod in pods) else FINDINGS


def explanation(simulation: Simulation, key: tuple[str, str]) -> dict[str, Any]:
    """The decision on one pod from the given state alone, as data. Raises `CommandError` if there is no such
    pod.

    `docs/schemas/explain.schema.json` has the fields.
    """
    from sharing_affinity.api.findings import Cause
    from sharing_affinity.engine import Placed, Unplaced
    from sharing_affinity.inspection import missing_keys, odd_holders, offline

    pod = simulation.every_pod.get(key)
    if pod is None:
        hint = suggestion(key[1], [name for namespace, name in simulation.every_pod if namespace == key[0]])
        if not hint:
            others = sorted(namespace for namespace, name in simulation.every_pod if name == key[1])
            hint = f'; namespace "{others[0]}" has one' if others else ""
        raise CommandError(f'pod "{key[1]}" not found in namespace "{key[0]}"{hint}')
    content: dict[str, Any] = {
        "namespace": key[0],
        "name": key[1],
        "node": simulation.settled_on(pod),
        "reason": "AlreadyAllocated",
        "message": "",
        "finding": None,
        "requests": [],
        "devices": [],
        "nodes": [],
        "rest": [],
        "unseen": [],
    }
    if content["node"] is not None:
        misfit = None if pod.node_name else simulation.engine.misfit(key)
        if misfit is None:
            finding = Cause.BOUND() if pod.node_name else Cause.ALLOCATED()
            if mixed := odd_holders.mixed_with(simulation.engine, key):
                content["finding"] = _finding(mixed)
            elif pod.phase == "Pending":
                content["finding"] = _finding(_refusal(simulation, pod) or finding)
        else:
            # A claim that it shares was allocated for another pod.
            message = f"its claims are allocated on node {content['node']}, where it cannot run"
            content.update(node=None, message=message, finding=_finding(misfit))
        return content
    # A claim of a bound pod gets another allocation only after a while.
    after = simulation.now - offline.EPOCH + (_REPAIRED if pod.node_name else 0.0)
    decision = offline.decide(simulation.engine, key, after)
    if isinstance(decision, Placed):
        content.update(node=decision.node, reason="Allocatable")
        if outage := simulation.outage:
            content.update(reason=_OUTAGE, message=outage.sentence, finding=_finding(outage))
        content["devices"] = [
            {name: result[name] for name in ("request", "driver", "pool", "device")}
            for write in decision.writes
            for result in write.allocation["devices"]["results"]
        ]
        return content
    if isinstance(decision, Unplaced):
        decision = simulation.engine.explain(key, offline.EPOCH + after)
    assert not isinstance(decision, Placed)
    content.update(reason=decision.reason.value, message=decision.message or simulation.notes.get(key, ""))
    if decision.finding is not None:
        content["message"] = content["message"] or decision.finding.sentence
        content["finding"] = _finding(decision.finding)
        content["finding"]["reason"] += _similar(simulation, pod, decision.finding)
    elif simulation.outage:
        content["finding"] = _finding(simulation.outage)
    if isinstance(decision, Unplaced):
        content["requests"] = [
            missing_keys.as_json(found) for found in offline.claim_keys(simulation.engine, key)
        ]
        content["rest"] = [{**_finding(reason), "nodes": count} for reason, count in decision.diagnosis.rest]
        content["nodes"] = [
            {
                "node": node.node,
                **_finding(node.reason),
                "devices": [
                    {"driver": d.driver, "pool": d.pool, "device": d.device, **_finding(d.reason)}
                    for d in node.devices
                ],
            }
            for node in (odd_holders.with_holders(simulation.engine, n) for n in decision.diagnosis.nodes)
        ]
    return content


def _similar(simulation: Simulation, pod: Pod, finding: Finding) -> str:
    """The object that a misspelt name may stand for."""
    from sharing_affinity.api.findings import Cause

    names = dict(finding.names)
    if finding.cause is Cause.MISSING_CLASS:
        known = [found.meta.name for found in simulation.engine.published()[0]]
        return suggestion(names["device_class"], known)
    if finding.cause is Cause.MISSING_CLAIM:
        here = [name for namespace, name in simulation.claims if namespace == pod.meta.namespace]
        return suggestion(names["claim"], [name for name in here if name != names["claim"]])
    return ""


def _refusal(simulation: Simulation, pod: Pod) -> Finding | None:
    """Why a driver did not prepare a device for a bound pod, as it says in the claim's status."""
    from sharing_affinity.api.findings import Cause

    for entry in pod.claims:
        status = simulation.claims.get((pod.meta.namespace, entry.claim), {}).get("status") or {}
        for device in status.get("devices") or ():
            for condition in device.get("conditions") or ():
                if condition["type"] == "Ready" and condition["status"] == "False":
                    names = {"driver": device["driver"], "device": device["device"], "claim": entry.claim}
                    return Cause.NOT_PREPARED(**names, problem=condition["message"] or condition["reason"])
    return None


def _finding(finding: Finding) -> dict[str, Any]:
    """A reason as fields. Whoever may read the claim may see its values."""
    return {
        "reason": str(finding),
        "values": finding.values,
        "cause": finding.cause.name,
        "names": dict(finding.names),
        "advice": finding.advice,
        "actor": finding.cause.actor.value,
    }


def _show(content: Mapping[str, Any], wide: bool) -> None:
    from sharing_affinity.cli._printing import claim_keys, formats

    pod, reason = f"pod {content['namespace']}/{content['name']}", _reason(content)
    finding = content["finding"]
    if content["node"] is not None and reason != _OUTAGE:
        print(f"{pod}: {reason} on node {content['node']}")
        if content["devices"]:
            rows = [(d["request"], f"{d['pool']}/{d['device']}", d["driver"]) for d in content["devices"]]
            print()
            formats.table("", ("REQUEST", "DEVICE", "DRIVER"), rows)
        if finding:
            print(formats.wrap(f"{_text(finding)}; {finding['advice']}", "  "))
        return
    nodes, rest = content["nodes"], content["rest"]
    message = finding["reason"] if finding else content["message"]
    if nodes or rest:
        message = f"0 of {len(nodes) + sum(entry['nodes'] for entry in rest)} nodes fit"
        message += f"; also, {finding['reason']}" if finding else ""
    elif content["reason"] == "AlreadyAllocated":
        message = f"{content['message']}: {message}"
    print(formats.wrap(": ".join(filter(None, (pod, reason, message))), "  ", ""))
    print()
    keyless = [request for request in content["requests"] if request["keys"] is None]
    for request in keyless:
        claim_keys.show(request)
    if wide or not keyless or any(node["cause"] != "NO_KEYS" for node in nodes):
        rows = list(_each(nodes) if wide else _folded(nodes))
        rows += [
            (f"{entry['nodes']} more" if nodes else _count(entry["nodes"]), "", entry["reason"])
            for entry in rest
        ]
        if rows:
            formats.table("", ("NODE", "DEVICE", "REASON"), rows)
    reasons = [d for n in nodes for d in (n, *_decisive(n))] + list(rest)
    # Nodes without devices are of interest only where no other node has any.
    reasons = [entry for entry in reasons if entry["cause"] != "NO_DEVICE"] or reasons
    reasons = [finding, *reasons] if finding else reasons
    advice = dict.fromkeys((entry["actor"], entry["advice"]) for entry in reasons if entry["advice"])
    if advice:
        print("What to do:")
    for actor, text in advice:
        print(formats.wrap(text if actor == "nobody" else f"{text} ({actor})", "    ", "  - "))


def _reason(content: Mapping[str, Any]) -> str:
    """The reason as the pod's Events have it; empty where the operator writes none."""
    return "" if content["reason"] == "NotOurs" else str(content["reason"])


def _count(nodes: int) -> str:
    return "1 node" if nodes == 1 else f"{nodes} nodes"


def _decisive(node: Mapping[str, Any]) -> Iterable[Mapping[str, Any]]:
    """The devices that say why, without those that would do if others did."""
    devices: list[Mapping[str, Any]] = node["devices"]
    return devices if node["cause"] == "TOGETHER" else [d for d in devices if d["cause"] != "TOGETHER"]


def _text(entry: Mapping[str, Any]) -> str:
    return f"{entry['reason']} ({entry['values']})" if entry["values"] else str(entry["reason"])


def _each(nodes: Iterable[Mapping[str, Any]]) -> Iterable[tuple[str, str, str]]:
    """A row for each node and device."""
    for node in nodes:
        if _text(node) not in map(_text, node["devices"]):
            yield (node["node"], "", _text(node))
        for device in node["devices"]:
            yield (node["node"], f"{device['pool']}/{device['device']}", _text(device))


def _folded(nodes: Iterable[Mapping[str, Any]]) -> Iterable[tuple[str, str, str]]:
    """A row for each reason of devices; nodes with the same rows are one."""
    from sharing_affinity.api.keys import some

    alike: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for node in nodes:
        devices: dict[str, list[str]] = {_text(node): []}
        for device in _decisive(node):
            devices.setdefault(_text(device), []).append(device["device"])
        rows = tuple((ranges(names), reason) for reason, names in devices.items())
        alike.setdefault(rows, []).append(node["node"])
    for rows, names in alike.items():
        first = some(names)
        for devices_of_row, reason in rows:
            yield (first, devices_of_row, reason)
            first = ""


def ranges(names: Iterable[str]) -> str:
    """``eth1-eth8, ib0``: names that count up are folded."""
    import re

    runs: list[tuple[str, int, int]] = []
    for name in sorted(
        set(names), key=lambda n: [int(p) if p.isdigit() else p for p in re.split(r"(\d+)", n)]
    ):
        found = re.fullmatch(r"(.*?)(0|[1-9]\d*)", name)
        stem, number = (found[1], int(found[2])) if found else (name, -1)
        if runs and number >= 0 and runs[-1][0] == stem and runs[-1][2] == number - 1:
            runs[-1] = (stem, runs[-1][1], number)
        else:
            runs.append((stem, number, number))
    shown = []
    for stem, low, high in runs:
        first = stem if low < 0 else f"{stem}{low}"
        shown.append(first if low == high else f"{first}-{stem}{high}")
    return ", ".join(shown)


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
