"""Restart, takeover, gates and blindness: the operator process is killed, cut off and started anew on
purpose."""

import json
import re
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import (
    MERGE,
    QUICK_LEASE,
    RECORD,
    SUBNET,
    SYSTEM,
    Site,
    account,
    command,
    eventually,
    running,
)
from harness.control_plane.scheduler import LIKED, PICKY, SERVED

from e2e.cluster import Cluster
from e2e.errors import ApiError

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.usefixtures("starting_pods")]

FAST = ("--fence-settle=0.2", "--grace=2", "--cool-down=2", "--exclusion=1", "--audit-interval=3")
#: This lease outlasts every wait of a test.
PATIENT = (*FAST, "--lease-duration=300", "--renew-deadline=40")
LEASE = f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases/sharing-affinity-operator"


@pytest.fixture
def proxy(control_plane: Cluster) -> Iterator[FaultProxy]:
    with FaultProxy(control_plane.kubeconfig) as running_proxy:
        yield running_proxy


def test_a_restart_has_the_same_locks_before_its_first_decision(kubeconfig: Path, site: Site) -> None:
    node = site.node("n1")
    with running(kubeconfig, *FAST, *QUICK_LEASE) as first:
        site.publish(node)
        for name, subnet in (("a1", "a"), ("a2", "a"), ("b1", "b")):
            site.run(name, subnet)
            site.until_bound(name)
        before = eventually(
            "the view", lambda: (s := site.shown_locks()) and sum(len(x[2]) for x in s.values()) == 3 and s
        )
        # The lease was free, so the list of the start is a leader's, and there is no second one.
        assert first.metric("feed_lists", 'kind="ResourceClaim"') == 1
        first.kill()
    site.run("late", "b")
    with running(kubeconfig, *FAST) as second:
        site.until_bound("late")
        device = site.allocation("late")
        after = eventually("the view", lambda: (s := site.shown_locks()) != before and s)

    assert before == {
        f"{node}/eth1": ("Locked", {"subnet": "a"}, ["a1", "a2"]),
        f"{node}/eth2": ("Locked", {"subnet": "b"}, ["b1"]),
    }
    assert device == (node, "eth2")
    assert after[f"{node}/eth1"] == before[f"{node}/eth1"]
    assert site.locks(kubeconfig) == after
    assert second.metric("audit_differences_total") == 0


def test_a_standby_takes_over_when_the_leader_is_killed(kubeconfig: Path, site: Site) -> None:
    node = site.node("n1")
    site.publish(node)
    # The standby has to go by the duration in the Lease.
    with (
        running(kubeconfig, *FAST, *QUICK_LEASE) as first,
        running(kubeconfig, *PATIENT, wait=False) as second,
    ):
        eventually("the standby to be ready", lambda: second.get("/readyz")[0] == 200)
        site.run("a1", "a")
        site.until_bound("a1")
        assert second.metric("leader") == 0
        assert not second.said('"event": "allocating"')
        first.kill()
        site.run("a2", "a")
        site.run("b1", "b")
        site.until_bound("a2", "b1")
        eventually("the view", lambda: site.shown_locks() == site.locks(kubeconfig))

    assert site.allocation("a2") == site.allocation("a1") == (node, "eth1")
    assert site.allocation("b1") == (node, "eth2")


def test_standby_leads_at_once_when_the_leader_stops_gracefully(
    kubeconfig: Path, control_plane: Cluster, site: Site
) -> None:
    site.publish(site.node("n1"))
    with running(kubeconfig, *PATIENT) as first, running(kubeconfig, *PATIENT, wait=False) as second:
        eventually("the standby to be ready", lambda: second.get("/readyz")[0] == 200)
        assert first.stop() == 0
        eventually("the standby to lead", second.allocating)
        site.run("a", "a")
        site.until_bound("a")

    assert control_plane.request("GET", LEASE)["spec"].get("holderIdentity", "") == ""


