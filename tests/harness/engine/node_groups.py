"""An engine with a node group. The world stores the placeholders, and plays the machines."""

import itertools

from harness.builders import objects as o
from harness.builders import placeholders
from harness.engine.preempting import Preempting
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.sharing.placeholders import ASK, BLOCK, KEEP, NAMESPACE, ROLE_LABEL, Placeholders
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.node_groups.fleet import fleet_of
from sharing_affinity.engine.features.node_groups.steering import Steering
from sharing_affinity.runtime.scaling.group_status import group_status

POOL = {"pool": "nics"}
ZONE, TYPE = "topology.kubernetes.io/zone", "node.kubernetes.io/instance-type"


def node_group(name="nics", generation=1, status=None, **spec):
    """A group as the API server stores it."""
    usual = {"deviceClassNames": [o.CLASS], "nodeSelector": POOL, "maxNodes": 100}
    stored = {"metadata": o.meta(name, generation=generation), "status": status or {}}
    return placeholders.node_group(name, **usual | spec) | stored


def machine(name, devices=2, slots="4", labels=None, **node):
    """A node of the group with 8 CPUs, and its pool if it has devices."""
    nics = [o.device(f"eth{number}", slots) for number in range(devices)]
    pool = [o.metadata_slice(pool=name), o.device_slice(nics, pool=name)] if nics else []
    return [o.node(name, POOL | (labels or {}), **node), *pool]


def finish(steps, between=lambda: None):
    """Run the rest of a plan, and call ``between`` after each step."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return end.value
        between()


class Scaling(Preempting):
    group = "nics"

    def __init__(self, *raws, mode="off", scoring=True, **options):
        super().__init__(mode, o.device_class(), *raws, scoring=scoring, **options)
        self.steering, self._serial, self.writes = Steering(), itertools.count(), []

    def want(self, *subnets, **pod):
        """Start a pod for each subnet. Returns their names."""
        names = [f"{subnet}-{next(self._serial)}" for subnet in subnets]
        for name, subnet in zip(names, subnets, strict=True):
            self.start(name, subnet, **pod)
        return names

    def boot(self, name, **more):
        node, *pool = machine(name, **more)
        node["metadata"]["creationTimestamp"] = format_time(self.now)
        self.show(node, *pool)

    def remove(self, node):
        for kind, name in (("ResourceSlice", "-dev"), ("SharingAffinitySlice", "-meta"), ("Node", "")):
            if (kind, "", node + name) in self.objects:
                self.gone(kind, node + name)

    def remember(self, name="former", **more):
        """Let the group have a node for a moment."""
        self.boot(name, **more)
        self.now += 10
        self.plan()
        self.remove(name)

    def plan(self):
        return at_once(self.engine.node_planner.plan(self.now, self.steering.resting(self.now), NAMESPACE))

    def wishes(self, group="nics"):
        return [need.wish for need in self.plan().groups[group].nodes]

    def placeholders(self, role):
        pods = (
            raw
            for (kind, namespace, _), raw in self.objects.items()
            if (kind, namespace) == ("Pod", NAMESPACE)
        )
        return [raw for raw in pods if raw["metadata"]["labels"][ROLE_LABEL] == role]

    def asks(self):
        return [raw["metadata"]["name"] for raw in self.placeholders(ASK) if "nodeName" not in raw["spec"]]

    def kept(self):
        return {raw["spec"]["nodeName"] for raw in self.placeholders(KEEP)}

    def blocked(self):
        return {raw["spec"]["nodeName"] for raw in self.placeholders(BLOCK)}

    def admit(self, pod):
        """What admission makes of a placeholder."""
        return pod

    def bind_ask(self, node):
        self.change((NAMESPACE, self.asks()[0]), "spec", nodeName=node)

    def round(self, plan=None):
        """Carry out the orders of one review, with a new plan unless one is given."""
        fleet = fleet_of(self.engine.node_groups, self.group, NAMESPACE, self.now)
        orders = self.steering.review(fleet, plan or self.plan(), self.now)
        for pod in orders.delete:
            self.writes.append(("delete", pod.meta.name))
            self.gone("Pod", pod.meta.name, NAMESPACE)
        keeps = [Placeholders().keep_pod(fleet.group, node) for node in orders.keep]
        keeps += [Placeholders().pod_on(fleet.group, node, BLOCK) for node in orders.block]
        for pod in keeps + [Placeholders().ask_pod(fleet.group, next(self._serial), w) for w in orders.ask]:
            self.writes.append(("create", pod["metadata"]["name"]))
            pod["metadata"] |= {
                "uid": f"uid-{next(self._serial)}",
                "creationTimestamp": format_time(self.now),
            }
            self.show(self.admit(pod))
        asked = orders.pending + len(orders.ask)
        stored = fleet.group.asked_nodes, fleet.group.overdue, fleet.group.limited, fleet.group.released_node
        if (asked, orders.all_overdue, orders.limited, orders.released) != stored:
            status = group_status(fleet, orders, 0, None, self.now)
            shown = {
                "askedNodes": asked,
                "releasedNode": status.get("releasedNode", ""),
                "conditions": status["conditions"],
            }
            raw = self.objects["SharingAffinityNodeGroup", "", self.group]
            self.show({**raw, "status": {**raw.get("status", {}), **shown}})
        return orders

    def steer(self):
        """Review until there is nothing to write. Returns the last orders."""
        for _ in range(10):
            orders = self.round()
            if not (orders.delete or orders.keep or orders.block or orders.ask):
                return orders
        raise AssertionError(f"the placeholders do not come to rest: {self.writes[-10:]}")

    def fail_over(self):
        super().fail_over()
        self.steering = Steering()
