"""Carries out moves whose new pod starts first (`engine/features/moves/steps.py`).

All that a step needs is read from the cluster, so two processes can work on one move. The leader, `rebalance`
and `drain` each subclass `Executor`. They differ in how they learn that a step is due, and in whom they tell.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import cached_property
from math import ceil, inf
from typing import Final

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH
from sharing_affinity.api.stored import moves
from sharing_affinity.api.stored.moves import Destination, OpenMove
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.steps import MoveStep, NextStep, among, move_of
from sharing_affinity.engine.workloads.reader import Replicas
from sharing_affinity.kube.errors import THROTTLED, ApiError, NoAnswerError
from sharing_affinity.kube.evictions import is_by_budget
from sharing_affinity.runtime.moves.owner import (
    OVER_QUOTA,
    SCHEDULING,
    STALE,
    ChangedError,
    FailedError,
    LastingError,
    OverQuotaError,
    Owner,
    Status,
    polls,
    refusal,
)
from sharing_affinity.runtime.moves.undo import undo, unmark_finished

_UNDONE: Final = "another run has undone the move"


class Executor(ABC):
    """Begins moves and takes their steps. A move that fails is reported and undone."""

    grace: int | None = None
    """The seconds that an old pod gets to end, instead of its own grace period."""

    @abstractmethod
    async def note_placed(self, owner: Owner, move: Move, new: Pod) -> None:
        """Record that the replacement has its node, and give it the Event `ReplacesPod`."""

    @abstractmethod
    def note_ended(self, old: Pod) -> None:
        """Record that this process has ended a released pod."""

    @abstractmethod
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        """Record that a move has failed. If it has begun, ``pod`` is released, and the undo follows."""

    async def carry_out(
        self, owner: Owner, move: Move, seconds: float | None, note_begun: Callable[[Pod], Awaitable[None]]
    ) -> Pod | None:
        """Run one move to its end, as `begin` and `finish` do. Returns the new pod, or None after a failure.

        The old pod may still be terminating. If the call is cancelled or raises, it undoes the move.
        """
        try:
            old = await self.begin(owner, move, seconds, note_begun)
            replicas = None if old is None else await self.finish(owner, [old])
        except BaseException:
            await whole(undo(owner, [move.pod]))
            raise
        if old is None or replicas is None:
            return None
        return steps.replacement_of_each([old], replicas)[old.meta.uid]

    async def begin(
        self, owner: Owner, move: Move, seconds: float | None, note_begun: Callable[[Pod], Awaitable[None]]
    ) -> Pod | None:
        """Release a pod, and wait until its replacement has a node. Returns the pod, or None after a failure.

        ``note_begun`` gets the released pod. The replacement has to be available within ``seconds``, by
        default within the workload's own limit.
        """
        pod = move.pod
        try:
            pod = await self.release(owner, move, seconds)
            await note_begun(pod)
            new = await until_placed(owner, pod)
        except FailedError as error:
            await self.give_up(owner, [pod], error)
            return None
        await self.note_placed(owner, move, new)
        return pod

    async def release(self, owner: Owner, move: Move, seconds: float | None) -> Pod:
        """Release a pod. Try twice, because any write to the pod conflicts, also the operator's own."""
        with suppress(ChangedError):
            return await _release(owner, move.pod, move.destination, seconds)
        return await _release(owner, move.pod, move.destination, seconds)

    async def finish(self, owner: Owner, olds: Sequence[Pod], deadline: float = inf) -> Replicas | None:
        """Take the steps for the released pods ``olds`` of a ReplicaSet, until their moves have ended.

        Returns the ReplicaSet's pods, or None if the moves were undone.
        """
        async for _ in polls(inf):
            status = await owner.status()
            if step := await self.take_step(owner, olds, status, deadline):
                break
        if len(among(status.released, olds)) < len(olds):
            await unmark_finished(owner.client, owner.workload.namespace)
        return status.replicas if step is MoveStep.EVICT else None

    async def take_step(
        self, owner: Owner, olds: Sequence[Pod], status: Status, deadline: float
    ) -> MoveStep | None:
        """End the released pods ``olds`` of a ReplicaSet, or undo their moves, if ``status`` calls for that.

        Returns the step that was taken, or None if the moves stay open.
        """
        current = {pod.meta.uid: pod for pod in status.released}
        olds = [current.get(old.meta.uid, old) for old in olds]
        try:
            if (await _next_step(owner, olds, status, deadline)) is not MoveStep.EVICT:
                return None
            for pod in among(status.released, olds):
                if not await self._end_old_pod(owner, pod, steps.earliest_deadline([move_of(pod)], deadline)):
                    return None
                olds = [old for old in olds if old is not pod]
        except FailedError as error:
            await self.give_up(owner, olds, error)
            return MoveStep.UNDO
        return MoveStep.EVICT

    @cached_property
    def _put_off(self) -> dict[str, float]:
        """By the UID of a released pod, when its eviction was first put off."""
        return {}

    async def _end_old_pod(self, owner: Owner, pod: Pod, deadline: float) -> bool:
        """Evict a pod unless it has changed since it was read, as by an opt-out. Returns whether it ends.

        Raises `LastingError` if the eviction is refused, or has been put off for too long.
        """
        since = self._put_off.pop(pod.meta.uid, owner.now)
        try:
            await owner.evict(pod, pod.meta.resource_version, self.grace)
        except (ApiError, NoAnswerError) as error:
            # A budget needs a moment to count the new pod.
            may_pass = isinstance(error, NoAnswerError) or error.status in (*STALE, THROTTLED)
            is_stale = isinstance(error, ApiError) and error.status in STALE
            is_late = owner.now > since + durations.MOVE_EVICTION_WAIT or (
                owner.now > deadline and not is_stale
            )
            if is_late or not may_pass:
                raise LastingError(str(refusal(error)), Setback.GUARD) from error
            self._put_off[pod.meta.uid] = since
            return False
        self.note_ended(pod)
        return True

    async def give_up(self, owner: Owner, pods: Sequence[Pod], error: FailedError) -> None:
        """Report the failed moves of these pods of one ReplicaSet, and undo them if they have begun."""
        for pod in pods:
            self._put_off.pop(pod.meta.uid, None)
        await self.note_failed(owner, pods[0], error)
        if pods[0].move is not None:
            await self.undo(owner, pods)

    async def undo(self, owner: Owner, olds: Sequence[Pod]) -> None:
        await undo(owner, olds)


