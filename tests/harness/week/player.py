"""Carries out a plan, as users, administrators and broken machines would."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence

from harness.week import manifests
from harness.week.feed import insist
from harness.week.kubelets import Kubelets
from harness.week.plan import (
    NOISY,
    TENANTS,
    Action,
    App,
    End,
    LoseNode,
    Restart,
    ReturnNode,
    Start,
    Update,
    UpgradeDriver,
)
from sharing_affinity.kube.client import MERGE_PATCH, Client

Restarts = Mapping[str, Callable[[bool], Awaitable[None]]]
"""By component: restart it, with SIGKILL or not."""


class Player:
    """`prepare` a cluster, `play` a plan on it, then `end` everything that runs.

    ``fenced``: the operator allocates the devices; otherwise kube-scheduler does.
    """

    def __init__(self, client: Client, kubelets: Kubelets, restarts: Restarts, *, fenced: bool) -> None:
        self._client, self._kubelets, self._restarts, self._fenced = client, kubelets, restarts, fenced
        self._generation = 0
        self._slices: dict[str, list[str]] = {}
        self._apps: dict[str, App] = {}
        self._versions: dict[str, int] = {}

    async def prepare(self, nodes: int) -> None:
        for tenant in (*TENANTS, NOISY):
            await self._create("/api/v1/namespaces", {"metadata": {"name": tenant}})
        for device_class in manifests.device_classes():
            await self._create(manifests.CLASSES, device_class)
        for priority_class in manifests.priority_classes():
            await self._create(manifests.PRIORITY_CLASSES, priority_class)
        for number in range(nodes):
            name = manifests.node_name(number)
            await self._create(manifests.NODES, manifests.node(name))
            await self._publish(name)

    async def play(self, plan: Sequence[tuple[float, Action]]) -> None:
        """Carry out each action at its time, or as soon as the previous ones are done."""
        began = time.monotonic()
        for moment, action in plan:
            await asyncio.sleep(began + moment - time.monotonic())
            await self._do(action)

    async def end(self) -> None:
        """End all apps. Claims without an app stay."""
        for app in list(self._apps.values()):
            await self._end(app)

    async def _do(self, action: Action) -> None:
        match action:
            case Start(app):
                self._apps[app.name] = app
                for path, body in manifests.app(app):
                    await self._create(path, body)
            case Update(app) if app.name in self._apps:
                self._versions[app.name] = version = self._versions.get(app.name, 0) + 1
                path, body = manifests.app(app, version)[-1]
                change = {"spec": {"template": {"metadata": body["spec"]["template"]["metadata"]}}}
                path = f"{path}/{app.name}"
                await insist(self._client, "PATCH", path, change, content_type=MERGE_PATCH)
            case End(app):
                await self._end(app)
            case LoseNode(node, deleted):
                name = manifests.node_name(node)
                self._kubelets.away(name)
                if deleted:
                    await self._delete(f"{manifests.NODES}/{name}")
                    await self._withdraw(name)
                else:
                    await self._taint(name, manifests.UNREACHABLE)
            case ReturnNode(node):
                name = manifests.node_name(node)
                await self._create(manifests.NODES, manifests.node(name))
                await self._taint(name, [])
                self._kubelets.back(name)
                if name not in self._slices:
                    await self._publish(name)
            case UpgradeDriver(node):
                name = manifests.node_name(node)
                if name in self._slices:
                    await self._withdraw(name)
                    await self._publish(name)
            case Restart(component, kill) if component in self._restarts:
                await self._restarts[component](kill)

    async def _end(self, app: App) -> None:
        if self._apps.pop(app.name, None) is not None:
            path, _ = manifests.app(app)[-1]
            await self._delete(f"{path}/{app.name}")

    async def _publish(self, node: str) -> None:
        self._generation += 1
        self._slices[node] = []
        for path, body in manifests.pool(node, self._generation, self._fenced):
            await self._create(path, body)
            self._slices[node].append(f"{path}/{body['metadata']['name']}")

    async def _withdraw(self, node: str) -> None:
        for path in self._slices.pop(node):
            await self._delete(path)

    async def _taint(self, node: str, taints: list[manifests.Json]) -> None:
        change = {"spec": {"taints": taints}}
        path = f"{manifests.NODES}/{node}"
        await insist(self._client, "PATCH", path, change, content_type=MERGE_PATCH)

    async def _create(self, path: str, body: manifests.Json) -> None:
        await insist(self._client, "POST", path, body)

    async def _delete(self, path: str) -> None:
        await insist(self._client, "DELETE", path, {"propagationPolicy": "Background"})
