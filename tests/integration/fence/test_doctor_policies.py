"""`doctor` tries the policies, because one that exists may refuse nothing."""

import pytest
from harness.cli.health import doctor
from harness.control_plane.admission import ADMISSION, PARAMETER, may_allocate, may_tolerate
from harness.control_plane.adopted import contend
from harness.control_plane.operator import MERGE, Site, eventually, install, running

from sharing_affinity.simulator.api_server import admission

#: Their requests need the operator's account or a stored claim, or only get a warning.
UNTRIED = {
    f"sharing-affinity-{name}"
    for name in ("guard", "in-use", "operator-pods", "operator-rules", "removal", "replaced-claims")
}


@pytest.fixture
def site(own_control_plane):
    made = Site(own_control_plane, "default")
    with running(install(made.cluster), "--fence-settle=1", "--cool-down=1"):
        contend(made)
        eventually("both policies", lambda: not may_allocate(made) and not may_tolerate(made))
    return made


def found(site, caller=None):
    findings = doctor(caller or site.cluster.kubeconfig, "--lease=")
    return {verdict: texts["policies"] for verdict, texts in findings.items() if "policies" in texts}


def test_policies_that_exist_and_refuse_nothing(site):
    def stored():
        return site.cluster.kubectl(
            "get", "resourceclaims,resourceclaimtemplates,devicetaintrules", "-A", "-o", "json"
        )

    before = stored()
    assert found(site) == {
        "ok": "all admission policies exist and are bound, and stop 10 wrong requests in a dry run\n"
    }
    assert stored() == before

    nothing = {"spec": {"matchConditions": [{"name": "never", "expression": "false"}]}}
    policies = {
        one["metadata"]["name"]: one["kind"]
        for one in admission.manifests()
        if one["kind"].endswith("Policy")
    }
    for name, kind in policies.items():
        site.cluster.request(
            "PATCH", f"{ADMISSION}/{kind.lower()[:-1]}ies/{name}", nothing, content_type=MERGE
        )
    eventually(
        "a finding for each",
        lambda: {line.split()[0] for line in found(site)["wrong"].splitlines()} == policies.keys() - UNTRIED,
    )
    assert "ok" not in found(site)
    assert site.cluster.kubectl("get", "devicetaintrules", "-o", "jsonpath={..taint.effect}") == "NoSchedule"


def test_parameter_rule_and_rights(site):
    limited = found(site, site.caller("admin", role="sharing-affinity-admin"))
    assert limited.keys() == {"ok", "unknown"}
    assert "cannot try" in limited["unknown"]

    unnamed = Site(site.cluster, "kube-public")
    unnamed.publish(unnamed.node("n1"))
    now = found(site)
    assert f"only the taint keeps other schedulers from driver {unnamed.driver}" in now["unknown"]
    assert f"admits a claim for DeviceClass {unnamed.device_class} that tolerates" in now["wrong"]

    site.cluster.request("DELETE", PARAMETER)
    eventually("the finding", lambda: f"another allocator for driver {site.driver}" in found(site)["wrong"])
    rule = f"sharing-affinity-{site.driver}"
    site.cluster.kubectl("annotate", "devicetaintrule", rule, "sharingaffinity.dev/unprotected=true")
    assert f"DeviceTaintRule {rule} is marked unprotected" in found(site)["wrong"]
