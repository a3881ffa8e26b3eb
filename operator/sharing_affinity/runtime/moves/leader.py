"""Lets the leader begin the moves that the engine has planned, and finish or undo all open moves.

The engine says from its cache when a step is due. Each step then reads the workload again, because it ends a
pod. The open moves of others, such as a killed `rebalance` or the last leader, are taken over after a delay.

The operator has no right to evict, which no policy could limit to certain pods. It deletes the released pod
instead, and the engine checks the PodDisruptionBudget.
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, override

import structlog

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import Engine, durations
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.steps import MoveStep
from sharing_affinity.engine.features.moves.unfinished import DueStep
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead
from sharing_affinity.runtime.moves import new_pod_first
from sharing_affinity.runtime.moves.owner import STALE, ChangedError, FailedError, Owner, polls
from sharing_affinity.runtime.reporting.metrics import Metrics, Planner

INTERVAL: Final = 0.5
"""Minimum seconds between two questions to the engine."""
_PLACED_SOON: Final = 3.0
"""Seconds to wait until the cache shows a replacement on its node. Then the API server says why not."""

log = structlog.get_logger("moves")


@dataclass(frozen=True, slots=True)
class _OwnerForOperator(Owner):
    """Sends the requests of a move with the operator's rights."""

    @override
    async def evict(self, pod: Pod, resource_version: str) -> None:
        body = {"preconditions": {"uid": pod.meta.uid, "resourceVersion": resource_version}}
        await self.client.request("DELETE", PODS.item(*pod.key), body=body)

    @override
    async def try_eviction(self, pod: Pod) -> None:
        """Do nothing, because the engine has checked the budget."""

    @override
    async def claims_lack_quota(self, new: Collection[Pod]) -> bool:
        """Check whether a claim of a new pod is overdue. The operator may not read Events to learn why."""
        lacking = (pod for pod in new if not all(entry.claim or entry.not_needed for entry in pod.claims))
        created = (parse_time(pod.meta.created) or self.now for pod in lacking)
        return any(self.now > time + durations.MOVE_GATE_WAIT for time in created)


