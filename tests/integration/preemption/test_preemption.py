"""Closing and evicting on a real control plane, with real controllers and budgets."""

import time
from contextlib import contextmanager

import pytest
from harness.builders.outages import taints
from harness.control_plane.admission import refusing_to_evict
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import MERGE, QUICK_LEASE, answer, command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest

from sharing_affinity.api.parsing.reader import parse_time

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def installed():
    with cluster_with_priorities() as made:
        yield made


@pytest.fixture
def stage(installed):
    with contest(installed[0]) as made:
        yield made


@pytest.fixture
def operate(installed):
    return lambda mode, *flags: running(installed[1], "--fence-settle=0", f"--lock-preemption={mode}", *flags)


@pytest.fixture
def proxy(installed):
    with FaultProxy(installed[0].kubeconfig) as started:
        yield started


def one_nic(stage):
    stage.nics(stage.node("n1"), ["eth1"])


@pytest.mark.parametrize("mode", ["off", "close"])
def test_younger_pods_starve_the_preemptor_only_if_devices_are_not_closed(mode, stage, operate):
    one_nic(stage)
    with operate(mode) as operator:
        stage.hold("a", "first")
        stage.add("urgent", "w", 100)
        stage.told("urgent", "locked to other values" if mode == "off" else "1 holder(s) remain")
        stage.add("second", "a")
        if mode == "off":
            stage.until_bound("second")
        else:
            stage.told("second", "closed for a pod")
            eventually("the stored plan", lambda: stage.plan_of("urgent") == "DevicesClosed")
        stage.delete_pod("first")
        if mode == "close":
            stage.until_bound("urgent")
            eventually("the plan to go", lambda: stage.plan_of("urgent") is None)
        assert bool(stage.node_of("urgent")) != bool(stage.node_of("second"))
        assert bool(operator.metric("closings_total")) is (mode == "close")
    assert stage.evicted == set()


@pytest.mark.parametrize("mode", ["off", "close"])
def test_closing_a_device_costs_restarting_workloads_no_available_replica(mode, stage, operate):
    apps = f"/apis/apps/v1/namespaces/{stage.namespace}"
    services = {"deployments": "web", "statefulsets": "db"}

    def available():
        found = [stage.cluster.request("GET", f"{apps}/{plural}/{app}") for plural, app in services.items()]
        return [
            (one["status"].get("updatedReplicas"), one["status"].get("availableReplicas")) for one in found
        ]

    def uids():
        return {pod["metadata"]["uid"] for app in services.values() for pod in stage.pods(app)}

    one_nic(stage)
    with operate(mode):
        stage.hold("a", "job")
        for plural, app in services.items():
            stage.serve(plural, app, 2, "a")
        stage.add("urgent", "w", 100)
        stage.told("urgent", "locked to other values" if mode == "off" else "5 holder(s) remain")
        before = uids()
        restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "now"}}}}}
        for plural, app in services.items():
            stage.cluster.request("PATCH", f"{apps}/{plural}/{app}", restart, content_type=MERGE)
        eventually("new replicas", lambda: uids().isdisjoint(before) and available() == [(2, 2), (2, 2)])
        assert bool(stage.plan_of("urgent")) is (mode == "close")


def test_deployment_is_evicted_within_its_budget_and_replacements_stay_off_the_device(stage, operate):
    one_nic(stage)
    budget = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}}
    path = f"/apis/policy/v1/namespaces/{stage.namespace}/poddisruptionbudgets/web"
    with operate("evict") as operator:
        stage.serve("deployments", "web", 2, "a")
        holders = {pod["metadata"]["name"] for pod in stage.pods("web")}
        stage.create("policy/v1", "poddisruptionbudgets", "web", spec=budget)
        eventually("the budget", lambda: stage.cluster.request("GET", path)["status"]["disruptionsAllowed"])
        stage.add("urgent", "w", 100)
        eventually("a closing", lambda: stage.plan_of("urgent") == "DevicesClosed", process=operator)
        assert stage.evicted == set()

        stage.ending = False
        stage.cluster.request("PATCH", path, {"spec": {"maxUnavailable": 2}}, content_type=MERGE)
        eventually("the evictions", lambda: stage.evicted == holders, process=operator)
        eventually("replacements", lambda: len(stage.pods("web")) == 4)
        for pod in {pod["metadata"]["name"] for pod in stage.pods("web")} - holders:
            stage.told(pod, "closed for a pod")
        assert not stage.node_of("urgent")
        stage.ending = True
        stage.until_bound("urgent")
        eventually("the Events", lambda: all(stage.events(pod, "EvictedFromDevice") for pod in holders))
        assert operator.metric("evictions_total", 'outcome="evicted"') == 2


