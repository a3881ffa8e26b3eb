"""What SECURITY.md says about the tokens, tried with each of their rights to write.

The rights come from the manifests, with all components. So a new right fails here until it is judged.
"""

import copy
import json

import pytest
from harness.builders import placeholders
from harness.control_plane import rights, webhook
from harness.control_plane.admission import control_plane_of
from harness.control_plane.operator import ACCOUNT, APPLY, MERGE, SUBNET, SYSTEM, Site, eventually

from e2e import local, versions
from e2e.api import STRATEGIC_PATCH, ApiClient
from e2e.errors import ApiError
from e2e.product import DRIVER_NAMESPACE, NIC_DRIVER
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION
from sharing_affinity.api.stored import marks, moves, scale_down
from sharing_affinity.runtime.app.webhook.pods import LEADER_LABEL

pytestmark = pytest.mark.integration
POLICY, DRIVER = "sharing-affinity-operator-pods", "affinity-driver-nic"
OURS = "/apis/sharingaffinity.dev/v1alpha1"
#: The whole objects that SECURITY.md lets each token write.
OBJECTS = {
    ACCOUNT: {
        *("resourceclaims", "resourceclaimtemplates", "deviceclasses", "devicetaintrules", "pods"),
        *("sharingaffinitypools", "events", "leases", "validatingwebhookconfigurations"),
    },
    "sharing-affinity-webhook": {"secrets", "validatingwebhookconfigurations"},
    DRIVER: {"resourceslices", "sharingaffinityslices", "events"},
}
#: SECURITY.md describes the eviction. The others have no requests; the API server only asks for the right.
WITHOUT_OBJECT = {"pods/eviction", "resourceclaims/binding", "resourceclaims/driver"}
OWNER = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "other", "uid": "1", "controller": True}
METADATA = {
    "labels": {moves.LABEL: "true"},
    "annotations": {"example.com/other": "value"},
    "finalizers": ["example.com/keep"],
    "ownerReferences": [OWNER],
}


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """A cluster with everything installed, and the rights in it."""
    folder = tmp_path_factory.mktemp("everything")
    with control_plane_of(versions.DEFAULT_MINOR, "tokens") as cluster:
        objects = rights.everything(cluster, folder)
        cluster.kubectl(*APPLY, "--force-conflicts", "-k", str(folder))
        cluster.kubectl("delete", "validatingwebhookconfigurations", "--all")  # no node runs the webhooks
        placeholders.wait_guarded(cluster)
        yield cluster, [right for right in rights.granted(objects) if right.account in OBJECTS]


@pytest.fixture(scope="module")
def site(installed):
    """A tenant's pod `web`, which has no claim."""
    site = Site(installed[0], "default")
    start(site.cluster, "default")
    token, path = token_of(site, ACCOUNT), f"{site.path('pod', 'web')}?dryRun=All"
    eventually("the policy", lambda: POLICY in refusal(token, "DELETE", path))
    return site


@pytest.fixture(scope="module")
def stored(site):
    """For each resource, the path of an object, and a change of its spec."""
    post, node = site.cluster.request, site.node("n1")
    site.claim("claim")
    site.declare(SUBNET)
    post("POST", placeholders.GROUPS, placeholders.node_group("group"))
    body = webhook.slice_of(node, {"subnet": "''"}, name="slice")
    body["spec"] |= {"driver": NIC_DRIVER, "nodeName": node}
    post("POST", webhook.SLICES, body)
    pool = {"apiVersion": body["apiVersion"], "kind": "SharingAffinityPool", "metadata": {"name": "pool"}}
    post("POST", f"{OURS}/sharingaffinitypools", pool | {"spec": {"driver": NIC_DRIVER, "pool": node}})
    return {
        "pods": (site.path("pod", "web"), {"activeDeadlineSeconds": 1}),
        "resourceclaims": (site.path("claim", "claim"), site.claim_spec("other")),
        "sharingaffinitydrivers": (f"{OURS}/sharingaffinitydrivers/{site.driver}", {"sharingAffinity": []}),
        "sharingaffinitynodegroups": (f"{placeholders.GROUPS}/group", {"maxNodes": 99}),
        "sharingaffinitypools": (f"{OURS}/sharingaffinitypools/pool", {"pool": "other"}),
        "sharingaffinityslices": (f"{webhook.SLICES}/slice", {"sharingAffinity": [SUBNET]}),
    }


