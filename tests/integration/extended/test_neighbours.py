"""The conversion beside the webhooks and policies of others, and what the commands say about them.

Each webhook is a stand-in that sends the patch of a real program. docs/limitations.md lists them.
"""

import json
import re

import pytest
import yaml
from harness.builders.placeholders import refusal
from harness.cli.commands import Cli
from harness.control_plane import extended as x
from harness.control_plane import quotas
from harness.control_plane.conversions import containers
from harness.control_plane.extended import Resource, container, dry_run, pod, templates_of
from harness.control_plane.operator import eventually

from e2e.product import MANIFESTS
from sharing_affinity.api import parse_class
from sharing_affinity.api.sharing.extended_resources import template

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
RESOURCES = "/spec/containers/0/resources"
CLAIM = [{"name": "extended-0", "request": "request-0"}]


@pytest.fixture
def nic(conversion, site):
    return Resource(site)


@pytest.fixture
def stock(conversion, site):
    return Resource(site, labelled=False)


@pytest.fixture
def check(site, kubeconfig, tmp_path, capsys):
    """Runs doctor, or preflight for the label of a resource. Returns what is not ok about this site."""
    cli = Cli(tmp_path, capsys)

    def run(resource=None):
        argv = ["doctor"]
        if resource:
            metadata = {"name": resource.device_class, "labels": x.CONVERT}
            argv = ["preflight", "-f", cli.file({**resource.stored(), "metadata": metadata})]
        _, out, _ = cli.run(*argv, "--kubeconfig", str(site.cluster.kubeconfig), "-o", "json")
        found = (one for one in json.loads(out)["findings"] if one["check"] == "conversion")
        lines = [f"{one['verdict']}: {one['found']}" for one in found if one["verdict"] != "ok"]
        return [line for line in lines if site.namespace in line or site.tag in line]

    return run


def add(path, value):
    return {"op": "add", "path": path, "value": value}


def resources(body):
    return body["spec"]["containers"][0]["resources"]


def autoscaler(body):
    """Resources without requests and limits count as missing, and are overwritten."""
    start = [] if resources(body).get("requests") else [add(RESOURCES, {"requests": {}})]
    return [*start, add(f"{RESOURCES}/requests/cpu", "1")]


def old_types(body):
    entries = body["spec"].get("resourceClaims", ())
    return [add("/spec/resourceClaims", [{"name": one["name"]} for one in entries])]


def injector(name):
    def patch(body):
        amount = {name: str(int(resources(body).get("limits", {}).get(name, 0)) + 1)}
        sides = ("limits", "requests")
        return [add(f"{RESOURCES}/{side}", resources(body).get(side, {}) | amount) for side in sides]

    return patch


def test_the_vertical_pod_autoscaler_leaves_a_container_its_device(nic, site, tmp_path):
    with x.patching_pods(site, tmp_path, autoscaler):
        stored = nic.run("p")
    assert resources(stored) == {"requests": {"cpu": "1"}, "claims": CLAIM}
    assert "message" not in stored["status"]


def test_webhooks_see_the_resource_and_cannot_drop_the_claim(nic, site, tmp_path, check):
    def patch(body):
        asks = nic.name in resources(body).get("limits", {})
        return [*old_types(body), add("/spec/nodeSelector", {"pool": "nic"} if asks else {})]

    with x.patching_pods(site, tmp_path, patch):
        stored = nic.run("p")
        assert check() == []
    assert (stored["spec"]["nodeSelector"], templates_of(stored)) == ({"pool": "nic"}, [nic.template_name()])


def test_amounts_that_a_webhook_adds_are_converted(nic, site, tmp_path):
    Resource(site, "other")
    with x.patching_pods(site, tmp_path, injector(nic.name)):
        for amount, body in ((1, pod("p", container({}))), (2, nic.pod("p"))):
            stored = dry_run(site.cluster, site.namespace, body)
            assert (templates_of(stored), resources(stored)) == (
                [nic.template_name(amount)],
                {"claims": CLAIM},
            )
        copy = dry_run(site.cluster, site.namespace, {**body, "spec": stored["spec"]})
    assert copy["spec"] == stored["spec"]


@pytest.mark.parametrize("flags", [(), ("--server-side",)], ids=["client-side", "server-side"])
def test_a_container_that_a_webhook_adds_is_converted_too(nic, site, tmp_path, flags):
    sidecar = container({nic.name: 2}, "sidecar", restartPolicy="Always")
    with x.patching_pods(site, tmp_path, lambda _: [add("/spec/initContainers", [sidecar])]):
        stored, again = (x.apply(site, nic.pod("p"), *flags) for _ in range(2))
    assert [list(one["resources"]) for one in containers(stored["spec"])] == [["claims"], ["claims"]]
    assert (templates_of(stored), again["spec"]) == ([f"extended-2-1.{nic.device_class}"], stored["spec"])


def test_an_old_webhook_that_runs_again_is_named(stock, site, tmp_path, check):
    stock.run("model", labels={"app": "model"}, nodeName="somewhere")
    only_models = {"objectSelector": {"matchLabels": {"app": "model"}}}
    with x.patching_pods(site, tmp_path, old_types, reinvocationPolicy="IfNeeded", **only_models):
        (found,) = check(stock)
        x.label(site.cluster, stock.device_class)
        assert check() == [found]
    assert re.match(
        r"wrong: .* refused only with the conversion: .*webhook patch.example.com runs after", found
    )


