"""HorizontalPodAutoscalers. tests/integration/cli/test_what_if.py compares with the real controller."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import autoscaler, template, workload

from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import read

BASE = [o.node(), o.device_class(), template("t", o.claim("x", "A")["spec"])]
WEB = workload("Deployment", "w", "t")


def built(cli, *raws, stored=None):
    """The number of pods, and the warnings."""
    simulation = offline.build(read([cli.file(*raws, *BASE)]), Options(), stored=stored)
    return len(simulation.every_pod), "\n".join(simulation.warnings)


def in_cluster(raw, **metadata):
    return {**raw, "metadata": {**o.meta(raw["metadata"]["name"], "default"), **metadata}}


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
@pytest.mark.parametrize(
    ("replicas", "minimum", "expected"),
    [(None, 3, 3), (2, 3, 3), (4, 3, 4), (9, 3, 5), (0, 3, 0), (9, None, 5), (1, 0, 1)],
)
def test_replicas_stay_within_the_bounds(cli, kind, replicas, minimum, expected):
    raws = autoscaler(kind, "w", minimum, 5), workload(kind, "w", "t", replicas=replicas)
    assert built(cli, *raws) == (expected, "")


def test_the_first_version_counts_too(cli):
    assert built(cli, WEB, autoscaler("Deployment", "w", 2, 5) | {"apiVersion": "autoscaling/v1"}) == (2, "")


def test_an_autoscaler_leaves_its_own_zero(cli):
    status = {"conditions": [{"type": "ScaledToZero", "status": "True"}]}
    sleeping = workload("Deployment", "w", "t", replicas=0)
    assert built(cli, sleeping, autoscaler("Deployment", "w", 2, 5) | {"status": status}) == (2, "")


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet"])
def test_the_maximum_removes_pods_of_a_dump(cli, kind):
    owner = {"kind": kind, "name": "w", "controller": True}
    pods = [in_cluster(o.pod(f"w-{n}", nodeName="node-a"), ownerReferences=[owner]) for n in range(3)]
    dump = [in_cluster(workload(kind, "w", "t", replicas=3)), *pods]
    assert built(cli, *dump, autoscaler(kind, "w", 1, 2)) == (2, "")


def test_either_object_may_be_in_the_cluster(cli):
    scaling = autoscaler("Deployment", "w", 3, 5)
    assert built(cli, WEB, stored=[in_cluster(scaling)]) == (3, "")
    assert built(cli, scaling, stored=[in_cluster(WEB)]) == (3, "")
    assert built(cli, stored=[in_cluster(WEB), in_cluster(scaling)]) == (0, "")


def test_a_warning_about_a_target_in_the_cluster_goes_to_the_autoscaler(cli):
    refused = in_cluster(workload("Deployment", "w", "t", {"runtimeClassName": "gone"}))
    count, warning = built(cli, autoscaler("Deployment", "w", 3, 5), stored=[refused])
    assert count == 0
    assert "spec.scaleTargetRef: Deployment w: spec.template.spec.runtimeClassName: " in warning


@pytest.mark.parametrize(
    ("scaling", "reason"),
    [
        (autoscaler("Deployment", "other", 3, 5), "Deployment other is not known"),
        (in_cluster(autoscaler("Deployment", "w", 3, 5), namespace="far"), "Deployment w is not known"),
        (autoscaler("Rollout", "w", 3, 5, "argoproj.io/v1alpha1"), "Rollout w is no Deployment"),
        (autoscaler("Deployment", "w", 3, 5, "v1"), "the apiVersion of Deployment w is not apps/v1"),
        (autoscaler("ReplicaSet", "w-1", 3, 5), "ReplicaSet w-1 has an owner"),
    ],
)
def test_an_autoscaler_without_a_target_is_named_until_it_has_its_pods(cli, scaling, reason):
    owner = {"kind": "Deployment", "name": "w", "controller": True}
    raws = WEB, in_cluster(workload("ReplicaSet", "w-1", "t"), ownerReferences=[owner])
    count, warning = built(cli, *raws, scaling)
    assert count == 1
    assert "HorizontalPodAutoscaler " in warning
    assert f"spec.scaleTargetRef: {reason}" in warning
    assert built(cli, *raws, scaling | {"status": {"currentReplicas": 3}}) == (1, "")


def test_two_autoscalers_of_one_target_are_named(cli):
    second = autoscaler("Deployment", "w", 2, 5) | {"metadata": {"name": "second"}}
    count, warning = built(cli, WEB, autoscaler("Deployment", "w", 3, 5), second)
    assert count == 3
    assert "Deployment w has 2 autoscalers" in warning


def test_a_misspelt_bound_is_named(cli):
    scaling = autoscaler("Deployment", "w", None, 5)
    scaling["spec"]["minReplica"] = 3
    assert 'spec.minReplica: unknown field; did you mean "minReplicas"?' in built(cli, WEB, scaling)[1]


@pytest.mark.parametrize(
    ("minimum", "maximum", "problem"),
    [
        (3, 2, "maxReplicas: must be at least 3"),
        (1, None, "maxReplicas: is missing"),
        (-1, 2, "minReplicas: is negative"),
        ("3", 5, "minReplicas: is a string"),
        (10**9, 10**9, "minReplicas: too many pods"),
    ],
)
def test_invalid_bounds(cli, minimum, maximum, problem):
    code, _, err = cli.run("simulate", "-f", cli.file(WEB, autoscaler("Deployment", "w", minimum, maximum)))
    assert code == 2
    assert f"HorizontalPodAutoscaler default/w: spec.{problem}" in err
