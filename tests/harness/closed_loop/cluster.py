"""Plays the API server, kube-scheduler, the controllers and the kubelets for one engine."""

import itertools
from collections import Counter
from copy import copy

from harness.builders.objects import FENCE, allocated
from harness.builders.volumes import ZONE
from harness.closed_loop import workloads
from harness.closed_loop.autoscaler import Autoscaled
from harness.closed_loop.judge import Held, Scene
from harness.closed_loop.pace import Pace, Paced
from harness.engine.worlds import START
from sharing_affinity.api.names import POD_CLAIM_ANNOTATION
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION
from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.api.stored.marks import GUARD_ENTRY
from sharing_affinity.engine import Placed, Reason
from sharing_affinity.engine.types import Evict

TICK = 10.0
TIMES = {"close_after": 10.0, "reopen_after": 60.0, "eviction_deadline": 30.0, "grace": 20.0}
REFUSED = {"type": CLAIMS_ALLOCATED, "status": "False"}


class Broken(AssertionError):  # noqa: N818 - a verdict
    """A promise does not hold. The message begins with its name."""

    def __init__(self, promise, detail):
        super().__init__(f"{promise}: {detail}")
        self.promise = promise


class Cluster(Paced, Autoscaled):
    """``log`` has all that was done, and ``first_entry`` its length when each pod was created. ``on_plan`` is
    called with each new plan of the preemption of locks. ``unnamed`` has the claims that the status of a pod
    does not name yet, and ``refused`` the pods whose condition the operator has yet to write."""

    def __init__(self, machine=workloads.PLAIN, mode="off", most=0, tenancy=None, **options):
        self.tenancy, self.namespaces = tenancy or workloads.Tenancy(), {}
        super().__init__(most, *workloads.setting(tenancy), mode=mode, closed_share=1.0, **TIMES | options)
        self.machine = machine
        self.asks_of, self.replicas, self.ends_at, self.away, self.nominated = {}, {}, {}, {}, {}
        self.log, self.ran, self.made, self.born, self.lost = [], {}, 0, {}, set()
        self.ready_at, self.first_entry, self.defers_preemption = {}, {}, False
        self.unnamed, self.refused = {}, set()
        self.on_plan = lambda cluster, plan: None

    def fork(self, **attributes):
        """A copy under a new leader, in which to play a prediction out. Its work takes no time."""
        other = copy(self)
        for name, value in vars(self).items():
            setattr(other, name, copy(value) if isinstance(value, dict | list | set) else value)
        other.pace, other.worked = Pace(), 0.0
        other._uuids, other._serial = (itertools.count(10**6) for _ in range(2))
        vars(other).update(attributes, now=START)  # a standby that has watched from the start
        other.fail_over()
        other.now = self.now
        other.engine.resume_plans(other.now)
        return other

    # What the objects say.

    def named(self, kind, namespace=""):
        return {key[2]: raw for key, raw in self.objects.items() if key[:2] == (kind, namespace)}

    def key(self, name):
        """The namespace and name of a pod or claim."""
        return self.namespaces.get(name, "default"), name

    def node_of(self, pod):
        return self.objects["Pod", *self.key(pod)]["spec"].get("nodeName", "")

    def waiting(self):
        """The pods without a node, in kube-scheduler's order."""
        pods = (pod for pod in self.asks_of if not self.node_of(pod) and pod not in self.ends_at)
        return sorted(pods, key=lambda pod: -self.asks_of[pod].priority)

    def scene(self, priority=0):
        """Nominated pods count for pods that do not have a higher ``priority``."""
        where = {pod: node for pod, node in self.nominated.items() if self.asks_of[pod].priority >= priority}
        where |= {pod: node for pod in self.asks_of if (node := self.node_of(pod))}
        held = {}
        for pod, ask in self.asks_of.items():
            for claim, want in ask.claims(pod).items():
                if allocation := self.status_of(claim).get("allocation"):
                    results = allocation["devices"]["results"]
                    devices = tuple(result["device"] for result in results)
                    exempt = self._exempt(claim, results[0]["pool"], devices) if self.tenancy.limit else ()
                    held[claim] = Held(results[0]["pool"], devices, want, ask.namespace, exempt)
        zones = {name: raw["metadata"]["labels"][ZONE] for name, raw in self.named("Node").items()}
        return Scene(
            self.machine, dict(self.asks_of), zones, where, held, frozenset(self.ends_at), self.tenancy
        )

    def _exempt(self, claim, node, devices):
        """The names of the devices on which a claim does not count for the lock limit.

        No pod or claim of the model tolerates a taint, so none is allocated where it has to leave.
        """
        spec = self.objects["Node", "", node]["spec"] if ("Node", "", node) in self.objects else None
        if spec is not None and spec.get("unschedulable"):
            return devices
        if spec is None or any(taint["key"].endswith("/unreachable") for taint in spec.get("taints", ())):
            users = [
                pod for pod, ask in self.asks_of.items() if claim in ask.claims(pod) and self.node_of(pod)
            ]
            ends = [self.objects["Pod", *self.key(pod)]["metadata"].get("deletionTimestamp") for pod in users]
            if all(end and end <= format_time(self.now) for end in ends):
                return devices
        rules = (raw["spec"] for raw in self.named("DeviceTaintRule").values())
        cordons = [rule["deviceSelector"] for rule in rules if rule["taint"]["key"].endswith("/cordoned")]
        return tuple(one["device"] for one in cordons if one["pool"] == node and one["device"] in devices)

    def status_of(self, claim):
        return self.objects["ResourceClaim", *self.key(claim)].get("status") or {}

    def set_status(self, claim, **status):
        """The operator removes the record of a claim that has lost its allocation."""
        raw = {**self.objects["ResourceClaim", *self.key(claim)], "status": status}
        kept = {k: v for k, v in raw["metadata"].get("annotations", {}).items() if k == POD_CLAIM_ANNOTATION}
        self.show(raw, *([] if status else [{**raw, "metadata": {**raw["metadata"], "annotations": kept}}]))

    # Input.

    def spread(self):
        (driver,) = self.named("SharingAffinityDriver").values()
        self.show({**driver, "spec": {**driver["spec"], "allocationPolicy": "Spread"}})

    def add_node(self, zone="a"):
        self.made += 1
        name = f"node-{self.made:02}"
        node = workloads.node(name, zone)
        node["metadata"]["creationTimestamp"] = format_time(self.now)
        slices = workloads.slices(name, self.machine)
        for device in slices[0]["spec"]["devices"] if self.options.fence_settle else ():
            device["taints"] = [{**FENCE, "timeAdded": format_time(self.now)}]
        self.show(node, *slices)
        if self.machine.agent:
            self.put(self.create(workloads.AGENT), name)
        return name

    def remove_node(self, name):
        self.lost.add(name)
        for pod in [pod for pod in self.asks_of if name in (self.node_of(pod), self.nominated.get(pod))]:
            self.end_pod(pod)
        for pod, raw in self.named("Pod", NAMESPACE).items():
            if raw["spec"].get("nodeName") == name:
                self.gone("Pod", pod, NAMESPACE)
        self.hide(name, 0)
        self.away = {key: entry for key, entry in self.away.items() if not key[1].startswith(name)}
        self.gone("Node", name)

    def hide(self, node, seconds, kinds=("ResourceSlice",)):
        """Let the objects of a node vanish for a while."""
        for kind in kinds:
            for name, raw in self.named(kind).items():
                if name.startswith(node):
                    self.away[kind, name] = self.now + seconds, raw
                    self.gone(kind, name)

    def deploy(self, ask, replicas=1):
        self.show(*([workloads.pod_group(ask)] if ask.gang else []))
        self.show(*workloads.templates(ask), *workloads.gpus() * ask.gpu)
        self._want(ask, replicas)
        return [self.create(ask) for _ in range(1 if ask.ordered else replicas)]

    def _want(self, ask, replicas):
        self.replicas[ask] = replicas
        if ask.controller:
            self.show(workloads.controller(ask, replicas))
        if ask.controller == "Deployment":
            self.show(workloads.replica_set(ask, replicas))

    def scale(self, ask, replicas):
        """As a ReplicaSet, this deletes waiting pods first, and then the youngest."""
        self._want(ask, replicas)
        pods = [pod for pod, own in self.asks_of.items() if own == ask and pod not in self.ends_at]
        for pod in sorted(pods, key=lambda pod: not self.node_of(pod))[replicas:]:
            self.delete(pod)
        self.replace_pods()

    def retire(self, ask):
        del self.replicas[ask]
        if ask.controller:
            self.gone(ask.controller, ask.app, ask.namespace)
        if ask.controller == "Deployment":
            self.gone("ReplicaSet", ask.revision_name, ask.namespace)
        for pod in [pod for pod, own in self.asks_of.items() if own == ask]:
            self.delete(pod)

    def create(self, ask):
        self.made += 1
        self.now += 1.0
        name = f"{ask.app}-{self.made:03}"
        if ask.controller == "StatefulSet":
            name = next(free for n in itertools.count() if (free := f"{ask.app}-{n}") not in self.asks_of)
        if name in self.ran:  # a StatefulSet uses a name again
            self.ran[f"{name} (before {self.made})"] = self.ran.pop(name)
        self.first_entry[name] = len(self.log)
        self.asks_of[name], self.born[name] = ask, (self.now, ask.priority)
        self.namespaces |= dict.fromkeys((name, f"{name}-gpu", *ask.claims(name)), ask.namespace)
        # An open move tells pods apart by the first eight characters of their UIDs.
        uid = f"{self.made:08}-{name}" if ask.surges else f"uid-{name}-{self.made}"
        pod = workloads.pod(name, ask, format_time(self.now), uid)
        self.unnamed[name] = pod["status"].pop("resourceClaimStatuses")
        self.show(pod, *(workloads.claim_of(pod, template) for template in workloads.templates(ask)))
        return name

    def _name_claims(self, pod):
        """kube-controller-manager names the claims within a tick, and before kube-scheduler tries the pod."""
        if statuses := self.unnamed.pop(pod, None):
            self.change(self.key(pod), "status", resourceClaimStatuses=statuses)

    def delete(self, pod):
        if not self.node_of(pod):
            self.end_pod(pod)
        elif pod not in self.ends_at:
            self.ends_at[pod] = self.now + self.asks_of[pod].grace
            self.ready_at.pop(pod, None)
            self.change(self.key(pod), "metadata", deletionTimestamp=format_time(self.ends_at[pod]))

    def end_pod(self, pod):
        self.ends_at.pop(pod, None)
        self.nominated.pop(pod, None)
        self.ready_at.pop(pod, None)
        self.unnamed.pop(pod, None)
        self.refused.discard(pod)
        namespace = self.asks_of[pod].namespace
        self.gone("Pod", pod, namespace)
        if self.asks_of[pod].gpu:
            self.gone("ResourceClaim", f"{pod}-gpu", namespace)
        for claim, want in self.asks_of.pop(pod).claims(pod).items():
            status = self.status_of(claim)
            others = [user for user in status.get("reservedFor", ()) if user["name"] != pod]
            if not want.name:
                self.gone("ResourceClaim", claim, namespace)
            elif others != status.get("reservedFor", []):
                self.set_status(claim, **(status | {"reservedFor": others} if others else {}))

    # Time.

    def wait(self, seconds):
        for _ in range(round(seconds / TICK)):
            if self.worked < TICK:  # a busy operator works on without a break
                self.now += TICK
            self.worked = 0.0
            self._follow_clock()
            self.run()  # the operator may be faster than a controller
            self.replace_pods()
            self.run()
            self.release_claims()
            if self.autoscaling:
                self.autoscale()

    def _follow_clock(self):
        """Let late statuses arrive, hidden objects return, and pods end or become ready."""
        for pod in list(self.unnamed):
            self._name_claims(pod)
        for pod in sorted(self.refused):
            self._write_condition(pod, REFUSED)
        for key, (until, raw) in list(self.away.items()):
            if until <= self.now:
                del self.away[key]
                self.show({**raw, "metadata": {**raw["metadata"], "uid": f"uid-{key}-{self.now}"}})
        for pod in [pod for pod, until in self.ends_at.items() if until <= self.now]:
            self.end_pod(pod)
        for pod in [pod for pod, at in self.ready_at.items() if at <= self.now and not self.is_ready(pod)]:
            self.set_ready(pod, True)

    def come_to_rest(self, quiet=80.0):
        """Wait until nothing was done for a while. Closings repeat by design, and do not count."""
        for _ in range(12):
            before = len(self.log)
            self.wait(quiet)
            if not (
                self.ends_at
                or self.away
                or any(done not in ("close", "end") for done, *_ in self.log[before:])
            ):
                return
        busy = Counter(done for done, *_ in self.log[before:])
        raise Broken("nodes come to rest" if busy["add"] else "pods come to rest", self.log[before:])

    def replace_pods(self):
        for ask, replicas in self.replicas.items():
            for _ in range(self._due(ask, replicas) if ask.controller else 0):
                self.create(ask)

    def _due(self, ask, replicas):
        """How many pods a controller creates now."""
        pods = {pod: own for pod, own in self.asks_of.items() if own.app == ask.app}
        if ask.ordered:
            members = (f"{ask.app}-{ordinal}" for ordinal in range(replicas))
            first = next((pod for pod in members if not self.is_available(pod)), None)
            return int(first is not None and first not in pods)
        if ask.controller == "StatefulSet":
            return replicas - len(pods)
        if ask.controller == "Deployment" and not ask.surges and any(own != ask for own in pods.values()):
            return 0
        return replicas - sum(own == ask and pod not in self.ends_at for pod, own in pods.items())

    # The operator.

    def run(self):
        """Take turns until the operator rests, or has worked for a whole tick."""
        for _ in range(400):
            began = self.now
            if self.worked >= TICK or not self.turn():
                return
            if int(self.now) > int(began):
                self._follow_clock()
        raise Broken("the engine comes to rest", self.log[-6:])

    def turn(self):
        self.extract()
        self.count_budgets()
        self.schedule()
        evicting = {plan.pod[1]: plan for plan in self.engine.preemption.described() if plan.evicts}
        self.postponed = False
        self.take_planning_steps(self._note_plans)
        review = self.take_review()
        self.log += [("end", ending) for ending in review.endings]
        for order in (orders := review.orders):
            self.obey(order)
        decided = self.decide_next()
        for one in decided:
            self._report(one)
        placed = [one.decision for one in decided if isinstance(one.decision, Placed)]
        for decision in placed:
            self.allocate(decision)
        bound = self.schedule()
        for name in (one.pod[1] for one in placed if not one.victims):
            if name in self.waiting() and not self.asks_of[name].gang:
                self.log.append(("refuse", name))
        for notice in self.engine.state.pop_notices():
            self.events.append((notice.reason, notice.name, notice.message))
            if "may evict again" in notice.message:
                self._note_failure(evicting[notice.name])
        is_due = self.postponed or self.engine.state.pending.next_at() <= self.now
        return orders or decided or bound or self.engine.extract(0) or is_due

    def until_plans_are_stored(self):
        """Give a busy operator the turns in which it stores its new plans for evictions."""
        for _ in range(4):
            if all(self._is_stored(plan) for plan in self.engine.preemption.described() if plan.evicts):
                return
            self.turn()

    def _is_stored(self, plan):
        conditions = self.objects["Pod", *plan.pod]["status"].get("conditions", ())
        stored = [one["lastTransitionTime"] for one in conditions if one["type"] == PREEMPTION]
        return stored == [format_time(plan.since)]

    def _report(self, decided):
        """A refused pod gets the operator's condition a moment later. A placed pod loses it at once."""
        decision = decided.decision
        if isinstance(decision, Placed):
            self._write_condition(decision.pod[1])
        elif decision.message and decision.reason is not Reason.EXTRACTION_PENDING:
            self.refused |= {name for _, name in decided.pods}

    def _write_condition(self, pod, *wanted):
        self.refused.discard(pod)
        self.set_conditions(self.key(pod), CLAIMS_ALLOCATED, wanted)

    def allocate(self, decision):
        before = self.scene() if self.tenancy.limit else None
        self.write(decision)
        self.log.append(("allocate", decision.pod[1], decision.node))
        scene = self.scene()
        if not scene.is_sound(decision.node):
            raise Broken("devices are never overbooked or mixed", self.log[-1])
        if not scene.keeps_limit(before, decision.pod[0]):
            raise Broken("no device is locked beyond a lock limit", self.log[-1])

    def _note_plans(self):
        for plan in self.engine.preemption.described():
            if ("close", plan.pod[1], plan.since) not in self.log:
                self.log.append(("close", plan.pod[1], plan.since))
                self.on_plan(self, plan)

    def _note_failure(self, plan):
        self.log.append(("fail", plan.pod[1]))
        if not self.excuse(plan):
            raise Broken("no pod is evicted in vain", (plan, self.events[-1]))

    def excuse(self, plan):
        """The plan's node was lost or drained, or a later pod of higher priority has taken a place there.

        A pod that has lost its allocation since comes later too.
        """
        priority = self.asks_of[plan.pod[1]].priority
        there = {entry[1] for entry in self.log if entry[0] in ("allocate", "bind") and entry[2] == plan.node}
        there |= {other.pod[1] for other in self.engine.preemption.described() if other.node == plan.node}
        since = self.log[self.log.index(("close", plan.pod[1], plan.since)) :]
        cleared = {entry[1].rpartition("-")[0] for entry in since if entry[0] == "clear"}
        higher = (pod for pod in there if self.born[pod][1] > priority)
        later = any(self.born[pod][0] >= plan.since or pod in cleared for pod in higher)
        return later or plan.node in self.lost | self.dead | self.drained

    def obey(self, order):
        if not isinstance(order, Evict):
            return super().obey(order)
        for pod in (victim.name for victim in order.victims):
            if not self.may_evict([pod]):
                return None
            self.mark_evicted(self.key(pod))
            self.log.append(("evict", pod, order.pod[1]))
            self.delete(pod)
        return None

    def may_evict(self, pods):
        asks = Counter(self.asks_of[pod] for pod in pods if self.is_ready(pod))
        return all(self.allowed(ask) is None or count <= self.allowed(ask) for ask, count in asks.items())

    def is_ready(self, pod):
        conditions = self.objects["Pod", *self.key(pod)]["status"].get("conditions", ())
        return any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)

    def is_available(self, pod):
        ready = pod in self.ready_at and self.is_ready(pod)
        return ready and self.ready_at[pod] + self.asks_of[pod].min_ready <= self.now

    def set_ready(self, pod, ready):
        self.ready_at[pod] = self.now if ready else float("inf")
        self.change(self.key(pod), "status", conditions=self._conditions(ready))

    def _conditions(self, ready):
        stamp = {"lastTransitionTime": format_time(self.now)}
        return [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(ready), **stamp}]

    def allowed(self, ask):
        if ask.spare is None or ask not in self.replicas:
            return None
        pods = (pod for pod, own in self.asks_of.items() if own == ask and pod not in self.ends_at)
        return max(0, ask.spare - self.replicas[ask] + sum(map(self.is_ready, pods)))

    def count_budgets(self):
        for ask in self.replicas:
            known = self.objects.get(("PodDisruptionBudget", ask.namespace, ask.app))
            stored = known["status"]["disruptionsAllowed"] if known else None
            if self.allowed(ask) != stored:
                self.show(workloads.budget(ask, self.allowed(ask)))

    def release_claims(self):
        for release in self.engine.deallocations(self.now):
            status = self.status_of(release.name)
            self.log.append(("release", release.name))
            self.set_status(
                release.name, **({"allocation": status["allocation"]} if status.get("reservedFor") else {})
            )

    # kube-scheduler.

    def schedule(self):
        """Bind the pods whose claims are allocated. Returns whether anything was done."""
        before, scene = len(self.log), self.scene()
        for pod in self.waiting():
            ask = self.asks_of[pod]
            claims = ask.claims(pod)
            if self.node_of(pod) or not claims.keys() <= scene.held.keys():
                continue
            self._name_claims(pod)
            if ask.gang:
                self._schedule_gang(ask)
                continue
            scene = self.scene(ask.priority)
            if node := next((node for node in scene.zones if scene.has_room(pod, node)), ""):
                self.put(pod, node)
            elif claims and not (ask.preempts and self._preempt(pod, scene)):
                self._clear(pod)
            scene = self.scene()
        return len(self.log) > before

    def _schedule_gang(self, ask):
        scene, found = self.scene(), {}
        for pod in (pod for pod in self.waiting() if self.asks_of[pod] == ask):
            if ask.claims(pod).keys() <= scene.held.keys():
                for node in [node for node in scene.zones if scene.has_room(pod, node)]:
                    scene.where[pod] = found[pod] = node
        if sum(self.asks_of[pod] == ask for pod in scene.where) >= ask.gang:
            for pod, node in found.items():
                self.put(pod, node)

    def _preempt(self, pod, scene):
        """Nominate a pod, and delete as few pods of lower priority as it needs."""
        ask = self.asks_of[pod]
        node = scene.held[next(iter(ask.claims(pod)))].node
        victims = [other for other in scene.pods_on(node) if self.asks_of[other].priority < ask.priority]
        if node not in scene.zones or not scene.without(victims, scene.held).has_room(pod, node):
            return False
        if self.defers_preemption or (self.nominated.get(pod) == node and self.ends_at.keys() & victims):
            if self.nominated.get(pod) != node:  # no pod of lower priority takes its room meanwhile
                self.nominate(pod, node)
            return True
        units = {self._unit_of(other, scene) for other in victims}
        for unit in sorted(units, key=self._importance):
            if scene.without({*victims} - {*unit}, scene.held).has_room(pod, node):
                victims = [other for other in victims if other not in unit]
        victims = sorted({member for other in victims for member in self._unit_of(other, scene)})
        for other in victims:
            self.delete(other)
        self.nominate(pod, node)
        self.log.append(("preempt", pod, victims))
        return True

    def _unit_of(self, pod, scene):
        ask = self.asks_of[pod]
        return tuple(other for other in scene.where if scene.asks[other] == ask) if ask.whole else (pod,)

    def _importance(self, unit):
        ask = self.asks_of[unit[0]]
        return -ask.priority, not ask.gang, -len(unit), self.born[unit[0]]

    def nominate(self, pod, node):
        self.nominated = {name: there for name, there in (self.nominated | {pod: node}).items() if there}
        self.change(self.key(pod), "status", nominatedNodeName=node)

    def _clear(self, pod):
        """Deallocate a claim that only this pod has reserved."""
        if pod in self.nominated:
            self.nominate(pod, "")
        for claim in self.asks_of[pod].claims(pod):
            if {user["name"] for user in self.status_of(claim).get("reservedFor", ())} <= {pod}:
                self.log.append(("clear", claim))
                self.set_status(claim)
                return

    def put(self, pod, node):
        self._name_claims(pod)
        self.refused.discard(pod)
        ask, raw = self.asks_of[pod], self.objects["Pod", *self.key(pod)]
        entry = {"resource": "pods", "name": pod, "uid": raw["metadata"]["uid"]}
        if ask.gpu:
            claim = self.objects["ResourceClaim", ask.namespace, f"{pod}-gpu"]
            status = allocated(claim, "gpu", pool="gpu", driver=workloads.GPU)["status"]
            status["allocation"].pop("nodeSelector", None)
            self.set_status(f"{pod}-gpu", **status | {"reservedFor": [entry]})
        for claim in self.asks_of[pod].claims(pod):
            status = self.status_of(claim)
            others = [user for user in status.get("reservedFor", ()) if user not in (entry, GUARD_ENTRY)]
            self.set_status(claim, **status | {"reservedFor": [*others, entry]})
        self.nominated.pop(pod, None)
        status = {"phase": "Running", "startTime": format_time(self.now), "nominatedNodeName": ""}
        self.ready_at[pod] = float("inf") if ask.crashes else self.now + ask.warmup
        status["conditions"] = self._conditions(self.ready_at[pod] <= self.now)
        self.show({**raw, "spec": {**raw["spec"], "nodeName": node}, "status": {**raw["status"], **status}})
        self.log.append(("bind", pod, node))
        self.ran[pod] = node
