"""One SharingAffinityDriver makes a driver take part in sharing affinity that knows nothing of it."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.control_plane.admission import write_past_the_fence
from harness.control_plane.adopted import DRIVERS, RULES, conditions, is_ready, rule
from harness.control_plane.operator import FENCE, MERGE, SUBNET, Process, Site, command, eventually, running

from e2e.api import ApiClient
from e2e.cluster import Cluster
from e2e.errors import ApiError

CLASSES = "/apis/resource.k8s.io/v1/deviceclasses"
TEMPLATES = "/apis/resource.k8s.io/v1/namespaces/{}/resourceclaimtemplates"


FLAGS = ("--fence-settle=1", "--cool-down=2")


def test_affinity_driver_separates_pods_by_value_and_deleting_it_unfences_the_devices(
    kubeconfig: Path, site: Site
) -> None:
    node = site.node("n1")
    site.publish(node, extractors=None, fenced=False)
    site.run("before", "a")
    site.until_bound("before")
    with running(kubeconfig, "--fence-settle=1", "--cool-down=2") as process:
        site.declare(SUBNET)
        eventually("the driver to be ready", lambda: is_ready(site), process=process)
        for name, subnet in (("a", "a"), ("b", "b"), ("a-2", "a")):
            site.run(name, subnet)
            site.until_bound(name)
        places = [site.allocation(name) for name in ("before", "a", "a-2", "b")]
        assert places[0] == places[1] == places[2] != places[3]
        site.run("c", "c")
        eventually("c to be refused", lambda: site.condition_of("c"), process=process)

        printed = site.cluster.kubectl("get", "sharingaffinitydriver", site.driver)
        assert printed.split()[:5] == ["NAME", "POOLS", "DEVICES", "FENCED", "READY"]
        assert printed.splitlines()[1].split()[:5] == [site.driver, "1", "2", "True", "True"]

        stored = site.cluster.request("GET", f"{DRIVERS}/{site.driver}")
        assert not {"finalizers", "annotations"} & stored["metadata"].keys()
    site.cluster.request("DELETE", f"{DRIVERS}/{site.driver}")
    eventually("the rule to go, without any operator", lambda: rule(site) is None)
    site.until_bound("c")


def test_affected_templates_are_reported_before_the_devices_are_fenced(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), extractors=None, fenced=False)
    resource = f"example.com/nic-{site.tag}"
    site.cluster.request(
        "PATCH",
        f"{CLASSES}/{site.device_class}",
        {"spec": {"extendedResourceName": resource}},
        content_type=MERGE,
    )
    other = f"other-{site.tag}.example.com"
    selector = {"cel": {"expression": 'device.driver == "other.example.com"'}}
    site.create_cluster(CLASSES, {"metadata": {"name": other}, "spec": {"selectors": [selector]}})
    either = [{"name": name, "deviceClassName": c} for name, c in (("a", site.device_class), ("b", other))]
    tolerant = {"deviceClassName": site.device_class, "tolerations": [{"operator": "Exists"}]}
    for name, request in (("choosy", {"firstAvailable": either}), ("tolerant", {"exactly": tolerant})):
        spec = {"spec": {"devices": {"requests": [{"name": "r", **request}]}}}
        site.cluster.request(
            "POST", TEMPLATES.format(site.namespace), {"metadata": {"name": name}, "spec": spec}
        )
    site.declare(SUBNET)
    made = eventually("the rule", lambda: rule(site), process=operator)
    affected = conditions(site)["OthersAffected"]
    assert (affected["status"], affected["reason"]) == ("True", "WorkloadsAffected")
    assert affected["lastTransitionTime"] <= made["metadata"]["creationTimestamp"]
    for name in ("choosy", "tolerant"):
        assert f"template {site.namespace}/{name}" in affected["message"]
    assert resource not in affected["message"]  # no pod requests it


def test_a_placeholder_driver_migrates_while_its_claims_run(operator: Process, site: Site) -> None:
    """The KEP's status quo: devices have capacity for one claim, and grow once it came. The claims carry
    their configuration all the same, so nothing has to be drained."""
    node = site.node("n1")
    # No second device: kube-scheduler may see the next pod before it sees that the first has grown.
    site.publish(node, ["eth1"], slots=1, extractors=None, fenced=False)
    site.run("a-1", "a")
    site.until_bound("a-1")
    site.publish(node, extractors=None, fenced=False)
    site.run("a-2", "a")
    site.until_bound("a-2")
    assert site.allocation("a-1") == site.allocation("a-2") == (node, "eth1")
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("a-3", "a")
    site.run("b-1", "b")
    site.until_bound("a-3", "b-1")
    assert (site.allocation("a-3"), site.allocation("b-1")) == ((node, "eth1"), (node, "eth2"))
    row = f"{node}/eth1"
    eventually("three holders", lambda: site.table().get(row, {}).get("holderCount") == 3, process=operator)


def test_extractors_may_change_under_running_pods_only_if_their_keys_stay_the_same(
    control_plane: Cluster, operator: Process, site: Site, tmp_path: Path
) -> None:
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("a", "a")
    site.until_bound("a")

    def extractors(action: str, *entries: dict[str, str]) -> tuple[int, str]:
        path = tmp_path / "keys.yaml"
        path.write_text(yaml.safe_dump({"sharingAffinity": list(entries)}))
        arguments = ("extractors", action, "--driver", site.driver, "-f", str(path))
        run = command(control_plane.kubeconfig, *arguments)
        return run.returncode, run.stdout + run.stderr

    other = {"name": "vlan", "expression": 'has(parameters.vlan) ? parameters.vlan : ""'}
    assert extractors("plan", SUBNET, other)[0] == 1
    code, told = extractors("apply", SUBNET, other)
    assert (code, "devices in use would take no new claims" in told) == (1, True), told
    same = {**SUBNET, "kind": "NICConfig"}
    code, told = extractors("apply", same)
    assert (code, told.splitlines()[0]) == (0, f"SharingAffinityDriver {site.driver}: changes subnet")
    site.run("a-2", "a")
    site.until_bound("a-2")
    assert site.allocation("a-2") == site.allocation("a")

    field = {"name": "subnet", "field": "subnet"}
    assert extractors("apply", field)[0] == 0
    path = f"{DRIVERS}/{site.driver}"
    assert site.cluster.request("GET", path)["spec"]["sharingAffinity"] == [field]
    for name, subnet in (("number", 1090), ("text", "1090"), ("a-3", "a")):
        site.run(name, subnet)
        site.until_bound(name)
    assert site.allocation("number") == site.allocation("text") != site.allocation("a-3")
    assert site.allocation("a-3") == site.allocation("a")
    for wrong, said in (
        ({**SUBNET, **field}, "exactly one of"),
        ({**field, "field": "a[0]"}, "network.vlan"),
    ):
        with pytest.raises(ApiError, match=said):
            site.cluster.request("PATCH", path, {"spec": {"sharingAffinity": [wrong]}}, content_type=MERGE)


def test_extractors_that_do_not_compile_fence_nothing(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare({"name": "subnet", "expression": "object."})
    found = eventually("the conditions", lambda: conditions(site), process=operator)
    assert (found["Accepted"]["reason"], found["Fenced"]["status"]) == ("DoesNotCompile", "False")
    site.run("pod", "a")
    site.until_bound("pod")
    assert rule(site) is None
    change = {"spec": {"sharingAffinity": [SUBNET]}}
    site.cluster.request("PATCH", f"{DRIVERS}/{site.driver}", change, content_type=MERGE)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)


def test_allocation_that_bypasses_the_fence_stops_allocations_for_the_driver(
    operator: Process, site: Site
) -> None:
    """As by a kube-scheduler of an older version, while the policies are removed."""
    node = site.node("n1")
    site.publish(node, extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("model", "a")
    site.until_bound("model")
    model, foreign = site.get_claim("model"), site.claim("foreign", "b")
    (result,) = model["status"]["allocation"]["devices"]["results"]
    later = eventually("the next minute", lambda: _after(rule(site), 4))
    allocation = {
        **model["status"]["allocation"],
        "allocationTimestamp": later,
        "devices": {"results": [{**result, "shareID": "11111111-1111-4111-8111-111111111111"}]},
    }
    body = {**foreign, "status": {"allocation": allocation}}
    body["metadata"]["finalizers"] = ["resource.kubernetes.io/delete-protection"]
    body = {**site.cluster.request("PUT", site.path("claim", "foreign"), body), "status": body["status"]}
    write_past_the_fence(site.cluster, site.path("claim", "foreign", "status"), body)
    eventually("the breach", lambda: conditions(site)["Ready"]["reason"] == "FenceBreached", process=operator)
    assert f"claim {site.namespace}/foreign" in conditions(site)["Ready"]["message"]
    site.run("next", "a")
    refused = eventually("next to be refused", lambda: site.condition_of("next"), process=operator)
    assert "DeviceTaintRule" in refused["message"]
    renewal = {"spec": {"taint": {"timeAdded": None}}}
    site.cluster.request("PATCH", f"{RULES}/sharing-affinity-{site.driver}", renewal, content_type=MERGE)
    eventually("a new start", lambda: is_ready(site), process=operator)


def test_operator_may_write_no_device_taint_rule_except_the_fence(
    control_plane: Cluster, kubeconfig: Path, site: Site
) -> None:
    client = ApiClient(kubeconfig)
    # Does not compile, so the module's operator creates no rule: a dry run fails if the name is taken.
    site.declare({"name": "subnet", "expression": "object."})
    uid = control_plane.request("GET", f"{DRIVERS}/{site.driver}")["metadata"]["uid"]
    owner = {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinityDriver",
        "name": site.driver,
        "uid": uid,
    }

    def body(name: str = "", owners: Any = (owner,), **spec: Any) -> dict[str, Any]:
        return {
            "metadata": {"name": name or f"sharing-affinity-{site.driver}", "ownerReferences": list(owners)},
            "spec": {"deviceSelector": {"driver": site.driver}, "taint": FENCE, **spec},
        }

    dry = f"{RULES}?dryRun=All"
    eventually("the policy", lambda: _refused(client, dry, body("other")))
    client.request("POST", dry, body())
    for wrong in (
        body(owners=()),
        body(deviceSelector={}),
        body(deviceSelector={"driver": site.driver, "pool": "p"}),
        body(taint={**FENCE, "effect": "NoExecute"}),
        body(taint={"key": "mine", "effect": "NoSchedule"}),
    ):
        assert _refused(client, dry, wrong)


def _refused(client: ApiClient, path: str, body: dict[str, Any]) -> bool:
    try:
        client.request("POST", path, body)
    except ApiError as error:
        return "the operator may write only the DeviceTaintRule" in error.message
    return False


def _after(found: dict[str, Any] | None, seconds: int) -> str:
    """A time this long after the rule was made, once that is past."""
    assert found is not None
    moment = datetime.fromisoformat(found["spec"]["taint"]["timeAdded"]) + timedelta(seconds=seconds)
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ") if moment < datetime.now(UTC) else ""


def test_an_extractor_that_fails_is_reported(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare({"name": "subnet", "expression": "parameters.misspelt"})
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("pod")
    eventually("the condition", lambda: conditions(site)["ExtractorsHealthy"]["status"] == "False")
    eventually("the metric", lambda: operator.metric("failing_drivers") == 1)
