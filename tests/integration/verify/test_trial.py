"""`sharing-affinity verify` with the operator and kube-scheduler. A thread simulates kubelet and driver."""

import asyncio
import json
import threading
from contextlib import suppress

import pytest
from harness.builders import gpus
from harness.builders import objects as o
from harness.cli import windows
from harness.control_plane.admission import PLAIN_POD, admits
from harness.control_plane.adopted import is_ready
from harness.control_plane.operator import SUBNET, command, eventually

from e2e.errors import ApiError
from sharing_affinity.api import names
from sharing_affinity.commands.verify import planning, trial
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import CommandClient
from sharing_affinity.kube.kinds import ESSENTIAL
from sharing_affinity.kubeconfig.login import Login

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("operator")]
FLAGS = ("--fence-settle=0", "--cool-down=1")
STEPS = ["start", "share", "separate", "take over", "refuse"]
TIER = {"name": "tier", "podLabel": "example.com/tier"}
MERGE = "application/merge-patch+json"


class Kubelet(threading.Thread):
    """Starts and ends the pods of a node. ``instead`` has, by the name of a pod, what to do in place of its
    start. It is called once."""

    def __init__(self, cluster, node):
        super().__init__(daemon=True)
        self.cluster, self.node = cluster, node
        self.instead = {}
        self.ended = threading.Event()

    def run(self):
        seen = set()
        while not self.ended.wait(0.2):
            pods = self.cluster.request("GET", f"/api/v1/pods?fieldSelector=spec.nodeName={self.node}")
            for pod in pods["items"]:
                meta = pod["metadata"]
                if "deletionTimestamp" in meta:
                    self.remove(meta)
                elif meta["uid"] not in seen:
                    seen.add(meta["uid"])
                    self.instead.get(meta["name"], self.prepare)(meta)

    def path(self, pod):
        return f"/api/v1/namespaces/{pod['namespace']}/pods/{pod['name']}"

    def remove(self, pod):
        with suppress(ApiError):
            self.cluster.request("DELETE", self.path(pod), {"gracePeriodSeconds": 0})

    def prepare(self, pod):
        status = {"conditions": [{"type": "PodReadyToStartContainers", "status": "True"}]}
        self.cluster.request("PATCH", f"{self.path(pod)}/status", {"status": status}, content_type=MERGE)

    def refuse(self, pod):
        event = {
            "metadata": {"generateName": "refused-"},
            "involvedObject": {
                "kind": "Pod",
                **{field: pod[field] for field in ("namespace", "name", "uid")},
            },
            "reason": "FailedPrepareDynamicResources",
            "message": f"NodePrepareResources failed for ResourceClaim {pod['name']}: in use",
        }
        self.cluster.request("POST", f"/api/v1/namespaces/{pod['namespace']}/events", event)


@pytest.fixture
def kubelet(site):
    thread = Kubelet(site.cluster, site.node("n1"))
    thread.start()
    yield thread
    thread.ended.set()
    thread.join()


def adopt(site, node, devices, counters=(), extractors=(SUBNET,), **spec):
    for raw in gpus.slices(devices, counters, node, site.driver):
        body = {"metadata": {"name": raw["metadata"]["name"]}, "spec": raw["spec"]}
        site.create_cluster("/apis/resource.k8s.io/v1/resourceslices", body)
    site.declare(*extractors, **spec)
    eventually("the driver to be ready", lambda: is_ready(site))


def verify(site, folder, *flags, run=command, **request):
    """Run the command with two claims. Returns its exit code, its answer and its progress."""
    requests = [o.request(device_class=site.device_class, **request)]
    claims = [o.claim(s, requests=requests, configs=site.claim_spec(s)["devices"]["config"]) for s in "ab"]
    (folder / "claims.json").write_text("\n".join(map(json.dumps, claims)))
    argv = ("--driver", site.driver, "-f", str(folder / "claims.json"), "--image=none", "-o", "json", *flags)
    done = run(site.cluster.kubeconfig, "verify", *argv)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout), done.stderr


