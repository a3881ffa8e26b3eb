"""Upgrade from 0.3.0, change an expression to a `field`, and roll back as the manual says."""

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


@pytest.mark.parametrize(
    ("install", "roll_back", "is_prepared"),
    [(APPLY, APPLY, True), (UPGRADE, ROLL_BACK, True), (APPLY, APPLY, False), (APPLY, "", False)],
    ids=["kubectl", "helm", "step-forgotten", "step-forgotten-and-only-the-image"],
)
def test_locks_and_fence_stay(own_control_plane, tmp_path, install, roll_back, is_prepared):
    cluster, old = own_control_plane, revisions.extract("3222afc2", tmp_path)

    def replace(extractor):
        stored = cluster.request("GET", f"{DRIVERS}/{site.driver}")
        raw = {**stored, "metadata": {"name": site.driver}, "spec": {"sharingAffinity": [extractor]}}
        cluster.kubectl("replace", "-f", "-", stdin=json.dumps(raw))

    def start(name, subnet):
        site.run(name, subnet)
        site.until_bound(name)
        assert rule(site)["metadata"]["uid"] == fence
        return site.allocation(name)[1]

    with ExitStack() as operators:
        installation = Installation(cluster, operators)
        installation.change_to(old, install)
        site = installation.site("team")
        site.publish(site.node("n1"), extractors=None, fenced=False)
        site.declare(SUBNET)
        eventually("the driver to be ready", lambda: is_ready(site))
        fence = rule(site)["metadata"]["uid"]
        assert (start("a", "a"), start("b", "b")) == ("eth1", "eth2")

        installation.change_to(ROOT, install)
        replace({"name": "subnet", "field": "subnet"})
        assert start("with-field", "b") == "eth2"

        if is_prepared:
            installation.run(*manual.steps("Roll back with field"))
        installation.change_to(old, roll_back)
        if not is_prepared:
            site.run("waits", "b")
            eventually("the pod to be refused", lambda: site.condition_of("waits"))
            assert site.allocation("waits") is None
            replace(SUBNET)
            site.until_bound("waits")
            assert site.allocation("waits")[1] == "eth2"
        assert start("rolled-back", "b") == "eth2"
