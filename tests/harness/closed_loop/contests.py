"""A history in which important pods meet full nodes, and things happen while their victims end."""

from random import Random

from harness.closed_loop import predictions, workloads
from harness.closed_loop.cluster import TICK, Cluster
from harness.closed_loop.history import History


class Contest(History):
    def __init__(self, seed):
        super().__init__(seed)
        random = self.random = Random(seed)
        settle = random.choice((0.0, 0.0, 5.0))
        self.cluster = Cluster(workloads.draw_machine(random), "evict", fence_settle=settle)
        self.cluster.on_plan = predictions.of_lock_plan

    def _play(self, cluster, random):
        for _ in range(random.randint(1, 3)):
            cluster.add_node(random.choice(workloads.ZONES))
            for _ in range(3):
                self._deploy_with((0, 0, 10))
            cluster.wait(2 * TICK)
        events = [self._deploy, self._rival, self._hide, self._delete, cluster.add_node, cluster.fail_over]
        for _ in range(3):
            for _ in range(random.randint(1, 2)):
                self._deploy_with((100, 100, 200, 300))
            for _ in range(2):
                cluster.run()
                random.choice(events)()
                cluster.run()
                cluster.wait(random.choice((0, TICK)))
            cluster.wait(random.choice((0, 3 * TICK)))
        cluster.come_to_rest()
        self._check(predictions.of_evictions, predictions.of_questions)

    def _deploy_with(self, priorities):
        ask, replicas = workloads.draw_workload(self.random, self._name())
        priority = self.random.choice(priorities) if ask.wants and not ask.gang else 0
        self.cluster.deploy(ask._replace(priority=priority), min(replicas, 2) if priority > 10 else replicas)

    def _rival(self):
        self.cluster.deploy(workloads.Ask(self._name(), cpu=self.random.choice((2, 5))), 2)
