"""No object of a file is left out in silence, and ordinary objects cause no warnings."""

import json
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline

BASE = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice()]
COSTLY = {"name": "vlan", "expression": "string(parameters.?vlan.orValue(0))"}


def thing(version, kind, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "x"}, **fields}


JOB = workload("Job", "x", "t")["spec"]
CRON_JOB = thing("batch/v1", "CronJob", spec={"schedule": "@daily", "jobTemplate": {"spec": JOB}})
REPLICAS = {"template": workload("ReplicaSet", "x", "t")["spec"]["template"]}


def said(cli, *raws, command=("simulate", "-f")):
    """The exit code, and each message with the text of the line that it names instead of its number."""
    file = cli.file(*raws, *BASE)
    code, _, err = cli.run(*command, file)
    lines = Path(file).read_text().splitlines()
    found = [
        line.removeprefix("warning: ").removeprefix(f"{file}:").partition(": ") for line in err.splitlines()
    ]
    return code, [
        (lines[int(number) - 1].strip(), message) for number, _, message in found if number.isdigit()
    ]


@pytest.mark.parametrize(
    ("raw", "line", "message"),
    [
        (thing("v1", "POD"), "kind: POD", 'unknown kind POD of v1 is left out; did you mean "Pod"?'),
        (thing("apps/v1", "Deploymnet"), "kind: Deploymnet", 'did you mean "Deployment"?'),
        (thing("v1", "Deployment"), "apiVersion: v1", 'did you mean "apps/v1"?'),
        (
            thing("resources.k8s.io/v1", "ResourceClaim"),
            "apiVersion: resources.k8s.io/v1",
            '"resource.k8s.io/v1"?',
        ),
        (thing("batch.volcano.sh/v1alpha1", "Job"), "kind: Job", "is left out, with any pods that it makes"),
        (thing("ray.io/v1", "RayCluster"), "kind: RayCluster", "is left out, with any pods that it makes"),
        (
            CRON_JOB,
            "apiVersion: batch/v1",
            "CronJob x: left out; to place its pods, add a Job",
        ),
        (
            thing("v1", "ReplicationController", spec=REPLICAS),
            "apiVersion: v1",
            "left out; to place its pods",
        ),
        (thing("v1", "LimitRange"), "apiVersion: v1", "do not get its default requests"),
        (
            thing("resource.k8s.io/v1beta2", "DeviceClass"),
            "apiVersion: resource.k8s.io/v1beta2",
            "v1beta2 is read as v1",
        ),
        (workload("Job", "w", "t", paralelism=2), "paralelism: 2", 'did you mean "parallelism"?'),
        (
            workload("Job", "w", "t", managedBy="kueue.x-k8s.io/multikueue"),
            "managedBy: kueue.x-k8s.io/multikueue",
            "left out",
        ),
        (
            workload("Job", "w", "t", {"priorityClassName": "top"}),
            "priorityClassName: top",
            "top is not known",
        ),
        (
            workload("DaemonSet", "w", "t", selector=None),
            "selector: null",
            "the API server refuses the object",
        ),
        (o.pod("p", nodeSelecter=1), "nodeSelecter: 1", 'did you mean "nodeSelector"?'),
        (
            template("t", {"devices": {"configs": 1}}),
            "configs: 1",
            "spec.spec.devices.configs: unknown field",
        ),
        (o.affinity_driver([], precedence="Last"), "precedence: Last", "spec.precedence: unknown field"),
        (o.affinity_driver([COSTLY]), "sharingAffinity:", "write: 'string(parameters.?vlan.hasValue() ? "),
        (
            o.metadata_slice([{"name": "k", "expression": "("}], pool="b"),
            "sharingAffinity:",
            "does not compile",
        ),
    ],
)
def test_warnings(cli, raw, line, message):
    code, [(at, text)] = said(cli, raw)
    assert (code, at) == (0, line)
    assert message in text


def test_ordinary_kinds_are_silent_and_equal_warnings_share_a_line(cli):
    ordinary = [
        thing("v1", "ConfigMap"),
        thing("node.k8s.io/v1", "RuntimeClass"),
        thing("a/v1", "ClusterRole"),
    ]
    code, [(_, message)] = said(cli, *ordinary, *[CRON_JOB] * 50)
    assert (code, message[-13:]) == (0, "(and 49 more)")


def test_lint_names_misspelt_kinds_only(cli):
    raws = [thing("sharingaffinity.dev/v1alpha1", "SharingAfinityDriver"), thing("ray.io/v1", "RayCluster")]
    _, [(_, message)] = said(cli, *raws, CRON_JOB, command=("lint", "-f"))
    assert message.endswith('did you mean "SharingAffinityDriver"?')


OLD_REQUEST = {"devices": {"requests": [{"name": "dev", "deviceClassName": "nic"}]}}


