"""Prints why a pod is pending, with equal reasons folded."""

import re
from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any, Final

from sharing_affinity.api.findings import CORRECTABLE, Actor, Cause
from sharing_affinity.api.keys import NAMESPACE_KEY, key_map, render, some
from sharing_affinity.api.name_order import natural_order
from sharing_affinity.checks import unusable_devices
from sharing_affinity.cli._printing import claim_keys, neighbours, plans, rankings
from sharing_affinity.cli._printing.advice import show_stays
from sharing_affinity.commands.explain.explanation import OUTAGE, is_fine
from sharing_affinity.process import tables, terminal

_SUGGESTIONS: Final = ("hidden", "suggestion")
_SERVE_AT_ONCE: Final = (Cause.COULD_REPACK.name, Cause.COULD_EVICT.name)
"""The suggestions that were played, and need neither new devices nor waiting."""
_HELD: Final = (Cause.LOCKED.name, Cause.NO_CAPACITY.name, Cause.IN_USE.name)
_ASK_CAPACITY: Final = (
    Actor.ADMINISTRATOR.value,
    "run `sharing-affinity capacity` to see which drain or new node would serve the pod",
)
_HOLDERS: Final = "neverStartedHolders"
_STUCK: Final = "stuckHolders"
_DEVICES: Final = 10
"""Rows of devices for a group of pods, and of tainted devices, except with ``-o wide``."""
_CORDON: Final = "cordon"
_UNRECORDED: Final = "unknown: the claim records no setting; an administrator's `explain` shows it"

type Running = Container[tuple[str, str]]
"""The namespaces and names of the pods that run."""


def show_groups(content: Mapping[str, Any], wide: bool, running: Running = ()) -> None:
    """Print the answer for a workload or a selector."""
    workload, groups = content["workload"], content["groups"]
    count = sum(len(group["pods"]) for group in groups)
    fine = sum(len(group["pods"]) for group in groups if is_fine(group["answer"]))
    others = [g["answer"] for g in groups for pod in g["pods"] if not _runs(g["answer"], pod, running)]
    parts = [f"{count - len(others)} of {count} pods run" if groups else "", content["message"]]
    if starting := sum(map(_can_start, others)):
        parts[0] += f", and {starting} can start"
    if stuck := sum(len(group["pods"]) for group in groups if "neverStarted" in group["answer"]):
        parts[0] = f"{stuck} of {count} pods never started"
        parts[0] += f", and {count - fine - stuck} cannot be placed" if count > fine + stuck else ""
    name = f"{workload['kind']} {plans.pod_name(workload)}: " if workload else ""
    print(terminal.wrap(name + "; ".join(filter(None, parts)), "  ", ""))
    for group in groups:
        print()
        show(group["answer"], wide, group["pods"], running)


def _can_start(answer: Mapping[str, Any]) -> bool:
    finding = answer["finding"]
    return is_fine(answer) and (not finding or finding["reason"] in (Cause.ALLOCATED.text, Cause.BOUND.text))


def _runs(answer: Mapping[str, Any], pod: Mapping[str, Any], running: Running) -> bool:
    is_settled = answer["reason"] == "AlreadyAllocated" and is_fine(answer)
    return is_settled and (pod["namespace"], pod["name"]) in running


