"""The pods of workloads. test_what_if.py compares them with those of real controllers."""

import re

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline

TEMPLATES = [template(subnet.lower(), o.claim("x", subnet)["spec"]) for subnet in "AB"]


def cluster(*nodes):
    slices = [raw for name in nodes for raw in (o.metadata_slice(pool=name), o.device_slice(pool=name))]
    return [o.device_class(), *TEMPLATES, *map(o.node, nodes), *slices]


BASE = cluster("node-a")


@pytest.fixture
def pods(cli):
    def pods(*raws):
        content = cli.answer("simulate", "-f", cli.file(*raws))
        return {pod["name"]: pod["node"] for pod in content["pods"]}

    return pods


def shapes(names):
    return sorted(re.sub(r"-([b-z2-9]{10}|[b-z2-9]{5})\b", "-*", name) for name in names)


def stored(raw, owner=None, **status):
    """An object as in a dump."""
    metadata = {**raw["metadata"], **o.meta(raw["metadata"]["name"], "default")}
    if owner:
        metadata["ownerReferences"] = [reference(owner)]
    return {**raw, "metadata": metadata, "status": status}


def reference(owner):
    name = owner["metadata"]["name"]
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name, "controller": True}


def running(name, owner, phase="Running", node="node-a", **labels):
    """A pod of a dump, with its claim on eth1."""
    source = owner["spec"]["template"]
    metadata = {"name": name, "labels": {**source["metadata"]["labels"], **labels}}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {**source["spec"], "nodeName": node},
    }
    pod = stored(pod, owner, phase=phase, resourceClaimStatuses=[{"name": "nic", "resourceClaimName": name}])
    user = {"kind": "Pod", "name": name, "uid": pod["metadata"]["uid"], "controller": True}
    return [pod, o.allocated(o.claim(name, "A", ownerReferences=[user]), "eth1", pool=node)]


@pytest.mark.parametrize(
    ("kind", "spec", "expected"),
    [
        ("Deployment", {}, ["w-*-*"]),
        ("Deployment", {"replicas": 3}, ["w-*-*"] * 3),
        ("Deployment", {"replicas": 0}, []),
        ("ReplicaSet", {"replicas": 2}, ["w-*"] * 2),
        ("StatefulSet", {"replicas": 2}, ["w-0", "w-1"]),
        ("StatefulSet", {"replicas": 2, "ordinals": {"start": 9}}, ["w-10", "w-9"]),
        ("DaemonSet", {}, ["w-*"]),
        ("Job", {}, ["w-*"]),
        ("Job", {"completions": 5}, ["w-*"]),
        ("Job", {"parallelism": 3}, ["w-*"] * 3),
        ("Job", {"parallelism": 3, "completions": 2}, ["w-*"] * 2),
        ("Job", {"parallelism": 2, "completions": 5, "completionMode": "Indexed"}, ["w-0-*", "w-1-*"]),
    ],
)
def test_the_pods_of_a_manifest(pods, kind, spec, expected):
    found = pods(*BASE, workload(kind, "w", "a", **spec))
    assert shapes(found) == expected
    assert set(found.values()) <= {"node-a"}


@pytest.mark.parametrize(("kind", "field"), [("Job", "suspend"), ("Deployment", "paused")])
def test_a_stopped_workload_makes_no_pods_and_is_named(cli, kind, field):
    simulation = offline.load([cli.file(*BASE, workload(kind, "w", "a", **{field: True}))], Options())
    (warning,) = simulation.warnings
    assert not simulation.pods
    assert re.search(f"{kind} default/w: spec.{field}: .* makes no pods", warning)


def test_thousands_of_replicas_have_different_names_and_claims(cli):
    many = workload("Job", "w" * 60, "a", parallelism=9000)
    simulation = offline.load([cli.file(*BASE, many)], Options())
    assert len(simulation.pods) == len(simulation.claims) == 9000
    assert max(len(name) for _, name in simulation.pods) == 63


def test_explain_knows_the_pods_by_the_names_of_simulate(cli, pods):
    (name,) = pods(*BASE, workload("Deployment", "w", "a"))
    file = cli.file(workload("Job", "other", "a"), *BASE, workload("Deployment", "w", "a"))
    assert cli.answer("explain", "pod", name, "-f", file)["node"] == "node-a"


