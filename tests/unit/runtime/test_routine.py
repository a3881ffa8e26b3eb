"""The changes of a healthy pod's start share a turn, and all others begin one at once."""

import asyncio
from contextlib import asynccontextmanager
from unittest import mock

from harness.builders import objects as o
from harness.builders import real_pods
from harness.control_plane.background import in_background
from harness.engine.worlds import announced, nics, written
from harness.runtime.controllers import Lead, controller, until

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Decided, NotServed, Reason
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.kube.reflector import Removal, Upsert
from sharing_affinity.runtime.controller import ROUTINE_GATHER
from sharing_affinity.runtime.routine import EXPECTED, Routine

MOMENT = ROUTINE_GATHER / 10


class Start:
    """A controller that has placed a pod, and the versions of claim and pod that follow."""

    def __init__(self, tested, world, placed, observe):
        self.controller, self._observe = tested, observe
        claim, pod = (world.objects[kind, "default", "p"] for kind in ("ResourceClaim", "Pod"))
        self.announced, self.allocated = announced(claim, *placed.writes), written(claim, *placed.writes)
        self.nominated = pod | {"status": {"nominatedNodeName": placed.node}}
        self.bound = pod | {"spec": pod["spec"] | {"nodeName": placed.node}}

    async def show(self, *raws):
        for raw in raws:
            await self.controller.deliver(PODS if raw["kind"] == "Pod" else CLAIMS, [Upsert(raw)])
            await asyncio.sleep(MOMENT)

    def applied(self):
        return [call.args[0].raw for call in self._observe.call_args_list]


@asynccontextmanager
async def started():
    world = nics()
    world.add("p", "A")
    tested = controller(world.engine, lead=Lead(leading=True))
    with (
        mock.patch.object(tested.writes, "place") as place,
        mock.patch.object(world.engine, "observe", wraps=world.engine.observe) as observe,
    ):
        async with in_background(tested.run()):
            await until(lambda: place.called)
            await asyncio.sleep(ROUTINE_GATHER)
            yield Start(tested, world, place.call_args.args[0], observe)


async def test_updates_of_a_just_placed_pod_and_claim_are_batched_and_only_the_last_is_applied():
    async with started() as start:
        await start.show(start.announced, start.allocated, start.nominated, start.bound)
        assert start.applied() == []
        await asyncio.sleep(ROUTINE_GATHER)
        assert start.applied() == [start.allocated, start.bound]


async def test_unrelated_change_flushes_batched_updates_and_none_is_skipped_before_a_deallocation():
    async with started() as start:
        changes = [start.allocated, start.nominated, start.announced, o.pod("other")]
        await start.show(*changes)
        assert start.applied() == changes


async def test_engine_query_sees_all_updates_that_were_batched_before_it():
    async with started() as start:
        _, seen, _ = await asyncio.gather(
            start.show(start.nominated),
            start.controller.ask(lambda _: start.applied()),
            start.show(start.bound),
        )
        assert seen == [start.nominated]


def test_updates_of_a_placed_pod_are_batched_for_a_while_unless_another_pod_waits_for_binds():
    world, routine = nics(), Routine()
    world.add("p", "A")
    placed = Decided(("default", "p"), world.decide("p"), {})
    waiting = Decided(("default", "q"), NotServed(Reason.WAITING, Cause.EARLIER_BINDS()), {})
    update = Upsert(world.objects["Pod", "default", "p"])
    for decided, now in ([], EXPECTED), ([waiting], 0):
        routine.follow([placed], 0)
        assert update in routine
        assert Removal("Pod", "default", "p", placed.decision.pod_uid) not in routine
        routine.follow(decided, now)
        assert update not in routine


def test_updates_of_a_new_pod_are_batched_only_until_its_claims_are_generated():
    pod = real_pods.created(1, 0, claim=True)

    assert Upsert(pod | {"status": {"phase": "Pending"}}) in Routine()
    assert Upsert(pod) not in Routine()
    assert Upsert(o.pod("with-a-named-claim")) not in Routine()
