"""Adds bounds, clean devices and further workloads to a history."""

import random
from dataclasses import replace

from harness.real_controllers import steps
from harness.real_controllers.steps import SMALL, App, Step

SUBNETS = "abcdefghij"


def draw(seed):
    history, pick = steps.draw(seed), random.Random(f"bounds {seed}")

    def limit():
        return Step("limit", value=(pick.choice((0, 2, 4, 6, 8)), pick.choice((1, 2, 6, 8))), pause=4)

    def accept():
        return Step("accept", value=tuple(one for one in SUBNETS if pick.random() < 0.75) or ("a",), pause=4)

    def start(name):
        app = App("Deployment", pick.choice(SUBNETS), pick.choice((1, 3)), 1, SMALL, False, False, 0.2, 0.5)
        return Step("start", name, app, pause=12)

    built = 1 + max(index for index, step in enumerate(history.steps) if step.action == "until_available")
    later = list(history.steps[built:])
    spare = (Step("add_node", f"spare{number}", pause=12) for number in range(2))
    for step in (limit(), accept(), start("more0"), start("more1"), *spare):
        later.insert(pick.randint(0, len(later)), step)
    return replace(history, steps=(*history.steps[:built], limit(), accept(), *later))
