"""Only the leader writes views, and views of existing pools stay."""

import asyncio
import dataclasses
import datetime
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, cast

import pytest
from harness.control_plane.background import in_background
from harness.runtime.controllers import until
from harness.runtime.virtual_time import now, spend

from sharing_affinity.engine import DeviceLock, DeviceState, PoolId, PoolLocks, SliceStatus
from sharing_affinity.engine.types import Holder
from sharing_affinity.kube import client, errors
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting import statuses, views
from sharing_affinity.runtime.reporting.views import Views, view_name

DRIVER = "net.example.com"
POOLS = [f"node-{number}" for number in range(50)]


class Server:
    """Keeps views by their pools. ``between`` is called before every request."""

    def __init__(self, **stored: PoolLocks) -> None:
        self.views = {pool: view_body(pool, statuses.pool_status(locks)) for pool, locks in stored.items()}
        self.asked: list[tuple[str, str]] = []
        self.between: Callable[[], None] = lambda: None

    async def request(self, method: str, path: str, body: Any = None, params: Any = None, **_: Any) -> Any:
        self.between()
        await asyncio.sleep(0)
        name = path.partition("/sharingaffinitypools/")[2].partition("/")[0]
        pool = next((pool for pool in (*self.views, *POOLS) if view_name(*pool_id(pool)) == name), "")
        self.asked.append((method, pool))
        if method == "PATCH":
            view = self.views.setdefault(pool, view_body(pool))
            view["status"] = body.get("status", view["status"])
            return view
        if method == "DELETE":
            return self.views.pop(pool)
        begin = int(params.get("continue", 0))
        end = begin + int(params["limit"])
        more = {"continue": str(end)} if end < len(self.views) else {}
        return {"metadata": more, "items": list(self.views.values())[begin:end]}


def view_body(pool: str, status: Any = None) -> dict[str, Any]:
    metadata = {"name": view_name(DRIVER, pool)}
    return {"metadata": metadata, "spec": {"driver": DRIVER, "pool": pool}, "status": status}


class Lead:
    leading = True


def locks(pool: str) -> PoolLocks:
    return PoolLocks(DRIVER, pool, 1, pool, True, "Joined", "", (), ())


def pool_id(pool: str) -> PoolId:
    return (DRIVER, pool)


@asynccontextmanager
async def running(server: Server, lead: Lead) -> AsyncIterator[Views]:
    views = Views(
        cast(Any, server),
        pacer=Pacer(1000, 1000, clock=now),
        wall=lambda: datetime.datetime.now(datetime.UTC),
        leading=lambda: lead.leading,
        interval=0.001,
    )
    async with in_background(views.run()):
        yield views


async def test_former_leader_writes_no_pool_status() -> None:
    """A late view would replace that of the new leader, which writes each view only once."""
    server, lead = Server(), Lead()

    def lose() -> None:
        lead.leading = False

    server.between = lose
    async with running(server, lead) as views:
        views.show_pools(map(pool_id, POOLS), map(locks, POOLS))
        await until(lambda: server.asked)
        await asyncio.sleep(0.05)
        assert {name for _, name in server.asked} == {"node-0"}

        # The replica leads again, and gets all states again.
        server.between, lead.leading = lambda: None, True
        await asyncio.sleep(0.05)
        assert {name for _, name in server.asked} == {"node-0"}


async def test_new_leader_writes_only_pool_objects_that_are_outdated() -> None:
    """A large cluster has thousands of views, and few of them change from one leader to the next."""
    old = dataclasses.replace(locks("changed"), message="old")
    server = Server(same=locks("same"), changed=old, deleted=locks("deleted"))
    async with running(server, Lead()) as views:
        present = ["same", "changed"]
        views.lead(map(pool_id, present))
        views.show_pools(map(pool_id, present), map(locks, present))
        await until(lambda: len(server.views) == 2 and len(server.asked) == 3)
        await asyncio.sleep(0.05)
    assert sorted(server.asked) == [("DELETE", "deleted"), ("GET", ""), ("PATCH", "changed")]


async def test_new_leader_lists_the_pool_objects_of_a_large_cluster_in_pages() -> None:
    every = [f"rack-{number}" for number in range(600)]
    server = Server(**{pool: locks(pool) for pool in every})
    async with running(server, Lead()) as views:
        views.lead(map(pool_id, every))
        views.show_pools(map(pool_id, every), map(locks, every))
        await until(lambda: not views._pools)
    assert server.asked == [("GET", ""), ("GET", "")]


