"""A cluster in the shape of Kubernetes' test for shared devices, and runs that each start from a copy of it.

The shape is that of ``test/integration/scheduler_perf/dra/consumablecapacity`` in Kubernetes 1.38: a node has
four devices, and a pod takes a quarter of two distinct ones. So eight pods fit on a node. That test keeps ten
pods coming and going. Here they come in one burst, so a full cluster has room for twice their number.

For each run, all programs start anew on a saved state of etcd. That of kube-scheduler alone has nothing of
this project. The side `policies` adds the installation, but adopts no driver and runs no operator. For the
other sides, the driver was adopted under the running pods, and its key has four values.
"""

import argparse
import asyncio
import os
import shutil
import uuid
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from copy import copy
from functools import partial
from typing import Final

from harness.control_plane.operator import MERGE, SUBNET, Process, Site, install

from bench._runs import PARAMETER_WRITTEN, TOGETHER, WHOLE, Bench, Json, running, serve_webhook, until
from e2e.cluster import Cluster
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.snapshot import pages

FILLED: Final = ("empty", "half", "full")
STOCK, POLICIES, WEBHOOK, FAILOVER = "stock", "policies", "+webhook", "failover"
WITHOUT_OPERATOR: Final = (STOCK, POLICIES)
SIDES: Final = ("Pack", "Spread", f"Pack{WEBHOOK}", f"Spread{WEBHOOK}", POLICIES, FAILOVER)
"""The last is Pack with a standby. Its leader is killed after a third of the burst, and not counted."""
VALUES: Final = 4
DEVICES, SHARES, COUNT = 4, 4, 2
PODS: Final = DEVICES * SHARES // COUNT
"""On a node."""
_BANDWIDTH, _SHARE, _INDEX = "10G", "2500M", "dra.example.com/index"
_PROGRAMS: Final = ("etcd", "apiserver", "controller-manager", "scheduler")
_DRIVERS: Final = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers"


