"""Replaces one pod, with the new pod first or by an eviction. Nothing is ever deleted past a budget.

All that a step needs is read from the cluster. So a run can end at any moment, and two can work on one move.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final
from urllib.parse import quote

from sharing_affinity.api import BadObject, Pod, parse_pod
from sharing_affinity.api.apps.controllers import Ref, controller_of, parse_controller, workload_of
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.stored import moves
from sharing_affinity.commands.explain.claim_creation import EVENTS, listed
from sharing_affinity.engine.workloads.reader import Replicas
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.errors import THROTTLED, ApiError
from sharing_affinity.kube.evictions import DRY_RUN, eviction
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.simulator.workloads.workload import valid

JSON = dict[str, Any]

SCHEDULING: Final = 60.0
"""Seconds in which a new pod has to get its node. They outlast a failover of the operator."""
_QUOTA: Final = "exceeded quota"
_LOWEST_COST: Final = str(-(1 << 31))


class FailedError(Exception):
    """The move cannot be finished. The text says why, in a clause about the old pod."""


class OverQuotaError(FailedError):
    """A ResourceQuota has no room for the new pod beside the old one."""


async def polls(seconds: float) -> AsyncIterator[None]:
    """Yield at once, and then more and more rarely, until the time is over."""
    clock, pause = asyncio.get_running_loop().time, 0.1
    deadline = clock() + seconds
    yield
    while (left := deadline - clock()) > 0:
        await asyncio.sleep(min(pause, left))
        pause = min(1.5 * pause, 2.0)
        yield


async def open_moves(client: Client, namespace: str = "") -> list[JSON]:
    """List the pods that a run has released, and that none has evicted or restored."""
    path = replace(PODS, within=quote(namespace, safe="")).path
    page = await client.request("GET", path, params={"labelSelector": moves.LABEL})
    return [raw for raw in page.get("items") or () if moves.read(raw)]


@dataclass(slots=True)
class Replacement:
    """The ``old`` pod, its controller, and the `short` UIDs of the pods that this had before."""

    client: Client
    old: Pod
    controller: Ref
    controller_uid: str
    workload: Ref
    siblings: frozenset[str] = frozenset()

    @classmethod
    def of(cls, client: Client, pod: Pod) -> Replacement:
        controller, workload = controller_of(pod), workload_of(pod)
        assert controller is not None
        return cls(client, pod, controller, pod.owner_uid, workload or controller)

    @classmethod
    def resumed(cls, client: Client, raw: Mapping[str, Any]) -> Replacement:
        pod, move = parse_pod(raw), moves.read(raw)
        assert move is not None
        namespace, name = pod.meta.namespace, move.replica_set.removesuffix(f"-{move.template_hash}")
        refs = Ref("ReplicaSet", namespace, move.replica_set), Ref("Deployment", namespace, name)
        return cls(client, pod, refs[0], move.replica_set_uid, refs[1], move.siblings)

    # --- steps ---

    async def begin(self, *, overlaps: bool) -> None:
        """Release the old pod, or evict it. Raises `FailedError`, and has then changed nothing."""
        replicas, _ = await self._replicas()
        is_steady = len(replicas.pods) == replicas.wanted and replicas.is_whole(self.client.server_time)
        deployment = await self._get(self.workload) if overlaps else None
        if not (raw := await self._old()) or not is_steady or not _is_among(self.old, replicas.live):
            raise FailedError("its workload changed before the move")
        self.siblings = frozenset(moves.short(pod.meta.uid) for pod in replicas.pods)
        try:
            # A budget with maxUnavailable does not protect a released pod, so it is asked before.
            await self._evict(raw, dry_run=overlaps)
            if deployment is not None:
                patch = moves.releasing(raw, self.workload.name, deployment["metadata"]["uid"], self.siblings)
                await self._patch(self.old, patch)
        except ApiError as error:
            raise FailedError(
                f"the API server refused: {'; '.join(error.causes) or error.message}"
            ) from error

    async def until_bound(self, *, overlaps: bool) -> list[Pod]:
        """Return the new pods that have a node. Raises `FailedError`."""
        async for _ in polls(SCHEDULING + (0 if overlaps else self.old.grace)):
            replicas, problem = await self._replicas()
            new = self._new(replicas)
            if bound := [pod for pod in new if pod.node_name]:
                return bound
            if not new and len(replicas.live) >= replicas.wanted and overlaps:
                raise FailedError("its workload changed during the move")
            if overlaps and (_QUOTA in problem or await self._lacks_quota(new)):
                raise OverQuotaError("a ResourceQuota allows no further pod")
            if overlaps and any(pod.told for pod in new):  # before an autoscaler adds a node for it
                raise FailedError("the operator found no device for its replacement")
        raise FailedError(problem or f"its replacement got no node in {SCHEDULING:.0f}s")

    async def finish(self, new: Pod, seconds: float, *, overlaps: bool) -> None:
        """Wait until all replicas are available, and then evict a released pod. Raises `FailedError`."""
        problem = f"its workload was not available in {seconds:g}s, with the new pod {new.meta.name}"
        async for _ in polls(seconds):
            raw, (replicas, _) = await self._old(), await self._replicas()
            released = raw if overlaps and raw and not raw["metadata"].get("deletionTimestamp") else None
            if not _is_among(new, replicas.live) or (released and not moves.read(released)):
                raise FailedError("its workload changed during the move")
            try:
                if replicas.is_whole(self.client.server_time):
                    if released:
                        await self._evict(released)
                    return await self._until_released(self.old)
            except ApiError as error:
                problem = f"the API server refused: {'; '.join(error.causes) or error.message}"
                if error.status not in (404, 409, THROTTLED):
                    break
        raise FailedError(problem)

    async def undo(self) -> None:
        """Give a released pod back to its ReplicaSet, which then removes the new pod."""
        new: list[Pod] = []
        while (raw := await self._old()) and (move := moves.read(raw)):
            new = self._new((await self._replicas())[0])[:1]
            try:
                for pod in new:
                    await self._patch(pod, {"metadata": {"annotations": {DELETION_COST: _LOWEST_COST}}})
                await self._patch(self.old, moves.restoring(raw, move))
            except ApiError as error:
                if error.status not in (404, 409):
                    raise
        async for _ in polls(SCHEDULING if new else 0):
            if len((replicas := (await self._replicas())[0]).live) <= replicas.wanted:
                for pod in (pod for pod in new if not _is_among(pod, replicas.live)):
                    await self._until_released(pod)
                return

    # --- requests ---

    def _new(self, replicas: Replicas) -> list[Pod]:
        return [pod for pod in replicas.live if moves.short(pod.meta.uid) not in self.siblings]

    async def _get(self, ref: Ref) -> JSON | None:
        path = workloads.KINDS[ref.kind].item(ref.namespace, quote(ref.name, safe=""))
        return await snapshot.get(self.client, path)

    async def _old(self) -> JSON | None:
        raw = await snapshot.get(self.client, PODS.item(*self.old.key))
        return raw if raw and raw["metadata"]["uid"] == self.old.meta.uid else None

    async def _replicas(self) -> tuple[Replicas, str]:
        """Read the controller's pods, and why it cannot create one. A deleted controller wants none."""
        raw = await self._get(self.controller)
        with suppress(BadObject):
            if raw and raw["metadata"]["uid"] == self.controller_uid:
                view = parse_controller(raw)
                selector = ",".join(map("=".join, view.template.labels.items()))
                path = replace(PODS, within=self.controller.namespace).path
                page = await self.client.request("GET", path, params={"labelSelector": selector})
                pods = valid(parse_pod, page.get("items") or ())
                own = [pod for pod in pods if pod.owner_uid == self.controller_uid and not pod.finished]
                conditions = (raw.get("status") or {}).get("conditions") or ()
                failure = "".join(c.get("message", "") for c in conditions if c["type"] == "ReplicaFailure")
                return Replicas(self.workload, own, view.replicas, view.min_ready), failure
        return Replicas(self.workload, [], 0), ""

    async def _lacks_quota(self, new: list[Pod]) -> bool:
        """Check whether a quota refuses the claim of a new pod. Only an Event says so."""
        for pod in (pod for pod in new if not all(entry.claim or entry.not_needed for entry in pod.claims)):
            events = await listed(
                self.client, EVENTS, pod.meta.namespace, f"involvedObject.uid={pod.meta.uid}"
            )
            if any(_QUOTA in event.get("message", "") for event in events or ()):
                return True
        return False

    async def _patch(self, pod: Pod, body: JSON) -> None:
        await self.client.request("PATCH", PODS.item(*pod.key), body=body, content_type=MERGE_PATCH)

    async def _evict(self, raw: JSON, *, dry_run: bool = False) -> None:
        """The resourceVersion makes this fail if another run has just restored the pod."""
        path, body = eviction(*self.old.key, self.old.meta.uid)
        if not dry_run:
            body["deleteOptions"]["preconditions"]["resourceVersion"] = raw["metadata"]["resourceVersion"]
        await self.client.request("POST", path, body=body, params=DRY_RUN if dry_run else None)

    async def _until_released(self, pod: Pod) -> None:
        """Wait until a pod that ends is gone, and its own claims too. The next round may need their room."""
        claims = [CLAIMS.item(pod.meta.namespace, e.claim) for e in pod.claims if e.generated and e.claim]
        async for _ in polls(pod.grace + SCHEDULING):
            raw = await snapshot.get(self.client, PODS.item(*pod.key))
            if not raw or raw["metadata"]["uid"] != pod.meta.uid:
                found = [await snapshot.get(self.client, path) for path in claims]
                if not any(claim and claim["status"].get("allocation") for claim in found):
                    return


def _is_among(pod: Pod, pods: list[Pod]) -> bool:
    return any(other.meta.uid == pod.meta.uid for other in pods)
