"""One seeded run: workloads come and go, things vanish, leaders change, and predictions are checked."""

from contextlib import contextmanager
from random import Random

from harness.closed_loop import node_promises, predictions, troubles, workloads
from harness.closed_loop.cluster import TICK, Broken, Cluster
from harness.closed_loop.pace import Pace

STEPS = 10


class History:
    """``broken`` has the promises that did not hold."""

    def __init__(self, seed):
        self.random = random = Random(seed)
        mode, most = random.choice(("off", "close", "evict", "evict")), random.choice((0, 0, 4, 12))
        machine = workloads.draw_machine(random)
        if most:
            autoscaler, limited = random.choice(("Karpenter", "ClusterAutoscaler")), random.random() < 0.3
            self.cluster = troubles.Troubled(machine, mode, most, autoscaler=autoscaler, limit_range=limited)
        else:
            self.cluster = Cluster(machine, mode)
        self.cluster.on_plan = predictions.of_lock_plan
        self.broken, self._workloads = [], 0
        self.pace = Pace.draw(Random(f"pace {seed}"))
        self.spreads = Random(f"policy {seed}").random() < 1 / 5

    def play(self):
        self.cluster.pace = self.pace
        if self.spreads:
            self.cluster.spread()
        with self._noting():
            self._play(self.cluster, self.random)
        return self.broken

    @contextmanager
    def _noting(self):
        try:
            yield
        except Broken as broken:
            self.broken.append(broken)

    def _play(self, cluster, random):
        for _ in range(random.randint(1, 3)):
            cluster.add_node(random.choice(workloads.ZONES))
        events = [self._deploy] * 8 + [self._retire, self._delete, self._hide, self._lose, cluster.fail_over]
        events += [self._add_trouble, self._add_trouble, self._drain, self._kill] * cluster.autoscaling
        for step in range(STEPS):
            random.choice(events)()
            cluster.run()
            if step == STEPS // 2:
                self._check(predictions.of_questions)
            cluster.wait(random.choice((0, 0, TICK, 3 * TICK)))
        cluster.come_to_rest()
        self._check(
            predictions.of_evictions, predictions.of_drains, *node_promises.AT_REST * cluster.autoscaling
        )
        for _ in range(3):
            self._deploy(claims=True)
        self._check(predictions.of_commands)
        cluster.run()
        self._check(predictions.of_questions, *[node_promises.of_scale_up] * cluster.autoscaling)

    def _check(self, *checks):
        for check in checks:
            with self._noting():
                check(self.cluster)

    def _deploy(self, claims=False):
        """``simulate`` leaves pods without claims to kube-scheduler, so its check has no new ones."""
        ask, replicas = workloads.draw_workload(self.random, f"w{self._workloads}")
        if ask.wants or not claims:
            self._workloads += 1
            self.cluster.deploy(ask, replicas)

    def _name(self):
        self._workloads += 1
        return f"w{self._workloads - 1}"

    def _one_of(self, things):
        return self.random.sample(list(things), min(1, len(things)))

    def _retire(self):
        for ask in self._one_of(self.cluster.replicas):
            self.cluster.retire(ask)

    def _delete(self):
        for pod in self._one_of([pod for pod, ask in self.cluster.asks_of.items() if ask != workloads.AGENT]):
            self.cluster.delete(pod)

    def _hide(self):
        kinds = self.random.choice((["ResourceSlice"], ["ResourceSlice"], ["ResourceSlice", "Node"]))
        for node in self._one_of(self.cluster.named("Node")):
            self.cluster.hide(node, self.random.choice((1, 2)) * TICK, kinds)

    def _add_trouble(self):
        self.cluster.deploy(*troubles.draw_workload(self.random, self._name()))

    def _drain(self):
        for node in self._one_of(self.cluster.named("Node")):
            self.cluster.drain(node)

    def _kill(self):
        for node in self._one_of(self.cluster.named("Node")):
            self.cluster.kill(node)

    def _lose(self):
        for node in self._one_of(self.cluster.named("Node")):
            self.cluster.remove_node(node)
            self.cluster.add_node(self.random.choice(workloads.ZONES))
