"""The rule of a SharingAffinityDriver has no gap, whatever an administrator does in good faith.

In each test a pod waits for the only device. kube-scheduler would use any gap to put the pod on it.
"""

import json
import re
import shlex

import pytest
from harness.control_plane.admission import PARAMETER, may_allocate
from harness.control_plane.adopted import DRIVERS, RULES, conditions, contend, is_ready, rule
from harness.control_plane.operator import (
    MERGE,
    RECORD,
    ROOT,
    SUBNET,
    Site,
    command,
    eventually,
    install,
    running,
)
from harness.manual.reader import Reader
from harness.manual.shell import shell
from harness.manual.transcripts import steps

from e2e.api import ApiClient
from e2e.errors import ApiError
from e2e.product import NIC_DRIVER

FLAGS = ("--fence-settle=1", "--cool-down=2")
WARNING = "kube-scheduler puts waiting pods on devices with other settings"


def path(site):
    return f"{RULES}/sharing-affinity-{site.driver}"


def patch(site, change):
    return site.cluster.request("PATCH", path(site), change, content_type=MERGE)


def still_apart(site):
    """A newcomer joins the holder, so operator and kube-scheduler have both had their turn."""
    site.run("newcomer", "subnet-a")
    site.until_bound("newcomer")
    return (
        site.allocation("waiter") is None and RECORD in site.get_claim("newcomer")["metadata"]["annotations"]
    )


def restored(raw):
    """An object as Velero creates it from a backup."""
    kept = ("name", "namespace", "labels", "annotations", "finalizers")
    metadata = {key: value for key, value in raw["metadata"].items() if key in kept}
    return {"apiVersion": raw["apiVersion"], "kind": raw["kind"], "metadata": metadata, "spec": raw["spec"]}


def test_the_rule_can_be_renewed_but_not_deleted_or_weakened(operator, kubeconfig, site):
    contend(site)
    before = rule(site)
    stranger = {**before["metadata"]["ownerReferences"][0], "uid": "11111111-1111-4111-8111-111111111111"}
    for change in (
        {"spec": {"taint": {"effect": "None"}}},
        {"spec": {"taint": {"key": "example.com/other"}}},
        {"spec": {"deviceSelector": None}},
        {"spec": {"deviceSelector": {"driver": "other.example.com"}}},
        {"spec": {"deviceSelector": {"pool": "other"}}},
        {"metadata": {"ownerReferences": [stranger]}},
    ):
        with pytest.raises(ApiError, match="To renew the rule"):
            patch(site, change)
    for target in (path(site), f"{RULES}?fieldSelector=metadata.name={before['metadata']['name']}"):
        with pytest.raises(ApiError, match="To renew the rule"):
            site.cluster.request("DELETE", target)
    with pytest.raises(ApiError, match="the operator may write only"):
        ApiClient(kubeconfig).request("DELETE", path(site))

    patch(site, {"metadata": {"ownerReferences": None}})
    eventually("the owner again", lambda: rule(site)["metadata"]["ownerReferences"], process=operator)
    assert rule(site)["spec"] == before["spec"]

    (renew,) = re.findall(
        r"`(kubectl patch devicetaintrule .*?)`", (ROOT / "docs/tasks/drivers.md").read_text()
    )
    shell(site.cluster, renew.replace("DRIVER", site.driver))
    assert rule(site)["spec"]["taint"]["timeAdded"] > before["spec"]["taint"]["timeAdded"]
    assert still_apart(site)
    assert rule(site)["metadata"]["uid"] == before["metadata"]["uid"]


def test_the_override_opens_the_rule_once(operator, site):
    contend(site)
    (override,) = re.findall(
        r"`(kubectl annotate devicetaintrule .*?)`", (ROOT / "docs/tasks/drivers.md").read_text()
    )
    shell(site.cluster, override.replace("DRIVER", site.driver))
    patch(site, {"spec": {"taint": {"effect": "None"}}})
    eventually("the repair", lambda: rule(site)["spec"]["taint"]["effect"] == "NoSchedule", process=operator)
    with pytest.raises(ApiError, match="To renew the rule"):
        site.cluster.request("DELETE", path(site))
    shell(site.cluster, override.replace("DRIVER", site.driver))
    site.cluster.request("DELETE", path(site))
    eventually("a new rule", lambda: rule(site), process=operator)


def test_replacing_the_object_warns_unless_the_rule_stays(operator, site, tmp_path):
    contend(site)
    file, before = tmp_path / "driver.json", rule(site)["metadata"]
    file.write_text(json.dumps(restored(site.cluster.request("GET", f"{DRIVERS}/{site.driver}"))))
    assert shell(site.cluster, f"kubectl replace --force --cascade=orphan -f {file}") == ""
    eventually(
        "the new owner", lambda: rule(site)["metadata"]["ownerReferences"] != before["ownerReferences"]
    )
    assert still_apart(site)
    assert rule(site)["metadata"]["uid"] == before["uid"]
    assert WARNING in shell(site.cluster, f"kubectl replace --force -f {file}")


def test_a_restored_rule_is_adopted_and_settles(operator, site):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare(SUBNET)
    backup = restored(eventually("the rule", lambda: rule(site), process=operator))
    backup["spec"]["taint"]["timeAdded"] = "2020-01-01T00:00:00Z"
    site.cluster.request("DELETE", f"{DRIVERS}/{site.driver}")
    eventually("the rule to go", lambda: rule(site) is None)
    created = site.cluster.request("POST", RULES, backup)["metadata"]["creationTimestamp"]
    site.declare(SUBNET)
    site.run("pod")
    site.until_bound("pod")
    assert site.get_claim("pod")["status"]["allocation"]["allocationTimestamp"] > created
    eventually("the owner", lambda: rule(site)["metadata"]["ownerReferences"] and is_ready(site))


