"""The promises of node groups. Each function raises `Broken` if its promise does not hold."""

from collections import Counter
from itertools import combinations

from harness.closed_loop.autoscaler import zones_of
from harness.closed_loop.cluster import TICK
from harness.closed_loop.predictions import require
from harness.closed_loop.workloads import AGENT, ZONES


def of_steering(cluster):
    """Each node of the model brings devices, and the plan knows all that keeps a pod off a node."""
    for deed, promise in (
        ("swallow", "an ask pod ends on a new node"),
        ("pause", "only a node without devices pauses the group"),
        ("rest", "no pod rests that a node could serve"),
    ):
        found = [entry for entry in cluster.log if entry[0] == deed]
        require(not found, promise, found)


def of_added_nodes(cluster):
    unused = cluster.bought.keys() & cluster.named("Node").keys() - cluster.used()
    for node, waste in ({node: cluster.waste(node) for node in unused} | cluster.wasted).items():
        purchase = cluster.bought[node]
        # A slow operator may give a pod another of the nodes only after the removal.
        gone = purchase.pods and all(cluster.ran.get(pod) in waste.nodes for pod in waste.waiting)
        lost = node in cluster.dead | cluster.drained | cluster.replaced
        excused = gone or lost or _was_unforeseeable(purchase, waste)
        require(excused, "no node is added that gets no pod, unless its pods went away", node, purchase.pods)
    scene = cluster.scene()
    worth = (pod for pod, ask in scene.asks.items() if ask.wants and ask.priority >= cluster.cutoff)
    idle = cluster.kept() - {scene.where.get(pod) for pod in worth}
    require(not idle, "only a holder keeps a node", idle)


def _was_unforeseeable(purchase, waste):
    """Only the first node of a kind tells what such a node has. A further zone changes where spreading pods
    may go. A gang that has lost room to others may no longer fit within the maximum."""
    asks = {*waste.waiting.values()}
    if not purchase.known or not asks:
        return not purchase.known
    gangs = (AGENT.app, *(f"{ask.app}-" for ask in asks))
    lost_room = any(
        deed in ("kill", "drain") or (deed == "bind" and not what.startswith(gangs))
        for deed, what, *_ in waste.log
    )
    new_zone = not waste.zones <= purchase.zones
    return all((ask.spreads and new_zone) or (ask.gang and lost_room and waste.limited) for ask in asks)


def of_waiting_pods(cluster):
    """No pod waits that fits on new nodes within the maximum. A gang needs them for all of its members."""
    scene = cluster.scene()
    places = cluster.most - len(scene.zones)
    for pod in cluster.waiting():
        ask = scene.asks[pod]
        if ask.wants and ask.priority >= cluster.cutoff:
            pods = [other for other in cluster.waiting() if scene.asks[other] == ask] if ask.gang else [pod]
            whole = len(pods) + sum(scene.asks[other] == ask for other in scene.where) >= ask.gang
            require(not (whole and _fit(scene, pods, places)), "a pod that a node could serve is served", pod)


def _fit(scene, pods, places):
    """Whether equal pods fit on so many new nodes. Of zones without a node, only a pod can tell."""
    if not pods or places <= 0:
        return not pods
    node = f"new-{places}"
    for zone in {*scene.zones.values(), scene.asks[pods[0]].zone or ZONES[0]} & {*ZONES}:
        for count in range(len(pods), 0, -1):
            if filled := next(scene.with_node(node, zone).placing(pods[:count], node), None):
                return _fit(filled, pods[count:], places - 1)
    return False


AT_REST = (of_steering, of_added_nodes, of_waiting_pods)


def of_scale_up(cluster):
    """Each planned node holds its pods, and no node can be spared. With the nodes, all of these pods run."""
    for _ in range(100):  # a plan leaves out the pods that a slow operator has not answered yet
        if not tuple(cluster.engine.state.pending.unanswered()) or not cluster.turn():
            break
    scene, needs = cluster.scene(), cluster.plan().groups["nics"]
    # Of a kind of node that the group has not had, the plan asks for one, and promises nothing.
    known = [need for need in needs.nodes if need.wish.nodes not in needs.unseen]
    groups = [[pod.meta.name for pod in need.pods] for need in known]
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
    Then the next plan has the rest, here without a maximum. Only a claim that pods share cannot move to a
    further node."""
    group = played.objects["SharingAffinityNodeGroup", "", "nics"]
    played.show({**group, "spec": {**group["spec"], "maxNodes": 1000}})
    asks, before = dict(played.asks_of), set(played.ran)
    wanted = Counter(asks[pod] for pod in served if not any(want.name for want in asks[pod].wants))
    for _ in range(10):
        for need in needs:
            played.add_node(zones_of(need.wish.nodes)[0])
        played.wait(6 * TICK)
        left = wanted - Counter(asks.get(pod) for pod in played.ran.keys() - before)
        needs = [need for need in played.plan().groups["nics"].nodes if zones_of(need.wish.nodes)]
        if not any(played.asks_of[pod.meta.name] in left for need in needs for pod in need.pods):
            break
    # A volume for one pod goes to the first of its pods that finds a node, whichever the plan had.
    taken = {played.asks_of[pod].volume for pod in played.ran.keys() - before if pod in played.asks_of}
    left = [ask for ask in left if not (ask.volume and ask.volume in taken)]
    # So does the rest of a lock limit: the queue serves by age, and a plan takes equal pods together.
    instead = Counter(asks[pod] for pod in played.ran.keys() - before if pod in asks) - wanted
    spent = {ask.namespace for ask in instead if ask.wants and played.scene().headroom(ask.namespace) <= 0}
    left = [ask for ask in left if ask.namespace not in spent]
    gangs = all(ask.gang for ask in left)
    require(not left, "a gang with planned nodes starts" if gangs else "pods with planned nodes run", left)
