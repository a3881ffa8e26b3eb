"""The promises of plans and commands. Each function raises `Broken` if its promise does not hold."""

from collections import Counter
from itertools import combinations

from harness.builders import objects as o
from harness.closed_loop.cluster import TICK, Broken
from harness.engine import memory
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.commands import capacity
from sharing_affinity.commands.explain import explanation
from sharing_affinity.engine import durations
from sharing_affinity.engine.adoption.replay import replay
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.drains import DrainSearch
from sharing_affinity.engine.reports.inventory import inventory
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.simulator import foresight, offline
from sharing_affinity.simulator.files.documents import Document


def require(holds, promise, *details):
    if not holds:
        raise Broken(promise, details)


def of_lock_plan(cluster, plan):
    """The waiter fits once the plan's holders are gone, and each of them has to go."""
    waiter, scene = plan.pod[1], with_coming_pods(cluster, plan.pod[1])
    ask, devices = scene.asks[waiter], {device for _, _, device in plan.devices}
    doomed = {
        *scene.ending,
        *(name for other in cluster.engine.preemption.described() for _, name in other.victims),
    }
    victims, preempted = {name for _, name in plan.victims}, {name for _, name in plan.preempted}
    ranked = preempted if plan.repacks else victims | preempted
    require(all(scene.asks[pod].priority < ask.priority for pod in ranked), "victims rank lower")
    preempted |= {pod for pod in doomed - victims if ask.preempts and scene.asks[pod].priority < ask.priority}

    def fits(closed, victims, ending=scene.ending):
        holders = scene.holders(plan.node, closed)
        gone = holders & ({*victims} | ending) if plan.evicts else holders
        joining = {*cluster.waiting()} - gone if plan.evicts else [waiter]
        after = scene.without(gone, {claim for pod in joining for claim in scene.asks[pod].claims(pod)})
        return after.without(preempted, after.held).fits([waiter], plan.node, closed)

    require(fits(devices, victims), "a waiter fits", plan)
    for device in devices:
        # kube-scheduler may preempt a running pod in place of one that ends, so the plan waits for that.
        ends = set() < scene.holders(plan.node, [device]) <= scene.ending
        require(ends or not fits(devices - {device}, victims), "no device is closed for nothing", plan)
    # The share of an ending pod goes to its waiting successor, if that has a higher priority.
    successors = {scene.asks[pod] for pod in cluster.waiting() if scene.asks[pod].priority > ask.priority}
    freeing = {pod for pod in scene.ending if scene.asks[pod] not in successors}
    for victim in victims - scene.ending:
        require(not fits(devices, victims - {victim}, freeing), "no pod is evicted for nothing", plan)


def with_coming_pods(cluster, waiter):
    """A pod counts on its node as soon as it has devices there, or holders are evicted for it."""
    scene = cluster.scene()
    scene.where.update(
        (plan.pod[1], plan.node) for plan in cluster.engine.preemption.described() if plan.evicts
    )
    for pod in cluster.waiting():
        for claim, want in scene.asks[pod].claims(pod).items():
            users = [user["name"] for user in cluster.status_of(claim).get("reservedFor", ())]
            if claim in scene.held and (pod in users or not want.name):
                scene.where[pod] = scene.held[claim].node
    scene.where.pop(waiter, None)
    return scene


def of_evictions(cluster):
    """Each pod for which others were evicted has run, unless it was told that its place is taken. And no pod
    waits for long that a preemption could serve."""
    rounds = {
        entry[-1]: entry[0]
        for index, entry in enumerate(cluster.log)
        if entry[0] in ("evict", "fail") and index >= cluster.first_entry[entry[-1]]
    }
    waiters = {pod for pod, last in rounds.items() if last == "evict"}
    require(not waiters & {*cluster.waiting()} - cluster.ran.keys(), "evictions serve their pod", waiters)
    servable = {pod for pod in cluster.waiting() if _could_preempt(cluster, pod)}
    for _ in range(32):  # a budget wakes no pod, but each is tried again after five minutes
        if not servable:
            return
        cluster.wait(TICK)
        servable = {pod for pod in servable & {*cluster.waiting()} if _could_preempt(cluster, pod)}
    require(not servable, "a pod that a preemption could serve is served", servable)


