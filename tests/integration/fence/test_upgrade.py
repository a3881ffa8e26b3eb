"""The policy on tolerations had a ConfigMap as its parameter. Upgrade, rollback and the last step of the
upgrade never admit a claim that tolerates the fence. Neither they nor a reinstall freeze a policy."""

import functools
from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.admission import may_allocate, may_tolerate
from harness.adopted import contend
from harness.background import Background
from harness.health import doctor, doctor_once_fenced
from harness.operator import ACCOUNT, SYSTEM, Site, eventually, running

from e2e import helm, local, revisions
from e2e.product import ROOT

WITH_CONFIG_MAP = "adbb6aa"
HELM = f"sharing-affinity --namespace {SYSTEM} --force-conflicts"
UPGRADE = f"helm upgrade --install --create-namespace --take-ownership {HELM} charts/sharing-affinity"
APPLY = "kubectl apply --server-side -k manifests/overlays/local"
REMOVE = "kubectl delete -k manifests/policies"


@pytest.mark.parametrize(
    ("install", "roll_back"),
    [(APPLY, APPLY), pytest.param(UPGRADE, f"helm rollback {HELM}", marks=pytest.mark.long)],
    ids=["kubectl", "helm"],
)
def test_upgrade_and_rollback_open_no_gap(own_control_plane, tmp_path, install, roll_back):
    cluster, old = own_control_plane, revisions.extract(WITH_CONFIG_MAP, tmp_path)
    run = functools.partial(manual.run, cluster, programs=[helm.program()])
    cluster.kubectl("delete", "-k", str(ROOT / "crds"))

    def change_to(tree, script):
        run(script, checkout=tree)
        operator.close()
        kubeconfig = cluster.service_account_kubeconfig(SYSTEM, ACCOUNT)
        code = () if tree == ROOT else ("env", f"PYTHONPATH={tree}/operator")
        operator.enter_context(running(kubeconfig, "--fence-settle=1", "--cool-down=1", wrapper=code))

    def adopt(name):
        cluster.kubectl("create", "namespace", name)
        local.wait_usable(cluster, name)
        site = Site(cluster, name)
        contend(site)
        eventually(f"the class of {name} to be listed", lambda: not may_tolerate(site))
        return site

    def advice():
        return doctor(cluster.kubeconfig)["unknown"].get("policies", "")

    with ExitStack() as operator:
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
