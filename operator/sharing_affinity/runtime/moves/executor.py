"""Carries out moves whose new pod starts first (`engine/features/moves/steps.py`).

All that a step needs is read from the cluster, so two processes can work on one move. The leader and
`rebalance` each subclass `Executor`. They differ in how they learn that a step is due, and in whom they tell.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from math import ceil, inf
from typing import Final

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.stored import moves
from sharing_affinity.api.stored.moves import Destination, OpenMove
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.steps import MoveStep
from sharing_affinity.kube.errors import THROTTLED, ApiError
from sharing_affinity.runtime.moves.owner import (
    OVER_QUOTA,
    SCHEDULING,
    STALE,
    ChangedError,
    FailedError,
    OverdueError,
    OverQuotaError,
    Owner,
    Status,
    polls,
    refusal,
)

_UNDONE: Final = "another run has undone the move"
_LOWEST_COST: Final = -(1 << 31)
_SCALE_DOWN: Final = 15.0
"""Seconds to wait for a ReplicaSet to delete a surplus pod."""


class Executor(ABC):
    """Begins moves and takes their steps. A move that fails is reported and undone."""

    @abstractmethod
    def note_ended(self, old: Pod) -> None:
        """Record that this process has ended a released pod."""

    @abstractmethod
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        """Record that a move has failed. If it has begun, ``pod`` is released, and the undo follows."""

    async def begin(
        self, owner: Owner, move: Move, seconds: float, note_begun: Callable[[Pod], Awaitable[None]]
    ) -> Pod | None:
        """Release a pod, and wait until its replacement has a node. Returns the pod, or None after a failure.

        ``note_begun`` gets the released pod. The replacement has to be available within ``seconds``.
        """
        pod = move.pod
        try:
            pod = await self.release(owner, move, seconds)
            await note_begun(pod)
            await until_placed(owner, pod)
        except FailedError as error:
            await self.give_up(owner, [pod], error)
            return None
        return pod

    async def release(self, owner: Owner, move: Move, seconds: float) -> Pod:
        """Release a pod. Try twice, because any write to the pod conflicts, also the operator's own."""
        with suppress(ChangedError):
            return await _release(owner, move.pod, move.destination, seconds)
        return await _release(owner, move.pod, move.destination, seconds)

    async def take_step(
        self, owner: Owner, olds: Sequence[Pod], status: Status, deadline: float, budget: str = ""
    ) -> MoveStep | None:
        """End the released pods ``olds`` of a ReplicaSet, or undo their moves, if ``status`` calls for that.

        Returns the step that was taken, or None if the moves stay open. ``budget`` names a
        PodDisruptionBudget that is known to forbid the end. Raises `ApiError` for a lasting refusal.
        """
        open_moves = list(map(move_of, olds))
        step, reason, _ = steps.next_step(open_moves, status.replicas, deadline, owner.now)
        is_overdue = owner.now > steps.earliest_deadline(open_moves, deadline)
        error: FailedError | None = None
        if among(status.replicas.live, olds):
            error = ChangedError(_UNDONE)
        elif not all(move.destination for move in open_moves):  # it was not planned by the present rules
            error = ChangedError("an earlier version began its move")
        elif step is MoveStep.UNDO:
            error = OverdueError(reason) if is_overdue else FailedError(reason)
        elif budget and is_overdue:
            error = OverdueError(f"PodDisruptionBudget {budget} allows no eviction")
        if error is not None:
            await self.give_up(owner, olds, error)
            return MoveStep.UNDO
        if step is not MoveStep.EVICT or budget:
            return None
        try:
            for pod in among(status.released, olds):
                await owner.evict(pod, pod.meta.resource_version)
                self.note_ended(pod)
        except ApiError as refused:
            if refused.status in STALE or (refused.status == THROTTLED and not is_overdue):
                return None
            raise
        return MoveStep.EVICT

    async def give_up(self, owner: Owner, pods: Sequence[Pod], error: FailedError) -> None:
        """Report the failed moves of these pods of one ReplicaSet, and undo them if they have begun."""
        await self.note_failed(owner, pods[0], error)
        if pods[0].move is not None:
            await self.undo(owner, pods)

    async def undo(self, owner: Owner, olds: Sequence[Pod]) -> None:
        await undo(owner, olds)


