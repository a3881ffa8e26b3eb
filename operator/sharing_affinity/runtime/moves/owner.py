"""The API requests of a move, for the pods of one controller. No request bypasses a PodDisruptionBudget."""

import asyncio
import datetime
import uuid
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple
from urllib.parse import quote

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod, names, parse_claim, parse_pod
from sharing_affinity.api.apps.controllers import (
    Controller,
    Ref,
    controller_of,
    parse_controller,
    workload_of,
)
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import valid
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored import moves
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.features.moves.steps import lacks_claim
from sharing_affinity.engine.workloads.open_moves import deployment_of_released
from sharing_affinity.engine.workloads.reader import Replicas
from sharing_affinity.kube import events, snapshot, workloads
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, unless_forbidden
from sharing_affinity.kube.evictions import DRY_RUN, eviction
from sharing_affinity.kube.kinds import CLAIMS, CORE_EVENTS, PODS
from sharing_affinity.process.clock import micro_time

SCHEDULING: Final = 60.0
"""Seconds in which a new pod has to get its node. They outlast a failover of the operator."""
STALE: Final = (404, 409)
"""The HTTP statuses of a write to a pod that was changed or deleted after it was read."""
OVER_QUOTA: Final = "exceeded quota"


class FailedError(Exception):
    """The move cannot be finished. The message gives the reason, as a clause about the old pod."""

    def __init__(self, reason: str, setback: Setback = Setback.OTHER) -> None:
        super().__init__(reason)
        self.setback = setback


class ChangedError(FailedError):
    """The cluster has changed since the move was planned, so a new plan may succeed."""


