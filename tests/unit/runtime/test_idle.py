"""The tasks beside the control loop rest while nothing changes, and wake up when something does."""

import asyncio
import itertools
import time
from collections import Counter
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from harness.builders import objects as o
from harness.builders.apps import template
from harness.control_plane.background import in_background
from harness.engine.node_groups import POOL, node_group
from harness.engine.worlds import START
from harness.runtime.loops import Loops

from sharing_affinity.affinity import locks
from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.sharing.extended_resources import Shape
from sharing_affinity.api.sharing.placeholders import Placeholders
from sharing_affinity.engine import Engine, Options
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.fleet import fleet_of
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.reports import inventory, lock_table, mixed_keys
from sharing_affinity.engine.types import LockPreemption
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.runtime.reporting import others_affected
from sharing_affinity.runtime.scaling import reconciler

REPORTS = ("inventory", "classes_and_pools", "mixed_devices", "driver_statuses", "fleet_of")
SCANS = (*REPORTS, "plan", "orphans")
EVERYTHING = Options(lock_preemption=LockPreemption.EVICT, repack=True)
TEMPLATE_READS = ("GET", "resourceclaimtemplates")


@pytest.fixture
def calls(monkeypatch):
    counted = Counter()

    def count(owner, name):
        original = getattr(owner, name)

        def counting(*arguments, **named):
            counted[name] += 1
            return original(*arguments, **named)

        monkeypatch.setattr(owner, name, counting)

    count(inventory, "inventory")
    count(inventory, "classes_and_pools")
    count(mixed_keys, "mixed_devices")
    count(lock_table, "driver_statuses")
    count(reconciler, "fleet_of")
    count(NodePlanner, "plan")
    count(NodeGroups, "orphans")
    count(others_affected, "replay")
    monkeypatch.setattr(time, "thread_time", float)
    return counted


def holder(name, subnet="a", device="eth1"):
    return o.allocated(o.claim(name, subnet), device), o.pod(name, nodeName="node-a")


def adopted():
    converting = o.device_class()
    converting["metadata"]["labels"] = {EXTENDED_RESOURCES_LABEL: "convert"}
    devices = o.device_slice([o.device(name, fence=False) for name in ("eth1", "eth2")])
    fence = o.affinity_driver(), o.fence_rule(added="2025-01-01T00:00:00Z")
    return converting, o.node(labels=POOL), devices, *fence, *holder("holder")


@asynccontextmanager
async def at_rest(calls, *raws, group=False, **more):
    loops = Loops(EVERYTHING, **more)
    async with in_background(*loops.all()):
        await loops.show(*raws, *[node_group()] * group)
        if group:
            fleet = await loops.controller.ask(
                lambda engine: fleet_of(engine.node_groups, "nics", Placeholders().namespace, 0.0)
            )
            keep = Placeholders().keep_pod(fleet.group, "node-a")
            await loops.show({**keep, "metadata": {**keep["metadata"], "uid": "keep"}})
        await asyncio.sleep(45)
        calls.clear()
        yield loops


@pytest.mark.parametrize("leading", [True, False])
async def test_background_tasks_scan_an_idle_cluster_about_once_a_minute(leading, calls):
    async with at_rest(calls, *adopted(), group=True, leading=leading):
        await asyncio.sleep(120)
    assert calls["replay"] == calls["mixed_devices"] == calls["orphans"] == 0
    assert calls.pop("inventory") <= 2 + 120 / others_affected.PAUSE
    assert max(calls.values()) <= 4, calls


@pytest.mark.parametrize(("leading", "heartbeats"), [(True, (9, 10)), (False, (0,))])
async def test_idle_leader_writes_a_heartbeat_to_drivers_and_node_groups_each_minute(
    leading, heartbeats, calls, monkeypatch
):
    monkeypatch.setattr(others_affected, "apply_status", AsyncMock())  # it never finds its condition stored
    async with at_rest(calls, *adopted(), group=True, leading=leading) as loops:
        loops.client.requests.clear()
        await asyncio.sleep(600)
    requests = loops.client.requests
    assert requests["PATCH", "sharingaffinitydrivers"] in heartbeats
    assert requests["PATCH", "nics"] in heartbeats
    assert requests["PATCH", "sharingaffinitypools"] == requests["PATCH", "sharingaffinityslices"] == 0


