"""The namespace of the placeholders takes the operator's pause pods, and nothing else."""

import pytest
from harness.builders.placeholders import GROUPS, PODS, allow, node_group, pods_of, refusal
from harness.control_plane.operator import ACCOUNT, MERGE, SYSTEM

from e2e.api import STRATEGIC_PATCH
from sharing_affinity.api.parsing.selectors import NodeSelector, Requirement, Term
from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.sharing.placeholders import BLOCK, GROUP_LABEL, IMAGE, NAMESPACE, Placeholders, Wish

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
TERM = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {}}
RESTRICTED = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
SIDECAR = {"name": "proxy", "image": IMAGE, "securityContext": RESTRICTED}


@pytest.fixture(
    scope="module",
    params=["control_plane", pytest.param("control_plane_1_36", marks=pytest.mark.long)],
    ids=["newest", "1.36"],
)
def cluster(request):
    allow(cluster := request.getfixturevalue(request.param))
    return cluster


@pytest.fixture(scope="module")
def group(cluster):
    tolerations = [{"key": "example.com/nics", "value": "yes", "effect": "NoSchedule"}]
    yield cluster.request("POST", GROUPS, node_group("policy", tolerations=tolerations))
    cluster.request("DELETE", f"{PODS}?labelSelector={GROUP_LABEL}=policy")
    cluster.request("DELETE", f"{GROUPS}/policy")


def spec(**fields):
    return lambda pod: pod["spec"].update(fields)


def container(**fields):
    return lambda pod: pod["spec"]["containers"][0].update(fields)


def metadata(**fields):
    return lambda pod: pod["metadata"].update(fields)


def changed(group, change):
    pod, _ = pods_of(group)
    change(pod)
    return pod


@pytest.mark.parametrize("autoscaler", ["Karpenter", "ClusterAutoscaler"])
def test_policy_admits_the_placeholder_pods_of_the_operator(cluster, group, autoscaler):
    view = parse_node_group({**group, "spec": {**group["spec"], "autoscaler": autoscaler}})
    zone = NodeSelector((Term((Requirement("zone", "In", ("b",)),), ()),))
    requests = {"cpu": 900, "memory": 2**30, "example.com/gpu": 1, "hugepages-2Mi": 2**21}
    made = Placeholders()
    pods = [made.ask_pod(view, 1, wish) for wish in (Wish(None, {}), Wish(zone, requests))]
    pods.append(made.pod_on(view, "n" * 253, BLOCK))
    for pod in (*pods, made.keep_pod(view, "node-a"), made.keep_pod(view, "n" * 253)):
        assert refusal(cluster, PODS, pod) == ""


ADDITIONS = {
    "a pull secret": spec(imagePullSecrets=[{"name": "pull"}]),
    "always pull": container(imagePullPolicy="Always"),
    "default requests": container(resources={"requests": {"cpu": "1m"}, "limits": {"memory": "8Mi"}}),
    "another scheduler": spec(schedulerName="packing"),
    "DNS options": spec(dnsConfig={"options": [{"name": "ndots", "value": "1"}]}),
    "the range of a namespace": lambda pod: pod["spec"]["securityContext"].update(
        runAsUser=1000680000, fsGroup=1000680000, seLinuxOptions={"level": "s0:c26,c15"}
    ),
    "a label": lambda pod: pod["metadata"]["labels"].update(team="net"),
}


@pytest.mark.parametrize("change", ADDITIONS.values(), ids=ADDITIONS)
def test_policy_admits_placeholders_with_fields_that_platforms_commonly_add(cluster, group, change):
    assert refusal(cluster, PODS, changed(group, change)) == ""


