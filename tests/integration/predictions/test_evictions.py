"""Evictions serve their pod on a busy cluster, with the real kube-scheduler and Eviction API.

The cluster has the controllers of Deployments, so `explain` of a workload is tested here too.
"""

import json

import pytest
from compatibility import schemas
from harness.control_plane import quotas
from harness.control_plane.operator import answer, command, eventually, running

from e2e.api import STRATEGIC_PATCH
from e2e.errors import ApiError

pytestmark = pytest.mark.integration


@pytest.fixture
def operate(installed):
    flags = ("--lock-preemption=evict", "--closed-share=1")
    return lambda *more: running(installed[1], "--fence-settle=0", *flags, *more)


def machine(stage, name="n1", devices=("eth1",)):
    node = stage.node(name, allocatable={"cpu": "8"})
    stage.nics(node, devices)
    return node


def ordinary(stage, app, cpu, priority=1):
    return stage.add_pod(app, templates=(), cpu=cpu, **stage.priority(priority))


def evicting_two_holders(stage):
    """Both are evicted, and end when the test lets them."""
    stage.ending = False
    stage.add("urgent", "w", 100, cpu="4")
    eventually("the evictions", lambda: stage.evicted == {"large", "small"})


def test_preemptor_starts_although_another_pod_takes_the_freed_cpu(stage, operate):
    machine(stage)
    with operate():
        stage.hold("a", "large", cpu="5")
        stage.hold("a", "small")
        rival = ordinary(stage, "rival", "5")
        evicting_two_holders(stage)
        stage.delete_pod("large")
        stage.until_bound(rival)
        stage.told("urgent", "kube-scheduler has to preempt 1 pod(s) on the node (Insufficient cpu)")
        stage.add("replacement", "a")
        stage.told("replacement", "0/1 nodes")
        stage.ending = True
        stage.until_bound("urgent")
        assert (stage.pods("rival"), stage.node_of("replacement")) == ([], "")


def test_preemption_plan_survives_while_its_pool_is_missing(stage, operate):
    machine(stage, "other")
    with operate() as operator:
        stage.hold("b", "vip", priority=100)
        node = machine(stage)
        stage.hold("a", "large", "small")
        evicting_two_holders(stage)
        stage.withdraw(node)
        stage.told("urgent", f"although pool {node} is missing")
        stage.add("replacement", "a")
        stage.nics(node, ["eth1"])
        stage.told("replacement", "closed for a pod")
        stage.ending = True
        stage.until_bound("urgent")
        assert (operator.metric("reopenings_total", 'reason="unfit"'), stage.node_of("replacement")) == (
            0,
            "",
        )


def test_two_preemptors_choose_different_nodes_when_one_node_has_cpu_for_only_one(stage, operate):
    stage.template("x", stage.claim_spec("x"))
    with operate():
        for name, priority in (("n1", 1), ("n2", 2)):
            on = {"kubernetes.io/hostname": machine(stage, name, ("eth1", "eth2"))}
            for subnet in "ab":
                stage.hold(subnet, f"{name}-{subnet}", priority=priority, nodeSelector=on)
        stage.ending = False
        for subnet in "wx":
            stage.add(subnet, subnet, 100, cpu="5")
        eventually("two evictions", lambda: len(stage.evicted) == 2)
        assert sorted(name[:2] for name in stage.evicted) == ["n1", "n2"]
        stage.ending = True
        stage.until_bound("w", "x")


def test_preemptor_gets_an_event_and_evicts_again_when_another_pod_takes_its_device(stage, operate):
    machine(stage, devices=("eth1", "eth2"))
    with operate("--reopen-after=3"):
        stage.hold("a", "first")
        stage.hold("b", "second", priority=2)
        stage.ending = False
        stage.add("waiter", "w", 3)
        eventually("the eviction", lambda: stage.evicted == {"first"})
        stage.hold("a", "vip", priority=100)
        told = "has taken the place; the pod may evict again in 3 s"
        eventually("the Event", lambda: told in str(stage.events("waiter", "DeviceReopened")))
        stage.ending = True
        stage.until_bound("waiter")
        assert stage.evicted == {"first", "second"}


def test_of_two_locked_and_full_nodes_the_one_with_fewer_victims_is_freed(stage, operate):
    crowded, other = machine(stage), machine(stage, "n2")
    for node, cpu, count in ((crowded, "1", 7), (other, "7", 1)):
        for _ in range(count):
            stage.resident(node, node, cpu=cpu, **stage.priority(1))
    with operate():
        stage.hold("a", "alone", nodeSelector={"kubernetes.io/hostname": crowded})
        stage.hold("b", "one", "two")
        stage.add("urgent", "w", 100, cpu="4")
        stage.until_bound("urgent")
        assert (stage.node_of("urgent"), stage.gone("alone")) == (other, False)
        assert (len(stage.pods(crowded)), stage.pods(other)) == (7, [])


def test_a_later_pod_of_higher_priority_shares_the_device_that_is_being_emptied(stage, operate):
    machine(stage, devices=("eth1", "eth2"))
    with operate() as operator:
        stage.hold("a", "a")
        stage.hold("b", "b", priority=2)
        stage.ending = False
        stage.add("first", "w", 3)
        eventually("the eviction", lambda: stage.evicted == {"a"})
        stage.add("second", "w", 100)
        stage.told("second", "locked to other values")
        stage.add("third", "w", 1, nodeSelector={"no": "node"})
        stage.told("third", "0/1 nodes")
        stage.ending = True
        stage.until_bound("first", "second")
        assert (stage.evicted, operator.metric("closings_total")) == ({"a"}, 1)