def test_the_namespace_of_the_flag_is_for_objects_without_one(cli):
    content = cli.answer("simulate", "-n", "team", "-f", cli.file(*BASE, workload("Job", "w", "a")))
    assert [(pod["namespace"], pod["node"]) for pod in content["pods"]] == [("team", "node-a")]


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
def test_replicas_spread_by_default(pods, kind):
    found = pods(*cluster("n1", "n2"), workload(kind, "w", "a", replicas=2))
    assert sorted(found.values()) == ["n1", "n2"]


def test_ordinals_get_devices_in_their_order(pods):
    found = pods(*BASE, workload("StatefulSet", "w", "a", replicas=34))
    assert sorted(name for name, node in found.items() if not node) == ["w-32", "w-33"]


def test_the_priority_class_decides_who_gets_the_last_device(pods):
    base = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice([o.device()]), *TEMPLATES]
    high = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "high"},
        "value": 9,
    }
    early = workload("StatefulSet", "early", "a")
    late = workload("StatefulSet", "late", "b", {"priorityClassName": "high"})
    assert pods(*base, high, early, late) == {"early-0": None, "late-0": "node-a"}
    default = {**high, "metadata": {"name": "default"}, "value": 10, "globalDefault": True}
    assert pods(*base, high, default, early, late) == {"early-0": "node-a", "late-0": None}


def test_replicas_on_the_host_network_need_their_ports(pods):
    spec = {
        "hostNetwork": True,
        "containers": [{"name": "c", "image": "i", "ports": [{"containerPort": 80}]}],
    }
    assert pods(*BASE, workload("StatefulSet", "w", "a", spec, replicas=2)) == {"w-0": "node-a", "w-1": None}


def test_volume_claims_of_a_stateful_set_are_made_unless_they_exist(pods):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    members = workload(
        "StatefulSet",
        "w",
        "a",
        replicas=2,
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": spec}],
    )
    on_n2 = {
        "nodeSelectorTerms": [
            {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["n2"]}]}
        ]
    }
    volume = {
        "kind": "PersistentVolume",
        "metadata": {"name": "pv"},
        "spec": {"nodeAffinity": {"required": on_n2}},
    }
    bound = {"name": "data-w-0", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = {"kind": "PersistentVolumeClaim", "metadata": bound, "spec": {**spec, "volumeName": "pv"}}
    assert pods(*cluster("n1", "n2"), members, volume, claim) == {"w-0": "n2", "w-1": "n1"}


def test_a_daemon_set_follows_selectors_and_taints(pods):
    nodes = {
        "plain": {},
        "cordoned": {"unschedulable": True},
        "tainted": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]},
        "tolerated": {"taints": [{"key": "nic", "effect": "NoExecute"}]},
        "pressed": {"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]},
    }
    raws = [raw for raw in cluster(*nodes, "other") if raw["kind"] != "Node"]
    raws += [o.node("other"), *(o.node(name, {"nic": "1"}, **spec) for name, spec in nodes.items())]
    spec = {"nodeSelector": {"nic": "1"}, "tolerations": [{"key": "nic", "operator": "Exists"}]}
    found = pods(*raws, workload("DaemonSet", "w", "a", spec))
    assert sorted(found.values()) == ["cordoned", "plain", "pressed", "tolerated"]


def dump_of_deployment(replicas):
    deployment = stored(workload("Deployment", "w", "a", replicas=replicas))
    replica_set = stored(workload("ReplicaSet", "w-abc", "a", replicas=replicas), deployment)
    return deployment, replica_set, [*running("w-abc-1", replica_set), *running("w-abc-2", replica_set)]


def test_a_dump_gets_only_its_missing_pods(pods):
    deployment, replica_set, two = dump_of_deployment(3)
    failed = running("w-abc-0", replica_set, "Failed")[0]
    for owners in ([deployment, replica_set], [deployment], [replica_set]):
        assert shapes(pods(*BASE, *owners, *two, failed)) == ["w-abc-*"]
    assert pods(*BASE, *dump_of_deployment(1)[:2], *two) == {}


