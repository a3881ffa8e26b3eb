"""Lets the leader begin the moves that the engine has planned, and finish or undo all open moves.

The engine says from its cache when a step is due. Each step then reads the workload again, because it ends a
pod. The open moves of others, such as a killed `rebalance` or the last leader, are taken over after a delay.
"""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Final, override

import structlog

from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import Engine, durations
from sharing_affinity.engine.features.moves.chains import chains_of
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.steps import among
from sharing_affinity.engine.features.moves.unfinished import DueStep
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead
from sharing_affinity.runtime.moves.executor import Executor
from sharing_affinity.runtime.moves.owner import (
    ChangedError,
    FailedError,
    LastingError,
    Owner,
    refusal,
)
from sharing_affinity.runtime.moves.undo import unmark_finished
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel

INTERVAL: Final = 0.5
"""Minimum seconds between two questions to the engine."""

log = structlog.get_logger("moves")


@dataclass(frozen=True, slots=True)
class _OwnerForOperator(Owner):
    """Sends the requests of a move with the operator's rights."""

    @override
    async def claims_lack_quota(self, new: Collection[Pod]) -> bool:
        """Say no, because the operator may not read Events. `next_step` notices an overdue claim."""
        return False


class Moves(Executor):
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
                moves, due, ended, freed, is_idle = await controller.ask_later(self._review)
                self._metrics.count_moves(devices=freed)
                if moves:
                    tasks.create_task(self._begin_all(moves))
                for step in due:
                    owner = _OwnerForOperator.of(self._client, step.released[0])
                    if self._move_pods and owner not in self._busy:
                        self._busy.add(owner)
                        tasks.create_task(self._end(owner, step))
                for namespace in ended if self._move_pods else ():
                    tasks.create_task(self._unmark_finished(namespace))
                if is_idle:
                    seen = latest

    def _review(self, engine: Engine) -> tuple[list[tuple[Move, Pod]], list[DueStep], set[str], int, bool]:
        take_back, unfinished = engine.take_back, engine.take_back.unfinished
        due = unfinished.review(self._controller.now())
        is_idle = not (unfinished.has_open_moves or take_back.has_work)
        return take_back.take_moves(), due, unfinished.take_ended(), take_back.take_freed(), is_idle

    async def _begin_all(self, moves: list[tuple[Move, Pod]]) -> None:
        await asyncio.gather(*map(self._begin_chain, chains_of(moves)))
        await self._controller.ask(lambda engine: engine.take_back.end_round())

    async def _begin_chain(self, moves: list[tuple[Move, Pod]]) -> None:
        """Begin moves in order, until one fails. The later ones were planned to follow it."""
        owners = {_OwnerForOperator.of(self._client, move.pod) for move, _ in moves} - self._busy
        self._busy |= owners
        try:
            for move, waiting in moves:
                owner = _OwnerForOperator.of(self._client, move.pod)
                if owner not in owners or self._controller.obstacles():
                    break
                if not await self.begin(owner, move, None, partial(self._note_begun, move, waiting)):
                    break
        except (ApiError, NoAnswerError) as error:  # a move that has begun goes on with its due steps
            await self.note_failed(owner, move.pod, refusal(error))
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(PlannerLabel.PREEMPTION)
        finally:
            self._busy -= owners

    async def _end(self, owner: Owner, due: DueStep) -> None:
        """Evict the released pods of a ReplicaSet, or give them back, if the API server agrees."""
        try:
            status = await owner.status()
            is_known = status.released and among(status.released, due.released) == status.released
            if is_known and self._lead.leading:
                await self.take_step(owner, status.released, status, due.deadline)
        except (ApiError, NoAnswerError) as error:
            log.warning("move not finished", workload=str(owner.workload), problem=str(error))
            await asyncio.sleep(durations.TAKE_BACK_RETRY)
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(PlannerLabel.PREEMPTION)
            await asyncio.sleep(durations.TAKE_BACK_RETRY)
        finally:
            self._busy.discard(owner)

    async def _unmark_finished(self, namespace: str) -> None:
        try:
            await unmark_finished(self._client, namespace)
        except (ApiError, NoAnswerError) as error:
            log.debug("cannot look for failed pods of moves", namespace=namespace, problem=str(error))

    async def _note_begun(self, move: Move, waiting: Pod, old: Pod) -> None:
        def note(engine: Engine) -> None:
            engine.take_back.note_begun(move, waiting, self._controller.now())
            engine.take_back.unfinished.note_own(old, self._controller.now())

        log.info("moving", pod="/".join(old.key), node=move.destination.node, waiting="/".join(waiting.key))
        await self._controller.ask(note)

    @override
    async def note_placed(self, owner: Owner, move: Move, new: Pod) -> None:
        devices = ", ".join("/".join(device[1:]) for device in move.source)
        message = f"this pod replaces pod {move.pod.meta.name}, to free {devices} for a waiting pod"
        await self._controller.ask(
            lambda engine: engine.handle.events.on_pod(
                new, NoticeReason.REPLACES_POD, message, is_warning=False
            )
        )

    @override
    def note_ended(self, old: Pod) -> None:
        log.info("moved", pod="/".join(old.key))
        self._metrics.count_moves(pods=1)

    @override
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        """Leave the workload alone for a while. It gets an Event, unless only the plan was outdated."""

        def note(engine: Engine) -> None:
            engine.take_back.limits.note_failed(
                owner.workload,
                self._controller.now(),
                is_overdue=isinstance(error, LastingError),
                setback=error.setback,
            )
            if pod.move is not None or not isinstance(error, ChangedError):
                message = f"pod {pod.meta.name} is not moved: {error}"
                engine.handle.events.on_workload(
                    owner.workload, NoticeReason.MOVE_FAILED, message, is_warning=True
                )

        log.info("move given up", pod="/".join(pod.key), reason=str(error))
        await self._controller.ask(note)
