"""A gang gets devices for all the members that it needs, or for none."""

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import nics

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.reports.lock_table import lock_table


def group(name, needed, **spec):
    policy = {"gang": {"minCount": needed}} if needed else {"basic": {}}
    return {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": o.meta(name, "default"),
        "spec": {"schedulingPolicy": policy, **spec},
    }


def members(*names, **spec):
    """Pods of the group that their first letter names. Each needs a device of its own."""
    pods = [o.pod(name, schedulingGroup={"podGroupName": name[0]}, **spec) for name in names]
    return [*(o.claim(name, name) for name in names), *pods]


def settle(w):
    decisions = [decided.decision for decided in w.engine.run_until_settled(w.now, w.new_uuid)]
    placed = [decision for decision in decisions if isinstance(decision, Placed)]
    for decision in placed:
        w.write(decision)
    assert memory.fingerprint(w.engine) == memory.fingerprint(w.restarted().engine)
    return [decision.pod[1] for decision in placed]


def edit_claims(w, *names, **status):
    for name in names:
        raw = w.objects[("ResourceClaim", "default", name)]
        if "allocation" in status:
            raw = {**raw, "metadata": {**raw["metadata"], "annotations": {}}}
        w.show({**raw, "status": {**raw["status"], "reservedFor": [], **status}})


def refuse(w, *names):
    """Mark these members of a gang as refused by kube-scheduler."""
    condition = {"type": "PodScheduled", "status": "False", "message": "pod group is unschedulable"}
    for name in names:
        w.show({**w.objects["Pod", "default", name], "status": {"conditions": [condition]}})


def released(w):
    return [release.name for release in w.engine.deallocations(w.now)]


def test_explain_and_decide_agree_on_how_many_gang_members_fit_on_shared_devices():
    names = [f"a{number}" for number in range(5)]
    claims = (o.claim(name, "A", requests=[o.request(slots="8")]) for name in names)
    w = nics(group("a", 5), *claims, *(o.pod(name, schedulingGroup={"podGroupName": "a"}) for name in names))
    assert settle(w) == []
    for decision in w.decide("a0"), w.engine.explain(("default", "a0"), w.now):
        assert str(decision.finding) == "PodGroup a needs 5 pods, and only 4 get a node and devices"


def test_a_gang_waits_for_its_group_its_members_and_their_claims():
    w = nics(*members("a1"))
    assert settle(w) == []
    assert w.decide("a1").finding == Cause.MISSING_GROUP(group="a")
    claim, pod = members("a2")
    w.show(group("a", 2), pod)
    assert settle(w) == []
    assert w.decide("a1").finding == Cause.INCOMPLETE_GANG(group="a", needed=2, ready=1)
    w.show(claim)
    assert settle(w) == ["a1", "a2"]


def test_the_message_of_a_gang_names_the_config_field_that_a_members_claim_lacks():
    w = nics(group("a", 2), *members("a1"), o.claim("a2"), members("a2")[1])
    assert 'with field "subnetID" in a config of kind NICConfig' in w.decide("a1").message


def test_a_gang_without_room_leaves_the_devices_to_others():
    w = nics(group("a", 3), *members("a1", "a2", "a3"), o.claim("single", "S"), o.pod("single"))
    assert settle(w) == ["single"]
    explained = w.engine.explain(("default", "a1"), w.now)
    assert explained.finding == Cause.GANG_WITHOUT_ROOM(group="a", needed=3, fitting=1).lasts(True)
    assert explained.diagnosis.nodes
    w.release("single")
    assert settle(w) == []
    w.show(group("a", 2))
    assert settle(w) == ["a1", "a2"]
    w.release("a1")
    assert settle(w) == ["a3"]


def test_two_gangs_that_do_not_fit_together_run_one_after_the_other():
    late = members("a2", "b2", created="2026-06-01T00:00:00Z")
    w = nics(group("a", 2), group("b", 2), *members("a1", "b1"), *late)
    first = settle(w)
    for name in first:
        w.release(name)
    assert sorted([first, settle(w)]) == [["a1", "a2"], ["b1", "b2"]]


