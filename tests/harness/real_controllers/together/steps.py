"""Adds the features of a seed, and a round of restarts, to a history.

`web` fills one or two devices, alone or with `api`. So it cannot make up for a lost device. In the last
round, rivals with values of their own begin to wait. Then these workloads restart, some with others.
"""

import random
from dataclasses import replace

from harness.real_controllers import steps
from harness.real_controllers.bounds import steps as with_bounds
from harness.real_controllers.features import features_of
from harness.real_controllers.steps import HALF, SMALL, WHOLE, WITH_BOUNDS, App, History, Step

SLOW_END = 38
"""Seconds that the slowest pod takes to end. That is longer than a reservation lasts without progress."""
_GRACE, _SLOW_GRACE = 45, 180
"""The slow end counts beats, so its grace period leaves room for a slow machine."""
_RESTARTS = {"roll_image": 4, "roll_setting": 4, "upgrade": 1, "delete_pods": 2}


def draw(seed: int) -> History:
    return with_restarts(steps.draw(seed) if seed < WITH_BOUNDS else with_bounds.draw(seed))


def with_restarts(base: History) -> History:
    return _Drawing(base).history()


class _Drawing:
    def __init__(self, base: History) -> None:
        self.base, self.features = base, features_of(base.seed)
        self.random = random.Random(f"restarts {base.seed}")
        self.priority = self.random.choice((1, 2, 2, 100))
        self.is_slow = self.random.random() < 0.25
        self.apps: dict[str, App] = {}

    def history(self) -> History:
        built = 1 + max(n for n, step in enumerate(self.base.steps) if step.action == "until_available")
        first = [Step("share_within")] * self.features.share_within + self.tenants()
        later = [*self.base.steps[built:], *self.rivals()]
        if self.features.node_group:
            group = Step("node_group", value=self.random.choice((1, 2)))
            later.insert(self.random.randint(0, len(later)), group)
        if self.features.spreads:
            pick = random.Random(f"step of the policy {self.base.seed}")
            steps = pick.choice((first, later))
            steps.insert(pick.randint(0, len(steps)), Step("spread"))
        every = (
            *(self.adapted(step, WHOLE) for step in (*first, *self.base.steps[:built])),
            *(self.adapted(step, self.random.choice((WHOLE, HALF))) for step in later),
            *self.restarts(),
        )
        return replace(self.base, steps=every, features=self.features)

    def adapted(self, step: Step, part: str) -> Step:
        """Give a workload its part of a card. Add the subnets of the last round to accepted values."""
        if step.action == "accept":
            return replace(step, value=(*step.value, *"rstuxyz"))
        if step.action == "start" and self.features.counters:
            return replace(step, value=replace(step.value, part=part))
        return step

    def tenants(self) -> list[Step]:
        """Return the steps that fill the first nodes. Other workloads have the subnet a too."""
        pick = self.random.choice
        nodes, subnet = pick((1, 2, 2)), pick("rra")
        slots = nodes * self.base.slots
        shared = pick((0, 0, slots // 2))
        self.apps["web"] = self.tenant(subnet, slots - shared, self.priority)
        if shared:
            self.apps["api"] = self.tenant(subnet, shared, pick((self.priority, 1, 2)))
        return [
            *(Step("add_node", f"r{number}") for number in range(nodes)),
            *(Step("start", name, app) for name, app in self.apps.items()),
            *(Step("until_available", name) for name in self.apps),
        ]

    def tenant(self, subnet: str, replicas: int, priority: int) -> App:
        pick = self.random.choice
        in_place = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": pick((1, "100%"))}}
        kind, spec = pick(
            (
                *[("Deployment", {"strategy": {"type": "Recreate"}})] * 4,
                ("Deployment", {"strategy": in_place}),
                ("StatefulSet", {"podManagementPolicy": "OrderedReady"}),
                ("StatefulSet", {"podManagementPolicy": "Parallel"}),
            )
        )
        ends, grace = pick((0.5, 0.5, 2)), _SLOW_GRACE if self.is_slow else _GRACE
        return App(kind, subnet, replicas, priority, SMALL, False, False, 0.2, ends, spec, grace=grace)

    def rivals(self) -> list[Step]:
        """Return the steps that start waiting pods. `rival` is of the other team, and `colleague` is not."""
        pick = self.random.choice
        names = ["rival0", "rival1", *["colleague"] * pick((0, 1, self.features.lock_limit))]
        found = [Step("limit_to_use", value=pick((0, 0, 1)))] * self.features.lock_limit
        for name, subnet in zip(names, "xyz", strict=False):
            priority = pick((1, self.priority, self.priority, self.priority, min(self.priority + 1, 100)))
            found.append(
                Step("start", name, App("Deployment", subnet, 1, priority, SMALL, False, False, 0.2, 0.5))
            )
        return found

    def restarts(self) -> list[Step]:
        pick, chance = self.random.choice, self.random.random
        action, subnet = self.random.choices(list(_RESTARTS), list(_RESTARTS.values()))[0], pick("bsst")
        others = [step.target for step in self.base.steps if step.action == "start"]
        names = [name for name in self.apps if name == "web" or chance() < 0.75]
        found = [Step("slow_end", pick(names), SLOW_END)] * self.is_slow
        for name in names:
            # Pods that come one by one then need more than half a minute in all.
            longest = 2 if self.is_slow else min(10, 40 // self.apps[name].replicas)
            found += [Step("min_ready", name, longest)] * (chance() < 0.5)
        found.append(Step("rest", pause=pick((12, 20))))
        for name in names:
            value = pick((subnet, subnet, "u")) if action in ("roll_setting", "upgrade") else None
            found.append(Step(action, name, value))
            if value and self.apps[name].kind == "StatefulSet" and chance() < 0.75:
                found.append(Step("delete_pods", name, pause=4))  # the remedy that the operator names
        if chance() < 0.3:
            found.append(Step("roll_image", pick(others)))
        # The operator is the same for all histories that run side by side, so each one meets more restarts.
        if chance() < 0.03:
            found.append(Step("outage", value=pick(("stop", "kill")), pause=pick((0, 2, 8))))
        if action == "roll_setting" and chance() < 0.3:
            found.append(Step("undo", "web", pause=pick((4, 24))))
        return [*found, Step("until_restarted", pause=4)]
