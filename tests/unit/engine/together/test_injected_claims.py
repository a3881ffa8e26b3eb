"""A claim that a webhook has made for one pod is that pod's own, although it has no owner."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, nodes, recreate, remedies

from sharing_affinity.engine.workloads.objects import Answers


def naming(*claims):
    return {"resourceClaims": [{"name": claim, "resourceClaimName": claim} for claim in claims]}


class Injecting(Rolling):
    """The engine has to ask for the ``controllers``. They arrive in the next turn."""

    def __init__(self, *raws, **options):
        super().__init__(*raws, **options)
        self.controllers, self.status = {}, 404

    def control(self, kind, name, *claims):
        raw = workload(kind, name, "", naming(*claims)) | {"metadata": o.meta(name, "default")}
        self.controllers[kind, "default", name] = raw

    def inject(self, name, subnet, owner, claim=""):
        pod, (kind, _, controller) = o.pod(name, **naming(claim or name)), owner.partition("/")
        reference = {"apiVersion": "apps/v1", "kind": kind, "name": controller, "controller": True}
        pod["metadata"] |= {"ownerReferences": [reference], "labels": {"pod-template-hash": subnet}}
        self.show(*([] if claim else [o.claim(name, subnet, requests=[o.request(slots="1")])]), pod)
        self.run()

    def turn(self, obey=True):
        known = self.engine.state.workload_objects
        known.on_demand = True
        if refs := known.most_wanted(100):
            found = {ref: self.controllers[ref] for ref in refs if ref in self.controllers}
            known.note(Answers(found, {ref: self.status for ref in refs if ref not in found}), self.now)
        return super().turn(obey) or bool(known.wanted)


def held(*raws, kind="ReplicaSet", named=()):
    w = Injecting(*raws, mode="evict")
    w.control(kind, "web-a", *named)
    w.inject("web-0", "a", f"{kind}/web-a")
    return w


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("named", "evicted"), [((), ["web-0"]), (("web-0",), [])])
def test_pod_with_an_injected_claim_is_evicted_unless_its_template_names_the_claim(kind, named, evicted):
    w = held(kind=kind, named=named)
    w.start("waiter", "b", 10)
    w.wait(4)
    assert w.evicted == evicted


def test_pods_that_share_an_injected_claim_are_not_evicted():
    w = held()
    w.inject("web-1", "a", "ReplicaSet/web-a", claim="web-0")
    w.terminate("web-1")
    w.start("waiter", "b", 10)
    w.wait(4)
    assert w.evicted == []


def test_pod_with_an_injected_claim_is_not_evicted_until_its_controller_can_be_read():
    w = held()
    controllers, w.controllers, w.status = w.controllers, {}, 500
    w.start("waiter", "b", 10)
    w.wait(20)
    assert w.evicted == []
    w.controllers = controllers
    w.wait(60)
    assert w.evicted == ["web-0"]


def test_preemptor_waits_for_a_controller_read_instead_of_evicting_a_higher_priority_victim():
    w = held(*nodes("n1", "n2"))
    assert w.start("dearer", "c", 5)
    w.start("waiter", "b", 10)
    w.wait(4)
    assert w.evicted == ["web-0"]


def test_new_leader_keeps_the_plan_to_evict_a_pod_with_an_injected_claim():
    w = held()
    w.refusing = {"web-0"}
    w.start("waiter", "b", 10)
    w.wait(4)
    w.fail_over()
    w.engine.state.workload_objects.on_demand, w.refusing = True, set()
    w.extract()
    assert not w.engine.review_plans(w.now).endings
    w.wait(4)
    assert w.evicted == ["web-0"]


@pytest.mark.parametrize("named", [(), ("web-new",)])
def test_rollout_remedy_counts_an_injected_claim_for_each_replica(named):
    w = Injecting(*nodes("n1", "n2", slots="3"))
    w.declare("Deployment", replicas=5, strategy=rolling(1, 0), pod=naming(*named))
    w.control("ReplicaSet", "web-b", *named)
    w.controllers["ReplicaSet", "default", "web-b"]["spec"] = w.objects["Deployment", "default", "web"][
        "spec"
    ]
    for number in range(5):
        w.inject(f"web-{number}", "a", "ReplicaSet/web-a")
    assert w.start("other", "a")
    w.inject("web-new", "b", "ReplicaSet/web-b")
    assert recreate(5) in remedies(w) if named else remedies(w) == ["add 2 clean device(s)"]
