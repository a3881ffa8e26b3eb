"""Converted pods while the operator is down, while the feature is off, and after an uninstall."""

from harness.control_plane import extended as x
from harness.control_plane.extended import Resource, claim_of
from harness.control_plane.operator import command, eventually, install, running

FLAGS = ("--fence-settle", "0")


def test_without_the_operator_and_after_an_uninstall(own_control_plane):
    cluster = own_control_plane
    kubeconfig = install(cluster)
    x.turn_on(cluster)
    with x.site_of(cluster) as site:
        site.publish(site.node("n1"), extractors=None, fenced=False)
        nic = Resource(site)
        nic.run("early")
        with running(kubeconfig, *FLAGS):
            site.until_bound("early")
        nic.run("replica"), nic.run("wide", 2), nic.run("stuck", 3)
        site.until_bound("replica")

        cluster.kubectl("delete", "clusterrolebinding", "sharing-affinity-extended-resources")
        with running(kubeconfig, *FLAGS):
            (event, *_) = eventually("an Event", lambda: site.events("wide", "TemplateNotCreated"))
            assert "may not create it; set the Helm value extendedResources.enabled=true" in event["note"]
            x.turn_off(cluster)
            eventually("the policy to go", lambda: not x.converts(cluster, nic.device_class))
            x.turn_on(cluster)
            # An API server can keep the old parameters of a policy that was deleted.
            Resource(site, "later")
            site.until_bound("wide")
            claim_of(site, "stuck")

        held = [claim_of(site, name)["status"] for name in ("early", "replica", "wide")]
        done = command(cluster.kubeconfig, "cleanup", "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        assert [bool(nic.template(amount)) for amount in (1, 2, 3)] == [False, False, True]
        eventually("the conversion to end", lambda: not x.converts(cluster, nic.device_class))
        nic.run("after")
        site.until_bound("after")
        assert "extendedResourceClaimStatus" in site.get_pod("after")["status"]
        assert [claim_of(site, name)["status"] for name in ("early", "replica", "wide")] == held
