"""``drain`` and ``uncordon`` on a real control plane, with an operator, ReplicaSets and budgets."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness.builders import apps
from harness.cli.health import doctor
from harness.control_plane import extended as x
from harness.control_plane.operator import (
    FINALIZER,
    MERGE,
    RBAC,
    SUBNET,
    Site,
    answer,
    command,
    eventually,
    install,
    running,
)
from harness.driver.nic import allocate

from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.options import Options

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0")
RULES = "/apis/resource.k8s.io/v1/devicetaintrules"
CORDON = {"key": "sharingaffinity.dev/cordoned", "effect": "NoSchedule"}


@pytest.fixture(scope="module")
def control_plane():
    controllers = (
        *FEW_CONTROLLERS,
        *(f"{one}-controller" for one in ("replicaset", "daemonset", "disruption", "job")),
    )
    cluster = local.up(Options(f"pytest-drain-{os.getpid()}", nodes=0, controllers=controllers))
    yield cluster
    cluster.down()


class Rack(Site):
    """One node, whose pool has a slash in its name and the device eth1. Commands run with the drain role."""

    def __init__(self, cluster, namespace):
        super().__init__(cluster, namespace)
        self.there = self.node("n1")
        self.pool = f"rack/{self.there}"
        self.eth1 = f"{self.pool}/eth1"
        self.offer("eth1")
        self.drainer = self.caller("drainer", role="sharing-affinity-drain")

    def offer(self, *devices, driver=None):
        """Publish or change the pool. Its driver gets extractors from a SharingAffinityDriver."""
        driver = driver or self.driver
        pool = {"name": self.pool, "generation": 1, "resourceSliceCount": 1}
        listed = [self.device(name, fenced=False) for name in devices]
        spec = {"driver": driver, "nodeName": self.there, "pool": pool, "devices": listed}
        head = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice"}
        self.cluster.apply({**head, "metadata": {"name": driver}, "spec": spec})

    def adopt(self, **spec):
        self.declare(SUBNET, **spec)
        self.cluster.kubectl("wait", "--for=condition=Ready", f"sharingaffinitydriver/{self.driver}")

    def add(self, *objects):
        self.cluster.apply(
            *({**o, "metadata": {**o["metadata"], "namespace": self.namespace}} for o in objects)
        )

    def serve(self, name, replicas=1, kind="ReplicaSet", claim=None, **pod):
        """Start a workload, and report its pods as ready, as a kubelet would. Returns their names."""
        size = {"replicas": replicas} if kind == "ReplicaSet" else {}
        self.add(
            apps.template(name, claim or self.claim_spec()), apps.workload(kind, name, name, pod, **size)
        )
        eventually(f"{name} to be bound", lambda: len(self.bound(name)) == replicas)
        for bound in self.bound(name):
            self.set_ready(bound)
        return self.bound(name)

    def set_ready(self, pod):
        ready = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
        self.cluster.request("PATCH", self.path("pod", pod, "status"), ready, content_type=MERGE)

    def pods(self, app):
        return self.cluster.request("GET", f"{self.path('pod')}?labelSelector=app%3D{app}")["items"]

    def bound(self, app):
        return sorted(pod["metadata"]["name"] for pod in self.pods(app) if pod["spec"].get("nodeName"))

    def budget(self, name, app, unavailable):
        spec = {"maxUnavailable": unavailable, "selector": {"matchLabels": {"app": app}}}
        self.add(
            {
                "apiVersion": "policy/v1",
                "kind": "PodDisruptionBudget",
                "metadata": {"name": name},
                "spec": spec,
            }
        )
        path = f"/apis/policy/v1/namespaces/{self.namespace}/poddisruptionbudgets/{name}"
        eventually("the budget", lambda: self.cluster.request("GET", path)["status"]["currentHealthy"])

    def hold(self, name, subnet="a", **result):
        """Allocate eth1 past the operator."""
        body = {"metadata": {"name": name, "finalizers": [FINALIZER]}, "spec": self.claim_spec(subnet)}
        made = self.cluster.request("POST", self.path("claim"), body)
        allocate(self.cluster, made, self.there, driver=self.driver, pool=self.pool, **result)

    def in_use(self):
        claims = self.cluster.request("GET", self.path("claim"))["items"]
        allocations = filter(None, (claim["status"].get("allocation") for claim in claims))
        return sorted(allocation["devices"]["results"][0]["device"] for allocation in allocations)

    def cordons(self):
        rules = self.cluster.request("GET", RULES)["items"]
        ours = (rule for rule in rules if rule["spec"]["deviceSelector"].get("pool") == self.pool)
        return [{key: rule["spec"]["taint"][key] for key in CORDON} for rule in ours]

    def drain(self, *flags, caller=None):
        return command(caller or self.drainer, "drain", "device", self.eth1, "--settle=0", *flags)

    def uncordon(self, *flags, caller=None):
        return command(caller or self.drainer, "uncordon", "device", self.eth1, *flags)

    @contextmanager
    def draining(self, *flags):
        """A drain in the background that has made its cordon. Its stderr goes to its stdout."""
        argv = ["drain", "device", self.eth1, "--timeout=100s", "--kubeconfig", str(self.drainer), *flags]
        with subprocess.Popen(
            [sys.executable, "-m", "sharing_affinity", *argv],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            try:
                read_until(process, "cordoned")
                yield process
            finally:
                process.kill()


def read_until(process, text):
    seen = []
    for line in process.stdout:
        if text in line:
            return line
        seen.append(line)
    raise AssertionError(f"no line has {text!r}: {seen}")


def ended(process):
    rest = process.stdout.read()
    return process.wait(), rest


@pytest.fixture
def rack(control_plane, namespace, kubeconfig):
    made = Rack(control_plane, namespace)
    yield made
    made.close()


def test_drain_retries_until_the_budget_allows_and_replacements_avoid_the_device(rack, operator):
    rack.adopt()
    pods = rack.serve("web", 2)
    rack.budget("keep", "web", 0)
    refused = rack.drain("--timeout=3s")
    assert refused.returncode == 1
    assert "is not drained after 3s" in refused.stderr
    assert "The disruption budget keep needs 2 healthy pods" in refused.stderr
    assert "stays cordoned" in refused.stderr
    assert (rack.bound("web"), rack.cordons()) == (pods, [CORDON])

    with rack.draining("--settle=0") as drain:
        read_until(drain, "retrying")
        rack.budget("keep", "web", 2)
        code, said = ended(drain)
    assert code == 0, said
    assert all(f"pod {rack.namespace}/{pod} has left the device" in said for pod in pods)
    assert f"device {rack.eth1} drained" in said
    waiting = [pod["metadata"]["name"] for pod in rack.pods("web")]
    eventually(
        "the replacements to be told",
        lambda: all(CORDON["key"] in (rack.condition_of(pod) or {})["message"] for pod in waiting),
    )
    assert (len(waiting), rack.in_use()) == (2, [])

    assert rack.drain().stdout == f"device {rack.eth1} already cordoned\ndevice {rack.eth1} drained\n"
    assert rack.uncordon().stdout == f"device {rack.eth1} uncordoned\n"
    rack.until_bound(*waiting)
    again = rack.uncordon()
    assert (again.returncode, again.stdout) == (0, f"device {rack.eth1} already uncordoned\n")


def at_the_limit(rack, **pod):
    """Two replicas use up a lock limit of 1. Returns their names, and a new node with a clean device."""
    rack.adopt(lockLimits={"default": 1})
    old = rack.serve("web", 2, **pod)
    rack.publish(spare := rack.node("n2"), ["eth2"], extractors=None, fenced=False)
    return old, spare


@pytest.mark.parametrize("what", ["device", "node"])
def test_a_namespace_at_its_lock_limit_is_drained_within_its_budget(rack, operator, what):
    old, spare = at_the_limit(rack)
    rack.budget("keep", "web", 1)
    rack.run("waiter", "b")
    with ThreadPoolExecutor() as threads:
        if what == "device":
            drain = threads.submit(lambda: rack.drain("--timeout=100s").check_returncode())
        else:
            drain = threads.submit(rack.cluster.kubectl, "drain", rack.there, "--timeout=100s", timeout=120)
        (first,) = eventually("a replacement", lambda: {*rack.bound("web")} - {*old}, process=operator)
        assert rack.in_use().count("eth2") == 1
        assert len({*rack.bound("web")} & {*old}) == 1
        rack.set_ready(first)
        drain.result()
    eventually("both replicas to have moved", lambda: rack.in_use() == ["eth2", "eth2"])
    assert rack.node_of(first) == spare
    assert rack.allocation("waiter") is None
    if what == "device":
        rack.uncordon()


def test_pods_on_a_lost_node_are_replaced_although_their_namespace_is_at_its_lock_limit(rack, operator):
    old, spare = at_the_limit(rack, terminationGracePeriodSeconds=3)
    taints = [{"key": "node.kubernetes.io/unreachable", "effect": e} for e in ("NoSchedule", "NoExecute")]
    node = f"/api/v1/nodes/{rack.there}"
    rack.cluster.request("PATCH", node, {"spec": {"taints": taints}}, content_type=MERGE)
    ends = [
        rack.cluster.request("DELETE", rack.path("pod", pod))["metadata"]["deletionTimestamp"] for pod in old
    ]
    eventually("both replacements", lambda: len(rack.bound("web")) == 4, process=operator)
    assert [rack.node_of(pod) for pod in {*rack.bound("web")} - {*old}] == [spare, spare]
    assert rack.in_use() == ["eth1", "eth1", "eth2", "eth2"]
    allocations = (
        one["status"]["allocation"] for one in rack.cluster.request("GET", rack.path("claim"))["items"]
    )
    new = [one for one in allocations if one["devices"]["results"][0]["device"] == "eth2"]
    assert min(one["allocationTimestamp"] for one in new) >= max(ends)
    (driver,) = answer(rack.cluster, "capacity", "--driver", rack.driver)["drivers"]
    assert driver["lockLimits"] == [{"namespace": rack.namespace, "devices": 1, "limit": 1}]


def test_drain_makes_a_device_with_conflicting_holders_usable_again(rack, operator):
    for name in ("a", "b"):
        rack.hold(name, name)
        rack.pod(name)
    rack.until_bound("a", "b")
    rack.adopt()
    rack.run("waits", "c")
    eventually(
        "the refusal", lambda: "unknown affinity state" in (rack.condition_of("waits") or {})["message"]
    )
    assert rack.drain("--force").returncode == 0
    assert rack.gone("a")
    assert rack.gone("b")
    assert rack.uncordon().returncode == 0
    rack.until_bound("waits")
    assert rack.allocation("waits") == (rack.pool, "eth1")


def test_dry_run_of_drain_changes_nothing(rack):
    (pod,) = rack.serve("web")
    rack.budget("keep", "web", 1)
    before = rack.get_pod(pod)
    for flag, note in (("--dry-run", "server dry run"), ("--dry-run=client", "dry run")):
        done = command(rack.drainer, "drain", flag, "device", rack.eth1)
        steps = (
            f"device {rack.eth1} cordoned",
            f"evicting pod {rack.namespace}/{pod}",
            f"device {rack.eth1} drained",
        )
        down = f"pod {rack.namespace}/{pod} will be down: the operator does not allocate its devices"
        assert (done.returncode, done.stdout.splitlines()) == (0, [down, *(f"{s} ({note})" for s in steps)])
    rack.budget("second", "web", 1)
    refused = rack.drain("--dry-run")
    assert (refused.returncode, "more than one PodDisruptionBudget" in refused.stderr) == (1, True)
    assert (rack.get_pod(pod), rack.cordons()) == (before, [])

    # Like kubectl, a real drain does not repeat this eviction, and still evicts the other pods.
    (other,) = rack.serve("other")
    refused = rack.drain()
    assert (refused.returncode, "more than one PodDisruptionBudget" in refused.stderr) == (1, True)
    assert (rack.gone(pod), rack.gone(other)) == (False, True)
    assert rack.uncordon("--dry-run").stdout == f"device {rack.eth1} uncordoned (server dry run)\n"
    assert rack.cordons() == [CORDON]


def test_drain_needs_flags_for_bare_pods_and_empty_dirs_and_evicts_daemon_set_pods(rack):
    rack.run("bare")
    rack.until_bound("bare")
    rack.serve("cache", volumes=[{"name": "scratch", "emptyDir": {}}])
    here = {"kubernetes.io/hostname": rack.there}
    (daemon,) = rack.serve("daemon", kind="DaemonSet", nodeSelector=here)
    rack.offer("eth1", "eth2")
    refused = rack.drain()
    assert refused.returncode == 1
    assert "bare has no controller" in refused.stderr
    assert "add --delete-emptydir-data" in refused.stderr
    assert (rack.in_use(), rack.gone(daemon)) == (["eth1"] * 3, False)
    assert (rack.cordons(), refused.stdout, "cordoned" in refused.stderr) == ([], "", False)
    done = rack.drain("--force", "--delete-emptydir-data")
    assert done.returncode == 0, done.stderr
    assert f"{daemon} needs another device on its node" in done.stderr
    eventually("the replacements", lambda: rack.in_use() == ["eth2", "eth2"])


def test_drain_needs_no_flag_for_an_empty_dir_in_memory(rack):
    (pod,) = rack.serve("model", volumes=[{"name": "shm", "emptyDir": {"medium": "Memory"}}])
    done = rack.drain()
    assert (done.returncode, rack.gone(pod), rack.cordons()) == (0, True, [CORDON]), done.stderr


def test_drain_warns_when_its_evictions_can_fail_a_job(rack):
    for name, limit in (("frail", 1), ("tough", 2)):
        spec = {"parallelism": 2, "backoffLimit": limit}
        rack.add(apps.template(name, rack.claim_spec()), apps.workload("Job", name, name, **spec))
    eventually("the pods", lambda: len(rack.bound("frail") + rack.bound("tough")) == 4)
    done = rack.drain("--dry-run")
    risk = f"evicting 2 pod(s) can fail Job {rack.namespace}/frail: its backoffLimit allows 1 more"
    assert (done.returncode, risk in done.stderr, "Job" in done.stderr.replace(risk, "")) == (0, True, False)

    rules = rack.cluster.request("GET", f"{RBAC}/clusterroles/sharing-affinity-drain")["rules"]
    blind = rack.caller("blind", rules=[rule for rule in rules if rule.get("resources") != ["jobs"]])
    done = rack.drain("--dry-run", caller=blind)
    assert (done.returncode, done.stderr.count("it cannot be read")) == (0, 2)
    rack.cluster.kubectl("delete", "-n", rack.namespace, "jobs", "--all", "--wait=false")


def test_drain_needs_no_force_for_a_pod_whose_claim_comes_from_a_webhook(rack, operator, tmp_path):
    def inject(pod):
        body = {"metadata": {"generateName": "own-"}, "spec": rack.claim_spec()}
        name = rack.cluster.request("POST", rack.path("claim"), body)["metadata"]["name"]
        return [
            {
                "op": "add",
                "path": "/spec/resourceClaims",
                "value": [{"name": name, "resourceClaimName": name}],
            }
        ]

    rack.adopt()
    with x.patching_pods(rack, tmp_path, inject):
        rack.serve("web", resourceClaims=[])
        rack.offer("eth1", "eth2")
        done = rack.drain()
        assert done.returncode == 0, done.stderr
        eventually("the replacement", lambda: rack.in_use() == ["eth2"])


@pytest.mark.parametrize("way", ["by name", "tolerates the cordon"])
def test_drain_does_not_evict_a_replacement_that_returns_to_the_cordoned_device(rack, way):
    claim, pod = rack.claim_spec(), {"terminationGracePeriodSeconds": 30}
    if way == "by name":
        rack.claim("shared")
        pod["resourceClaims"] = [{"name": "nic", "resourceClaimName": "shared"}]
    else:
        claim["devices"]["requests"][0]["exactly"]["tolerations"] = [
            {"key": CORDON["key"], "operator": "Exists"}
        ]
    (first,) = rack.serve("web", claim=claim, **pod)
    refused = rack.drain()
    assert (refused.returncode, way in refused.stderr, rack.bound("web")) == (1, True, [first])

    with rack.draining("--force", "--settle=0") as drain:
        eventually("the replacement", lambda: len(rack.bound("web")) == 2)
        assert rack.get_pod(first)["metadata"]["deletionGracePeriodSeconds"] == 30
        (second,) = set(rack.bound("web")) - {first}
        rack.delete_pod(first)
        code, said = ended(drain)
    assert code == 1
    assert f"{second} came to the device after the cordon" in said
    assert "deletionTimestamp" not in rack.get_pod(second)["metadata"]


def test_drain_evicts_an_unbound_pod_that_is_allocated_just_after_the_cordon(rack):
    rack.claim("late")
    rack.pod("late", schedulerName="slow")
    with rack.draining("--force", "--settle=5s") as drain:
        path, finalizers = rack.path("claim", "late"), {"metadata": {"finalizers": [FINALIZER]}}
        claim = rack.cluster.request("PATCH", path, finalizers, content_type=MERGE)
        allocate(rack.cluster, claim, rack.there, driver=rack.driver, pool=rack.pool)
        consumer = {"resource": "pods", "name": "late", "uid": rack.get_pod("late")["metadata"]["uid"]}
        reserved = {"status": {"reservedFor": [consumer]}}
        rack.cluster.request("PATCH", f"{path}/status", reserved, content_type=MERGE)
        code, said = ended(drain)
    assert (code, rack.gone("late"), rack.in_use()) == (0, True, []), said


def test_drain_fails_when_an_allocator_ignores_the_cordon(rack):
    (slow,) = rack.serve("slow", terminationGracePeriodSeconds=30)
    (quick,) = rack.serve("quick")
    with rack.draining("--force", "--settle=0") as drain:
        read_until(drain, f"{quick} has left the device")
        rack.hold("late")
        rack.pod("late")
        rack.until_bound("late")
        rack.delete_pod(slow)
        code, said = ended(drain)
    assert (code, rack.gone("late")) == (1, False)
    assert "late got the device in spite of the cordon" in said


def test_drain_ignores_admin_access_and_names_an_unused_claim(rack):
    label = "resource.kubernetes.io/admin-access=true"
    rack.cluster.kubectl("label", "namespace", rack.namespace, label)
    monitor = rack.claim_spec()
    monitor["devices"]["requests"][0]["exactly"]["adminAccess"] = True
    rack.add_claim("monitor", monitor)
    rack.pod("monitor")
    rack.until_bound("monitor")
    rack.hold("unused")
    refused = rack.drain()
    assert refused.returncode == 1
    assert f"claim {rack.namespace}/unused is reserved for no pod" in refused.stderr
    rack.delete_claim("unused")
    assert (rack.drain().returncode, rack.gone("monitor")) == (0, False)


def test_the_cordon_stays_after_ctrl_c_and_uncordon_ends_a_drain(rack):
    (pod,) = rack.serve("web")
    with rack.draining("--grace-period=77") as drain:
        grace = eventually(
            "the eviction", lambda: rack.get_pod(pod)["metadata"]["deletionGracePeriodSeconds"]
        )
        drain.send_signal(signal.SIGINT)
        code, said = ended(drain)
    assert (code, grace, rack.cordons()) == (130, 77, [CORDON])
    assert f"stays cordoned until you run `sharing-affinity uncordon device {rack.eth1}`" in said

    listed = json.loads(command(rack.cluster.kubeconfig, "cleanup", "-o", "json").stdout)
    assert {"driver": rack.driver, "pool": rack.pool, "device": "eth1"} in listed["cordonedDevices"]

    with rack.draining() as drain:
        assert rack.uncordon().returncode == 0
        code, said = ended(drain)
    assert (code, "was uncordoned during the drain" in said, "stays cordoned" in said) == (1, True, False)


def test_drain_names_missing_rights_before_it_changes_anything(rack):
    (pod,) = rack.serve("web")
    admin = rack.caller("admin", role="sharing-affinity-admin")
    refused = rack.drain(caller=admin)
    assert (refused.returncode, refused.stdout) == (3, "")
    assert "create devicetaintrules.resource.k8s.io" in refused.stderr
    assert f"create pods/eviction in namespace {rack.namespace}" in refused.stderr
    rules = [
        {"apiGroups": ["resource.k8s.io"], "resources": ["*"], "verbs": ["get", "list", "create"]},
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "delete"]},
    ]
    assert rack.drain(caller=rack.caller("deleter", rules=rules)).returncode == 3
    assert (rack.cordons(), rack.gone(pod)) == ([], False)


def test_drain_rejects_a_misspelt_or_ambiguous_device_name(rack):
    misspelt = command(rack.drainer, "drain", "device", f"{rack.pool}/eht1")
    assert (misspelt.returncode, f'did you mean "{rack.eth1}"?' in misspelt.stderr) == (2, True)
    other = f"other-{rack.driver}"
    rack.offer("eth1", driver=other)
    ambiguous = rack.drain()
    assert (ambiguous.returncode, "choose one with --driver" in ambiguous.stderr) == (2, True)
    assert rack.cordons() == []
    (pod,) = rack.serve("web")
    assert (rack.drain("--driver", other).returncode, rack.gone(pod)) == (0, False)
    # A cordon can be removed after its device has gone.
    rack.cluster.kubectl("delete", "resourceslice", other)
    assert (rack.uncordon("--driver", other).returncode, rack.cordons()) == (0, [])


def test_nothing_changes_without_device_taint_rules(control_plane_1_36, namespace):
    site = Site(control_plane_1_36, namespace)
    try:
        node = site.node("n1")
        site.publish(node, ["eth1"], extractors=None, fenced=False)
        site.run("a")
        site.until_bound("a")
        for words in (("drain", "--force"), ("uncordon",)):
            done = command(site.cluster.kubeconfig, *words, "device", f"{node}/eth1")
            assert (done.returncode, done.stdout) == (3, "")
            assert "does not serve DeviceTaintRules" in done.stderr
        assert not site.gone("a")
    finally:
        site.close()


def test_node_is_drained_on_1_36_without_device_taint_rules(control_plane_1_36, namespace):
    site = Site(control_plane_1_36, namespace)
    try:
        with running(install(site.cluster), *FLAGS):
            site.publish(node := site.node("n1"), ["eth1"])
            site.run("a")
            site.until_bound("a")
            done = command(site.caller("d", role="sharing-affinity-drain"), "drain", "node", node, "--force")
        assert (done.returncode, site.gone("a")) == (0, True), done.stderr
        assert site.cluster.request("GET", f"/api/v1/nodes/{node}")["spec"]["unschedulable"]
    finally:
        site.close()


@pytest.mark.parametrize("source", ["driver", "administrator"])
def test_reports_name_a_tainted_device_with_its_taint_and_its_pods(rack, operator, source):
    rack.adopt()
    (pod,) = rack.serve("web")
    taint = {"key": "example.com/lost", "effect": "NoSchedule"}
    if source == "driver":
        patch = json.dumps([{"op": "add", "path": "/spec/devices/0/taints", "value": [taint]}])
        rack.cluster.kubectl("patch", "resourceslice", rack.driver, "--type=json", "-p", patch)
    else:
        spec = {"deviceSelector": {"driver": rack.driver}, "taint": taint}
        rack.cluster.request("POST", RULES, {"metadata": {"name": rack.namespace}, "spec": spec})
    try:
        rack.run("waits", "b")
        said = f"{rack.eth1}: has the taint example.com/lost:NoSchedule; in use by pod {rack.namespace}/{pod}"
        for question in ("locks", "capacity", f"explain pod {pod}", "explain pod waits"):
            done = command(rack.cluster.kubeconfig, *question.split(), "-n", rack.namespace)
            assert said in done.stdout, (question, done.stdout, done.stderr)
        assert said in doctor(rack.cluster.kubeconfig, "--driver", rack.driver)["unknown"]["taints"]
    finally:
        rack.cluster.kubectl("delete", "devicetaintrule", rack.namespace, "--ignore-not-found")


def test_locks_leaves_out_a_device_that_no_class_offers(rack, operator):
    rack.adopt()
    admin = {"name": "admin", "attributes": {"admin": {"bool": True}}}
    selector = {"cel": {"expression": f"!('admin' in device.attributes['{rack.driver}'])"}}
    for name, path, value in (
        (f"resourceslice/{rack.driver}", "devices", admin),
        (f"deviceclass/{rack.device_class}", "selectors", selector),
    ):
        patch = json.dumps([{"op": "add", "path": f"/spec/{path}/-", "value": value}])
        rack.cluster.kubectl("patch", name, "--type=json", "-p", patch)
    shown = command(rack.cluster.kubeconfig, "locks", "--driver", rack.driver).stdout
    assert ("NotOffered" in shown, "1 device: 1 clean" in shown) == (True, True), shown


def test_cordon_taints_the_device_and_keeps_its_claims(rack):
    def cordon(*flags, caller=rack.drainer):
        run = command(caller, "cordon", "device", rack.eth1, *flags)
        return run.returncode, run.stdout.removeprefix(f"device {rack.eth1} ").strip()

    rack.hold("stays")
    assert cordon(caller=rack.caller("viewer", role="sharing-affinity-view")) == (3, "")
    assert cordon("--dry-run") == (0, "cordoned (server dry run)")
    assert cordon("--dry-run=client") == (0, "cordoned (dry run)")
    assert rack.cordons() == []
    assert cordon() == (0, "cordoned")
    assert cordon() == (0, "already cordoned")
    assert (rack.cordons(), rack.in_use()) == ([CORDON], ["eth1"])
    assert rack.eth1 in doctor(rack.cluster.kubeconfig, "--driver", rack.driver)["unknown"]["cordons"]
    assert rack.uncordon().returncode == 0
    assert rack.cordons() == []