@pytest.mark.parametrize(
    ("rule", "lands"),
    [
        (Rule("PATCH", "/resourceclaims/", hang=60, times=1), False),
        (Rule("PATCH", "/resourceclaims/", delay_answer=60, times=1), False),
        (Rule("PUT", "/resourceclaims/.*/status", held=threading.Event(), times=1), False),
        (Rule("PUT", "/resourceclaims/.*/status", delay_answer=60, times=1), True),
    ],
    ids=["before-metadata", "after-metadata", "status-arrives-late", "after-status"],
)
def test_no_device_is_allocated_twice_when_the_leader_is_killed_during_a_write(
    kubeconfig: Path, proxy: FaultProxy, site: Site, tmp_path: Path, rule: Rule, lands: bool
) -> None:
    """Whatever became of the write, the successor finds out and no device is given twice."""
    node = site.node("n1")
    site.publish(node, ["eth1"], slots=1)
    through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    with running(through, *FAST, *QUICK_LEASE) as first:
        rule.path = f"/namespaces/{site.namespace}{rule.path}"  # other tests may have left claims
        proxy.add(rule)
        site.run("a", "a")
        eventually("the write", lambda: rule.hits == 1)
        if rule.delay_answer:
            eventually("the record", lambda: site.get_claim("a")["metadata"]["annotations"][RECORD])
        if lands:
            eventually("the allocation", lambda: site.allocation("a"))
        first.kill()
    site.run("b", "b")
    with running(kubeconfig, *FAST):
        site.until_bound("a")
        eventually("the other's reason", lambda: site.events("b", "FailedAffinityAllocation"))
        if rule.held is not None:
            rule.held.set()
            eventually("the late write", lambda: status_writes(proxy))
        site.until_later_turn()

        assert site.allocation("a") == (node, "eth1")
        assert site.allocation("b") is None
        if rule.held is not None:
            assert status_writes(proxy) == ["409"], "the dead leader's write landed"
        site.delete_pod("a")
        site.until_bound("b")


def status_writes(proxy: FaultProxy) -> list[str]:
    return [what for _, method, path, what in proxy.log if method == "PUT" and "/resourceclaims/" in path]


def test_a_disconnected_leader_stops_and_another_takes_over(
    kubeconfig: Path, proxy: FaultProxy, site: Site, tmp_path: Path
) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"])
    through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    with running(through, *FAST, *QUICK_LEASE) as first, running(kubeconfig, *FAST, wait=False) as second:
        site.run("a", "a")
        site.until_bound("a")
        eventually("the standby to be ready", lambda: second.get("/readyz")[0] == 200)
        proxy.add(Rule(hang=60))
        proxy.drop_all()
        eventually("the first to stop leading", lambda: first.metric("leader") == 0)
        site.run("a2", "a")
        site.until_bound("a2")
        assert second.metric("leader") == 1
        proxy.clear()
        proxy.drop_all()
        eventually("the first to follow", lambda: first.get("/readyz")[0] == 200)
        assert first.metric("leader") == 0
        assert first.process.poll() is None


def test_nothing_is_allocated_while_the_resource_slice_watch_is_silent(
    kubeconfig: Path, proxy: FaultProxy, site: Site, tmp_path: Path
) -> None:
    """Only the watch of slices is silent."""
    site.publish(site.node("n1"))
    through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    with running(through, *FAST, "--watch-silence", "5", "--stale-after", "7") as operator:

        def blind():
            return re.findall(r"(\w+): last heard", operator.get("/readyz")[1])

        def age():
            """Each turn of the control loop may update this metric."""
            return operator.metric("feed_age_seconds", 'kind="ResourceSlice"')

        eventually("readiness", lambda: operator.get("/readyz")[0] == 200)
        proxy.add(Rule(path="/resourceslices", hang=3600))
        proxy.drop_all()
        # Other watches are interrupted for a moment, too.
        eventually("unreadiness", lambda: blind() == ["ResourceSlice"])
        site.run("a", "a")
        before = age()
        eventually("later turns of the operator", lambda: age() > before + 2)

        assert site.allocation("a") is None
        status, text = operator.get("/healthz")
        # A restart is due only after three times --stale-after.
        assert status == 200 or int(re.search(r"ResourceSlice: blind for (\d+) s", text)[1]) >= 21
        proxy.clear()
        proxy.drop_all()
        site.until_bound("a")


def test_with_the_gate_off_affinity_pools_are_withheld_and_others_work(kubeconfig: Path, site: Site) -> None:
    node = site.node("n1")
    with running(kubeconfig, *FAST, "--feature-gates", "DRASharingAffinity=false"):
        site.publish(node)
        eventually("the condition", lambda: site.condition(node).get("Joined", ("", ""))[0] == "False")
        site.run("fenced", "a", nodeSelector={"kubernetes.io/hostname": node})
        other = site.node("n2")
        site.publish(other, ["eth9"], extractors=None, fenced=False)
        site.run("plain", "a", nodeSelector={"kubernetes.io/hostname": other})
        site.until_bound("plain")
        eventually("an Event", lambda: site.events("fenced"))

        assert site.allocation("fenced") is None
        assert site.allocation("plain") == (other, "eth9")


