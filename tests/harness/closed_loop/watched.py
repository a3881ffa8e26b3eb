"""A cluster that checks each move of repacking. Its engine reads workloads on demand."""

from harness.closed_loop.cluster import Cluster
from harness.closed_loop.new_pod_first import NewPodFirst
from harness.closed_loop.predictions import require
from harness.closed_loop.troubles import Troubled
from sharing_affinity.engine.types import Evict
from sharing_affinity.engine.workloads.objects import BY_UID, KINDS, Answers


def is_movable(ask):
    replaced = ask.controller in ("Deployment", "ReplicaSet", "StatefulSet")
    return replaced and not (ask.gang or ask.stays or any(want.name for want in ask.wants))


class Reading:
    """``reads`` are the objects that were asked for. Those of the ``forbidden`` kinds are refused."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.reads, self.forbidden = [], set()
        self.engine.state.workload_objects.on_demand = True

    def show(self, *raws):
        unwatched = [raw for raw in raws if raw["kind"] in KINDS]
        self.objects |= {
            (raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"]): raw for raw in unwatched
        }
        return super().show(*(raw for raw in raws if raw["kind"] not in KINDS))

    def restarted(self):
        everything = self.objects
        self.objects = {key: raw for key, raw in everything.items() if key[0] not in KINDS}
        fresh, self.objects = super().restarted(), everything
        fresh.engine.state.workload_objects.on_demand = True
        return fresh

    def turn(self):
        return any([super().turn(), self.read()])

    def read(self):
        known = self.engine.state.workload_objects
        if refs := known.most_wanted(100):
            self.reads += refs
            stored = self.objects | {
                (BY_UID, "", raw["metadata"].get("uid")): raw for raw in self.objects.values()
            }
            failed = {ref: 404 for ref in refs if ref not in stored}
            failed |= {ref: 403 for ref in refs if ref.kind in self.forbidden}
            known.note(Answers({ref: stored[ref] for ref in refs if ref not in failed}, failed), self.now)
        return refs


class Watched(NewPodFirst, Reading):
    """``moving`` has the workloads that lack a pod for the sake of a plan, with that plan and their nodes
    before. ``hits`` has the target of each input that may spoil a plan: a workload, or a node."""

    def __init__(self, *args, repack=True, **options):
        super().__init__(*args, repack=repack, clean_reserve=0.0, **options)
        self.moving, self.hits, self.stakes, self.relabelled = {}, [], {}, set()

    def nodes_of(self, ask):
        return [node for pod in self.pods_of(ask) if (node := self.node_of(pod))]

    def pods_of(self, ask):
        return [pod for pod, own in self.asks_of.items() if own == ask and pod not in self.ends_at]

    def plan_of(self, waiter):
        return next((plan for plan in self.engine.preemption.described() if plan.pod[1] == waiter), None)

    # Input.

    def scale(self, ask, replicas):
        self.hits.append(ask)
        self.moving.pop(ask, None)
        super().scale(ask, replicas)

    def retire(self, ask):
        self.hits.append(ask)
        self.moving.pop(ask, None)
        super().retire(ask)

    def delete(self, pod):
        conditions = self.objects["Pod", *self.key(pod)]["status"].get("conditions", ())
        if all(condition["type"] != "DisruptionTarget" for condition in conditions):
            self.hits += [self.asks_of[pod], self.node_of(pod)]
        super().delete(pod)

    def set_ready(self, pod, ready):
        self.hits += [] if ready else [self.asks_of[pod]]
        super().set_ready(pod, ready)

    def stall(self, ask):
        """The controller makes no more pods, as at a quota."""
        self.hits.append(ask)
        del self.replicas[ask]

    def cordon(self, node):
        self.hits.append(node)
        self.show({**self.objects["Node", "", node], "spec": {"unschedulable": True}})

    # Promises.

    def obey(self, order):
        plan = self.plan_of(order.pod[1]) if isinstance(order, Evict) else None
        if plan is None or not plan.repacks:
            self.hits += [self.asks_of[victim.name] for victim in order.victims] if plan else []
            return super().obey(order)
        (victim,) = (victim.name for victim in order.victims)
        ask, nodes = self.asks_of[victim], self.nodes_of(self.asks_of[victim])
        ready = [self.ready_at[pod] for pod in self.pods_of(ask) if self.is_ready(pod)]
        available = sum(since + ask.min_ready <= self.now for since in ready)
        require(order.pod[1] in self.waiting(), "nothing moves while no pod waits", order)
        require(is_movable(ask), "only replicas move", victim)
        require(available >= self.replicas[ask], "a workload that lacks a replica loses none", victim)
        super().obey(order)
        if victim in self.ends_at:
            self.moving[ask] = plan, nodes
            self.log.append(("move", victim))
        return None

    def put(self, pod, node):
        super().put(pod, node)
        ask, scene = self.asks_of[pod], self.scene()
        if all(want.name for want in ask.wants) and ("allocate", pod, node) not in self.log:
            self.hits.append(node)  # kube-scheduler has placed it alone, and knows of no kept room
        if ask not in self.moving or len(nodes := self.nodes_of(ask)) < len(self.moving[ask][1]):
            return
        plan, before = self.moving.pop(ask)
        goes_on = (now := self.plan_of(plan.pod[1])) and now.since == plan.since and self._waits(plan)
        if goes_on and not self.hit(plan):
            apart = ask not in self.stakes[plan.pod, plan.since][1]
            require(len({*nodes}) >= 2 or not apart, "a service keeps two nodes", pod, before, nodes)
            for held in map(scene.held.get, ask.claims(pod)):
                joins = all(scene.holders(node, [device]) - {pod} for device in held.devices)
                require(joins, "a replacement joins a lock", pod)

    def _waits(self, plan):
        return not self.asks_of[plan.pod[1]].claims(plan.pod[1]).keys() <= self.scene().held.keys()

    # Excuses.

    def _note_plans(self):
        """Note the workloads and nodes that a new plan counts on, and the workloads that are on one node."""
        for plan in self.engine.preemption.described():
            if plan.evicts and (plan.pod, plan.since) not in self.stakes:
                moved = {self.asks_of[name] for _, name in plan.victims if plan.repacks}
                subnets = {want.subnet for ask in moved for want in ask.wants}
                targets = {held.node for held in self.scene().held.values() if held.want.subnet in subnets}
                together = {ask for ask in moved if len({*self.nodes_of(ask)}) < 2}
                self.stakes[plan.pod, plan.since] = {plan.node, *moved, *targets}, together, len(self.hits)
        super()._note_plans()

    def hit(self, plan, stakes=None):
        """The later inputs that have hit what a plan counts on."""
        own, _, earlier = self.stakes[plan.pod, plan.since]
        return [target for target in self.hits[earlier:] if target in (stakes or own)]

    def excuse(self, plan):
        return self.hit(plan) or super().excuse(plan)


class WatchedCluster(Watched, Cluster):
    pass


class WatchedTroubles(Watched, Troubled):
    pass