async def test_failed_status_write_from_an_earlier_leader_term_does_not_recreate_a_deleted_pool() -> None:
    """The API server was away, so the lease was lost, and the pool was deleted before it was held again."""
    server = Server(deleted=locks("deleted"))
    async with running(server, Lead()) as views:

        def fail() -> None:
            server.between = lambda: None
            views.lead([])
            raise errors.NoAnswerError("no answer in 30.0 s")

        server.between = fail
        views.show_pools([pool_id("deleted")], [locks("deleted")])
        await until(lambda: ("GET", "") in server.asked)
        await asyncio.sleep(0.05)
    assert server.asked == [("GET", ""), ("DELETE", "deleted")]


async def test_status_updates_of_many_pools_do_not_block_the_control_loop(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One rule may concern every pool of the cluster, and change none of their views."""
    seen: list[int] = []
    turns = 0

    async def unchanged(*_: object) -> None:
        seen.append(turns)

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            spend(0.001)
            await asyncio.sleep(0)

    async with in_background(others()), running(Server(), Lead()) as views:
        monkeypatch.setattr(views, "_pool", unchanged)
        views.show_pools(map(pool_id, POOLS), map(locks, POOLS))
        await until(lambda: len(seen) == len(POOLS))
    assert len(set(seen)) == len(POOLS)


def keeping(pool, subnet="a", retention=1.0):
    device = DeviceLock("eth1", DeviceState.CLEAN, (), (), (), last_setting=(("subnet", subnet),))
    devices = (dataclasses.replace(device, retention=retention),)
    return dataclasses.replace(locks(pool), devices=devices, extractors_hash="hash")


async def show(views, table):
    views.show_pools([pool_id(table.pool)], [table])
    await asyncio.sleep(0.05)


class Restorer:
    def __init__(self):
        self.pools, self.ends = [], []

    async def restore(self, views):
        self.pools += (pools := [view["spec"]["pool"] for view in views])
        return list(map(pool_id, pools))

    def end(self, problem=""):
        self.ends.append(problem)


async def test_last_device_settings_are_restored_once_and_before_any_pool_status_is_written():
    """The first list fails, so the state that waits to be written is from before the restore."""
    server, restorer = Server(kept=keeping("kept"), plain=locks("plain"), copy=keeping("copy")), Restorer()
    server.views["copy"]["metadata"]["name"] = "another"

    def fail():
        server.between = lambda: None
        raise errors.ApiError(403, "Forbidden", "no")

    server.between = fail
    async with running(server, Lead()) as views:
        views.lead(map(pool_id, server.views), restorer)
        await show(views, locks("kept"))
        views.lead(map(pool_id, server.views))  # as after an audit
        await show(views, keeping("kept"))
    assert (restorer.pools, restorer.ends) == (["kept"], ["403 Forbidden: no", ""])
    assert server.asked == [("GET", "")] * 2


async def test_pool_status_is_written_for_a_changed_last_setting_but_not_for_a_changed_retention():
    server = Server(kept=keeping("kept"))
    async with running(server, Lead()) as views:
        views.lead([pool_id("kept")])
        await show(views, keeping("kept", retention=2.0))
        assert server.asked == [("GET", "")]
        await show(views, keeping("kept", "b", retention=3.0))
    assert server.asked[1:] == [("PATCH", "kept")]
    assert server.views["kept"]["status"]["devices"][0]["retention"] == 3.0


@pytest.mark.parametrize(
    ("changes", "stays"),
    [
        ({"reason": "Incomplete"}, True),
        ({"reason": "Incomplete", "extractors_hash": "new"}, False),
        ({}, False),
    ],
)
async def test_status_of_an_incomplete_pool_keeps_the_last_settings_of_missing_devices(changes, stays):
    server = Server(kept=keeping("kept"))
    async with running(server, Lead()) as views:
        views.lead([pool_id("kept")])
        for _ in range(2):
            await show(views, dataclasses.replace(keeping("kept"), devices=(), **changes))
    row = {"name": "eth1", "state": "Unknown", "lastSetting": {"subnet": "a"}, "retention": 1.0}
    assert server.views["kept"]["status"]["devices"] == [row] * stays
    assert server.asked[1:] == [("PATCH", "kept")]


def holder(number: int) -> Holder:
    return Holder("ns", f"claim-{number}", f"uid-{number}", "nic", f"share-{number}", (("subnet", "a"),), ())


def pool(**changes: Any) -> PoolLocks:
    held = tuple(holder(number) for number in range(20))
    fields: dict[str, Any] = {
        "driver": "nic.sharingaffinity.dev",
        "pool": "node-a",
        "generation": 3,
        "node": "node-a",
        "status": True,
        "reason": "Joined",
        "message": "",
        "extractors": (("subnet", "object.subnet"),),
        "devices": (
            DeviceLock("eth1", DeviceState.CLEAN, (), (), (("slots", "0", "16"),)),
            DeviceLock("eth2", DeviceState.LOCKED, (("subnet", "a"),), held, (("slots", "20", "16"),)),
            DeviceLock("eth10", DeviceState.UNRECONSTRUCTABLE, (), held[:1], (), "no keys"),
        ),
    }
    return PoolLocks(**{**fields, **changes})


def test_pool_status_marks_closed_devices_without_naming_the_preemptor() -> None:
    devices = tuple(
        dataclasses.replace(device, closed_for=("secret", "waiter")) for device in pool().devices[:2]
    )
    status = statuses.pool_status(pool(devices=(*devices, pool().devices[2])))

    assert status["summary"] == "eth2 subnet=a (20, closed), eth10 Unreconstructable (1), eth1 (closed)"
    assert status["counts"]["closed"] == 2
    assert [device.get("closed") for device in status["devices"]] == [True, None, True]
    assert "secret" not in str(status)
    assert "waiter" not in str(status)


def test_pool_status_has_summary_counts_locks_and_free_capacity() -> None:
    status = statuses.pool_status(pool())

    assert status["summary"] == "eth2 subnet=a (20), eth10 Unreconstructable (1)"
    assert status["counts"] == {"devices": 3, "clean": 1, "locked": 1, "blocked": 1, "holders": 21}
    assert [device["name"] for device in status["devices"]] == ["eth2", "eth10", "eth1"]
    locked = status["devices"][0]
    assert locked["lock"] == {"subnet": "a"}
    assert (len(locked["holders"]), locked["holderCount"]) == (16, 20)
    assert locked["freeCapacity"] == {"slots": "0"}
    assert status["devices"][2]["freeCapacity"] == {"slots": "16"}
    assert status["conditions"][0] == {"type": "Usable", "status": "True", "reason": "Joined", "message": ""}


@pytest.mark.parametrize("value", ["a", "\u20ac" * 10_000, "\0" * 10_000])
def test_pool_status_stays_below_the_size_limit_of_etcd(value: str) -> None:
    """Names and values are the tenants' to choose. The server adds to it who wrote which field."""
    held = tuple(Holder("n" * 63, "c" * 253, "u" * 36, "r" * 63, "s" * 36, (), ()) for _ in range(20))
    keys = tuple((f"key{number}", value) for number in range(8))
    capacity = tuple((f"{'d' * 63}/c{number}", "1", "2") for number in range(16))
    many = [DeviceLock(f"eth{number}", DeviceState.LOCKED, keys, held, capacity) for number in range(2000)]
    status = statuses.pool_status(pool(devices=tuple(many)))

    assert len(client._encode("PATCH", "view", status)) < 2**20 * 3 / 4
    assert len(status["devices"]) > 20
    assert status["counts"]["devices"] == 2000
    assert list(status["devices"][0]["lock"]) == [f"key{number}" for number in range(8)]


def test_names_of_pool_objects_are_valid_dns_names_and_unique() -> None:
    names = {
        views.view_name(*ids)
        for ids in [
            ("d.example.com", "p"),
            ("d.example.com", "p/q"),
            ("d.example.com", "p-q"),
            ("d", "P_q"),
            ("d", "x" * 300),
        ]
    }

    assert len(names) == 5
    for name in names:
        assert len(name) <= 253
        assert name == name.lower()
        assert all(part.strip("-") == part and part for part in name.split(".")), name


def test_a_condition_keeps_its_time_until_its_status_changes() -> None:
    status = SliceStatus(True, "Compiled", "", False, "Unfenced", "eth1 carries no fence")
    wanted = statuses.slice_conditions(status, 4)
    stored = [
        {"type": "Accepted", "status": "True", "lastTransitionTime": "old"},
        {"type": "Joined", "status": "True", "lastTransitionTime": "old"},
    ]

    kept = statuses.keep_times(wanted, stored, "now")

    assert [(c["type"], c["lastTransitionTime"]) for c in kept[:2]] == [
        ("Accepted", "old"),
        ("Joined", "now"),
    ]
    assert kept[1]["observedGeneration"] == 4


def test_extractors_healthy_stays_false_until_a_claim_is_evaluated_or_the_slice_changes() -> None:
    """After a restart, pods that were placed elsewhere are not decided on again."""

    def healthy(
        failures: tuple[tuple[str, str], ...] | None, generation: int = 4, stored: tuple[Any, ...] = ()
    ) -> dict[str, Any]:
        status = SliceStatus(True, "Compiles", "", True, "Joined", "", 7, failures)
        return statuses.slice_conditions(status, generation, stored)[-1]

    failing = healthy((("subnet", "runtime"), ("vlan", "cost")))
    assert (failing["type"], failing["status"]) == ("ExtractorsHealthy", "False")
    assert "subnet (runtime), vlan (cost)" in failing["message"]
    stored = ({**failing, "lastTransitionTime": "old"},)

    assert healthy(None)["status"] == "True"
    assert healthy(None, stored=stored) == failing
    assert healthy((), stored=stored)["status"] == "True"
    assert healthy(None, generation=5, stored=stored)["status"] == "True"
