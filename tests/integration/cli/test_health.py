"""``doctor`` and ``explain`` say what is true about the installation, with an operator and without one."""

import json
import re
import subprocess
import sys

import pytest
from harness.cli.health import doctor, doctor_once_fenced, explain
from harness.control_plane import webhook
from harness.control_plane.adopted import DRIVERS, conditions, contend
from harness.control_plane.operator import (
    ACCOUNT,
    MERGE,
    QUICK_LEASE,
    RBAC,
    SYSTEM,
    Site,
    command,
    eventually,
    install,
    running,
)

from e2e.errors import ApiError
from e2e.product import LEASE, ROOT

FLAGS = ("--fence-settle=1", "--cool-down=2")
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"


def test_doctor_findings_change_as_the_operator_is_installed_broken_and_stopped(own_control_plane):
    cluster, admin = own_control_plane, own_control_plane.kubeconfig
    site = Site(cluster, "default")
    found = doctor(admin)
    assert (set(found["wrong"]), set(found["unknown"])) == ({"leader", "policies"}, {"webhook"})

    with running(install(cluster), *FLAGS, *QUICK_LEASE) as operator:
        contend(site)
        with webhook.serving(cluster, webhook.install(cluster)):
            found = doctor_once_fenced(site.caller("admin", role="sharing-affinity-admin"))
        assert found["wrong"] == {}, "a shortage is no fault"
        assert set(found["ok"]) >= {"leader", "version", "policies", "webhook", "object", "slices"}
        assert operator.identity in found["ok"]["leader"]

        typo = {"spec": {"sharingAffinity": [{"name": "subnet", "expression": "parameters.("}]}}
        cluster.request("PATCH", f"{DRIVERS}/{site.driver}", typo, content_type=MERGE)
        eventually("Ready to end", lambda: conditions(site)["Ready"]["reason"] == "DoesNotCompile")
        only_warn = {"spec": {"validationActions": ["Warn"]}}
        cluster.request("PATCH", f"{BINDINGS}/sharing-affinity-keep-rules", only_warn, content_type=MERGE)
        operator.kill()
    wrong = eventually("the lease to expire", lambda: "leader" in (now := doctor(admin)["wrong"]) and now)
    assert set(wrong) == {"leader", "policies", "webhook", "object", "slices"}
    assert "sharing-affinity-keep-rules" in wrong["policies"]
    assert "does not compile" in wrong["object"]


@pytest.mark.long
def test_doctor_waits_for_a_new_installation(own_control_plane):
    admin = own_control_plane.kubeconfig
    assert "leader" in doctor(admin, "--wait=1s")["wrong"]
    argv = [sys.executable, "-m", "sharing_affinity", "doctor", "--wait=2m", f"--kubeconfig={admin}"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as waiting:
        assert waiting.stderr.readline() == "waiting for leader, policies\n"
        with running(install(own_control_plane), *QUICK_LEASE):
            table, progress = waiting.communicate()
    assert waiting.returncode == 0, table + progress
    assert re.search(r"^ok +version .*^warning +webhook ", table, re.MULTILINE | re.DOTALL)


def test_doctor_finds_faults_of_drivers_while_no_operator_runs(kubeconfig, site):
    def slices(driver):
        return doctor(site.cluster.kubeconfig, "--driver", driver)["wrong"]["slices"]

    node = site.node("n1")
    site.publish(node, extractors=None, fenced=False)
    assert "has no sharing affinity" in slices(site.driver)
    assert f'did you mean "{site.driver}"' in slices(site.driver[1:])
    site.publish(node, fenced=False)
    assert "lacks the taint" in slices(site.driver)


def test_explain_uses_the_settings_of_the_leader_and_notices_when_it_stops(kubeconfig, site):
    viewer = site.caller("viewer", role="sharing-affinity-view")
    site.publish(site.node("n1"))
    site.run("pod", schedulerName="other")

    def said(*flags):
        return explain(viewer, site.namespace, "pod", *flags)

    with running(kubeconfig, "--scheduler-names=other", "--fence-settle=1h", *QUICK_LEASE) as operator:
        assert said() == (1, "FailedAffinityAllocation", {"TAINTED_LATELY"})
        assert said("--scheduler-names=default-scheduler") == (
            1,
            "SharingAffinityUnsupported",
            {"OTHER_SCHEDULER"},
        )
        operator.kill()
    eventually("explain to notice", lambda: said() == (1, "OperatorUnavailable", {"NO_LEADER"}))
    assert "no operator leads" in command(viewer, "explain", "pod", "pod").stdout
    alone = ("--lease=", "--scheduler-names=other")
    assert explain(site.cluster.kubeconfig, site.namespace, "pod", *alone) == (0, "Allocatable", set())
    assert said(*alone)[0] == 3, "whether the pod fits depends on nodes"


def test_doctor_reports_a_leader_that_may_not_write_allocations(own_control_plane):
    site, role = Site(own_control_plane, "default"), f"{RBAC}/clusterroles/sharing-affinity-operator"
    site.publish(site.node("n1"))
    with running(install(site.cluster), *FLAGS):
        rules = [
            r
            for r in site.cluster.request("GET", role)["rules"]
            if "resourceclaims/binding" not in r["resources"]
        ]
        site.cluster.request("PATCH", role, {"rules": rules}, content_type=MERGE)
        user = f"--as=system:serviceaccount:{SYSTEM}:{ACCOUNT}"
        may = ("auth", "can-i", "update", "resourceclaims.resource.k8s.io", "--subresource=binding", user)
        eventually("the right to end", lambda: site.cluster.kubectl(*may, check=False).startswith("no"))
        site.run("pod")
        found = eventually("the finding", lambda: doctor(site.cluster.kubeconfig)["wrong"]["leader"])
        assert "leads, but allocates nothing: no allocation can be written" in found


def test_operator_exits_without_the_lease_when_the_policy_would_refuse_its_writes(own_control_plane):
    cluster = own_control_plane
    install(cluster)
    claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "spec": {}}
    claim["metadata"] = {"name": "probe", "annotations": {"sharingaffinity.dev/probe": ""}}
    create = ("create", "--dry-run=server", "-f", "-")
    eventually("the policy", lambda: not cluster.kubectl(*create, stdin=json.dumps(claim), check=False))
    done = command(cluster.kubeconfig, "run", "--namespace", SYSTEM, "--http", "")
    assert done.returncode == 3
    assert "sharing-affinity-record-claims would refuse every allocation" in done.stderr.splitlines()[-1]
    with pytest.raises(ApiError, match="not found"):
        cluster.request("GET", LEASE)

    (user,) = re.findall(r"--as (system:serviceaccount:\S+)", (ROOT / "docs/tasks/configure.md").read_text())
    with running(cluster.kubeconfig, "--as", user, *FLAGS):
        site = Site(cluster, "default")
        contend(site)
        assert site.allocation("holder")
