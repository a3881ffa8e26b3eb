"""The operator as it ships, on a real control plane: stock scheduler, stock controllers, real RBAC and
policies.

Nodes are made by hand, so pods are bound and never run. Everything up to the kubelet is the real thing.
"""

import re
import time
from typing import Any

import pytest
from harness.control_plane.operator import FINALIZER, RECORD, SUBNET, Process, Site, eventually
from harness.control_plane.scheduler import PICKY, SERVED

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("starting_pods")]

FLAGS = ("--fence-settle", "0.2", "--grace", "2", "--cool-down", "2", "--exclusion", "1", *SERVED)


def test_operator_requests_use_their_own_flow_schemas_and_priority_levels(
    operator: Process, site: Site
) -> None:
    """Lease renewals do not queue behind other requests, and others not behind other ServiceAccounts."""
    text = site.cluster.request("GET", "/metrics")
    served = re.findall(r"^apiserver_flowcontrol_dispatched_requests_total{(.*)} \d", text, re.MULTILINE)
    levels = {
        labels["flow_schema"]: labels["priority_level"]
        for labels in (dict(re.findall(r'(\w+)="([^"]*)"', found)) for found in served)
    }
    assert levels["sharing-affinity-leader-election"] == "leader-election"
    assert levels["sharing-affinity-operator"] == "workload-high"


def test_two_pods_of_one_subnet_share_and_another_goes_elsewhere(operator: Process, site: Site) -> None:
    node = site.node("n1")
    site.publish(node)
    site.run("a1", "a")
    site.until_bound("a1")
    site.run("a2", "a")
    site.run("b1", "b")
    site.until_bound("a2", "b1")

    assert site.allocation("a1") == site.allocation("a2") == (node, "eth1")
    assert site.allocation("b1") == (node, "eth2")
    claims = [site.get_claim(name) for name in ("a1", "a2")]
    shares = {claim["status"]["allocation"]["devices"]["results"][0]["shareID"] for claim in claims}
    assert len(shares) == 2
    for claim in claims:
        assert FINALIZER in claim["metadata"]["finalizers"]
        assert RECORD in claim["metadata"]["annotations"]
        assert claim["status"]["allocation"]["allocationTimestamp"]
        assert claim["status"]["reservedFor"][0]["resource"] == "pods"


