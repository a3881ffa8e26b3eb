"""The other features keep their promises for a driver that keeps its setting, simulated in the model."""

import pytest
from harness.builders import objects as o
from harness.closed_loop import workloads
from harness.closed_loop.contests import Contest
from harness.closed_loop.history import History
from harness.closed_loop.restarts import Restarts
from harness.closed_loop.situations import WAITER, WEB, outcome, spread, start

from sharing_affinity.engine.reports.lock_table import lock_table


@pytest.fixture
def keeps_setting(monkeypatch):
    setting = workloads.setting

    def keeping(*arguments):
        driver, *others = setting(*arguments)
        return [{**driver, "spec": {**driver["spec"], "keepsSetting": True}}, *others]

    monkeypatch.setattr(workloads, "setting", keeping)


@pytest.mark.usefixtures("keeps_setting")
@pytest.mark.parametrize("kind", [History, Contest, Restarts])
@pytest.mark.parametrize(
    "seeds", [range(3), pytest.param(range(3, 100), marks=pytest.mark.long)], ids=["some", "many"]
)
def test_predictions_hold_in_random_histories_for_a_driver_that_keeps_its_setting(kind, seeds):
    for seed in seeds:
        history = kind(seed)
        assert not [*map(str, history.play())], seed
        assert all(pool.extractors_hash for pool in lock_table(history.cluster.engine.state) if pool.status)


@pytest.mark.parametrize("controller", ["ReplicaSet", "StatefulSet"])
def test_a_moved_replica_does_not_return_to_the_old_device_that_still_has_its_setting(controller):
    cluster = spread(WEB._replace(controller=controller))
    cluster.show(o.affinity_driver(keepsSetting=True))
    start(cluster, WAITER)
    assert outcome(cluster) == (2, [])