def _could_preempt(cluster, waiter):
    ask, scene = cluster.asks_of[waiter], with_coming_pods(cluster, waiter)
    lower = {pod for pod in scene.where if scene.asks[pod].priority < ask.priority}
    if ask.gang or not (lower and ask.preempts and ask.wants) or scene.headroom(ask.namespace) <= 0:
        return False

    def is_evictable(pod):
        own = scene.asks[pod]
        users = [
            other for want in own.wants if want.name for other in scene.asks.values() if want in other.wants
        ]
        shares = len(users) > 1 or (users and own.controller)
        return cluster.options.lock_preemption == "evict" and own.wants and not own.gang and not shares

    for node in scene.zones.keys() - cluster.drained:
        here = lower.intersection(scene.pods_on(node))
        able = sorted(filter(is_evictable, here))
        rivals = (p for p in cluster.engine.preemption.described() if p.node == node and p.pod[1] != waiter)
        taken = {d for p in rivals if scene.asks[p.pod[1]].priority >= ask.priority for _, _, d in p.devices}
        for victims in (some for size in range(len(able), -1, -1) for some in combinations(able, size)):
            after = scene.without(victims, ask.claims(waiter))
            devices = scene.machine.units.keys() - taken
            if cluster.may_evict(victims) and after.without(here, after.held).fits([waiter], node, devices):
                return True
    return False


def of_drains(cluster):
    """The first drain that `capacity` suggests moves each pod, and to the node that it names.

    The drain is played without the waiting pods, which would race with the replacements. With Spread, those
    pods also decide whether a replacement packs. So there the nodes are those of a question without them.
    """
    if cluster.engine.state.spreading and cluster.waiting():
        named, nodes = _first_drain(cluster)
        require(all(nodes), "a drain moves its pods", named, nodes)
        cluster = cluster.fork(autoscaling=False)
        for pod in cluster.waiting():
            cluster.end_pod(pod)
        cluster.run()
    named, nodes = _first_drain(cluster)
    require(nodes == named, "a drain moves its pods", named, nodes)


def _first_drain(cluster):
    """Play the first drain in a copy. Returns the nodes that it names, and those of the replacements."""
    drains = DrainSearch(cluster.engine.handle, cluster.now, repacking=False).run().drains
    if not drains:
        return [], []
    drain, played = drains[0], cluster.fork(autoscaling=False)
    cordon = cordon_of(DeviceName(*drain.device.id), "resource.k8s.io/v1")
    played.show({**cordon, "metadata": o.meta(cordon["metadata"]["name"])})
    asks = [played.asks_of[name] for (_, name), _ in drain.moves]
    for pod in [*played.waiting(), *(name for (_, name), _ in drain.moves)]:
        played.end_pod(pod)
    replacements = [played.create(ask) for ask in asks]
    played.run()
    played.now += 2 * durations.READ_RECHECK  # a pod may have waited for a read of its workload
    played.run()
    return [move.node for move in drain.moves], [played.node_of(pod) for pod in replacements]


