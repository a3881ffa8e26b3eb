"""The promises of node groups. Each function raises `Broken` if its promise does not hold."""

from __future__ import annotations

from collections import Counter
from itertools import combinations

from harness.closed_loop.autoscaler import zones_of
from harness.closed_loop.cluster import TICK
from harness.closed_loop.predictions import require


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
