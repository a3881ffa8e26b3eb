"""Upgrade and rollback never admit a claim that tolerates the fence, and a reinstall freezes no policy."""

from contextlib import ExitStack

import pytest
from harness.cli.health import doctor_once_fenced
from harness.control_plane.admission import may_allocate, may_tolerate
from harness.control_plane.adopted import contend
from harness.control_plane.background import Background
from harness.control_plane.operator import SYSTEM, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.product import ROOT

REMOVE = "kubectl delete -k manifests/policies"


@pytest.mark.parametrize(
    ("install", "roll_back"),
    [(APPLY, APPLY), pytest.param(UPGRADE, ROLL_BACK, marks=pytest.mark.long)],
    ids=["kubectl", "helm"],
)
def test_upgrade_and_rollback_open_no_gap(own_control_plane, tmp_path, install, roll_back):
    cluster, old = own_control_plane, revisions.extract(revisions.RELEASES[-1], tmp_path)

    def adopt(name):
        site = installation.site(name)
        contend(site)
        eventually(f"the class of {name} to be listed", lambda: not may_tolerate(site))
        return site

    with ExitStack() as operators:
        installation = Installation(cluster, operators, "--cool-down=1")
        run, change_to = installation.run, installation.change_to
        change_to(old, install)
        first = adopt("first")
        eventually("the second fence", lambda: not may_allocate(first))
        with Background("claims", lambda _: may_tolerate(first), pause=0.05) as asking:
            change_to(ROOT, install)
            upgraded = adopt("upgraded")
            assert not may_allocate(first)

            change_to(old, roll_back)
            assert not may_allocate(first)
            assert not may_tolerate(upgraded)
            adopt("rolled-back")

            change_to(ROOT, install)
            doctor_once_fenced(cluster.kubeconfig)
            adopt("upgraded-again")
        assert (asking.problem, set(asking.results)) == (None, {False})

        run(REMOVE)
        eventually("the policies to be gone", lambda: may_tolerate(first))
        if install == UPGRADE:  # the policies would have refused this, because drivers are adopted
            run(f"helm uninstall sharing-affinity --namespace {SYSTEM}")
        change_to(ROOT, install)
        again = adopt("reinstalled")
        eventually("the second fence", lambda: not may_allocate(again) and not may_allocate(first))
        assert first.allocation("holder")
        assert first.allocation("waiter") is None