class Moves:
    """The leader's task for moves. Without ``move_pods``, it only reports the moves that nobody finishes."""

    def __init__(
        self, client: Client, controller: Controller, lead: Lead, metrics: Metrics, *, move_pods: bool
    ) -> None:
        self._client, self._controller, self._lead = client, controller, lead
        self._metrics, self._move_pods = metrics, move_pods
        self._busy: set[Owner] = set()
        """The ReplicaSets that a task works on."""

    async def run(self) -> None:
        """Ask the engine for moves and due steps, and start a task for each, until cancelled."""
        controller, seen = self._controller, UNSEEN
        async with asyncio.TaskGroup() as tasks:
            while True:
                await asyncio.sleep(INTERVAL)
                await controller.revisions.wait(seen, (PODS.kind, Topic.DECISIONS))
                seen, latest = UNSEEN, controller.revisions.latest
                if controller.obstacles():
                    seen = latest if not self._lead.leading else UNSEEN
                    continue
                moves, due, freed, is_idle = await controller.ask_later(self._review)
                self._metrics.count_moves(devices=freed)
                if moves:
                    tasks.create_task(self._begin_all(moves))
                for step in due:
                    owner = _OwnerForOperator.of(self._client, step.released[0])
                    if self._move_pods and owner not in self._busy:
                        self._busy.add(owner)
                        tasks.create_task(self._end(owner, step))
                if is_idle:
                    seen = latest

    def _review(self, engine: Engine) -> tuple[list[tuple[Move, Pod]], list[DueStep], int, bool]:
        due = engine.take_back.unfinished.review(self._controller.now())
        is_idle = not (engine.take_back.unfinished.has_open_moves or engine.take_back.has_work)
        return engine.take_back.take_moves(), due, engine.take_back.take_freed(), is_idle

    # --- beginning ---

    async def _begin_all(self, moves: list[tuple[Move, Pod]]) -> None:
        """Begin moves in order, until one fails. The later ones were planned to follow it."""
        owners = {_OwnerForOperator.of(self._client, move.pod) for move, _ in moves} - self._busy
        self._busy |= owners
        try:
            for move, waiting in moves:
                owner = _OwnerForOperator.of(self._client, move.pod)
                if owner not in owners or self._controller.obstacles():
                    break
                if not await self._begin(owner, move, waiting):
                    break
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(Planner.PREEMPTION)
        finally:
            self._busy -= owners
        await self._controller.ask(lambda engine: engine.take_back.end_round())

    async def _begin(self, owner: Owner, move: Move, waiting: Pod) -> bool:
        """Release a pod, and wait until its replacement has a node. Returns whether that has succeeded."""
        controller, old = self._controller, None

        def note_begun(engine: Engine) -> None:
            engine.take_back.note_begun(move, waiting, controller.now())
            engine.take_back.unfinished.note_own(move.pod, controller.now())

        try:
            old = await _release(owner, move)
            log.info(
                "moving", pod="/".join(old.key), node=move.destination.node, waiting="/".join(waiting.key)
            )
            await controller.ask(note_begun)
            if not await self._is_placed_soon(old):
                await new_pod_first.until_placed(owner, old)
        except (FailedError, ApiError, NoAnswerError) as error:
            await self._give_up(owner, old or move.pod, str(error), is_overdue=False, only_this=True)
            return False
        return True

    async def _is_placed_soon(self, old: Pod) -> bool:
        async for _ in polls(_PLACED_SOON):
            if await self._controller.ask(lambda engine: engine.take_back.unfinished.has_replacement(old)):
                return True
        return False

    # --- finishing and undoing ---

    async def _end(self, owner: Owner, due: DueStep) -> None:
        try:
            await self._take_step(owner, due)
        except (ApiError, NoAnswerError) as error:
            if not (isinstance(error, ApiError) and error.status in STALE):
                log.warning("move not finished", workload=str(owner.workload), problem=str(error))
                await asyncio.sleep(durations.TAKE_BACK_RETRY)
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(Planner.PREEMPTION)
            await asyncio.sleep(durations.TAKE_BACK_RETRY)
        finally:
            self._busy.discard(owner)

    async def _take_step(self, owner: Owner, due: DueStep) -> None:
        """Delete the released pods of a ReplicaSet, or give them back, if the API server agrees."""
        status = await owner.status()
        uids = {pod.meta.uid for pod in due.released}
        if {pod.meta.uid for pod in status.released} != uids or not self._lead.leading:
            return
        moves = [pod.move for pod in status.released if pod.move]
        step, reason, _ = steps.next_step(moves, status.replicas, due.deadline, owner.now)
        if not all(move.destination for move in moves):
            step, reason = MoveStep.UNDO, "an earlier version began its move"
        elif step is MoveStep.EVICT and due.budget:
            if owner.now <= due.deadline:
                return
            step, reason = MoveStep.UNDO, f"PodDisruptionBudget {due.budget} allows no eviction"
        if step is MoveStep.UNDO:
            await self._give_up(owner, status.released[0], reason, is_overdue=owner.now > due.deadline)
        elif step is MoveStep.EVICT:
            for pod in status.released:
                await owner.evict(pod, pod.meta.resource_version)
                log.info("moved", pod="/".join(pod.key))
                self._metrics.count_moves(pods=1)

    async def _give_up(
        self, owner: Owner, pod: Pod, reason: str, *, is_overdue: bool, only_this: bool = False
    ) -> None:
        """Undo the open moves of a ReplicaSet, or ``only_this`` one. Its workload is then left alone."""
        has_begun, message = pod.move is not None, f"pod {pod.meta.name} is not moved: {reason}"
        log.info("move given up", pod="/".join(pod.key), reason=reason)

        def note_failed(engine: Engine) -> None:
            engine.take_back.limits.note_failed(owner.workload, self._controller.now(), is_overdue=is_overdue)
            if has_begun:
                engine.handle.events.on_workload(
                    owner.workload, NoticeReason.MOVE_FAILED, message, is_warning=True
                )

        await self._controller.ask(note_failed)
        if has_begun and only_this:
            with suppress(ApiError, NoAnswerError):  # the move stays open, and is undone at its deadline
                await new_pod_first.undo(owner, pod)
        elif has_begun:
            await new_pod_first.undo(owner)


async def _release(owner: Owner, move: Move) -> Pod:
    """Release a pod. Try twice, because any write to the pod conflicts, also the operator's own."""
    with suppress(ChangedError):
        return await new_pod_first.release(owner, move.pod, move.destination, durations.MOVE_TIMEOUT)
    return await new_pod_first.release(owner, move.pod, move.destination, durations.MOVE_TIMEOUT)
