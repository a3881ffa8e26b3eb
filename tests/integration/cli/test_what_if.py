"""``simulate --cluster`` predicts what `kubectl apply`, the real controllers and the operator then do."""

import json
import os
import time
from collections import Counter
from contextlib import suppress

import pytest
import yaml
from harness.builders.apps import autoscaler, template, workload
from harness.control_plane.faults import FaultProxy
from harness.control_plane.operator import RBAC, SUBNET, Site, command, eventually, install, running

from e2e import local
from e2e.api import STRATEGIC_PATCH
from e2e.controlplane import FEW_CONTROLLERS
from e2e.errors import ApiError
from e2e.names import fresh_namespace
from sharing_affinity.api import parse_pod
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.api_server import applying
from sharing_affinity.simulator.files.documents import read

pytestmark = pytest.mark.integration

CONTROLLERS = ("deployment", "replicaset", "statefulset", "daemonset", "job", "horizontal-pod-autoscaler")
RUNNING = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


@pytest.fixture(scope="module")
def cluster():
    controllers = (*FEW_CONTROLLERS, *(f"{name}-controller" for name in CONTROLLERS))
    started = local.up(local.Options(name=f"pytest-what-{os.getpid()}", nodes=0, controllers=controllers))
    try:
        with running(install(started), "--fence-settle", "0"):
            yield started
    finally:
        started.down()


class Stage(Site):
    def __init__(self, cluster, namespace, folder):
        cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        local.wait_usable(cluster, namespace)
        super().__init__(cluster, namespace)
        self.file, self.folder = folder / "new.yaml", folder
        self.admin = self.caller("admin", role="cluster-admin")

    def limited(self, role):
        """A caller with one of our roles, who may also list nodes."""
        rules = self.cluster.request("GET", f"{RBAC}/clusterroles/sharing-affinity-{role}")["rules"]
        nodes = {"apiGroups": [""], "resources": ["nodes"], "verbs": ["list"]}
        return self.caller(f"only-{role}", rules=[*rules, nodes])

    def templates(self, *subnets):
        return [template(subnet, self.claim_spec(subnet)) for subnet in subnets]

    def pods(self):
        return self.cluster.request("GET", self.path("pod"))["items"]

    def predict(self, *manifests, caller=None):
        """Run the command through a proxy that sees every request. The namespace is that of the context."""
        self.file.write_text(yaml.safe_dump_all(manifests))
        with FaultProxy(self.cluster.kubeconfig) as proxy:
            config = proxy.kubeconfig(caller or self.admin, self.folder / "proxied")
            content = yaml.safe_load(config.read_text())
            content["contexts"][0]["context"]["namespace"] = self.namespace
            config.write_text(yaml.safe_dump(content))
            done = command(config, "simulate", "--cluster", "-o", "json", "-f", str(self.file))
        assert done.returncode == 0, done.stderr
        assert {method for _, method, _, _ in proxy.log} == {"GET"}
        return json.loads(done.stdout), done.stderr

    def predict_and_apply(self, *manifests):
        """Predict, apply, and wait until the cluster stays as predicted.

        Returns the new and pending pods by workload and whether they have a node, the locks, and warnings.
        """
        settled = {pod["metadata"]["uid"] for pod in self.pods() if pod["spec"].get("nodeName")}
        content, warnings = self.predict(*manifests)
        ours = [pod for pod in content["pods"] if pod["namespace"] == self.namespace]
        pods = Counter((pod["name"].partition("-")[0], bool(pod["node"])) for pod in ours)
        locks = sorted(
            d["lock"]["subnet"] for d in content["devices"] if d["lock"] and d["driver"] == self.driver
        )
        self.cluster.kubectl(
            "apply", "-n", self.namespace, "-f", str(self.file), check="cannot be changed" not in warnings
        )
        since = time.monotonic()

        def stays():
            nonlocal since
            self.found = self.new_pods(settled), self.held_subnets()
            if self.found != (pods, locks):
                since = time.monotonic()
            return time.monotonic() - since > 1.5

        with suppress(AssertionError):
            eventually("the prediction", stays)
        assert self.found == (pods, locks)
        return dict(pods), locks, warnings

    def new_pods(self, settled):
        """Count the pods that are not among these. Start those that have a node, as their kubelet would."""
        found = Counter()
        for pod in self.pods():
            name, bound = pod["metadata"]["name"], bool(pod["spec"].get("nodeName"))
            if bound and pod["status"]["phase"] == "Pending":
                with suppress(ApiError):
                    path = self.path("pod", name, "status")
                    self.cluster.request("PATCH", path, RUNNING, content_type=STRATEGIC_PATCH)
            if pod["metadata"]["uid"] not in settled:
                found[name.partition("-")[0], bound] += 1
        return found

    def held_subnets(self):
        held = {}
        for claim in self.cluster.request("GET", self.path("claim"))["items"]:
            if devices := claim["status"].get("allocation", {}).get("devices"):
                result = devices["results"][0]
                held[result["pool"], result["device"]] = devices["config"][0]["opaque"]["parameters"][
                    "subnet"
                ]
        return sorted(held.values())


