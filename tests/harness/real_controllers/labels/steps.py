"""Adds bursts of pods with several labels to a history, and relabels pods that wait or run."""

import random
from dataclasses import replace

from harness.control_plane import labelled
from harness.real_controllers import steps
from harness.real_controllers.bounds import steps as with_bounds
from harness.real_controllers.steps import SMALL, VICTIM, WAITER, WHOLE, App, History, Step
from harness.real_controllers.together.steps import with_restarts

ANY_WAITING, ANY_RUNNING = "<a waiting pod>", "<a running pod>"
"""Targets that the pods of the moment decide."""


def draw(seed: int) -> History:
    pick = random.Random(f"labels {seed}")
    source = pick.choice(labelled.SOURCES)
    has_bounds = source == labelled.ALONE and pick.random() < 0.4  # accepted values name whole subnets
    history = with_restarts((with_bounds if has_bounds else steps).draw(seed))
    part = WHOLE if history.features.counters else ""

    def burst(name: str) -> list[Step]:
        """Three workloads with equal claims start at once. Two of them have the same label."""
        one, other = pick.sample("acegi", 2)
        apps = {
            f"{name}{n}": App(kind, subnet, pick.randint(1, 2), 1, SMALL, False, False, 0.2, 0.5, part=part)
            for n, subnet in enumerate(pick.sample((one, one, other), 3))
            for kind in [pick.choice(("Deployment", "Job"))]
        }
        nodes = [Step("add_node", f"{name}{n}-node") for n in range(pick.randint(1, 2))]
        return [*nodes, Step("burst", value=apps), Step("until_joined", pause=4)]

    def relabel(action: str, target: str, in_move: bool = False) -> list[Step]:
        step = Step(action, target, pick.randint(1, 1000), 12 if in_move else pick.choice((0, 1, 4)), in_move)
        return [step, Step("until_joined", pause=2)]

    built = 1 + max(index for index, step in enumerate(history.steps) if step.action == "until_available")
    later = [[step] for step in history.steps[built:-1]]
    for more in (
        burst("late"),
        *(relabel("relabel_waiting", ANY_WAITING) for _ in range(3)),
        *(relabel("relabel_running", ANY_RUNNING) for _ in range(3)),
        relabel(*pick.choice((("relabel_waiting", WAITER), ("relabel_running", VICTIM))), in_move=True),
    ):
        later.insert(pick.randint(0, len(later)), more)
    every = (
        *history.steps[:built],
        *(burst("early") if pick.random() < 0.5 else ()),
        *(step for some in later for step in some),
        history.steps[-1],
        *relabel("relabel_waiting", ANY_WAITING),
    )
    return replace(history, steps=every, features=replace(history.features, labels=source))
