"""With Spread and --move-pods, tiers that come later start too, whatever happens during the moves."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.control_plane.operator import QUICK_LEASE, Process, eventually, running
from harness.control_plane.priorities import cluster_with_priorities
from harness.later_tiers.player import Tiers, draw, play
from harness.real_controllers.steps import seeds_in

pytestmark = pytest.mark.integration


def test_some_histories_of_later_tiers():
    played(seeds_in(os.environ.get("LATER_TIERS_SEEDS", "0-9")))


@pytest.mark.long
def test_32_histories_of_later_tiers():
    played(range(32))


@pytest.mark.long
def test_four_deployments_of_180_pods_run_on_200_gpus():
    flags = "--move-pods", "--log-level=info"
    with cluster_with_priorities() as (cluster, kubeconfig), running(kubeconfig, *flags):
        moved, seconds = play(cluster, Tiers(25, 8, (180,) * 4), None, start_seconds=10, patience=600)
    print(f"{moved} moves; all pods ran {seconds:.0f} s after the last Deployment came")
    assert moved <= 1.1 * 115  # the least that is possible


def played(seeds):
    flags = "--move-pods", "--fence-settle=0", "--cool-down=1", "--reopen-after=5", *QUICK_LEASE
    lock = threading.Lock()

    def fail_over():
        with lock:
            operators[-1].kill()
            operators.append(Process(kubeconfig, *flags))

    def moves_of(seed):
        tiers = draw(seed)
        moved, _ = play(cluster, tiers, fail_over)
        assert 0 < moved <= sum(tiers.replicas[:-1]), (seed, tiers)
        return moved

    with cluster_with_priorities("resourcequota") as (cluster, kubeconfig), ThreadPoolExecutor(10) as pool:
        operators = [Process(kubeconfig, *flags)]
        try:
            eventually("the operator", operators[0].allocating, process=operators[0])
            print(sum(pool.map(moves_of, seeds)), "moves")
        finally:
            operators[-1].stop()
            print(*(line for one in operators for line in one.lines if '"debug"' not in line), sep="\n")
    assert not any(one.said('"level": "error"') for one in operators)
