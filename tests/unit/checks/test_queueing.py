"""What `doctor` says about Kueue. tests/long/test_kueue.py shows that the warnings come true."""

import pytest
import yaml
from harness.builders.kueue_objects import config_map, flavor, topology, waiting_pod, workload
from harness.upstream.kueue import manual

from sharing_affinity.checks import kueue

HOST = "kubernetes.io/hostname"
OLD = "config.kueue.x-k8s.io/v1beta1"
ALL_PODS = {"manageJobsWithoutQueueName": True, "integrations": {"frameworks": ["batch/job", "pod"]}}


def namespace(name, **labels):
    return {"metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}}}


def said(findings):
    findings = list(findings)
    assert all(one.verdict == ("unknown" if "not checked" in one.found else "warning") for one in findings)
    return "\n".join(finding.found for finding in findings)


def judged(config, *namespaces):
    own = namespaces or [namespace("sharing-affinity-system")]
    return said(kueue.configuration(config_map(yaml.safe_dump(config)), own))


def test_the_manuals_configuration_gets_no_warning():
    (config,) = manual("configuration.yaml")
    own = [namespace(f"sharing-affinity-{name}") for name in ("system", "placeholders", "drivers")]
    assert judged(config | ALL_PODS, *own) == ""


@pytest.mark.parametrize(
    ("config", "blocks"),
    [
        ({}, False),
        ({"waitForPodsReady": {"timeout": "5m"}}, False),
        ({"waitForPodsReady": {"blockAdmission": True}}, True),
        ({"apiVersion": OLD, "waitForPodsReady": {"enable": True}}, True),
        ({"apiVersion": OLD, "waitForPodsReady": {"enable": True, "blockAdmission": False}}, False),
        ({"apiVersion": OLD, "waitForPodsReady": {"blockAdmission": True}}, False),
    ],
)
def test_block_admission_has_the_default_of_its_version(config, blocks):
    assert ("admits no other job" in judged(config)) == blocks


@pytest.mark.parametrize(
    ("changes", "gated"),
    [
        ({}, "ours, batch"),
        ({"manageJobsWithoutQueueName": False}, ""),
        ({"integrations": None}, ""),
        ({"integrations": {"frameworks": ["deployment"]}}, "ours, batch"),
        ({"managedJobsNamespaceSelector": {"matchLabels": {"queued": "yes"}}}, "batch"),
        ({"managedJobsNamespaceSelector": {}}, "ours, batch, kube-system, kueue-system"),
    ],
)
def test_namespaces_in_which_kueue_gates_all_pods(changes, gated):
    own = [
        namespace("ours"),
        namespace("batch", queued="yes"),
        *map(namespace, ("kube-system", "kueue-system")),
    ]
    assert judged(ALL_PODS | changes, *own).partition(" in namespace ")[2] == gated


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("a: [", "it is not YAML"),
        ("", "not an object"),
        ("waitForPodsReady: {blockAdmission: often}", "waitForPodsReady.blockAdmission is "),
    ],
)
def test_a_broken_configuration_is_named(text, problem):
    found = said(kueue.configuration(config_map(text), []))
    assert "ConfigMap kueue-system/kueue-manager-config" in found
    assert problem in found


def test_only_flavors_that_choose_among_nodes_with_shared_devices_are_named():
    flavors = [
        flavor("hosts", topologyName="hosts", nodeLabels={"pool": "nics"}),
        flavor("elsewhere", topologyName="hosts", nodeLabels={"pool": "cpus"}),
        flavor("racks", topologyName="racks", nodeLabels={"pool": "nics"}),
        flavor("dangling", topologyName="gone", nodeLabels={"pool": "nics"}),
        {"metadata": {"name": "plain"}},
    ]
    choosing = kueue.choosing_nodes(flavors, [topology("hosts", "rack", HOST), topology("racks", "rack")])
    (finding,) = kueue.topologies(choosing, [{"metadata": {"labels": {"pool": "nics"}}}])
    assert finding.found.startswith("in ResourceFlavor hosts,")


def test_only_queued_pods_that_the_operator_refuses_hold_quota():
    ending, unqueued, untold = (waiting_pod(name) for name in ("ending", "unqueued", "untold"))
    ending["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    del unqueued["metadata"]["annotations"], untold["status"]["conditions"]
    assert kueue.waiting([waiting_pod("job"), ending, unqueued, untold]) == {"default/job"}
    assert said(kueue.held_quota(set())) == ""


def test_only_waiting_jobs_without_a_priority_of_their_pods_are_named():
    workloads = [
        workload("alone", "high"),
        workload("both", "higher", priorityClassName="urgent"),
        workload("none", None),
        workload("running", "highest"),
    ]
    found = said(kueue.priorities({"default/alone", "default/both", "default/none"}, workloads))
    assert found.startswith("jobs of WorkloadPriorityClass high wait")
