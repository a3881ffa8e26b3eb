"""What pods and nodes add to ``locks``: labels, reservations, down nodes, and holders that are stuck.

They are listed again and not watched, because the ClusterRole sharing-affinity-view may only list pods.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod, parse_node
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.checks import named_holders
from sharing_affinity.commands.cluster import down_nodes, holder_pods, leadership, unstarted_holders
from sharing_affinity.commands.lock_view import LockView
from sharing_affinity.engine import Applied, Engine, Gone
from sharing_affinity.engine.idle_devices import IdleReason, why_idle
from sharing_affinity.engine.loading import with_pods
from sharing_affinity.engine.reports.capacity import DeviceUse, Obstacle
from sharing_affinity.engine.reports.device_users import PoolUsers
from sharing_affinity.engine.reports.reservations import Reserved
from sharing_affinity.engine.types import Options, makes_plans
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, unless_forbidden
from sharing_affinity.kube.kinds import CLASSES, NODE_GROUPS
from sharing_affinity.simulator.workloads.workload import valid

_PAUSE: Final = 2.0
_SHARE: Final = 0.1
"""Minimum seconds between two lists, and their maximum share of the time."""


class LockPods:
    """``namespace`` is read if the caller may not list all pods. ``unseen`` then says so."""

    def __init__(
        self, client: Client, namespace: str, engine: Engine, driver: str, labels: Sequence[str]
    ) -> None:
        self._driver, self._columns = driver, labels
        self._client, self._namespace, self._engine = client, namespace, engine
        self.reserved: tuple[Reserved, ...] = ()
        self.unstarted: unstarted_holders.Unstarted = {}
        self.stuck: named_holders.StuckHolders = {}
        self._down: set[DeviceId] = set()
        self._cordoned: set[str] = set()
        self._why_idle: dict[DeviceId, IdleReason] = {}
        self._labels: object = None
        self.unseen: list[dict[str, Any]] = []

    async def read(self, options: Options) -> None:
        """Read nodes, and pods if a plan or holder can exist. Raises `ApiError`, `NoAnswerError`."""
        claims = [claim for claim in self._engine.reports.inventory().claims if claim.allocation is not None]
        means = ["devices may be closed for pods that are not seen here"] if makes_plans(options) else []
        means += ["workloads, restarts, and holders that never started, may not be shown"] if claims else []
        drivers = self._engine.reports.inventory().drivers.values()
        if claims and (self._columns or any(label_keys(driver.extractors) for driver in drivers)):
            means.append("values from pod labels may be wrong")
        nodes = list(valid(parse_node, await down_nodes.nodes(self._client)))
        pods, unseen = await holder_pods.read(self._client, self._namespace, claims) if means else ([], ())
        now = self._client.server_time
        self._take(pods, now)
        reserved: tuple[Reserved, ...] = ()
        stuck: named_holders.StuckHolders = {}
        down: set[DeviceId] = set()
        ending = any(p.plan or p.meta.deleting or p.finished for p in pods) or any(
            c.meta.deleting for c in claims
        )
        if ending or any(node.is_down for node in nodes):
            engine = with_pods(self._engine, options, pods, now, nodes)
            objects = engine.workload_objects
            objects.note(await workloads.read(self._client, [*objects.wanted]), float("inf"))
            reserved = engine.reports.reserved_devices(now)
            stuck = named_holders.stuck(engine, now, sees_all_pods=not unseen)
            table = (pool.locks for pool in engine.reports.pool_users(self._driver, ()))
            down = {(t.driver, t.pool, d.device) for t in table for d in t.devices if d.node_down}
        self._why_idle = {} if unseen else await self._read_why_idle(options, pods, now, nodes)
        self._cordoned = {node.meta.name for node in nodes if node.unschedulable}
        self.reserved, self.stuck, self._down = reserved, stuck, down
        self.unstarted = unstarted_holders.find(claims, pods, now, options.grace)
        self.unseen = [
            {"kind": kind.kind, "namespace": kind.within or None, "means": ", and ".join(means)}
            for kind in unseen
        ]

    async def _read_why_idle(
        self, options: Options, pods: list[Pod], now: float, nodes: list[Node]
    ) -> dict[DeviceId, IdleReason]:
        if not (pods and any(driver.spreads for driver in self._engine.reports.inventory().drivers.values())):
            return {}
        if (further := await unless_forbidden(snapshot.read(self._client, [CLASSES, NODE_GROUPS]))) is None:
            return {}
        engine = with_pods(self._engine, options, pods, now, nodes)
        for raw in further:
            engine.observe(Applied(raw), now)
        return why_idle(engine, now)

    def _take(self, pods: list[Pod], now: float) -> None:
        """Replace the pods of the engine, whose labels can give locks and mix devices."""
        present = {pod.meta.uid for pod in pods}
        for pod in self._engine.reports.inventory().pods:
            if pod.meta.uid not in present:
                self._engine.observe(Gone("Pod", *pod.key, pod.meta.uid), now)
        for pod in pods:
            self._engine.take("Pod", pod, now)
        self._labels = [(pod.key, pod.node_name, pod.labels) for pod in pods]

    def _found(self) -> object:
        return (
            self.reserved,
            self.unstarted,
            self.stuck,
            self._down,
            self._cordoned,
            self._labels,
            self._why_idle,
        )

    async def follow(self, changed: Callable[[], None], lease: str | None = None) -> None:
        """Read the pods again and again, until cancelled."""
        pause = _PAUSE
        while True:
            await asyncio.sleep(pause)
            before, began = self._found(), time.monotonic()
            try:
                await self.read(await leadership.options(self._client, lease))
            except ApiError, NoAnswerError:
                continue  # as the watches do
            pause = max(_PAUSE, (time.monotonic() - began) / _SHARE)
            if self._found() != before:
                changed()

    def view(self) -> LockView:
        """Return the engine's pools, with the waiters of their devices and the state of their nodes."""
        waiters = {one.device: one.owner[1:] for one in self.reserved if one.owner.kind == "Pod"}

        def marked(pool: PoolUsers) -> PoolUsers:
            devices = tuple(
                replace(device, closed_for=waiters.get(key), node_down=key in self._down)
                for device in pool.locks.devices
                for key in [pool.uses[device.device].id]
            )
            uses = {name: self._with_node(use) for name, use in pool.uses.items()}
            return replace(pool, locks=replace(pool.locks, devices=devices), uses=uses)

        pools = self._engine.reports.pool_users(self._driver, tuple(self._columns))
        return LockView([*map(marked, pools)], self.unstarted, self.reserved, self.stuck, self._why_idle)

    def _with_node(self, use: DeviceUse) -> DeviceUse:
        if use.id in self._down:
            return use._replace(obstacle=Obstacle.DOWN_NODE)
        return use._replace(obstacle=Obstacle.CORDONED_NODE) if use.node in self._cordoned else use