@pytest.fixture
def stage(cluster, tmp_path):
    made = Stage(cluster, fresh_namespace("what"), tmp_path)
    yield made
    cluster.kubectl("delete", "-n", made.namespace, "hpa,deploy,rs,sts,ds,job", "--all", "--wait=false")
    made.close()


def test_simulate_predicts_pod_affinity_chains_that_include_a_pod_without_claims(stage):
    def beside(app):
        term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}}
        return {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}

    stage.publish(node := stage.node("a"), ["eth1"])
    plain = {"resourceClaims": [], "nodeSelector": {"kubernetes.io/hostname": node}}
    pods, locks, warnings = stage.predict_and_apply(
        *stage.templates("blue"),
        workload("Deployment", "api", "blue", beside("cache"), replicas=2),
        workload("Deployment", "cache", "blue", beside("store")),
        workload("Deployment", "store", "", plain),
    )
    assert (pods, locks) == ({("api", True): 2, ("cache", True): 1, ("store", True): 1}, ["blue"])
    assert "affinity" not in warnings


def test_fail_on_pending_counts_only_the_pods_from_the_files(stage):
    def check(*manifests):
        stage.file.write_text(yaml.safe_dump_all(manifests))
        flags = ("--cluster", "--fail-on-pending", "-n", stage.namespace, "-f", stage.file)
        return command(stage.admin, "simulate", *flags).returncode

    stage.publish(stage.node("a"), ["eth1"])
    web, db = workload("Deployment", "web", "blue"), workload("Deployment", "db", "red")
    stage.predict_and_apply(*stage.templates("blue", "red"), web)
    assert (check(web), check(db)) == (0, 1)
    assert stage.predict_and_apply(db)[0] == {("db", False): 1}
    assert (check(web), check(db)) == (0, 1)


def test_simulate_predicts_a_new_driver_with_all_kinds_of_workloads(stage):
    taint = {"key": "special", "effect": "NoSchedule"}
    for name, options in {"a": {}, "b": {"unschedulable": True}, "c": {"taints": [taint]}}.items():
        stage.publish(stage.node(name, **options), ["eth1"], extractors=None, fenced=False)
    driver = {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinityDriver",
        "metadata": {"name": stage.driver},
        "spec": {"sharingAffinity": [SUBNET]},
    }
    urgent = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "urgent"},
        "value": 7,
    }
    manifests = [
        {**urgent, "preemptionPolicy": "Never"},
        *stage.templates("blue", "red"),
        workload("Deployment", "web", "blue", {"priorityClassName": "urgent"}, replicas=3),
        workload("ReplicaSet", "set", "blue"),
        workload("Deployment", "off", "blue", replicas=0),
        workload("StatefulSet", "db", "blue", replicas=2, ordinals={"start": 5}),
        workload("DaemonSet", "agent", "blue"),
        workload("Job", "batch", "blue", parallelism=4, completions=2, completionMode="Indexed"),
        workload("Job", "later", "blue", suspend=True),
    ]
    assert stage.predict(*manifests)[0]["devices"] == []
    predicted = stage.predict(driver, *manifests)
    # kube-scheduler would take devices until it sees the fence, so the driver is adopted first.
    stage.declare(SUBNET)
    rule = f"sharing-affinity-{stage.driver}"
    eventually("the fence", lambda: rule in stage.cluster.kubectl("get", "devicetaintrules"))
    assert stage.predict(driver, *manifests) == predicted

    pods, locks, warnings = stage.predict_and_apply(driver, *manifests)

    counts = {"web": 3, "set": 1, "db": 2, "agent": 2, "batch": 2}
    assert (pods, locks) == ({(name, True): n for name, n in counts.items()}, ["blue", "blue"])
    (warning,) = warnings.splitlines()
    assert f"Job {stage.namespace}/later: spec.suspend: " in warning
    nodes = stage.folder / "nodes.yaml"
    nodes.write_text(stage.cluster.kubectl("get", "nodes", "-o", "yaml"))
    made = offline.build(read([str(stage.file), str(nodes)]), Options()).every_pod.values()
    assert sorted(map(likeness, made)) == sorted(likeness(parse_pod(pod)) for pod in stage.pods())

    assert stage.predict_and_apply(driver, *manifests) == ({}, locks, warnings)
    assert stage.predict_and_apply(workload("Job", "other", "red"))[0] == {("other", False): 1}

    dump = stage.folder / "dump.yaml"
    kinds = (
        "nodes,deploy,rs,sts,ds,job,pods,resourceclaims,resourceclaimtemplates,resourceslices,deviceclasses"
    )
    dump.write_text(stage.cluster.kubectl("get", "-n", stage.namespace, "-o", "yaml", kinds))
    assert len(offline.build(read([str(dump)]), Options()).every_pod) == len(stage.pods())


