"""The audit reports no difference that only an interrupted watch has caused."""

import itertools
import threading

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import eventually, running
from harness.driver.nic import allocate

pytestmark = pytest.mark.faults


def test_audit_reports_no_difference_for_a_claim_created_and_deleted_while_the_watch_was_down(
    control_plane, kubeconfig, site, tmp_path
):
    node, flowing, numbers = site.node("n1"), threading.Event(), itertools.count()
    site.publish(node)
    flowing.set()

    def until(what, condition):
        """An audit waits for the next event of a claim."""
        eventually(what, lambda: site.claim(f"event-{next(numbers)}") and condition())

    with FaultProxy(control_plane.kubeconfig) as proxy:
        proxy.add(Rule(path="/resourceclaims", watch=True, flowing=flowing))
        through = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
        with running(through, "--no-leader-elect", "--audit-interval=0.5") as operator:
            refusal = proxy.add(Rule("GET", "/v1/resourceclaims", watch=False, answer=(500, "InternalError")))
            until("audits to pause", lambda: refusal.hits)
            flowing.clear()
            allocate(control_plane, site.claim("unseen"), node, driver=site.driver)
            audits, seen = operator.metric("audits_total"), len(proxy.log)
            proxy.clear()
            eventually(
                "the audit's list",
                lambda: any(
                    "/v1/resourceclaims" in path and what == "200" for *_, path, what in proxy.log[seen:]
                ),
            )
            site.delete_claim("unseen")
            eventually(
                "the claim to go",
                lambda: "unseen" not in str(control_plane.request("GET", site.path("claim"))),
            )
            expired = proxy.add(Rule(path="/resourceclaims", watch=True, answer=(410, "Expired"), times=1))
            proxy.drop_all()
            eventually("the watch to expire", lambda: expired.hits)
            flowing.set()
            until("an audit", lambda: operator.metric("audits_total") > audits)
            assert operator.metric("audit_differences_total") == 0
