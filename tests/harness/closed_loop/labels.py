"""The histories of `restarts` with keys from pod labels. Pods are relabelled while they wait or run."""

from harness.closed_loop import predictions
from harness.closed_loop.cluster import TICK
from harness.closed_loop.predictions import require
from harness.closed_loop.restarting import Restarting
from harness.closed_loop.restarts import Restarts
from harness.control_plane import labelled


class Labelling(Restarting):
    """``relabelled`` has the running pods whose label is not that of their claims."""

    def deploy(self, ask, replicas=1):
        """All claims of a pod have the value of its label."""
        first = {"subnet": ask.wants[0].subnet, "source": self.tenancy.source} if ask.wants else {}
        return super().deploy(ask._replace(wants=tuple(w._replace(**first) for w in ask.wants)), replicas)

    def end_pod(self, pod):
        self.relabelled.discard(pod)
        super().end_pod(pod)

    def relabel(self, pod, label):
        """A waiting pod then asks for another subnet. A running one keeps its own."""
        ask = self.asks_of[pod]
        own, config = labelled.split(self.tenancy.source, ask.wants[0].subnet)
        self.log.append((f"relabel {'running' if self.node_of(pod) else 'waiting'}", pod, label))
        if self.node_of(pod):
            (self.relabelled.discard if label == own else self.relabelled.add)(pod)
        else:
            wants = tuple(want._replace(subnet=labelled.join(label, config)) for want in ask.wants)
            self.asks_of[pod] = ask._replace(wants=wants)
            self.replicas[self.asks_of[pod]] = self.replicas.pop(ask)
        labels = self.objects["Pod", *self.key(pod)]["metadata"]["labels"]
        self.change(self.key(pod), "metadata", labels=labels | {labelled.LABEL: label})


def _could_join(cluster, pod):
    scene = predictions.with_coming_pods(cluster, pod)
    closed = {device[1:] for plan in cluster.engine.preemption.described() for device in plan.devices}
    return not scene.asks[pod].gang and any(
        scene.fits([pod], node, [device])
        for node, device in scene.locked() - closed
        if node in scene.zones.keys() - cluster.drained
    )


def of_joining(cluster):
    beside = set(cluster.waiting())
    for _ in range(6):
        if not (beside := {pod for pod in beside & {*cluster.waiting()} if _could_join(cluster, pod)}):
            return
        cluster.wait(TICK)
    require(not beside, "no pod waits beside a device with its value and room", beside)


class Labels(Restarts):
    def __init__(self, seed):
        super().__init__(seed, labelled.SOURCES[seed % 2], Labelling)

    def _play(self, cluster, random):
        super()._play(cluster, random)
        self._relabel()
        cluster.come_to_rest()
        self._check(of_joining, predictions.of_questions)

    def _restart(self):
        self._relabel()
        super()._restart()

    def _relabel(self):
        """Give a running pod, and a waiting one without a controller, a label that another pod has."""
        cluster, source = self.cluster, self.cluster.tenancy.source
        asks = {pod: ask for pod, ask in cluster.asks_of.items() if ask.wants and ask.wants[0].subnet}
        running = [pod for pod in asks if cluster.node_of(pod)]
        held = cluster.scene().held
        waiting = [
            pod
            for pod in cluster.waiting()
            if (ask := asks.get(pod)) and not ask.controller and cluster.replicas[ask] == 1
            if not any(want.name or claim in held for claim, want in ask.claims(pod).items())
        ]
        for pod in (*self._one_of(running), *self._one_of(waiting)):
            for other in self._one_of(running):
                cluster.relabel(pod, labelled.split(source, asks[other].wants[0].subnet)[0])
        cluster.run()
