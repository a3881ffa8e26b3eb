"""Plays a node autoscaler for a `Cluster`."""

from __future__ import annotations

from collections import Counter

from harness.closed_loop import workloads
from harness.node_groups import Scaling, node_group
from harness.volumes import ZONE
from sharing_affinity.api.placeholders import NAMESPACE


class Autoscaled(Scaling):
    """``most`` is the maximum of the node group. With 0 there is none."""

    def __init__(self, most, *raws, **options):
        group = [node_group(maxNodes=most, startupTimeoutSeconds=60)] if most else []
        super().__init__(*raws, *group, **options)
        self.autoscaling = bool(most)

    def autoscale(self):
        """Steer, bind the ask pods or add their nodes, and remove the nodes that nothing keeps."""
        self.round()
        for name in self.asks():
            ask, scene = self.engine.fleet("nics", NAMESPACE).asks, self.scene()
            pod = next(pod for pod in ask if pod.meta.name == name)
            taken = self.kept() | {other.node_name for other in ask}
            zones = zones_of(pod.node_affinity)
            used = Counter()
            for other, node in scene.where.items():
                used[node] += scene.asks[other].cpu
            room = workloads.CPUS - pod.requests.get("cpu", 0) / 1000
            free = (
                n for n, zone in scene.zones.items() if n not in taken and zone in zones and used[n] <= room
            )
            if not (node := next(free, "")):
                node = self.add_node(zones[0])
                self.log.append(("add", node))
            self.change((NAMESPACE, name), "spec", nodeName=node)
        while any("nodeName" in raw["spec"] for raw in self.placeholders("ask")) and not self.away:
            self.round()  # the operator takes a fraction of a second to make room for the real pods
        scene = self.scene()
        taken = self.kept() | {raw["spec"].get("nodeName") for raw in self.placeholders("ask")}
        taken |= {node for pod, node in scene.where.items() if scene.asks[pod] != workloads.AGENT}
        for node in sorted(scene.zones.keys() - taken - {held.node for held in scene.held.values()}):
            self.log.append(("remove", node))
            self.remove_node(node)


def zones_of(selector):
    """The zones in which a new node meets the selector."""
    return [zone for zone in workloads.ZONES if selector is None or selector.matches("new", {ZONE: zone})]