DEVIATIONS = {
    "image": (container(image="busybox"), f"has the image {IMAGE}, not busybox"),
    "sidecar": (lambda pod: pod["spec"]["containers"].append(SIDECAR), "has one container"),
    "init container": (spec(initContainers=[SIDECAR]), "has no spec.initContainers"),
    "command": (container(command=["sh"], args=["-c"]), "has no args, command"),
    "env": (container(env=[{"name": "A", "value": "b"}]), "has no env"),
    "envFrom": (container(envFrom=[{"secretRef": {"name": "s"}}]), "has no envFrom"),
    "probe": (container(livenessProbe={"tcpSocket": {"port": 80}}), "has no livenessProbe"),
    "hook": (container(lifecycle={"postStart": {"exec": {"command": ["sh"]}}}), "has no lifecycle"),
    "port": (container(ports=[{"containerPort": 80}]), "has no ports"),
    "volume": (spec(volumes=[{"name": "v", "emptyDir": {}}]), "has no spec.volumes"),
    "claim": (spec(resourceClaims=[{"name": "c", "resourceClaimName": "c"}]), "has no spec.resourceClaims"),
    "token": (spec(automountServiceAccountToken=True), "has no spec.volumes"),
    "priority": (spec(priorityClassName="system-node-critical"), "has the PriorityClass"),
    "no priority": (spec(priorityClassName=None), "has the PriorityClass"),
    "capability": (
        container(
            securityContext={**RESTRICTED, "capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}}
        ),
        "has no privileges",
    ),
    "pod affinity": (spec(affinity={"podAffinity": {REQUIRED: [TERM]}}), "has no pod affinity"),
    "all namespaces": (
        spec(affinity={"podAntiAffinity": {REQUIRED: [{**TERM, "namespaceSelector": {}}]}}),
        "within its own namespace",
    ),
    "another namespace": (
        spec(affinity={"podAntiAffinity": {REQUIRED: [{**TERM, "namespaces": ["default"]}]}}),
        "within its own namespace",
    ),
    "a preference": (
        spec(affinity={"podAntiAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": TERM}]}}),
        "only a required anti-affinity",
    ),
    "no owner": (metadata(ownerReferences=None), "is owned by"),
    "no labels": (metadata(labels=None), "is owned by"),
    "another group": (lambda pod: pod["metadata"]["labels"].update({GROUP_LABEL: "other"}), "is owned by"),
    "host network": (spec(hostNetwork=True), "violates PodSecurity"),
}


@pytest.mark.parametrize(("change", "message"), DEVIATIONS.values(), ids=DEVIATIONS)
def test_policy_refuses_pods_that_differ_from_a_placeholder(cluster, group, change, message):
    assert message in refusal(cluster, PODS, changed(group, change))


def test_policy_refuses_a_new_image_or_an_ephemeral_container_for_a_placeholder(cluster, group):
    path = f"{PODS}/{cluster.request('POST', PODS, pods_of(group)[1])['metadata']['name']}"

    def patched(path, **change):
        return refusal(cluster, path, change, "PATCH", content_type=STRATEGIC_PATCH)

    assert "not busybox" in patched(path, spec={"containers": [{"name": "pause", "image": "busybox"}]})
    debug = {"ephemeralContainers": [SIDECAR]}
    assert "has no spec.ephemeralContainers" in patched(f"{path}/ephemeralcontainers", spec=debug)
    # As the garbage collector does after `kubectl delete --cascade=orphan`.
    assert refusal(cluster, path, {"metadata": {"ownerReferences": None}}, "PATCH", content_type=MERGE) == ""


def test_placeholder_policy_does_not_affect_other_namespaces(cluster):
    pod = {"metadata": {"name": "plain"}, "spec": {"containers": [{"name": "c", "image": "busybox"}]}}
    assert refusal(cluster, "/api/v1/namespaces/default/pods", pod) == ""


def test_operator_may_create_pods_only_in_the_placeholder_namespace(cluster):
    def may(verb, namespace):
        user = f"--as=system:serviceaccount:{SYSTEM}:{ACCOUNT}"
        return cluster.kubectl("auth", "can-i", verb, "pods", "-n", namespace, user, check=False).strip()

    # A policy limits the right to patch: see `runtime/test_take_back.py`.
    assert [may(verb, NAMESPACE) for verb in ("create", "delete", "update")] == ["yes", "yes", "no"]
    assert [may("create", namespace) for namespace in ("default", SYSTEM)] == ["no", "no"]