def test_a_second_claim_of_one_subnet_extends_the_lock_of_the_only_device(
    operator: Process, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"], slots=4)
    for name in ("a1", "a2"):
        site.run(name, "a")
        site.until_bound(name)

    assert site.allocation("a1") == site.allocation("a2") == (node, "eth1")
    row = eventually("both holders", lambda: (r := site.table()[f"{node}/eth1"])["holderCount"] == 2 and r)
    assert (row["state"], row["lock"]) == ("Locked", {"subnet": "a"})
    assert sorted(holder["name"] for holder in row["holders"]) == ["a1", "a2"]
    assert (row["capacity"], row["freeCapacity"]) == ({"slots": "4"}, {"slots": "2"})


def test_the_lock_ends_with_the_last_holder(operator: Process, site: Site) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"])
    site.run("a1", "a")
    site.run("a2", "a")
    site.until_bound("a1", "a2")
    site.run("c", "c")
    eventually("an Event that says why", lambda: site.events("c", "FailedAffinityAllocation"))
    assert not site.node_of("c")
    assert "locked" in site.events("c", "FailedAffinityAllocation")[0]["note"]

    site.delete_pod("a1")
    eventually("the first release", lambda: site.allocation("a1") is None)
    assert not site.node_of("c")
    site.delete_pod("a2")
    site.until_bound("c")

    assert site.allocation("c") == (node, "eth1")


def test_a_pod_needs_a_device_with_free_capacity_and_the_same_lock(operator: Process, site: Site) -> None:
    """Capacity and lock work together: neither a matching lock that is full nor room under another lock
    will do."""
    node = site.node("n1")
    site.publish(node, ["eth1", "eth2"], slots=2)
    for name, subnet in (("a1", "a"), ("a2", "a"), ("b1", "b")):
        site.run(name, subnet)
        site.until_bound(name)
    site.run("a3", "a")
    note = eventually("the reason", lambda: site.events("a3", "FailedAffinityAllocation"))[0]["note"]

    assert not site.node_of("a3")
    assert "capacity" in note or "slots" in note
    site.delete_pod("a1")
    site.until_bound("a3")
    assert site.allocation("a3") == (node, "eth1")


def joined_pool(site: Site) -> None:
    """A pod that the operator sees between the two slices of a pool gets an Event about that first."""
    node = site.node("n1")
    site.publish(node)
    eventually("the pool", lambda: site.condition(node)["Joined"][0] == "True")


def test_a_claim_without_keys_stays_pending_and_says_why(operator: Process, site: Site) -> None:
    joined_pool(site)
    site.run("plain", None)
    events = eventually("the reason", lambda: site.events("plain", "FailedAffinityAllocation"))

    assert "no value for sharing affinity key subnet" in events[0]["note"]
    assert events[0]["regarding"]["kind"] == "Pod"
    assert events[0]["regarding"]["uid"] == site.get_pod("plain")["metadata"]["uid"]
    assert events[0]["type"] == "Warning"


PARTITION = {
    "name": "partition",
    "expression": 'object.kind == "NICConfig" && has(object.partition) ? object.partition : ""',
}


def nic_config(**values: str) -> dict[str, str]:
    return {"apiVersion": "nic.sharingaffinity.dev/v1", "kind": "NICConfig", **values}


def run_with(site: Site, name: str, **values: str) -> None:
    site.claim(name, config=nic_config(**values))
    site.pod(name)


def test_every_declared_key_is_needed(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), extractors=[SUBNET, PARTITION])
    run_with(site, "both", subnet="a", partition="p")
    site.until_bound("both")
    run_with(site, "one", subnet="a")
    note = eventually("the reason", lambda: site.events("one", "FailedAffinityAllocation"))[0]["note"]

    assert not site.node_of("one")
    assert "partition" in note
    rows = eventually("the view", lambda: {k: v for k, v in site.table().items() if v.get("lock")})
    assert [row["lock"] for row in rows.values()] == [{"subnet": "a", "partition": "p"}]


def test_two_requests_of_one_claim_lock_a_device_each(operator: Process, site: Site) -> None:
    node = site.node("n1")
    site.publish(node)
    spec = site.claim_spec(None)
    first = spec["devices"]["requests"][0]
    spec["devices"]["requests"] = [{**first, "name": "left"}, {**first, "name": "right"}]
    spec["devices"]["config"] = [
        {"requests": [name], "opaque": {"driver": site.driver, "parameters": nic_config(subnet=subnet)}}
        for name, subnet in (("left", "a"), ("right", "b"))
    ]
    site.add_claim("two", spec)
    site.pod("two")
    site.until_bound("two")

    results = site.get_claim("two")["status"]["allocation"]["devices"]["results"]
    assert {result["request"]: result["device"] for result in results} == {"left": "eth1", "right": "eth2"}
    locks = eventually("the view", lambda: {k: v["lock"] for k, v in site.table().items() if v.get("lock")})
    eventually("both locks", lambda: len([v for v in site.table().values() if v.get("lock")]) == 2)
    locks = {name: row["lock"] for name, row in site.table().items()}
    assert locks == {f"{node}/eth1": {"subnet": "a"}, f"{node}/eth2": {"subnet": "b"}}


def test_two_pods_with_different_values_for_one_device(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), ["eth1"])
    for name, subnet in (("a", "a"), ("b", "b")):
        site.claim(name, subnet)
    for name in ("a", "b"):
        site.pod(name)
    winner = eventually("one to be bound", lambda: [pod for pod in ("a", "b") if site.node_of(pod)])[0]
    loser = "b" if winner == "a" else "a"
    eventually("the other's reason", lambda: site.events(loser, "FailedAffinityAllocation"))
    assert not site.node_of(loser)

    site.delete_pod(winner)
    site.until_bound(loser)


