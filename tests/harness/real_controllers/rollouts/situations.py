"""Draws a small cluster, its workloads, and a change of the workload `web` from a seed.

The operator places all pods. Devices become part-full as in use: the workload scales down from a peak.
"""

import random
from dataclasses import dataclass, field, replace

from harness.real_controllers.steps import SMALL, WITH_BOUNDS, App, History, Step

WEB, API, DB = "web", "api", "db"
SHARER, WAITER, BATCH = "clients", "waiter", "batch"
OLD, NEW, OTHER = "old", "new", "other"
SETTING, IMAGE, UNDO = "setting", "image", "undo"
LOW, USUAL, HIGH = 1, 2, 100
"""Priorities."""
LONG_JOB = 45
"""Seconds of a Job's pod that outlasts a reservation without progress."""
RECREATE = {"type": "Recreate"}
_MOST_PODS = {"Deployment": 32, "StatefulSet": 12, "DaemonSet": 32}


@dataclass(frozen=True)
class Situation(History):
    """``steps`` build the cluster. ``changes`` follow each other. A new node gets ``devices`` devices."""

    devices: int = 1
    changes: tuple = (SETTING,)
    release: dict = field(default_factory=lambda: {WEB: NEW})
    """The workloads that one apply changes, with their new subnets. With None, only the image changes."""
    slow: dict = field(default_factory=dict)
    """The seconds that the first new pods of a workload take to become ready on each node."""
    inits: dict = field(default_factory=dict)
    """The seconds for which their init containers run. The start is dated back beyond `--grace`."""
    job_seconds: float = 0
    """From the change on, the oldest pod of the Job `batch` succeeds at this interval."""
    from_dump: bool = False
    """Whether `simulate` reads a dump instead of the cluster."""
    finishes: bool = False
    """Whether each rollout has to finish by itself, and without a warning unless it waits for a Job."""
    remedy: str = ""
    """The action of a remedy that the operator has to name. If empty, the seed chooses."""
    frees_all: bool = False
    """Whether the remedy has to finish the rollouts that it does not name, too."""
    new_locks: int = 0
    """The number of devices that the new pods have to share, unless it is 0."""
    says: dict = field(default_factory=dict)
    """For a workload, a text that one of its pods has to be told."""


def app(kind, replicas, subnet=OLD, by_device=False, times=(0.2, 0.5), **spec):
    return App(kind, subnet, replicas, USUAL, SMALL, False, False, *times, spec, by_device)


def job(parallelism, completions, subnet=BATCH):
    """Make a Job whose pods overlap, as those of a CronJob do."""
    return app("Job", parallelism, subnet, completions=completions)


def rolling(surge, unavailable):
    return {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}


def nodes(count):
    return [Step("add_node", f"n{number}") for number in range(count)]


def start(name, workload):
    return [Step("start", name, workload), Step("until_settled")]


def waiter(priority=USUAL):
    """Start a pod with a third setting. It waits unless a device is clean."""
    return start(WAITER, replace(app("Deployment", 1, OTHER), priority=priority))


def at_limit(clean_nodes):
    return [Step("limit"), *(Step("add_node", f"clean{n}", pause=4) for n in range(clean_nodes))]


def draw(seed):
    pick = random.Random(f"rollout {seed}")
    kind = pick.choices(list(_MOST_PODS), (6, 2, 2))[0]
    count, devices, slots, spare = _cluster(pick, kind)
    room = (count * devices - spare) * slots
    own = count if kind == "DaemonSet" else room
    shared = 0
    if pick.random() < (0.5 if kind == "DaemonSet" else 0.25):
        shared = room - own if kind == "DaemonSet" else pick.randint(1, room // 2)
        own = room - shared
    by_device = kind == "Deployment" and pick.random() < 0.5
    times = pick.choice((0.2, 0.5, 1.5)), pick.choice((0.5, 1, 2))
    web = start(WEB, app(kind, own, OLD, by_device, times, **strategy(pick, kind)))
    sharer = start(SHARER, app("Deployment", shared)) if shared else []
    steps = nodes(count) + (web + sharer if kind == "DaemonSet" or pick.random() < 0.5 else sharer + web)
    name, peak = (SHARER, shared) if kind == "DaemonSet" else (WEB, own)
    if peak > 1 and pick.random() < 0.5:
        steps += [Step("scale_down", name, pick.randint(1, peak // 2)), Step("until_settled")]
    if not spare and pick.random() < 0.4:
        steps += waiter()
    if seed >= WITH_BOUNDS:
        steps += at_limit(0 if kind == "DaemonSet" else pick.choice((0, 2, 5)))
    change = SETTING if pick.random() < 0.8 else IMAGE
    return Situation(
        seed, slots, tuple(steps), devices=devices, changes=(change,), from_dump=pick.random() < 0.5
    )


def _cluster(pick, kind):
    """Return the numbers of nodes, of devices on a node, of slots on a device, and of spare devices."""
    spare = pick.choice((0, 0, 1, 2))
    while True:
        count, devices, slots = pick.randint(1, 5), pick.choice((1, 2)), pick.choice((2, 3, 4, 4, 8, 16))
        used = count * devices - spare
        if used >= (count if kind == "DaemonSet" else 1) and used * slots <= _MOST_PODS[kind]:
            return count, devices, slots, spare


def strategy(pick, kind):
    if kind == "Deployment":
        others = [rolling(*bounds) for bounds in ((1, 0), (0, 1), (1, 1), ("50%", "50%"), ("100%", 0))]
        return pick.choices(({}, {"strategy": pick.choice(others)}, {"strategy": RECREATE}), (5, 3, 2))[0]
    if kind == "DaemonSet":
        return pick.choice(({}, {"updateStrategy": rolling(1, 0)}))
    # Many charts name the type. Then no partition is set, and a deleted old pod can return as an old one.
    named = pick.choice(({}, {"updateStrategy": {"type": "RollingUpdate"}}))
    return {"podManagementPolicy": pick.choice(("OrderedReady", "Parallel")), **named}
