"""Plays the machines behind Node objects: the kubelet, the driver, and the taints of the node controller."""

import asyncio
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Literal

from e2e.api import MERGE_PATCH, STRATEGIC_PATCH
from e2e.cluster import Cluster
from harness.control_plane.operator import SUBNET, Site
from harness.scaling.census import Census
from harness.week.feed import Change, follow, insist
from harness.week.kubelets import Kubelets
from harness.week.manifests import METADATA, NODES, SLICES
from sharing_affinity.api.sharing.placeholders import GROUP_LABEL
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

Json = dict[str, Any]

POOL = "karpenter.sh/nodepool"
"""A label of nodes. A pool has the same name as its node group and the namespace of its apps."""
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
ZONE = "topology.kubernetes.io/zone"
SIZES = {"small": 1, "large": 2}
"""By instance type: the factor for CPUs and devices."""
CPUS, SLOTS = 8, 4
NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
CORDONED = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


@dataclass(frozen=True, slots=True)
class Machine:
    """The nodes of a pool. Times are seconds after the creation of the Node."""

    boot: float = 3
    driver: float | None = 4
    """When the devices are published; None for never."""
    devices: int = 2
    fence: Literal["taint", "rule", "none"] = "taint"


@dataclass(slots=True)
class Pool:
    site: Site
    machine: Machine
    census: Census = field(default_factory=Census)


class Machines:
    """Plays the nodes of all ``pools``, and the pods on them. ``flags`` are those of the autoscaler, and
    ``label`` has the pool of a node."""

    def __init__(self, cluster: Cluster, flags: Sequence[str] = (), label: str = POOL) -> None:
        self.cluster, self.flags, self._label = cluster, flags, label
        self.pools: dict[str, Pool] = {}
        self._client = Client(Login(str(cluster.kubeconfig)))
        self._kubelets = Kubelets(self._client)
        self._tasks = asyncio.TaskGroup()
        self._ready: set[str] = set()
        self._ending = False
        self._played: Future[None] = Future()

    @contextmanager
    def playing(self) -> Iterator[Machines]:
        with ThreadPoolExecutor(1) as thread:
            self._played = thread.submit(asyncio.run, self._play())
            try:
                yield self
            finally:
                self._ending = True
        self._played.result()

    def check(self) -> None:
        """Raise an error if the machines have stopped, so that no test waits for them."""
        if self._played.done():
            raise AssertionError("the machines have stopped") from self._played.exception()

    def hang(self, node: str) -> None:
        """Let a machine stop answering. Its pods can be deleted, but never end."""
        self._kubelets.away(node)
        status = {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}
        self.cluster.request(
            "PATCH", f"{NODES}/{node}/status", {"status": status}, content_type=STRATEGIC_PATCH
        )
        self.cluster.request(
            "PATCH", f"{NODES}/{node}", {"spec": {"taints": [UNREACHABLE]}}, content_type=MERGE_PATCH
        )

    async def _play(self) -> None:
        async with self._client, self._tasks:
            self._tasks.create_task(follow(self._client, NODES, self._see_nodes))
            self._tasks.create_task(follow(self._client, "/api/v1/pods", self._see_pods))
            self._tasks.create_task(self._kubelets.raise_errors())
            while not self._ending:  # noqa: ASYNC110 - another thread's state
                await asyncio.sleep(0.1)
            for task in asyncio.all_tasks() - {asyncio.current_task()}:
                task.cancel()

    def _see_pods(self, changes: Sequence[Change]) -> None:
        for pod, there in changes:
            meta = pod["metadata"]
            self._kubelets.see(pod, there)
            if pool := self.pools.get(meta.get("labels", {}).get(GROUP_LABEL, meta["namespace"])):
                pool.census.see_pod(pod, there)

    def _see_nodes(self, changes: Sequence[Change]) -> None:
        for node, there in changes:
            if (pool := self.pools.get(node["metadata"]["labels"][self._label])) is None:
                continue  # left by an earlier test
            if node["metadata"]["uid"] not in pool.census.created:
                self._kubelets.away(node["metadata"]["name"])
                self._tasks.create_task(self._boot(node, pool))
                self._tasks.create_task(self._publish(node, pool))
            pool.census.see_node(node, there)
            if there:
                self._tasks.create_task(self._taint(node))

    async def _boot(self, node: Json, pool: Pool) -> None:
        await asyncio.sleep(pool.machine.boot)
        name = node["metadata"]["name"]
        self._ready.add(name)
        # The kwok provider reports the requests of the first pods as the capacity.
        capacity = {**node["status"].get("allocatable", {}), "cpu": str(CPUS * _size(node))}
        status = {
            "capacity": capacity,
            "conditions": [{"type": "Ready", "status": "True", "reason": "Booted"}],
        }
        path = f"{NODES}/{name}/status"
        await insist(self._client, "PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)
        self._kubelets.back(name)

    async def _taint(self, node: Json) -> None:
        """After a conflict, the watch brings the newer node."""
        name, taints = node["metadata"]["name"], node["spec"].get("taints") or []
        wanted = [taint for taint in taints if taint["key"] not in (NOT_READY["key"], CORDONED["key"])]
        wanted += [NOT_READY] * (name not in self._ready) + [CORDONED] * node["spec"].get("unschedulable", 0)
        if {taint["key"] for taint in wanted} != {taint["key"] for taint in taints}:
            version = {"resourceVersion": node["metadata"]["resourceVersion"]}
            change = {"metadata": version, "spec": {"taints": wanted}}
            await insist(self._client, "PATCH", f"{NODES}/{name}", change, content_type=MERGE_PATCH)

    async def _publish(self, node: Json, pool: Pool) -> None:
        """The node owns its slices, so the garbage collector removes them with it."""
        site, machine, name = pool.site, pool.machine, node["metadata"]["name"]
        if machine.driver is None:
            return
        await asyncio.sleep(machine.driver)
        owner = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": node["metadata"]["uid"]}
        meta = {"name": name, "ownerReferences": [owner]}

        def spec(slices: int) -> Json:
            identity = {"name": name, "generation": 1, "resourceSliceCount": slices}
            return {"driver": site.driver, "nodeName": name, "pool": identity}

        fenced = machine.fence == "taint"
        if fenced:
            kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinitySlice"}
            body = {**kind, "metadata": meta, "spec": {**spec(2), "sharingAffinity": [SUBNET]}}
            await insist(self._client, "POST", METADATA, body)
        devices = [site.device(f"eth{n}", SLOTS, fenced) for n in range(machine.devices * _size(node))]
        await insist(
            self._client, "POST", SLICES, {"metadata": meta, "spec": {**spec(1), "devices": devices}}
        )
        pool.census.note(f"{name} has devices")


def _size(node: Json) -> int:
    return SIZES[node["metadata"]["labels"][INSTANCE_TYPE]]
