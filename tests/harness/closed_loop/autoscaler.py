"""Plays a node autoscaler for a `Cluster`."""

from collections import Counter
from typing import NamedTuple

from harness.builders.volumes import ZONE
from harness.closed_loop import workloads
from harness.engine.node_groups import Scaling, node_group
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.placeholders import NAMESPACE, WISH_LABEL
from sharing_affinity.engine.features.node_groups.fleet import fleet_of

TIMEOUT = 60
CUTOFF = -10


class Purchase(NamedTuple):
    """The pods for which a node was added. ``known``: the group has had such a node. ``zones`` had a node
    then, and the log had ``entries``."""

    pods: frozenset[str] = frozenset()
    known: bool = True
    zones: frozenset[str] = frozenset()
    entries: int = 0


class Waste(NamedTuple):
    """The moment at which a node was removed that never had a pod."""

    waiting: dict[str, workloads.Ask]
    zones: frozenset[str]
    limited: bool
    log: list
    nodes: frozenset[str]


class Autoscaled(Scaling):
    """``most`` is the maximum of the node group. With 0 there is none. ``bought`` has all added nodes, and
    ``wasted`` those that were removed without ever having had a pod. ``replaced`` are those whose Node was
    missing when another node was added."""

    def __init__(self, most, *raws, **options):
        super().__init__(*raws, **options)
        self.most, self.autoscaling = most, bool(most)
        self.bought, self.wasted, self.dead, self.drained = {}, {}, set(), set()
        self.limited, self.replaced = False, set()
        self.use("Karpenter")

    def use(self, autoscaler):
        """Choose the autoscaler, before the first round."""
        self.cutoff = CUTOFF if autoscaler == "ClusterAutoscaler" else float("-inf")
        if self.most:
            self.show(node_group(autoscaler=autoscaler, maxNodes=self.most, startupTimeoutSeconds=TIMEOUT))

    def round(self, plan=None):
        orders = super().round(plan)
        self.limited = orders.limited
        self.log += [("pause", node) for node in orders.failed]
        self.log += [("rest", rest.pod.meta.name, rest.node) for rest in orders.rests]
        return orders

    def autoscale(self):
        """Steer, bind the ask pods or add their nodes, and remove the nodes that nothing keeps."""
        self.round(plan := self.plan())
        before = Purchase(zones=frozenset(self.scene().zones.values()), entries=len(self.log))
        for pod in fleet_of(self.engine.node_groups, "nics", NAMESPACE, 0.0).asks:
            if not pod.node_name and (zones := zones_of(pod.node_affinity)):
                if not (node := self._node_for(pod, zones)):
                    node = self._buy(pod, zones[0], plan, before)
                elif not (self._seems_to_start(node) or self._seems_bought(node, pod)):
                    self.log.append(("swallow", node))
                self.change(pod.key, "spec", nodeName=node)
        while any("nodeName" in raw["spec"] for raw in self.placeholders("ask")) and not self.away:
            self.round()  # the operator takes a fraction of a second to make room for the real pods
        for node in sorted(self.named("Node").keys() - self._in_use()):
            self.log.append(("remove", node))
            if node in self.bought and node not in self.used():
                self.wasted[node] = self.waste(node)
            self.remove_node(node)

    def used(self):
        """The nodes that have had a pod, other than that of the DaemonSet."""
        return {node for pod, node in self.ran.items() if not pod.startswith(workloads.AGENT.app)}

    def waste(self, node):
        """A pod waits for no node if another has taken its volume or claim, or its gang lacks a pod. At its
        lock limit, a pod needs the lock of another pod of the purchase, and that pod may have gone."""
        scene, alive = self.scene(), Counter(self.asks_of.values())
        taken = {self.asks_of[pod].volume for pod in scene.where} - {""}
        own = {pod: self.asks_of[pod] for pod in self.waiting() if pod in self.bought[node].pods}
        if not self.bought[node].pods <= self.asks_of.keys():
            own = {pod: ask for pod, ask in own.items() if scene.headroom(ask.namespace) > 0}
        in_use = {claim for pod in scene.where for claim in self.asks_of[pod].claims(pod)}
        own = {pod: ask for pod, ask in own.items() if in_use.isdisjoint(ask.claims(pod))}
        waiting = {pod: ask for pod, ask in own.items() if ask.volume not in taken and alive[ask] >= ask.gang}
        since = self.log[self.bought[node].entries :]
        return Waste(waiting, frozenset(scene.zones.values()), self.limited, since, frozenset(scene.zones))

    def _seems_to_start(self, node):
        """Whether a node is young and has no slices."""
        created = parse_time(self.objects["Node", "", node]["metadata"]["creationTimestamp"])
        return self.now < created + TIMEOUT and any(name.startswith(node) for _, name in self.away)

    def _seems_bought(self, node, ask):
        """Whether somebody else has added the node, and not before the ask pod."""
        created = self.objects["Node", "", node]["metadata"]["creationTimestamp"]
        return node not in self.bought and ask.meta.created <= created

    def _asked_on(self):
        return {raw["spec"].get("nodeName") for raw in self.placeholders("ask")}

    def _node_for(self, ask, zones):
        """The node to which kube-scheduler binds an ask pod, if any."""
        scene, used = self.scene(), Counter()
        taken = self.kept() | self.blocked() | self._asked_on() | self.dead
        for other, node in scene.where.items():
            used[node] += scene.asks[other].cpu
        wanted = ask.requests.get("cpu", 0) / 1000
        free = (node for node, zone in scene.zones.items() if node not in taken and zone in zones)
        return next((node for node in free if not wanted or used[node] + wanted <= workloads.CPUS), "")

    def _buy(self, ask, zone, plan, blank):
        """Add a node. It is for the pods of a need that has no unused node yet, or for none."""
        unused = self.named("Node").keys() - self.used() - self.dead - self.drained - plan.expected.keys()
        provided = [purchase.pods for node, purchase in self.bought.items() if node in unused]
        needs = sorted(plan.groups["nics"].nodes, key=lambda need: need.wish.mark() != ask.labels[WISH_LABEL])
        purchases = (
            blank._replace(
                pods=frozenset(pod.meta.name for pod in need.pods), known=need.requests is not None
            )
            for need in needs
            if need.wish.nodes == ask.node_affinity
        )
        node = self.add_node(zone)
        self.bought[node] = next((p for p in purchases if p.pods not in provided), blank)
        self.replaced |= {name for kind, name in self.away if kind == "Node"}
        self.log.append(("add", node))
        return node

    def _in_use(self):
        """A dead machine goes in spite of its pods, and expendable pods keep no node."""
        scene = self.scene()
        pods = {pod: ask for pod, ask in scene.asks.items() if ask != workloads.AGENT}
        counted = {pod for pod, ask in pods.items() if ask.priority >= self.cutoff}
        claims = {claim for pod in counted for claim in pods[pod].claims(pod)}
        nodes = {node for pod, node in scene.where.items() if pod in counted}
        nodes |= {held.node for claim, held in scene.held.items() if claim in claims}
        return (nodes - self.dead) | self.kept() | self._asked_on()


def zones_of(selector):
    """The zones in which a new node meets the selector."""
    return [zone for zone in workloads.ZONES if selector is None or selector.matches("new", {ZONE: zone})]
