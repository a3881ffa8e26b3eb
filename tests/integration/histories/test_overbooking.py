"""Why kube-scheduler alone can overbook a device in the busy week. No operator runs here.

A write of a claim is stored without an answer while its watch is behind, as at a restart of the API server.
"""

import pytest
from harness.control_plane.faults import Rule
from harness.control_plane.operator import eventually
from harness.control_plane.scheduler import LIKED, PICKY

pytestmark = [pytest.mark.integration, pytest.mark.long]


@pytest.mark.parametrize(("lost", "allocated"), [(False, 1), (True, 2)], ids=["answered", "answer lost"])
def test_kube_scheduler_forgets_an_allocation_whose_answer_is_lost(site, scheduler, lost, allocated):
    """As when the API server restarts: a write is stored without an answer, and the watch is behind."""
    site.publish(site.node("n1", labels=LIKED), ["eth1"], slots=1, fenced=False, extractors=None)
    for name in ("first", "second"):
        site.claim(name)
    site.claim("seen", slots=2)
    site.pod("seen", schedulerName=PICKY)
    eventually("the scheduler to know the claims", lambda: site.condition_of("seen", "PodScheduled"))
    scheduler.claims.clear()
    if lost:
        scheduler.proxy.add(Rule("PUT", "/resourceclaims/first/status", reset="after", times=1))
    for name in ("first", "second"):
        site.pod(name, schedulerName=PICKY)
        eventually(f"the turn of {name}", lambda name=name: site.condition_of(name, "PodScheduled"))
    assert sum(bool(site.allocation(name)) for name in ("first", "second")) == allocated
