"""The operator keeps the templates of converted pods, with no more than the right that it needs."""

import copy
import json

import pytest
from harness.builders.placeholders import refusal
from harness.control_plane import extended as x
from harness.control_plane import quotas
from harness.control_plane.extended import Resource, claim_of, device_of
from harness.control_plane.operator import MERGE, eventually

from e2e.api import ApiClient
from sharing_affinity.api import parse_class
from sharing_affinity.api.sharing.extended_resources import template

FLAGS = ("--fence-settle", "0", "--audit-interval", "1")
COUNT = "count/resourceclaimtemplates.resource.k8s.io"


@pytest.fixture
def nic(conversion, operator, site):
    site.publish(site.node("n1"))
    return Resource(site, subnet="a")


def told(site, pod):
    return eventually("an Event", lambda: site.events(pod, "TemplateNotCreated"))[0]["note"]


def test_pods_share_by_the_resource_that_they_name(nic, site):
    other, third = Resource(site, "other", "b"), Resource(site, "third", "c")
    nic.run("a1"), nic.run("a2"), other.run("b")
    assert device_of(site, "a1") == device_of(site, "a2") != device_of(site, "b")
    third.run("c")
    assert eventually("a refusal", lambda: site.condition_of("c"))["reason"] == "FailedAffinityAllocation"


def test_a_template_stays_while_a_pod_names_it(nic, site):
    nic.run("running"), nic.run("gated", 2, schedulingGates=[{"name": "example.com/queue"}])
    site.until_bound("running")
    before = [eventually("the template", lambda n=n: nic.template(n)) for n in (1, 2)]
    nic.run("brief", 3)
    claim_of(site, "brief")
    site.delete_pod("brief")
    eventually("the unused template to go", lambda: not nic.template(3))
    assert [nic.template(1), nic.template(2)] == before


def test_a_template_that_has_just_gone_comes_back_for_the_next_pod(nic, site):
    nic.run("first")
    site.until_bound("first")
    site.cluster.request("DELETE", f"{x.templates(site)}/{nic.template_name()}")
    nic.run("second", schedulingGates=[{"name": "example.com/queue"}])
    eventually("the template", nic.template)
    claim_of(site, "second")


def test_a_copy_of_a_bound_pod_gets_its_template_in_another_namespace(nic, site):
    nic.run("p")
    site.until_bound("p")
    with x.site_of(site.cluster) as elsewhere:
        site.cluster.request("POST", elsewhere.path("pod"), {**site.get_pod("p"), "metadata": {"name": "p"}})
        claim_of(elsewhere, "p")
        by_kubelet = {"status": {"conditions": [{"type": "PodScheduled", "status": "True"}]}}
        site.cluster.request("PATCH", elsewhere.path("pod", "p", "status"), by_kubelet, content_type=MERGE)
        eventually("a device", lambda: claim_of(elsewhere, "p")["status"]["allocation"])


def test_a_template_of_somebody_else_is_used_and_kept(nic, site):
    own = template(site.namespace, [1], parse_class(nic.stored()))
    own["metadata"] = {"name": nic.template_name()}
    own["spec"]["spec"]["devices"]["requests"][0]["exactly"]["capacity"] = {"requests": {"slots": "4"}}
    stored = site.cluster.request("POST", x.templates(site), own)
    nic.run("p", nodeSelector={"no": "node"}), nic.run("witness", 2)
    assert claim_of(site, "p")["spec"] == stored["spec"]["spec"]
    claim_of(site, "witness")
    site.delete_pods()
    eventually("the operator's template to go", lambda: not nic.template(2))
    assert nic.template() == stored


def test_a_namespace_that_takes_no_template_delays_no_other(nic, site):
    path = x.templates(site)
    quotas.limit(site.cluster, site.namespace, {COUNT: "0"})
    probe = template(site.namespace, [1], parse_class(nic.stored()))
    eventually("the quota", lambda: "exceeded quota" in refusal(site.cluster, path, probe))
    for amount in range(1, 13):  # more than are written at once
        nic.run(f"p{amount}", amount)
    with x.site_of(site.cluster) as elsewhere:
        site.cluster.request("POST", elsewhere.path("pod"), nic.pod("p"))
        elsewhere.until_bound("p")
    assert "exceeded quota: limits" in told(site, "p1")
    site.cluster.request("DELETE", f"/api/v1/namespaces/{site.namespace}/resourcequotas/limits")
    site.until_bound("p1")