async def _release(owner: Owner, pod: Pod, destination: Destination, seconds: float) -> Pod:
    """Release a pod from its ReplicaSet, which then starts a replacement. Return the updated pod.

    The replacement has to be available within ``seconds``. After an error, nothing has changed.
    """
    raw, deployment, status = await owner.read_pod(pod), await owner.read_workload(), await owner.status()
    if raw is None or deployment is None or status.controller is None:
        raise ChangedError("it ended before the move")
    is_steady = steps.may_begin(pod, status.replicas, status.released, deployment.max_surge, owner.now)
    if not is_steady or deployment.digest != status.controller.digest:
        raise ChangedError("its workload changed before the move")
    siblings = moves.siblings_of(one.meta.uid for one in status.replicas.pods)
    # The server's clock has whole seconds.
    deadline = ceil(owner.now + seconds) + 1
    move = OpenMove(
        owner.controller.name, owner.uid, pod.labels[TEMPLATE_HASH], siblings, destination, deadline
    )
    try:
        await owner.try_eviction(pod)  # afterwards, the new pod would satisfy a budget that allows none
        return parse_pod(await owner.patch(pod, moves.releasing(raw, move, deployment.meta.uid)))
    except ApiError as error:
        raise refusal(error) from error


async def until_placed(owner: Owner, old: Pod) -> None:
    """Wait until the replacement of the released pod ``old`` is bound with the planned devices.

    Raises `FailedError` if it gets other devices, exceeds a quota, or gets no node in time.
    """
    move, problem = move_of(old), ""
    assert move.destination is not None
    async for _ in polls(SCHEDULING):
        status = await owner.status()
        if among(status.replicas.live, [old]):
            raise ChangedError(_UNDONE)
        if bound := steps.replacements(move, status.replicas):
            for pod in bound:
                if (await owner.devices_of(pod)).issuperset(move.destination.devices):
                    return
            if status.replicas.is_bound():
                raise ChangedError("its replacement got other devices than planned")
        due = steps.next_step([move], status.replicas, inf, owner.now)
        if due.lacks_quota:
            raise OverQuotaError(due.reason)
        if OVER_QUOTA in status.failure or await owner.claims_lack_quota(
            steps.new_pods(move, status.replicas)
        ):
            raise OverQuotaError("a ResourceQuota allows no further pod")
        problem = status.failure
        if due.step is MoveStep.UNDO:
            raise FailedError(problem or due.reason)
    raise FailedError(problem or f"its replacement got no node in {SCHEDULING:.0f}s")


async def undo(owner: Owner, only: Collection[Pod] | None = None) -> list[Pod]:
    """Undo open moves: give the released pods, or ``only`` these, back to their ReplicaSet.

    Their replacements get the lowest deletion cost, so that the ReplicaSet deletes them. Returns the new pods
    that it has deleted. Raises `ApiError`.
    """
    marked: dict[str, Pod] = {}
    async for _ in polls(_SCALE_DOWN):
        status = await owner.status()
        olds = status.released if only is None else among(status.released, only)
        if not olds:
            break
        try:
            for pod in steps.replacement_of_each(olds, status.replicas).values():
                marked.setdefault(pod.meta.uid, pod)
                await _set_cost(owner, pod, _LOWEST_COST)
            for pod in olds:
                if raw := await owner.read_pod(pod):
                    unchanged = {**raw["metadata"], "resourceVersion": pod.meta.resource_version}
                    await owner.patch(pod, moves.restoring({"metadata": unchanged}, move_of(pod)))
        except ApiError as error:
            if error.status not in STALE:
                await _reset_costs(owner, marked.values())
                raise
    if not marked:
        return []
    async for _ in polls(_SCALE_DOWN):
        replicas = (await owner.status()).replicas
        if len(replicas.live) <= replicas.wanted:
            break
    kept = among(list(marked.values()), replicas.live)
    await _reset_costs(owner, kept)
    return [pod for pod in marked.values() if pod not in kept]


async def _reset_costs(owner: Owner, pods: Collection[Pod]) -> None:
    """Give the new pods that survive an undo the deletion cost that they had before the undo lowered it.

    If a pod already had the lowest cost, its annotation is removed, because another run may have set it.
    """
    for pod in pods:
        try:
            await _set_cost(owner, pod, None if pod.replica.cost == _LOWEST_COST else pod.replica.cost)
        except ApiError as error:
            if error.status not in STALE:
                raise


async def _set_cost(owner: Owner, pod: Pod, cost: int | None) -> None:
    await owner.patch(
        pod, {"metadata": {"annotations": {DELETION_COST: None if cost is None else str(cost)}}}
    )


def move_of(released: Pod) -> OpenMove:
    assert released.move is not None
    return released.move


def among(pods: Sequence[Pod], others: Collection[Pod]) -> list[Pod]:
    """Select the ``pods`` that are among ``others``, in whichever version."""
    uids = {pod.meta.uid for pod in others}
    return [pod for pod in pods if pod.meta.uid in uids]
