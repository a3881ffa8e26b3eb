"""When a pod is bound, its claim is reserved for it alone. dranet and the SR-IOV driver refuse any other."""

import threading
from contextlib import contextmanager

import pytest
from harness.control_plane.admission import ADMISSION
from harness.control_plane.faults import Rule
from harness.control_plane.history import History
from harness.control_plane.operator import MERGE, eventually, install
from harness.control_plane.scheduler import LIKED, PICKY, SERVED

from e2e.errors import ApiError
from sharing_affinity.api.stored.marks import GUARD, GUARD_ENTRY

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("operator")]

FLAGS = ("--fence-settle", "0", *SERVED)
RUNS = [0, *(pytest.param(run, marks=pytest.mark.long) for run in range(1, 20))]
CPU = {"containers": [{"name": "main", "image": "none", "resources": {"requests": {"cpu": "40"}}}]}
HIGH = {"priorityClassName": "system-cluster-critical", **CPU}
#: The policy encodes the allocation again, and the API server refuses any change of its bytes.
CONFIG = {"kind": "NICConfig", "subnet": "a", "z": ["<ü&\u2028>", 1.0, 1e21, 2**63, None], "a": {}}


@pytest.fixture(scope="module")
def control_plane(control_plane_with_groups):
    return control_plane_with_groups


@pytest.fixture(autouse=True)
def node(site, kubeconfig):
    """A node with devices. Another one without devices makes kube-scheduler clear unguarded claims."""
    site.node("free", labels=LIKED)
    site.publish(node := site.node("n1", labels=LIKED))
    site.claim("probe", None)
    eventually("the policy", lambda: after_a_reservation(site) == ["pod"])
    return node


def consumers(claim):
    return [entry["uid"] for entry in claim["status"].get("reservedFor", ())]


def after_a_reservation(site):
    """The consumers of a guarded claim after a dry run. None if the operator has removed the guard."""
    path = site.path("claim", "probe", "status")
    status = {"allocation": {"devices": {}}, "reservedFor": [GUARD_ENTRY]}
    claim = site.cluster.request("PATCH", path, {"status": status}, content_type=MERGE)
    claim["status"]["reservedFor"].append({"resource": "pods", "name": "pod", "uid": "pod"})
    try:
        return consumers(site.cluster.request("PUT", f"{path}?dryRun=All", claim))
    except ApiError as error:
        if error.status != 409:
            raise
        return None


@contextmanager
def bound_alone(site, *names):
    """Check at the end that these pods are bound, and that their claims never named another from then on."""
    where = (site.cluster.kubeconfig, site.namespace)
    with History(*where) as claims, History(*where, pods=True) as pods:
        yield
        wrong = {name: found for name in names if (found := others_since_bind(site, claims, pods, name))}
    assert not wrong, f"{len(wrong)} of {len(names)} claims"


def others_since_bind(site, claims, pods, name):
    bind, pod = eventually(
        f"the bind of {name}",
        lambda: [(at, pod) for at, pod in versions(pods, name) if "nodeName" in pod["spec"]],
    )[0]
    last = site.get_claim(name)
    eventually("the watch", lambda: last in dict(versions(claims, name)).values())
    seen = [(at, consumers(claim)) for at, claim in versions(claims, name)]
    since = max(at for at, _ in seen if at < bind)
    return [uids for at, uids in seen if at >= since and uids != [pod["metadata"]["uid"]]]


def versions(history, name):
    return [(at, raw) for at, _, raw in list(history.events) if raw["metadata"]["name"] == name]


def preempt(site, node, ending="victim", **spec):
    """Start a pod that evicts another, and end one of them."""
    victim = {**CPU, "nodeName": node, "terminationGracePeriodSeconds": 600}
    site.cluster.request("POST", site.path("pod"), {"metadata": {"name": "victim"}, "spec": victim})
    site.claim("high", config=CONFIG)
    site.pod("high", **HIGH, **spec)
    eventually("the eviction", lambda: site.get_pod("victim")["metadata"]["deletionTimestamp"])
    eventually("the nomination", lambda: site.get_pod("high")["status"]["nominatedNodeName"] == node)
    assert GUARD in consumers(site.get_claim("high"))
    site.delete_pod(ending)


@pytest.mark.parametrize("run", RUNS)
def test_claim_of_a_preemptor_is_reserved_only_for_its_pod_at_the_bind(site, node, run):
    with bound_alone(site, "high"):
        preempt(site, node)


def test_a_preemptor_that_is_deleted_frees_its_device(site, node):
    preempt(site, node, ending="high")
    eventually("the release", lambda: not site.allocation("high"))


@pytest.mark.parametrize("run", RUNS)
def test_claims_of_a_gang_are_reserved_only_for_their_pods_at_the_bind(site, run):
    names = [f"m{number}" for number in range(16)]
    path = f"/apis/scheduling.k8s.io/v1beta1/namespaces/{site.namespace}/podgroups"
    spec = {"schedulingPolicy": {"gang": {"minCount": len(names)}}}
    site.cluster.request("POST", path, {"metadata": {"name": "g"}, "spec": spec})
    with bound_alone(site, *names):
        for name in names:
            site.claim(name, config=CONFIG)
            site.pod(name, schedulingGroup={"podGroupName": "g"})


def test_operator_removes_the_guard_before_the_bind_when_the_admission_policy_is_missing(
    site, node, scheduler, request
):
    request.addfinalizer(lambda: install(site.cluster))
    site.cluster.request("DELETE", f"{ADMISSION}/mutatingadmissionpolicybindings/sharing-affinity-guard")
    eventually("the policy to end", lambda: after_a_reservation(site) == [GUARD, "pod"])
    bind = scheduler.proxy.add(Rule("POST", "/binding", held=threading.Event()))
    with bound_alone(site, "high"):
        preempt(site, node, schedulerName=PICKY)
        eventually("the guard to go", lambda: GUARD not in consumers(site.get_claim("high")))
        bind.held.set()