@pytest.mark.parametrize("labels", [[], pytest.param([TIER], marks=pytest.mark.long)], ids=["plain", "label"])
def test_verify_passes_on_gpus_whose_default_request_takes_all_memory(site, kubelet, tmp_path, labels):
    adopt(site, kubelet.node, gpus.by_memory(2), extractors=[SUBNET, *labels])
    kubelet.instead["forced"] = kubelet.refuse

    code, answer, progress = verify(site, tmp_path, "--yes", capacity={"requests": {"memory": "10Gi"}})

    assert [(f["check"], f["verdict"]) for f in answer["findings"]] == [(s, "ok") for s in STEPS], answer
    assert code == 0
    assert "memory=10Gi" in progress


@pytest.mark.parametrize(
    ("keys", "differs"),
    [
        pytest.param(
            {"extractors": [TIER]}, "with another value of label example.com/tier", marks=pytest.mark.long
        ),
        ({"extractors": [], "shareWithin": "Namespace"}, "of another namespace"),
    ],
    ids=["label", "namespace"],
)
def test_verify_tests_a_label_or_namespace_key_with_one_device_and_no_file(site, kubelet, keys, differs):
    """The driver would accept the pod of the last step, because it has the same settings."""
    adopt(site, kubelet.node, gpus.by_memory(1), **keys)

    flags = ("--driver", site.driver, "--image=none", "--yes", "-o", "json")
    done = command(site.cluster.kubeconfig, "verify", *flags)

    assert done.returncode == 0, done.stdout + done.stderr
    findings = json.loads(done.stdout)["findings"]
    assert [finding["verdict"] for finding in findings] == ["ok"] * 4 + ["unknown"]
    assert findings[2]["found"] == f"a pod {differs} waits"
    assert findings[4]["found"].startswith("does not apply")
    left = [one["metadata"]["name"] for one in site.cluster.request("GET", "/api/v1/namespaces")["items"]]
    assert not [name for name in left if name in done.stderr.split() and name.startswith(names.VERIFY)]


@pytest.mark.long
def test_verify_runs_without_the_signals_that_windows_lacks(site, kubelet, tmp_path):
    site.publish(kubelet.node)
    code, answer, _ = verify(site, tmp_path, run=windows.command)
    assert (code, [finding["check"] for finding in answer["findings"]]) == (0, STEPS)


def test_verdict_is_unknown_when_a_test_pod_is_deleted(site, kubelet, tmp_path):
    site.publish(kubelet.node)
    kubelet.instead["first"] = kubelet.remove

    code, answer, _ = verify(site, tmp_path)

    (finding,) = answer["findings"]
    assert (code, answer["healthy"], finding["verdict"]) == (1, False, "unknown")
    assert "has ended" in finding["found"]


def run_trial(site, force=False, kind=trial.Trial):
    """The last finding of the steps alone, in the site's namespace: to delete one takes several seconds."""

    async def run():
        configs = [site.claim_spec(subnet)["devices"]["config"][0]["opaque"]["parameters"] for subnet in "ab"]
        async with CommandClient(Login(str(site.cluster.kubeconfig), None)) as client:
            plan = planning.plan(await snapshot.read(client, ESSENTIAL), site.driver, configs, None)
            return await kind(client, plan, "none", site.namespace).run(force)

    *before, last = asyncio.run(run())
    assert {finding.verdict for finding in before} <= {"ok"}
    return last.check, last.verdict, last.found


def test_verify_runs_on_forty_overlapping_partitions(site, kubelet):
    counters, devices = gpus.partitioned(8)
    adopt(site, kubelet.node, devices, counters)
    assert run_trial(site) == ("refuse", "unknown", "not tested: does the driver refuse other settings?")


def retrying(site, *answers):
    """A trial whose kubelet asks again whenever a refusal was seen. The last answer stays."""
    left = list(answers)

    class Retried(trial.Trial):
        async def _outcome(self, name):
            seen = await super()._outcome(name)
            if seen.refusals:
                answer = left.pop(0) if len(left) > 1 else left[0]
                answer(site.cluster.request("GET", site.path("pod", name))["metadata"])
            return seen

    return Retried


def test_verdict_is_wrong_when_the_driver_keeps_refusing_equal_settings(site, kubelet, monkeypatch):
    monkeypatch.setattr(trial, "RECOVERY", 0)
    site.publish(kubelet.node)
    kubelet.instead["second"] = kubelet.refuse
    found = run_trial(site, kind=retrying(site, kubelet.refuse))
    assert found == ("share", "wrong", "pod second: the driver refuses it: in use")


