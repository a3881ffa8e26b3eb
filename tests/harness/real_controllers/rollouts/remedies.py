"""Reads the operator's messages about rollouts: the verdicts, and the remedies as steps of the player."""

import re
from dataclasses import dataclass

from harness.real_controllers.progress import without_nodes
from harness.real_controllers.record import name_of
from harness.real_controllers.steps import BY_DEVICE, Step

OUTRANKED = "; keep the old pods running: a pending pod of higher priority could take their devices"
_ANY = "Deployment StatefulSet DaemonSet"
_NAMED = r"(?P<kind>[A-Z]\w+) (?P<name>[\w.-]+)"
_NUMBER, _LIST = r"(?P<number>\d+)", r"(?P<list>[\w./-]+(?:, [\w./-]+)*)"
_FORMS = (
    ("set_max_unavailable", rf"set maxUnavailable(?: of {_NAMED})? to {_NUMBER}", _ANY),
    ("use_recreate", rf"use the strategy Recreate(?: for {_NAMED})?", "Deployment"),
    ("stop_surging", r"set maxSurge to 0 and maxUnavailable to 1", "DaemonSet"),
    ("delete_old_pods", rf"delete its {_NUMBER} old pod\(s\) at once", "StatefulSet"),
    ("delete_old_pods", rf"delete the {_NUMBER} old pod\(s\) of {_NAMED} at once", "StatefulSet"),
    ("uncordon_nodes", rf"uncordon node\(s\) {_LIST}", _ANY),
    ("uncordon_devices", rf"uncordon device\(s\) {_LIST}", _ANY),
    ("add_devices", rf"add {_NUMBER} clean device\(s\)", "Deployment StatefulSet"),
    (
        "add_nodes",
        rf"add {_NUMBER} clean device\(s\) on (?P<nodes>\d+) new node\(s\)",
        "Deployment StatefulSet",
    ),
    ("add_devices_on", rf"add {_NUMBER} clean device\(s\) on node\(s\) {_LIST}", _ANY),
    ("raise_limit", rf"have the namespace's lock limit raised to {_NUMBER} for driver \S+", _ANY),
)
_ENDING_PODS = ("set_max_unavailable", "use_recreate", "stop_surging", "delete_old_pods")
_AND = re.compile(r" and (?=(?:set|use|delete|uncordon|add|have) )")
_DOWN = re.compile(r" \(up to (\d+) replica\(s\) down\)$")
_ANNOTATE = re.compile(
    rf"(?:, or )?annotate the pods of (.+) with {re.escape(BY_DEVICE)}=true; once they have a deletion cost, "
)
_OWN_VERDICT = re.compile(r"the rollout of \w+ ([\w.-]+) cannot finish")
_OTHER_VERDICT = re.compile(r"old pods of \w+ ([\w.-]+) are in the way, and its rollout cannot finish")
_IN_THE_WAY = re.compile(r"old pods of ([^;]+?) are in the way")


@dataclass(frozen=True)
class Remedy:
    """Advice to ``owner``. It has no ``steps`` if the text is no remedy for these kinds of workloads."""

    text: str
    owner: str
    steps: tuple
    down: int | None = None
    """The most replicas that it says will be unavailable."""
    annotated: tuple = ()
    """The workloads whose pods first get the annotation."""

    @property
    def action(self):
        return self.steps[0].action if len(self.steps) == 1 else "do_all"

    @property
    def disrupted(self):
        """Return the workloads whose pods it ends."""
        return {step.target for step in self.steps if step.action in _ENDING_PODS}

    @property
    def finishes(self):
        return {self.owner, *self.disrupted}

    def __str__(self):
        first = f", with the annotation on {' and '.join(self.annotated)}" if self.annotated else ""
        return f"`{self.text}` for {self.owner}{first}"


def given_up_in(text):
    """Return the workloads whose rollouts cannot finish, by a message or by the output of `explain`."""
    text = " ".join(text.split())
    return {*_OWN_VERDICT.findall(text), *_OTHER_VERDICT.findall(text)}


def in_the_way_in(message):
    """Return the other workloads whose old pods a message blames."""
    return {name for listed in _IN_THE_WAY.findall(message) for name in _names(listed)}


def remedies_in(message, workload):
    """The annotation belongs to the remedies that follow it."""
    first, *rest = _ANNOTATE.split(without_nodes(message).removesuffix(OUTRANKED))
    found = [_remedy(text, workload, ()) for text in first.rpartition("; ")[2].split(", or ") if text]
    return found + [
        _remedy(text, workload, _names(rest[0])) for one in rest[1:] for text in one.split(", or ")
    ]


def _names(listed):
    return tuple(name for _, name in re.findall(_NAMED, listed))


def _remedy(text, workload, annotated):
    down = _DOWN.search(text)
    steps = tuple(_step(part, workload) for part in _AND.split(_DOWN.sub("", text)))
    return Remedy(text, name_of(workload), steps if all(steps) else (), down and int(down[1]), annotated)


def _step(text, workload):
    for action, form, kinds in _FORMS:
        if found := re.fullmatch(form, text):
            parts = {key: value for key, value in found.groupdict().items() if value}
            if parts.pop("kind", workload["kind"]) not in kinds.split():
                return None
            name = parts.pop("name", name_of(workload))
            values = [tuple(one.split(", ")) if key == "list" else int(one) for key, one in parts.items()]
            return Step(action, name, tuple(values) if len(values) > 1 else next(iter(values), None))
    return None
