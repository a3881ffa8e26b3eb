"""Pods land where kube-scheduler alone puts them, at the first try. The benchmark `placement` times this."""

import pytest
from harness.workloads import WORKLOADS
from harness.workloads.stage import cluster_with_operator, play

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def cluster():
    with cluster_with_operator() as started:
        yield started


@pytest.mark.parametrize("shared", [False, True], ids=["kube-scheduler", "operator"])
@pytest.mark.parametrize("name", WORKLOADS)
def test_workload_is_placed_as_expected_by_kube_scheduler_and_by_the_operator(cluster, name, shared):
    """The assertions are those of the workload."""
    play(cluster, name, shared=shared)