def test_a_dump_of_the_other_kinds(pods):
    members = stored(workload("StatefulSet", "s", "a", replicas=3))
    daemons = stored(workload("DaemonSet", "d", "a"))
    indexed = workload("Job", "j", "a", parallelism=3, completions=6, completionMode="Indexed")
    job = stored(indexed, succeeded=3, completedIndexes="0-1,3")
    ended = stored(workload("Job", "e", "a"), conditions=[{"type": "Failed", "status": "True"}])
    there = [
        *running("s-1", members),
        *running("d-x", daemons),
        running("s-2", members, "Failed")[0],
        *running("j-2-x", job, **{"batch.kubernetes.io/job-completion-index": "2"}),
    ]
    found = pods(*cluster("node-a", "n2"), members, daemons, job, ended, *there)
    assert shapes(found) == ["d-*", "j-4-*", "j-5-*", "s-0", "s-2"]
    assert [node for name, node in found.items() if name.startswith("d-")] == ["n2"]


@pytest.mark.parametrize("with_workloads", [True, False])
def test_a_manifest_after_a_dump_is_rolled_out(cli, with_workloads):
    *owners, two = dump_of_deployment(2)
    dump = cli.file(*BASE, *(owners if with_workloads else ()), *two, name="dump.yaml")

    def after(manifest):
        content = cli.answer("simulate", "-f", dump, cli.file(manifest))
        return len(content["pods"]), len(content["claims"]), [d["lock"] for d in content["devices"]]

    assert after(workload("Deployment", "w", "a", replicas=2)) == (0, 2, [{"subnet": "A"}, None])
    assert after(workload("Deployment", "w", "a", replicas=3)) == (1, 3, [{"subnet": "A"}, None])
    assert after(workload("Deployment", "w", "a", replicas=0)) == (0, 0, [None, None])
    assert after(workload("Deployment", "w", "b", replicas=2)) == (2, 2, [None, {"subnet": "B"}])


def test_a_rollout_without_a_free_device_stops(cli):
    *owners, two = dump_of_deployment(2)
    full = [*BASE, *owners, *two, o.allocated(o.claim("other", "A"), "eth2")]
    code, out, err = cli.run("simulate", "-f", cli.file(*full, workload("Deployment", "w", "b", replicas=2)))
    assert (code, out.count("FailedAffinityAllocation")) == (0, 1)
    assert "Deployment default/w: the rollout stops because new pods stay pending; 2 old pod(s) keep" in err


@pytest.mark.parametrize(
    ("manifest", "message"),
    [
        (
            workload("Deployment", "w", "a", replicas=2_000_000_000),
            "spec.replicas: too many pods: .* 150,000",
        ),
        (workload("StatefulSet", "w", "a", replicas=2_000_000_000), "spec.replicas: too many pods"),
        (workload("Job", "w", "a", parallelism=150_001), "spec.parallelism: too many pods"),
        (workload("ReplicaSet", "w", "a", replicas=-1), "spec.replicas: is negative"),
        (workload("Deployment", "w", "a", replicas="3"), "spec.replicas: is a string, not a whole number"),
        (workload("Deployment", "w", "a", template=None), "spec.template.spec: is missing"),
        (
            workload("Job", "w", "a", {"nodeSelector": {"a": 1}}),
            "spec.template.spec.nodeSelector.a: is a number",
        ),
        (workload("Job", "w", "a", completionMode="Indexed"), "spec.completions: is missing"),
        (
            workload("StatefulSet", "w", "a", volumeClaimTemplates=[{}]),
            r"Templates\[0\].metadata.name: is missing",
        ),
        (
            workload("Deployment", "w", "a", strategy={"rollingUpdate": {"maxSurge": "x"}}),
            "maxSurge: must be a",
        ),
    ],
)
def test_mistakes_have_file_line_and_field(cli, manifest, message):
    code, out, err = cli.run("simulate", "-f", cli.file(manifest))
    assert (code, out) == (2, "")
    assert re.fullmatch(rf".*objects.yaml:\d+: {manifest['kind']} default/w: .*{message}.*\n", err)


def test_a_mistake_in_a_dump_is_reported_for_its_own_object(cli):
    deployment, replica_set, _ = dump_of_deployment(1)
    replica_set["metadata"]["uid"] = {}
    code, _, err = cli.run("simulate", "-f", cli.file({**deployment, "spec": 1}, replica_set))
    assert (code, [line.split(": ")[2] for line in err.splitlines()]) == (2, ["spec", "metadata.uid"])
