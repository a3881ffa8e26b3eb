"""Only the leader writes deletion costs."""

import asyncio

import pytest
from harness.control_plane.background import in_background
from harness.engine.rollouts import BY_DEVICE, Rolling
from harness.runtime.loops import Loops

from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.kube.client import JSON_PATCH


@pytest.mark.parametrize(("deposed", "writes"), [(False, 4), (True, 1)], ids=["leading", "deposed"])
async def test_deletion_cost_writes_stop_when_leadership_is_lost(deposed, writes):
    world = Rolling()
    world.declare("Deployment", replicas=4)
    for number in range(4):
        assert world.replica(f"web-{number}", "a", annotations=BY_DEVICE)
    loops, written = Loops(world.options), []
    other_request = loops.client.request

    async def request(method, path, body=None, content_type=None, **more):
        if content_type != JSON_PATCH:
            return await other_request(method, path, **more)
        written.append(name := path.split("/")[-2])
        loops.lead.leading = not deposed
        await asyncio.sleep(2)
        world.change(
            ("default", name), "metadata", annotations=BY_DEVICE | {DELETION_COST: body[-1]["value"]}
        )
        return world.objects["Pod", "default", name]

    loops.client.request = request
    async with in_background(*loops.all()):
        await loops.show(*world.objects.values())
        await asyncio.sleep(60)
    assert len(written) == writes
