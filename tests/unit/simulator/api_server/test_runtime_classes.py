"""RuntimeClasses. tests/integration/cli/test_what_if.py compares the results with those of the API server."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import read

SANDBOX = {"runtime": "kata"}
TAINT = {"key": "sandbox", "effect": "NoSchedule"}
KATA = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "kata"},
    "handler": "kata",
    "overhead": {"podFixed": {"cpu": "3"}},
    "scheduling": {"nodeSelector": SANDBOX, "tolerations": [{"key": "sandbox", "operator": "Exists"}]},
}
USE = {"runtimeClassName": "kata"}
KINDS = ["Pod", "Deployment", "ReplicaSet", "StatefulSet", "Job"]


def hardware(taints=(TAINT,)):
    nodes = [o.node("node-a"), o.node("node-b", SANDBOX, taints=list(taints))]
    slices = [make(pool=name) for name in ("node-a", "node-b") for make in (o.metadata_slice, o.device_slice)]
    return [o.device_class(), template("t", o.claim("x", "A")["spec"]), *nodes, *slices]


def user(kind, pod, **spec):
    if kind != "Pod":
        return workload(kind, "w", "t", pod, **spec)
    source = workload("Job", "w", "t", pod)["spec"]["template"]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "w"}, "spec": source["spec"]}


def nodes(cli, *raws):
    """The nodes of the pods, with - for none, and the warnings."""
    code, out, err = cli.run("simulate", "-o", "json", "-f", cli.file(*raws))
    assert code == 0
    return sorted(pod["node"] or "-" for pod in json.loads(out)["pods"]), err


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("same", [{}, {"nodeSelector": SANDBOX, "overhead": {"cpu": "3000m"}}])
def test_a_pod_gets_the_selector_and_the_tolerations(cli, kind, same):
    assert nodes(cli, *hardware(), user(kind, USE | same), KATA) == (["node-b"], "")


def test_the_overhead_takes_room(cli):
    assert nodes(cli, *hardware(), KATA, user("Deployment", USE, replicas=3))[0] == ["-", "node-b", "node-b"]


def test_a_pod_keeps_its_own_selector_and_tolerations(cli):
    other = {"key": "other", "effect": "NoSchedule"}
    tolerant = USE | {"tolerations": [{"key": "other", "operator": "Exists"}]}
    assert nodes(cli, *hardware([TAINT, other]), KATA, user("Job", tolerant))[0] == ["node-b"]
    assert nodes(cli, *hardware(), KATA, user("Job", USE | {"nodeSelector": {"no": "where"}}))[0] == ["-"]


@pytest.mark.parametrize(("taints", "expected"), [([], ["-", "node-b"]), ([TAINT], ["-"])])
def test_a_daemon_set_chooses_nodes_without_the_class(cli, taints, expected):
    assert nodes(cli, *hardware(taints), KATA, user("DaemonSet", USE))[0] == expected


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("pod", "problem"),
    [
        (USE | {"nodeSelector": {"runtime": "runc"}}, "nodeSelector.runtime: conflicts with runtime=kata of"),
        (USE | {"overhead": {"cpu": "1"}}, "overhead: differs from that of RuntimeClass kata"),
        ({"overhead": {"cpu": "1"}}, "overhead: is set without a RuntimeClass"),
    ],
)
def test_a_conflict_is_a_refusal(cli, kind, pod, problem):
    found, err = nodes(cli, *hardware(), KATA, user(kind, pod))
    assert found == []
    assert f"{kind} default/w: spec.{'' if kind == 'Pod' else 'template.spec.'}{problem}" in err
    assert "the API server refuses the pod" in err


@pytest.mark.parametrize("kind", ["Pod", "Job"])
@pytest.mark.parametrize(
    ("stored", "unlisted", "count", "problem"),
    [(None, (), 1, "is not known"), ([], ["RuntimeClass"], 1, "is not known"), ([], (), 0, "does not exist")],
)
def test_an_unknown_class_refuses_only_if_all_classes_are_known(cli, kind, stored, unlisted, count, problem):
    documents = read([cli.file(*hardware(), user(kind, USE))])
    simulation = offline.build(documents, Options(), stored=stored, unlisted=unlisted)
    (warning,) = simulation.warnings
    assert len(simulation.pods) == count
    assert f"runtimeClassName: RuntimeClass kata {problem}" in warning


@pytest.mark.parametrize("classes", [[], [KATA]])
def test_a_pod_of_a_dump_is_not_admitted_again(cli, classes):
    pod = o.pod("p", priority=0, overhead={"cpu": "1"}, **USE)
    assert nodes(cli, *hardware(), *classes, o.claim("p", "A"), pod) == (["node-a"], "")


def test_mistakes_in_a_class(cli):
    assert "RuntimeClass kata: overhead.cpu: unknown field" in nodes(cli, KATA | {"overhead": {"cpu": 1}})[1]
    code, _, err = cli.run("simulate", "-f", cli.file(KATA | {"overhead": {"podFixed": {"cpu": "much"}}}))
    assert code == 2
    assert "RuntimeClass kata: overhead.podFixed.cpu: " in err
