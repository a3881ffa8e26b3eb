"""After the system time is set, every task still tells the engine the time of the control loop."""

import time
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from harness.control_plane.background import in_background
from harness.engine.node_groups import node_group
from harness.runtime.controllers import Lead, Silent, controller, until

from sharing_affinity.api.kubernetes_version import version_of_server
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.features.node_groups.steering import Steering
from sharing_affinity.engine.reports import lock_table
from sharing_affinity.kube.kinds import TAINT_RULES
from sharing_affinity.runtime import server_version
from sharing_affinity.runtime.app.driver_handlers import Fences
from sharing_affinity.runtime.reporting.driver_conditions import DriverConditions
from sharing_affinity.runtime.reporting.others_affected import OthersAffected
from sharing_affinity.runtime.scaling import reconciler
from sharing_affinity.runtime.scaling.planning import Planning
from sharing_affinity.runtime.scaling.reconciler import NodeGroups, Surroundings

GROUP = node_group()


def leads():
    return True


def conditions(tested):
    return DriverConditions(
        None,
        pacer=None,
        ask=tested.ask,
        blind=tested.blind,
        leading=leads,
        rules_served=leads,
        failing=print,
        now=tested.now,
        wall=None,
    ).run()


def others(tested):
    return OthersAffected(None, tested.ask, tested.now, leads).run()


def fence(tested):
    client = AsyncMock(**{"request.return_value": {"metadata": {}}})
    return Fences(client, tested.ask, tested.now, leads, TAINT_RULES).keep("unseen.example.com")


def upgrade(tested):
    client = AsyncMock(**{"request.return_value": {"gitVersion": "v1.37.0"}})
    return server_version.follow(client, tested, version_of_server({"gitVersion": "v1.36.0"}))


def planning(tested):
    return Planning(tested, Silent(), leads).run()


def groups(tested):
    writes = AsyncMock(**{"problem.return_value": None, "carry_out.return_value": 0})
    plans = SimpleNamespace(latest=None, resting={}, run=AsyncMock())
    made = NodeGroups(Surroundings(None, tested, Lead(), plans, writes, Silent(), Silent()))
    made.follow(GROUP["metadata"]["name"], GROUP["metadata"]["uid"])
    return made.run()


@pytest.mark.parametrize(
    ("task", "owner", "method"),
    [
        (conditions, lock_table, "driver_statuses"),
        (others, lock_table, "driver_statuses"),
        (fence, lock_table, "driver_statuses"),
        (upgrade, Engine, "follow"),
        (planning, NodePlanner, "plan"),
        (groups, reconciler, "fleet_of"),
        (groups, Steering, "review"),
    ],
)
async def test_setting_the_system_time_does_not_move_the_time_of_the_engine(task, owner, method, monkeypatch):
    told, original = [], getattr(owner, method)

    def noting(*arguments):
        told.extend(one for one in arguments if isinstance(one, float))
        return original(*arguments)

    monkeypatch.setattr(owner, method, noting)  # a new engine binds the reports
    engine = Engine()
    engine.observe(Applied(GROUP))
    tested = controller(engine, lead=Lead(leading=True))
    assert not told
    began = tested.now()
    monkeypatch.setattr(time, "time", lambda: began + 86400)
    async with in_background(tested.run(), task(tested)):
        await until(lambda: told)

    assert began <= told[0] <= tested.now()
