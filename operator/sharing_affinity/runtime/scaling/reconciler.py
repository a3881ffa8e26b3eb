"""Reconciles the placeholder pods and the status of each node group, as :mod:`steering` decides.

kopf's handler starts a task for a group, because nodes, holders and plans change without an event of the
group. The task ends when the group is gone. The garbage collector then deletes the placeholders. While no
deadline runs, it waits for a change.
"""

import asyncio
import time
from dataclasses import dataclass
from typing import Final

import structlog

from sharing_affinity.api import names
from sharing_affinity.api.reasons import GroupReason
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine import Engine
from sharing_affinity.engine.features.node_groups.fleet import Fleet, fleet_of
from sharing_affinity.engine.features.node_groups.steering import Orders, Steering
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.events import About
from sharing_affinity.kube.kinds import NODE_GROUPS, PODS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.live_status import LiveStatus
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel
from sharing_affinity.runtime.scaling.group_status import group_status, pause_message, rest_message
from sharing_affinity.runtime.scaling.placeholder_writes import PlaceholderWrites, Problem, is_refusal
from sharing_affinity.runtime.scaling.planning import Planning

ROUND: Final = 0.25
SLOWEST_ROUND: Final = 2.0
SHARE: Final = 0.02
"""Minimum and maximum seconds between two reconciliations of a group, and their share of engine time."""
STATUS: Final = 1.0
"""Minimum seconds between two writes of a node group's status, unless the write starts a pause."""
RETRY: Final = 5.0
RECHECK: Final = 60.0
"""Seconds until refused placeholder pods are tried again, and until permissions are checked again."""
ORPHANS: Final = 15.0
"""Seconds between two searches for placeholder pods without a node group. A pod found twice is deleted."""
UNKNOWN: Final = 90.0
"""Seconds for which a task waits until the engine knows its group."""
_TOPICS: Final = (Topic.OBJECTS, Topic.POOLS, Topic.SCALE_UP)

log = structlog.get_logger("node group")


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The dependencies that the reconciliation tasks of all node groups share."""

    client: Client
    controller: Controller
    lead: Lead
    planning: Planning
    writes: PlaceholderWrites
    recorder: Recorder
    metrics: Metrics


class NodeGroups:
    """Runs one reconciliation task for each SharingAffinityNodeGroup, in the operator's event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def follow(self, name: str, uid: str) -> None:
        """Start the reconciliation task of a node group, unless it is running."""
        if uid not in self._tasks:
            self._tasks[uid] = asyncio.create_task(self._follow(name, uid), name=f"node group {name}")
            self._tasks[uid].add_done_callback(lambda _: self._tasks.pop(uid))

    async def run(self) -> None:
        """Plan scale-ups and delete orphaned placeholder pods until cancelled, then end the group tasks."""
        try:
            await asyncio.gather(self._around.planning.run(), self._sweep())
        finally:
            for task in self._tasks.values():
                task.cancel()

    async def _sweep(self) -> None:
        """Regularly delete placeholder pods that have lost their node group, as with `--cascade=orphan`.

        Such pods would keep their nodes for ever. A group that is created again in time adopts them.
        """
        around, seen = self._around, set[str]()
        revisions, swept = around.controller.revisions, UNSEEN
        while True:
            await asyncio.sleep(ORPHANS)
            await revisions.wait(swept, (PODS.kind, NODE_GROUPS.kind))
            swept, latest = UNSEEN, revisions.latest
            if around.controller.obstacles():
                continue
            try:
                pods = await around.controller.ask_later(
                    lambda e: e.node_groups.orphans(around.writes.placeholders.namespace)
                )
                before, seen = seen, {pod.meta.uid for pod in pods}
                await around.writes.delete_orphans([pod for pod in pods if pod.meta.uid in before])
                if not pods:
                    swept = latest
            except (ApiError, NoAnswerError) as error:
                log.warning("placeholders without a group not deleted", problem=str(error))
            except Exception:
                # Allocation must not depend on this.
                log.exception("sweeping failed")
                around.metrics.count_errors(PlannerLabel.SCALE_UP)

    async def _follow(self, name: str, uid: str) -> None:
        around, now = self._around, self._around.controller.now
        give_up = now() + UNKNOWN
        group: _Group | None = None

        def look(engine: Engine) -> tuple[Fleet | None, float]:
            began = time.thread_time()
            fleet = fleet_of(
                engine.node_groups,
                name,
                around.writes.placeholders.namespace,
                now(),
            )
            return fleet, time.thread_time() - began

        pause, revisions, seen = 0.0, around.controller.revisions, UNSEEN
        while True:
            await asyncio.sleep(pause)
            if group is not None:
                await revisions.wait(seen, _TOPICS, group.check_at - now())
            pause, seen, latest = ROUND, UNSEEN, revisions.latest
            if around.controller.obstacles():
                continue
            try:
                fleet, seconds = await around.controller.ask_later(look)
                if fleet is None or fleet.group.meta.uid != uid or fleet.group.meta.deleting:
                    if group is not None or now() > give_up:
                        around.metrics.forget_node_group(name)
                        around.planning.resting.pop(name, None)
                        return
                    continue
                if group is None or group.term != around.lead.term:
                    group = _Group(around, around.lead.term)
                if await group.reconcile(fleet):
                    seen = latest
                pause = min(max(ROUND, seconds / SHARE), SLOWEST_ROUND)
            except (ApiError, NoAnswerError) as error:
                log.warning("not reconciled, trying again", group=name, problem=str(error))
                pause = RETRY
            except Exception:
                # Allocation must not depend on this.
                log.exception("reconciling failed", group=name)
                around.metrics.count_errors(PlannerLabel.SCALE_UP)
                pause = RETRY


