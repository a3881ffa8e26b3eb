"""Gives released pods back to their ReplicaSet, and has it delete their replacements."""

from collections.abc import Collection
from contextlib import suppress
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.stored import moves
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.steps import among, move_of
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.runtime.moves.owner import STALE, Owner, polls, released_pods

_LOWEST_COST: Final = -(1 << 31)
_SCALE_DOWN: Final = 15.0
"""Seconds to wait for a ReplicaSet to delete a surplus pod."""


async def unmark_finished(client: Client, namespace: str) -> None:
    """Give the released pods that have failed or succeeded back. A ReplicaSet does not count such pods."""
    for pod in await released_pods(client, namespace, finished=True):
        with suppress(ApiError):  # its marks do no harm
            await _restore(Owner.of(client, pod), pod)


async def _restore(owner: Owner, pod: Pod) -> None:
    if raw := await owner.read_pod(pod):
        unchanged = {**raw["metadata"], "resourceVersion": pod.meta.resource_version}
        await owner.patch(pod, moves.restoring({"metadata": unchanged}, move_of(pod)))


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
                await _restore(owner, pod)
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