def test_restored_claims_are_allocated_again_and_hold_nothing_until_then(operator, site):
    contend(site)
    backup = restored(site.get_claim("holder"))
    assert RECORD in backup["metadata"]["annotations"]
    backup["metadata"]["name"] = "restored"
    assert "annotations" not in site.cluster.request("POST", site.path("claim"), backup)["metadata"]
    site.delete_pod("holder")
    site.until_bound("waiter")
    site.pod("restored")
    site.delete_pod("waiter")
    site.until_bound("restored")


def test_a_rule_without_a_selector_is_no_fence_for_kube_scheduler_either(operator, site):
    taint = {"key": "sharingaffinity.dev/managed", "effect": "NoSchedule"}
    site.create_cluster(RULES, {"metadata": {"name": site.tag}, "spec": {"taint": taint}})
    node = site.node("n1")
    site.publish(node, fenced=False)
    eventually("the verdict", lambda: site.condition(node)["Joined"] == ("False", "Unfenced"))
    site.run("pod")
    site.until_bound("pod")
    assert "annotations" not in site.get_claim("pod")["metadata"]


def test_cleanup_passes_the_policy_and_leaves_no_ready_condition(own_control_plane):
    site = Site(own_control_plane, "default")
    site.publish(site.node("n1"), extractors=None, fenced=False)
    with running(install(site.cluster), *FLAGS):
        site.declare(SUBNET)
        eventually("the driver to be ready", lambda: is_ready(site))
    done = command(site.cluster.kubeconfig, "cleanup", "--yes")
    assert (done.returncode, bool(rule(site)), conditions(site)) == (1, True, {}), done.stdout
    site.cluster.kubectl("delete", "sharingaffinitydriver", site.driver, "--cascade=orphan")
    done = command(site.cluster.kubeconfig, "cleanup", "--yes")
    assert (done.returncode, rule(site)) == (0, None), done.stdout
    with pytest.raises(ApiError, match="not found"):
        site.cluster.request("GET", PARAMETER)


def test_the_manuals_order_of_uninstalling_mixes_nothing(own_control_plane, tmp_path):
    site = Site(own_control_plane, "default")
    page = (ROOT / "docs/tasks/uninstall.md").read_text().replace(NIC_DRIVER, site.driver)
    _, close, turn_off, _remove, _cleanup, definitions, reopen = page.split("\n## ")[2].split("\n### ")
    (turn_off,), (definitions,) = steps(turn_off), steps(definitions)
    reader = Reader(site.cluster, "default", tmp_path)
    removals = (
        "kubectl delete deployment -n sharing-affinity-system sharing-affinity-operator",
        definitions.text,
    )

    def refused():
        answers = [shell(site.cluster, f"{step.strip()} --dry-run=server || true") for step in removals]
        return [f"First run `kubectl delete sharingaffinitydriver {site.driver}`" in one for one in answers]

    with running(install(site.cluster), *FLAGS):
        contend(site)
        shell(site.cluster, "kubectl apply --server-side -k manifests/operator")
        eventually("refusals while the driver is adopted", lambda: all(refused()))
        reader.follow(close)
        assert WARNING in shell(site.cluster, shlex.join(turn_off.argv))
        eventually("the rule to go", lambda: rule(site) is None)
        eventually("no refusal without an adopted driver", lambda: not any(refused()))
    shell(site.cluster, "kubectl delete --wait=false -k manifests/overlays/local")
    eventually("cleanup", lambda: command(site.cluster.kubeconfig, "cleanup", "--yes").returncode == 0)
    site.run("late", "subnet-c")
    tried = eventually("kube-scheduler to try", lambda: site.condition_of("late", "PodScheduled"))
    assert (tried["status"], site.allocation("waiter")) == ("False", None)
    # The control: without the first step, this is what kube-scheduler does.
    reader.follow(reopen)
    site.until_bound("waiter")
    assert site.allocation("waiter") == site.allocation("holder")


def test_keys_that_met_while_no_operator_ran_are_reported(own_control_plane):
    site, kubeconfig = Site(own_control_plane, "default"), install(own_control_plane)
    with running(kubeconfig, *FLAGS):
        contend(site)
        eventually("the second fence", lambda: not may_allocate(site))
    patch(site, {"metadata": {"annotations": {"sharingaffinity.dev/unprotected": "true"}}})
    site.cluster.request("DELETE", PARAMETER)
    site.cluster.request("DELETE", path(site))
    site.until_bound("waiter")
    with running(kubeconfig, *FLAGS) as operator:
        (odd,) = eventually("an Event", lambda: site.events("waiter", "MixedKeys"))
        (rightful,) = eventually("an Event", lambda: site.events("holder", "MixedKeys"))
        assert odd["note"].endswith("key subnet; delete this pod")
        assert "ask a cluster administrator" in rightful["note"]
        eventually("the condition", lambda: conditions(site)["KeysConsistent"]["reason"] == "MixedKeys")
        assert operator.metric("mixed_devices") == 1
        site.delete_pod("waiter")
        eventually("the condition to end", lambda: conditions(site)["KeysConsistent"]["status"] == "True")
        eventually("the metric to end", lambda: operator.metric("mixed_devices") == 0)
