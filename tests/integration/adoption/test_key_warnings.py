"""A key that is lost, overridden or reads nothing is said by kubectl, the commands and the operator."""

import json
import shlex

from harness.control_plane.adopted import DRIVERS, conditions, is_ready
from harness.control_plane.operator import MERGE, command, eventually

from e2e.errors import ClusterError

FLAGS = ("--fence-settle=1", "--cool-down=2")
RIGHT = {"name": "subnet", "field": "subnet", "default": "none"}
TIER = {"name": "tier", "podLabel": "example.com/tier", "default": "none"}


def manifest(site, folder, *extractors, **spec):
    raw = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    raw |= {"metadata": {"name": site.driver}, "spec": {"sharingAffinity": extractors, **spec}}
    (path := folder / "driver.json").write_text(json.dumps(raw))
    return str(path)


def keys(site, *argv):
    """The findings on the keys of the site's driver: the counts, and the warnings."""
    found = json.loads(command(site.cluster.kubeconfig, *argv, "-o", "json").stdout)["findings"]
    own = [one for one in found if one["check"] == "keys" and site.driver in one["found"]]
    counts = [one["found"].rpartition(": ")[2] for one in own if one["verdict"] == "ok"]
    return counts, [one for one in own if one["verdict"] != "ok"]


def kubectl(site, *argv):
    """The warnings of kubectl, which this flag turns into an error after the request."""
    try:
        site.cluster.kubectl("--warnings-as-errors", *argv)
    except ClusterError as error:
        if "received" not in str(error):
            raise
        return str(error)
    return ""


def change(site, **spec):
    site.cluster.request("PATCH", f"{DRIVERS}/{site.driver}", {"spec": spec}, content_type=MERGE)


def effective(site):
    """The status of the condition, once it is about the present spec."""
    found, stored = conditions(site)["KeysEffective"], site.cluster.request("GET", f"{DRIVERS}/{site.driver}")
    return found["observedGeneration"] == stored["metadata"]["generation"] and found["status"]


def test_key_that_reads_no_value_is_reported_until_it_is_corrected(operator, site, tmp_path):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    for name in "seventy", "eighty":
        site.claim(name, name)
    wrong = {**RIGHT, "field": "network"}
    before = keys(site, "preflight", "-f", manifest(site, tmp_path, wrong))
    site.declare(wrong)
    for counts, (warning,) in before, keys(site, "doctor"):
        assert counts == ["of 2 claim(s), 0 give a value, 2 take the default"]
        assert warning["remedy"] == 'did you mean "subnet"?'
    eventually("the condition", lambda: effective(site) == "False", process=operator)
    message = conditions(site)["KeysEffective"]["message"]
    assert ('"subnet"' in message, "seventy" in message) == (True, False)
    eventually("the metric", lambda: operator.metric("ineffective_keys") == 1)
    change(site, sharingAffinity=[RIGHT])
    eventually(
        "the correction", lambda: effective(site) == "True" and not operator.metric("ineffective_keys")
    )
    assert keys(site, "doctor") == (["of 2 claim(s), 2 give a value, 0 take the default"], [])


def test_pods_that_ran_before_the_adoption_give_a_label_key_their_values(operator, site):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    for tier in "online", "offline":
        site.run(tier, labels={TIER["podLabel"]: tier})
        site.until_bound(tier)
    site.declare(TIER)
    eventually("the adoption", lambda: is_ready(site), process=operator)
    site.run("later", labels={TIER["podLabel"]: "online"})
    site.until_bound("later")
    assert keys(site, "doctor") == (["of 3 claim(s), 3 give a value, 0 take the default"], [])


def test_removing_a_key_warns_before_and_after_the_change_until_acknowledged(operator, site, tmp_path):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare(RIGHT, TIER, shareWithin="Namespace")
    eventually("the driver", lambda: is_ready(site) and effective(site) == "True", process=operator)
    harmless = manifest(site, tmp_path, TIER, RIGHT, shareWithin="Namespace", keepsSetting=True)
    assert kubectl(site, "replace", "-f", harmless) == ""
    file = manifest(site, tmp_path, {**TIER, "preferred": True})
    assert len(keys(site, "preflight", "-f", file)[1]) == 3
    assert "this change removes key tier, key subnet, shareWithin," in kubectl(site, "replace", "-f", file)
    eventually("the operator to see the change", lambda: effective(site))
    for name in "seventy", "eighty":
        site.run(name, name)
        site.until_bound(name)
    assert site.allocation("seventy") == site.allocation("eighty")
    (warning,) = keys(site, "doctor")[1]
    assert "key subnet: since the key was removed" in warning["found"]
    change(site, keepsSetting=True)  # a new generation is checked at once
    eventually("the condition", lambda: effective(site) == "False", process=operator)
    assert kubectl(site, *shlex.split(warning["remedy"].split("`")[1])[1:]) == ""
    assert keys(site, "doctor")[1] == []


def test_doctor_warns_of_keys_that_the_drivers_own_extractors_override(site):
    site.publish(site.node("n1"))
    site.declare(TIER)
    counts, (warning,) = keys(site, "doctor")
    assert counts == []
    assert "key tier of the SharingAffinityDriver has no effect" in warning["found"]
