"""Draws a release from a seed: one apply changes up to three workloads, while other things are under way.

The cluster grows by one group of devices for each old subnet, so every workload fits at first.
"""

import random
from collections import Counter
from dataclasses import replace
from itertools import cycle, islice

from harness.real_controllers.features import Features
from harness.real_controllers.rollouts.situations import (
    API,
    BATCH,
    DB,
    HIGH,
    LONG_JOB,
    LOW,
    NEW,
    OLD,
    RECREATE,
    SHARER,
    USUAL,
    WEB,
    Situation,
    app,
    at_limit,
    job,
    start,
    strategy,
    waiter,
)
from harness.real_controllers.steps import Step

RELEASES = 2000
"""The first seed of a release."""
_SETTLE = Step("until_settled")
_MOST_PODS = 16


def draw(seed):
    pick, rivals = random.Random(f"release {seed}"), random.Random(f"rivals {seed}")
    preemption = pick.choices(("off", "close", "evict"), (4, 2, 1))[0]
    names = (WEB, API, DB)[: pick.choices((1, 2, 3), (3, 4, 3))[0]]
    kinds = {name: pick.choices(("Deployment", "StatefulSet"), (3, 2))[0] for name in names}
    if has_agents := pick.random() < 0.2:
        kinds[pick.choice(names)] = "DaemonSet"
    if pick.random() < 0.15:
        kinds[SHARER] = "Deployment"
    if pick.random() < (0.25 if preemption == "off" else 0.7):
        kinds[BATCH] = "Job"
    # `web` is recreated while a Job still needs the old setting, and another pod waits for the device.
    if awaits_job := kinds[WEB] == "Deployment" and rivals.random() < 0.2:
        kinds[BATCH] = "Job"
    groups = _groups(pick, kinds, awaits_job)
    slots = max(pick.choice((2, 2, 3, 4, 4, 8)), *map(len, groups.values()))
    nodes = [f"n{number}" for number in range(pick.randint(1, 3))]
    steps, places = [Step("add_bare_node", node) for node in nodes], cycle(nodes)
    for subnet, members in groups.items():
        most = max(1, min(4, _MOST_PODS // slots // len(groups)))
        count = len(nodes) if "DaemonSet" in members.values() else pick.randint(1, most)
        steps += _fill(pick, subnet, members, list(islice(places, count)), slots)
    if awaits_job:
        steps = list(map(_awaiting_job, steps))
    # A waiter that may evict would not wait.
    lowest = min(step.value.priority for step in steps if step.action == "start")
    outranks = preemption != "evict" and not awaits_job and rivals.random() < 0.35
    priority = HIGH if outranks else lowest if preemption == "evict" else USUAL
    steps += _surroundings(pick, nodes, has_agents, priority, outranks or awaits_job)
    one_value, is_slow = pick.random() < 0.6, pick.random() < 0.35
    values = {name: NEW if one_value else f"{NEW}-{name}" for name in names}
    return Situation(
        seed,
        slots,
        tuple(steps),
        Features(preemption=preemption, repack=False),
        release={name: None if pick.random() < 0.1 else values[name] for name in names},
        slow={name: pick.randint(15, 25) for name in names if is_slow and pick.random() < 0.8},
        inits={name: rivals.randint(10, 20) for name in names if not is_slow and rivals.random() < 0.2},
        job_seconds=LONG_JOB if awaits_job else pick.randint(10, 16) if BATCH in kinds else 0,
        from_dump=pick.random() < 0.5,
    )


def _awaiting_job(step):
    if step.action != "start" or step.target not in (WEB, BATCH):
        return step
    spec = {"strategy": RECREATE} if step.target == WEB else {"completions": 1}
    return replace(step, value=replace(step.value, spec=spec))


def _groups(pick, kinds, awaits_job):
    """Return the workloads of each old subnet, with their kinds."""
    together, groups = pick.random() < 0.65, {}
    for name, kind in kinds.items():
        shares = name in (WEB, SHARER) or (awaits_job or pick.random() < 0.3 if name == BATCH else together)
        groups.setdefault(OLD if shares else f"{OLD}-{name}", {})[name] = kind
    return groups


def _fill(pick, subnet, kinds, nodes, slots):
    """Give each of the nodes a device, and let the workloads of one subnet use them."""
    shares = [_shares(pick, kinds, slots, is_first=not number) for number in range(len(nodes))]
    sizes, by_device = sum(shares, Counter()), pick.random() < 0.4
    apps = {name: _app(pick, kind, sizes[name], subnet, by_device) for name, kind in kinds.items()}
    if {"DaemonSet", "Job"} & set(kinds.values()) or pick.random() < 0.3:
        order = sorted(apps, key=lambda name: (kinds[name] != "DaemonSet", pick.random()))
        started = [step for name in order for step in start(name, apps[name])]
        return [*(Step("plug", node) for node in nodes), *started]
    # The workloads grow together, so they meet on the devices.
    steps = [Step("start", name, replace(one, replicas=0)) for name, one in apps.items()]
    for node, share in zip(nodes, shares, strict=True):
        steps += [Step("plug", node), *(Step("scale_up", *one) for one in share.items()), _SETTLE]
    return steps


def _shares(pick, kinds, slots, is_first):
    """Divide the slots of one device. Each workload has a pod on the first, and a DaemonSet on each."""
    shares = Counter(name for name, kind in kinds.items() if is_first or kind == "DaemonSet")
    free = slots - shares.total() - pick.choice((0, 0, 0, 1, slots // 2))
    if growing := [name for name, kind in kinds.items() if kind in ("Deployment", "StatefulSet")]:
        shares.update(pick.choices(growing, k=max(free, 0)))
    if kinds == {BATCH: "Job"} and is_first:
        shares[BATCH] = pick.randint(1, 2)
    return shares


def _app(pick, kind, replicas, subnet, by_device):
    if kind == "Job":
        # With `evict`, the operator may end a Job of lower priority.
        return replace(
            job(replicas, replicas + pick.randint(0, 2), subnet), priority=pick.choice((LOW, USUAL))
        )
    spec = strategy(pick, kind)
    if kind == "StatefulSet" and pick.random() < 0.65:
        partition = pick.randrange(replicas) if pick.random() < 0.35 else 0
        bounds = {"maxUnavailable": pick.randint(1, replicas // 2 + 1), "partition": partition}
        spec["updateStrategy"] = {"rollingUpdate": bounds}
    times = pick.choice((0.2, 0.5, 1.5)), pick.choice((0.5, 1, 2))
    return app(kind, replicas, subnet, by_device and kind == "Deployment", times, **spec)


def _surroundings(pick, nodes, has_agents, priority, is_contested):
    """Add spare devices, cordoned ones, a waiting pod and a lock limit. A DaemonSet would take a new node."""
    spare = pick.choice((0, 0, 0, 1, 1, 2))
    steps = [Step("plug", pick.choice(nodes)) for _ in range(spare)]
    for number in range(pick.choices((0, 1, 2), (7, 2, 1))[0]):
        if has_agents or pick.random() < 0.5:
            steps.append(Step("plug_cordoned", pick.choice(nodes)))
        else:
            steps += [Step("add_node", f"spare{number}"), Step("cordon", f"spare{number}")]
    if not spare and (pick.random() < 0.25 or is_contested):
        steps += [Step("until_settled", pause=4), *waiter(priority)]
    if pick.random() < 0.15:
        steps += at_limit(0 if has_agents else pick.choice((0, 2)))
    return steps