def likeness(pod):
    """What a controller gives a pod, without hashes and UIDs."""
    labels = {key: "" if "hash" in key or "uid" in key else value for key, value in pod.labels.items()}
    labels.pop("pod-template-generation", None)
    tolerations = sorted(t.key for t in pod.tolerations if t.effect == "NoSchedule")
    node = pod.node_affinity.single_node() if pod.node_affinity else ""
    return sorted(labels.items()), pod.owner.partition("/")[0], pod.priority, pod.preempts, tolerations, node


@pytest.mark.parametrize(
    ("kind", "strategy", "devices", "pods", "locks"),
    [
        ("Deployment", {}, 1, {("web", False): 1}, ["blue"]),
        ("Deployment", {}, 2, {("web", True): 3}, ["red"]),
        ("Deployment", {"strategy": {"type": "Recreate"}}, 1, {("web", True): 3}, ["red"]),
        ("StatefulSet", {}, 1, {("web", False): 1}, ["blue"]),
        ("StatefulSet", {}, 2, {("web", True): 3}, ["red"]),
    ],
)
def test_simulate_predicts_a_rollout_to_another_subnet(stage, kind, strategy, devices, pods, locks):
    stage.publish(stage.node("a"), [f"eth{n}" for n in range(devices)])
    stage.predict_and_apply(
        *stage.templates("blue", "red"), workload(kind, "web", "blue", replicas=3, **strategy)
    )

    found = stage.predict_and_apply(workload(kind, "web", "red", replicas=3, **strategy))

    assert found[:2] == (pods, locks)
    assert ("the rollout stops" in found[2]) == (locks == ["blue"])


def test_simulate_predicts_which_stored_fields_kubectl_apply_keeps(stage):
    stage.publish(stage.node("a"), ["eth1"])
    claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": {"name": "one"}}
    claim["spec"] = stage.claim_spec("blue")
    shared = {"resourceClaims": [{"name": "nic", "resourceClaimName": "one"}]}
    picky = workload(
        "Deployment", "picky", "blue", {"nodeSelector": {"no": "where"}}, strategy={"type": "Recreate"}
    )
    stage.predict_and_apply(claim, *stage.templates("blue"), workload("Deployment", "web", "", shared), picky)
    stage.cluster.kubectl("scale", "-n", stage.namespace, "deploy/web", "--replicas=2")
    eventually("the replica", lambda: stage.new_pods(set())["web", True] == 2)
    del picky["spec"]["template"]["spec"]["nodeSelector"]

    # The allocation and the replicas stay. The field that the manifest no longer has goes.
    assert stage.predict_and_apply(claim, workload("Deployment", "web", "", shared), picky) == (
        {("picky", True): 1},
        ["blue"],
        "",
    )

    changed = template("blue", stage.claim_spec("red"))
    pods, locks, warnings = stage.predict_and_apply(changed, workload("Job", "job", "blue"))
    assert (pods, locks) == ({("job", True): 1}, ["blue"])
    assert f"ResourceClaimTemplate {stage.namespace}/blue: spec: cannot be changed" in warnings

    none = [
        workload("Deployment", "web", "", shared, replicas=0),
        {**picky, "spec": {**picky["spec"], "replicas": 0}},
    ]
    assert stage.predict_and_apply(*none, workload("Job", "job", "blue", suspend=True))[:2] == ({}, [])


