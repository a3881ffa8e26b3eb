"""The promises of plans and commands. Each function raises `Broken` if its promise does not hold."""

from __future__ import annotations

from collections import Counter
from itertools import combinations

from harness import objects as o
from harness.closed_loop.cluster import TICK, Broken, zones_of
from sharing_affinity.api.cordons import DeviceName, cordon_of
from sharing_affinity.engine.adoption.replay import replay
from sharing_affinity.inspection import capacity, explanation, foresight, offline
from sharing_affinity.manifests.documents import Document


def require(holds, promise, *details):
    if not holds:
        raise Broken(promise, details)


def of_lock_plan(cluster, plan):
    """The waiter fits once the plan's holders are gone, and each of them has to go."""
    waiter, scene = plan.pod[1], cluster.scene()
    devices = {device for _, _, device in plan.devices}
    for pod in {*cluster.waiting()} - {waiter}:  # a pod counts on its node as soon as it has devices there
        own = (claim for claim, want in scene.asks[pod].claims(pod).items() if not want.name)
        scene.where.update((pod, scene.held[claim].node) for claim in own if claim in scene.held)

    def fits(closed, victims):
        holders = scene.holders(plan.node, closed)
        gone = holders & ({*victims} | scene.ending) if plan.evicts else holders
        return scene.without(gone, scene.asks[waiter].claims(waiter)).fits([waiter], plan.node, closed)

    victims = {name for _, name in plan.victims}
    require(fits(devices, victims), "a waiter fits", plan)
    for device in devices:
        require(not fits(devices - {device}, victims), "no device is closed for nothing", plan)
    for victim in victims - scene.ending:
        require(not fits(devices, victims - {victim}), "no pod is evicted for nothing", plan)


def of_evictions(cluster):
    """Each pod for which others were evicted has run, unless its owner deleted it."""
    waiters = {entry[2] for entry in cluster.log if entry[0] == "evict"}
    require(not waiters & {*cluster.waiting()} - cluster.ran.keys(), "evictions serve their pod", waiters)


def of_scale_up(cluster):
    """Each planned node holds its pods, and no node can be spared. With the nodes, all of these pods run."""
    scene, needs = cluster.scene(), cluster.plan().groups["nics"]
    # Of a kind of node that the group has not had, the plan asks for one, and promises nothing.
    known = [need for need in needs.nodes if need.wish.nodes not in needs.unseen]
    groups = [[name for _, name in need.pods] for need in known]
    rooms = []
    for index, (need, pods) in enumerate(zip(known, groups, strict=True)):
        node, zones = f"new-{index}", zones_of(need.wish.nodes)
        rooms.append([scene.with_node(node, zone) for zone in zones])
        for room in rooms[-1]:
            require(room.fits(pods, node, spreading=False), "a planned node holds its pods", pods)
    served = [pod for pods in groups for pod in pods]
    volumes = [scene.asks[pod].volume for pod in served if scene.asks[pod].volume]
    require(len(volumes) == len({*volumes}), "planned nodes hold their pods together", served)
    for (first, some), (_, more) in combinations(enumerate(groups), 2):
        if not any(scene.asks[pod].spreads for pod in some + more):
            node = f"new-{first}"
            merged = all(one.fits(more, node) for room in rooms[first] for one in room.placing(some, node))
            require(not merged, "no planned node can be spared", some, more)
    if served:
        _add_planned_nodes(cluster.fork(autoscaling=False), known, served)


def _add_planned_nodes(played, needs, served):
    """kube-scheduler's scores may pack pods less tightly than a plan, and pods without claims may take room.
    Then the next plan has the rest. Only a claim that pods share cannot move to a further node."""
    asks, before = dict(played.asks_of), set(played.ran)
    wanted = Counter(asks[pod] for pod in served if not any(want.name for want in asks[pod].wants))
    for _ in range(10):
        for need in needs:
            played.add_node(zones_of(need.wish.nodes)[0])
        played.wait(6 * TICK)
        left = wanted - Counter(asks.get(pod) for pod in played.ran.keys() - before)
        needs = played.plan().groups["nics"].nodes
        if not any(played.asks_of[name] in left for need in needs for _, name in need.pods):
            break
    gangs = all(ask.gang for ask in left)
    require(not left, "a gang with planned nodes starts" if gangs else "pods with planned nodes run", left)


