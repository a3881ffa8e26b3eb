"""An engine with scores, nodes in zones, and pods that land on them."""

import itertools

from harness.builders import objects as o
from harness.engine.worlds import World
from sharing_affinity.engine import Placed

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
SHUNNED = [{"key": "leaving", "effect": "PreferNoSchedule"}]


def term(app, key=HOST, **more):
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key, **more}


def prefers_node(key, *values):
    match = {"key": key, "operator": "In" if values else "Exists", "values": list(values)}
    return {
        "affinity": {
            "nodeAffinity": {PREFERRED: [{"weight": 1, "preference": {"matchExpressions": [match]}}]}
        }
    }


def prefers_pod(app, kind="podAffinity", **more):
    return {"affinity": {kind: {PREFERRED: [{"weight": 1, "podAffinityTerm": term(app, **more)}]}}}


def requires_pod(app, kind="podAffinity", **more):
    return {"affinity": {kind: {REQUIRED: [term(app, **more)]}}}


def spreads(app, key=ZONE, when="DoNotSchedule", **more):
    return {"topologySpreadConstraints": [term(app, key, maxSkew=1, whenUnsatisfiable=when, **more)]}


def namespace(name, **labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": o.meta(name, labels=labels)}


class Zones(World):
    """Nodes ``n000``, ``n001``, ... with two NICs each. Each third of them is a zone."""

    def __init__(self, nodes, scoring=True, **options):
        self.names = [f"n{number:03}" for number in range(nodes)]
        self.zones = {name: f"z{3 * number // nodes}" for number, name in enumerate(self.names)}
        raws = (raw for name, zone in self.zones.items() for raw in o.equipped(name, labels={ZONE: zone}))
        super().__init__(o.device_class(), *raws, scoring=scoring, **options)
        self._numbers = itertools.count()

    def pod(self, app, subnet="A", replica=False, claim=None, **spec):
        """Add a pod, and a claim unless it has a node. Returns its name."""
        name = f"{app}-{next(self._numbers)}"
        raw = o.pod(name, [name, *spec.pop("claims", ())], **spec)
        raw["metadata"]["labels"] = {"app": app}
        if replica:
            owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "controller": True}
            raw["metadata"]["ownerReferences"] = [owner]
        self.show(raw, *([] if "nodeName" in spec else [o.claim(name, subnet, **claim or {})]))
        return name

    def ask(self, app, **spec):
        return self.decide(self.pod(app, **spec))

    def allocate(self, app, **spec):
        placed = self.ask(app, **spec)
        assert isinstance(placed, Placed), placed
        self.engine.assume(placed)
        self.write(placed)
        return placed

    def bind(self, placed):
        raw = self.objects["Pod", *placed.pod]
        self.show({**raw, "spec": {**raw["spec"], "nodeName": placed.node}})
        return placed.node

    def land(self, app, count=1, **spec):
        """Place and bind pods. Returns their nodes."""
        return [self.bind(self.allocate(app, **spec)) for _ in range(count)]