def show(
    content: Mapping[str, Any], wide: bool, alike: Sequence[Mapping[str, Any]] = (), running: Running = ()
) -> None:
    """``alike`` are all pods that have this answer."""
    pod, reason = f"pod {content['namespace']}/{content['name']}", event_reason(content)
    listed = ", ".join if wide else some
    if alike[1:]:
        pod = f"{len(alike)} pods ({listed([plans.pod_name(one) for one in alike])})"
    finding = content["finding"]
    if content["node"] is not None and reason != OUTAGE:
        if all(_runs(content, one, running) for one in alike or [content]):
            reason = "Running"
        never = ", but never started" if "neverStarted" in content else ""
        hosts = sorted({one["node"] for one in alike or [content]})
        noun = "nodes" if len(hosts) > 1 else "node"
        print(terminal.wrap(f"{pod}: {reason} on {noun} {listed(hosts)}{never}", "  ", ""))
        if finding:
            print(terminal.wrap(f"{_text(finding)}; {finding['advice']}", "  "))
        for changed in content.get("changedLabels", ()):
            print(terminal.wrap(_changed_label(changed), "  "))
        _show_devices(alike or [content], wide)
        _show_taints(content, wide)
        settings = [device["setting"] for one in alike or [content] for device in one["devices"]]
        if "reported" in content and None in settings:
            print(terminal.wrap(_UNRECORDED, "  ", ""))
        for note in neighbours.notes(alike or [content]):
            print(terminal.wrap(note, "  ", ""))
        if wide and "move" in content:
            print(terminal.wrap(_move(content), "  ", ""))
        show_ranking(content)
        return
    nodes, rest = content["nodes"], content["rest"]
    message = finding["reason"] if finding else content["message"]
    if finding and ("reported" in content or finding["cause"] == Cause.NOT_ACCEPTED.name):
        message = _text(finding)
    elif nodes or rest:
        message = f"0 of {len(nodes) + sum(entry['nodes'] for entry in rest)} nodes fit"
        message += f"; also, {finding['reason']}" if finding else ""
    elif content["reason"] == "AlreadyAllocated":
        message = outcome(content)
    print(terminal.wrap(": ".join(filter(None, (pod, reason, message))), "  ", ""))
    print()
    keyless = [request for request in content["requests"] if request["keys"] is None]
    for request in keyless:
        claim_keys.show(request, brief=not wide and bool(content.get("corrections")))
    if wide or not keyless or any(node["cause"] != "NO_KEYS" for node in nodes):
        rows = list(_each(nodes) if wide else _folded(nodes))
        rows += [
            (f"{entry['nodes']} more" if nodes else _count(entry["nodes"]), "", entry["reason"])
            for entry in rest
        ]
        if rows:
            tables.show("", ("NODE", "DEVICE", "REASON"), rows)
    _show_taints(content, wide)
    reasons = [d for n in nodes for d in (n, *_decisive(n))] + list(rest)
    # Nodes without devices are of interest only where no other node has any.
    reasons = [entry for entry in reasons if entry["cause"] != "NO_DEVICE"] or reasons
    if "hidden" in content:  # it has better advice
        reasons = [entry for entry in reasons if entry["cause"] != "NODE_AFFINITY"]
    if _CORDON in content:  # it has better advice
        reasons = [entry for entry in reasons if entry["cause"] != "UNSCHEDULABLE"]
    if "outlook" in content:  # the pod waits for its own devices, and no longer for any device
        reasons = [entry for entry in reasons if Cause[entry["cause"]].actor is not Actor.NOBODY]
    reasons = [finding, *reasons] if finding else reasons
    if "nodeGroup" in content and content["nodeGroup"]["cause"] != Cause.NO_NODE_REQUESTED.name:
        reasons = [entry for entry in reasons if entry["cause"] != Cause.NO_GROUP_DEVICE.name]
    corrections = dict.fromkeys((Actor.OWNER.value, text) for text in content.get("corrections", ()))
    if corrections:
        reasons = [entry for entry in reasons if Cause[entry["cause"]] not in CORRECTABLE]
    advice = dict(corrections)
    if content.get("suggestion", {}).get("cause") in _SERVE_AT_ONCE:
        advice[_with_reason(content["suggestion"])] = None
    advice |= dict.fromkeys((entry["actor"], entry["advice"]) for entry in reasons if entry["advice"])
    if reserved := [
        (f"{one['pool']}/{one['device']}", one["reason"]) for one in content.get("reservations", ())
    ]:
        tables.show("Reserved devices", ("DEVICE", "REASON"), reserved)
    plans.show([content])
    show_stays(content.get("stays", ()))
    if "outlook" in content:
        advice = {_with_reason(content["outlook"]): None} | advice
    if any(one["for"]["kind"] != "Pod" for one in content.get("reservations", ())):
        advice = {("nobody", "what is reserved for a workload goes to that workload first"): None} | advice
    for field in ("extractor", _HOLDERS):
        if field in content:
            advice = {_with_reason(content[field]): None} | advice
    advice |= {_with_reason(content[field]): None for field in _SUGGESTIONS if field in content}
    held = (one for one in reasons if one["advice"] and one["actor"] != Actor.OWNER.value)
    if causes := {one["cause"] for one in held}.intersection(_HELD):
        # A smaller claim can make the pod crash, so that is never the first advice.
        is_first = corrections and Cause.NO_CAPACITY.name in causes
        advice = {_ASK_CAPACITY: None} | advice if is_first else advice | {_ASK_CAPACITY: None}
    if _CORDON in content:
        advice.pop((Actor.ADMINISTRATOR.value, Cause.DEVICE_TAINT.advice), None)
        advice = {_with_reason(content[_CORDON]): None} | advice
    if "rollout" in content:  # nothing else helps
        advice = {
            _with_reason(content[field]): None for field in ("rollout", "suggestion") if field in content
        }
    if "nodeGroup" in content:
        advice = {_with_reason(content["nodeGroup"]): None} | advice
    if _STUCK in content:  # it has better advice
        advice.pop((Actor.ADMINISTRATOR.value, Cause.STUCK_HOLDER.advice), None)
        advice = {_with_reason(content[_STUCK]): None} | advice
    if advice:
        print("What to do:")
    for actor, text in advice:
        print(terminal.wrap(text if actor == "nobody" else f"{text} ({actor})", "    ", "  - "))


def _move(content: Mapping[str, Any]) -> str:
    why = content["move"]["reason"]
    verdict = f"cannot move now: {why}" if why else "can move; its new pod starts first"
    return f"pod {plans.pod_name(content)} {verdict}"