def test_turning_the_gate_on_includes_devices_in_use(kubeconfig: Path, site: Site) -> None:
    """One pod of before has no keys: it runs on, and its device takes no others until it is gone."""
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    site.run("legacy", None)
    site.until_bound("legacy")
    site.publish(node, ["eth1", "eth2", "eth3"])
    with running(kubeconfig, *FAST):
        site.run("a", "a")
        site.until_bound("a")
    with running(kubeconfig, *FAST, "--feature-gates", "DRASharingAffinity=false"):
        site.run("a2", "a")
        eventually("an Event", lambda: site.events("a2"))
        assert site.allocation("a") == (node, "eth2")
        assert site.allocation("a2") is None
    with running(kubeconfig, *FAST):
        site.run("b", "b")
        site.until_bound("a2", "b")
        site.run("c", "c")
        eventually("the reason", lambda: site.events("c", "FailedAffinityAllocation"))
        table = eventually("the view", lambda: (s := site.shown_locks()) and s[f"{node}/eth3"][2] and s)
        assert table == {
            f"{node}/eth1": ("Unreconstructable", None, ["legacy"]),
            f"{node}/eth2": ("Locked", {"subnet": "a"}, ["a", "a2"]),
            f"{node}/eth3": ("Locked", {"subnet": "b"}, ["b"]),
        }
        assert site.allocation("legacy") == (node, "eth1")
        assert not site.node_of("c")
        site.delete_pod("legacy")
        site.until_bound("c")

    assert site.allocation("c") == (node, "eth1")


def test_without_scoring_the_order_is_that_of_kube_scheduler(kubeconfig: Path, site: Site) -> None:
    node = site.node("n1")
    with running(kubeconfig, *FAST, "--feature-gates", "DRASharingAffinityScoring=false"):
        site.publish(node)
        site.run("a", "a")
        site.until_bound("a")
        site.run("b", "b")
        site.until_bound("b")
        site.delete_pod("a")
        eventually("eth1 to be clean", lambda: site.allocation("a") is None)
        site.run("b2", "b")
        site.until_bound("b2")

    assert site.allocation("b2") == (node, "eth1")


def test_changed_extractors_close_the_same_devices_after_a_restart(kubeconfig: Path, site: Site) -> None:
    node = site.node("n1")
    vlan = {"name": "subnet", "expression": 'has(object.vlan) ? "vlan-" + object.vlan : ""'}
    config = {"kind": "NICConfig", "subnet": "a", "vlan": "1"}
    with running(kubeconfig, *FAST):
        site.publish(node, ["eth1"])
        site.claim("a", config=config)
        site.pod("a")
        site.until_bound("a")
        site.publish(node, ["eth1"], extractors=[vlan])
        eventually(
            "the state", lambda: site.table().get(f"{node}/eth1", {}).get("state") == "Unreconstructable"
        )
    with running(kubeconfig, *FAST):
        site.claim("b", config=config)
        site.pod("b")
        eventually("the reason", lambda: site.events("b", "FailedAffinityAllocation"))

        assert site.locks(kubeconfig)[f"{node}/eth1"][0] == "Unreconstructable"
        assert not site.node_of("b")
        site.delete_pod("a")
        site.until_bound("b")


def test_holders_whose_keys_cannot_be_rebuilt_at_a_restart(kubeconfig: Path, site: Site) -> None:
    """One has no config, the extractor fails on another. The third is a lock as always."""
    node, devices = site.node("n1"), ["eth1", "eth2", "eth3"]
    site.publish(node, devices, slots=1, extractors=None, fenced=False)
    site.claim("bare", None)
    site.claim("odd", config={"subnet": "a"})
    site.claim("good", "a")
    for name in ("bare", "odd", "good"):
        site.pod(name)
        site.until_bound(name)
    site.publish(node, devices, extractors=[SUBNET])
    with running(kubeconfig, *FAST):
        expected = {
            f"{node}/eth1": ("Unreconstructable", None, ["bare"]),
            f"{node}/eth2": ("Unreconstructable", None, ["odd"]),
            f"{node}/eth3": ("Locked", {"subnet": "a"}, ["good"]),
        }
        eventually("the view", lambda: site.shown_locks() == expected)
        site.run("late", "a")
        site.until_bound("late")

    assert site.allocation("late") == (node, "eth3")


