"""On a cluster, preflight, doctor and the operator give the same code for a mistake."""

import json

import pytest
from harness.builders.set_ups import MISTAKES, SetUp
from harness.control_plane.adopted import conditions
from harness.control_plane.operator import command, eventually

FLAGS = ("--fence-settle=1", "--cool-down=2")
TIER = {"name": "tier", "podLabel": "example.com/tier", "default": "none"}


@pytest.mark.parametrize("codes", [set(), {"IneffectiveConfig", "MisplacedLabel"}], ids=["right", "wrong"])
def test_preflight_reports_the_same_codes_as_doctor_and_the_operator_after_adoption(
    operator, site, tmp_path, codes
):
    def said(*argv):
        done = command(site.cluster.kubeconfig, *argv, "-o", "json")
        found = json.loads(done.stdout)["findings"]
        own = (one for one in found if one.get("object", {}).get("namespace") == site.namespace)
        return done.returncode, {one["code"] for one in own if one["severity"] == "warning"}

    s = SetUp({"sharingAffinity": [TIER]}, [({}, {TIER["podLabel"]: "online"})], site.driver, site.namespace)
    s.templates[0]["spec"]["spec"]["devices"]["requests"][0]["exactly"]["deviceClassName"] = site.device_class
    s.workloads[0]["spec"]["replicas"] = 0
    for code in codes:
        MISTAKES[code](s, 0)
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.cluster.apply(*s.templates, *s.workloads)
    (file := tmp_path / "driver.json").write_text(json.dumps(s.driver))
    assert said("preflight", "-f", str(file)) == (0, codes)
    assert said("preflight", "--strict", "-f", str(file)) == (bool(codes), codes)

    site.declare(TIER)
    passed = eventually("the condition", lambda: conditions(site).get("ChecksPassed"), process=operator)
    assert passed["status"] == str(not codes)
    assert passed["message"].startswith("IneffectiveConfig: ResourceClaimTemplate") == bool(codes)
    assert said("doctor", "--driver", site.driver)[1] == codes