def test_two_partly_allocated_gangs_are_deallocated_so_that_one_can_start():
    w = nics(group("a", 1), group("b", 1), *members("a1", "b1"))
    settle(w)
    w.show(group("a", 2), group("b", 2), *members("a2", "b2"))
    w = w.restarted()
    assert settle(w) == []
    assert [step.name for step in w.engine.follow_ups.due(w.now)] == ["a1", "b1"]
    edit_claims(w, "a1", "b1")
    refuse(w, "a1", "b1")
    assert released(w) == []
    w.now += w.options.cool_down
    assert released(w) == ["a1", "b1"]
    edit_claims(w, "a1", "b1", allocation=None)
    assert settle(w) in (["a1", "a2"], ["b1", "b2"])
    assert released(w) == []


def test_a_gang_that_kube_scheduler_refuses_is_deallocated_for_another_gang():
    w = nics(group("a", 2), *members("a1", "a2"))
    settle(w)
    edit_claims(w, "a1", "a2")
    w.now += w.options.grace
    assert released(w) == []
    w.show(group("b", 2), *members("b1", "b2"))
    settle(w)
    assert released(w) == [], "their binds may be under way"
    refuse(w, "a1", "a2")
    assert released(w) == ["a1", "a2"]
    edit_claims(w, "a1", "a2", allocation=None)
    assert settle(w) == ["b1", "b2"]


def test_an_allocated_gang_member_blocks_its_host_port_without_an_entry_in_reserved_for():
    port = {"containers": [{"name": "main", "ports": [{"hostPort": 80}]}]}
    w = nics(group("a", 1), *members("a1", **port))
    assert settle(w) == ["a1"]
    edit_claims(w, "a1")
    w.show(o.claim("single", "S"), o.pod("single", **port))
    assert settle(w) == []


@pytest.mark.parametrize("claims", [[], [{"name": "c", "resourceClaimName": "a1"}]])
def test_a_member_without_a_claim_of_its_own_completes_a_gang(claims):
    w = nics(group("a", 2), *members("a1"))
    assert settle(w) == []
    w.show(*members("a2", resourceClaims=claims))
    assert settle(w) == ["a1"]


def test_members_of_a_pod_group_without_a_gang_policy_are_placed_one_by_one():
    assert len(settle(nics(group("a", 0), *members("a1", "a2", "a3")))) == 2


@pytest.mark.parametrize(
    ("spec", "says"),
    [
        ({"resourceClaims": [{"name": "c0", "resourceClaimName": "a1"}]}, "a claim of pod group a"),
        ({"schedulingConstraints": {"topology": [{"key": "rack"}]}}, "topology of PodGroup a"),
        ({"parentCompositePodGroupName": "all"}, "parentCompositePodGroupName"),
    ],
)
def test_a_pod_group_with_unsupported_fields_is_refused(spec, says):
    assert says in nics(group("a", 1, **spec), *members("a1")).decide("a1").message


def test_a_large_gang_with_two_kinds_of_members_is_planned():
    """The first kind changes more pools than the index of the second applies during a decision."""
    nodes = [raw for number in range(300) for raw in o.equipped(f"n{number}", "nic")]
    w = nics(*nodes, group("a", 300), *members(*(f"a{number:03}" for number in range(300))))
    w.show(o.claim("a299", "other", requests=[o.request(selectors=[{"cel": {"expression": "true"}}])]))
    assert len(settle(w)) == 300


def test_new_members_of_a_refused_gang_do_not_each_replan_the_whole_gang(monkeypatch):
    w = nics(group("a", 3), *members("a1", "a2", "a3"))
    settle(w)
    calls, decide = [], Placer.decide
    monkeypatch.setattr(Placer, "decide", lambda *args: calls.append(1) or decide(*args))
    for number in range(4, 54):
        w.show(*members(f"a{number}"))
        for _ in range(2):
            w.engine.work(w.now, w.new_uuid)
            w.extract()
    assert 50 <= len(calls) <= 150


@pytest.mark.parametrize(("policy", "advice"), [("Never", "wait until"), ("Always", "long-running pods")])
def test_a_gang_is_advised_to_wait_only_if_the_pods_on_the_devices_end_by_themselves(policy, advice):
    w = nics(o.claim("holder", "other"), o.pod("holder", restartPolicy=policy))
    assert settle(w) == ["holder"]
    devices = len(lock_table(w.engine.state)[0].devices)
    w.show(group("a", devices), *members(*(f"a{number}" for number in range(devices))))
    finding = w.decide("a0").finding
    assert (finding.cause, advice in finding.advice) == (Cause.GANG_WITHOUT_ROOM, True)