@pytest.mark.parametrize("command", [("simulate", "-f"), ("locks", "-f"), ("eval", "-e", "'a'", "--object")])
@pytest.mark.parametrize(
    ("raw", "line", "message"),
    [
        (
            template("t", OLD_REQUEST),
            "- name: dev",
            "spec.spec.devices.requests[0]: needs exactly or firstAvailable",
        ),
        (thing("resource.k8s.io/v1", "ResourceClaim", spec=OLD_REQUEST), "- name: dev", "needs exactly"),
        (
            template("t", {"devices": {"requests": [o.request(slots="2 Gi")]}}),
            f"{o.SLOTS}: 2 Gi",
            "spec.spec.devices",
        ),
        (
            thing("resource.k8s.io/v1", "ResourceClaimTemplate", spec=OLD_REQUEST),
            "spec:",
            "spec.spec: is missing",
        ),
        (
            thing("resource.k8s.io/v1", "ResourceClaimTemplate", spec="x"),
            "spec: x",
            "is a string, not an object",
        ),
        (
            thing("resource.k8s.io/v1beta1", "ResourceClaimTemplate"),
            "apiVersion: resource.k8s.io/v1beta1",
            "v1beta1 is not",
        ),
    ],
)
def test_invalid_claims_and_templates_are_refused(cli, command, raw, line, message):
    code, [(at, text), *causes] = said(cli, raw, command=command)
    assert (code, at) == (2, line)
    assert message in text
    assert all("unknown field; move it to" in cause for _, cause in causes)


def test_a_name_that_yaml_takes_for_a_boolean(cli):
    assert said(cli, {"kind": "Node", "metadata": {"name": False}}) == (
        2, [("name: false", 'Node: metadata.name: is a boolean, not a string; write "false"')],
    )  # fmt: skip


def test_generate_name(cli):
    def unnamed(raw):
        return {**raw, "metadata": {"generateName": "x-"}}

    file = cli.file(
        *BASE[:2], *map(unnamed, [*BASE[2:], o.pod("p", ["c"]), o.pod("p", ["c"])]), o.claim("c", "A")
    )
    assert [pod["node"] for pod in cli.answer("simulate", "-f", file)["pods"]] == ["node-a", "node-a"]
    assert cli.run("lint", "-f", file)[0] == 0


def findings(cli, *raws, flags=()):
    code, out, _ = cli.run("lint", "-o", "json", "-f", cli.file(*raws), *flags)
    found = [finding["message"] for finding in json.loads(out)["findings"]]
    assert code == bool(found)
    return found


def test_lint_checks_the_pools_of_a_sharing_affinity_driver(cli):
    plain = [o.device("eth1", fence=False)]
    assert findings(cli, o.affinity_driver(), o.device_slice(plain)) == []
    assert findings(cli, o.device_slice(plain, count=2)) == []
    assert findings(cli, o.affinity_driver(), o.device_slice(plain, count=2)) == [
        f"pool {o.DRIVER}/node-a: Incomplete: 1 of 2 ResourceSlices are there"
    ]


def test_lint_names_an_old_version(cli):
    old = {**o.device_slice(), "apiVersion": "resource.k8s.io/v1beta1"}
    assert findings(cli, old) == ["resource.k8s.io/v1beta1 is not supported; use resource.k8s.io/v1"]


def test_eval_warns_of_a_cost_that_admission_refuses(cli):
    _, _, err = cli.run("eval", "-e", COSTLY["expression"], "--object", cli.file({"vlan": 7}))
    assert err.endswith("write: 'string(parameters.?vlan.hasValue() ? parameters.vlan : 0)'\n")


def node_with(kubelet):
    node = o.node(f"kubelet-{kubelet}")
    node["status"]["nodeInfo"] = {"kubeletVersion": kubelet}
    return node


@pytest.mark.parametrize(
    ("kubelets", "minor"), [([], 37), (["v1.30.1", "v1.36.0", "odd"], 37), (["v1.37.1", "v1.38.0-gke.1"], 38)]
)
def test_the_version_is_that_of_a_newer_kubelet(cli, kubelets, minor):
    simulation = offline.load([cli.file(*BASE, *map(node_with, kubelets))], Options())
    assert simulation.engine.state.options.kubernetes_version == KubernetesVersion(1, minor)


@pytest.mark.parametrize("command", [["simulate"], ["explain", "pod", "p"], ["locks"], ["lint"]])
def test_the_flag_for_the_version_wins(cli, command):
    counters = [{"name": "set", "counters": {"c": {"value": "-1"}}}]
    slices = [
        o.metadata_slice(count=3),
        o.device_slice(count=2),
        o.device_slice(name="c", count=2, sharedCounters=counters),
    ]
    raws = [o.node(), o.device_class(), *slices, o.claim("p", "A"), o.pod("p")]

    def is_refused(*flags):
        return "negative counter" in cli.run(*command, "-f", cli.file(*raws), *flags)[1]

    assert (is_refused(), is_refused("--kubernetes-version", "1.38")) == (False, True)
    raws.append(node_with("v1.38.1"))
    assert (is_refused(), is_refused("--kubernetes-version", "v1.37.2")) == (True, False)
    assert cli.run(*command, "-f", cli.file(*raws), "--kubernetes-version", "1.30")[0] == 2
