"""No pod waits for a shared device in silence."""

from harness.control_plane.admission import changing_pods
from harness.control_plane.operator import eventually

FLAGS = ("--fence-settle=0",)
GKE = "gke.io/optimize-utilization-scheduler"


def test_pods_that_the_operator_does_not_serve_get_an_event(operator, site):
    node = site.node("n1")
    site.publish(node)
    site.run("batch", schedulerName="volcano")
    site.run("pinned", nodeName=node)
    for pod, says in (("batch", "scheduler volcano places the pod"), ("pinned", "spec.nodeName is set")):
        (event,) = eventually("an Event", lambda pod=pod: site.events(pod), process=operator)
        assert (event["reason"], site.allocation(pod)) == ("SharingAffinityUnsupported", None)
        assert says in event["note"]


def test_pods_that_gke_gives_to_its_other_profile_get_devices(operator, site):
    site.publish(site.node("n1"))
    with changing_pods(site.cluster, site.namespace, "schedulerName", GKE):
        site.run("pod")
    eventually("the allocation", lambda: site.allocation("pod"), process=operator)
    assert site.get_pod("pod")["spec"]["schedulerName"] == GKE