async def test_leader_with_a_stale_watch_writes_no_status_heartbeat(calls):
    (feed := listing()).status.synced = True
    async with at_rest(calls, *adopted(), group=True, feeds=[feed]) as loops:
        assert loops.client.requests["PATCH", "sharingaffinitydrivers"]
        feed.fresh = False
        loops.client.requests.clear()
        await asyncio.sleep(600)
    assert not [plural for verb, plural in loops.client.requests if verb == "PATCH"]


async def test_pod_events_trigger_no_scans_for_features_that_are_off(calls):
    async with at_rest(calls, o.device_class(), *o.equipped("node-a")) as loops:
        for number in range(10):
            await loops.show(o.pod(f"plain-{number}", nodeName="node-a", resourceClaims=[]))
            await asyncio.sleep(1)
    assert not any(
        calls[name] for name in ("inventory", "classes_and_pools", "mixed_devices", "plan", "replay")
    )


async def test_scale_up_is_planned_rarely_for_a_pod_that_can_never_fit(calls):
    async with at_rest(calls, *adopted(), o.claim("odd", "a"), o.pod("odd", **o.cpu("99")), group=True):
        await asyncio.sleep(60)
    assert 0 < calls["plan"] <= 8


async def test_claim_template_of_a_new_pod_is_read_at_once_without_scanning_all_pods(calls):
    async with at_rest(calls, *adopted()) as loops:
        entry = {"name": "nic", "resourceClaimTemplateName": Shape(o.CLASS, (1,)).name}
        loops.client.requests.clear()
        await loops.show(o.pod("new", resourceClaims=[entry], schedulingGates=[{"name": "queue"}]))
        await asyncio.sleep(0.1)
        assert loops.client.requests[TEMPLATE_READS]
        assert not calls["inventory"]
        await loops.gone("Pod", "default", "new")
        assert not await loops.controller.ask(lambda engine: engine.state.workload_objects.template_users)


async def test_device_with_mixed_keys_is_found_without_scanning_other_devices(calls, monkeypatch):
    async with at_rest(calls, *adopted(), *holder("other", device="eth2")) as loops:
        monkeypatch.setattr(locks.Ledger, "devices", None)
        loops.client.requests.clear()
        await loops.show(*holder("odd", "b"))
        await asyncio.sleep(2.5)
        assert loops.metric("mixed_devices") == 1
        assert loops.client.requests["PATCH", "sharingaffinitydrivers"] == 1
        await loops.gone("ResourceClaim", "default", "odd")
        await asyncio.sleep(2.5)
        assert loops.metric("mixed_devices") == 0


async def test_new_leader_reports_existing_mixed_devices_and_writes_the_policy_parameter(calls):
    async with at_rest(calls, *adopted(), *holder("odd", "b"), leading=False) as loops:
        loops.lead.leading = True
        await asyncio.sleep(4)
        assert loops.metric("mixed_devices") == 1
        assert loops.client.requests["PATCH", "deviceclasses"]
        loops.lead.leading = False
        await asyncio.sleep(4)
        assert loops.metric("mixed_devices") == 0


async def test_policy_parameter_is_updated_after_a_taint_rule_is_slowly_applied_to_many_pools(
    calls, monkeypatch
):
    slices = [o.device_slice([o.device(fence=False)], pool=f"node-{number}") for number in range(40)]
    async with at_rest(calls, o.device_class(), *slices) as loops:
        with monkeypatch.context() as slow:
            slow.setattr(Engine, "extract", lambda *_: 1)
            slow.setattr("sharing_affinity.runtime.controller.SLICE", 0.0)
            slow.setattr(loops.controller, "_gathering", lambda: 0.1)
            await loops.show(o.fence_rule())
            await asyncio.sleep(3)
        loops.client.requests.clear()
        await asyncio.sleep(3)
        assert loops.client.requests["PATCH", "deviceclasses"] == 1


