"""A pod that the operator does not serve is told so, if nobody else can give it a device."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.waiting import count_pending

OTHER = {"schedulerName": "other"}
ORDINARY = o.device_slice([o.device(fence=False)], pool="node-b")


def told(world):
    """The last message for each pod that the operator decides on by itself."""
    decided = world.engine.run_until_settled(world.now, world.new_uuid)
    return {one.pod[1]: one.decision.message for one in decided}


def fenced(*more):
    return World(o.device_class(), *o.equipped("node-a", "nic"), o.claim("pod", "A"), *more)


@pytest.mark.parametrize(
    ("spec", "says"),
    [(OTHER, "scheduler other places the pod"), ({"nodeName": "node-a"}, "spec.nodeName is set")],
)
def test_pod_with_another_scheduler_or_a_node_name_gets_a_message_and_no_device(spec, says):
    w = fenced(o.pod("pod", **spec))
    message = told(w)["pod"]
    assert says in message
    assert "--scheduler-names" not in message
    assert tuple(w.engine.state.assumed) == ()


def test_pod_of_another_scheduler_gets_no_message_if_an_ordinary_pool_can_serve_it():
    assert told(fenced(o.node("node-b"), ORDINARY, o.pod("pod", **OTHER))) == {"pod": ""}


def test_pod_of_another_scheduler_gets_a_message_when_the_last_ordinary_pool_is_fenced():
    w = World(o.device_class(), o.node("node-b"), ORDINARY, o.claim("pod", "A"), o.pod("pod", **OTHER))
    assert (told(w), count_pending(w.engine.state)) == ({"pod": ""}, 0)
    w.show(o.affinity_driver(), o.fence_rule())
    assert "scheduler other" in told(w)["pod"]
    assert count_pending(w.engine.state) == 1


def test_pod_of_another_scheduler_gets_no_message_if_its_request_tolerates_the_fence():
    admin = o.request(adminAccess=True, tolerations=[{"operator": "Exists"}])
    assert told(fenced(o.claim("admin", requests=[admin]), o.pod("admin", **OTHER))) == {"admin": ""}


def test_pod_of_another_scheduler_gets_a_message_for_a_fenced_extended_resource():
    raw = o.pod(
        "pod", containers=[{"name": "c", "resources": {"requests": {"example.com/nic": "1"}}}], **OTHER
    )
    del raw["spec"]["resourceClaims"]
    assert (
        "scheduler other"
        in told(fenced(o.device_class("nics", extendedResourceName="example.com/nic"), raw))["pod"]
    )


def test_pod_with_the_gke_optimize_utilization_scheduler_is_placed():
    w = fenced(o.pod("pod", schedulerName="gke.io/optimize-utilization-scheduler"))
    assert isinstance(w.decide("pod"), Placed)