def test_an_old_webhook_that_runs_once_does_not_fail_preflight(stock, site, tmp_path, check):
    with x.patching_pods(site, tmp_path, old_types):
        (found,) = check(stock)
    assert re.match(r"unknown: .* a webhook makes pods with claims invalid", found)


def test_a_webhook_that_overwrites_the_claims_is_named(stock, site, tmp_path, check):
    def patch(body):
        return [add(RESOURCES, {"limits": resources(body).get("limits", {})})]

    with x.patching_pods(site, tmp_path, patch, reinvocationPolicy="IfNeeded"):
        (before,) = check(stock)
        x.label(site.cluster, stock.device_class)
        (after,) = check()
    assert re.match(r"unknown: .* may get other devices .*patch.example.com", before)
    assert re.match(r"wrong: .* gets other devices .*patch.example.com", after)


def enforce(site, expression, refused):
    """Add a policy for the site's pods, and wait until it refuses one. Returns its path."""
    metadata, policies = {"name": site.namespace}, f"{ADMISSION}/validatingadmissionpolicies"
    constraints = {"resourceRules": [x.NEW_PODS], "namespaceSelector": x.selector_of(site)}
    spec = {"matchConstraints": constraints, "validations": [{"expression": expression}]}
    site.create_cluster(policies, {"metadata": metadata, "spec": spec})
    spec = {"policyName": site.namespace, "validationActions": ["Deny"]}
    site.create_cluster(
        f"{ADMISSION}/validatingadmissionpolicybindings", {"metadata": metadata, "spec": spec}
    )
    eventually("the policy", lambda: refusal(site.cluster, site.path("pod"), refused))
    return f"{policies}/{site.namespace}"


def test_a_rule_that_stops_applying_is_named_until_it_is_extended_as_in_the_manual(stock, site, check):
    at_most_one = f"object.spec.containers.all(c, c.resources.?limits[?'{stock.name}'].orValue('1') == '1')"
    path = enforce(site, at_most_one, stock.pod("p", 2))
    tried, named = check(stock)
    assert re.match(rf"wrong: .* refused only without the conversion: .*Policy '{site.namespace}'", tried)
    assert named.startswith(f"unknown: ValidatingAdmissionPolicy {site.namespace} mentions {stock.name}")
    x.label(site.cluster, stock.device_class)
    assert check() == [tried, named]

    page = (
        (MANIFESTS.parent / "docs/limitations.md").read_text().replace("gpu.example.com", stock.device_class)
    )
    (rule,) = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])
    patch = [add("/spec/validations/-", rule)]
    site.cluster.request("PATCH", path, patch, content_type="application/json-patch+json")
    eventually("the rule", lambda: refusal(site.cluster, site.path("pod"), stock.pod("p", 2)))
    for amount in (1, 2):
        body = stock.pod("p", initContainers=[container({stock.name: amount}, "init")])
        assert bool(refusal(site.cluster, site.path("pod"), body)) == (amount == 2)
    assert check() == []


def test_a_rule_against_claims_is_named_unless_the_namespace_is_exempt(stock, site, check):
    entries = [{"name": "nic", "resourceClaimName": "nic"}]
    enforce(site, "!has(object.spec.resourceClaims)", stock.pod("p", resourceClaims=entries))
    (found,) = check(stock)
    assert re.match(rf"wrong: .* refused only with the conversion: .*Policy '{site.namespace}'", found)
    site.cluster.kubectl("label", "namespace", site.namespace, f"{x.LABEL}=keep")
    assert check(stock) == []


def test_a_rule_against_exempt_pods_gives_no_verdict(nic, site, check):
    enforce(site, f"!object.metadata.?labels[?'{x.LABEL}'].hasValue()", nic.pod("p", labels=x.KEEP))
    (found,) = check()
    assert found.startswith("unknown: no dry runs could be compared")


def test_quotas_and_pod_security_are_no_findings(nic, site, check):
    quotas.limit(site.cluster, site.namespace, {f"requests.{nic.name}": "0"})
    exempt = nic.pod("p", labels=x.KEEP)
    eventually("the quota", lambda: "exceeded quota" in refusal(site.cluster, site.path("pod"), exempt))
    assert refusal(site.cluster, site.path("pod"), nic.pod("p", 0)) == ""
    site.cluster.kubectl(
        "label", "namespace", site.namespace, "pod-security.kubernetes.io/enforce=restricted"
    )
    assert check() == []


def test_a_class_of_ones_own_outlasts_a_program_that_replaces_the_stock_class(stock, site, check):
    def restore():
        body = stock.stored()
        body["metadata"]["labels"] = {}
        site.cluster.request("PUT", f"{x.CLASSES}/{stock.device_class}", body)
        eventually("the label to go", lambda: not x.converts(site.cluster, stock.device_class))

    x.label(site.cluster, stock.device_class)
    site.cluster.request(
        "POST", x.templates(site), template(site.namespace, [1], parse_class(stock.stored()))
    )
    restore()
    (found,) = check()
    assert re.match(rf"wrong: the conversion is on, but no DeviceClass .*{stock.device_class}", found)
    own = Resource(site, "own", name=stock.name)
    restore()
    assert templates_of(stock.run("p")) == [own.template_name()]
    assert [line.partition(":")[0] for line in check()] == ["unknown"]
    site.cluster.request("DELETE", f"{x.templates(site)}/{stock.template_name()}")
    assert check() == []