async def test_idle_node_group_counts_a_new_pending_pod_at_once(calls):
    async with at_rest(calls, *adopted(), *holder("other", device="eth2"), group=True) as loops:
        await loops.show(o.claim("new", "b"), o.pod("new"))
        await asyncio.sleep(2)
        assert loops.metric("node_group_waiting_pods", group="nics") == 1


async def test_node_group_deletes_its_placeholder_when_a_terminating_pod_passes_its_deadline(calls):
    _, pod = holder("holder")
    pod["metadata"]["deletionTimestamp"] = format_time(START + 50)
    async with at_rest(calls, *adopted()[:-1], pod, group=True) as loops:
        loops.client.carry_out = AsyncMock(return_value=0)
        await asyncio.sleep(7)
        assert loops.client.carry_out.call_args.args[1].delete


async def test_workload_scan_is_repeated_when_pods_or_unwatched_claim_templates_change(calls, monkeypatch):
    async with at_rest(calls, *adopted()) as loops:
        await loops.show(*holder("second"))
        await asyncio.sleep(50)
        assert calls["replay"] == 1
        new = {**template("", o.claim("")["spec"]), "metadata": o.meta("new", "default")}
        monkeypatch.setattr(others_affected.snapshot, "read", AsyncMock(return_value=[new]))
        await asyncio.sleep(50)
        assert calls["replay"] == 2


@pytest.mark.parametrize(("cpu", "replays"), [(0, 2), (5, 1)], ids=["a slow answer", "much work"])
async def test_next_workload_scan_is_postponed_by_cpu_time_but_not_by_slow_api_responses(
    cpu, replays, calls, monkeypatch
):
    async with at_rest(calls, *adopted()) as loops:
        monkeypatch.setattr(time, "process_time", itertools.count(0, cpu).__next__)
        monkeypatch.setattr(others_affected.snapshot, "read", lambda *_: asyncio.sleep(5, []))
        for name in ("second", "third"):
            await loops.show(*holder(name))
            await asyncio.sleep(50)
    assert calls["replay"] == replays


def listing():
    status = SimpleNamespace(synced=False, problem="", lists=0)
    return SimpleNamespace(kind=PODS, status=status, fresh=True, age=float)


async def test_background_tasks_do_nothing_until_the_initial_lists_are_complete(calls):
    loops = Loops(EVERYTHING, feeds=[feed := listing()])
    async with in_background(*loops.all()):
        await loops.show(*adopted(), node_group())
        await asyncio.sleep(20)
        assert not calls
        assert not loops.client.requests
        feed.status.synced = True
        await asyncio.sleep(20)
        assert all(calls[name] for name in (*SCANS, "replay"))


@pytest.mark.parametrize(("seconds", "message"), [(5, "has no value"), (40, "did not finish")])
async def test_workload_scan_before_an_adoption_waits_for_the_initial_lists_up_to_a_time_limit(
    seconds, message, calls
):
    loops = Loops(feeds=[feed := listing()])
    async with in_background(loops.controller.run()):
        await loops.show(*adopted())
        asyncio.get_running_loop().call_later(seconds, setattr, feed.status, "synced", True)
        outlook = await loops.others.show(o.DRIVER, "uid", 1)
        assert message in others_affected.condition(outlook)["message"]
        assert loops.controller.now() - START == pytest.approx(min(seconds, others_affected.LIMIT), abs=1)
    assert calls["replay"] == (seconds < others_affected.LIMIT)


async def test_slice_changes_without_pending_pods_update_the_model_for_new_nodes_with_few_plans(calls):
    async with at_rest(calls, *adopted(), *holder("other", device="eth2"), group=True) as loops:
        for slots in ("8", "1"):  # the second change comes just after a refresh of the samples
            await loops.show(o.device_slice([o.device(n, slots, fence=False) for n in ("eth1", "eth2")]))
            await asyncio.sleep(1)
        await asyncio.sleep(15)
        assert calls["plan"] == 3
        await loops.gone("Node", "", "node-a")
        await loops.show(*(raw for name in "xyz" for raw in (o.claim(name, "b"), o.pod(name))))
        await asyncio.sleep(2)
        assert len(loops.planning.latest.groups["nics"].nodes) == 2
