"""An engine that preempts locks. The world plays API server, kube-scheduler and controllers for it."""

from harness.builders import objects as o
from harness.engine.worlds import World
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.reasons import PREEMPTION
from sharing_affinity.api.stored.plans import storing
from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.engine.types import LockPreemption, StorePlan


def budget(name, allowed, selector=None, namespace="default"):
    """A PodDisruptionBudget for the pods with the label ``guard: NAME``."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": o.meta(name, namespace),
        "spec": {"selector": {"matchLabels": {"guard": name}} if selector is None else selector},
        "status": {"disruptionsAllowed": allowed},
    }


class Preempting(World):
    """``evicted`` are the names of the victims, in order. Evictions of the pods in ``refusing`` fail."""

    def __init__(self, mode, *raws, **options):
        objects = raws or o.equipped("node-a", "eth1")
        super().__init__(o.device_class(), *objects, lock_preemption=LockPreemption(mode), **options)
        self.evicted, self.refusing, self.answers, self.events = [], set(), {}, []

    def start(
        self, name, subnet, priority=0, *, slots="1", owner="", labels=None, namespace="default", **spec
    ):
        """Create a pod a second later, with a claim as from a template. Returns its devices, if any."""
        self.now += 1.0
        entries = [{"name": "nic", "resourceClaimTemplateName": "nic"}]
        status = {"resourceClaimStatuses": [{"name": "nic", "resourceClaimName": name}]}
        claim = spec.pop("claim", {"requests": [o.request(slots=slots)]})
        created = format_time(self.now - spec.pop("age", 0.0))
        spec = {"priority": priority, "resourceClaims": entries, **spec}
        pod = o.pod(name, namespace=namespace, created=created, status=status, **spec)
        pod["metadata"]["labels"] = labels or {}
        if owner:
            kind, _, controller = owner.partition("/")
            reference = {"apiVersion": "apps/v1", "kind": kind, "name": controller, "controller": True}
            pod["metadata"]["ownerReferences"] = [reference]
        owners = [{"apiVersion": "v1", "kind": "Pod", "uid": pod["metadata"]["uid"], "controller": True}]
        self.show(o.claim(name, subnet, namespace=namespace, ownerReferences=owners, **claim), pod)
        self.run()
        return self.devices(name, namespace)

    def devices(self, name, namespace="default"):
        allocation = self.objects["ResourceClaim", namespace, name].get("status", {}).get("allocation")
        return [result["device"] for result in allocation["devices"]["results"]] if allocation else []

    def closed(self):
        """Each closed device, with its waiter."""
        rows = (row for table in lock_table(self.engine.state) for row in table.devices)
        return {row.device: row.closed_for[1] for row in rows if row.closed_for}

    def end(self, name, namespace="default"):
        self.release(name, namespace)
        self.run()

    def wait(self, seconds):
        until = self.now + seconds
        while self.now < until:
            self.now = min(until, self.now + 2.0)
            self.run()

    def run(self):
        """Take turns until nothing more happens at this time."""
        for _ in range(200):
            if not self.turn():
                return
        raise AssertionError("the engine does not come to rest")

    def turn(self, obey=True):
        """One turn of the control loop. Returns the requests of plans, or whether there is more to do."""
        self.extract()
        decided = self.engine.work(self.now, self.new_uuid)
        for one in decided:
            self.answers |= dict.fromkeys((key[1] for key in one.pods), one.decision)
            if isinstance(one.decision, Placed):
                self.write(one.decision)
                self.bind(one.decision)
        self.engine.plan(self.now)
        orders = self.engine.review_plans(self.now).orders
        for order in orders if obey else ():
            self.obey(order)
        self.events += [
            (notice.reason, notice.name, notice.message) for notice in self.engine.state.pop_notices()
        ]
        return orders or decided or self.engine.extract(0) or self.engine.state.pending.next_at() <= self.now

    def bind(self, placed):
        self.change(placed.pod, "spec", nodeName=placed.node)
        self.change(placed.pod, "status", phase="Running", startTime=format_time(self.now))

    def change(self, key, part, **fields):
        pod = self.objects["Pod", *key]
        self.show({**pod, part: {**pod[part], **fields}})

    def set_conditions(self, key, kind, wanted):
        """Replace a pod's conditions of one type. A write that changes nothing causes no event."""
        stored = self.objects["Pod", *key]["status"].get("conditions", ())
        if [one for one in stored if one["type"] == kind] != [*wanted]:
            self.change(key, "status", conditions=[*(one for one in stored if one["type"] != kind), *wanted])

    def obey(self, order):
        if isinstance(order, StorePlan):
            if self.objects["Pod", *order.pod]["metadata"]["resourceVersion"] == order.resource_version:
                conditions = storing(order.plan, "")["status"]["conditions"] if order.plan else []
                self.set_conditions(order.pod, PREEMPTION, conditions)
            return
        for victim in order.victims:
            if victim.name in self.refusing:
                return
            self.evicted.append(victim.name)
            self.mark_evicted(victim[:2])
            self.change(victim[:2], "metadata", deletionTimestamp=format_time(self.now))

    def mark_evicted(self, key):
        condition = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}
        self.change(key, "status", conditions=[condition])

    def fail_over(self):
        """A new process takes over, which knows only the objects."""
        self.engine = self.restarted().engine
        self.engine.resume_plans(self.now)
