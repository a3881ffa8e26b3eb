"""Upgrade from 0.4.0, add a `podLabel`, roll back as the manual says, and upgrade again."""

import json
from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.control_plane.adopted import DRIVERS, is_ready, rule
from harness.control_plane.operator import SUBNET, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.product import ROOT

pytestmark = pytest.mark.long

LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}
PLAIN = {"sharingAffinity": [SUBNET], "acceptedValues": {"subnet": ["a", "b"]}}
LABELLED = {
    "sharingAffinity": [SUBNET, TIER],
    "acceptedValues": {"subnet": ["a", "b"], "tier": ["none", "online", "offline"]},
}


@pytest.mark.parametrize(
    ("install", "roll_back", "is_prepared"),
    [(APPLY, APPLY, True), (UPGRADE, ROLL_BACK, True), (APPLY, APPLY, False), (APPLY, "", False)],
    ids=["kubectl", "helm", "step-forgotten", "step-forgotten-and-only-the-image"],
)
def test_no_device_is_closed(own_control_plane, tmp_path, install, roll_back, is_prepared):
    cluster, old = own_control_plane, revisions.extract("9d85951a", tmp_path)

    def replace(spec):
        stored = cluster.request("GET", f"{DRIVERS}/{site.driver}")
        raw = {**stored, "metadata": {"name": site.driver}, "spec": spec}
        cluster.kubectl("replace", "-f", "-", stdin=json.dumps(raw))

    def start(name, subnet, tier):
        site.run(name, subnet, labels={LABEL: tier})
        site.until_bound(name)
        assert rule(site)["metadata"]["uid"] == fence
        return site.allocation(name)[1]

    def until_shown(*locks):
        """Each device is clean, or locked to a subnet and perhaps a tier."""
        keys = (dict(zip(("subnet", "tier"), lock.split(), strict=False)) for lock in locks)
        wanted = [("Locked", one) if one else ("Clean", None) for one in keys]
        eventually(f"{locks}", lambda: [row[:2] for _, row in sorted(site.shown_locks().items())] == wanted)

    with ExitStack() as operators:
        installation = Installation(cluster, operators)
        installation.change_to(old, install)
        site = installation.site("team")
        site.starts_pods = True
        site.publish(site.node("n1"), ["eth1", "eth2", "eth3"], extractors=None, fenced=False)
        site.declare(SUBNET, acceptedValues=PLAIN["acceptedValues"])
        eventually("the driver to be ready", lambda: is_ready(site))
        fence = rule(site)["metadata"]["uid"]
        assert start("older", "a", "none") == "eth1"

        installation.change_to(ROOT, install)
        replace(LABELLED)
        until_shown("a none", "", "")
        assert (start("online", "a", "online"), start("offline", "b", "offline")) == ("eth2", "eth3")

        if is_prepared:
            installation.run(*manual.steps("Roll back with podLabel"), DRIVER=site.driver)
            assert cluster.request("GET", f"{DRIVERS}/{site.driver}")["spec"] == PLAIN
        installation.change_to(old, roll_back)
        if not is_prepared:
            site.run("waits", "b")
            eventually("the pod to be refused", lambda: site.condition_of("waits"))
            assert site.allocation("waits") is None
            replace(PLAIN)
            site.until_bound("waits")
            assert site.allocation("waits")[1] == "eth3"
            site.delete_pod("waits")
        assert start("rolled-back", "b", "online") == "eth3"
        until_shown("a", "a", "b")
        site.delete_pod("older")
        until_shown("", "a", "b")
        assert start("joins", "a", "offline") == "eth2"
        site.delete_pod("joins")

        installation.change_to(ROOT, install)
        replace(LABELLED)
        until_shown("", "a online", "b (several)")
        assert (start("again", "a", "online"), start("apart", "b", "offline")) == ("eth2", "eth1")
        site.delete_pod("rolled-back")
        until_shown("b offline", "a online", "b offline")