def test_no_pod_is_evicted_while_a_newly_tainted_free_device_becomes_usable(stage, operate):
    machine(stage)
    with operate("--fence-settle=4") as operator:
        stage.hold("a", "holder")
        new = machine(stage, "n2")
        stage.add("other", "b", 1, nodeSelector={"kubernetes.io/hostname": new, "no": "node"})
        stage.told("other", "0/2 nodes")
        stage.add("urgent", "w", 100)
        stage.until_bound("urgent")
        assert (stage.node_of("urgent"), operator.metric("closings_total")) == (new, 0)


def test_disruption_budget_is_named_and_protects_a_pod_only_while_it_is_ready(stage, operate):
    machine(stage)
    spec = {"minAvailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow"}
    stage.create(
        "policy/v1", "poddisruptionbudgets", "db", spec=spec | {"selector": {"matchLabels": {"app": "db"}}}
    )
    with operate():
        stage.hold("a", "db")
        eventually("the holder to run", lambda: stage.get_pod("db")["status"]["phase"] == "Running")
        stage.add("urgent", "w", 100)
        stage.told("urgent", "PodDisruptionBudget db does not allow their eviction")
        crashed = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
        stage.cluster.request(
            "PATCH", stage.path("pod", "db", "status"), crashed, content_type=STRATEGIC_PATCH
        )
        stage.until_bound("urgent")
        eventually("the Event", lambda: stage.events("db", "EvictedFromDevice"))


def explained(stage, *words, caller=None):
    argv = ("explain", *words, "-n", stage.namespace, "-o", "json")
    done = command(caller or stage.cluster.kubeconfig, *argv)
    content = json.loads(done.stdout)
    schemas.validator("explain").validate(content)
    return done.returncode, content


def report(stage, pod, reason, message, **about):
    """Write an Event as a kubelet does."""
    about |= {"kind": "Pod", **{key: pod["metadata"][key] for key in ("namespace", "name", "uid")}}
    name = f"{about['name']}.{reason.lower()}"
    stage.create("v1", "events", name, involvedObject=about, reason=reason, message=message, type="Warning")


def test_explain_takes_deployments_and_finds_the_holders_that_never_started(stage, operate, monkeypatch):
    monkeypatch.setattr(stage, "_play", lambda pod: None)  # no pod starts
    stage.nics(node := stage.node("n1", allocatable={"cpu": "8"}), ["eth1"])
    viewer = stage.caller("viewer", role="sharing-affinity-view")

    def deploy(name, replicas, subnet):
        template = {"metadata": {"labels": {"app": name}}, "spec": stage.pod_spec((subnet,))}
        spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
        stage.create("apps/v1", "deployments", name, spec=spec)

    def groups(*words, **options):
        code, content = explained(stage, *words, **options)
        causes = [(len(g["pods"]), (g["answer"]["finding"] or {}).get("cause")) for g in content["groups"]]
        return code, causes

    with operate("--grace=1", "--lock-preemption=off"):
        deploy("typo", 2, "a")
        stage.landed("typo", 2)
        deploy("web", 3, "b")
        eventually("the refusals", lambda: groups("deployment/web") == (1, [(3, None)]))
        eventually("the grace", lambda: groups("deploy", "typo") == (1, [(2, "NEVER_STARTED")]))

        holders = stage.pods("typo")
        names = sorted(pod["metadata"]["name"] for pod in holders)
        (group,) = explained(stage, "-l", "app=web", caller=viewer)[1]["groups"]
        assert all(name in group["answer"]["neverStartedHolders"]["values"] for name in names)
        assert "eth1: 2 of 2 holder(s) never started" in command(viewer, "locks", "--pool", node).stdout
        (driver,) = answer(stage.cluster, "capacity", "--driver", stage.driver)["drivers"]
        assert [pod["name"] for pod in driver["neverStarted"]["pods"]] == names

        for pod in holders:
            report(stage, pod, "FailedPrepareDynamicResources", "unknown field mut")
        assert groups("deploy/typo") == (1, [(2, "PREPARE_FAILED")])
        assert "unknown field mut" in explained(stage, "pod", names[0])[1]["finding"]["reason"]
        unseen = explained(stage, "deploy/typo", caller=viewer)[1]["unseen"]
        assert "Event" in [entry["kind"] for entry in unseen]
        report(stage, holders[0], "Pulling", "Pulling image", fieldPath="spec.containers{main}")
        assert sorted(groups("deploy/typo")[1]) == [(1, "NEVER_STARTED"), (1, "PREPARE_FAILED")]

        deploy("idle", 0, "a")
        assert explained(stage, "deploy/idle", caller=viewer)[1]["message"] == "it is scaled to 0"
        assert (
            explained(stage, "cj/night", caller=viewer)[1]["message"] == "it has no pods, or does not exist"
        )
        assert (
            'did you mean "web"?' in command(viewer, "explain", "deploy/webb", "-n", stage.namespace).stderr
        )
        quotas.limit(stage.cluster, stage.namespace, {"pods": "0"})
        eventually("the quota", lambda: is_refused(stage))
        deploy("late", 1, "a")
        eventually("the failure", lambda: "exceeded quota" in explained(stage, "deploy/late")[1]["message"])
        assert groups("deploy/late") == (1, [])


def is_refused(stage):
    body = {"metadata": {"name": "dry"}, "spec": stage.pod_spec()}
    try:
        stage.cluster.request("POST", f"{stage.path('pod')}?dryRun=All", body)
    except ApiError as error:
        return "exceeded quota" in str(error)
    return False
