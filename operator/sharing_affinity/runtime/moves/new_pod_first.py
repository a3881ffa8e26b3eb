"""Carries out the steps of moves whose new pod starts first (`engine/features/moves/steps.py`).

All that a step needs is read from the cluster, so two processes can work on one move. The functions raise
`FailedError`, after which the caller has to `undo`.
"""

from collections.abc import Collection, Sequence
from math import ceil, inf
from typing import Final

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.stored import moves
from sharing_affinity.api.stored.moves import Destination, OpenMove
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.steps import MoveStep
from sharing_affinity.kube.errors import THROTTLED, ApiError
from sharing_affinity.runtime.moves.owner import (
    OVER_QUOTA,
    SCHEDULING,
    STALE,
    ChangedError,
    FailedError,
    Owner,
    Status,
    polls,
    refusal,
)

_LOWEST_COST: Final = -(1 << 31)
_SCALE_DOWN: Final = 15.0
"""Seconds to wait for a ReplicaSet to delete a surplus pod."""


class OverQuotaError(FailedError):
    """A ResourceQuota has no room for the new pod while the old pod still exists."""


async def release(owner: Owner, pod: Pod, destination: Destination, seconds: float) -> Pod:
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


async def until_placed(owner: Owner, old: Pod) -> Pod:
    """Wait until the replacement of the released pod ``old`` is bound with the planned devices. Return it.

    Raises `FailedError` if it gets other devices, exceeds a quota, or gets no node in time.
    """
    move, problem = _move_of(old), ""
    assert move.destination is not None
    async for _ in polls(SCHEDULING):
        status = await _status(owner, [old])
        if bound := steps.replacements(move, status.replicas):
            for pod in sorted(bound, key=lambda one: one.meta.created):
                if (await owner.devices_of(pod)).issuperset(move.destination.devices):
                    return pod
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


async def finish(owner: Owner, olds: Sequence[Pod], seconds: float) -> None:
    """End the moves of ``olds``: wait until all replicas are available, then evict these released pods.

    Returns when the pods are gone. Raises `FailedError` if the moves have to be undone, as when the replicas
    are not available within ``seconds``.
    """
    open_moves = list(map(_move_of, olds))
    deadline = steps.earliest_deadline(open_moves, owner.now + seconds + 1)
    async for _ in polls(inf):
        status = await _status(owner, olds)
        due = steps.next_step(open_moves, status.replicas, deadline, owner.now)
        if due.step is MoveStep.UNDO:
            raise FailedError(due.reason)
        if due.step is not MoveStep.EVICT:
            continue
        try:
            for pod in _among(status.released, olds):
                await owner.evict(pod, pod.meta.resource_version)
        except ApiError as error:
            if error.status not in (*STALE, THROTTLED) or owner.now > deadline:
                raise refusal(error) from error
        else:
            break
    for pod in olds:
        await owner.until_gone(pod)


async def undo(owner: Owner, only: Pod | None = None) -> list[Pod]:
    """Undo open moves: give the released pods, or ``only`` that one, back to their ReplicaSet.

    Their replacements get the lowest deletion cost, so that the ReplicaSet deletes them. Returns the new pods
    that it has deleted. Raises `ApiError`.
    """
    marked: dict[str, Pod] = {}
    async for _ in polls(_SCALE_DOWN):
        status = await owner.status()
        olds = status.released if only is None else _among(status.released, [only])
        if not olds:
            break
        try:
            for pod in _unwanted(olds, status):
                marked.setdefault(pod.meta.uid, pod)
                await _set_cost(owner, pod, _LOWEST_COST)
            for pod in olds:
                if raw := await owner.read_pod(pod):
                    unchanged = {**raw["metadata"], "resourceVersion": pod.meta.resource_version}
                    await owner.patch(pod, moves.restoring({"metadata": unchanged}, _move_of(pod)))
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
    kept = _among(list(marked.values()), replicas.live)
    await _reset_costs(owner, kept)
    return [pod for pod in marked.values() if pod not in kept]


def _unwanted(olds: Sequence[Pod], status: Status) -> list[Pod]:
    """Select the new pods to delete in an undo: one for each old pod, if possible its replacement."""
    selected: dict[str, Pod] = {}
    for move in map(_move_of, olds):
        new = (*steps.replacements(move, status.replicas), *steps.new_pods(move, status.replicas))
        newest_first = sorted(new, key=lambda pod: pod.meta.created, reverse=True)
        if pod := next((one for one in newest_first if one.meta.uid not in selected), None):
            selected[pod.meta.uid] = pod
    return list(selected.values())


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


async def _status(owner: Owner, olds: Collection[Pod]) -> Status:
    status = await owner.status()
    if _among(status.replicas.live, olds):
        raise ChangedError("another run has undone the move")
    return status


def _move_of(released: Pod) -> OpenMove:
    assert released.move is not None
    return released.move


def _among(pods: Sequence[Pod], others: Collection[Pod]) -> list[Pod]:
    uids = {pod.meta.uid for pod in others}
    return [pod for pod in pods if pod.meta.uid in uids]
