"""A history in which spread replicas strand capacity, and the promises of repacking."""

from collections import Counter
from random import Random

from harness.closed_loop import node_promises, predictions, workloads
from harness.closed_loop.cluster import TICK
from harness.closed_loop.history import History
from harness.closed_loop.predictions import require
from harness.closed_loop.watched import WatchedCluster, WatchedTroubles, is_movable
from harness.closed_loop.workloads import Ask, Want
from sharing_affinity.simulator import foresight, offline
from sharing_affinity.simulator.files.documents import Document


def could_repack(cluster, waiter):
    """Whether the holders of one device fit on other locks in any order, and then the waiter does."""
    scene = predictions.with_coming_pods(cluster, waiter)
    lasting = (plan for plan in cluster.engine.preemption.described() if plan.evicts or plan.pod[1] != waiter)
    ask, closed = scene.asks[waiter], {device[1:] for plan in lasting for device in plan.devices}
    if scene.headroom(ask.namespace) <= 0:
        return False
    for node, device in {(held.node, d) for held in scene.held.values() for d in held.devices} - closed:
        pods = sorted(scene.holders(node, [device]))
        asks = {scene.asks[pod] for pod in pods}
        simple = all(
            is_movable(one)
            and one.priority <= ask.priority
            and scene.headroom(one.namespace) >= 0
            and not (one.crashes or one.spare == 0 or one.spreads)
            and len(one.wants) == one.wants[0].count == 1
            and one.wants[0].subnet not in {want.subnet for want in ask.wants}
            and len(cluster.nodes_of(one)) == cluster.replicas.get(one)
            and not any(deed == "move" and what.startswith(f"{one.app}-") for deed, what, *_ in cluster.log)
            for one in asks
        )
        simple = simple and cluster.relabelled.isdisjoint(pods)  # such pods do not move
        if len(asks) == 1 and simple and scene.has_room(waiter, node) and node not in cluster.drained:
            scene.where[waiter] = node
            if _moves(cluster, scene, pods, closed | {(node, device)}, waiter):
                return True
            del scene.where[waiter]
    return False


def _moves(cluster, scene, pods, closed, waiter):
    """Whether every choice of places for these pods leads to a place for the waiter."""
    if not pods:
        node = scene.where[waiter]
        locked = {device for _, device in closed if not scene.holders(node, [device])}
        return scene.fits([waiter], node, {device for device in locked if (node, device) in closed})
    after = scene.without(pods[:1])
    others = {there for pod, there in after.where.items() if scene.asks[pod] == scene.asks[pods[0]]}
    nodes = scene.zones.keys() - cluster.drained - cluster.dead
    nodes -= others - {scene.where[pods[0]]} if len(others) == 1 else set()
    zones, own = {scene.zones.get(there) for there in others}, scene.zones.get(scene.where[pods[0]])
    if len(zones) == 1 and own not in zones:  # the workload keeps its second zone
        nodes = {node for node in nodes if scene.zones[node] not in zones}
    found = [
        placed
        for node in nodes
        for device in scene.machine.units
        if (node, device) not in closed and after.holders(node, [device])
        for placed in after.placing(pods[:1], node, [device])
    ]
    return bool(found) and all(_moves(cluster, placed, pods[1:], closed, waiter) for placed in found)


def _servable(cluster, pods):
    asks = cluster.asks_of
    plain = (
        pod for pod in pods if len(asks[pod].wants) == 1 and not (asks[pod].gang or asks[pod].wants[0].name)
    )
    return {pod for pod in plain if could_repack(cluster, pod)}


def of_waiting_pods(cluster):
    servable = _servable(cluster, cluster.waiting())
    for _ in range(32):
        if not servable:
            return
        cluster.wait(TICK)
        servable = _servable(cluster, servable & {*cluster.waiting()})
    require(not servable, "a pod that repacking could serve is served", servable)


def of_moved_pods(cluster):
    """Only an input that has hit the workload itself, or the node to return to, is an excuse."""
    for ask, (plan, _) in cluster.moving.items():
        require(cluster.hit(plan, {ask, plan.node}), "a moved replica runs again", ask, plan)


