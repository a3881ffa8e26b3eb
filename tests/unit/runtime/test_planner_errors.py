"""An exception of a planner is counted, and ends no loop."""

from unittest.mock import AsyncMock, Mock

import pytest
from harness.control_plane.background import in_background
from harness.engine.node_groups import node_group
from harness.runtime.controllers import Lead, Silent, controller, until

from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.features.node_groups.steering import Steering
from sharing_affinity.engine.reports import inventory
from sharing_affinity.engine.types import Review
from sharing_affinity.kube.kinds import TAINT_RULES
from sharing_affinity.runtime import workload_reads
from sharing_affinity.runtime.app.driver_handlers import Fences
from sharing_affinity.runtime.reporting import others_affected
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.scaling import planning, reconciler
from sharing_affinity.runtime.scaling.planning import Planning


def errors(metrics, planner):
    return metrics.registry.get_sample_value("sharing_affinity_planner_errors_total", {"planner": planner})


def test_preemption_planning_errors_are_counted_in_the_metric():
    metrics = Metrics()
    metrics.show_review(Review())
    metrics.show_review(Review(errors=(KeyError("pod"), ValueError("node"))))
    assert errors(metrics, "preemption") == 2


@pytest.mark.parametrize(
    ("owner", "method"),
    [
        (planning, "queue_revision"),
        (NodePlanner, "plan"),
        (Metrics, "show_scale_up"),
        (NodeGroups, "orphans"),
        (reconciler, "fleet_of"),
        (Steering, "review"),
    ],
)
async def test_node_group_tasks_count_an_exception_and_retry(owner, method, monkeypatch):
    engine, metrics, group, broken = Engine(), Metrics(), node_group(), Mock(side_effect=KeyError("bug"))
    engine.observe(Applied(group))
    monkeypatch.setattr(owner, method, broken)
    tested = controller(engine, lead=Lead(leading=True))
    writes = AsyncMock(**{"problem.return_value": None, "carry_out.return_value": 0})
    plans = Planning(tested, metrics, lambda: True)
    around = reconciler.Surroundings(None, tested, Lead(), plans, writes, Silent(), metrics)
    groups = reconciler.NodeGroups(around)
    groups.follow(group["metadata"]["name"], group["metadata"]["uid"])
    async with in_background(tested.run(), groups.run()):
        await until(lambda: 2 <= broken.call_count == errors(metrics, "scale-up"))


@pytest.mark.real_time
@pytest.mark.parametrize(("owner", "name"), [(others_affected, "replay"), (inventory, "inventory")])
async def test_failed_adoption_forecast_is_counted_and_reported_as_incomplete(owner, name, monkeypatch):
    monkeypatch.setattr(owner, name, Mock(side_effect=KeyError("bug")))
    metrics, tested = Metrics(), controller()
    monkeypatch.setattr(others_affected.snapshot, "read", AsyncMock(return_value=[]))
    client = AsyncMock(**{"request.return_value": {}})
    fences = Fences(client, tested.ask, tested.now, lambda: True, TAINT_RULES, metrics)
    async with in_background(tested.run()):
        outlook = await fences.others.show("nic.example.com", "uid", 1, is_first=True)
    assert (outlook.complete, outlook.stranded) == (False, ())
    assert errors(metrics, "adoption") == 1


async def test_workload_reads_are_retried_after_an_exception(monkeypatch):
    engine, metrics = Engine(Options(repack=True)), Metrics()
    monkeypatch.setattr(workload_reads.workloads, "read", AsyncMock(side_effect=KeyError("bug")))
    tested = controller(engine, lead=Lead(leading=True))
    async with in_background(tested.run(), workload_reads.run(None, tested, None, metrics)):
        await until(lambda: not tested.obstacles())
        await tested.ask(lambda engine: engine.state.workloads().templates("default", "nic"))
        await until(lambda: errors(metrics, "preemption") >= 2)
