"""Pods and nodes are read as kube-scheduler reads them, and replicas share their equal parts."""

import copy
import json

import pytest
from harness.builders import objects

from sharing_affinity.api import BadObject, parse_node, parse_pod
from sharing_affinity.api.core.nodes import NodeTaint, PodToleration
from sharing_affinity.api.core.pods import with_parts_of

MIB = 1 << 20
INFEASIBLE = {"conditions": [{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]}
DEFERRED = {"conditions": [{"type": "PodResizePending", "status": "True", "reason": "Deferred"}]}


def pod(labels=None, **spec):
    raw = objects.pod("p", **spec)
    raw["metadata"]["labels"] = labels
    return parse_pod(json.loads(json.dumps(raw)))


def container(cpu, name="main", **more):
    return {"name": name, "resources": {"requests": {"cpu": cpu}}, **more}


def size(admitted, applied):
    return {"allocatedResources": {"cpu": admitted}, "resources": {"requests": {"cpu": applied}}}


@pytest.mark.parametrize(
    ("taint", "operator", "bound", "tolerated"),
    [
        ("10", "Gt", "9", True),
        ("9", "Gt", "9", False),
        ("9", "Lt", "10", True),
        ("9", "Lt", "9", False),
        ("0", "Gt", str(-(2**63)), True),
        (str(2**63), "Gt", "0", False),
        *((odd, "Gt", "-1", False) for odd in ("", "high", "01", "1_0", "+1", "-0", "1.5")),
        ("2", "Gt", "01", False),
    ],
)
def test_numeric_tolerations(taint, operator, bound, tolerated):
    toleration = PodToleration("sla", operator, bound, "")
    assert toleration.tolerates(NodeTaint("sla", taint, "NoSchedule")) is tolerated
    assert not toleration.tolerates(NodeTaint("other", taint, "NoSchedule"))


@pytest.mark.parametrize(
    ("wanted", "admitted", "applied", "conditions", "counted"),
    [(1, 3, 2, {}, 3), (1, 1, 2, {}, 2), (9, 1, 1, DEFERRED, 9), (9, 1, 2, INFEASIBLE, 2)],
)
def test_size_during_a_resize(wanted, admitted, applied, conditions, counted):
    whole = size(admitted, applied)
    each = [{"name": "main", **whole}]
    sidecars = [container(wanted, restartPolicy="Always")]
    for resized in (
        pod(containers=[container(wanted)], status={"containerStatuses": each, **conditions}),
        pod(containers=[], initContainers=sidecars, status={"initContainerStatuses": each, **conditions}),
        pod(containers=[container(wanted)], status=whole | conditions),
        pod(resources={"requests": {"cpu": wanted}}, status=whole | conditions),
    ):
        assert resized.requests == {"cpu": counted * 1000}
        assert resized.scored_requests[0] == counted * 1000


def test_cpu_that_moves_between_containers_counts_once():
    status = {"containerStatuses": [{"name": "a", **size(1, 3)}, {"name": "b", **size(3, 1)}]}
    assert pod(containers=[container(1, "a"), container(3, "b")], status=status).requests == {"cpu": 4000}


def test_pod_level_limit_is_the_request_only_where_containers_have_none():
    limited = pod(containers=[container(1)], resources={"limits": {"cpu": 4, "memory": "1Mi"}})
    assert limited.requests == {"cpu": 1000, "memory": MIB}


@pytest.mark.parametrize(
    ("spec", "scored"),
    [
        ({}, (1100, 400 * MIB)),
        ({"nodeName": "n", "overhead": {"cpu": "10m"}}, (1110, 400 * MIB)),
        ({"nodeName": "n", "resources": {"requests": {"cpu": 2}}}, (2000, 400 * MIB)),
        ({"resources": {"requests": {"memory": "1Mi"}}}, (1100, MIB)),
        ({"nodeName": "n", "resources": {"requests": {"memory": "1Mi"}}}, (1000, MIB)),
        ({"containers": [container(0)]}, (0, 200 * MIB)),
    ],
)
def test_scored_requests(spec, scored):
    assert pod(**{"containers": [container(1), {"name": "bare"}], **spec}).scored_requests == scored


RESTARTING = [{"restartPolicyRules": [{"action": "RestartAllContainers"}]}]
MOUNTING = [{"volumeMounts": [{"name": "a"}, {"name": "b", "bindMountOptions": ["noexec"]}]}]


@pytest.mark.parametrize(
    ("spec", "features"),
    [
        ({"hostNetwork": True}, ""),
        ({"hostUsers": False}, ""),
        ({"hostNetwork": True, "hostUsers": True}, ""),
        ({"hostNetwork": True, "hostUsers": False}, "UserNamespacesHostNetworkSupport"),
        ({"containers": [{"restartPolicyRules": [{"action": "Restart"}]}]}, ""),
        ({"containers": RESTARTING}, "RestartAllContainersOnContainerExits"),
        ({"initContainers": RESTARTING}, "RestartAllContainersOnContainerExits"),
        ({"containers": MOUNTING}, "VolumeBindMountOptions"),
        ({"ephemeralContainers": MOUNTING}, "VolumeBindMountOptions"),
    ],
)
def test_features_of_a_pod(spec, features):
    assert pod(**spec).features == set(features.split())


def test_features_of_a_node():
    raw = objects.node()
    assert parse_node(raw).features == set()
    raw["status"]["declaredFeatures"] = ["A", "B"]
    assert parse_node(raw).features == {"A", "B"}


def repelling(**more):
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "db"}}, **more}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def test_replicas_share_their_equal_parts():
    first, second = (
        pod(
            {"app": "db", "index": index},
            nodeName=f"node-{index}",
            containers=[container(1, volumeMounts=[{"name": f"kube-api-access-{index}"}])],
            tolerations=[{"key": "spot", "operator": "Exists"}],
            affinity=repelling(),
        )
        for index in "01"
    )
    for part in ("requests", "tolerations", "pod_anti_affinity", "node_selector", "features"):
        assert getattr(first, part) is getattr(second, part), part
    assert first.labels["app"] is second.labels["app"]
    assert pod({"app": "web"}).labels is pod({"app": "web"}).labels