class OverQuotaError(FailedError):
    """A ResourceQuota has no room for the new pod while the old pod still exists."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason, Setback.QUOTA)


class LastingError(FailedError):
    """Another attempt would probably fail too, as after a crash, a missed deadline or a refused eviction."""


def refusal(error: ApiError | NoAnswerError, setback: Setback = Setback.REFUSAL) -> FailedError:
    if isinstance(error, NoAnswerError):
        return FailedError(f"a request failed: {error}")
    if error.status in STALE:
        return ChangedError("it changed before the move")
    return FailedError(f"the API server refused: {'; '.join(error.causes) or error.message}", setback)


async def polls(seconds: float) -> AsyncIterator[None]:
    """Yield at once, and then at growing intervals, until ``seconds`` have passed."""
    clock, pause = asyncio.get_running_loop().time, 0.1
    deadline = clock() + seconds
    yield
    while (left := deadline - clock()) > 0:
        await asyncio.sleep(min(pause, left))
        pause = min(1.5 * pause, 2.0)
        yield


async def released_pods(client: Client, namespace: str = "", *, finished: bool = False) -> list[Pod]:
    """List the pods that were released from a ReplicaSet, and not evicted or restored.

    Those that have ``finished``, as after an eviction by the kubelet, have no open move any more.
    """
    pods = await _list_pods(client, namespace, moves.LABEL)
    return [pod for pod in pods if pod.move is not None and pod.finished == finished]


async def _list_pods(client: Client, namespace: str, selector: str) -> list[Pod]:
    path = replace(PODS, within=quote(namespace, safe="")).path
    page = await client.request("GET", path, params={"labelSelector": selector})
    return list(valid(parse_pod, page.get("items") or ()))


class Status(NamedTuple):
    """The current state of a controller whose pods move: its replicas, and its released pods.

    ``controller`` is None if it was deleted. ``failure`` is the reason why it cannot create pods.
    ``finished`` are its pods that have failed or succeeded, and so are no replicas.
    """

    controller: Controller | None
    replicas: Replicas
    released: list[Pod]
    failure: str = ""
    finished: Sequence[Pod] = ()

    def finished_on(self, node: str) -> list[Pod]:
        return [pod for pod in self.finished if pod.node_name == node and not pod.meta.deleting]


@dataclass(frozen=True, slots=True)
class Owner:
    """Sends the API requests that move the pods of one controller: reads, patches, evictions and Events.

    ``controller`` is the direct owner of the pods. ``workload`` is the top-level one, such as a Deployment.
    """

    client: Client
    controller: Ref
    uid: str
    workload: Ref

    @classmethod
    def of(cls, client: Client, pod: Pod) -> Owner:
        """Return the owner of a pod: its controller or, for a released pod, its former ReplicaSet."""
        if pod.move is not None:
            replica_set = Ref("ReplicaSet", pod.meta.namespace, pod.move.replica_set)
            return cls(client, replica_set, pod.move.replica_set_uid, deployment_of_released(pod))
        controller = controller_of(pod)
        assert controller is not None
        return cls(client, controller, pod.owner_uid, workload_of(pod) or controller)

    @property
    def now(self) -> float:
        return self.client.server_time

    # --- reading ---

    async def status(self) -> Status:
        every = await released_pods(self.client, self.controller.namespace)
        released = [pod for pod in every if self.of(self.client, pod) == self]
        raw = await self._get(self.controller)
        view = next(valid(parse_controller, [raw]), None) if raw else None
        if raw is None or view is None or view.meta.uid != self.uid:
            return Status(None, Replicas(self.workload, [], 0), released)
        # A pod may have changed a label of its template, but none of the selector.
        selector = raw["spec"]["selector"]
        labels = selector if view.kind == "ReplicationController" else selector.get("matchLabels") or {}
        pods = await _list_pods(
            self.client, self.controller.namespace, ",".join(map("=".join, labels.items()))
        )
        own = [pod for pod in pods if pod.owner_uid == self.uid and not pod.finished]
        finished = [pod for pod in pods if pod.owner_uid == self.uid and pod.finished]
        conditions = (raw.get("status") or {}).get("conditions") or ()
        failure = "".join(one.get("message", "") for one in conditions if one["type"] == "ReplicaFailure")
        replicas = Replicas(self.workload, own, view.replicas, view.min_ready)
        return Status(view, replicas, released, failure, finished)

    async def read_workload(self) -> Controller | None:
        raw = await self._get(self.workload) if self.workload.kind in workloads.KINDS else None
        return next(valid(parse_controller, [raw]), None) if raw else None

    async def read_pod(self, pod: Pod) -> JSON | None:
        """Get a pod again. Return None if the pod is gone, or another pod has its name."""
        raw = await snapshot.get(self.client, PODS.item(*pod.key))
        return raw if raw and raw["metadata"]["uid"] == pod.meta.uid else None

    async def devices_of(self, pod: Pod) -> set[DeviceId]:
        """Read the devices of the claims that are reserved for a pod."""
        devices: set[DeviceId] = set()
        for entry in pod.claims:
            if not entry.claim:
                continue
            raw = await snapshot.get(self.client, CLAIMS.item(pod.key[0], entry.claim))
            if not raw:
                continue
            for claim in valid(parse_claim, [raw]):
                if claim.allocation is not None and pod.meta.uid in claim.reserved_for:
                    devices.update((one.driver, one.pool, one.device) for one in claim.allocation.results)
        return devices

    async def claims_lack_quota(self, new: Collection[Pod]) -> bool:
        """Check whether a quota refuses the claim of a new pod. Only an Event says so."""
        for pod in new:
            if lacks_claim(pod):
                kind, about = replace(CORE_EVENTS, within=pod.key[0]), f"involvedObject.uid={pod.meta.uid}"
                found = await unless_forbidden(snapshot.read(self.client, [kind], about))
                if any(OVER_QUOTA in event.get("message", "") for event in found or ()):
                    return True
        return False

    async def until_gone(self, pod: Pod) -> None:
        """Wait until a terminating pod is gone and has left its devices, which later moves may need."""
        async for _ in polls(pod.grace + SCHEDULING):
            raw = await self.read_pod(pod)
            if (raw is None or parse_pod(raw).finished) and not await self.devices_of(pod):
                return

    async def _get(self, ref: Ref) -> JSON | None:
        path = workloads.KINDS[ref.kind].item(ref.namespace, quote(ref.name, safe=""))
        return await snapshot.get(self.client, path)

    # --- writing ---

    async def patch(self, pod: Pod, body: JSON) -> JSON:
        stored: JSON = await self.client.request(
            "PATCH", PODS.item(*pod.key), body=body, content_type=MERGE_PATCH
        )
        return stored

    async def evict(self, pod: Pod, resource_version: str, grace: int | None = None) -> None:
        """Evict a pod. ``grace`` replaces its own grace period.

        Fails if the pod no longer has ``resource_version``, as after a write by another run.
        """
        path, body = eviction(*pod.key, pod.meta.uid)
        body["deleteOptions"]["preconditions"]["resourceVersion"] = resource_version
        if grace is not None:
            body["deleteOptions"]["gracePeriodSeconds"] = grace
        await self.client.request("POST", path, body=body)

    async def try_eviction(self, pod: Pod) -> None:
        """Evict a pod as a dry run. Raises `ApiError` if the API server would refuse the eviction."""
        path, body = eviction(*pod.key, pod.meta.uid)
        await self.client.request("POST", path, body=body, params=DRY_RUN)

    async def record_event(
        self, reason: NoticeReason, note: str, pod: Pod | None = None, command: str = "rebalance"
    ) -> None:
        """Write an Event of a ``command`` about a move: on ``pod``, or else on the workload.

        If the workload is not found, the controller gets the Event.
        """
        if pod is not None:
            about = events.About("Pod", *pod.key, pod.meta.uid)
        elif (workload := await self.read_workload()) is not None:
            about = events.About(*self.workload, workload.meta.uid)
        else:
            about = events.About(*self.controller, self.uid)
        fields = {
            "eventTime": micro_time(datetime.datetime.now(datetime.UTC)),
            "reportingController": f"{names.GROUP}/{command}",
            "reportingInstance": "sharing-affinity",
            "action": "Evict" if reason is NoticeReason.EVICTED else "Move",
            "reason": reason,
            "type": "Warning" if reason is NoticeReason.MOVE_FAILED else "Normal",
            "note": events.fit(note, events.NOTE_LIMIT),
        }
        path, body = events.creation(about, about.namespace, uuid.uuid4().hex, fields)
        await self.client.request("POST", path, body=body)