def _show_taints(content: Mapping[str, Any], wide: bool) -> None:
    rows = content.get("taintedDevices", ())
    for row in rows if wide else rows[:_DEVICES]:
        print(terminal.wrap(unusable_devices.line(row, wide=wide), "  ", ""))
    if rows[_DEVICES:] and not wide:
        print(f"and {len(rows) - _DEVICES} more; -o wide lists all")
    if rows and content["nodes"]:
        print()


def _changed_label(changed: Mapping[str, str]) -> str:
    label, key = changed["podLabel"], changed["key"]
    pod = f"the label {label}={changed['podValue']}" if changed["podValue"] else f"no label {label}"
    claim = f"{key}={changed['claimValue']}" if changed["claimValue"] else f"no value for key {key}"
    return (
        f"the pod has {pod}, but claim {changed['claim']} has {claim}; the label is read at scheduling "
        "time, so recreate the pod with a new claim to change it"
    )


def _show_devices(pods: Sequence[Mapping[str, Any]], wide: bool) -> None:
    """Print the devices of one pod, or those of several with the number of pods on each."""
    counts = Counter(row for pod in pods for row in dict.fromkeys(map(_device_row, pod["devices"])))
    if not counts:
        return
    print()
    held = {_device_row(one): one for pod in pods for one in pod["devices"] if "neighbours" in one}
    header = ("REQUEST", "DEVICE", "DRIVER", "SETTING", *(neighbours.COLUMNS if held else ()))
    own = {(pod["namespace"], pod["name"]) for pod in pods}

    def sharing(row: tuple[str, str, str, str]) -> tuple[str, ...]:
        return neighbours.cells(held.get(row), own, wide=wide) if held else ()

    if not pods[1:]:
        tables.show("", header, [(*row, *sharing(row)) for row in counts])
        return
    rows = [(*row[:3], str(count), row[3], *sharing(row)) for row, count in sorted(counts.items())]
    tables.show("", (*header[:3], "PODS", *header[3:]), rows if wide else rows[:_DEVICES])
    if rows[_DEVICES:] and not wide:
        print(f"and {len(rows) - _DEVICES} more; -o wide lists all")


def _device_row(device: Mapping[str, Any]) -> tuple[str, str, str, str]:
    within = {NAMESPACE_KEY: device["namespace"]} if "namespace" in device else {}
    setting = "unknown" if device["setting"] is None else render(key_map(device["setting"] | within))
    name = f"{device['pool']}/{device['device']}"
    return device["request"], name, device["driver"], setting or "-"


def _with_reason(finding: Mapping[str, Any]) -> tuple[str, str]:
    """Actor and advice of a finding that no table shows."""
    return finding["actor"], ": ".join(filter(None, (_text(finding), finding["advice"])))


def show_preemption(pods: Sequence[Mapping[str, Any]]) -> None:
    """Print the plans of several pods, and each kind of suggestion once."""
    plans.show(pods)
    show_stays([*{plans.pod_name(one): one for pod in pods for one in pod.get("stays", ())}.values()])
    for field in (_STUCK, _HOLDERS, *_SUGGESTIONS):
        for pod in {pod[field]["cause"]: pod for pod in reversed(pods) if field in pod}.values():
            print(terminal.wrap(f"pod {plans.pod_name(pod)}: {_with_reason(pod[field])[1]}", "  ", ""))


def show_ranking(content: Mapping[str, Any]) -> None:
    if "ranking" in content:
        rankings.show(f"{content['namespace']}/{content['name']}", content["node"], content["ranking"])


def event_reason(content: Mapping[str, Any]) -> str:
    """The reason as the pod's Events have it; empty where the operator writes none."""
    return "" if content["reason"] == "NotOurs" else str(content["reason"])


def outcome(content: Mapping[str, Any]) -> str:
    """The node of a pod, or why it has none, for a row of a table."""
    if content["reason"] == "AlreadyAllocated" and content["node"] is None:
        return f"{content['message']}: {content['finding']['reason']}"
    return str(content["message"] or content["node"] or "")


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
    """``eth1-eth8, gpu-0 to gpu-3, ib0``: names that count up are folded."""
    runs: list[tuple[str, int, int]] = []
    for name in sorted(set(names), key=natural_order):
        found = re.fullmatch(r"(.*?)(0|[1-9]\d*)", name)
        stem, number = (found[1], int(found[2])) if found else (name, -1)
        if runs and number >= 0 and runs[-1][0] == stem and runs[-1][2] == number - 1:
            runs[-1] = (stem, runs[-1][1], number)
        else:
            runs.append((stem, number, number))
    shown = []
    for stem, low, high in runs:
        first = stem if low < 0 else f"{stem}{low}"
        # One more hyphen would make two such names look like one.
        between = "-" if "-" not in stem else ", " if high == low + 1 else " to "
        shown.append(first if low == high else f"{first}{between}{stem}{high}")
    return ", ".join(shown)