def test_simulate_names_the_kinds_that_the_caller_may_not_list(stage):
    stage.publish(stage.node("a"), ["eth1"])
    caller = stage.limited("view")

    content, warnings = stage.predict(*stage.templates("blue"), workload("Job", "job", "blue"), caller=caller)

    assert [pod["node"] for pod in content["pods"] if pod["namespace"] == stage.namespace] == [
        f"a-{stage.tag}"
    ]
    assert "cannot list jobs.batch" in warnings

    def refusal(who):
        done = command(who, "simulate", "--cluster", "-f", stage.file)
        assert (done.returncode, done.stdout) == (3, "")
        return done.stderr

    assert "cannot list nodes" in refusal(stage.caller("viewer", role="sharing-affinity-view"))
    volumes = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    stage.file.write_text(
        yaml.safe_dump_all([*stage.templates("blue"), workload("Job", "job", "blue", volumes)])
    )
    assert "cannot list persistentvolumes" in refusal(caller)


def test_simulate_table_shows_only_the_new_pods_and_uses_the_namespace_flag(stage):
    stage.publish(stage.node("a"))
    stage.predict_and_apply(*stage.templates("blue", "red"), workload("Job", "old", "blue"))
    stage.file.write_text(yaml.safe_dump(workload("Job", "new", "red")))

    done = command(
        stage.cluster.kubeconfig, "-n", stage.namespace, "simulate", "--cluster", "-f", str(stage.file)
    )

    assert f"{stage.namespace}/new-" in done.stdout
    assert "subnet=red" in done.stdout
    assert "old-" not in done.stdout
    assert "subnet=blue" not in done.stdout


def runtime_class(stage, **fields):
    head = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": stage.namespace}}
    return {**head, "handler": "kata", **fields}


def test_simulate_applies_a_runtime_class_of_the_cluster(stage):
    sandbox, taint = {"sandbox": stage.tag}, {"key": "sandbox", "effect": "NoSchedule"}
    stage.publish(stage.node("a"), ["eth1"])
    stage.publish(chosen := stage.node("b", labels=sandbox, taints=[taint]), ["eth1"])
    cpu = stage.cluster.request("GET", f"/api/v1/nodes/{chosen}")["status"]["allocatable"]["cpu"]
    scheduling = {"nodeSelector": sandbox, "tolerations": [{"key": "sandbox", "operator": "Exists"}]}
    kata = runtime_class(stage, scheduling=scheduling, overhead={"podFixed": {"cpu": f"{int(cpu) * 400}m"}})
    stage.predict_and_apply(kata, *stage.templates("blue"))
    use = {"runtimeClassName": stage.namespace}

    pods, _, warnings = stage.predict_and_apply(
        workload("Deployment", "web", "blue", use, replicas=3),
        workload("DaemonSet", "agent", "blue", use),
        workload("Job", "conflict", "blue", {**use, "nodeSelector": {"sandbox": "no"}}),
        workload("Job", "overhead", "blue", {**use, "overhead": {"cpu": "1m"}}),
        workload("Job", "unknown", "blue", {"runtimeClassName": "unknown"}),
        workload("Job", "priority", "blue", {"priorityClassName": "unknown"}),
    )

    assert pods == {("web", True): 2, ("web", False): 1, ("agent", False): 1}
    assert {pod["spec"].get("nodeName") for pod in stage.pods()} == {chosen, None}
    assert warnings.count("the API server refuses the pod") == 4
    for role, listed in (("view", False), ("admin", True)):
        caller = stage.limited(role)
        _, warnings = stage.predict(workload("Job", "job", "blue", use), caller=caller)
        assert ("cannot list runtimeclasses.node.k8s.io" not in warnings) == listed
        assert (f"RuntimeClass {stage.namespace} is not known" not in warnings) == listed


