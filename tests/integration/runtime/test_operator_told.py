"""What the operator tells people: conditions of pods, Events on pods and claims, and the log that goes with
them."""

import json

import pytest
from harness.control_plane.operator import MERGE, Process, Site, eventually

from sharing_affinity.api.names import DECISION_ANNOTATION
from sharing_affinity.api.reasons import Reason
from sharing_affinity.runtime.reporting.conditions import FIELD_MANAGER

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0.2", "--cool-down", "2", "--exclusion", "1")


def test_a_pending_pod_has_a_condition_until_it_is_placed(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), ["eth1"])
    site.run("holder", "a")
    site.until_bound("holder")
    site.run("waits", "b")
    found = eventually("the condition", lambda: site.condition_of("waits"))
    assert found["status"] == "False"
    assert found["reason"] == Reason.NO_NODE
    assert "locked to other values of sharing affinity key subnet" in found["message"]
    assert "Long-running pods use the devices, so add a device" in found["message"]
    assert site.condition_of("waits", "PodScheduled")

    # Another reason, the same condition since the same time.
    since = found["lastTransitionTime"]
    node = f"/api/v1/nodes/{site.node_of('holder')}"
    site.cluster.request("PATCH", node, {"spec": {"unschedulable": True}}, content_type=MERGE)
    found = eventually(
        "the other reason", lambda: (c := site.condition_of("waits")) and "locked" not in c["message"] and c
    )
    assert found["lastTransitionTime"] == since
    site.cluster.request("PATCH", node, {"spec": {"unschedulable": False}}, content_type=MERGE)

    site.delete_pod("holder")
    site.until_bound("waits")
    eventually("the condition to go", lambda: site.condition_of("waits") is None)
    assert site.condition_of("waits", "PodScheduled")["status"] == "True"
    managers = {entry["manager"] for entry in site.get_pod("waits")["metadata"]["managedFields"]}
    assert FIELD_MANAGER not in managers
    assert site.condition_of("waits") is None, "it came back"


def test_pod_that_is_placed_at_once_never_gets_the_claims_allocated_condition(
    operator: Process, site: Site
) -> None:
    site.publish(site.node("n1"))
    site.run("a", "a")
    site.until_bound("a")
    entries = site.get_pod("a")["metadata"]["managedFields"]

    assert FIELD_MANAGER not in {entry["manager"] for entry in entries}


def test_an_event_has_the_id_of_the_decision_in_the_log(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), ["eth1"])
    site.run("a", "a")
    site.until_bound("a")
    site.run("b", "b")
    event = eventually("the Event", lambda: site.events("b", Reason.NO_NODE))[0]
    decision = event["metadata"]["annotations"][DECISION_ANNOTATION]
    eventually("the log line", lambda: operator.said(decision))
    lines = [json.loads(line) for line in operator.lines if '"decision"' in line]
    told = [line for line in lines if line["decision"] == decision]
    allocated = [line for line in lines if line["event"] == "allocated"]

    assert [line["event"] for line in told] == ["not allocated"]
    assert told[0]["pod"] == f"{site.namespace}/b"
    assert told[0]["reason"] == Reason.NO_NODE
    assert told[0]["message"] == event["note"]
    mine = [line for line in allocated if line["pod"] == f"{site.namespace}/a"]
    assert len(mine) == 1
    assert mine[0]["devices"] == [f"{site.driver}/{mine[0]['node']}/eth1"]


def test_claim_with_conflicting_values_causes_events_on_both_pod_and_claim(
    operator: Process, site: Site
) -> None:
    site.publish(site.node("n1"))
    spec = site.claim_spec("a")
    spec["devices"]["config"] += site.claim_spec("b")["devices"]["config"]
    site.add_claim("torn", spec)
    site.pod("torn")
    events = eventually(
        "both Events", lambda: len(found := site.events("torn", Reason.CLAIM_ERROR)) == 2 and found
    )

    assert {event["regarding"]["kind"] for event in events} == {"Pod", "ResourceClaim"}
    assert len({event["metadata"]["annotations"][DECISION_ANNOTATION] for event in events}) == 1
    assert all("recreate it with one value" in event["note"] for event in events)


def test_pod_that_requests_a_fenced_device_as_extended_resource_gets_an_explaining_event(
    operator: Process, site: Site
) -> None:
    """kube-scheduler makes such claims itself, and cannot allocate them: one Event says what to do."""
    node = site.node("n1")
    site.publish(node)
    resource = f"{site.tag}.example.com/nic"
    site.cluster.request(
        "PATCH",
        f"/apis/resource.k8s.io/v1/deviceclasses/{site.device_class}",
        {"spec": {"extendedResourceName": resource}},
        content_type=MERGE,
    )
    amounts = {"requests": {resource: "1"}, "limits": {resource: "1"}}
    body = {
        "metadata": {"name": "extended"},
        "spec": {"containers": [{"name": "main", "image": "none", "resources": amounts}]},
    }
    site.cluster.request("POST", site.path("pod"), body)
    events = eventually("the Event", lambda: site.events("extended", Reason.UNSUPPORTED))
    assert len(events) == 1
    assert f"use a ResourceClaim of DeviceClass {site.device_class} instead" in events[0]["note"]
    found = eventually("the condition", lambda: site.condition_of("extended"))
    assert found["message"] == events[0]["note"]
    eventually(
        "the scheduler to say that it cannot either",
        lambda: (c := site.condition_of("extended", "PodScheduled")) and c["reason"] == "Unschedulable",
    )
    assert not site.node_of("extended")