def test_refused_evictions_end_at_the_deadline_and_no_pod_is_deleted(installed, stage, proxy, tmp_path):
    one_nic(stage)
    refusing = proxy.add(Rule("POST", "/eviction$", answer=(429, "TooManyRequests")))
    flags = ("--fence-settle=0", "--lock-preemption=evict", "--eviction-deadline=10")
    with running(proxy.kubeconfig(installed[1], tmp_path / "kubeconfig"), *flags) as operator:
        stage.hold("a", "holder")
        stage.add("urgent", "w", 100)
        eventually("a refusal", lambda: refusing.hits, process=operator)
        stage.add("late", "a")
        stage.until_bound("late")
        eventually("the Event", lambda: stage.events("urgent", "EvictionRefused"))
        assert operator.metric("reopenings_total", 'reason="refused"') == 1
    assert refusing.hits > 1
    assert "deletionTimestamp" not in stage.get_pod("holder")["metadata"]


@pytest.mark.parametrize("protected", ["a1", "a2"])
def test_no_holder_is_evicted_while_admission_protects_one(protected, stage, operate):
    one_nic(stage)
    budget = {"minAvailable": 0, "selector": {"matchLabels": {"app": "web"}}}
    path = f"/apis/policy/v1/namespaces/{stage.namespace}/poddisruptionbudgets/web"

    def stored():
        return stage.cluster.request("GET", path), stage.pods("web")

    with operate("evict") as operator:
        stage.hold("a", "a1", "a2", app="web")
        stage.create("policy/v1", "poddisruptionbudgets", "web", spec=budget)
        eventually("the budget", lambda: stored()[0]["status"]["disruptionsAllowed"] == 2)
        eventually("the annotation for autoscalers", lambda: "keeps-node" in str(stage.pods("web")))
        with refusing_to_evict(stage, protected):
            before = stored()
            stage.add("urgent", "w", 100)
            eventually("two rounds", lambda: operator.metric("evictions_total", 'outcome="failed"') >= 2)
            assert stored() == before, "a dry run sets no condition, and uses no budget"
            assert operator.metric("evictions_total", 'outcome="evicted"') == 0
            eventually("the warning", lambda: operator.said("protected from a dry run"))
            assert not operator.said("protected from an eviction")
        stage.until_bound("urgent")
        assert stage.evicted == {"a1", "a2"}
        assert operator.metric("evictions_total", 'outcome="evicted"') == 2


def test_evict_without_pod_conditions_is_refused_at_start(installed):
    done = command(installed[1], "run", "--lock-preemption=evict", "--pod-conditions=false")
    assert (done.returncode, "needs --pod-conditions=true" in done.stderr) == (2, True)


def storing(body):
    return "EvictingHolders" in str(body)


STEPS = {
    "before the plan is stored": ("PATCH", "/urgent/status$", {"where": storing, "hang": 60}),
    "after the plan is stored": ("PATCH", "/urgent/status$", {"where": storing, "delay_answer": 60}),
    "before the first eviction": ("POST", "/a1/eviction$", {"hang": 60}),
    "after the first eviction": ("POST", "/a1/eviction$", {"delay_answer": 60}),
    "after the last eviction": ("POST", "/a2/eviction$", {"delay_answer": 60}),
    "before the allocation": ("PUT", "/resourceclaims/urgent-.*/status$", {"hang": 60}),
    "before the plan is removed": (
        "PATCH",
        "/urgent/status$",
        {"where": lambda b: "$patch" in str(b), "hang": 60},
    ),
}