def test_verdict_is_unknown_when_the_driver_refuses_settings_that_it_never_accepted(
    site, kubelet, monkeypatch
):
    monkeypatch.setattr(trial, "RECOVERY", 0)
    site.publish(kubelet.node)
    kubelet.instead["other"] = kubelet.refuse
    found = run_trial(site, kind=retrying(site, kubelet.refuse))
    assert found == ("take over", "unknown", "pod other: the driver refuses it: in use")


def test_verify_continues_after_temporary_errors_of_the_driver(site, kubelet):
    site.publish(kubelet.node)
    kubelet.instead["second"] = kubelet.refuse
    assert (
        run_trial(site, kind=retrying(site, kubelet.refuse, kubelet.refuse, kubelet.prepare))[0] == "refuse"
    )


def test_verdict_is_wrong_when_a_pod_with_other_settings_gets_the_used_device(site, kubelet):
    site.publish(kubelet.node)

    class Breached(trial.Trial):
        async def start(self, name, config):
            if name != "other":
                return await super().start(name, config)
            held = site.get_claim("second")["status"]["allocation"]
            claim = site.add_claim(name, self.plan.claim(name, config)["spec"])
            claim["status"] = {"allocation": planning.conflicting(held, *self.plan.parameters(config))}
            site.cluster.request("PUT", site.path("claim", name, "status"), claim)
            return site.pod(name)

    assert run_trial(site, kind=Breached)[:2] == ("separate", "wrong")


def test_verdict_is_unknown_when_a_foreign_pod_takes_the_device(site, kubelet, namespace):
    """It has the settings of the first pods, and stays when they end."""
    site.publish(kubelet.node, ["eth1"])
    default = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"

    def join(pod):
        site.create_cluster(default, {"metadata": {"name": namespace}, "spec": site.claim_spec("a")})
        spec = {**o.pod(namespace)["spec"], "terminationGracePeriodSeconds": 0}
        site.create_cluster(
            "/api/v1/namespaces/default/pods", {"metadata": {"name": namespace}, "spec": spec}
        )
        eventually("the rival", lambda: site.cluster.request("GET", f"{default}/{namespace}")["status"])
        kubelet.prepare(pod)

    kubelet.instead["second"] = join
    assert run_trial(site) == ("take over", "unknown", "pod other: somebody else's pod uses the devices")


def test_verdict_is_unknown_when_a_test_pod_gets_a_newly_published_device(site, kubelet):
    site.publish(kubelet.node, ["eth1"])

    def publish(pod):
        site.publish(kubelet.node, ["eth1", "eth2"])
        site.run("proof", "c")
        site.until_bound("proof")
        site.cluster.request("DELETE", site.path("pod", "proof"))
        eventually("eth2 to be free", lambda: not site.allocation("proof"))
        kubelet.prepare(pod)

    kubelet.instead["second"] = publish
    assert run_trial(site) == ("separate", "unknown", "pod other: it got other devices")


def test_verdict_is_unknown_when_the_holder_ends_before_the_conflicting_pod_starts(site, kubelet):
    site.publish(kubelet.node)

    def evict_and_prepare(pod):
        kubelet.remove({**pod, "name": "other"})
        kubelet.prepare(pod)

    kubelet.instead["forced"] = evict_and_prepare
    assert run_trial(site, force=True) == ("refuse", "unknown", "pod forced: pod other has ended")


def test_verdict_is_unknown_when_admission_refuses_the_test_pods(site, kubelet):
    site.publish(kubelet.node)
    policy = {"metadata": {"name": "none"}, "spec": {"limits": [{"type": "Pod", "min": {"cpu": "1"}}]}}
    site.cluster.request("POST", f"/api/v1/namespaces/{site.namespace}/limitranges", policy)
    pods = site.path("pod")
    eventually("the limit", lambda: not admits(site.cluster, "POST", pods, PLAIN_POD, "minimum cpu usage"))
    check, verdict, found = run_trial(site)
    assert (check, verdict) == ("start", "unknown")
    assert "minimum cpu usage per Pod" in found