def of_drains(cluster):
    """The first drain that `capacity` suggests moves each pod to the node that it names."""
    for drain in cluster.engine.drains(cluster.now, cluster.new_uuid).drains[:1]:
        played = cluster.fork(autoscaling=False)
        cordon = cordon_of(DeviceName(*drain.device.id), "resource.k8s.io/v1")
        played.show({**cordon, "metadata": o.meta(cordon["metadata"]["name"])})
        asks = [played.asks_of[name] for (_, name), _ in drain.moves]
        for pod in [*played.waiting(), *(name for (_, name), _ in drain.moves)]:
            played.end_pod(pod)
        replacements = [played.create(ask) for ask in asks]
        played.run()
        nodes = [played.node_of(pod) for pod in replacements]
        require(nodes == [move.node for move in drain.moves], "a drain moves its pods", drain.moves, nodes)


def of_commands(cluster):
    """`simulate`, `explain`, `capacity` and `preflight -f` agree with each other, and with what happens."""
    simulation = offline.build(map(Document, cluster.objects.values()), cluster.options, now=cluster.now)
    foresight.check_stored(simulation)
    offline.run(simulation)
    pods = [pod for pod in cluster.waiting() if cluster.asks_of[pod].wants]
    said = {pod["name"]: pod for pod in simulation.as_json()["pods"] if pod["name"] in pods}
    nodes = {name: pod["node"] for name, pod in said.items()}
    for name, pod in said.items():
        explained = explanation.explanation(simulation, ("default", name))
        require(explained["node"] == pod["node"], "explain agrees with simulate", pod, explained)
    report = capacity.report(simulation, ())
    waiting = sum(entry["pods"] for driver in report["drivers"] for entry in driver["waiting"])
    require(waiting == [*nodes.values()].count(None), "capacity agrees with simulate", report, nodes)
    warned = {
        effect.name.partition("/")[2]
        for effect in replay(simulation.engine.inventory(), (), [o.DRIVER]).effects
        if effect.kind == "pod"
    }
    keyless = {pod for pod in pods if not all(want.subnet for want in cluster.asks_of[pod].wants)}
    zones = {"", *cluster.scene().zones.values()} if cluster.named("Node") else set()
    with_nodes = {pod for pod in keyless if cluster.asks_of[pod].zone in zones}
    agrees = with_nodes <= warned <= keyless and not any(map(nodes.get, keyless))
    require(agrees, "preflight agrees with simulate", warned, keyless)
    played = cluster.fork(autoscaling=False)
    played.obey = lambda order: None  # time stands still in a simulation, so no pod is evicted
    played.run()
    if any(entry[0] == "end" for entry in played.log[len(cluster.log) :]):
        return  # the operator reviews plans ten times a second, so which pod finds the device open is a race
    true = {pod: played.ran.get(pod) or played.nominated.get(pod) for pod in pods}
    predicted, found = (Counter((cluster.asks_of[pod].app, on[pod]) for pod in pods) for on in (nodes, true))
    require(predicted == found, "simulate comes true", predicted - found, found - predicted)


def of_questions(cluster):
    """A question leaves the state as it was, and gets the same answer again."""
    engine, now = cluster.engine, cluster.now

    def answers():
        return (
            [(offline.decide(engine, key, now - offline.EPOCH), engine.misfit(key)) for key in engine.pods()],
            [engine.explain(key, now) for key in engine.pods()],
            engine.scale_up_at_once(now),
            engine.drains(now, (f"drain-{n}" for n in range(10**6)).__next__),
            engine.releases(now),
        )

    def state():
        return engine.fingerprint(), engine.lock_table(), engine.plans(), engine.waiting(), engine.assumed()

    before = state()
    answers()
    cluster.extract()
    first = answers()
    require(answers() == first, "a question gets the same answer again")
    require(state() == before, "a question changes nothing")
    require(engine.fingerprint() == cluster.restarted().engine.fingerprint(), "memory equals the objects")