def test_a_later_view_keeps_unchanged_parts_and_takes_the_changes():
    before = copy.deepcopy(pod({"app": "a"}, containers=[container(1)]))
    resized = pod({"app": "a"}, containers=[container(2)])
    assert with_parts_of(before, resized) == resized
    assert with_parts_of(before, resized).labels is before.labels


@pytest.mark.parametrize("field", ["matchLabelKeys", "mismatchLabelKeys"])
def test_terms_that_depend_on_labels_are_not_shared(field):
    first, second = (pod({"index": index}, affinity=repelling(**{field: ["index"]})) for index in "01")
    assert first.pod_anti_affinity != second.pod_anti_affinity


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ({"containers": [container("much")]}, "spec.containers[0].resources.requests.cpu"),
        ({"containers": [[]]}, "spec.containers[0]"),
        ({"status": {"allocatedResources": 1}}, "status.allocatedResources"),
        ({"affinity": {"podAffinity": 1}}, "spec.affinity.podAffinity"),
        ({"tolerations": {}}, "spec.tolerations"),
        ({"labels": {"a": 1}}, "metadata.labels.a"),
    ],
)
def test_error_in_a_shared_part_names_pod_and_field(spec, path):
    with pytest.raises(BadObject) as caught:
        pod(**spec)
    assert (caught.value.name, caught.value.path) == ("p", path)


@pytest.mark.parametrize(
    ("spec", "kind", "ends"),
    [
        ({}, "ReplicaSet", False),
        ({"restartPolicy": "Always"}, "CloneSet", False),
        ({"restartPolicy": "Never"}, "Workflow", True),
        ({"restartPolicy": "OnFailure"}, "Workflow", True),
        ({"activeDeadlineSeconds": 60}, "CloneSet", True),
        ({}, "Job", True),
    ],
)
def test_pod_ends_by_itself(spec, kind, ends):
    raw = objects.pod("p", **spec)
    raw["metadata"]["ownerReferences"] = [{"kind": kind, "name": "a", "controller": True}]
    assert parse_pod(raw).ends_by_itself is ends