def running_pods(nodes: int, filled: str, burst: int) -> int:
    """Count the pods that run before the burst."""
    return {"empty": 0, "half": PODS * nodes // 2, "full": PODS * nodes - 2 * burst}[filled]


class LargeCluster(Bench):
    """`fill` it once, then `run` each side as often as wanted."""

    def __init__(self, cluster: Cluster, admin: Client, args: argparse.Namespace) -> None:
        super().__init__(cluster, admin, args)
        self._site = Site(cluster, "burst")

    def claim(self, site: Site, number: int, slots: int | None = None) -> Json:
        spec = site.claim_spec(f"net-{number % VALUES}")
        spec["devices"]["constraints"] = [{"distinctAttribute": _INDEX}]
        wanted = {"count": COUNT, "capacity": {"requests": {"bandwidth": _SHARE}}}
        spec["devices"]["requests"][0]["exactly"] |= wanted
        return {"metadata": {"name": f"c{number}"}, "spec": spec}

    async def fill(self, total: int) -> None:
        """Publish the devices, add so many running pods, and save the cluster before and after adoption."""
        nodes, site = self.args.nodes, self._site
        for name in (site.namespace, "first", "running"):
            await self.namespace(name)
        await self.create(("/apis/resource.k8s.io/v1/resourceslices", self._slice(n)) for n in range(nodes))
        await self.many(partial(self._add_running, number) for number in range(total))
        await self._save(STOCK)
        install(self.cluster)
        with running(self.cluster, self.args) as operator:
            await until("the parameter", partial(operator.said, PARAMETER_WRITTEN), operator)
        await self._save(POLICIES)
        site.declare(SUBNET)
        with running(self.cluster, self.args) as operator:
            await until("a view of each pool", lambda: len(site.table()) == DEVICES * nodes, operator, 600)
            await self.at_rest(operator)
        await self._save("adopted")

    async def run(self, side: str) -> dict[str, float]:
        """Measure one burst on a new control plane."""
        has_operator = side not in WITHOUT_OPERATOR
        await self._restore("adopted" if has_operator else side)
        with ExitStack() as stack:
            operator = standby = None
            if has_operator:
                spec = {"spec": {"allocationPolicy": "Spread" if side.startswith("Spread") else "Pack"}}
                self.cluster.request("PATCH", f"{_DRIVERS}/{self._site.driver}", spec, content_type=MERGE)
                operator = stack.enter_context(running(self.cluster, self.args))
                await until("the operator to allocate", operator.allocating, operator)
                if side.endswith(WEBHOOK):
                    serve_webhook(self.cluster, operator)
                if side == FAILOVER:
                    standby = stack.enter_context(running(self.cluster, self.args))
                    await until("the standby", lambda: standby.get("/readyz")[0] == 200, standby)
            await self._first_pod(operator)
            async with asyncio.TaskGroup() as group:
                if operator and standby:
                    group.create_task(self._kill_in_burst(operator))
                figures = await self.measure(self._site, operator, standby)
        claims = [claim async for page in pages(self.admin, CLAIMS) for claim in page["items"]]
        if found := list(faults(claims, has_key=has_operator)):
            raise AssertionError(f"{side}: {', '.join(found)}")
        if side == STOCK:  # all cores work only for the other programs
            figures["limit"] = 1000 * len(os.sched_getaffinity(0)) / (figures[WHOLE] - figures[TOGETHER])
        return figures

    async def _first_pod(self, operator: Process | None) -> None:
        """Wait until all programs have read the cluster, and have placed one pod."""
        site = copy(self._site)
        site.namespace = "first"
        await self.single(site, 0)
        await self.at_rest(operator)

    async def _kill_in_burst(self, leader: Process) -> None:
        await until("a third of the burst", lambda: leader.said('"allocated"') > self.args.pods / 3, leader)
        leader.kill()

    def _slice(self, number: int) -> Json:
        node = f"node-{number:02}"
        policy = {"default": "1M", "validRange": {"min": "1M", "step": "8"}}
        devices = [
            {
                "name": f"eth{index}",
                "allowMultipleAllocations": True,
                "attributes": {_INDEX: {"int": index}},
                "capacity": {"bandwidth": {"value": _BANDWIDTH, "requestPolicy": policy}},
            }
            for index in range(DEVICES)
        ]
        pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
        spec = {"driver": self._site.driver, "nodeName": node, "pool": pool, "devices": devices}
        return {"metadata": {"name": node}, "spec": spec}

    async def _add_running(self, number: int) -> None:
        """Add a pod where kube-scheduler puts it: on the next node, and there on the first devices."""
        site = copy(self._site)
        site.namespace = "running"
        layer, index = divmod(number, self.args.nodes)
        node, first = f"node-{index:02}", layer // SHARES * COUNT
        pod = self.pod(number)
        pod["spec"]["nodeName"] = node
        claim = self.claim(site, index) | {"metadata": {"name": f"c{number}"}}
        claim = await self.admin.request("POST", site.path("claim"), body=claim)
        pod = await self.admin.request("POST", site.path("pod"), body=pod)
        shares = [(f"eth{first + n}", str(uuid.uuid4())) for n in range(COUNT)]
        await self.allocate(site, claim, node, shares, {"bandwidth": _SHARE}, pod)

    async def _save(self, name: str) -> None:
        await self._restart_around(partial(shutil.copytree, self.folder / "etcd", self.folder / name))

    async def _restore(self, name: str) -> None:
        def replace() -> None:
            shutil.rmtree(self.folder / "etcd")
            shutil.copytree(self.folder / name, self.folder / "etcd")
            (self.folder / "log/scheduler.log").unlink()  # it has the failed attempts

        await self._restart_around(replace)

    async def _restart_around(self, work: Callable[[], object]) -> None:
        await self.admin.close()
        for program in reversed(_PROGRAMS):
            (self.cluster.stop if program == "etcd" else self.cluster.kill)(program)
        work()
        for program in _PROGRAMS:
            self.cluster.start(program)


def faults(claims: Iterable[Json], *, has_key: bool) -> Iterator[str]:
    """Name the devices that are overbooked, or mixed in spite of a key. Only the claims are read."""
    values: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for claim in claims:
        value = claim["spec"]["devices"]["config"][0]["opaque"]["parameters"]["subnet"]
        for result in claim["status"]["allocation"]["devices"]["results"]:
            values[f"{result['pool']}/{result['device']}"][value] += 1
    for device, holders in values.items():
        if holders.total() > SHARES:
            yield f"{device} is overbooked"
        if has_key and len(holders) > 1:
            yield f"{device} is mixed"
