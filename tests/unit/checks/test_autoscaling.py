"""What `doctor` says about autoscalers and node groups."""

import pytest
import yaml
from harness.builders import objects as o
from harness.builders.placeholders import deployment, node_group
from harness.builders.snapshots import snapshot

from sharing_affinity.checks.autoscaling import autoscalers, node_groups, scaling
from sharing_affinity.checks.catalog import analyze
from sharing_affinity.commands.preflight import adoption
from sharing_affinity.engine import Options

NICS = {"karpenter.sh/nodepool": "nics"}
KARPENTER = deployment("public.ecr.aws/karpenter/controller:1.14.1")
CLUSTER_AUTOSCALER = deployment("registry.k8s.io/autoscaling/cluster-autoscaler:v1.37.0")
TAINTED = [o.device_slice(), o.metadata_slice()]
BARE = [o.device(fence=False)]
COUNTED = [o.device_slice(BARE, count=2), o.metadata_slice()]
RULED = [o.device_slice(BARE), o.affinity_driver(), o.fence_rule()]


def pool(name="nics", **spec):
    return {"kind": "NodePool", "metadata": {"name": name}, "spec": spec}


NODE_POOL = pool()


def group(name="nics", reason="Active", generation=1, **spec):
    raw = node_group(name, **{"nodeSelector": NICS, **spec})
    ready = {
        "type": "Ready",
        "status": str(reason in ("Active", "NodesOverdue")),
        "reason": reason,
        "message": "because",
    }
    status = {"observedGeneration": 1, "conditions": [ready]}
    return {**raw, "metadata": {"name": name, "generation": generation}, "status": status}


def judged(node, published, program, *groups, node_pools=()):
    objects = filter(None, (node, *published, program, *groups, *(node_pools or ())))
    findings = analyze(snapshot(*objects, lacks=["NodePool"] * (node_pools is None)))
    return {finding.found: finding.verdict for finding in findings if finding.check == scaling.CHECK}


def verdict(findings, words):
    return next((verdict for found, verdict in findings.items() if words in found), None)


@pytest.mark.parametrize(
    ("program", "expected"),
    [
        (CLUSTER_AUTOSCALER, {"ClusterAutoscaler"}),
        (deployment("example.com:5000/ca@sha256:1", command=["./cluster-autoscaler"]), {"ClusterAutoscaler"}),
        (deployment("kwok", env=[{"name": "KARPENTER_SERVICE", "value": "k"}]), {"Karpenter"}),
        (deployment("registry.k8s.io/cpa/cluster-proportional-autoscaler:v1"), set()),
        ({"spec": {**CLUSTER_AUTOSCALER["spec"], "replicas": 0}}, set()),
    ],
)
def test_autoscalers_are_found_by_their_deployments(program, expected):
    assert autoscalers.detect([], [], [program], False).found == expected


@pytest.mark.parametrize("program", [KARPENTER, None])
def test_karpenter_without_a_group_adds_no_node(program):
    findings = judged(o.node(labels=NICS), TAINTED, program, node_pools=[pool()])
    assert (len(findings), verdict(findings, "Karpenter adds no node")) == (1, "warning")


@pytest.mark.parametrize(
    ("stored", "protects"),
    [
        (group(), True),
        (group(reason="Paused"), True),
        (group(reason="NotPermitted"), False),
        (group(generation=2), False),
        (group(nodeSelector={**NICS, "zone": "b"}), False),
    ],
    ids=["ready", "paused", "not permitted", "changed", "other nodes"],
)
def test_only_a_working_group_protects(stored, protects):
    findings = judged(o.node(labels=NICS), TAINTED, KARPENTER, stored, node_pools=[pool()])
    assert set(findings.values()) == ({"ok"} if protects else {"warning"})


@pytest.mark.parametrize(
    ("published", "covered", "problem"),
    [
        (TAINTED, False, None),
        ([*TAINTED, o.fence_rule()], False, None),
        (RULED, False, None),
        (RULED, True, None),
        (COUNTED, False, "even when empty"),
        (COUNTED, True, "even when empty"),
        ([o.device_slice(count=2), o.metadata_slice(count=3)], False, None),
    ],
    ids=["taint", "taint and rule", "rule", "rule, group", "count", "count, group", "a slice is late"],
)
def test_the_fences_with_cluster_autoscaler(published, covered, problem):
    groups = [group(autoscaler="ClusterAutoscaler", nodeSelector={"pool": "nics"})] * covered
    findings = judged(o.node(labels={"pool": "nics"}), published, CLUSTER_AUTOSCALER, *groups)
    wrong = [found for found, verdict in findings.items() if verdict == "wrong"]
    assert [problem in found for found in wrong] == [True] * bool(problem)
    assert verdict(findings, "Cluster Autoscaler adds no node") == (None if covered else "warning")


