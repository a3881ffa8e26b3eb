"""Carries out a move with downtime: the pod is evicted, and its controller then replaces it.

There is no undo. The functions raise `FailedError`.
"""

from contextlib import suppress
from math import ceil

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.stored import evictions
from sharing_affinity.api.stored.evictions import PlannedEviction
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.runtime.moves.owner import (
    SCHEDULING,
    ChangedError,
    FailedError,
    Owner,
    polls,
    refusal,
)


async def evict(owner: Owner, move: Move) -> set[str]:
    """Store the move's destination on the pod, and evict the pod.

    Returns the UIDs of the pods that the controller had before the eviction.
    """
    pod = move.pod
    raw, status = await owner.read_pod(pod), await owner.status()
    if raw is None or not steps.may_evict_first(pod, status.replicas, status.released, owner.now):
        raise ChangedError("its workload changed before the move")
    if parse_pod(raw).stays:
        raise ChangedError("an annotation now forbids the move")
    planned = PlannedEviction(move.destination, ceil(owner.now + pod.grace + SCHEDULING), move.keeps_node)
    stored = None
    try:
        await owner.try_eviction(pod)
        stored = await owner.patch(pod, evictions.storing(raw, planned))
        await owner.evict(pod, stored["metadata"]["resourceVersion"])
    except ApiError as error:
        with suppress(ApiError):
            if stored is not None:
                await owner.patch(pod, evictions.storing(stored, None))
        raise refusal(error) from error
    return {one.meta.uid for one in status.replicas.pods}


async def until_recovered(owner: Owner, old: Pod, before: set[str], seconds: float | None) -> Pod | None:
    """After the eviction of ``old``, wait until its workload has all replicas again and ``old`` is gone.

    Returns the replacement: a pod whose UID is not in ``before``. Returns None if there is none, as after a
    scale-down. Raises `FailedError` if the replacement gets no node in time, crashes, or is not available
    within ``seconds``, by default within the workload's own limit.
    """
    async for _ in polls(old.grace + SCHEDULING):
        if (status := await owner.status()).replicas.is_bound():
            break
    else:
        raise FailedError(status.failure or "its replacement got no node in time")
    if seconds is None:
        workload = await owner.read_workload() or status.controller
        seconds = workload.start_limit if workload else 0
    async for _ in polls(seconds + steps.trial_of(old, status.replicas)):
        replicas = (await owner.status()).replicas
        new = next((pod for pod in replicas.live if pod.meta.uid not in before), None)
        if new is not None and (crash := steps.crash_of(new, replicas)):
            raise FailedError(crash)
        if replicas.is_whole(owner.now) and (new is None or steps.works(new, replicas, owner.now)):
            await owner.until_gone(old)
            return new
    raise FailedError("its workload was not available in time")