@pytest.mark.parametrize(
    ("config", "says"),
    [
        ({"kind": "NICConfig", "subnet": 7}, "the value of sharing affinity key subnet is not a string"),
        ({"subnet": "a"}, "the extractor of key subnet failed on claim bad"),
        ({"apiVersion": 1, "kind": ["NICConfig"], "subnet": {}}, "no value for sharing affinity key subnet"),
    ],
    ids=["number", "no-kind", "wrong-types"],
)
def test_a_malformed_config_affects_only_its_pod(
    operator: Process, site: Site, config: dict[str, Any], says: str
) -> None:
    joined_pool(site)
    site.claim("bad", config=config)
    site.pod("bad")
    (event, *more) = eventually("the reason", lambda: site.events("bad"))
    site.run("good", "a")
    site.until_bound("good")

    assert says in event["note"]
    assert not site.node_of("bad")
    assert not [later for later in more if later["reason"] != event["reason"]]


def test_one_key_in_two_slices_makes_the_pool_invalid_until_it_is_renamed(
    operator: Process, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, more=[[SUBNET]])
    eventually("the condition", lambda: site.condition(node).get("Joined") == ("False", "Invalid"))
    run_with(site, "a", subnet="a", partition="p")
    note = eventually("the decision", lambda: site.events("a", "FailedAffinityAllocation"))[0]["note"]
    assert "subnet is declared twice" in note
    assert site.allocation("a") is None
    site.publish(node, more=[[PARTITION]])
    site.until_bound("a")
    eventually(
        "the lock", lambda: site.table()[f"{node}/eth1"].get("lock") == {"subnet": "a", "partition": "p"}
    )

    eventually("the condition", lambda: site.condition(node).get("Joined", ("", ""))[0] == "True")
    assert site.condition(node)["Accepted"][0] == "True"


def test_a_pool_without_its_fence_is_never_allocated_from(operator: Process, site: Site) -> None:
    """Stock kube-scheduler takes it: nobody else may."""
    node = site.node("n1")
    site.publish(node, fenced=False)
    eventually("the condition", lambda: site.condition(node).get("Joined") == ("False", "Unfenced"))
    site.run("a", "a")
    site.until_bound("a")

    assert RECORD not in site.get_claim("a")["metadata"].get("annotations", {})


def test_pools_without_affinity_are_left_to_kube_scheduler(operator: Process, site: Site) -> None:
    """Without extractors and fence any opaque config may share a device, and the operator leaves it alone."""
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    for name in ("a", "b"):
        site.run(name, name)
        site.until_bound(name)

    assert site.allocation("a") == site.allocation("b") == (node, "eth1")
    assert RECORD not in site.get_claim("a")["metadata"].get("annotations", {})
    assert site.table() == {}