def test_two_holders_of_different_values_found_at_a_restart(kubeconfig: Path, site: Site) -> None:
    """Somebody allocated behind the operator's back while it was down."""
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    site.run("a", "a")
    site.run("b", "b")
    site.until_bound("a", "b")
    site.publish(node, ["eth1"], extractors=[SUBNET])
    with running(kubeconfig, *FAST) as operator:
        eventually(
            "the state", lambda: site.table().get(f"{node}/eth1", {}).get("state") == "Unreconstructable"
        )
        told = eventually("the warning", lambda: [x for x in operator.lines if "takes no new claims" in x])
        warning = json.loads(told[0])
        assert (warning["level"], warning["device"]) == ("warning", f"{site.driver}/{node}/eth1")
        assert warning["claims"] == [f"{site.namespace}/{name}" for name in "ab"]
        site.run("late", "a")
        eventually("the reason", lambda: site.events("late", "FailedAffinityAllocation"))
        assert not site.node_of("late")
        site.delete_pod("a")
        site.delete_pod("b")
        site.until_bound("late")


def test_new_leader_removes_leftover_annotation_and_finalizer_from_an_unallocated_claim(
    kubeconfig: Path, control_plane: Cluster, site: Site
) -> None:
    """What a predecessor killed between its two writes leaves: a record and a finalizer, but no
    allocation."""
    node = site.node("n1")
    site.publish(node)
    site.claim("orphan", "a")
    bindings = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
    policy = f"{bindings}/sharing-affinity-record-claims"
    binding = control_plane.request("GET", policy)
    control_plane.request("DELETE", policy)
    change = {
        "metadata": {
            "annotations": {RECORD: json.dumps({"attempt": "x", "allocationTimestamp": "", "results": []})},
            "finalizers": ["resource.kubernetes.io/delete-protection"],
        }
    }
    try:
        eventually(
            "the policy to be off", lambda: accepted(control_plane, site.path("claim", "orphan"), change)
        )
    finally:
        binding["metadata"] = {key: binding["metadata"][key] for key in ("name", "labels")}
        control_plane.request("POST", bindings, binding)
    with running(kubeconfig, *FAST):
        eventually("the record to go", lambda: "annotations" not in site.get_claim("orphan")["metadata"])

        assert site.get_claim("orphan")["metadata"].get("finalizers", []) == []


