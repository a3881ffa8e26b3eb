"""dra-driver-cpu, unchanged, on a real kubelet with the machine's CPUs. Its claims have no settings."""

import re

import pytest
import yaml
from harness.builders import recipes
from harness.released_drivers.cpu import Cpu, cpus
from harness.released_drivers.node import VERIFIED, Node, cluster_with_operator

from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

PAGE = (ROOT / "docs/tasks/similar-pods.md").read_text()
(TIERS,) = recipes.objects("gpu-tiers", "SharingAffinityDriver")
TIER = "example.com/tier"
#: The object, two pods that it keeps apart, and their locks.
RULES = {
    "namespace": (
        yaml.safe_load(re.search(r"### dra-driver-cpu\n.*?```yaml\n(.*?)```", PAGE, re.DOTALL)[1]),
        ({"namespace": "team-a"}, {"@namespace": "team-a"}),
        ({"namespace": "team-b"}, {"@namespace": "team-b"}),
    ),
    "label": (
        TIERS | {"metadata": {"name": Cpu.name}},
        ({"labels": {TIER: "online"}}, {"tier": "online"}),
        ({}, {"tier": "none"}),
    ),
}
each_rule = pytest.mark.parametrize("rule", RULES)


@pytest.fixture(scope="module")
def driver():
    with cluster_with_operator("cpu") as cluster:
        made = Cpu(cluster)
        made.start()
        yield made


@pytest.fixture
def node(driver):
    made = Node(driver)
    yield made
    made.clear()


def assert_each_has_a_cpu_of_one_device(node, one, other):
    first, second = cpus(node, one), cpus(node, other)
    assert (len(first), len(second), len(first | second)) == (1, 1, 2)
    assert node.device(one) == node.device(other)


@each_rule
def test_kube_scheduler_alone_mixes_the_pods(node, driver, rule):
    _, (ours, _), (theirs, _) = RULES[rule]
    node.start("first", driver.template(), **ours)
    node.start("stranger", driver.template(), **theirs)

    assert_each_has_a_cpu_of_one_device(node, "first", "stranger")


@each_rule
def test_only_similar_pods_share_a_numa_node(node, driver, rule):
    adopted, (ours, our_lock), (theirs, their_lock) = RULES[rule]
    node.adopt(adopted)
    node.start("first", driver.template(), **ours)
    device = node.device("first")

    node.start("stranger", driver.template(), **theirs)
    assert node.waits("stranger")
    node.start("second", driver.template(), **ours)
    assert_each_has_a_cpu_of_one_device(node, "first", "second")
    assert node.locks() == {device: our_lock}

    node.delete("first")
    node.delete("second")
    assert len(cpus(node, "stranger")) == 1
    assert node.locks() == {device: their_lock}


def test_a_pod_without_a_claim_runs_on_the_free_cpus_of_a_locked_device(node, driver):
    """The manual warns of this."""
    node.adopt(RULES["namespace"][0])
    node.start("holder", driver.template(), namespace="team-a")
    taken = cpus(node, "holder")

    node.start("plain", namespace="team-b")

    free = cpus(node, "plain")
    assert free.isdisjoint(taken)
    assert len(free | taken) == sum(int(one["capacity"]["dra.cpu/cpu"]["value"]) for one in driver.devices())


@each_rule
def test_verify_needs_no_file(node, rule, tmp_path):
    node.adopt(RULES[rule][0])

    assert node.verify(tmp_path) == VERIFIED
