"""The conversion on the oldest and the newest Kubernetes."""

import os

import pytest
from harness.control_plane import extended as x
from harness.control_plane.conversions import compare
from harness.control_plane.extended import Resource, claim_of, device_of
from harness.control_plane.operator import eventually, install, running

from e2e import local
from e2e.fixtures import CRDS

FLAGS = ("--fence-settle", "0")


def converts_and_shares(cluster):
    with x.turned_on(cluster):
        with x.site_of(cluster) as site:
            compare(site, range(8))
        with x.site_of(cluster) as site, running(install(cluster), *FLAGS):
            site.publish(site.node("n1"))
            first, second = Resource(site, "first", "a"), Resource(site, "second", "b")
            first.run("a1"), first.run("a2"), second.run("b")
            assert device_of(site, "a1") == device_of(site, "a2") != device_of(site, "b")


def test_on_1_36(control_plane_1_36):
    converts_and_shares(control_plane_1_36)


def test_on_1_38(control_plane_1_38):
    converts_and_shares(control_plane_1_38)


@pytest.fixture
def with_capacity_requests():
    gates = "DRAExtendedResourceCapacity=true"
    cluster = local.up(local.Options(f"pytest-request-{os.getpid()}", "1.38", nodes=0, feature_gates=gates))
    try:
        cluster.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))
        x.turn_on(cluster)
        yield cluster
    finally:
        cluster.down()


def slots(amount):
    return {"capacity": {"requests": {"slots": amount}}}


@pytest.mark.long
def test_templates_follow_the_request_of_their_class(with_capacity_requests):
    cluster = with_capacity_requests
    with x.site_of(cluster) as site:
        compare(site, range(8), extendedResourceRequest=slots("3"))
    with x.site_of(cluster) as site, running(install(cluster), *FLAGS):
        site.publish(site.node("n1"))
        nic = Resource(site, subnet="a", extendedResourceRequest=slots("4"))

        def consumed(name):
            nic.run(name)
            site.until_bound(name)
            (result,) = claim_of(site, name)["status"]["allocation"]["devices"]["results"]
            return result["consumedCapacity"]

        def is_renewed():
            stored = nic.template()
            return (
                stored
                and stored["spec"]["spec"]["devices"]["requests"][0]["exactly"].items() >= slots("2").items()
            )

        assert consumed("before") == {"slots": "4"}
        nic.change(spec={"extendedResourceRequest": slots("2")})
        eventually("the new template", is_renewed)
        # kube-controller-manager reads templates from its cache, which a restart fills again.
        cluster.restart("controller-manager")
        assert consumed("after") == {"slots": "2"}
