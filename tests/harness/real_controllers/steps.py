"""Draws a history from a seed. The seed decides the steps, but not how the controllers interleave with them.

A cluster grows by one group of nodes for each subnet, and the workloads of that subnet spread over the group.
So all devices are locked, and some can be emptied. Rounds of changes follow, which each ask for more room.
"""

import random
from dataclasses import dataclass, field

from harness.real_controllers.features import Features

WITH_BOUNDS = 1000
"""The first seed whose driver gets lock limits or accepted values."""
SICK = 2000
"""The first seed whose cluster loses nodes, has stuck pods, or has a kube-scheduler that is behind."""
WITH_LABELS = 3000
"""The first seed whose settings come from pod labels. Its cluster is not sick."""
WITH_TRAITS = 4000
"""The first seed whose cluster has zones, and whose workloads have constraints and volumes."""
SMALL, LARGE = "100m", "5"
NODE_CPU = "8"
WHOLE, HALF = "whole", "half"
"""The parts of a card with shared counters. The name of a half begins with that word."""
BROKEN = "broken"
"""Pods whose image begins with this word never become ready."""
BY_DEVICE = "sharingaffinity.dev/delete-by-device"
VICTIM, WAITER, HOME, OTHERS = "<victim>", "<waiter>", "<home>", "<other nodes>"
"""Targets that the last move decides."""


@dataclass(frozen=True)
class App:
    kind: str
    subnet: str
    replicas: int
    priority: int
    cpu: str
    gpu: bool
    budget: bool
    starts: float
    ends: float
    """Seconds that a pod takes to start and to end."""
    spec: dict = field(default_factory=dict)
    by_device: bool = False
    grace: int = 10
    part: str = ""
    pod: dict = field(default_factory=dict)
    annotations: dict = field(default_factory=dict)
    """Further fields of the spec of its pods, and further annotations."""


@dataclass(frozen=True)
class Step:
    """``action`` is a method of the player. It waits for ``pause`` beats, or ``in_move`` for an eviction."""

    action: str
    target: str = ""
    value: object = None
    pause: int = 0
    in_move: bool = False

    def __str__(self):
        return " ".join(
            str(part) for part in (self.action, self.target, self.value) if part not in ("", None)
        )


@dataclass(frozen=True)
class History:
    """``pod`` has further fields for the spec of each pod."""

    seed: int
    slots: int
    steps: tuple
    features: Features = field(default_factory=Features)
    pod: dict = field(default_factory=dict)
    node_labels: dict = field(default_factory=dict)


_MOVABLE = {"Deployment": 1, "StatefulSet": 1}
_KINDS = {"Deployment": 5, "StatefulSet": 3, "DaemonSet": 1, "Job": 2}
_CHANGES = {
    "roll_image": 3, "break_image": 3, "roll_setting": 1, "upgrade": 1, "undo": 2, "pause": 1,
    "resize": 3, "prune": 2, "recreate": 2, "cordon": 1, "drain": 2, "uncordon": 1, "fail": 1, "finish": 1,
    "delete": 1, "scale_up": 1, "scale_down": 1,
}  # fmt: skip
_DEMANDS = {"start": 12, "roll_image": 3, "roll_setting": 1, "upgrade": 1, "scale_up": 1}
_IN_MOVE = dict.fromkeys(_CHANGES, 1) | {
    "cordon": 8,
    "drain": 3,
    "fail": 5,
    "scale_down": 3,
    "forbid": 1,
    "restart": 2,
}


def namespace_of(seed):
    return f"history-{seed}"


def seeds_in(text):
    """Read a list such as ``7,20-29``. Other words stay as they are."""
    seeds = []
    for part in text.split(","):
        ends = part.split("-")
        seeds += range(int(ends[0]), int(ends[-1]) + 1) if ends[0].isdigit() else [part]
    return list(dict.fromkeys(seeds))


def draw(seed):
    return _Drawing(seed).history()


