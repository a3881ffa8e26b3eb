"""`explain` names the PodGroup or the budget that prevents a plan."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of

EVICT, REPACK = "--lock-preemption=evict", "--repack=true"
MEMBER = {"schedulingGroup": {"podGroupName": "train"}}


def gang(size):
    head = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "metadata": {"name": "train"}}
    return {**head, "spec": {"schedulingPolicy": {"gang": {"minCount": size}}}}


def replicas(count, **spec):
    """One on each device of the cluster."""
    yield o.device_class()
    for number in range(count):
        name, node = f"web-{number}", f"n{number}"
        pod = o.pod(name, nodeName=node, status={"phase": "Running"}, **spec)
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "web"}
        pod["metadata"] |= {"ownerReferences": [{**owner, "controller": True}], "labels": {"app": "web"}}
        mine = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": pod["metadata"]["uid"]}
        claim = o.claim(name, "A", ownerReferences=[{**mine, "controller": True}])
        makers = makers_of(pod, claim, count)
        yield from (*o.equipped(node, "eth1"), pod, o.allocated(claim, pool=node))
    yield from makers


def pending_pod(name="waiter", priority=100, **spec):
    return o.claim(name, "W"), o.pod(name, priority=priority, **spec)


def suggestion(cli, raws, *flags):
    return cli.answer("explain", "pod", "waiter", "-f", cli.file(*raws), *flags, code=1).get("suggestion", {})


@pytest.mark.parametrize("flag", [EVICT, REPACK, "--lock-preemption=close"])
def test_explain_says_that_a_pod_in_a_pod_group_cannot_preempt_or_repack(cli, flag):
    raws = [*replicas(3), gang(2), *pending_pod(**MEMBER), *pending_pod("second", **MEMBER)]
    assert "because it is in PodGroup train" in suggestion(cli, raws, flag)["reason"]
    assert suggestion(cli, raws) == {}


def test_explain_does_not_blame_the_pod_group_when_no_node_matches_the_pod(cli):
    raws = [*replicas(1), gang(1), *pending_pod(nodeSelector={"zone": "none"}, **MEMBER)]
    assert suggestion(cli, raws, EVICT) == {}


def test_the_advice_to_delete_a_gang_counts_its_pods(cli):
    raws = [*replicas(2, **MEMBER), gang(2), *pending_pod()]
    assert "delete the 2 pod(s) of the group" in str(suggestion(cli, raws, EVICT))


def test_explain_says_that_holders_in_a_pod_group_are_not_evicted(cli):
    holders = [*replicas(1, **MEMBER), gang(1)]
    assert (
        "evicts no pod of PodGroup default/train"
        in suggestion(cli, [*holders, *pending_pod()], EVICT)["reason"]
    )
    assert suggestion(cli, [*holders, *pending_pod(priority=0)], EVICT) == {}


def test_explain_says_that_holders_in_a_pod_group_are_not_moved(cli):
    raws = [*replicas(3, **MEMBER), gang(3), *pending_pod()]
    (stay,) = cli.answer("explain", "pod", "waiter", "-f", cli.file(*raws), REPACK, code=1)["stays"]
    assert "it is in PodGroup default/train" in stay["reason"]


@pytest.mark.parametrize("flags", [[], ["--lock-preemption=close"]])
def test_explain_names_the_disruption_budget_that_stops_repacking(cli, flags):
    def with_budget(available):
        head = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"}}
        spec = {"minAvailable": available, "selector": {"matchLabels": {"app": "web"}}}
        return [*replicas(3), *pending_pod(), {**head, "spec": spec}]

    reason = suggestion(cli, with_budget(3), REPACK, *flags)["reason"]
    assert "moving 1 pod(s) would free device" in reason
    assert "PodDisruptionBudget default/web does not allow their eviction" in reason
    allowed = cli.answer("explain", "pod", "waiter", "-f", cli.file(*with_budget(2)), REPACK, *flags, code=1)
    assert allowed["outlook"]["cause"] == "AWAITS_MOVES"
