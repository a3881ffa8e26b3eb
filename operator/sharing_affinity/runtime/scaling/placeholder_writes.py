"""Creates and deletes the placeholder pods of a node group. Each write may be repeated.

Ask pods, which make an autoscaler add a node, are listed again before more are created, so an outdated watch
cannot exceed `maxNodes`. Their names are numbered, so a repeated request creates no second pod.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import count, islice
from typing import Any, Final

from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import GroupReason
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.api.sharing.placeholders import (
    ASK,
    BLOCK,
    GROUP_LABEL,
    KEEP,
    ROLE_LABEL,
    Placeholders,
    Wish,
    ask_name,
)
from sharing_affinity.engine.features.node_groups.fleet import Fleet
from sharing_affinity.engine.features.node_groups.steering import Orders
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.access import is_allowed
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import NODE_GROUPS, PODS

REMEDY: Final = "set the Helm value autoscaling.enabled=true, or apply manifests/components/autoscaling"
GATES_REMEDY: Final = "exempt the namespace from the webhook (Kueue: managedJobsNamespaceSelector)"
_PROBED_NODE: Final = "probe.sharingaffinity.invalid"
_PER_ROUND: Final = 50
"""Maximum number of placeholder pods of one role to create in a round, so that no role delays a scale-up."""
_AT_ONCE: Final = 8
_AFTER_REFUSAL: Final = 5.0
_AFTER_END: Final = 30.0
"""Seconds until a node's placeholder pod is created again: after a refusal, and after the pod has ended.

