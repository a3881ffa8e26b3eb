"""An engine in a cluster with priorities, whose kube-scheduler binds a pod only when the test says so."""

from dataclasses import replace

from harness.builders import objects as o
from harness.engine.rollouts import Rolling
from harness.engine.worlds import announced
from sharing_affinity.api import names
from sharing_affinity.api.stored import marks, record
from sharing_affinity.engine import Placed
from sharing_affinity.engine.types import Step


def priority_class(name="high"):
    return {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": o.meta(name)}


class Lagging:
    """Extends `Preempting`. Pods are bound at once until `fall_behind`.

    Releases are carried out while ``releasing``, and allocations are written while ``writing``.
    """

    behind, releasing, writing = False, True, True

    def fall_behind(self):
        self.show(priority_class())
        self.behind, self.unwritten = True, []

    def bind(self, placed):
        if not self.behind:
            self.schedule(placed.pod[1], placed.pod[0])

    def claims_of(self, pod, namespace="default"):
        raw = self.objects["Pod", namespace, pod]
        entries = (*raw["spec"]["resourceClaims"], *raw["status"].get("resourceClaimStatuses", ()))
        found = filter(None, (entry.get("resourceClaimName") for entry in entries))
        return [self.objects["ResourceClaim", namespace, name] for name in found]

    def reserve(self, pod, namespace="default"):
        """The write of kube-scheduler before a bind. Returns the node."""
        uid = self.objects["Pod", namespace, pod]["metadata"]["uid"]
        for claim in self.claims_of(pod, namespace):
            others = [one for one in claim["status"]["reservedFor"] if one["uid"] not in (marks.GUARD, uid)]
            self.set_consumers(claim, *others, {"resource": "pods", "name": pod, "uid": uid})
        return claim["status"]["allocation"]["devices"]["results"][0]["pool"]

    def schedule(self, pod, namespace="default"):
        super().bind(Placed((namespace, pod), "", self.reserve(pod, namespace), ()))

    def refuse_with(self, pod, message, namespace="default"):
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        self.change((namespace, pod), "status", conditions=[condition])

    def set_consumers(self, claim, *consumers):
        self.show({**claim, "status": {**claim["status"], "reservedFor": list(consumers)}})

    def write(self, placed, only=None):
        for write in placed.writes:
            if not self.writing:
                self.unwritten.append(write)
                continue
            consumer = marks.guard_for(write.reserved_for) if write.guarded else write.reserved_for
            claim = announced(self.objects["ResourceClaim", write.namespace, write.name], write)
            self.set_consumers({**claim, "status": {"allocation": write.allocation}}, consumer)

    def turn(self, obey=True):
        more = super().turn(obey)
        releases = self.engine.deallocations(self.now) if self.releasing else ()
        for release in releases:
            self._release(release)
        for uid in (withdrawn := self.engine.state.pop_withdrawn()):
            self.engine.forget(uid)
        for step in self.engine.follow_ups.due(self.now):
            if step.step is Step.UNGUARD:
                claim = self.objects["ResourceClaim", step.namespace, step.name]
                self.set_consumers(claim, *marks.stood_for(claim["status"]["reservedFor"]))
        for key in self.engine.state.old_records().values():
            self._annotate(self.objects["ResourceClaim", *key], None)
        return more or releases or withdrawn

    def _release(self, release):
        claim = self.objects["ResourceClaim", release.namespace, release.name]
        if release.node is not None:
            for name in release.pods.values():
                if marks.resetting(self.objects["Pod", release.namespace, name]):
                    self.refuse_with(name, marks.GAVE_WAY, release.namespace)
            stored = record.decode(claim["metadata"]["annotations"][names.RECORD_ANNOTATION])
            claim = self._annotate(claim, replace(stored, released_from=release.node))
        elif claim["status"]["reservedFor"]:
            return self.set_consumers(claim)
        return self.show({**claim, "status": {}})

    def _annotate(self, claim, stored):
        annotations = {names.RECORD_ANNOTATION: record.encode(stored)} if stored else {}
        self.show(claim := {**claim, "metadata": {**claim["metadata"], "annotations": annotations}})
        return claim

    def gave_way(self):
        return sorted(name for reason, name, _ in self.events if reason == "GaveWay")


class Behind(Lagging, Rolling):
    def __init__(self, *raws, **options):
        super().__init__(*raws, **options)
        self.fall_behind()

    def queue(self, prefix, count, subnet="a", priority=0, **spec):
        for number in range(count):
            assert self.start(f"{prefix}{number}", subnet, priority, **spec)

    def running(self, prefix, count, subnet="a", priority=0, **spec):
        self.queue(prefix, count, subnet, priority, **spec)
        for number in range(count):
            self.schedule(f"{prefix}{number}")

    def node_of(self, pod):
        allocation = self.claims_of(pod)[0].get("status", {}).get("allocation")
        return allocation["devices"]["results"][0]["pool"] if allocation else ""
