"""Draws a history in a sick cluster. Each sickness is healed before the history ends.

Most seeds draw one *scene* in a small cluster, so that its promise has a case to judge: a contest of
priorities while kube-scheduler is behind, the loss of a node under a lock limit, or a holder that does not
end. The other seeds spread all these sicknesses over a history of `together`.
"""

import random
from dataclasses import replace

from harness.real_controllers import steps
from harness.real_controllers.bounds import steps as with_bounds
from harness.real_controllers.features import features_of
from harness.real_controllers.record import UNREACHABLE
from harness.real_controllers.steps import HALF, SMALL, WHOLE, App, History, Step, namespace_of
from harness.real_controllers.together.steps import with_restarts

QUEUE, PAUSE, CYCLE, NOMINATION, BIND = "queue", "pause", "cycle", "nomination", "bind"
"""kube-scheduler has a full queue, its process stands still, or a step of its work for a pod takes long."""
OVERTAKING = "overtaking"
"""Only the nominations of unimportant pods take long, as behind a slow webhook for their namespace."""
QUEUE_PRIORITY = 3
"""The priority of the pods that fill the queue. Pods above it are important."""
KUBELET, FINALIZER = "kubelet", "finalizer"
"""What keeps a pod from ending."""
CONTEST, LOSS, STUCK, MIXED = "contest", "loss", "stuck", "mixed"

_LAGS = (OVERTAKING, QUEUE, QUEUE, PAUSE, CYCLE, NOMINATION, BIND)
_IN_PLACE = {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}


def scene_of(seed: int) -> str:
    return (CONTEST, LOSS, CONTEST, STUCK, MIXED)[seed % 5]


def draw(seed: int) -> History:
    drawing = _Drawing(seed)
    history = getattr(drawing, scene_of(seed))()
    seconds = drawing.random.choice((0, 2, 5))
    toleration = {
        "key": UNREACHABLE,
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": seconds,
    }
    return replace(history, pod={"schedulerName": namespace_of(seed), "tolerations": [toleration]})


