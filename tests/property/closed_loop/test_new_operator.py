"""The operator is replaced while a workload restarts, and a pod of equal priority has waited for longer."""

import pytest
from harness.closed_loop.cluster import REFUSED, TICK
from harness.closed_loop.restarting import Restarting
from harness.closed_loop.situations import WAITER, WEB, start
from harness.closed_loop.workloads import ONE_DEVICE, Want

from sharing_affinity.engine import Applied

RIVALS = {
    "pod": WAITER._replace(controller=""),
    "workload": WAITER._replace(controller="Deployment"),
    "changed workload": WAITER._replace(controller="Deployment", revision=1),
}
JOB = WEB._replace(app="migrate", controller="Job")


def one_device():
    cluster = Restarting(ONE_DEVICE, "off", 0, repack=False)
    cluster.add_node()
    return cluster


def change_setting(cluster, old):
    new = old._replace(revision=1, wants=(Want("b"),))
    cluster.restart({old: new}, lambda ask: 0)
    cluster.wait(2 * TICK)
    return new


def test_the_cluster_model_allocates_generated_claims_early_and_marks_refused_pods():
    cluster = one_device()
    start(cluster, WEB)
    statuses = [event.raw.get("status") or {} for event, _ in cluster.journal if isinstance(event, Applied)]
    fields = [field for status in statuses for field in status]
    assert fields.index("allocation") < fields.index("resourceClaimStatuses")
    (pending,) = start(cluster, WAITER)
    cluster.wait(TICK)
    assert cluster.objects["Pod", *cluster.key(pending)]["status"]["conditions"] == [REFUSED]


@pytest.mark.parametrize("successor", ["run", "fail_over_to_standby", "start_new_process"])
@pytest.mark.parametrize("rival", RIVALS)
@pytest.mark.parametrize("controller", ["Deployment", "StatefulSet"])
def test_a_workload_that_waits_for_a_job_gets_its_device_back(controller, rival, successor):
    cluster, old = one_device(), WEB._replace(app="www", controller=controller)
    start(cluster, old, 3)
    (job,) = start(cluster, JOB)
    start(cluster, RIVALS[rival])
    new = change_setting(cluster, old)
    assert len(cluster.waiting()) == 4
    getattr(cluster, successor)()
    cluster.run()
    cluster.wait(3 * TICK)
    cluster.change(cluster.key(job), "status", phase="Succeeded")
    cluster.retire(JOB)
    cluster.come_to_rest()
    assert len(cluster.nodes_of(new)) == 3


@pytest.mark.parametrize("rival", RIVALS)
def test_a_workload_restarted_during_an_operator_outage_goes_before_an_older_refused_one(rival):
    cluster, old = one_device(), WEB._replace(app="www", controller="Deployment")
    start(cluster, RIVALS[rival], 0)
    cluster.wait(TICK)
    start(cluster, old, 3)
    start(cluster, RIVALS[rival])
    cluster.wait(TICK)
    cluster.is_down = True
    new = change_setting(cluster, old)
    cluster.start_new_process()
    cluster.run()
    cluster.come_to_rest()
    assert len(cluster.nodes_of(new)) == 3