def test_a_failing_webhook_for_one_namespace_does_not_block_others(
    control_plane: Cluster, kubeconfig: Path, proxy: FaultProxy, site: Site, tmp_path: Path
) -> None:
    """The leader dies between the two writes of an allocation, and then the record cannot be removed. A new
    leader serves everybody else, and gives the device in the record to nobody with another value."""
    node = site.node("n1")
    site.publish(node, ["eth1"])
    other = site.node("n2")
    hanging = proxy.add(Rule("PUT", f"/namespaces/{site.namespace}/resourceclaims/.*/status", hang=60))
    with running(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig"), *FAST, *QUICK_LEASE) as leader:
        site.run("lost", "a")
        eventually("the write", lambda: hanging.hits)
        leader.kill()
    namespace = f"{site.namespace}-x"
    control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    elsewhere = Site.__new__(Site)
    elsewhere.__dict__.update(site.__dict__, namespace=namespace)
    with failing_webhook(site, "lost"), running(kubeconfig, *FAST) as leader:
        elsewhere.run("conflicting", "b")
        eventually("the reason", lambda: elsewhere.events("conflicting", "FailedAffinityAllocation"))
        elsewhere.run("compatible", "a")
        elsewhere.until_bound("compatible")
        site.publish(other)
        elsewhere.until_bound("conflicting")

        assert elsewhere.allocation("compatible") == (node, "eth1")
        assert elsewhere.node_of("conflicting") == other
        assert not site.allocation("lost")
        assert leader.said("record not removed")
    with running(kubeconfig, *FAST):
        site.until_bound("lost")
    elsewhere.delete_pods()
    control_plane.request("DELETE", f"/api/v1/namespaces/{namespace}")


@contextmanager
def failing_webhook(site: Site, claim: str) -> Iterator[None]:
    """Every change of a claim in the site's namespace needs the answer of a server that is not there."""
    cluster, namespace = site.cluster, site.namespace
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    rule = {
        "apiGroups": ["resource.k8s.io"],
        "apiVersions": ["*"],
        "operations": ["UPDATE"],
        "resources": ["resourceclaims", "resourceclaims/status"],
    }
    webhook = {
        "name": "broken.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [rule],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    cluster.request("POST", path, {"metadata": {"name": namespace}, "webhooks": [webhook]})
    try:
        trial, change = f"{site.path('claim', claim)}?dryRun=All", {"metadata": {"labels": {"a": "b"}}}
        eventually("the API server to ask the webhook", lambda: not accepted(cluster, trial, change))
        yield
    finally:
        cluster.request("DELETE", f"{path}/{namespace}")


def accepted(cluster: Cluster, path: str, change: dict[str, Any]) -> bool:
    try:
        cluster.request("PATCH", path, change, content_type=MERGE)
    except ApiError:
        return False
    return True


def test_a_hostile_extractor_does_not_block_other_pods(kubeconfig: Path, site: Site) -> None:
    """As costly as admission lets through, over many configs: its pods abort at the cap for one request,
    with an Event; other pools allocate meanwhile, probes answer, and the lease is kept."""
    node, other = site.node("n1"), site.node("n2")
    inner = ", ".join(map(str, range(1, 13)))
    expression = f'object.list.all(a, [{inner}].all(x, x > 0)) ? object.name : ""'
    site.publish(node, ["eth1"], extractors=[{"name": "subnet", "expression": expression}])
    site.publish(other, ["eth1"])
    with running(kubeconfig, *FAST, *QUICK_LEASE) as operator:
        lease = site.cluster.request("GET", LEASE)["spec"]["leaseTransitions"]
        eventually("the condition", lambda: site.condition(node).get("Joined", ("", ""))[0] == "True")
        for number in range(2):
            spec = site.claim_spec(None)
            spec["devices"]["config"] = [
                {
                    "opaque": {
                        "driver": site.driver,
                        "parameters": {"name": "a", "pod": number, "config": index, "list": [1] * 5000},
                    }
                }
                for index in range(32)
            ]
            site.add_claim(f"hostile{number}", spec)
            site.pod(f"hostile{number}", nodeSelector={"kubernetes.io/hostname": node})
        eventually("evaluations", lambda: operator.metric("extractor_evaluations_total") > 1)
        site.run("good", "a", nodeSelector={"kubernetes.io/hostname": other})

        def bound() -> str:
            assert operator.get("/healthz")[0] == 200, "no answer within the timeout of the kubelet's probe"
            return site.node_of("good")

        eventually("the pod of the other pool", bound)
        assert operator.metric("extractor_evaluations_total") < 64, "nothing was hostile any more"
        note = eventually("the abort", lambda: site.events("hostile0", "SharingAffinitySliceError"))[0][
            "note"
        ]

        assert "cost" in note
        assert site.allocation("hostile0") is None
        assert site.cluster.request("GET", LEASE)["spec"]["leaseTransitions"] == lease
        assert operator.metric("leader") == 1


def test_operator_exits_with_code_3_when_it_cannot_check_its_permissions(
    kubeconfig: Path, proxy: FaultProxy, tmp_path: Path
) -> None:
    through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    proxy.add(Rule("POST", "/selfsubjectaccessreviews", answer=(403, "Forbidden")))
    done = command(through, "run", "--http", "")

    assert done.returncode == 3
    assert "403" in done.stderr


def test_operator_exits_at_start_and_names_its_missing_permissions(
    control_plane: Cluster, namespace: str
) -> None:
    poor = account(control_plane, namespace, "poor")
    done = command(poor, "run", "--namespace", namespace, "--http", "")

    assert done.returncode == 3
    assert "update resourceclaims/binding" in done.stderr
    assert "feature gates cannot be checked" in done.stderr


def test_a_refused_write_leaves_no_lock(
    kubeconfig: Path, proxy: FaultProxy, site: Site, tmp_path: Path
) -> None:
    """The KEP's ghost lock: assumed, never written. The next decision sees the device as it is."""
    node = site.node("n1")
    site.publish(node, ["eth1"])
    site.claim("a", "a")
    uid = site.get_claim("a")["metadata"]["uid"]
    refusal = proxy.add(
        Rule("PUT", "/status", where=lambda body: body["metadata"]["uid"] == uid, answer=(422, "Invalid"))
    )
    through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    with running(through, *FAST):
        site.pod("a")
        eventually("the refusal", lambda: refusal.hits)
        site.run("b", "b")
        site.until_bound("b")

        assert site.allocation("b") == (node, "eth1")
        assert site.allocation("a") is None
        assert eventually("an Event", lambda: site.events("a", "AllocationRejected"))


@pytest.mark.usefixtures("scheduler")
def test_pod_is_bound_when_kube_scheduler_accepts_only_the_last_of_twenty_nodes(
    kubeconfig: Path, site: Site
) -> None:
    """Nineteen nodes reject the pod for a reason the operator can't see, and each time the scheduler takes
    the allocation back; the search converges on the twentieth."""
    names = [site.node(f"n{number:02}", labels=LIKED if number == 19 else {}) for number in range(20)]
    for name in names:
        site.publish(name, ["eth1"])
    site.claim("seeker", "a")
    site.pod("seeker", schedulerName=PICKY)
    with running(kubeconfig, "--fence-settle", "0", "--cool-down", "0.1", *SERVED):
        site.until_bound("seeker")

    assert site.node_of("seeker") == names[-1]


def test_claim_writes_respect_the_api_rate_limit(kubeconfig: Path, site: Site) -> None:
    """Two requests for each allocation, ten a second: eight allocations take more than a second."""
    site.publish(site.node("n1"))
    with running(kubeconfig, *FAST, "--kube-api-qps", "10", "--kube-api-burst", "2") as operator:
        for number in range(8):
            site.claim(f"p{number}")
        started = time.monotonic()
        for number in range(8):
            site.pod(f"p{number}")
        site.until_bound(*(f"p{number}" for number in range(8)))
        took = time.monotonic() - started
        eventually("eight writes", lambda: operator.metric("claim_writes_total", 'outcome="written"') == 8)

    assert took > (2 * 8 - 2) / 10 - 0.1


def test_new_leader_removes_outdated_pod_conditions_and_pool_objects(kubeconfig: Path, site: Site) -> None:
    kept, withdrawn = site.node("n1"), site.node("n2")
    site.publish(kept, ["eth1"])
    site.publish(withdrawn, ["eth1"])
    with running(kubeconfig, *FAST):
        site.run("holder", "a", nodeSelector={"kubernetes.io/hostname": kept})
        site.until_bound("holder")
        site.run("waits", "b", nodeSelector={"kubernetes.io/hostname": kept})
        site.run("waits-on", "c", nodeSelector={"kubernetes.io/hostname": kept})
        eventually("conditions", lambda: site.condition_of("waits") and site.condition_of("waits-on"))
        eventually("views", lambda: len(site.table()) == 2)
    site.delete_pod("holder")
    site.withdraw(withdrawn)
    with running(kubeconfig, *FAST):
        eventually("the view to go", lambda: site.table().keys() == {f"{kept}/eth1"})
        site.until_bound("waits")
        eventually("the condition to go", lambda: site.condition_of("waits") is None)
        assert site.condition_of("waits-on")
    # Told to write none, it removes those that are there.
    with running(kubeconfig, *FAST, "--pod-conditions=false"):
        eventually("the condition to go", lambda: site.condition_of("waits-on") is None)


def test_sigint_stops_the_operator_gracefully_and_releases_the_lease(kubeconfig: Path) -> None:
    with running(kubeconfig, *FAST) as operator:
        operator.process.send_signal(signal.SIGINT)
        assert operator.process.wait(60) == 0
        assert operator.said("lease released")


def test_deleted_sharing_affinity_pool_is_recreated(kubeconfig: Path, site: Site) -> None:
    site.publish(site.node("n1"))
    path = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools"

    def written() -> str:
        views = site.cluster.request("GET", path)["items"]
        ours = (view for view in views if view["spec"]["driver"] == site.driver and "status" in view)
        return next((view["metadata"]["name"] for view in ours), "")

    # The audit waits until the watch of claims has passed its list. Without events, that takes a new list.
    with running(kubeconfig, *FAST, "--watch-silence=3"):
        name = eventually("the view", written)
        site.cluster.request("DELETE", f"{path}/{name}")
        assert eventually("the view again", written) == name


def test_stopping_operator_releases_the_lease_although_an_event_write_hangs(
    kubeconfig, control_plane, site, proxy, tmp_path
):
    site.publish(site.node("n1"))
    unanswered = proxy.add(Rule("POST", "/events", hang=30))
    with running(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig"), *PATIENT) as process:
        site.run("keyless", None)
        eventually("an Event", lambda: unanswered.hits)
        assert process.stop() == 0

    assert process.said('"event": "stopped"')
    assert control_plane.request("GET", LEASE)["spec"].get("holderIdentity", "") == ""