class _Drawing:
    """Workloads with odd numbers, and rivals, belong to the second team."""

    def __init__(self, seed: int) -> None:
        self.seed, self.features, self.random = seed, features_of(seed), random.Random(f"sick {seed}")
        self.slots = self.random.choice((2, 4))
        self.steps = [Step("share_within")] * self.features.share_within

    # --- scenes ---

    def contest(self) -> History:
        """Unimportant pods get all free devices while kube-scheduler is behind. Then important ones come."""
        pick, chance = self.random.choice, self.random.random
        free, how = pick((1, 1, 2)), pick(_LAGS)
        if chance() < 0.5:
            self.fill("n0", "app0", "b", pick((1, self.slots)), priority=1)
        for number in range(free):
            self.add("add_node", f"n{number + 1}")
        if self.features.lock_limit:
            self.add("limit_to_use", value=free + 1)
        self.add("fall_behind", value=how, pause=4)
        self.start("app1", "a", free * self.slots + pick((-1, 0, 0, 1)), pick((1, 2)), pause=4)
        self.add("until_allocated", "app1")
        self.start("app2", pick("aac"), pick((1, 1, 2)), 100, part=pick((WHOLE, HALF)))
        if chance() < 0.3:
            self.start("rival0", pick("acd"), 1, pick((1, 2, 100)), pause=pick((0, 4)))
        self.maybe_new_leader(0.6)
        if chance() < 0.25:
            self.add(pick(("delete", "roll_image")), pick(("app1", "app2")), pause=pick((2, 8)))
        # kube-scheduler may also come back at any moment of the wait.
        if chance() < 0.6 or how == OVERTAKING:
            self.add("until_served", "app2", pause=2)
        # A loser could go there while kube-scheduler still works with its old node.
        if chance() < 0.5 or how == OVERTAKING:
            self.add("add_node", "spare", pause=4)
            self.add("until_moved" if how in (CYCLE, PAUSE) else "until_allocated", "app1", pause=2)
        self.add("catch_up", pause=pick((0, 1, 3, 6, 12)))
        self.add("until_served", "app2", pause=4)
        self.add("delete", "app2", pause=8)
        return self.history()

    def loss(self) -> History:
        """A namespace at its lock limit loses a node, or has to leave it. A clean device is free."""
        pick, chance = self.random.choice, self.random.random
        if chance() < 0.4:
            self.fill("n1", "app2", "b", self.slots, priority=pick((1, 100)))
        self.fill("n0", "app0", "a", 2, priority=2, budget=chance() < 0.5)
        self.add("limit_to_use")
        for node in ("n2", "n3")[: pick((1, 2))]:
            self.add("add_node", node, pause=2)
        if chance() < 0.4:
            self.start("colleague", "x", 1, pick((1, 2)), pause=4)
        if chance() < 0.4:
            self.add("stick", "n0", pick((KUBELET, FINALIZER)))
        leave, back = pick((("lose", "regain"), ("lose", "regain"), ("drain", "uncordon")))
        self.add(leave, "n0", pause=4)
        self.maybe_new_leader(0.3)
        if chance() < 0.8:
            self.add("until_served", "app0", pause=4)
        self.add(back, "n0", pause=pick((2, 12)))
        self.add("release")
        self.start("app4", "y", 1, 2, pause=pick((0, 8)))
        return self.history()

    def stuck(self) -> History:
        """An important pod comes when the only holder of a device is overdue. Another device has victims."""
        pick, chance = self.random.choice, self.random.random
        self.fill("n0", "app0", "a", 1, priority=pick((1, 2)))
        self.fill("n1", "app1", "b", pick((1, 2)), priority=pick((1, 2)))
        if self.features.lock_limit:
            self.add("limit_to_use", value=1)
        self.add(*pick((("stick", "n0", KUBELET),) * 3 + (("stick", "n0", FINALIZER), ("lose", "n0"))))
        # Otherwise the holder may become a victim, and hang only then.
        if chance() < 0.7:
            self.add("delete", "app0")
            self.add("until_stuck", pause=4)
        self.start("app2", "c", 1, 100, pause=2)
        self.maybe_new_leader(0.3)
        self.add("until_served", "app2")
        self.add("release")
        self.add("regain", "n0")
        return self.history()

    def mixed(self) -> History:
        pick = self.random.choice
        base = with_restarts(pick((steps.draw, with_bounds.draw))(self.seed))
        built = 1 + max(n for n, step in enumerate(base.steps) if step.action == "until_available")
        nodes = [step.target for step in base.steps[:built] if step.action == "add_node"]
        later = list(base.steps[built:-1])
        for _ in range(pick((2, 3, 4))):
            node = pick(nodes)
            begin, heal = pick(
                (
                    (Step("lose", node), Step("regain", node)),
                    (Step("stick", node, pick((KUBELET, FINALIZER))), Step("release")),
                    (Step("fall_behind", value=pick(_LAGS)), Step("catch_up")),
                )
            )
            at = self.random.randint(0, len(later))
            later.insert(at + self.random.randint(0, 4), replace(heal, pause=pick((4, 12, 24))))
            later.insert(at, begin)
        return replace(base, steps=(*base.steps[:built], *later, base.steps[-1]))

    # --- steps ---

    def history(self) -> History:
        if self.features.node_group:
            self.steps.insert(self.random.randint(4, len(self.steps)), Step("node_group", value=1))
        return History(self.seed, self.slots, (*self.steps, Step("until_quiet", pause=4)), self.features)

    def add(self, action: str, target: str = "", value: object = None, pause: int = 0) -> None:
        self.steps.append(Step(action, target, value, pause))

    def fill(self, node: str, name: str, subnet: str, replicas: int, **options: int) -> None:
        """Add a node, and start a workload that gets it."""
        self.add("add_node", node)
        self.start(name, subnet, replicas, **options)
        self.add("until_available", name)

    def start(
        self,
        name: str,
        subnet: str,
        replicas: int,
        priority: int,
        pause: int = 0,
        part: str = WHOLE,
        budget: bool = False,
    ) -> None:
        kinds = [("Deployment", {}), ("Deployment", _IN_PLACE)]
        if scene_of(self.seed) == CONTEST:
            kinds += [("Job", {}), ("StatefulSet", {"podManagementPolicy": "Parallel"})]
        kind, spec = self.random.choice(kinds)
        gpu, part = self.random.random() < 0.25, part * self.features.counters
        app = App(kind, subnet, replicas, priority, SMALL, gpu, budget, 0.2, 0.5, spec, grace=2, part=part)
        self.add("start", name, app, pause)

    def maybe_new_leader(self, chance: float) -> None:
        if self.random.random() < chance:
            action, how = self.random.choice(("failover", "restart")), self.random.choice(("stop", "kill"))
            self.add(action, value=how, pause=self.random.choice((0, 1, 2, 4, 8)))