def start(cluster, namespace):
    local.wait_usable(cluster, namespace)
    security = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    security |= {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    resources = {"limits": {"example.com/gpu": "1"}}
    container = {"name": "main", "image": "none", "securityContext": security, "resources": resources}
    spec = {"schedulerName": "none", "containers": [container]}  # only an unbound pod can be nominated
    path = f"/api/v1/namespaces/{namespace}/pods"
    cluster.request("POST", path, {"metadata": {"name": "web", "labels": {"app": "web"}}, "spec": spec})
    conditions = [{"type": kind, "status": "True"} for kind in ("PodScheduled", "Ready")]
    status = {"phase": "Running", "podIP": "192.0.2.1", "conditions": conditions}
    cluster.request("PATCH", f"{path}/web/status", {"status": status}, content_type=MERGE)


def token_of(site, account):
    if account == DRIVER:
        node = f"n1-{site.tag}"
        return ApiClient(site.cluster.service_account_kubeconfig(DRIVER_NAMESPACE, account, node=node))
    return ApiClient(site.cluster.service_account_kubeconfig(SYSTEM, account))


def refusal(token, method, path, body=None, **options):
    try:
        token.request(method, path, body, **options)
    except ApiError as error:
        return error.message
    return ""


def status_refusal(site, patch, namespace="default"):
    path = f"/api/v1/namespaces/{namespace}/pods/web/status?dryRun=All"
    return refusal(token_of(site, ACCOUNT), "PATCH", path, patch, content_type=STRATEGIC_PATCH)


def test_the_tokens_write_only_the_objects_that_are_described(installed):
    writes = [right for right in installed[1] if right.writes and "/" not in right.resource]
    assert {name: {one.resource for one in writes if one.account == name} for name in OBJECTS} == OBJECTS


def test_these_policies_limit_rights(installed, tmp_path):
    """test_removal.py checks the order in which these pairs are deleted."""
    pairs = rights.limited(rights.everything(installed[0], tmp_path))
    slices = {"resourceslices", "sharingaffinityslices", "sharingaffinityslices/status"}
    assert {name: {right.resource for right, other in pairs if other == name} for _, name in pairs} == {
        "sharing-affinity-operator-pods": {"pods", "pods/status"},
        "sharing-affinity-operator-rules": {"devicetaintrules"},
        "sharing-affinity-operator-templates": {"resourceclaimtemplates"},
        "sharing-affinity-pause-pods": {"pods"},
        "affinity-driver-nic-own-node": slices,
        "affinity-driver-fpga-own-node": slices,
        "crypto-driver-own-node": slices,
    }


def test_the_operator_reads_no_secret_and_creates_only_placeholders(installed):
    own = [right for right in installed[1] if right.account == ACCOUNT]
    assert [one for one in own if one.resource in ("secrets", "*") or one.verb == "*"] == []
    assert {one.binding[1] for one in own if (one.verb, one.resource) == ("create", "pods")} == {
        placeholders.NAMESPACE
    }


def test_no_subresource_changes_the_metadata_or_spec_of_its_object(installed, site, stored):
    passed = []
    for right in installed[1]:
        resource, _, subresource = right.resource.partition("/")
        if not right.writes or not subresource or right.resource in WITHOUT_OBJECT:
            continue
        path, spec = stored[resource]
        token, target = token_of(site, right.account), f"{path}/{subresource}?dryRun=All"
        for part, change in (("spec", spec), *(("metadata", {key: METADATA[key]}) for key in METADATA)):
            before = site.cluster.request("GET", path)
            wanted = copy.deepcopy(before)
            wanted[part] |= change
            try:
                if right.verb == "patch":
                    after = token.request("PATCH", target, {part: change}, content_type=MERGE)
                else:
                    after = token.request("PUT", target, wanted)
            except ApiError as error:
                if POLICY not in error.message:
                    raise
            else:
                if any(after[part].get(key) != before[part].get(key) for key in change):
                    passed.append(f"{right.account}: {right.resource}: {json.dumps(change)}")
    assert passed == []


@pytest.mark.parametrize(
    "patch",
    [
        {"metadata": {"labels": {"app": None}}},
        {"metadata": {"labels": {LEADER_LABEL: "true"}}},
        {"metadata": {"annotations": {moves.ANNOTATION: "{}"}}},
        {"status": {"phase": "Failed"}},
        {"status": {"podIP": "192.0.2.2", "podIPs": [{"$patch": "replace"}, {"ip": "192.0.2.2"}]}},
        {"status": {"podIP": None, "podIPs": None}},
        {"status": {"nominatedNodeName": "other"}},
        {"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
        {"status": {"conditions": [{"type": "Ready", "$patch": "delete"}]}},
        {"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}},
        {"status": {"conditions": [{"type": "DisruptionTarget", "status": "True"}]}},
        {"status": {"conditions": None}},
        {
            "status": {
                "extendedResourceClaimStatus": {
                    "resourceClaimName": "claim",
                    "requestMappings": [
                        {"containerName": "main", "resourceName": "example.com/gpu", "requestName": "gpu"}
                    ],
                }
            }
        },
    ],
)
def test_the_operator_changes_nothing_of_others_in_the_status_of_a_pod(site, patch):
    assert POLICY in status_refusal(site, patch)


@pytest.mark.parametrize(
    "patch",
    [
        {"metadata": {"labels": {marks.WAKING_LABEL: ""}}},
        {"status": {"nominatedNodeName": marks.WAKING_NODE}},
        {
            "metadata": {
                "annotations": {DELETION_COST: "1", scale_down.ANNOTATION: "{}", **scale_down.KEEPING}
            }
        },
        {
            "status": {
                "conditions": [{"type": one, "status": "False"} for one in (CLAIMS_ALLOCATED, PREEMPTION)]
            }
        },
        {"status": {"conditions": [{"type": "PodScheduled", "message": marks.GAVE_WAY}]}},
    ],
)
def test_the_operator_writes_its_own_marks_in_the_status_of_a_pod(site, patch):
    assert status_refusal(site, patch) == ""


def test_the_operator_labels_its_leader(site):
    start(site.cluster, SYSTEM)
    assert status_refusal(site, {"metadata": {"labels": {LEADER_LABEL: "true"}}}, SYSTEM) == ""
