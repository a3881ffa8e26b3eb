"""The policy that turns extended resources into claims, against kube-scheduler and our own prediction."""

import pytest
from harness.control_plane import extended as x
from harness.control_plane.conversions import compare, containers, essence, predicted
from harness.control_plane.extended import Resource, container, dry_run, pod, templates_of
from harness.control_plane.operator import eventually

from e2e.errors import ApiError, ClusterError
from sharing_affinity.api.sharing.extended_resources import implicit_name, shape_of
from sharing_affinity.api.sharing.placeholders import ROLE_LABEL


@pytest.fixture
def nic(conversion, site):
    return Resource(site)


@pytest.mark.parametrize("seeds", [range(30), pytest.param(range(30, 330), marks=pytest.mark.long)], ids=len)
def test_policy_prediction_and_kube_scheduler_agree(conversion, site, seeds):
    compare(site, seeds)


def test_other_resources_and_claims_of_the_pod_stay(nic, site):
    main = container({nic.name: 1, "cpu": 2, "example.com/other": 1})
    main["resources"]["claims"] = [{"name": "extended-0"}]
    body = pod("p", main, resourceClaims=[{"name": "extended-0", "resourceClaimTemplateName": "own"}])
    spec = dry_run(site.cluster, site.namespace, body)["spec"]
    rest = {"cpu": "2", "example.com/other": "1"}
    claims = [{"name": "extended-0"}, {"name": "extended-1", "request": "request-0"}]
    # No amount of 0 is left: a kubelet that remembers a device plugin would refuse it.
    assert spec["containers"][0]["resources"] == {"limits": rest, "requests": rest, "claims": claims}
    assert essence(spec) == essence(predicted(body, nic))


def test_a_claim_has_at_most_32_devices(nic, site):
    def asking(*amounts):
        return pod("p", *(container({nic.name: amount}, f"c{n}") for n, amount in enumerate(amounts)))

    for amounts, is_converted in (
        ([32], True),
        ([1] * 32, True),
        ([33], False),
        ([16, 17], False),
        ([0], False),
    ):
        stored = dry_run(site.cluster, site.namespace, asking(*amounts))
        assert [shape_of(name).counts for name in templates_of(stored)] == [tuple(amounts)] * is_converted
        assert essence(stored["spec"]) == essence(predicted(asking(*amounts), nic))


def test_a_template_name_has_at_most_253_characters(conversion, site):
    resource = Resource(site, labelled=False)
    resource.device_class = f"{site.tag}.".ljust(253 - len("extended-1."), "x")
    spec = {"extendedResourceName": f"{resource.name}-long"}
    site.create_cluster(
        x.CLASSES, {"metadata": {"name": resource.device_class, "labels": x.CONVERT}, "spec": spec}
    )
    fitting, longer = (pod("p", container({spec["extendedResourceName"]: amount})) for amount in (1, 10))
    eventually("the conversion", lambda: templates_of(dry_run(site.cluster, site.namespace, fitting)))
    assert not templates_of(dry_run(site.cluster, site.namespace, longer))
    assert ["resourceClaims" in predicted(body, resource) for body in (fitting, longer)] == [True, False]


def test_mistakes_are_still_refused(nic, site):
    implicit = implicit_name(nic.device_class)
    for resources in (
        {"requests": {nic.name: "1"}},
        {"requests": {nic.name: "1"}, "limits": {nic.name: "2"}},
        {"requests": {implicit: "2"}, "limits": {implicit: "1"}},
        {"limits": {nic.name: "500m"}},
        {"limits": {nic.name: "-1"}},
    ):
        body = pod("p", {**container({}), "resources": resources})
        with pytest.raises(ApiError, match="is invalid"):
            dry_run(site.cluster, site.namespace, body)
        assert predicted(body, nic) == body["spec"]
    body = pod("p", {**container({}), "resources": {"requests": {implicit: "2"}}})
    stored = dry_run(site.cluster, site.namespace, body)
    assert templates_of(stored) == [nic.template_name(2)]
    assert essence(stored["spec"]) == essence(predicted(body, nic))


