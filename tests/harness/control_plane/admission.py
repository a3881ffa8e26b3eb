"""What the admission policies admit, asked with dry runs."""

import json
import os
from contextlib import contextmanager

import pytest

from e2e import local, versions
from e2e.cluster import wait_for
from e2e.errors import ApiError
from e2e.fixtures import DEFINITIONS
from harness.control_plane.operator import ACCOUNT, SYSTEM
from sharing_affinity.kube.evictions import eviction

PARAMETER = "/apis/resource.k8s.io/v1/deviceclasses/sharing-affinity-fence"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
REFUSAL = "only the sharing-affinity operator allocates"
PLAIN_POD = {"metadata": {"name": "probe"}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
#: The stage 1.38 changes the default.
VERSIONS = [pytest.param(versions.DEFAULT_MINOR, id="default"), pytest.param("1.36", marks=pytest.mark.long)]


@contextmanager
def control_plane_of(version, word):
    """A control plane with DeviceTaintRules, whose garbage collector knows our kinds."""
    beta = {"feature_gates": "DRADeviceTaintRules=true", "runtime_config": "resource.k8s.io/v1beta2=true"}
    name = f"pytest-{word}-{os.getpid()}"
    switches = beta if version == "1.36" else {}
    cluster = local.up(local.Options(name, version, nodes=0, definitions=DEFINITIONS, **switches))
    try:
        yield cluster
    finally:
        cluster.down()


def admits(cluster, method, path, body, refusal):
    """Whether a request passes. Any other refusal than the expected one is an error."""
    try:
        cluster.request(method, f"{path}{'&' if '?' in path else '?'}dryRun=All", body)
    except ApiError as error:
        if refusal not in error.message:
            raise
        return False
    return True


def tolerant(spec):
    """The spec of a claim, changed to tolerate every taint."""
    spec["devices"]["requests"][0]["exactly"]["tolerations"] = [{"operator": "Exists"}]
    return spec


def may_tolerate(site, device_class=None):
    """Whether a new claim of the site's class, or of this one, may tolerate every taint."""
    device_class = device_class or site.device_class
    spec = tolerant({"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": device_class}}]}})
    body = {"metadata": {"generateName": "c-"}, "spec": spec}
    refusal = f"requests for DeviceClass {device_class} must not tolerate every taint"
    return admits(site.cluster, "POST", site.path("claim"), body, refusal)


def may_allocate(site, *results, claim="probe", query=""):
    """Whether an administrator may give a claim these results, by default a device of the site's driver."""
    try:
        stored = site.get_claim(claim)
    except ApiError:
        stored = site.claim(claim)
    device = {"request": "nic", "driver": site.driver, "pool": f"n1-{site.tag}", "device": "eth1"}
    stored["status"] = {"allocation": {"devices": {"results": [device | one for one in results or [{}]]}}}
    del stored["metadata"]["resourceVersion"]
    path = site.path("claim", claim, "status") + query
    return admits(site.cluster, "PUT", path, stored, REFUSAL)


@contextmanager
def changing_pods(cluster, namespace, field, value, probe=PLAIN_POD):
    """Admission sets a field of new pods in a namespace, as a webhook of GKE or Kueue does. The API server
    loads a policy a moment after it is stored, so the block waits until it changes `probe`."""
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": f"change-{namespace}"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    patch = f"[JSONPatch{{op: 'add', path: '/spec/{field}', value: {json.dumps(value)}}}]"
    spec = {
        "reinvocationPolicy": "Never",
        "matchConstraints": {
            "resourceRules": [rule],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        },
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    }
    objects = [
        {**kind, "kind": "MutatingAdmissionPolicy", "spec": spec},
        {**kind, "kind": "MutatingAdmissionPolicyBinding", "spec": {"policyName": kind["metadata"]["name"]}},
    ]
    cluster.apply(*objects)
    try:
        path = f"/api/v1/namespaces/{namespace}/pods?dryRun=All"
        wait_for(f"the changed {field}", lambda: cluster.request("POST", path, probe)["spec"][field] == value)
        yield
    finally:
        for one in objects:
            cluster.request("DELETE", cluster.api.resource_path(one))


@contextmanager
def refusing_to_evict(stage, pod, *, all_pods=False):
    """An admission policy protects the pod, or all of its namespace. Its message tells a dry run apart."""
    base, name = ADMISSION, stage.namespace
    is_spared = "false" if all_pods else f"request.name != '{pod}'"
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods/eviction"],
    }
    check = {
        "expression": f"request.namespace != '{stage.namespace}' || {is_spared}",
        "messageExpression": "request.dryRun ? 'protected from a dry run' : 'protected from an eviction'",
    }
    specs = {
        "validatingadmissionpolicies": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [check],
        },
        "validatingadmissionpolicybindings": {"policyName": name, "validationActions": ["Deny"]},
    }
    path, body = eviction(stage.namespace, pod, stage.get_pod(pod)["metadata"]["uid"])

    def refuses():
        try:
            stage.cluster.request("POST", f"{path}?dryRun=All", body)
        except ApiError as error:
            return "protected" in str(error)
        return False

    for plural, spec in specs.items():
        stage.cluster.request("POST", f"{base}/{plural}", {"metadata": {"name": name}, "spec": spec})
    try:
        wait_for("the policy", refuses)
        yield
    finally:
        for plural in specs:
            stage.cluster.request("DELETE", f"{base}/{plural}/{name}")


def write_past_the_fence(cluster, path, claim):
    """Store a claim's status as another allocator does while the second fence is open. If the fence is shut,
    only the operator's account can play this."""
    try:
        return cluster.request("PUT", path, claim)
    except ApiError as error:
        if REFUSAL not in error.message:
            raise
    operator = f"--as=system:serviceaccount:{SYSTEM}:{ACCOUNT}"
    text = json.dumps(claim, separators=(",", ":"))
    return json.loads(
        cluster.kubectl("replace", "--raw", path, "-f", "-", "--validate=false", operator, stdin=text)
    )


def refusals(cluster, namespace, pod):
    """How often the policy on allocations has stopped a scheduler, by the Events of the pod."""
    events = cluster.request("GET", f"/apis/events.k8s.io/v1/namespaces/{namespace}/events")["items"]
    return sum(event["regarding"]["name"] == pod and REFUSAL in event["note"] for event in events)
