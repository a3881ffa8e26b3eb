"""Delays a pod in the pod webhook until the pod is refused, or its allocations are written.

Each delayed request occupies a worker of kube-controller-manager. So the number of requests and both waits
are bounded. A pod that is let go early only fails once in kube-scheduler, as it does without the webhook.

Half of kube-controller-manager's 50 workers stay free. The pod that completes a gang waits for the
allocations of all members. Pods of other drivers, members of an incomplete gang and refused pods wait only
for the decision. If a pod changes during a call, the API server calls again. So behind a firewall, a refused
pod can wait for 4 seconds or more.

A pod also fails once if its allocation has to be written again, or if its status reaches kube-scheduler
before its allocation does.
"""

import asyncio
from collections.abc import Callable, Container, Iterable, Mapping
from typing import Any, Final

from sharing_affinity.engine import PodKey

MAX_DELAYED: Final = 25
"""Maximum number of delayed pods: half of kube-controller-manager's 50 workers.

The rest go on creating claims.
"""
DECISION: Final = 0.5
"""Seconds that the webhook waits for a decision.

So a refused pod is Unschedulable within a second, even under load.
"""
TOTAL: Final = 1.8
"""Maximum total delay of a pod, in seconds. The API server ends a webhook call after two."""

type Undecided = Mapping[asyncio.Future[None], tuple[PodKey, str]]
"""Requests that wait for a decision, with the name and the UID of their pod."""


class DelayedPods:
    """Holds requests of the pod webhook until their pods are decided and the allocations are written.

    The webhook calls `wait`. The control loop calls `decided` after each turn.
    """

    def __init__(
        self,
        writing: Mapping[str, asyncio.Future[Any]],
        allocates: Callable[[], bool],
        take_turn: Callable[[], None],
        placed: Container[str] = (),
    ) -> None:
        """Take the control loop's state and callbacks by which the webhook knows how long to delay a pod.

        ``writing`` has the writes in progress by pod UID. ``allocates`` says whether the operator allocates
        now. ``take_turn`` wakes the control loop. ``placed`` has the UIDs of recently placed pods.
        """
        self._placed = placed
        self._writing, self._allocates, self._take_turn = writing, allocates, take_turn
        self._delayed = 0
        self.undecided: dict[asyncio.Future[None], tuple[PodKey, str]] = {}

    async def wait(self, pod: PodKey, uid: str) -> str:
        """Delay a webhook request until the pod is decided and its allocations are written, or time is up.

        Returns why the wait ended: "decided", "timeout", "full" (too many pods wait already) or "paused" (the
        operator does not allocate). In the last two cases it returns at once.
        """
        if not self._allocates():
            return "paused"
        if self._delayed >= MAX_DELAYED:
            return "full"
        loop = asyncio.get_running_loop()
        began, decision = loop.time(), loop.create_future()
        self._delayed += 1
        try:
            if uid not in self._writing and uid not in self._placed:
                self.undecided[decision] = pod, uid
                self._take_turn()
                async with asyncio.timeout_at(began + DECISION):
                    await decision
            if write := self._writing.get(uid):
                async with asyncio.timeout_at(began + TOTAL):
                    await asyncio.wait([write])  # which leaves the write running after the timeout
        except TimeoutError:
            return "timeout"
        finally:
            self._delayed -= 1
            self.undecided.pop(decision, None)
        return "decided"

    def decided(self, requests: Iterable[asyncio.Future[None]]) -> None:
        """Wake the webhook requests whose pods are decided. The writes of these pods must have started."""
        for request in requests:
            if not request.done():
                request.set_result(None)