@pytest.mark.parametrize(
    ("kind", "spec", "left"),
    [
        ("Deployment", {"replicas": 4}, 3),
        ("Deployment", {"replicas": 2, "strategy": {"type": "Recreate"}}, 0),
        ("StatefulSet", {"replicas": 2}, 1),
    ],
)
def test_simulate_predicts_a_rollout_whose_new_pods_admission_refuses(stage, kind, spec, left):
    stage.publish(stage.node("a"), ["eth1"])
    stage.predict_and_apply(*stage.templates("blue"), workload(kind, "web", "blue", **spec))
    changed = workload(kind, "web", "blue", {"runtimeClassName": "unknown"}, **spec)

    content, _ = stage.predict(changed)

    assert sum(claim["namespace"] == stage.namespace for claim in content["claims"]) == left
    assert stage.predict_and_apply(changed)[0] == {}
    eventually("the old pods", lambda: len(stage.pods()) == left)


def test_simulate_applies_the_replica_bounds_of_horizontal_pod_autoscalers(stage):
    stage.publish(stage.node("a"), ["eth1"])
    bounds = {"web": "Deployment", "db": "StatefulSet", "set": "ReplicaSet"}
    manifests = [
        *(workload(kind, name, "blue") for name, kind in bounds.items()),
        workload("Deployment", "off", "blue", replicas=0),
        workload("Deployment", "late", "blue"),
        workload("StatefulSet", "many", "blue", replicas=3),
        *(autoscaler(kind, name, 2, 3) for name, kind in {**bounds, "off": "Deployment"}.items()),
    ]
    pods, _, warnings = stage.predict_and_apply(*stage.templates("blue"), *manifests)
    counts = {"web": 2, "db": 2, "set": 2, "late": 1, "many": 3}
    assert (pods, warnings) == ({(name, True): count for name, count in counts.items()}, "")

    # The targets are only in the cluster.
    scaling = [autoscaler("Deployment", "late", 3, 4), autoscaler("StatefulSet", "many", 1, 1)]
    content, _ = stage.predict(*scaling)
    assert sum(c["namespace"] == stage.namespace and "many-" in c["name"] for c in content["claims"]) == 1
    assert stage.predict_and_apply(*scaling) == ({("late", True): 2}, ["blue"], "")
    eventually("one pod", lambda: sum("many-" in pod["metadata"]["name"] for pod in stage.pods()) == 1)

    # The autoscaler is only in the cluster.
    assert stage.predict_and_apply(workload("Deployment", "off", "blue", replicas=1)) == (
        {("off", True): 2},
        ["blue"],
        "",
    )
    for role, listed in (("view", False), ("admin", True)):
        caller = stage.limited(role)
        _, warnings = stage.predict(workload("Deployment", "off", "blue"), caller=caller)
        assert ("cannot list horizontalpodautoscalers.autoscaling" not in warnings) == listed


@pytest.mark.parametrize("verb", [("apply", "--server-side"), ("create",)], ids=["Helm 4", "Helm 3"])
def test_helm_removes_the_fields_that_a_manifest_no_longer_has(stage, verb):
    def send(manifest, *words):
        stage.file.write_text(yaml.safe_dump(manifest))
        stage.cluster.kubectl(*words, "--field-manager=helm", "-n", stage.namespace, "-f", str(stage.file))
        return stage.cluster.request("GET", f"/apis/apps/v1/namespaces/{stage.namespace}/deployments/web")

    stage.publish(stage.node("a"), ["eth1"])
    before = workload("Deployment", "web", "blue", {"nodeSelector": {"disk": "none"}})
    before["spec"]["template"]["metadata"]["labels"]["tier"] = "online"
    before["spec"]["template"]["spec"]["containers"][0]["ports"] = [{"containerPort": 80}]
    stored, after = send(before, *verb), workload("Deployment", "web", "blue")
    assert applying.applied(stored, before)["spec"]["template"] == stored["spec"]["template"]
    content, _ = stage.predict(*stage.templates("blue"), after)
    assert [bool(pod["node"]) for pod in content["pods"] if pod["namespace"] == stage.namespace] == [True]
    real = send(after, *(verb if "apply" in verb else ("replace",)))
    assert applying.applied(stored, after)["spec"]["template"] == real["spec"]["template"]