A kubelet at its limit of pods ends each new pod at once.
"""

type Problem = tuple[GroupReason, str]


class PlaceholderWrites:
    """Creates and deletes the placeholder pods that make an autoscaler add or keep nodes.

    Methods raise `ApiError` and `NoAnswerError`. ``leading`` is called before each write.
    """

    def __init__(
        self,
        client: Client,
        placeholders: Placeholders,
        leading: Callable[[], bool],
        now: Callable[[], float],
    ) -> None:
        self._client, self.placeholders, self._leading, self._now = client, placeholders, leading, now
        self._pods = replace(PODS, within=placeholders.namespace)
        self._slots = asyncio.Semaphore(_AT_ONCE)
        self._resting: dict[str, float] = {}

    async def problem(self, group: NodeGroup) -> Problem | None:
        """Return why the API server would refuse the group's placeholder pods, or None. Nothing is stored."""
        namespace = self.placeholders.namespace
        for verb in ("create", "delete", "get", "list"):
            if not await is_allowed(self._client, verb=verb, resource="pods", namespace=namespace):
                return GroupReason.NOT_PERMITTED, f"cannot {verb} pods in namespace {namespace}; {REMEDY}"
        # A LimitRange with a minimum refuses requests of zero, and has defaults that it accepts.
        for zero in (True, False):
            placeholders = replace(self.placeholders, zero_requests=zero)
            if (problem := await self._probe(group, placeholders)) is None:
                self.placeholders = placeholders
                break
        return problem

    async def _probe(self, group: NodeGroup, placeholders: Placeholders) -> Problem | None:
        namespace, ask = placeholders.namespace, placeholders.ask_pod(group, 0, Wish(None, {}))
        ask["metadata"]["name"] += "-probe"
        for probe in (ask, placeholders.keep_pod(group, _PROBED_NODE)):
            try:
                answer = await self._client.request(
                    "POST", self._pods.path, params={"dryRun": "All"}, body=probe
                )
            except ApiError as error:
                if not is_refusal(error):
                    raise
                return GroupReason.REFUSED, error.message
            if gates := answer["spec"].get("schedulingGates"):
                problem = (
                    f"admission adds the scheduling gate {gates[0]['name']} to pods in namespace {namespace}"
                )
                return GroupReason.REFUSED, f"{problem}; {GATES_REMEDY}"
        return None

    async def carry_out(self, fleet: Fleet, orders: Orders) -> int:
        """Create and delete a node group's placeholder pods as ``orders`` says.

        Returns the number of ask pods that were created, each of which requests a new node.
        """
        await _all(self._delete(pod.meta.name, pod.meta.uid) for pod in orders.delete)
        self._resting = {node: until for node, until in self._resting.items() if until > self._now()}
        keep, block = ([n for n in nodes if n not in self._resting] for nodes in (orders.keep, orders.block))
        try:
            await _all(
                self._occupy(fleet.group, node, role)
                for role, nodes in ((KEEP, keep), (BLOCK, block))
                for node in nodes[:_PER_ROUND]
            )
        finally:
            asked = await self._ask(fleet, orders) if orders.ask and len(block) <= _PER_ROUND else 0
        return asked

    async def delete_orphans(self, pods: Sequence[Pod]) -> None:
        """Delete the placeholder pods in ``pods`` whose node group does not exist in the API server."""
        for group in {pod.labels[GROUP_LABEL] for pod in pods}:
            if await snapshot.get(self._client, NODE_GROUPS.item("", group)) is None:
                await _all(
                    self._delete(p.meta.name, p.meta.uid) for p in pods if p.labels[GROUP_LABEL] == group
                )

    async def _occupy(self, group: NodeGroup, node: str, role: str) -> None:
        pod = self.placeholders.pod_on(group, node, role)
        try:
            if await self._create(pod):
                return
        except ApiError:
            self._resting[node] = self._now() + _AFTER_REFUSAL
            raise
        # The watch leaves out pods that have ended, such as one that the kubelet has evicted.
        stored = await snapshot.get(self._client, self._item(pod["metadata"]["name"]))
        if stored is not None and _has_ended(stored):
            await self._clear_away([stored])
            await self._create(pod)
            self._resting[node] = self._now() + _AFTER_END

    async def _ask(self, fleet: Fleet, orders: Orders) -> int:
        """Create the placeholder pods that request new nodes, and return their number.

        Creates none if the API server has such a pod that ``orders`` did not count.
        """
        group = fleet.group
        selector = f"{GROUP_LABEL}={group.name},{ROLE_LABEL}={ASK}"
        listed = await self._client.request("GET", self._pods.path, params={"labelSelector": selector})
        stored: Sequence[Mapping[str, Any]] = listed.get("items") or ()
        await self._clear_away(stored)
        live = (pod["metadata"] for pod in stored if not _has_ended(pod))
        counted = {pod.meta.uid for pod in fleet.asks}
        if any(meta["uid"] not in counted and "deletionTimestamp" not in meta for meta in live):
            return 0
        taken = {pod["metadata"]["name"] for pod in stored}
        numbers = islice((n for n in count() if ask_name(group, n) not in taken), _PER_ROUND)
        pods = (
            self.placeholders.ask_pod(group, n, wish) for wish, n in zip(orders.ask, numbers, strict=False)
        )
        return sum(await _all(map(self._create, pods)))

    async def _clear_away(self, stored: Iterable[Mapping[str, Any]]) -> None:
        await _all(self._delete(p["metadata"]["name"], p["metadata"]["uid"]) for p in stored if _has_ended(p))

    async def _create(self, pod: Mapping[str, Any]) -> bool:
        return await self._write("POST", self._pods.path, pod)

    async def _delete(self, name: str, uid: str) -> bool:
        return await self._write("DELETE", self._item(name), {"preconditions": {"uid": uid}})

    async def _write(self, method: str, path: str, body: Mapping[str, Any]) -> bool:
        """Send one request that creates or deletes a placeholder pod. Returns whether it took effect.

        It has no effect if the pod exists already, is gone or was replaced, or if this replica does not lead.
        """
        async with self._slots:
            if not self._leading():
                return False
            try:
                await self._client.request(method, path, body=body)
            except ApiError as error:
                if error.status != 409 and (method, error.status) != ("DELETE", 404):
                    raise
                return False
        return True

    def _item(self, name: str) -> str:
        return PODS.item(self.placeholders.namespace, name)


def is_refusal(error: ApiError) -> bool:
    """Return whether the API server has refused a request, so that an immediate retry would not help."""
    return error.status in (400, 403, 404, 422)


def _has_ended(pod: Mapping[str, Any]) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


async def _all(writes: Iterable[Awaitable[Any]]) -> list[Any]:
    """Await all writes and return their results, or raise the first error.

    One refusal stops no other write.
    """
    results = await asyncio.gather(*writes, return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return results
