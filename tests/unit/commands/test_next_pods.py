"""All commands agree on the labels and claims of a workload's next pod."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.rollout_dumps import rolling
from harness.control_plane import extended as x
from harness.engine.rollouts import Rolling, recreate, remedies

from sharing_affinity.api import names
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options

INDEX, JOB_NAME = "batch.kubernetes.io/job-completion-index", "batch.kubernetes.io/job-name"
INDEXED = {"completionMode": "Indexed", "completions": 1}
MANUAL = {"manualSelector": True, "selector": {"matchLabels": {"app": "w"}}}


def stored(raw):
    return {**raw, "metadata": o.meta(raw["metadata"]["name"], "default")}


@pytest.mark.parametrize(
    ("kind", "spec", "label", "is_added"),
    [
        ("Deployment", {}, "pod-template-hash", True),
        ("Deployment", {}, JOB_NAME, False),
        ("ReplicaSet", {}, "pod-template-hash", False),
        ("StatefulSet", {}, "apps.kubernetes.io/pod-index", True),
        ("StatefulSet", {}, "statefulset.kubernetes.io/pod-name", True),
        ("StatefulSet", {}, "controller-revision-hash", True),
        ("DaemonSet", {}, "controller-revision-hash", True),
        ("DaemonSet", {}, "pod-template-generation", True),
        ("Job", {}, "controller-uid", True),
        ("Job", MANUAL, JOB_NAME, False),
        ("Job", INDEXED, INDEX, True),
        ("Job", {}, INDEX, False),
        ("CronJob", {}, JOB_NAME, True),
        ("CronJob", INDEXED, INDEX, True),
    ],
)
def test_a_key_can_read_the_labels_that_kubernetes_adds(cli, kind, spec, label, is_added):
    driver = o.affinity_driver([{"name": "app", "podLabel": label}])
    cluster = o.node(), o.device_class(), o.device_slice(), stored(template("nic", o.claim("x", "A")["spec"]))
    raw = workload(kind.removeprefix("Cron"), "w", "nic", **spec)
    assert cli.run("simulate", "--fail-on-pending", "-f", cli.file(driver, *cluster, raw))[0] == (
        not is_added
    )
    if kind == "CronJob":
        raw |= {"kind": kind, "spec": {"schedule": "@daily", "jobTemplate": {"spec": raw["spec"]}}}
    assert ("all pods wait" in cli.run("lint", "-f", cli.file(driver, *cluster, raw))[2]) != is_added
    found = findings([*cluster, stored(raw)], Proposal((o.DRIVER,), (driver,)), Options(), "default")
    assert any(one.verdict == "wrong" for one in found) != is_added


@pytest.mark.parametrize(("choice", "warns"), [("convert", True), ("keep", False)])
def test_lint_counts_the_pods_whose_extended_resource_is_converted(cli, choice, warns):
    device_class = o.device_class(config=[o.nic("A")], extendedResourceName="example.com/nic")
    device_class["metadata"]["labels"] = x.CONVERT
    asks = {"containers": [x.container({"example.com/nic": "1"})], "resourceClaims": []}
    metadata = {"name": "default", "labels": {names.EXTENDED_RESOURCES_LABEL: choice}}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    driver = o.affinity_driver([{"name": "app", "podLabel": "example.com/app"}])
    file = cli.file(driver, device_class, namespace, workload("Deployment", "w", "", asks))
    assert ('did you mean "app"' in cli.run("lint", "-f", file)[2]) == warns


@pytest.mark.parametrize("in_template", [True, False])
def test_rollout_remedy_relies_on_a_label_only_if_the_pod_template_has_it(in_template):
    driver = o.affinity_driver([{"name": "tier", "podLabel": "tier"}])
    w = Rolling(o.node(), driver, o.device_slice([o.device()]))
    web = stored(workload("Deployment", "web", "nic", replicas=2, strategy=rolling(1, 0)))
    web["spec"]["template"]["metadata"]["labels"] |= {"tier": "b"} if in_template else {}
    w.show(web, {**web, "kind": "ReplicaSet", "metadata": o.meta("web-b", "default")})
    for name, tier in ("web-0", "a"), ("web-1", "a"), ("web-new", "b"):
        w.start(name, None, owner=f"ReplicaSet/web-{tier}", labels={"pod-template-hash": tier, "tier": tier})
    assert (recreate(2) in remedies(w)) == in_template
