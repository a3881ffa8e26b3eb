"""Upgrade from 0.5.0, set `allocationPolicy`, and roll back as docs/tasks/upgrade.md says."""

from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.control_plane.operator import SUBNET, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.demo import POOLS
from e2e.product import ROOT

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("install", "roll_back"),
    [(APPLY, APPLY), (UPGRADE, ROLL_BACK), (APPLY, "")],
    ids=["kubectl", "helm", "only-the-image"],
)
def test_the_earlier_operator_packs_again(own_control_plane, tmp_path, install, roll_back):
    """The administrator forgets the step before the rollback."""
    cluster, old = own_control_plane, revisions.extract("2f432aa1", tmp_path)

    def start(*names):
        for name in names:
            site.run(name, "a")
            site.until_bound(name)
        return [site.allocation(name)[1] for name in names]

    def spread():
        cluster.kubectl(
            "patch", "sad", site.driver, "--type=merge", "-p", '{"spec":{"allocationPolicy":"Spread"}}'
        )
        cluster.kubectl("wait", "--for=condition=Ready", f"sad/{site.driver}", "--timeout=60s")

    def reasons():
        return [view["status"]["conditions"][0]["reason"] for view in cluster.request("GET", POOLS)["items"]]

    with ExitStack() as operators:
        installation = Installation(cluster, operators)
        installation.change_to(old, install)
        site = installation.site("gpus")
        site.publish(site.node("n1"), [f"gpu{n}" for n in range(4)], extractors=None, fenced=False)
        site.declare(SUBNET)
        assert start("a", "b") == ["gpu0", "gpu0"]

        installation.change_to(ROOT, install)
        spread()
        assert start("c") == ["gpu1"]

        installation.change_to(old, roll_back)
        if not roll_back:
            eventually("the pool to be unsupported", lambda: reasons() == ["Unsupported"])
            installation.run(*manual.steps("Roll back with allocationPolicy"))
        assert start("d") == ["gpu0"]

        installation.change_to(ROOT, install)
        spread()
        assert start("e") == ["gpu2"]
        assert [site.allocation(name)[1] for name in "abcd"] == ["gpu0", "gpu0", "gpu1", "gpu0"]
