"""The operator starts when a claim exists, and the pod webhook lets it finish before kube-scheduler tries."""

import json
import re
import signal
import ssl
import threading
import time
from contextlib import closing, contextmanager
from http.client import HTTPSConnection

import pytest
from harness.builders import apps, volumes
from harness.cli.health import doctor
from harness.control_plane import pod_webhook
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.history import History
from harness.control_plane.operator import MERGE, SYSTEM, eventually, running

from e2e.local import free_ports
from sharing_affinity.runtime.delayed_pods import MAX_DELAYED

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle=0", "--cool-down=1")


@pytest.fixture(scope="module")
def control_plane(control_plane_with_groups):
    return control_plane_with_groups


@pytest.fixture(autouse=True)
def node(site):
    site.publish(name := site.node("n1"), ["eth1"])
    for subnet in "ab":
        path = f"/apis/resource.k8s.io/v1/namespaces/{site.namespace}/resourceclaimtemplates"
        site.cluster.request("POST", path, apps.template(subnet, site.claim_spec(subnet)))
    return name


def start(site, name, template="a", **spec):
    return site.pod(name, resourceClaims=[{"name": "c0", "resourceClaimTemplateName": template}], **spec)


def delayed(operator, result=""):
    return operator.metric("pod_webhook_delay_seconds_count", result)


def is_unschedulable(site, name):
    return (site.condition_of(name, "PodScheduled") or {}).get("reason") == "Unschedulable"


@contextmanager
def states_of(site, kind):
    """Yield a function that waits for the first stored state with a property, and returns its version."""
    history = History(site.cluster.kubeconfig, site.namespace, pods=kind == "pod")

    def first(has):
        found = eventually("the watch", lambda: [raw for *_, raw in list(history.events) if has(raw)])
        return int(found[0]["metadata"]["resourceVersion"])

    with history:
        yield first


@contextmanager
def allocated_first(site, name, of=""):
    """Check that a pod's claim is allocated before the pod's status shows it to kube-scheduler."""
    with states_of(site, "claim") as claim, states_of(site, "pod") as pod:
        yield
        allocated = claim(
            lambda raw: raw["metadata"]["name"].startswith(of or name) and raw["status"].get("allocation")
        )
        named = pod(lambda raw: raw["metadata"]["name"] == name and "resourceClaimStatuses" in raw["status"])
    assert allocated < named


@contextmanager
def patient(cluster, kubeconfig):
    """On a busy machine the webhook may rightly give up. `test_delayed_pods` has the time limits."""
    with (
        running(kubeconfig, *FLAGS, module="harness.control_plane.patient_webhook") as process,
        pod_webhook.serving(cluster, timeoutSeconds=30),
    ):
        yield process
        assert delayed(process) == delayed(process, "decided")


class TestSinglePods:
    @pytest.fixture(scope="class")
    @staticmethod
    def operator(control_plane, kubeconfig):
        with patient(control_plane, kubeconfig) as process:
            yield process

    def test_pod_is_allocated_before_scheduling_and_a_refused_pod_becomes_unschedulable(self, operator, site):
        with allocated_first(site, "web"):
            start(site, "web")
        site.until_bound("web")
        start(site, "db", "b")
        eventually("the refusal", lambda: is_unschedulable(site, "db"))
        site.delete_pod("web")
        site.until_bound("db")

    def test_webhook_lets_a_pod_of_another_driver_pass(self, operator, site, node):
        site.publish(node, ["plain"], fenced=False, extractors=None)
        before = delayed(operator, "decided")
        start(site, "web")
        site.until_bound("web")
        assert delayed(operator, "decided") > before

    def test_pod_with_a_volume_is_allocated_before_kube_scheduler_tries_it(self, operator, site, node):
        name = site.namespace
        site.create_cluster("/apis/storage.k8s.io/v1/storageclasses", volumes.storage_class(name))
        volume = volumes.volume(name, {"kubernetes.io/hostname": node}, storage_class=name)
        site.create_cluster("/api/v1/persistentvolumes", volume)
        claim = volumes.claim("data", name, storage_class=name, metadata={"namespace": name})
        site.cluster.request("POST", f"/api/v1/namespaces/{name}/persistentvolumeclaims", claim)
        site.until_later_turn()
        with allocated_first(site, "web"):
            start(site, "web", volumes=volumes.mounts("data"))
        site.until_bound("web")

    def test_a_gated_pod_does_not_reach_the_webhook(self, operator, site):
        before = delayed(operator)
        start(site, "job", schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])
        eventually("the name", lambda: site.get_pod("job")["status"]["resourceClaimStatuses"])
        ungated = {"spec": {"schedulingGates": None}}
        site.cluster.request("PATCH", site.path("pod", "job"), ungated, content_type=MERGE)
        site.until_bound("job")
        assert delayed(operator) == before

    def test_delayed_requests_have_their_own_priority_level_with_enough_seats(self, operator, site):
        start(site, "web")
        site.until_bound("web")
        metrics, level = (
            site.cluster.kubectl("get", "--raw", "/metrics"),
            f'priority_level="{pod_webhook.NAME}"',
        )
        schemas = re.findall(rf'dispatched_requests_total{{flow_schema="(.*)",{level}}}', metrics)
        assert schemas == [pod_webhook.NAME]
        (seats,) = map(int, re.findall(rf"lower_limit_seats{{{level}}} (\d+)", metrics))
        hand = "jsonpath={.spec.limited.limitResponse.queuing.handSize}"
        widest = seats // int(
            site.cluster.kubectl("get", "prioritylevelconfiguration", pod_webhook.NAME, "-o", hand)
        )
        assert seats // widest > MAX_DELAYED


