"""A driver writes ``status.devices[].data`` while the claim has a guard."""

from contextlib import contextmanager

import pytest
from harness.builders.odd_json import HERE, Verbatim
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import command, eventually, running

from sharing_affinity.api.stored.marks import GUARD

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0")
UNSORTED = '{"kind":"Result","apiVersion":"v1"}'
SPACED = '{"apiVersion": "v1", "kind": "Result"}'
BINDING = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Failed"], "bindsToNode": True}


@pytest.fixture(autouse=True)
def priorities(site):
    """With a PriorityClass, every allocation gets a guard."""
    body = {"metadata": {"name": f"batch-{site.tag}"}, "value": 1}
    site.create_cluster("/apis/scheduling.k8s.io/v1/priorityclasses", body)


@contextmanager
def without_scheduler(site):
    site.cluster.stop("scheduler")
    try:
        yield
    finally:
        site.cluster.start("scheduler")


def consumers(site, name):
    return [entry["resource"] for entry in site.get_claim(name)["status"].get("reservedFor", ())]


def run_and_report(site, name, condition, data):
    site.run(name)
    eventually("the guard", lambda: consumers(site, name) == ["guards"])
    (result,) = site.get_claim(name)["status"]["allocation"]["devices"]["results"]
    entry = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    state = {
        "type": condition,
        "status": "True",
        "reason": "Test",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    entry |= {"data": HERE} if data else {}
    Verbatim(site.cluster).report(site.path("claim", name), {**entry, "conditions": [state]}, data)


def test_binding_conditions_set_on_a_guarded_claim_bind_the_pod_or_deallocate_the_claim(site, kubeconfig):
    site.publish(site.node("n1"), **BINDING)
    with running(kubeconfig, *FLAGS):
        with without_scheduler(site):
            run_and_report(site, "failed", "Failed", UNSORTED)
            run_and_report(site, "attached", "Attached", SPACED)

        eventually("the deallocation", lambda: "devices" not in site.get_claim("failed")["status"])
        site.until_bound("attached")
        eventually("the guard to go", lambda: consumers(site, "attached") == ["pods"])
    assert Verbatim(site.cluster).stores(site.path("claim", "attached"), SPACED)


def test_new_leader_removes_leftover_guard_reservations_from_claims_with_driver_data(site, kubeconfig):
    site.publish(site.node("n1"))
    with without_scheduler(site):
        with running(kubeconfig, *FLAGS):
            for name, data in (
                ("unsorted", UNSORTED),
                ("spaced", SPACED),
                ("deleted", SPACED),
                ("no-data", ""),
            ):
                run_and_report(site, name, "Ready", data)
        site.delete_pod("deleted")
    site.until_bound("unsorted", "spaced", "no-data")
    assert consumers(site, "no-data") == ["pods"]
    assert consumers(site, "unsorted") == consumers(site, "spaced") == ["guards", "pods"]

    with running(kubeconfig, *FLAGS):
        eventually(
            "the guards to go", lambda: consumers(site, "unsorted") == consumers(site, "spaced") == ["pods"]
        )
        eventually("the release", lambda: not site.allocation("deleted"))


def test_events_and_doctor_report_a_guard_reservation_that_cannot_be_removed(site, kubeconfig, tmp_path):
    def findings():
        output = command(site.cluster.kubeconfig, "doctor").stdout
        assert "leader" in output
        return [line for line in output.splitlines() if f"cannot remove {GUARD}" in line]

    site.publish(site.node("n1"))
    with (
        FaultProxy(site.cluster.kubeconfig) as proxy,
        running(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig"), *FLAGS),
    ):
        with without_scheduler(site):
            run_and_report(site, "web", "Ready", SPACED)
            assert not findings()
            proxy.add(Rule("PUT", "/resourceclaims/web/status", answer=(422, "Invalid")))
        eventually("Events on claim and pod", lambda: reported(site) == {"ResourceClaim", "Pod"})
    (finding,) = findings()
    assert "wrong" in finding

    with running(kubeconfig, *FLAGS):
        eventually("the guard to go", lambda: consumers(site, "web") == ["pods"])
    assert not findings()


def reported(site):
    events = site.cluster.request("GET", site.path("event"))["items"]
    return {event["regarding"]["kind"] for event in events if event["reason"] == "AllocationRejected"}