class _Drawing:
    def __init__(self, seed):
        self.seed, self.random = seed, random.Random(seed)
        self.slots = self.random.choice((2, 3, 4, 4))
        self.nodes, self.apps, self.steps = [], [], []

    def history(self):
        pick = self.random
        if pick.random() < 0.6:
            self.group("b", 1, self.slots)
        nodes = pick.choice((3, 4, 4, 5))
        self.group("a", nodes, pick.randint(nodes, min(nodes + 3, (nodes - 1) * self.slots)))
        for number in range(3):
            for _ in range(pick.choice((0, 0, 1, number))):
                self.step(self.weighted(_CHANGES), pick.randint(1, 8))
            self.step(self.weighted(_DEMANDS), pick.choice((2, 12)))
            if pick.random() < 0.5:
                self.step(self.weighted(_IN_MOVE), 16, in_move=True)
            self.steps.append(Step("rest", pause=8))
        return History(self.seed, self.slots, tuple(self.steps))

    def weighted(self, weights):
        return self.random.choices(list(weights), list(weights.values()))[0]

    def group(self, subnet, nodes, pods):
        for _ in range(nodes):
            self.nodes.append(f"n{len(self.nodes)}")
            self.steps.append(Step("add_node", self.nodes[-1]))
        first = self.random.choice((pods, self.random.randint(nodes, pods)))
        large = first == nodes and self.random.random() < 0.25
        self.start(subnet, first, 2, LARGE if large else SMALL, _MOVABLE)
        self.steps.append(Step("until_available", self.apps[-1]))
        if pods > first:
            self.start(subnet, pods - first, 0)
            self.steps.append(Step("until_available", self.apps[-1]))

    def start(self, subnet, replicas, pause, cpu=SMALL, kinds=_KINDS):
        pick, kind = self.random.choice, self.weighted(kinds)
        spec = {} if kind == "Job" else {"minReadySeconds": pick((0, 0, 0, 2))}
        if kind == "Deployment":
            surge, unavailable = pick((("25%", "25%"), (1, 0), (0, 1), (1, 1), (2, 1)))
            rolling = {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
            spec["strategy"] = pick((*[rolling] * 7, {"type": "Recreate"}))
        elif kind != "Job":
            spec["updateStrategy"] = {"type": pick(("RollingUpdate", "RollingUpdate", "OnDelete"))}
        if kind == "StatefulSet":
            spec["podManagementPolicy"] = pick(("OrderedReady", "Parallel"))
        gpu = self.random.random() < 0.5
        budget = kind in ("Deployment", "StatefulSet") and self.random.random() < 0.25
        times = pick((0.2, 0.5, 1.5)), pick((0.5, 2, 5))
        self.apps.append(f"app{len(self.apps)}")
        app = App(kind, subnet, replicas, pick((1, 1, 2, 100)), cpu, gpu, budget, *times, spec)
        self.steps.append(Step("start", self.apps[-1], app, pause))

    def step(self, action, pause, in_move=False):
        pick = self.random.choice
        if action == "start":
            self.start(pick("abcdefghij"), pick((1, 1, 2)), pause)
            return
        if action == "restart":
            target = ""
        elif action in ("cordon", "drain", "uncordon"):
            target = pick((HOME, OTHERS, OTHERS, OTHERS, pick(self.nodes)) if in_move else self.nodes)
        else:
            target = pick((VICTIM, VICTIM, VICTIM, WAITER, pick(self.apps)) if in_move else self.apps)
        values = {
            **dict.fromkeys(("scale_up", "scale_down"), (1, 1, 2)),
            "restart": ("stop", "kill"),
            "resize": ("one", "all"),
            "fail": ("oldest", "newest"),
            **dict.fromkeys(("roll_setting", "upgrade", "recreate"), "abcd"),
        }
        self.steps.append(Step(action, target, pick(values.get(action, [None])), pause, in_move))
