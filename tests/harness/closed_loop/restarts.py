"""A history with random features, in which workloads restart while the pods of other teams wait."""

from random import Random
from typing import NamedTuple

from harness.closed_loop import node_promises, predictions, repackings, workloads
from harness.closed_loop.cluster import TICK
from harness.closed_loop.history import History
from harness.closed_loop.predictions import require
from harness.closed_loop.restarting import Restarting
from harness.closed_loop.workloads import Ask, Tenancy, Want
from sharing_affinity.engine import durations

TEAMS = ("default", "blue", "green")
CROWD = 7


class Features(NamedTuple):
    """``most`` is the maximum of the node group, and 0 without one."""

    preemption: str
    repack: bool
    limit: int
    share_within: bool
    most: int
    counters: bool

    @classmethod
    def draw(cls, random):
        return cls(
            preemption=random.choice(("off", "close", "evict")),
            repack=random.random() < 0.4,
            limit=random.choice((0, 0, 0, 1, 2, 3)),
            share_within=random.random() < 0.3,
            most=random.choice((0, 0, 0, 4)),
            counters=random.random() < 0.3,
        )


def of_restarts(cluster):
    for _ in range(32):  # each pod is tried again after five minutes
        if not cluster.comebacks:
            return
        cluster.wait(TICK)
    missing = [comeback.describe(cluster.scene()) for comeback in cluster.comebacks.values()]
    require(not missing, "a workload that restarts gets its replicas back", *missing)


class Restarts(History):
    def __init__(self, seed, source="", cluster=Restarting):
        super().__init__(seed)
        random = self.random = Random(seed)
        features = self.features = Features.draw(random)
        machine = (
            workloads.SPLIT if features.counters else random.choice((workloads.ONE_DEVICE, workloads.PLAIN))
        )
        tenancy = Tenancy(features.limit, features.share_within, source)
        self.cluster = cluster(machine, features.preemption, features.most, tenancy, repack=features.repack)
        self.cluster.on_plan = predictions.of_lock_plan
        self._services = set()
        self.is_crowded = self.pace.decision * CROWD > durations.MAX_POD_BACKOFF

    def _play(self, cluster, random):
        for number in range(random.randint(2, 3)):
            cluster.add_node(workloads.ZONES[number % 2])
        for _ in range(random.randint(3, 4)):
            self._service()
            cluster.run()
        self._rival()
        if self.is_crowded:
            self._crowd()
        cluster.wait(random.choice((2, 6)) * TICK)
        events = [self._rival] * 3 + [self._restart, self._service, self._deploy, self._retire, self._delete]
        events += [cluster.fail_over_to_standby, self._new_process]
        for turn in range(3):
            self._restart()
            for _ in range(2):
                cluster.run()
                cluster.wait(random.choice((0, TICK, 2 * TICK)))
                random.choice(events)()
            cluster.run()
            if turn == 1:
                self._check(predictions.of_questions)
            cluster.wait(random.choice((TICK, 6 * TICK)))
        cluster.come_to_rest()
        self._check(of_restarts, repackings.of_moved_pods, predictions.of_evictions, predictions.of_drains)
        self._check(*[repackings.of_waiting_pods] * self.features.repack)
        self._check(*node_promises.AT_REST * cluster.autoscaling)
        self._rival()
        self._check(*[predictions.of_commands] * (not self.features.repack))  # `simulate` also plays moves
        cluster.run()
        self._check(*[node_promises.of_scale_up] * cluster.autoscaling)

    def _service(self):
        random, app = self.random, self._name()
        controller = random.choice(("Deployment",) * 3 + ("StatefulSet",) * 2 + ("ReplicaSet",))
        want = Want(random.choice("abc"), random.choice((1, 1, 2, 4)))
        ask = Ask(
            app,
            (want,),
            cpu=random.choice((0, 0, 1)),
            priority=random.choice((0, 0, 0, 10, 1000)),
            spare=random.choice((None, None, None, 1)),
            grace=random.choice((10, 20, 45, 90)),
            controller=controller,
            warmup=random.choice((0, 0, 10, 20)),
            min_ready=random.choice((0, 0, 10, 40)),
            namespace=random.choice(TEAMS[:2]),
            ordered=controller == "StatefulSet" and random.random() < 0.6,
        )
        if self.is_crowded and random.random() < 0.6:
            # Its next pods are refused while the old ones end, and then queue behind the crowd.
            whole = (want._replace(slots=workloads.SLOTS),)
            ask = ask._replace(wants=whole, priority=0, controller="ReplicaSet", ordered=False)
        self._services.add(app)
        self.cluster.deploy(ask, random.randint(1, 6 if ask.wants[0].slots == 1 else 3))

    def _rival(self):
        """A pod with a value of its own, mostly of a team that has no service."""
        random, app = self.random, self._name()
        ask = Ask(
            app,
            (Want(app, random.choice((1, 1, 4))),),
            priority=random.choice((-5, 0, 0, 0, 10, 100)),
            controller=random.choice(("", "ReplicaSet")),
            namespace=random.choice((*TEAMS, TEAMS[-1])),
        )
        self.cluster.deploy(ask)

    def _crowd(self):
        """Fill the clean devices, and leave so many pods waiting that their retries can take all turns."""
        scene = self.cluster.scene()
        clean = len(scene.zones) * min(len(scene.machine.units), workloads.UNITS) - len(scene.locked())
        for app in (self._name() for _ in range(clean + CROWD)):
            self.cluster.deploy(Ask(app, (Want(app),), cpu=0, controller="", namespace=TEAMS[-1]))

    def _restart(self):
        """Restart up to three services at once. Those that change their setting get the same new one."""
        cluster, random = self.cluster, self.random
        apps = self._services - cluster.comebacks.keys()
        running = [ask for ask in cluster.replicas if ask.app in apps and cluster.nodes_of(ask)]
        chosen = random.sample(running, min(random.choice((1, 1, 2, 3)), len(running)))
        subnet = random.choice("abcxyz")
        changes = {ask: self._next_revision(ask, subnet) for ask in chosen}
        cluster.restart(changes, lambda ask: random.choice((0, ask.grace // 2, ask.grace)))

    def _next_revision(self, ask, subnet):
        if ask.controller == "ReplicaSet":
            return ask
        changed = tuple(want._replace(subnet=subnet) for want in ask.wants)
        return ask._replace(revision=ask.revision + 1, wants=self.random.choice((ask.wants, changed)))

    def _new_process(self):
        self.cluster.start_new_process(self.random.choice((0, TICK)))