def test_webhook_delays_the_last_pod_of_a_gang_until_all_members_are_allocated(kubeconfig, site, tmp_path):
    path = f"/apis/scheduling.k8s.io/v1beta1/namespaces/{site.namespace}/podgroups"
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    site.cluster.request("POST", path, {"metadata": {"name": "gang"}, "spec": policy})
    with (
        FaultProxy(site.cluster.kubeconfig) as proxy,
        patient(site.cluster, proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")),
    ):
        late = proxy.add(Rule("PATCH", "/resourceclaims/first-", delay=0.5))
        start(site, "first", schedulingGroup={"podGroupName": "gang"})
        eventually("the name", lambda: site.get_pod("first")["status"]["resourceClaimStatuses"])
        with allocated_first(site, "last"), allocated_first(site, "last", of="first"):
            start(site, "last", schedulingGroup={"podGroupName": "gang"})
        site.until_bound("first", "last")
    assert late.hits


def test_a_delayed_request_is_answered_after_the_webhook_is_removed(kubeconfig, site, tmp_path):
    """The test sends the request itself, because the API server hides a failed call."""
    (port,) = free_ports(1)
    with (
        FaultProxy(site.cluster.kubeconfig) as proxy,
        running(
            proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig"),
            *FLAGS,
            module="harness.control_plane.patient_webhook",
        ) as operator,
        closing(HTTPSConnection("localhost", port, context=ssl._create_unverified_context())) as connection,
    ):
        with pod_webhook.serving(site.cluster, port=port):
            write = proxy.add(Rule("PATCH", "/resourceclaims/web-", held=threading.Event()))
            pod = start(site, "web")
            eventually("the write", lambda: write.hits)
            connection.request("POST", "/pods", json.dumps({"request": {"uid": "1", "object": pod}}))
        eventually("the end", lambda: operator.said("no longer serving the pod webhook"))
        time.sleep(1)  # a slow write
        write.held.set()
        assert json.load(connection.getresponse())["response"] == {"uid": "1", "allowed": True}
        site.until_bound("web")


def test_pod_webhook_moves_to_the_new_leader_and_blocks_no_pod_while_it_is_down(
    kubeconfig, site, node, request
):
    cluster, pods = site.cluster, f"/api/v1/namespaces/{SYSTEM}/pods"
    for name in ("one", "two"):
        spec = {"containers": [{"name": "main", "image": "none"}], "schedulerName": "none"}
        spec["securityContext"] = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
        spec["containers"][0]["securityContext"] = {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
        }
        cluster.request("POST", pods, {"metadata": {"name": name}, "spec": spec})
    request.addfinalizer(lambda: cluster.request("DELETE", pods))

    def selected():
        found = cluster.request("GET", f"{pods}?labelSelector=sharingaffinity.dev/leader=true")["items"]
        return [pod["metadata"]["name"] for pod in found]

    with (
        running(kubeconfig, *FLAGS, identity="one_1") as first,
        running(kubeconfig, *FLAGS, identity="two_1", wait=False) as second,
        pod_webhook.serving(cluster),
    ):
        eventually("the label", lambda: selected() == ["one"])
        assert first.stop() == 0
        eventually("the new leader", lambda: selected() == ["two"] and pod_webhook.answers(cluster))
        eventually("doctor", lambda: doctor(cluster.kubeconfig)["ok"]["pod webhook"])

        site.publish(node, ["plain"], fenced=False, extractors=None)
        second.process.send_signal(signal.SIGSTOP)
        try:
            start(site, "while-hung")
            site.until_bound("while-hung")
        finally:
            second.process.send_signal(signal.SIGCONT)
        second.stop()
        start(site, "while-down")
        site.until_bound("while-down")

        cluster.kubectl("delete", "flowschema", pod_webhook.NAME)
        found = doctor(cluster.kubeconfig)
        assert "does not answer" in found["wrong"]["pod webhook"]
        assert "FlowSchema" in found["unknown"]["pod webhook"]
        pod_webhook.install(cluster, failurePolicy="Fail")
        assert "failurePolicy" in doctor(cluster.kubeconfig)["wrong"]["pod webhook"]
        cluster.kubectl("delete", "validatingwebhookconfiguration", pod_webhook.NAME)
        assert "is missing" in doctor(cluster.kubeconfig)["wrong"]["pod webhook"]
    assert "pod webhook" not in str(doctor(cluster.kubeconfig))


@pytest.mark.parametrize("guarded", [False, True])
def test_early_allocation_is_deallocated_if_the_pod_status_names_another_claim(kubeconfig, site, guarded):
    """The test plays a kube-controller-manager that restarts, and misses its first claim."""
    if guarded:
        site.create_cluster(
            "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": site.namespace}, "value": 1}
        )
    with running(kubeconfig, *FLAGS):
        site.cluster.stop("controller-manager")
        try:
            uid = start(site, "web")["metadata"]["uid"]
            owner = {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": uid, "controller": True}
            meta = {
                "ownerReferences": [owner],
                "annotations": {"resource.kubernetes.io/pod-claim-name": "c0"},
            }
            for name in ("early", "late"):
                body = {"metadata": {"name": name, **meta}, "spec": site.claim_spec("a")}
                site.cluster.request("POST", site.path("claim"), body)
                eventually("the early allocation", lambda: site.allocation("early"))
            status = {"status": {"resourceClaimStatuses": [{"name": "c0", "resourceClaimName": "late"}]}}
            site.cluster.request("PATCH", site.path("pod", "web", "status"), status, content_type=MERGE)
            site.until_bound("web")
            eventually("the release", lambda: not site.get_claim("early")["metadata"].get("finalizers"))
            assert (site.allocation("early"), bool(site.allocation("late"))) == (None, True)
        finally:
            site.cluster.start("controller-manager")
