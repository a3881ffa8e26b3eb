"""Reads the remedies in the operator's message about a rollout. Each becomes a step of the player."""

import re

from harness.real_controllers.progress import without_nodes
from harness.real_controllers.record import name_of
from harness.real_controllers.steps import Step

_FORMS = (
    ("set_max_unavailable", r"set maxUnavailable to (\d+)", "Deployment StatefulSet DaemonSet"),
    ("use_recreate", r"use the strategy Recreate", "Deployment"),
    ("stop_surging", r"set maxSurge to 0 and maxUnavailable to 1", "DaemonSet"),
    ("delete_old_pods", r"delete its (\d+) old pod\(s\) at once", "StatefulSet"),
    ("add_devices", r"add (\d+) clean device\(s\)", "Deployment StatefulSet"),
    ("add_devices_on", r"add (\d+) clean device\(s\) on node\(s\) ([\w.-]+(?:, [\w.-]+)*)", "DaemonSet"),
    (
        "raise_limit",
        r"have the namespace's lock limit raised to (\d+) for driver \S+",
        "Deployment StatefulSet DaemonSet",
    ),
)
_SEPARATOR = re.compile(r",(?: or)? (?=(?:set|use|delete|add) )|, or ")


def advice_in(message):
    return _SEPARATOR.split(without_nodes(message).rpartition("; ")[2])


def remedies_in(message, workload):
    """Return a step for each remedy, and None for each text that is no remedy for this kind of workload."""
    return [_step(text, workload) for text in advice_in(message)]


def _step(text, workload):
    if len(parts := re.split(" and (?=have )", text)) > 1:
        steps = tuple(_step(part, workload) for part in parts)
        return Step("do_all", name_of(workload), steps) if all(steps) else None
    for action, form, kinds in _FORMS:
        if workload["kind"] in kinds.split() and (found := re.fullmatch(form, text)):
            value = int(found[1]) if found.groups() else None
            if action == "add_devices_on":
                value = value, tuple(found[2].split(", "))
            return Step(action, name_of(workload), value)
    return None
