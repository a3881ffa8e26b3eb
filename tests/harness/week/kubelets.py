"""All nodes' kubelets, as far as the API server can tell: pods that are bound run, finish and end.

As a real kubelet does, they start a pod only when its claims are allocated for this node and reserved for it.
"""

import asyncio
import time
from collections.abc import Coroutine
from typing import Any

from e2e.api import STRATEGIC_PATCH
from harness.week.feed import insist
from harness.week.manifests import SECONDS
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError

Json = dict[str, Any]


class Kubelets:
    """`see` takes every change of a pod. A node that is `away` does nothing until it is `back`."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._away: dict[str, asyncio.Event] = {}
        self._work: dict[str, asyncio.Task[None]] = {}
        self._ending: set[str] = set()
        self._errors: asyncio.Queue[BaseException] = asyncio.Queue()

    async def raise_errors(self) -> None:
        """Run until cancelled, or until the work for a pod raises."""
        raise await self._errors.get()

    def away(self, node: str) -> None:
        self._away[node] = asyncio.Event()

    def back(self, node: str) -> None:
        self._away.pop(node).set()

    def see(self, pod: Json, there: bool) -> None:
        metadata, node = pod["metadata"], pod["spec"].get("nodeName")
        uid = metadata["uid"]
        if not there:
            self._ending.discard(uid)
            if task := self._work.pop(uid, None):
                task.cancel()
        elif node and metadata.get("deletionTimestamp"):
            if uid not in self._ending:
                self._ending.add(uid)
                if task := self._work.get(uid):
                    task.cancel()
                self._start(uid, self._end(pod, node))
        elif node and uid not in self._work:
            self._start(uid, self._run(pod, node))

    def _start(self, uid: str, work: Coroutine[Any, Any, None]) -> None:
        self._work[uid] = asyncio.create_task(work)
        self._work[uid].add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self._errors.put_nowait(error)

    async def _run(self, pod: Json, node: str) -> None:
        await self._there(node)
        while not await self._prepared(pod, node):  # noqa: ASYNC110 - the server's state
            await asyncio.sleep(1)
        await self._report(pod, "Running")
        if seconds := float(pod["metadata"].get("annotations", {}).get(SECONDS, 0)):
            await asyncio.sleep(seconds)
            await self._there(node)
            await self._report(pod, "Succeeded")

    async def _end(self, pod: Json, node: str) -> None:
        await asyncio.sleep(0.2)
        await self._there(node)
        body = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}}
        await insist(self._client, "DELETE", _path(pod), body)

    async def _there(self, node: str) -> None:
        while node in self._away:
            await self._away[node].wait()

    async def _prepared(self, pod: Json, node: str) -> bool:
        base = f"/apis/resource.k8s.io/v1/namespaces/{pod['metadata']['namespace']}/resourceclaims"
        made = {entry["name"]: entry for entry in pod["status"].get("resourceClaimStatuses") or ()}
        for entry in pod["spec"].get("resourceClaims") or ():
            name = entry.get("resourceClaimName") or made[entry["name"]]["resourceClaimName"]
            claim = await insist(self._client, "GET", f"{base}/{name}")
            status = (claim or {}).get("status") or {}
            if not any(user["uid"] == pod["metadata"]["uid"] for user in status.get("reservedFor") or ()):
                return False
            if any(result["pool"] != node for result in status["allocation"]["devices"]["results"]):
                return False
        return True

    async def _report(self, pod: Json, phase: str, ready: bool = True) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        condition = {"type": "Ready", "status": str(ready and phase == "Running"), "lastTransitionTime": now}
        body = {
            "metadata": {"uid": pod["metadata"]["uid"]},
            "status": {"phase": phase, "conditions": [condition]},
        }
        try:
            await insist(self._client, "PATCH", f"{_path(pod)}/status", body, content_type=STRATEGIC_PATCH)
        except ApiError as error:
            if "metadata.uid" not in str(error):  # another pod has this name by now
                raise


def _path(pod: Json) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"