def test_after_adding_extractors_holders_with_equal_keys_lock_the_device(
    operator: Process, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    for number in range(5):
        site.run(f"old{number}", "a")
    site.until_bound(*(f"old{number}" for number in range(5)))
    site.publish(node, ["eth1"])
    site.run("other", "b")
    site.run("sixth", "a")
    site.until_bound("sixth")

    assert site.allocation("sixth") == (node, "eth1")
    assert not site.node_of("other")


def test_after_adding_extractors_holders_with_different_keys_close_the_device(
    operator: Process, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    site.run("a", "a")
    site.run("b", "b")
    site.until_bound("a", "b")
    site.publish(node, ["eth1"])
    site.run("late", "a")
    eventually("the reason", lambda: site.events("late", "FailedAffinityAllocation"))
    eventually("the state", lambda: site.table().get(f"{node}/eth1", {}).get("state") == "Unreconstructable")
    site.delete_pod("b")
    eventually("one left", lambda: site.allocation("b") is None)
    site.until_bound("late")

    assert site.allocation("late") == (node, "eth1")


@pytest.mark.parametrize(
    "changed",
    [
        [{"name": "subnet", "expression": 'has(object.vlan) ? "vlan-" + object.vlan : ""'}],
        [{**SUBNET, "name": "network"}],
        [SUBNET, PARTITION],
    ],
    ids=["another-value", "renamed-key", "new-extractor"],
)
def test_extractors_that_change_under_holders_block_the_device(
    operator: Process, site: Site, changed: list[dict[str, str]]
) -> None:
    """The keys that the claim was allocated with are not the ones that it has now."""
    node = site.node("n1")
    site.publish(node, ["eth1"])
    run_with(site, "a", subnet="a", vlan="1", partition="p")
    site.until_bound("a")
    site.publish(node, ["eth1"], extractors=changed)
    eventually("the state", lambda: site.table().get(f"{node}/eth1", {}).get("state") == "Unreconstructable")
    run_with(site, "b", subnet="a", vlan="1", partition="p")
    eventually("the reason", lambda: site.events("b", "FailedAffinityAllocation"))
    assert not site.node_of("b")

    site.delete_pod("a")
    site.until_bound("b")


def test_expression_limits(operator: Process, site: Site) -> None:
    node = site.node("n1")
    nested = "object.list.all(a, object.list.all(b, object.list.all(c, a == b && b == c)))"
    costly = {"name": "subnet", "expression": f'{nested} ? "x" : "y"'}
    site.publish(node, extractors=[costly])
    eventually("the condition", lambda: site.condition(node).get("Accepted", ("", ""))[0] == "False")
    site.run("a", "a")
    eventually("an Event", lambda: site.events("a"))

    assert site.allocation("a") is None


def test_the_locked_device_is_preferred_and_the_order_is_upstreams_without_scoring(
    operator: Process, site: Site
) -> None:
    """eth2 is locked to b, eth1 is clean: scoring packs onto eth2."""
    node = site.node("n1")
    site.publish(node)
    site.run("a", "a")
    site.until_bound("a")
    site.run("b", "b")
    site.until_bound("b")
    site.delete_pod("a")
    eventually("eth1 to be clean", lambda: site.allocation("a") is None)
    site.run("b2", "b")
    site.until_bound("b2")

    assert site.allocation("b2") == (node, "eth2")


# -- queue and release ----------------------------------------------------------------------------------


def test_a_pod_with_two_claims_gets_both_on_one_node(operator: Process, site: Site) -> None:
    for name in ("n1", "n2"):
        site.publish(site.node(name), ["eth1"], slots=1)
    site.claim("x", "a")
    site.claim("y", "a")
    site.pod("pair", "x", "y")
    eventually("the reason", lambda: site.events("pair", "FailedAffinityAllocation"))
    assert site.allocation("x") is None
    assert site.allocation("y") is None

    site.publish(site.node("n3"), ["eth1"], slots=2)
    site.until_bound("pair")
    assert site.allocation("x") == site.allocation("y") == (site.node_of("pair"), "eth1")


def test_claim_from_a_template_is_allocated_and_is_deleted_with_its_pod(
    operator: Process, site: Site
) -> None:
    site.publish(site.node("n1"))
    site.cluster.request(
        "POST",
        f"/apis/resource.k8s.io/v1/namespaces/{site.namespace}/resourceclaimtemplates",
        {"metadata": {"name": "t"}, "spec": {"spec": site.claim_spec("a")}},
    )
    entry = [{"name": "c0", "resourceClaimTemplateName": "t"}]
    site.pod("p", resourceClaims=entry)
    site.until_bound("p")
    name = site.get_pod("p")["status"]["resourceClaimStatuses"][0]["resourceClaimName"]
    assert site.allocation(name)

    site.delete_pod("p")
    eventually(
        "the claim to go with its pod", lambda: not site.cluster.request("GET", site.path("claim"))["items"]
    )


def test_a_preempting_pod_gets_its_devices_on_the_nominated_node(operator: Process, site: Site) -> None:
    """Both nodes are full: the claim is allocated where preemption can make room, and the scheduler evicts
    and binds there."""
    for name, value in (("low", 1), ("high", 1000)):
        site.create_cluster(
            "/apis/scheduling.k8s.io/v1/priorityclasses",
            {"metadata": {"name": f"{name}-{site.tag}"}, "value": value},
        )
    nodes = [site.node(name, allocatable={"cpu": "2"}) for name in ("n1", "n2")]
    for node in nodes:
        site.publish(node, ["eth1", "eth2"])
    container = {"name": "main", "image": "none"}

    def run(name: str, subnet: str, priority: str, node: str = "") -> None:
        site.claim(name, subnet)
        site.pod(
            name,
            priorityClassName=f"{priority}-{site.tag}",
            containers=[{**container, "resources": {"requests": {"cpu": "2"}, "claims": [{"name": "c0"}]}}],
            **({"nodeSelector": {"kubernetes.io/hostname": node}} if node else {}),
        )

    run("low-1", "a", "low", nodes[0])
    run("low-2", "b", "low", nodes[1])
    site.until_bound("low-1", "low-2")
    run("high", "b", "high")
    site.until_bound("high")

    # Packing: the node of the same lock, and the other's pod was left alone.
    assert site.node_of("high") == nodes[1]
    assert site.node_of("low-1") == nodes[0]
    assert site.gone("low-2")
    assert site.allocation("high") is not None
    eventually("the victim's claim to be free", lambda: site.allocation("low-2") is None)
    assert operator.metric("late_wakeups_total") == 0


def test_pod_is_counted_as_waiting_for_claims_until_its_claim_exists(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"))
    site.pod("early")
    eventually("the metric", lambda: operator.metric("parked_pods", 'reason="WaitingForClaims"') == 1)
    site.claim("early")
    site.until_bound("early")
    eventually("the metric", lambda: operator.metric("parked_pods", 'reason="WaitingForClaims"') == 0)


def test_device_keeps_its_lock_when_its_slices_vanish_and_return(operator: Process, site: Site) -> None:
    """Slices vanish when the kubelet restarts: held devices take nothing, and come back as they were."""
    node = site.node("n1")
    site.publish(node, ["eth1"])
    site.run("a", "a")
    site.until_bound("a")
    site.withdraw(node)
    eventually("the state", lambda: site.table().get(f"{node}/eth1", {}).get("state") == "Unknown")
    site.run("b", "b")
    site.publish(node, ["eth1"])
    eventually("the state", lambda: site.table().get(f"{node}/eth1", {}).get("lock") == {"subnet": "a"})
    site.run("a2", "a")
    site.until_bound("a2")

    assert not site.node_of("b")


def never_bound(site: Site, name: str, subnet: str) -> None:
    """A pod the operator serves and its scheduler can't bind anywhere."""
    site.claim(name, subnet)
    site.pod(name, schedulerName=PICKY)


def test_claim_is_deallocated_when_its_node_is_deleted(operator: Process, site: Site) -> None:
    node = site.node("n1")
    site.publish(node)
    never_bound(site, "a", "a")
    eventually("the allocation", lambda: site.allocation("a"))
    site.cluster.request("DELETE", f"/api/v1/nodes/{node}")
    eventually("the release", lambda: site.allocation("a") is None)


@pytest.mark.usefixtures("scheduler")
def test_the_device_of_an_unschedulable_pod_goes_to_another_after_the_grace_time(
    operator: Process, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, ["eth1"])
    never_bound(site, "a", "a")
    eventually("the allocation", lambda: site.allocation("a"))
    time.sleep(3)  # the grace time passes
    site.until_later_turn()
    assert site.allocation("a"), "freed though nobody else wants the device"
    site.run("b", "b")
    site.until_bound("b")

    assert site.allocation("b") == (node, "eth1")


def test_largest_allowed_claim_is_allocated_and_slices_get_no_extra_metadata(
    operator: Process, site: Site
) -> None:
    """The operator writes nothing to slices, and only its own fields to claims."""
    node = site.node("n1")
    site.publish(node, [f"eth{number}" for number in range(64)])
    padding = "x" * 9_900
    spec = site.claim_spec("a")
    config = spec["devices"]["config"][0]["opaque"]["parameters"]
    spec["devices"]["config"] = [
        {"opaque": {"driver": site.driver, "parameters": {**config, "padding": padding, "number": number}}}
        for number in range(32)
    ]
    site.add_claim("big", spec)
    site.pod("big")
    site.until_bound("big")

    claim = site.get_claim("big")
    assert set(claim["metadata"]["annotations"]) == {RECORD}
    assert claim["metadata"]["finalizers"] == [FINALIZER]
    assert len(claim["status"]["allocation"]["devices"]["config"]) == 32
    for item in site.cluster.request("GET", "/apis/resource.k8s.io/v1/resourceslices")["items"]:
        if item["spec"]["driver"] == site.driver:
            assert "annotations" not in item["metadata"]
            assert "finalizers" not in item["metadata"]
    path = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices"
    for item in site.cluster.request("GET", path)["items"]:
        if item["spec"]["driver"] == site.driver:
            assert "annotations" not in item["metadata"]
            assert "finalizers" not in item["metadata"]
