"""Draws a busy cluster, and what happens to it while its driver is adopted."""

import random
from dataclasses import dataclass
from math import ceil

from harness.real_controllers.safe_moves import traits
from harness.real_controllers.steps import SMALL, App, History, Step

LABEL, RENAMED = "example.com/tier", "example.com/service-level"
UNLABELLED = "none"
"""The default of the key. Pods of this tier have no label."""
TROUBLES = ("", "autoscaler", "killed", "rollout", "failover", "never ready", "deletion")
WITH_TRAITS = 100
"""From this seed on, workloads have the traits of `safe_moves`, and the history ends after `rebalance`."""
SIGNALS = ("SIGINT", "SIGTERM", "SIGHUP")
FURTHER_TROUBLES = (*SIGNALS, "killed", "never ready", "never recovers", "two runs", "limited", "rollout", "")
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
_SPECS = {
    "Deployment": ({},),
    "StatefulSet": ({}, {"podManagementPolicy": "Parallel"}, ON_DELETE),
    # A deleted pod then succeeds, so its replacement has no back-off.
    "Job": ({"podReplacementPolicy": "Failed"},),
}


@dataclass(frozen=True, kw_only=True)
class Situation(History):
    """``steps`` fill the cluster. Each step of the administrator has the next of ``churn`` beside it.

    The ``subnet`` of a workload is its tier.
    """

    nodes: int
    per_node: int
    pods: int
    policy: str
    renames: bool
    churn: tuple[tuple[Step, ...], ...]
    trouble: str
    """What happens during the first run of `rebalance`."""
    flags: tuple[str, ...] = ("--allow-downtime",)

    @property
    def shares(self) -> int:
        return self.nodes * self.per_node * self.slots

    def __str__(self) -> str:
        devices = f"{self.nodes} x {self.per_node} devices of {self.slots} shares"
        return f"seed {self.seed}: {self.pods} pods on {devices}, {self.policy}, trouble: {self.trouble}"


def draw(seed: int) -> Situation:
    return _with_traits(seed) if seed >= WITH_TRAITS else _plain(seed)


def _with_traits(seed: int) -> Situation:
    """Workloads start one after the other, and those with a required spread first, so that all find room."""
    pick = random.Random(f"adoption with traits {seed}")
    nodes, per_node = pick.choice(((3, 3), (4, 2), (6, 2), (6, 1)))
    names, pods = [f"n{number}" for number in range(nodes)], pick.randint(2 * nodes, 2 * nodes * per_node + 2)
    apps = {}
    while (left := pods - sum(app.replicas for app in apps.values())) > 0:
        kind, tier = (
            pick.choice(("Deployment", "Deployment", "StatefulSet")),
            pick.choice(("online", "offline")),
        )
        replicas, name = min(left, pick.choice((1, 2, 2, 3, 5))), f"{tier}-{kind.lower()}{len(apps)}"
        app = App(kind, tier, replicas, 1, SMALL, False, pick.random() < 0.3, 0.3, pick.choice((0, 0.5)))
        apps[name] = traits.with_traits(pick, name, app)
    steps = [Step("add_node", name) for name in names]
    for name in sorted(apps, key=lambda one: not is_constrained(apps[one])):
        steps += Step("start", name, apps[name]), Step("until_available", name)
    trouble = FURTHER_TROUBLES[seed % len(FURTHER_TROUBLES)]
    flags = [flag for flag in ("--allow-downtime", "--delete-emptydir-data") if pick.random() < 0.5]
    return Situation(
        seed,
        4,
        tuple(steps),
        node_labels=traits.node_labels(pick, names),
        nodes=nodes,
        per_node=per_node,
        pods=pods,
        policy=pick.choice(("Pack", "Spread")),
        renames=False,
        churn=(),
        trouble=trouble,
        flags=("--allow-downtime",) if trouble == "never recovers" else tuple(flags),
    )


def is_constrained(app: App) -> bool:
    return any(
        one["whenUnsatisfiable"] == "DoNotSchedule" for one in app.pod.get("topologySpreadConstraints", ())
    )


def _plain(seed: int) -> Situation:
    pick = random.Random(f"adoption {seed}")
    nodes, per_node, slots = pick.choice(((2, 2, 4), (3, 2, 4), (2, 4, 3), (4, 2, 4), (5, 1, 6), (2, 4, 4)))
    shares = nodes * per_node * slots
    # Pods seldom fail to fit, so every fifth cluster is as full as it may be.
    most = int(0.85 * shares)
    pods = most if seed % 5 == 0 else pick.randint(ceil(0.5 * shares), most)
    apps = _apps(pick, pods, has_jobs=seed % 2 == 1)
    steps = [Step("add_node", f"n{number}") for number in range(nodes)]
    steps += [Step("start", name, app) for name, app in apps.items()]
    actions = pick.choices(("finish", "rescale", "roll_image", None), (4, 2, 1, 7), k=20)
    churn = [(Step(action, pick.choice(list(apps))),) if action else () for action in ("finish", *actions)]
    if pick.random() < 1 / 3:
        churn[pick.randrange(5)] += (Step("restart", "kill"),)
    return Situation(
        seed,
        slots,
        tuple(steps),
        nodes=nodes,
        per_node=per_node,
        pods=pods,
        policy=pick.choice(("Pack", "Spread")),
        renames=pick.random() < 1 / 3,
        churn=tuple(churn),
        trouble=TROUBLES[seed % len(TROUBLES)],
    )


def _apps(pick: random.Random, pods: int, *, has_jobs: bool) -> dict[str, App]:
    kinds = [*_SPECS, *pick.choices(("Deployment", *_SPECS), k=pick.randint(1, 3))]
    pick.shuffle(kinds)
    tiers = pick.sample(("online", "offline", "test", UNLABELLED), pick.choice((2, 3)))
    cuts, apps = [0, *sorted(pick.sample(range(1, pods), len(kinds) - 1)), pods], {}
    for number, kind in enumerate(kinds):
        tier, replicas = tiers[number % len(tiers)], cuts[number + 1] - cuts[number]
        ends, spec = pick.choice((0, 0.5)), pick.choice(_SPECS[kind])
        if kind == "Job" and not has_jobs:
            kind, spec = "Deployment", {}
        budget = kind != "Job" and number % 2 == 0
        apps[f"{tier}-{kind.lower()}{number}"] = App(
            kind, tier, replicas, 1, SMALL, gpu=False, budget=budget, starts=0, ends=ends, spec=spec
        )
    return apps