class _Group:
    """Keeps the placeholder pods and the status of one SharingAffinityNodeGroup up to date.

    Each leadership term has a new object.
    """

    def __init__(self, around: Surroundings, term: int) -> None:
        self._around, self.term = around, term
        self._steering = Steering()
        self._problem: Problem | None = None
        self.check_at = self._status_at = 0.0
        self._status = LiveStatus(around.client, NODE_GROUPS, around.controller.now, time.time)

    async def reconcile(self, fleet: Fleet) -> bool:
        """Create and delete the group's placeholder pods as the scale-up plan needs, and write its status.

        Returns True if nothing is left to do until the cluster changes. If a check of permissions and
        admission is due, only that is done.
        """
        around, group, now = self._around, fleet.group, self._around.controller.now()
        if now >= self.check_at:
            self._note(group, await around.writes.problem(group))
            return False  # the fleet is old by now
        plan = around.planning.latest
        needs = plan.groups.get(group.name) if plan is not None else None
        waiting = needs.pods if needs is not None else 0
        orders = self._steering.review(fleet, plan, now)
        around.planning.resting[group.name] = self._steering.resting(now)
        for rest in orders.rests:
            about = About("Pod", *rest.pod.key, rest.pod.meta.uid)
            log.warning("new node not used", group=group.name, node=rest.node, pod="/".join(rest.pod.key))
            around.recorder.emit(about, GroupReason.NODE_NOT_USED, rest_message(group, rest))
        if orders.failed:
            # The pause is stored before its node is released, so that a new leader knows one of them.
            self._tell(group, GroupReason.PAUSE_BEGUN, pause_message(group, orders.failed, orders.pause))
            self._status_at = 0.0
            await self._show(fleet, orders, waiting)
        if asked := await self._carry_out(fleet, orders):
            orders.pending += asked
            message = f"asked for {asked} node(s); {waiting} pod(s) wait"
            self._tell(group, GroupReason.REQUESTED, message, warning=False)
        is_shown = needs is not None and await self._show(fleet, orders, waiting)
        return is_shown and not (
            self._problem or around.planning.resting[group.name] or _needs_another_round(fleet, orders, now)
        )

    async def _carry_out(self, fleet: Fleet, orders: Orders) -> int:
        if self._problem is not None:
            if self._problem[0] is GroupReason.NOT_PERMITTED:
                return 0
            orders.ask = []  # until the next check
        try:
            return await self._around.writes.carry_out(fleet, orders)
        except ApiError as error:
            if not is_refusal(error):
                raise
            self._note(fleet.group, (GroupReason.REFUSED, error.message))
            return 0

    def _note(self, group: NodeGroup, problem: Problem | None) -> None:
        if problem is not None and problem != self._problem:
            log.warning("no placeholders", group=group.name, problem=problem[1])
        self._problem = problem
        self.check_at = self._around.controller.now() + (RECHECK if problem is None else RETRY)

    def _tell(self, group: NodeGroup, reason: GroupReason, message: str, *, warning: bool = True) -> None:
        (log.warning if warning else log.info)(message, group=group.name)
        about = About(names.NODE_GROUP_KIND, "", group.name, group.meta.uid)
        self._around.recorder.emit(about, reason, message, warning=warning)

    async def _show(self, fleet: Fleet, orders: Orders, waiting: int) -> bool:
        """Update the node group's metrics and status. Returns whether the stored status is up to date."""
        around, group, now = self._around, fleet.group, self._around.controller.now()
        problem = self._problem
        if group.unsupported:
            problem = GroupReason.UNSUPPORTED, f"this version does not support {group.unsupported[0]}"
        status = group_status(fleet, orders, waiting, problem, now)
        around.metrics.show_node_group(
            group.name,
            nodes=len(fleet.nodes),
            asked=orders.pending,
            waiting=waiting,
            max_nodes=group.max_nodes,
            paused="pausedUntil" in status,
            ready=problem is None and "pausedUntil" not in status,
            limited=orders.limited,
        )
        if (is_shown := self._status.is_shown(status)) or not around.lead.leading or now < self._status_at:
            return is_shown
        self._status_at = now + STATUS
        try:
            await self._status.write(group.name, group.meta.uid, status)
        except (ApiError, NoAnswerError) as error:
            # Holders need their keep pods all the same.
            log.debug("status not written", group=group.name, problem=str(error))
            return False
        return True


def _needs_another_round(fleet: Fleet, orders: Orders, now: float) -> bool:
    """Return whether a node group has writes in progress, or can need new writes just because time passes."""
    writes = orders.delete or orders.keep or orders.block or orders.ask
    awaits_pods = fleet.keeps.keys() & fleet.unused.keys()
    return bool(writes or fleet.asks or awaits_pods or fleet.has_ending or now < orders.pause.until)