@pytest.mark.faults
@pytest.mark.parametrize("step", STEPS)
def test_next_leader_finishes_a_preemption_without_extra_victims_when_the_leader_is_killed(
    step, installed, stage, operate, proxy, tmp_path
):
    """Meanwhile the other device becomes cheaper, so a leader that plans again would evict there too."""
    method, path, action = STEPS[step]
    stage.nics(stage.node("n1"))
    stage.ending = "allocation" in step or "removed" in step
    through = proxy.kubeconfig(installed[1], tmp_path / "kubeconfig")
    with running(through, "--fence-settle=0", "--lock-preemption=evict", *QUICK_LEASE) as leader:
        stage.hold("a", "a1", "a2")
        stage.hold("b", "b1", "b2", "b3")
        rule = proxy.add(Rule(method, path, **action))
        stage.add("urgent", "w", 100)
        eventually(step, lambda: rule.hits, process=leader)
        if step == "after the plan is stored":
            eventually("the plan", lambda: stage.plan_of("urgent"))
        leader.kill()
    for name in ("b2", "b3"):
        stage.delete_pod(name)
    stage.add("replacement", "a")
    with operate("evict") as successor:
        victims = {"b1"} if step == "before the plan is stored" else {"a1", "a2"}
        eventually("the evictions", lambda: stage.evicted >= victims, process=successor)
        stage.ending = True
        stage.until_bound("urgent")
        eventually("the plan to go", lambda: stage.plan_of("urgent") is None, process=successor)
        assert stage.evicted == victims
        assert bool(stage.node_of("replacement")) is (victims == {"b1"})


@contextmanager
def viewer(cluster):
    """Give the user viewer the ClusterRole sharing-affinity-view."""
    path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "sharing-affinity-view"}
    subjects = [{"kind": "User", "name": "viewer"}]
    cluster.request("POST", path, {"metadata": {"name": "viewer"}, "roleRef": role, "subjects": subjects})
    try:
        yield
    finally:
        cluster.request("DELETE", f"{path}/viewer")


def test_a_stuck_holder_delays_no_eviction_and_is_named_when_its_node_is_down(stage, operate):
    cluster, old = stage.cluster, stage.path("pod", "old")
    stage.nics(first := stage.node("n1"), ["eth1"])

    def summary():
        views = cluster.request("GET", "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools")["items"]
        return next((v.get("status", {}).get("summary") for v in views if v["spec"]["pool"] == first), None)

    def set_taints(found):
        cluster.request("PATCH", f"/api/v1/nodes/{first}", {"spec": {"taints": found}}, content_type=MERGE)

    with operate("evict", "--reopen-after=3") as operator:
        stage.hold("a", "old")
        stage.nics(second := stage.node("n2"), ["eth1"])
        stage.hold("b", "batch")
        cluster.request("PATCH", old, {"metadata": {"finalizers": ["example.com/slow"]}}, content_type=MERGE)
        try:
            stage.delete_pod("old")
            due = cluster.request("GET", old)["metadata"]["deletionTimestamp"]
            eventually("the holder to be overdue", lambda: time.time() > parse_time(due) + 3)
            stage.add("urgent", "w", 100)
            stage.until_bound("urgent")
            assert (stage.node_of("urgent"), stage.evicted) == (second, {"batch"})
            assert operator.metric("closings_total") == 1, "the stuck holder's device was never closed"

            set_taints(taints(effects=["NoSchedule"]))
            eventually("the view", lambda: summary() == "eth1 subnet=a (1, node down)")
            named = f"pod {stage.namespace}/old on node {first} (down) is Terminating, due to end at {due}"
            assert named in " ".join(command(cluster.kubeconfig, "doctor").stdout.split())
            with viewer(cluster):
                # This user may not list nodes, and learns from the operator's view that one is down.
                (pool,) = answer(cluster, "locks", "--pool", first, "--as", "viewer")["pools"]
                drivers = answer(cluster, "capacity", "--driver", stage.driver, "--as", "viewer")["drivers"]
            (device,) = pool["devices"]
            assert (device["nodeDown"], device["holders"][0]["stuck"][0]["due"]) == (True, due)
            assert drivers[0]["unusable"] == {"DownNode": 1}
            set_taints([])
            eventually("the view", lambda: summary() == "eth1 subnet=a (1)")
        finally:
            cluster.request("PATCH", old, {"metadata": {"finalizers": None}}, content_type=MERGE)
