"""Carries out the moves of a drain with the executor of all moves, and remembers those that have failed.

The open moves of other processes in the same workloads are finished too, because such a process may be dead.
However the drain ends, it undoes the open moves of the pods that it drains.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, override

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.commands.drain.announcement import tell
from sharing_affinity.commands.drain.holders import User
from sharing_affinity.commands.rebalance.procedure import names_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move
from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.moves.executor import Executor, ask_guards, until_placed, whole
from sharing_affinity.runtime.moves.owner import (
    ChangedError,
    FailedError,
    LastingError,
    OverQuotaError,
    Owner,
)
from sharing_affinity.runtime.moves.undo import undo

_ATTEMPTS: Final = 3
"""A pod stays if the cluster has changed this many times between its plan and its move."""


@dataclass(slots=True)
class _Batch:
    """The old pods of the open moves of one ReplicaSet, and the task that ends these moves.

    ``drained`` are those of them that have to leave.
    """

    olds: list[Pod] = field(default_factory=list)
    drained: list[Pod] = field(default_factory=list)
    task: asyncio.Task[None] | None = None


class OpenMoves(Executor):
    """The moves of one drain. ``subject`` names what is drained. A negative ``grace_period`` means none."""

    def __init__(self, client: Client, subject: str, grace_period: int) -> None:
        self._client, self._why = client, f"because {subject} is drained"
        self.grace = grace_period if grace_period >= 0 else None
        self._batches: dict[Owner, _Batch] = {}
        self._attempts: Counter[str] = Counter()
        self._failed: dict[str | Ref, str] = {}
        """The reasons of failed moves, by pod UID. If the other replicas would fail too, by ReplicaSet."""
        self._replacements: dict[str, Pod] = {}
        """By the UID of an old pod."""
        self._short_of_quota: set[str] = set()
        """The namespaces in which only one pod moves at a time."""

    @property
    def any_is_open(self) -> bool:
        """Whether a move is open, or its old pod is still ending."""
        return bool(self._batches)

    def is_open(self, user: User) -> bool:
        return any(old.meta.uid == user.uid for batch in self._batches.values() for old in batch.olds)

    def is_open_beside(self, user: User) -> bool:
        return any(owner.controller == user.owner for owner in self._batches)

    def replacement(self, user: User) -> str:
        new = self._replacements.get(user.uid)
        return f"its replacement {new.meta.name}" if new else "its replacement"

    def failure(self, user: User) -> str:
        return self._failed.get(user.uid) or self._failed.get(user.owner, "")

    def leave_alone(self, user: User, reason: str) -> None:
        tell(f"giving up on {user}: {reason}")
        self._failed[user.uid] = reason

    async def refusal(self, pod: Pod) -> str:
        """Say why the API server would refuse to end a pod after its move. Empty: it would not."""
        try:
            await ask_guards(Owner.of(self._client, pod), pod)
        except FailedError as error:
            return f"cannot move {_named(pod)}: {error}"
        return ""

    async def begin_all(self, moves: Iterable[Move]) -> None:
        """Begin moves in order, until one fails. Their next steps are taken in the background."""
        for move in moves:
            owner = Owner.of(self._client, move.pod)
            if not self._has_room(owner):
                continue
            batch = self._batches.setdefault(owner, _Batch())
            batch.drained.append(move.pod)
            if (old := await self.begin(owner, move, None, partial(self._note_begun, owner, move))) is None:
                break  # the later moves were planned to follow this one
            batch.olds.append(old)
        for owner, batch in list(self._batches.items()):
            if not batch.olds:
                del self._batches[owner]
            elif batch.task is None:
                batch.task = asyncio.create_task(self._finish(owner, batch.olds))

    def _has_room(self, owner: Owner) -> bool:
        if owner in self._batches and self._batches[owner].task is not None:
            return False
        namespace = owner.workload.namespace
        is_alone = namespace not in self._short_of_quota or not self._open_in(namespace)
        return is_alone and sum(len(batch.olds) for batch in self._batches.values()) < AT_ONCE

    def _open_in(self, namespace: str) -> set[str]:
        olds = (old for batch in self._batches.values() for old in batch.olds)
        return {old.meta.uid for old in olds if old.meta.namespace == namespace}

    def resume(self, released: Iterable[Pod], drained: Container[str]) -> None:
        """Finish the moves that other processes have begun. ``drained``: the UIDs of the pods to leave."""
        found: dict[Owner, list[Pod]] = defaultdict(list)
        for old in released:
            found[Owner.of(self._client, old)].append(old)
        for owner, olds in found.items():
            if owner not in self._batches:
                for old in olds:
                    print(f"resuming the move of {_named(old)}", flush=True)
                task = asyncio.create_task(self._resume(owner, olds))
                self._batches[owner] = _Batch(olds, [old for old in olds if old.meta.uid in drained], task)

    async def _resume(self, owner: Owner, olds: Sequence[Pod]) -> None:
        try:
            for old in olds:
                if steps.move_of(old).destination:
                    await until_placed(owner, old)
        except FailedError as error:
            await self.give_up(owner, olds, error)
        else:
            await self._finish(owner, olds)

    async def _finish(self, owner: Owner, olds: Sequence[Pod]) -> None:
        # Tenants can store a move too, with any deadline.
        workload = await owner.read_workload()
        deadline = owner.now + (workload.start_limit if workload else 0) + durations.MOVE_TRIAL
        if (replicas := await self.finish(owner, olds, deadline)) is None:
            return
        replacements = steps.replacement_of_each(olds, replicas)
        for old in olds:
            await owner.until_gone(old)
            if new := replacements.get(old.meta.uid):
                print(f"{_named(new)} has replaced {old.meta.name}", flush=True)

    def collect(self) -> None:
        """Forget the moves that have ended. Raises the `ApiError` or `NoAnswerError` that has stopped one."""
        for owner, batch in list(self._batches.items()):
            if batch.task is not None and batch.task.done():
                batch.task.result()
                del self._batches[owner]

    async def undo_all(self) -> None:
        await whole(self._undo_all())

    async def _undo_all(self) -> None:
        tasks = [batch.task for batch in self._batches.values() if batch.task]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if batches := {owner: batch for owner, batch in self._batches.items() if batch.drained}:
            tell("undoing the open moves")
            await asyncio.gather(*(self.undo(owner, batch.drained) for owner, batch in batches.items()))

    @override
    async def undo(self, owner: Owner, olds: Sequence[Pod]) -> None:
        try:
            await undo(owner, olds)
        except (AccessError, ApiError, NoAnswerError) as error:
            problem = f"a move of {owner.workload} stays open: {error}"
            tell(f"{problem}; run the command again")
            self._failed |= dict.fromkeys((owner.controller, *(old.meta.uid for old in olds)), problem)

    @override
    async def give_up(self, owner: Owner, pods: Sequence[Pod], error: FailedError) -> None:
        uids, namespace = [pod.meta.uid for pod in pods], owner.workload.namespace
        self._attempts.update(uids)
        may_pass = isinstance(error, ChangedError)
        if isinstance(error, OverQuotaError) and namespace not in self._short_of_quota:
            self._short_of_quota.add(namespace)
            may_pass = len(self._open_in(namespace).union(uids)) > 1
        if not may_pass or self._attempts[uids[0]] >= _ATTEMPTS:
            self._failed |= dict.fromkeys(uids, str(error))
        if isinstance(error, LastingError):
            self._failed[owner.controller] = f"the move of pod {pods[0].meta.name} failed: {error}"
        await super().give_up(owner, pods, error)

    @override
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        outcome = "giving up on" if pod.meta.uid in self._failed else "planning again for"
        tell(f"{outcome} {_named(pod)}: {error}")
        if pod.move is not None:
            await self._record(owner, NoticeReason.MOVE_FAILED, f"pod {pod.meta.name} is not moved: {error}")

    @override
    def note_ended(self, old: Pod) -> None:
        print(f"ending {_named(old)}, because its replacement works", flush=True)

    async def _note_begun(self, owner: Owner, move: Move, old: Pod) -> None:
        where = names_of(move.destination.devices)
        print(f"starting a replacement for {_named(old)}, on {where}", flush=True)
        note = f"drain replaces pod {old.meta.name} by a pod on {where}, {self._why}"
        await self._record(owner, NoticeReason.MOVING_POD, note)

    @override
    async def note_placed(self, owner: Owner, move: Move, new: Pod) -> None:
        self._replacements[move.pod.meta.uid] = new
        note = f"drain replaces pod {move.pod.meta.name} by this pod, {self._why}"
        await self._record(owner, NoticeReason.REPLACES_POD, note, new)

    async def _record(self, owner: Owner, reason: NoticeReason, note: str, pod: Pod | None = None) -> None:
        with suppress(ApiError):  # a drain must not depend on its Events
            await owner.record_event(reason, note, pod, "drain")


def _named(pod: Pod) -> str:
    return f"pod {'/'.join(pod.key)}"
