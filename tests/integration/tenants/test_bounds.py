"""The API server refuses a wrong bound, and the operator follows a right one under running pods."""

import json

import pytest
from harness.builders import objects as o
from harness.control_plane.adopted import DRIVERS, conditions, is_ready
from harness.control_plane.operator import MERGE, SUBNET, command, eventually
from harness.engine.bounds import WRONG_BOUNDS

from e2e.errors import ApiError

FLAGS = ("--fence-settle=1", "--cool-down=2")


def test_the_api_server_names_the_field_of_a_wrong_bound(site):
    for spec, path in WRONG_BOUNDS:
        with pytest.raises(ApiError) as refusal:
            site.declare(SUBNET, **spec)
        assert path in str(refusal.value).replace("[subnet]", ".subnet"), spec


def test_the_largest_bounds_are_within_the_cost_limits_of_the_schema(site):
    names = [f"{number:063}" for number in range(4096)]
    site.declare(SUBNET, lockLimits={"namespaces": dict.fromkeys(names, 1)}, acceptedValues={"subnet": names})
    assert (
        len(site.cluster.request("GET", f"{DRIVERS}/{site.driver}")["spec"]["lockLimits"]["namespaces"])
        == 4096
    )


def about_bounds(site, *words):
    found = json.loads(command(site.cluster.kubeconfig, *words, "-o", "json").stdout)["findings"]
    return [(one["verdict"], one["found"].rpartition("; ")[2]) for one in found if one["check"] == "bounds"]


def test_doctor_finds_a_misspelt_key(site):
    site.publish(site.node("n1"))
    site.declare(acceptedValues={"subnet": ["a"], "subnett": ["a"]}, lockLimits={"default": 1})
    assert about_bounds(site, "doctor", "--driver", site.driver) == [("wrong", 'did you mean "subnet"?')]


def test_preflight_finds_a_misspelt_namespace(site, tmp_path):
    limits = {"namespaces": {"default": 1, "kube-sytsem": 8}}
    file = tmp_path / "driver.json"
    file.write_text(json.dumps(o.affinity_driver([SUBNET], site.driver, lockLimits=limits)))
    assert about_bounds(site, "preflight", "-f", str(file)) == [("unknown", 'did you mean "kube-system"?')]


def test_the_bounds_of_an_adopted_driver_change_under_running_pods(operator, site, tmp_path):
    stored, file = f"{DRIVERS}/{site.driver}", tmp_path / "driver.json"

    def patch(**spec):
        changed = site.cluster.request("PATCH", stored, {"spec": spec}, content_type=MERGE)["metadata"]
        eventually(
            "the operator to see it",
            lambda: conditions(site)["Ready"]["observedGeneration"] == changed["generation"],
        )

    def extractors_apply(content):
        file.write_text(json.dumps(content))
        return command(
            site.cluster.kubeconfig, "extractors", "apply", "--driver", site.driver, "-f", str(file)
        )

    site.publish(site.node("n1"), ["eth1", "eth2", "eth3"], extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("old", "red")
    site.until_bound("old")
    before = site.get_claim("old")["status"]

    bounds = {"lockLimits": {"default": 1}, "acceptedValues": {"subnet": ["blue", "green"]}}
    patch(**bounds)
    for name, subnet, told in (("typo", "bleu", '"blue", "green"'), ("second", "blue", "limit 1, in use 1")):
        site.run(name, subnet)
        assert told in eventually("a refusal", lambda name=name: site.condition_of(name))["message"]

    # `extractors apply` neither removes nor silently ignores a bound.
    narrow = {"sharingAffinity": [{**SUBNET, "kind": "NICConfig"}]}
    assert extractors_apply(narrow).returncode == 0
    refused = extractors_apply(o.affinity_driver([SUBNET], site.driver, lockLimits={"default": 2}))
    assert (refused.returncode, "spec.lockLimits" in refused.stderr) == (2, True), refused
    refused = extractors_apply(o.affinity_driver([SUBNET], site.driver, keepsSetting=True, **bounds))
    assert (refused.returncode, "differ in spec.keepsSetting," in refused.stderr) == (2, True), refused
    refused = extractors_apply(o.affinity_driver([SUBNET], site.driver, allocationPolicy="Spread", **bounds))
    assert (refused.returncode, "differ in spec.allocationPolicy," in refused.stderr) == (2, True), refused
    assert site.cluster.request("GET", stored)["spec"] == narrow | bounds

    patch(lockLimits={"namespaces": {site.namespace: 3}})
    site.until_bound("second")
    assert (site.allocation("typo"), site.get_claim("old")["status"]) == (None, before)