def of_commands(cluster):
    """`simulate`, `explain`, `capacity` and `preflight -f` agree with each other, and with what happens."""
    simulation = offline.build(map(Document, cluster.objects.values()), cluster.options, now=cluster.now)
    foresight.check_stored(simulation)
    offline.run(simulation)
    pods = [pod for pod in cluster.waiting() if cluster.asks_of[pod].wants]
    said = {pod["name"]: pod for pod in simulation.as_json()["pods"] if pod["name"] in pods}
    nodes = {name: pod["node"] for name, pod in said.items()}
    for name, pod in said.items():
        explained = explanation.explanation(simulation, cluster.key(name))
        require(explained["node"] == pod["node"], "explain agrees with simulate", pod, explained)
    report = capacity.report(simulation, ())
    waiting = sum(entry["pods"] for driver in report["drivers"] for entry in driver["waiting"])
    require(waiting == [*nodes.values()].count(None), "capacity agrees with simulate", report, nodes)
    warned = {
        effect.name.partition("/")[2]
        for effect in replay(inventory(simulation.engine.state), (), [o.DRIVER]).effects
        if effect.kind == "pod"
    }
    keyless = {pod for pod in pods if not all(want.subnet for want in cluster.asks_of[pod].wants)}
    zones = {"", *cluster.scene().zones.values()} if cluster.named("Node") else set()
    with_nodes = {pod for pod in keyless if cluster.asks_of[pod].zone in zones}
    agrees = with_nodes <= warned <= keyless and not any(map(nodes.get, keyless))
    require(agrees, "preflight agrees with simulate", warned, keyless)
    played = _played_at_once(cluster)
    if any(entry[0] == "preempt" for entry in played.log[len(cluster.log) :]):
        # A victim that is already ending changes the scores of nodes. `simulate` shows the other order.
        played = _played_at_once(cluster, decisions_first=True)
    if any(entry[0] == "end" for entry in played.log[len(cluster.log) :]):
        return  # the operator reviews plans ten times a second, so which pod finds the device open is a race
    if any(played.asks_of[pod].spreads for pod in played.nominated):
        return  # its next replica waits for this bind, and other pods may pass meanwhile
    true = {pod: played.ran.get(pod) or played.nominated.get(pod) for pod in pods}
    predicted, found = (Counter((cluster.asks_of[pod].app, on[pod]) for pod in pods) for on in (nodes, true))
    require(predicted == found, "simulate comes true", predicted - found, found - predicted)


def _played_at_once(cluster, *, decisions_first=False):
    """Play a copy of the cluster while time stands still, as in a simulation. So no pod is evicted.

    With Spread, `simulate` shows an operator that has seen the selectors and configs before. For new ones, it
    would only estimate what the pending pods need.
    """
    played = cluster.fork(autoscaling=False)
    played.engine.placer.read_pending_pods(played.engine.extract)
    played.obey = lambda order: None
    if decisions_first:
        played.defers_preemption = True
        played.run()
        played.defers_preemption = False
    played.run()
    return played


def of_questions(cluster):
    """A question leaves the state as it was, and gets the same answer again."""
    cluster.until_plans_are_stored()
    engine, now = cluster.engine, cluster.now

    def answers():
        return (
            [
                (offline.decide(engine, key, now - offline.EPOCH), engine.placer.misfit(key))
                for key in engine.state.pending.in_order()
            ],
            [engine.explain(key, now) for key in engine.state.pending.in_order()],
            at_once(engine.node_planner.plan(now)),
            [
                (one.device.id, one.moves)
                for one in DrainSearch(engine.handle, now, repacking=False).run().drains
            ],
            [
                (one.device.id, one.moves)
                for one in DrainSearch(engine.handle, now, repacking=True).run().drains
            ],
            engine.deallocations(now),
        )

    def state():
        return (
            memory.fingerprint(engine),
            lock_table(engine.state),
            engine.preemption.described(),
            engine.state.pending.reasons(),
            tuple(engine.state.assumed),
        )

    cluster.extract()  # a busy operator may have evaluations left
    before = state()
    answers()
    cluster.extract()
    first = answers()
    differing = [pair for pair in zip(first, answers(), strict=True) if pair[0] != pair[1]]
    require(not differing, "a question gets the same answer again", differing)
    changed = [pair for pair in zip(before, state(), strict=True) if pair[0] != pair[1]]
    require(not changed, "a question changes nothing", changed)
    require(
        memory.fingerprint(engine) == memory.fingerprint(cluster.restarted().engine),
        "memory equals the objects",
    )