def naming(template):
    """A pod as it is after a conversion, or after a restore."""
    return x.pod(
        "copy", x.container({}), resourceClaims=[{"name": "nic", "resourceClaimTemplateName": template}]
    )


def test_a_class_without_the_label_and_a_namespace_that_ends_get_no_template(nic, site, operator):
    late = Resource(site, "late", "a", labelled=False)
    with x.site_of(site.cluster) as ending:
        site.cluster.request("POST", ending.path("pod"), naming(late.template_name()))
        assert f"no DeviceClass {late.device_class} has the label" in told(ending, "copy")
        site.cluster.stop("controller-manager")  # it would delete the pod
        try:
            site.cluster.request("DELETE", f"/api/v1/namespaces/{ending.namespace}")
            x.label(site.cluster, late.device_class)
            eventually(
                "the refusal", lambda: operator.said(f"{ending.namespace} because it is being terminated")
            )
        finally:
            site.cluster.start("controller-manager")
    late.run("p")
    site.until_bound("p")


def test_templates_go_with_their_class(nic, site):
    nic.run("p")
    site.until_bound("p")
    site.cluster.request("DELETE", f"{x.CLASSES}/{nic.device_class}")
    eventually("the template to go", lambda: not nic.template())
    site.cluster.request("POST", site.path("pod"), naming(nic.template_name(2)))
    assert "restore the label, or recreate the pod" in told(site, "copy")
    Resource(site, subnet="a")
    site.until_bound("copy")


def test_a_quota_for_the_resource_refuses_the_claim(nic, site):
    quotas.limit(site.cluster, site.namespace, {f"requests.{nic.name}": "1"})
    body = nic.pod("probe", 2, labels=x.KEEP)
    eventually("the quota", lambda: "exceeded quota" in refusal(site.cluster, site.path("pod"), body))
    nic.run("p", 2)

    def notes():
        return json.dumps(
            [event["note"] for event in site.cluster.request("GET", site.path("event"))["items"]]
        )

    eventually(
        "the claim to be refused",
        lambda: f"exceeded quota: limits, requested: requests.{nic.name}=2" in notes(),
    )


def test_the_operator_may_write_only_these_templates(nic, site, kubeconfig):
    api, path = ApiClient(kubeconfig), x.templates(site)
    good = template(site.namespace, [1, 2], parse_class(nic.stored()))

    def changed(*keys, to):
        part = body = copy.deepcopy(good)
        for key in keys[:-1]:
            part = part[key]
        part[keys[-1]] = to
        return body

    devices = ("spec", "spec", "devices")
    first = (*devices, "requests", 0, "exactly")
    wrong = [
        changed("metadata", "name", to="gpu"),
        changed("metadata", "name", to=nic.template_name()),
        changed("metadata", "labels", to={}),
        changed("metadata", "ownerReferences", to=[]),
        changed("metadata", "finalizers", to=["example.com/stay"]),
        changed("spec", "metadata", to={"labels": {"a": "b"}}),
        changed(*devices, "config", to=site.claim_spec("b")["devices"]["config"]),
        changed(*devices, "constraints", to=[{"matchAttribute": "example.com/numa"}]),
        changed(*first, "deviceClassName", to=site.device_class),
        changed(*first, "count", to=3),
        changed(*first, "selectors", to=[{"cel": {"expression": "true"}}]),
        changed(*first, "tolerations", to=[{"key": "example.com/broken", "operator": "Exists"}]),
    ]
    policy = "sharing-affinity-operator-templates"
    eventually("the policy", lambda: policy in refusal(api, path, wrong[0]))
    assert [body for body in wrong if policy not in refusal(api, path, body)] == []
    assert refusal(api, path, good) == ""
    site.cluster.request("POST", path, wrong[2])
    stored = f"{path}/{good['metadata']['name']}"
    assert policy in refusal(api, stored, None, "DELETE")
    assert "cannot patch" in refusal(api, stored, {}, "PATCH", content_type=MERGE)