def test_pods_that_are_left_alone(nic, site):
    other = Resource(site, "other", labelled=False)
    for body in (
        other.pod("p"),
        nic.pod("p", labels=x.KEEP),
        nic.pod("p", labels={ROLE_LABEL: "ask"}),
        nic.pod("p", nodeName="somewhere"),
    ):
        assert not templates_of(dry_run(site.cluster, site.namespace, body))
    site.cluster.kubectl("label", "namespace", site.namespace, f"{x.LABEL}=keep")
    eventually(
        "the namespace to opt out", lambda: not x.converts(site.cluster, nic.device_class, site.namespace)
    )


@pytest.mark.parametrize("flags", [(), ("--server-side",)], ids=["client-side", "server-side"])
def test_apply_can_be_repeated(conversion, site, flags):
    nic, other = Resource(site, labelled=False), Resource(site, "other")

    def apply(name, amount=1, **labels):
        first, second = (
            container({nic.name: amount, other.name: 1, "cpu": 1}),
            container({nic.name: 0}, "idle"),
        )
        body = pod(name, first, second, labels=labels, initContainers=[container({nic.name: 3}, "init")])
        return x.apply(site, body, *flags)

    old = apply("old")
    x.label(site.cluster, nic.device_class, site.namespace)
    new = apply("new")
    assert templates_of(old) == [other.template_name()]
    assert sorted(templates_of(new)) == [f"extended-1-2.{nic.device_class}", other.template_name()]
    for before in (old, new):
        after = apply(before["metadata"]["name"], tier="gold")
        assert (after["spec"], after["metadata"]["labels"]) == (before["spec"], {"tier": "gold"})
        with pytest.raises(ClusterError, match="pod updates may not change fields"):
            apply(before["metadata"]["name"], 2)


@pytest.mark.parametrize("entries", [1, 2], ids=["new", "with the two claims that 0.2.0 made"])
def test_a_pod_is_resized_and_updated_from_its_manifest(nic, site, entries):
    def manifest(cpu, amount=1):
        return pod(
            "p", container({nic.name: amount, "cpu": cpu}), initContainers=[container({nic.name: 2}, "init")]
        )

    body = manifest("100m")
    if entries == 2:
        body["spec"] |= predicted(pod("p", *body["spec"]["containers"]), nic)
    body["spec"] = predicted(body, nic) | {"nodeName": site.node("n1")}
    before = site.cluster.request("POST", site.path("pod"), body)
    assert len(templates_of(before)) == entries
    resize = ("--server-side", "--force-conflicts", "--subresource=resize")
    after = x.apply(site, manifest(2), *resize)
    before["spec"]["containers"][0]["resources"]["limits"]["cpu"] = "2"
    assert after["spec"] == x.apply(site, manifest(2))["spec"] == before["spec"]
    with pytest.raises(ClusterError, match="only cpu and memory resources are mutable"):
        x.apply(site, manifest(2, amount=2), *resize)


def test_a_pod_without_the_resource_stays_as_it_is(nic, site):
    plain, exempt = (
        dry_run(
            site.cluster,
            site.namespace,
            pod("p", container({}), labels=labels, automountServiceAccountToken=False),
        )
        for labels in ({}, x.KEEP)
    )
    assert (plain["spec"], plain["status"]) == (exempt["spec"], exempt["status"])


def limit_range(site, **limit):
    """Create a LimitRange, and wait until it gives defaults. A maximum is a default too."""
    body = {"metadata": {"name": "limits"}, "spec": {"limits": [{"type": "Container", **limit}]}}
    site.cluster.request("POST", f"/api/v1/namespaces/{site.namespace}/limitranges", body)
    probe = pod("probe", container({}), labels=x.KEEP)
    eventually(
        "the default",
        lambda: dry_run(site.cluster, site.namespace, probe)["spec"]["containers"][0]["resources"],
    )


def test_the_default_of_a_limit_range_is_converted_once(nic, site):
    limit_range(site, default={nic.name: "2"})
    body = pod("p", container({}), container({nic.name: 1}, "second"))
    stored = dry_run(site.cluster, site.namespace, body)
    assert templates_of(stored) == [f"extended-2-1.{nic.device_class}"]
    assert all(list(one["resources"]) == ["claims"] for one in containers(stored["spec"]))


def test_the_maximum_of_a_limit_range_refuses_converted_pods(nic, site):
    limit_range(site, max={nic.name: "2"})

    def refusal(**fields):
        try:
            dry_run(site.cluster, site.namespace, nic.pod("p", **fields))
        except ApiError as error:
            return error.message

    assert "No limit is specified" in refusal()
    assert refusal(labels=x.KEEP) is None