def test_nodes_that_no_autoscaler_removes():
    assert set(judged(o.node(), RULED, KARPENTER, node_pools=[pool()]).values()) == {"ok"}
    static = judged(o.node(labels=NICS), TAINTED, KARPENTER, node_pools=[pool(replicas=2)])
    assert set(static.values()) == {"ok"}
    kept = o.node()
    kept["metadata"]["annotations"] = {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"}
    assert set(judged(kept, RULED, CLUSTER_AUTOSCALER).values()) == {"ok"}


def test_before_the_first_shared_device():
    ordinary = [o.device_slice(BARE)]
    assert (
        verdict(judged(o.node(labels=NICS), ordinary, KARPENTER), "will not add the first node") == "warning"
    )
    assert set(judged(o.node(labels=NICS), ordinary, KARPENTER, group()).values()) == {"ok"}


def checked(*groups, nodes=(), node_pools=(NODE_POOL,), classes=("nic.example.com",)):
    found = autoscalers.detect(nodes, node_pools, [], has_status=False)
    return {f.found: f.verdict for f in node_groups.check(groups, classes, nodes, found)}


PLAIN = {"nodeSelector": {"pool": "nics"}}


@pytest.mark.parametrize(
    ("stored", "cluster", "words", "expected"),
    [
        (group(), {}, "nics is ready", "ok"),
        (group(), {"classes": None, "node_pools": None, "nodes": [o.node(labels=NICS)]}, "is ready", "ok"),
        (group(reason="Paused"), {}, "is not ready: because", "wrong"),
        (group(reason="NodesOverdue"), {}, "none came in time", "warning"),
        (group(generation=2), {}, "has no status", "wrong"),
        (group(deviceClassNames=["nics.example.com"]), {}, 'did you mean "nic.example.com"', "wrong"),
        (
            group(),
            {"node_pools": [pool("nic")]},
            'NodePool nics, which does not exist; did you mean "nic"',
            "wrong",
        ),
        (group(autoscaler="ClusterAutoscaler"), {}, "selects nodes of Karpenter", "wrong"),
        (group(**PLAIN), {"node_pools": []}, "no NodePool exists", "wrong"),
        (
            group(**PLAIN),
            {"nodes": [o.node(labels={"pool": "nics"})]},
            "manages none of its nodes",
            "warning",
        ),
        (group(autoscaler="ClusterAutoscaler", **PLAIN), {}, "which was not found", "warning"),
        (group(autoscaler="OfTheFuture"), {}, "OfTheFuture", "unknown"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_group(stored, cluster, words, expected):
    findings = checked(stored, **cluster)
    assert (len(findings), verdict(findings, words)) == (1, expected)


def test_groups_that_overlap():
    zone, both = group("zone", nodeSelector={"zone": "b"}), o.node(labels={**NICS, "zone": "b"})
    assert verdict(checked(group(), zone), "overlap") is None
    assert verdict(checked(group(), zone, nodes=[both]), "each counts and keeps node node-a") == "wrong"
    part = group("part", nodeSelector={**NICS, "zone": "b"})
    assert verdict(checked(part, group()), "each counts and keeps the nodes of part") == "wrong"


def before_adoption(nodes, *proposed, more=()):
    """The findings of `preflight -f` beside Cluster Autoscaler, by code."""
    slices = [o.device_slice(BARE, pool=node["metadata"]["name"]) for node in nodes]
    live = [*nodes, *slices, o.device_class(), CLUSTER_AUTOSCALER, *more]
    found = adoption.findings(live, adoption.Proposal((o.DRIVER,), proposed), Options(), "default")
    return {one.code: one for one in found if one.verdict != "ok"}


@pytest.mark.parametrize(
    ("labels", "groups"),
    [
        ([{"cloud.google.com/gke-nodepool": name} for name in ("a", "a", "B_2")], {"a": 2, "b-2": 1}),
        ([{"node.kubernetes.io/instance-type": "g5.xlarge"}], {"g5-xlarge": 1}),
        ([{"pool": "nics", "rack": rack} for rack in "12"], {"nics": 2}),
    ],
)
def test_preflight_warns_until_the_groups_that_it_prints_are_added(cli, labels, groups):
    taints = [
        {"key": key, "effect": "NoSchedule"}
        for key in ("example.com/nic", "node.kubernetes.io/unschedulable")
    ]
    nodes = [o.node(f"n{n}", labels=one, taints=taints) for n, one in enumerate(labels)]
    found = before_adoption(nodes, o.affinity_driver())
    assert {code: one.verdict for code, one in found.items()} == {
        "NoScaleUp": "warning",
    }
    drafts = found["NoScaleUp"].manifests
    assert {raw["metadata"]["name"]: raw["spec"]["maxNodes"] for raw in drafts} == groups
    assert [one["key"] for one in drafts[0]["spec"]["tolerations"]] == ["example.com/nic"]
    assert before_adoption(nodes, *adoption.read([cli.file(o.affinity_driver(), *drafts)]).objects) == {}


def tainted(*keys, labels=None, effect="NoSchedule"):
    taints = [{"key": key, "value": "x", "effect": effect} for key in keys]
    return o.node(labels=labels or {"pool": "nics"}, taints=taints)


LASTING = ["kubernetes.io/arch", "node-role.kubernetes.io/gpu", "nvidia.com/gpu"]
PASSING = [
    "node.kubernetes.io/disk-pressure",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "karpenter.sh/unregistered",
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    "startup-taint.cluster-autoscaler.kubernetes.io/driver",
]


def test_a_draft_tolerates_the_lasting_taints():
    nodes = [tainted(*LASTING, *PASSING)]
    (draft,) = before_adoption(nodes, o.affinity_driver())["NoScaleUp"].manifests
    assert [one["key"] for one in draft["spec"]["tolerations"]] == LASTING
    assert before_adoption(nodes, o.affinity_driver(), draft) == {}


@pytest.mark.parametrize(
    "tolerations",
    [[], [{"key": LASTING[0], "value": "y"}], [{"key": LASTING[0], "value": "x", "effect": "NoExecute"}]],
)
def test_a_group_gets_a_warning_until_it_has_the_tolerations_of_the_advice(tolerations):
    def found(*more):
        spec = {"autoscaler": "ClusterAutoscaler", "deviceClassNames": [o.CLASS], **PLAIN}
        own = group(tolerations=[*tolerations, *more], **spec)
        return before_adoption([tainted(*LASTING, *PASSING)], o.affinity_driver(), own)

    warning = found()["BrokenNodeGroup"]
    assert warning.verdict == "warning"
    assert f"does not tolerate taint {', '.join(LASTING)} of node node-a" in warning.found
    assert found(*yaml.safe_load(warning.remedy.partition("spec.tolerations: ")[2])) == {}


def test_taints_that_keep_no_node_from_coming_need_no_toleration():
    starting = pool(template={"spec": {"startupTaints": [{"key": "example.com/starting"}]}})
    nodes = [
        tainted("example.com/starting", labels=NICS),
        tainted("example.com/rather-not", labels=NICS, effect="PreferNoSchedule"),
        tainted("example.com/other-group"),
    ]
    assert set(checked(group(), nodes=nodes, node_pools=[starting]).values()) == {"ok"}
    assert verdict(checked(group(), nodes=nodes), "taint example.com/starting of") == "warning"


def test_only_an_adoption_with_locks_needs_a_group():
    preferred = {"name": "tier", "podLabel": "tier", "preferred": True}
    assert before_adoption([o.node()], o.affinity_driver([preferred], allocationPolicy="Spread")) == {}
    assert "NoScaleUp" in before_adoption([o.node()], o.affinity_driver([], shareWithin="Namespace"))


def test_a_lock_limit_needs_a_quota_beside_cluster_autoscaler():
    driver = o.affinity_driver(lockLimits={"namespaces": {"shop": 1}})
    spec = {"hard": {f"{o.CLASS}.deviceclass.resource.k8s.io/devices": "4"}}
    quota = {"kind": "ResourceQuota", "metadata": {"namespace": "shop", "name": "nics"}, "spec": spec}
    assert "namespace shop" in before_adoption([o.node()], driver)["NeedlessScaleUp"].found
    assert "NeedlessScaleUp" not in before_adoption([o.node()], driver, more=[quota])


@pytest.mark.parametrize(("labels", "codes"), [({}, set()), ({"pool": "nics"}, {"NoPools"})])
def test_a_driver_may_lack_pools_while_its_group_has_no_node(labels, codes):
    own = group(autoscaler="ClusterAutoscaler", deviceClassNames=[o.CLASS], **PLAIN)
    assert set(before_adoption([], o.affinity_driver(), more=[own, o.node(labels=labels)])) == codes


def test_a_draft_has_only_the_classes_of_its_own_nodes():
    objects = [CLUSTER_AUTOSCALER]
    for name in "ab":
        driver, selector = f"{name}.example.com", o.cel(f'device.driver == "{name}.example.com"')
        objects += (
            o.node(name, {"eks.amazonaws.com/nodegroup": name}),
            o.device_class(name, selectors=[selector]),
        )
        objects += (
            o.device_slice(BARE, pool=name, driver=driver),
            o.affinity_driver(driver=driver),
            o.fence_rule(driver),
        )
    drafts = [raw for one in analyze(snapshot(*objects)) for raw in one.manifests]
    assert [raw["spec"]["deviceClassNames"] for raw in drafts] == [["a"], ["b"]]


def test_a_class_is_checked_also_if_its_file_has_a_group_and_no_driver(cli):
    proposal = adoption.read([cli.file(o.device_class(), node_group())])
    assert [raw["kind"] for raw in proposal.objects] == ["DeviceClass"]
