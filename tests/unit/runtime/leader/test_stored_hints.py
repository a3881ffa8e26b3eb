"""A new leader waits for the stored last settings, but only briefly, and only if a pool keeps them."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from harness.builders import objects as o
from harness.builders.stored_settings import keeping, views, views_of
from harness.control_plane.background import in_background
from harness.engine.worlds import World, announced
from harness.runtime.controllers import Lead, Silent, controller, until

from sharing_affinity.engine import Applied
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import FeedStatus
from sharing_affinity.runtime.leader import stored_hints
from sharing_affinity.runtime.writes.writer import Result


class Around(Silent):
    """The feed of claims, the writer and the views."""

    kind, status = CLAIMS, FeedStatus(synced=True)
    synced = fresh = True

    def __init__(self):
        self.restorer, self.places = None, []

    async def relist(self): ...

    def lead(self, _present, restorer=None):
        self.restorer = restorer

    async def write(self, order, *_):
        self.places += [f"{result.pool}/{result.device}" for result in order.record.results]
        return Result(order.uid, WriteOutcome.WRITTEN)


@asynccontextmanager
async def taking_over(objects):
    around, world = Around(), World(*objects, o.claim("web", "B"), o.pod("web"), scoring=True)
    tested = controller(world.engine, feeds=[around], writer=around, views=around, lead=Lead(True, 1))
    async with in_background(tested.run()):
        await until(lambda: around.restorer)
        yield around


@pytest.fixture
def patient(monkeypatch):
    monkeypatch.setattr(stored_hints, "PATIENCE", 3600.0)


async def test_new_leader_restores_all_last_device_settings_before_its_first_decision(patient, monkeypatch):
    monkeypatch.setattr(stored_hints, "STEP", 2)
    objects = keeping("node-a", "node-b", "node-c")
    async with taking_over(objects) as around:
        await asyncio.sleep(10)
        assert len(await around.restorer.restore(views(objects, {"node-c/eth2": "B"}))) == 3
        around.restorer.end()
        await until(lambda: around.places)
    assert around.places == ["node-c/eth2"]


async def test_new_leader_does_not_wait_for_last_settings_if_no_pool_keeps_its_setting(patient):
    async with taking_over([o.device_class(), *o.equipped("node-a")]) as around:
        await until(lambda: around.places)
    assert around.places == ["node-a/eth1"]


async def test_new_leader_allocates_at_once_when_listing_the_last_settings_fails(patient):
    async with taking_over(keeping("node-a")) as around:
        around.restorer.end("403 Forbidden")
        await until(lambda: around.places)
    assert around.places == ["node-a/eth1"]


async def test_new_leader_allocates_when_listing_the_last_settings_hangs():
    async with taking_over(keeping("node-a")) as around:
        await until(lambda: around.places)
    assert around.places == ["node-a/eth1"]


def test_stored_lock_becomes_the_last_setting_if_a_deallocated_claim_still_has_its_record():
    """The old leader stopped right after the release. The new one takes the record for a lost write."""
    old = World(*keeping("node-a"))
    (write,) = old.try_place("web", "B").writes
    new = World(*keeping("node-a"), announced(o.claim("web", "B"), write))
    assert new.locks() == {"eth1": "subnet=B"}
    new.engine.observe(Applied(*views_of(old)))
    new.show(o.claim("web", "B"))
    assert new.lock("eth1").last_setting == (("subnet", "B"),)