def of_simulate(cluster):
    """`simulate` says how many pods wait in the end. Between waiters of several workloads, time decides."""
    if len({cluster.asks_of[pod] for pod in cluster.waiting()} - cluster.moving.keys()) > 1:
        return
    if any(cluster.now < at < float("inf") for at in cluster.ready_at.values()):
        return  # it cannot know that these pods become ready
    simulation = offline.build(map(Document, cluster.objects.values()), cluster.options, now=cluster.now)
    foresight.check_stored(simulation)
    said = [pod["name"] for pod in offline.run(simulation).as_json()["pods"] if not pod["node"]]
    played = cluster.fork()
    played.come_to_rest()
    predicted, found = (
        Counter(asks[pod].app for pod in pods if asks[pod].wants)
        for asks, pods in ((cluster.asks_of, said), (played.asks_of, played.waiting()))
    )
    require(predicted == found, "simulate comes true", predicted - found, found - predicted)


class Repackings(History):
    surges = False

    def __init__(self, seed):
        super().__init__(seed)
        random = self.random = Random(seed)
        mode, most = random.choice(("off", "off", "close", "evict")), random.choice((0, 0, 6))
        machine = workloads.draw_machine(random)
        self.cluster = WatchedTroubles(machine, mode, most) if most else WatchedCluster(machine, mode)
        self.cluster.on_plan = predictions.of_lock_plan

    def _play(self, cluster, random):
        for number in range(random.randint(3, 4)):
            cluster.add_node(workloads.ZONES[number % 2])
        for _ in range(random.randint(2, 3)):
            self._service()
            cluster.run()
        cluster.wait(random.choice((0, 5 * TICK, 5 * TICK)))
        events = [self._service, self._deploy, self._hide, cluster.fail_over, cluster.fail_over]
        events += [self._scale, self._scale, self._delete, self._rival, self._retire]
        for turn in range(3):
            self._waiter()
            if not (turn or cluster.autoscaling or cluster.options.lock_preemption != "off"):
                self._check(of_simulate)
            for _ in range(2):
                cluster.run()
                cluster.wait(random.choice((0, TICK, 2 * TICK)))
                random.choice(events)()
            cluster.run()
            self._check(predictions.of_questions)
            cluster.wait(random.choice((0, 6 * TICK)))
        cluster.come_to_rest()
        self._check(of_moved_pods)
        self._check(predictions.of_evictions, of_waiting_pods, *node_promises.AT_REST * cluster.autoscaling)

    def _service(self):
        random, app = self.random, self._name()
        ask, _ = workloads.draw_workload(random, app)
        wants = (Want(random.choice("ab"), random.choice((1, 1, 1, 2))),)
        if ask.gang or not ask.wants or random.random() < 0.6:
            ask = Ask(app, wants, spare=random.choice((None, None, 1)), grace=random.choice((0, 10, 35)))
        controller = random.choice(("ReplicaSet",) * 6 + ("StatefulSet",) * 2 + ("Job",))
        ask = ask._replace(controller=controller, cpu=min(ask.cpu, 2), stays=random.random() < 0.1)
        gpu = random.random() < 0.2 and not self.cluster.autoscaling
        ask = ask._replace(warmup=random.choice((0, 10, 20)), min_ready=random.choice((0, 0, 15)), gpu=gpu)
        if self.surges and controller == "ReplicaSet" and random.random() < 0.7:
            ask = ask._replace(controller="Deployment", surges=True)
        self.cluster.deploy(ask, random.randint(3, 5))

    def _waiter(self):
        random, app = self.random, self._name()
        want = Want(app, random.choice((1, 2, 4)), random.choice((1, 1, 1, 1, 2)))
        ask = Ask(app, (want,), random.choice((0, 1, 3)), priority=random.choice((0, 0, -1, 100)))
        self.cluster.deploy(ask, random.choice((1, 1, 2)))

    def _scale(self):
        for ask in self._one_of([ask for ask in self.cluster.replicas if ask.controller]):
            self.cluster.scale(ask, self.random.randint(1, 6))

    def _rival(self):
        self.cluster.deploy(Ask(self._name(), cpu=self.random.choice((2, 5)), preempts=False), 2)


class BothKindsOfMove(Repackings):
    """Most services are Deployments whose new pods start first. The pods of the others are evicted."""

    surges = True
