"""Computes the scale-up plan (the missing nodes) repeatedly, in time slices between decisions.

Planning pauses while no pod waits. With node groups, one further plan applies the last changes to the sample
nodes, which are the models for new nodes.
"""

import asyncio
import time
from collections.abc import Callable, Generator
from functools import partial
from typing import Final

import structlog

from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine import Engine, durations
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.kube.kinds import NODE_GROUPS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel

SLICE: Final = 0.010
"""Seconds of scale-up planning in one turn of the control loop."""
EAGERLY: Final = (0.5, 1)
CALMLY: Final = (0.5, 20)
"""The pause after a scale-up plan, in seconds and as a multiple of its CPU time.

`EAGERLY` applies when the waiting pods have changed, and `CALMLY` when they have not.
"""
RARELY: Final = 100
"""The pause as a multiple of a plan's CPU time, if no node group uses the plan, or nothing has changed."""
LOOK: Final = 0.25
QUIET: Final = 10.0
"""Seconds without a change in the cluster after which scale-up planning slows down."""
LONGEST_REST: Final = 60.0
_TOPICS: Final = (Topic.OBJECTS, Topic.POOLS)
_ALL: Final = (*_TOPICS, Topic.DECISIONS)

log = structlog.get_logger("scale-up")


def queue_revision(engine: Engine) -> int:
    """Return a counter that changes whenever the set of pods without a feasible node changes.

    A change means that new nodes have to be planned soon.
    """
    return engine.reports.queue.revision


class Planning:
    """Repeatedly computes which new nodes the waiting pods need, and keeps that scale-up plan in ``latest``.

    ``latest`` is None until this leader's first plan, and while the engine's state is not reliable.
    """

    def __init__(
        self,
        controller: Controller,
        metrics: Metrics,
        has_groups: Callable[[], bool],
        namespace: str = NAMESPACE,
    ) -> None:
        self._namespace = namespace
        self._controller, self._metrics, self._has_groups = controller, metrics, has_groups
        self.latest: ScaleUp | None = None
        self.resting: dict[str, frozenset[str]] = {}
        """By node group, the UIDs of the pods that are in back-off, and so are left out of scale-up plans."""
        self._seen, self._changed_at, self._left_out = UNSEEN, 0.0, dict(self.resting)

    async def run(self) -> None:
        """Recompute the scale-up plan until cancelled."""
        controller = self._controller
        ended, spent, planned = float("-inf"), 0.0, None
        may_rest, has_pending_pods, seen = False, False, UNSEEN
        while True:
            await asyncio.sleep(LOOK)
            if may_rest:
                await self._rest(seen)
            may_rest, latest = False, controller.revisions.latest
            is_quiet = (self._is_quiet() or not has_pending_pods) and not controller.revisions.changed(
                seen, _ALL
            )
            # A standby plans too, and so knows the samples when it takes over.
            pause, factor, revision = durations.NODE_SAMPLE_REFRESH, RARELY, None
            try:
                if controller.obstacles():
                    self.latest = None
                elif self._has_groups() and (self.latest is None or not is_quiet):
                    revision = await controller.ask(queue_revision)
                    pause, factor = CALMLY if revision == planned and self.latest is not None else EAGERLY
                if controller.blind() or controller.now() < ended + max(pause, spent * factor):
                    continue
                seen = latest
                before = self.latest
                has_pending_pods = bool(await controller.ask(lambda engine: engine.reports.queue.reasons()))
                self.latest, spent = await self._plan()
                if self.latest is not None:
                    self._metrics.show_scale_up(self.latest)
                if self.latest != before:
                    controller.revisions.note([Topic.SCALE_UP])
                may_rest = not has_pending_pods and (is_quiet or not self._has_groups())
            except Exception:
                # Allocation must not depend on this.
                log.exception("planning failed")
                self._metrics.count_errors(PlannerLabel.SCALE_UP)
                self.latest, spent = None, 5.0
                await asyncio.sleep(spent)  # also an error before the plan must not flood the log
            ended, planned = controller.now(), revision

    def _is_quiet(self) -> bool:
        """Return whether no object has changed for `QUIET` seconds.

        Repeated refusals of pods do not count.
        """
        revisions, now = self._controller.revisions, self._controller.now()
        if revisions.changed(self._seen, _TOPICS) or self.resting != self._left_out:
            self._seen, self._changed_at, self._left_out = revisions.latest, now, dict(self.resting)
        return now >= self._changed_at + QUIET

    async def _rest(self, seen: int) -> None:
        if self._has_groups():
            await self._controller.revisions.wait(seen, _ALL, LONGEST_REST)
        else:
            await self._controller.revisions.wait(seen, (NODE_GROUPS.kind, Topic.DECISIONS))

    async def _plan(self) -> tuple[ScaleUp | None, float]:
        """Compute in time slices which new nodes the waiting pods need. Returns the plan and its CPU seconds.

        The plan is None unless this replica could allocate all the while, as the leader with current watches.
        """
        leads = not self._controller.obstacles()
        resting = frozenset[str]().union(*self.resting.values()) if leads else frozenset[str]()
        steps = await self._controller.ask_later(
            lambda engine: engine.node_planner.plan(self._controller.now(), resting, self._namespace)
        )
        spent = 0.0
        while True:
            plan, seconds = await self._controller.ask_later(partial(_slice, steps, self._controller.now))
            spent += seconds
            leads = leads and not self._controller.obstacles()
            if plan is not None or self._controller.blind():
                return plan if leads else None, spent


def _slice(
    steps: Generator[None, None, ScaleUp], now: Callable[[], float], _engine: Engine
) -> tuple[ScaleUp | None, float]:
    """Continue scale-up planning for one time slice. Returns the plan if finished, and the CPU time used.

    CPU time is used because, on a busy machine, elapsed time would lengthen the pauses as well.
    """
    until, began = now() + SLICE, time.thread_time()
    try:
        while now() < until:
            next(steps)
    except StopIteration as end:
        return end.value, time.thread_time() - began
    return None, time.thread_time() - began
