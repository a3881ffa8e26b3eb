"""Prints a history: its inputs, the changes of pods, plans and placeholders, and the operator's Events."""

import re
from bisect import bisect_left
from itertools import pairwise

from harness.real_controllers.moves import PLAN, is_evicted
from harness.real_controllers.progress import refusal_of, without_nodes
from harness.real_controllers.record import (
    PLACEHOLDER,
    condition,
    devices_of,
    ends,
    initializes,
    label_in,
    name_of,
    node_of,
    owner_of,
    revision_of,
    runs,
    subnet_of,
    uid_of,
)

_OTHER_NODES = r"\d+ node.s. (didn't match Pod's node [a-z/]+|were unschedulable)"
_OTHER_HISTORIES = re.compile(rf"0/\d+ nodes are available: ({_OTHER_NODES}(, )?)*|, {_OTHER_NODES}")
_ADVICE = re.compile(r"\. (Wait until|Long-running pods use|For details) .*")


def timeline(record):
    """Return lines that begin with the beat and the resourceVersion."""
    entries = [(one.began, f">>> {one.text}") for one in record.inputs]
    for life in record.lives("Pod").values():
        entries += _of_pod(record, life)
    for life in record.lives("ResourceClaim").values():
        entries += _of_claim(record, life)
    for life in record.lives(PLACEHOLDER).values():
        entries += _of_placeholder(life)
    entries += _events(record)
    entries.sort()
    starts = [one for one in record.operator_starts if entries and entries[0][0] < one[0] < entries[-1][0]]
    entries += [(began, "a new operator starts") for began, _ in starts]
    entries.sort()
    first = bisect_left(record.beats, entries[0][0]) if entries else 0
    return [f"{bisect_left(record.beats, at) - first:4} {at:7} {text}" for at, text in entries]


def _events(record):
    last = {}
    for version, event, _ in record.changes("Event"):
        name, note = event["regarding"]["name"], _OTHER_HISTORIES.sub("", _ADVICE.sub("", event["note"]))
        text = f"{name}: Event {event['reason']}: {note}"
        if last.get(name) != text:
            last[name] = text
            yield version, text


def _of_pod(record, life):
    state, plan, refusal, labels = None, "", "", life[0].body["metadata"]["labels"]
    for version, pod, there in life:
        if label_in(labels) != label_in(labels := pod["metadata"]["labels"]):
            yield version, f"{name_of(pod)}: relabelled to {label_in(labels)}"
        if state != (state := _state(record, pod) if there else "gone"):
            yield version, f"{name_of(pod)}: {state}"
        if refusal != (refusal := without_nodes(refusal_of(pod))):
            yield version, f"{name_of(pod)}: CONDITION {refusal or 'no longer names the rollout'}"
        if plan != (plan := condition(pod, PLAN).get("message", "")):
            text = plan or "ended"
            for uid, other in record.lives("Pod").items():
                text = text.replace(uid, name_of(other[0].body))
            yield version, f"{name_of(pod)}: PLAN {text}"


def _of_placeholder(life):
    state = None
    for version, pod, there in life:
        if state != (state := f"placeholder on {node_of(pod) or 'no node'}" if there else "gone"):
            yield version, f"{name_of(pod)}: {state}"


def _of_claim(record, life):
    """Yield the changes of a shared allocation whose pod has no node."""
    pods = record.lives("Pod").get(owner_of(life[0].body))
    for (_, before, _), (version, claim, _) in pairwise(life) if pods and subnet_of(life[0].body) else ():
        if devices_of(before) != devices_of(claim) and version < record.first(pods[0].body, node_of):
            devices = ", ".join(f"{node}/{device}" for _, node, device in sorted(devices_of(claim)))
            yield version, f"{name_of(pods[0].body)}: {f'allocated {devices}' if devices else 'deallocated'}"


def _state(record, pod):
    if ends(pod):
        if is_evicted(pod):
            return f"{'drained' if uid_of(pod) in record.drained else 'EVICTED'} from {node_of(pod)}"
        return f"ending {condition(pod, 'DisruptionTarget').get('reason', '')}".strip()
    if runs(pod):
        return "ready" if condition(pod, "Ready") else "running, not ready"
    if initializes(pod):
        return "runs its init container"
    if node_of(pod):
        return f"bound to {node_of(pod)}"
    if nominated := pod["status"].get("nominatedNodeName"):
        return f"nominated for {nominated}"
    return f"created from {', '.join(revision_of(pod))} with subnet {record.subnet(pod)}"
