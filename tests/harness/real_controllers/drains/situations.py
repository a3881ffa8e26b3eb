"""Draws a cluster whose devices are thinly used. Nodes are filled one by one, while the others are closed."""

import random
from dataclasses import replace

from harness.real_controllers.steps import SMALL, App, History, Step

RETRIED = 42
"""The exit code of a pod that fails by itself. No rule fails a Job for it."""
WAITER = "waiter"
"""The names of the workloads that wait for a device begin with this word. Each needs a drain of its own."""
PATIENT = 100
"""From this seed on, Jobs wait out their back-off, and the administrator pauses between drains."""


def _on_exit(action, operator, *codes):
    return {"action": action, "onExitCodes": {"operator": operator, "values": list(codes)}}


def _on_disruption(action):
    return {"action": action, "onPodConditions": [{"type": "DisruptionTarget"}]}


def _policies(fail):
    other_codes = _on_exit(fail, "NotIn", RETRIED)
    return (
        *[[]] * 5,
        [other_codes],
        [_on_disruption(fail)],
        [_on_exit(fail, "In", 137), _on_disruption("Ignore")],
        [_on_disruption("Ignore"), other_codes],
        [_on_disruption("Count"), other_codes],
        [_on_exit("Ignore", "In", 143)],
    )


def draw(seed):
    pick, steps, jobs = random.Random(seed), [], []
    nodes = [f"n{number}" for number in range(pick.randint(3, 4))]
    for node in nodes:
        steps.append(Step("add_node", node))
        what = pick.choice(("job", "job", "job", "more" if jobs else "job", "web"))
        if what == "job":
            jobs.append(name := f"job{len(jobs)}")
            steps += _job(pick, name)
        elif what == "more":
            steps += [Step("scale_up", name := pick.choice(jobs), 1), Step("until_whole", name)]
        if what == "web" or pick.random() < 0.3:
            steps += _deployment(f"web{node}", 1)
        steps.append(Step("cordon", node))
    steps += [Step("add_node", "spare"), *_deployment("anchor", 4)]
    steps += [Step("uncordon", node) for node in nodes]
    steps += [
        Step("start", f"{WAITER}{node}", replace(_app("Deployment", 1, {}), subnet=node)) for node in nodes
    ]
    return History(seed, 12, tuple(steps))


def _app(kind, replicas, spec):
    return App(kind, "a", replicas, 1, SMALL, gpu=False, budget=False, starts=0, ends=0.2, spec=spec)


def _deployment(name, replicas):
    # `capacity` suggests no drain where `rebalance` helps, which moves no pod of such a Deployment.
    app = _app("Deployment", replicas, {"strategy": {"type": "Recreate"}})
    return [Step("start", name, app), Step("until_whole", name)]


def _job(pick, name):
    per_index, retries = pick.random() < 0.4, pick.choice((0, 1, 1, 2, 3))
    spec = {"backoffLimit": retries}
    if per_index:
        spec = {"completionMode": "Indexed", "backoffLimitPerIndex": min(retries, 2)}
        spec |= pick.choice(({}, {"maxFailedIndexes": 0}, {"maxFailedIndexes": 2}))
    if rules := pick.choice(_policies(pick.choice(("FailJob", "FailIndex")) if per_index else "FailJob")):
        spec["podFailurePolicy"] = {"rules": rules}
    steps = [Step("start", name, _app("Job", pick.choice((1, 2)), spec)), Step("until_whole", name)]
    if retries and pick.random() < 0.5:
        steps += [Step("crash", name), Step("until_whole", name)]
    return steps
