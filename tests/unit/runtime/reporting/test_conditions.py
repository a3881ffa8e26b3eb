"""The pod condition shows the current state, not that of an earlier leader."""

from __future__ import annotations

import asyncio
import datetime
from collections.abc import Callable
from typing import Any, cast

from harness import objects as o

from sharing_affinity.runtime.kube.errors import ApiError
from sharing_affinity.runtime.process.pacing import Pacer
from sharing_affinity.runtime.reporting.conditions import PodConditions

POD = ("default", "pod")


class Server:
    def __init__(self) -> None:
        self.asked: list[str] = []

    async def request(self, method: str, path: str, **_: Any) -> Any:
        self.asked.append(f"{method} {path}")
        return {}


def running(server: Server, leading: Callable[[], bool]) -> tuple[asyncio.Task[None], PodConditions]:
    conditions = PodConditions(
        cast(Any, server),
        pacer=Pacer(1000, 1000),
        clock=lambda: asyncio.get_running_loop().time(),
        wall=lambda: datetime.datetime.now(datetime.UTC),
        leading=leading,
        settle=0.0,
        repeat=0.0,
    )
    return asyncio.create_task(conditions.run()), conditions


async def test_an_earlier_leader_leaves_no_condition_on_a_running_pod() -> None:
    """Its claims could not be allocated when the lease was lost; the next leader could."""
    server, leading = Server(), False
    task, conditions = running(server, lambda: leading)
    pending = o.pod("pod")
    conditions.observed(POD, pending)
    conditions.failed(POD, pending["metadata"]["uid"], "FailedAffinityAllocation", "0/1 nodes are available")
    await asyncio.sleep(0.05)
    conditions.observed(POD, o.pod("pod", nodeName="node-a", status={"phase": "Running"}))
    leading = True
    await asyncio.sleep(0.6)
    task.cancel()
    await asyncio.wait([task])

    assert server.asked == []


async def test_without_permission_a_condition_is_not_written_again_soon() -> None:
    class Forbidding(Server):
        async def request(self, method: str, path: str, **_: Any) -> Any:
            await super().request(method, path)
            raise ApiError(403, "Forbidden", "cannot patch pods/status")

    server = Forbidding()
    task, conditions = running(server, lambda: True)
    conditions.failed(POD, "uid", "FailedAffinityAllocation", "0/1 nodes are available")
    await asyncio.sleep(0.8)
    task.cancel()
    await asyncio.wait([task])

    assert len(server.asked) == 1