async def whole[T](writes: Awaitable[T]) -> T:
    """Await API writes to the end even after a cancellation, so that no write arrives after its undo."""
    task = asyncio.ensure_future(writes)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        with suppress(FailedError):
            await task
        raise


async def _release(owner: Owner, pod: Pod, destination: Destination, seconds: float | None) -> Pod:
    """Release a pod from its ReplicaSet, which then starts a replacement. Return the updated pod.

    After an error, nothing has changed.
    """
    raw, deployment, status = await owner.read_pod(pod), await owner.read_workload(), await owner.status()
    if raw is None or deployment is None or status.controller is None:
        raise ChangedError("it ended before the move")
    if parse_pod(raw).stays:
        raise ChangedError("an annotation now forbids the move")
    if not steps.may_begin(pod, status.replicas, status.released, deployment.moves_at_once):
        raise ChangedError("its workload changed before the move")
    earlier = (*status.replicas.pods, *status.finished_on(destination.node))
    siblings = moves.siblings_of(one.meta.uid for one in earlier)
    seconds = (deployment.start_limit if seconds is None else seconds) + steps.trial_of(pod, status.replicas)
    deadline = ceil(owner.now + seconds) + 1  # the server's clock has whole seconds
    move = OpenMove(
        owner.controller.name, owner.uid, pod.labels[TEMPLATE_HASH], siblings, destination, deadline
    )
    await ask_guards(owner, pod)
    try:
        return parse_pod(await whole(owner.patch(pod, moves.releasing(raw, move, deployment.meta.uid))))
    except ApiError as error:
        raise refusal(error) from error


async def ask_guards(owner: Owner, pod: Pod) -> None:
    """Raise `FailedError` if admission would refuse to evict a pod. Its budget will count the new pod too."""
    try:
        await owner.try_eviction(pod)
    except (ApiError, NoAnswerError) as error:
        if not (isinstance(error, ApiError) and is_by_budget(error)):
            raise refusal(error, Setback.GUARD) from error


async def _next_step(owner: Owner, olds: Sequence[Pod], status: Status, deadline: float) -> MoveStep:
    """Return the next step of the moves of ``olds``. Raises `FailedError` if they have to be undone."""
    replicas = status.replicas
    if among(replicas.live, olds):
        raise ChangedError(_UNDONE)
    for move in map(move_of, olds):
        if move.destination is None:  # it was not planned by the present rules
            raise ChangedError("an earlier version began its move")
        for pod in status.finished_on(move.destination.node):
            if move.is_new(pod.meta.uid):  # a kubelet that refuses it would refuse the next one too
                raise LastingError(f"its replacement {pod.meta.name} has ended as {pod.phase}", Setback.CRASH)
    if OVER_QUOTA in status.failure and len(replicas.live) < replicas.wanted:
        raise OverQuotaError("a ResourceQuota allows no further pod")
    due = steps.next_step(olds, replicas, deadline, owner.now)
    if due.step is MoveStep.UNDO:
        raise _error_of(due, status)
    return due.step


def _error_of(due: NextStep, status: Status) -> FailedError:
    if due.setback is Setback.QUOTA:
        return OverQuotaError(due.reason)
    return (LastingError if due.is_lasting else FailedError)(status.failure or due.reason, due.setback)


async def until_placed(owner: Owner, old: Pod) -> Pod:
    """Wait until the replacement of the released pod ``old`` is bound with the planned devices. Return it.

    Raises `FailedError` if it gets other devices, is refused, or gets no node in time.
    """
    move, refused_since = move_of(old), inf
    assert move.destination is not None
    async for _ in polls(SCHEDULING):
        status = await owner.status()
        if among(status.replicas.live, [old]):
            raise ChangedError(_UNDONE)
        if bound := steps.replacements(move, status.replicas):
            for pod in bound:
                if (await owner.devices_of(pod)).issuperset(move.destination.devices):
                    return pod
            if status.replicas.is_bound():
                raise ChangedError("its replacement got other devices than planned")
        if await owner.claims_lack_quota(steps.new_pods(move, status.replicas)):
            raise OverQuotaError("a ResourceQuota allows no further pod")
        await _next_step(owner, [old], status, inf)
        refused_since = min(refused_since, owner.now) if status.failure else inf
        if owner.now > refused_since + durations.MOVE_GATE_WAIT:
            raise FailedError(f"its replacement cannot be created: {status.failure}", Setback.REFUSAL)
    raise FailedError(f"its replacement got no node in {SCHEDULING:.0f}s")
