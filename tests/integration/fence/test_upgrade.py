"""The policy on tolerations had a ConfigMap as its parameter. Upgrade, rollback and the last step of the
upgrade never admit a claim that tolerates the fence. Neither they nor a reinstall freeze a policy."""

from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.cli.health import doctor, doctor_once_fenced
from harness.control_plane.admission import may_allocate, may_tolerate
from harness.control_plane.adopted import contend
from harness.control_plane.background import Background
from harness.control_plane.operator import SYSTEM, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.product import ROOT

WITH_CONFIG_MAP = "adbb6aa"
REMOVE = "kubectl delete -k manifests/policies"


@pytest.mark.parametrize(
    ("install", "roll_back"),
    [(APPLY, APPLY), pytest.param(UPGRADE, ROLL_BACK, marks=pytest.mark.long)],
    ids=["kubectl", "helm"],
)
def test_upgrade_and_rollback_open_no_gap(own_control_plane, tmp_path, install, roll_back):
    cluster, old = own_control_plane, revisions.extract(WITH_CONFIG_MAP, tmp_path)

    def adopt(name):
        site = installation.site(name)
        contend(site)
        eventually(f"the class of {name} to be listed", lambda: not may_tolerate(site))
        return site

    def advice():
        return doctor(cluster.kubeconfig)["unknown"].get("policies", "")

    with ExitStack() as operators:
        installation = Installation(cluster, operators, "--cool-down=1")
        run, change_to = installation.run, installation.change_to
        change_to(old, install)
        first = adopt("first")
        with Background("claims", lambda _: may_tolerate(first), pause=0.05) as asking:
            change_to(ROOT, install)
            upgraded = adopt("upgraded")
            eventually("the second fence", lambda: not may_allocate(first))
            assert "is the policy of an earlier version" in advice()
            listed = ("get", "configmap", "sharing-affinity-fenced-classes", "-n", SYSTEM, "-o", "json")
            eventually("the ConfigMap", lambda: upgraded.device_class in cluster.kubectl(*listed))

            change_to(old, roll_back)
            if install == APPLY:
                run(*manual.steps("After a rollback without Helm"))
            eventually("the second fence to end", lambda: may_allocate(first))
            assert not may_tolerate(upgraded)
            adopt("rolled-back")

            change_to(ROOT, install)
            doctor_once_fenced(cluster.kubeconfig)
            run(*manual.steps("Finish the upgrade"))
            run(install)
            assert "ConfigMap" not in cluster.kubectl("get", "validatingadmissionpolicies")
            assert advice() == ""
            adopt("finished")
        assert (asking.problem, set(asking.results)) == (None, {False})

        run(f"helm uninstall sharing-affinity --namespace {SYSTEM}" if install == UPGRADE else REMOVE)
        eventually("the policies to be gone", lambda: may_tolerate(first))
        change_to(ROOT, install)
        again = adopt("installed-again")
        eventually("the second fence", lambda: not may_allocate(again) and not may_allocate(first))
        assert first.allocation("holder")
        assert first.allocation("waiter") is None
