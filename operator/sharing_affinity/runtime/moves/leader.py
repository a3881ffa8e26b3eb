"""Lets the leader begin the moves that the engine has planned, and finish or undo all open moves.

The engine says from its cache when a step is due. Each step then reads the workload again, because it ends a
pod. The open moves of others, such as a killed `rebalance` or the last leader, are taken over after a delay.

The operator has no right to evict, which no policy could limit to certain pods. It deletes the released pod
instead, and the engine checks the PodDisruptionBudget.
"""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Final, override

import structlog

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import Engine, durations
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.unfinished import DueStep
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead
from sharing_affinity.runtime.moves.executor import Executor
from sharing_affinity.runtime.moves.owner import FailedError, OverdueError, OverQuotaError, Owner
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel

INTERVAL: Final = 0.5
"""Minimum seconds between two questions to the engine."""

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

    async def _begin_all(self, moves: list[tuple[Move, Pod]]) -> None:
        """Begin moves in order, until one fails. The later ones were planned to follow it."""
        owners = {_OwnerForOperator.of(self._client, move.pod) for move, _ in moves} - self._busy
        self._busy |= owners
        try:
            for move, waiting in moves:
                owner = _OwnerForOperator.of(self._client, move.pod)
                if owner not in owners or self._controller.obstacles():
                    break
                note_begun = partial(self._note_begun, move, waiting)
                if not await self.begin(owner, move, durations.MOVE_TIMEOUT, note_begun):
                    break
        except (ApiError, NoAnswerError) as error:  # a move that has begun goes on with its due steps
            await self.note_failed(owner, move.pod, FailedError(str(error)))
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(PlannerLabel.PREEMPTION)
        finally:
            self._busy -= owners
        await self._controller.ask(lambda engine: engine.take_back.end_round())

    async def _end(self, owner: Owner, due: DueStep) -> None:
        """Delete the released pods of a ReplicaSet, or give them back, if the API server agrees."""
        try:
            status = await owner.status()
            uids = {pod.meta.uid for pod in due.released}
            if {pod.meta.uid for pod in status.released} == uids and self._lead.leading:
                await self.take_step(owner, status.released, status, due.deadline, due.budget)
        except (ApiError, NoAnswerError) as error:
            log.warning("move not finished", workload=str(owner.workload), problem=str(error))
            await asyncio.sleep(durations.TAKE_BACK_RETRY)
        except Exception:
            log.exception("moving failed")
            self._metrics.count_errors(PlannerLabel.PREEMPTION)
            await asyncio.sleep(durations.TAKE_BACK_RETRY)
        finally:
            self._busy.discard(owner)

    async def _note_begun(self, move: Move, waiting: Pod, old: Pod) -> None:
        def note(engine: Engine) -> None:
            engine.take_back.note_begun(move, waiting, self._controller.now())
            engine.take_back.unfinished.note_own(old, self._controller.now())

        log.info("moving", pod="/".join(old.key), node=move.destination.node, waiting="/".join(waiting.key))
        await self._controller.ask(note)

    @override
    def note_ended(self, old: Pod) -> None:
        log.info("moved", pod="/".join(old.key))
        self._metrics.count_moves(pods=1)

    @override
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        """Leave the workload alone for a while. It gets an Event if the move has begun."""

        def note(engine: Engine) -> None:
            is_overdue, lacks_quota = isinstance(error, OverdueError), isinstance(error, OverQuotaError)
            engine.take_back.limits.note_failed(
                owner.workload, self._controller.now(), is_overdue=is_overdue, lacks_quota=lacks_quota
            )
            if pod.move is not None:
                message = f"pod {pod.meta.name} is not moved: {error}"
                engine.handle.events.on_workload(
                    owner.workload, NoticeReason.MOVE_FAILED, message, is_warning=True
                )

        log.info("move given up", pod="/".join(pod.key), reason=str(error))
        await self._controller.ask(note)
