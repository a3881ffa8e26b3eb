"""The pod condition shows the current state, not that of an earlier leader."""

import asyncio
import datetime
from collections.abc import Callable
from typing import Any, cast

from harness.builders import objects as o
from harness.control_plane.background import in_background
from harness.runtime.virtual_time import now

from sharing_affinity.kube.errors import ApiError
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting.conditions import FORBIDDEN_PAUSE, PodConditions

POD = ("default", "pod")


class Server:
    def __init__(self) -> None:
        self.asked: list[str] = []

    async def request(self, method: str, path: str, **_: Any) -> Any:
        self.asked.append(f"{method} {path}")
        return {}


def conditions_for(server: Server, leading: Callable[[], bool], repeat: float = 0.0) -> PodConditions:
    return PodConditions(
        cast(Any, server),
        pacer=Pacer(1000, 1000, clock=now),
        clock=now,
        wall=lambda: datetime.datetime.now(datetime.UTC),
        leading=leading,
        settle=0.0,
        repeat=repeat,
    )


async def test_condition_queued_in_an_earlier_leader_term_is_not_written_to_a_running_pod() -> None:
    """Its claims could not be allocated when the lease was lost; the next leader could."""
    server, leading = Server(), False
    conditions, pending = conditions_for(server, lambda: leading), o.pod("pod")
    async with in_background(conditions.run()):
        conditions.observed(POD, pending)
        conditions.failed(
            POD, pending["metadata"]["uid"], "FailedAffinityAllocation", "0/1 nodes are available"
        )
        await asyncio.sleep(0.05)
        conditions.observed(POD, o.pod("pod", nodeName="node-a", status={"phase": "Running"}))
        leading = True
        conditions.failed(("default", "later"), "uid", "FailedAffinityAllocation", "0/1 nodes are available")
        await asyncio.sleep(5)

    assert server.asked == ["PATCH /api/v1/namespaces/default/pods/later/status"]


async def test_pod_condition_is_rewritten_early_only_when_its_rollout_verdict_changes() -> None:
    server, written = Server(), []
    conditions = conditions_for(server, lambda: True, repeat=10.0)
    async with in_background(conditions.run()):
        for nodes, verdict in enumerate(["", "", "stops", "stops", "stops for good", "", ""]):
            conditions.failed(POD, "uid", "FailedAffinityAllocation", f"{verdict} 0/{nodes} nodes", verdict)
            await asyncio.sleep(1)
            written.append(len(server.asked))
    assert written == [1, 1, 2, 2, 3, 4, 4]


async def test_pod_condition_write_backs_off_after_a_403() -> None:
    class Forbidding(Server):
        async def request(self, method: str, path: str, **_: Any) -> Any:
            await super().request(method, path)
            raise ApiError(403, "Forbidden", "cannot patch pods/status")

    server = Forbidding()
    conditions = conditions_for(server, lambda: True)
    async with in_background(conditions.run()):
        conditions.failed(POD, "uid", "FailedAffinityAllocation", "0/1 nodes are available")
        await asyncio.sleep(1)
        conditions.failed(POD, "uid", "FailedAffinityAllocation", "it cannot finish", "it cannot finish")
        await asyncio.sleep(FORBIDDEN_PAUSE - 2)
        assert len(server.asked) == 1
        await asyncio.sleep(2)
        assert len(server.asked) == 2
