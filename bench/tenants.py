"""How long ordinary pods wait beside a namespace with large pods, and what these cost.

There are 100 different GPUs with `allocationPolicy: Spread`. The pods are large in one way each
(`harness/builders/large_pods.py`), and no two of them have the same selector or config.

**Waits**, on a control plane. One namespace has 40 pods that all become due at once: of ten times the usual
size, or at the limit. Then ten pods of another namespace come, each with a new selector and a new config, and
a node joins. Measured is the longest time from a pod's creation to its claim's ``status.allocation``.
Target: at most twice as long as without the large pods, plus half a second. No scheduler binds the large
pods, because the API server would spend both cores on those writes, whoever had allocated the claims.

**Growth**, in the engine alone, with played events. CPU time and allocated memory for one pod at the limit,
against one of a quarter of that size. Target: four times as much, plus a fifth because hash tables grow in
steps. Below 0.1 s or 1 MiB, a figure is noise, and counts as that much.

**Refusals**, likewise, for a pod just above each limit, and one ten times as large. The process has 512 MiB
of address space. Target: under a second of CPU.

Exit code 1 when a target is missed.
"""

import argparse
import asyncio
import os
import resource
import time
import tracemalloc
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context

from harness.builders import large_pods, objects
from harness.builders.large_pods import SHAPES
from harness.control_plane.operator import install
from harness.engine.worlds import World

from bench._observer import Seen
from bench._runs import Bench, Json, running, show, until
from e2e import local
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

NEWCOMERS, PATIENCE = 10, 30.0
RESOURCES = "/apis/resource.k8s.io/v1"
PATHS = {
    "DeviceClass": f"{RESOURCES}/deviceclasses",
    "ResourceSlice": f"{RESOURCES}/resourceslices",
    "SharingAffinityDriver": "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers",
    "ResourceClaim": f"{RESOURCES}/namespaces/{{namespace}}/resourceclaims",
    "Pod": "/api/v1/namespaces/{namespace}/pods",
}


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench tenants", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=list(SHAPES))
    parser.add_argument("--pods", type=int, default=40, help="large pods; 0 leaves out the control plane")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    missed = [*growth(args.shapes), *refusals(args.shapes), *(waits(args) if args.pods else ())]
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


# --- in the engine ---


def cost(shape: str, size: int, *, traced: bool = False) -> tuple[float, float, Cause | None]:
    """The seconds of CPU and the MiB for one pod, and why it is refused."""
    world, raws = World(*large_pods.cluster(), *large_pods.newcomer(0)), large_pods.large_pod(shape, size)
    world.decide("new-0")
    if traced:
        tracemalloc.start()
    began = time.process_time()
    world.show(*raws)
    decision = world.decide("large-0", "large")
    seconds, memory = time.process_time() - began, tracemalloc.get_traced_memory()[1] / 2**20
    tracemalloc.stop()
    finding = None if isinstance(decision, Placed) else decision.finding
    return seconds, memory, finding and finding.cause


def growth(shapes: Iterable[str]) -> Iterator[str]:
    for shape in shapes:
        sizes = SHAPES[shape].most // 4, SHAPES[shape].most
        seconds = [max(cost(shape, size)[0], 0.1) for size in sizes]
        memory = [max(cost(shape, size, traced=True)[1], 1.0) for size in sizes]
        ratios = {"time ratio": seconds[1] / seconds[0], "memory ratio": memory[1] / memory[0]}
        show(f"growth  {shape:20}", {"seconds": seconds[1], "MiB": memory[1], **ratios})
        yield from (f"{shape}: {name} {ratio:.1f}" for name, ratio in ratios.items() if ratio > 4 * 1.2)


def refusals(shapes: Iterable[str]) -> Iterator[str]:
    cap = partial(resource.setrlimit, resource.RLIMIT_AS, (512 << 20, 512 << 20))
    with ProcessPoolExecutor(1, get_context("spawn"), cap) as capped:
        for shape in (shape for shape in shapes if SHAPES[shape].is_ours):
            sizes = SHAPES[shape].most + 1, 10 * SHAPES[shape].most
            above, tenfold = (capped.submit(cost, shape, size).result() for size in sizes)
            show(f"refusal {shape:20}", {"just above s": above[0], "ten times s": tenfold[0]})
            if max(above[0], tenfold[0]) >= 1 or {above[2], tenfold[2]} != {Cause.ABOVE_LIMIT}:
                yield f"{shape}: no quick refusal"


# --- on a control plane ---


def waits(args: argparse.Namespace) -> list[str]:
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
    try:
        install(cluster)
        return asyncio.run(Tenants(cluster, Client(Login(str(cluster.kubeconfig))), args).run())
    finally:
        cluster.down()


class Tenants(Bench):
    async def run(self) -> list[str]:
        missed = []
        async with self.admin:
            await self.post(objects.device_class(), objects.affinity_driver(allocationPolicy="Spread"))
            for node, count in large_pods.NODES.items():
                await self.add_node(node, count)
            alone = sorted([await self.longest_wait(f"alone-{run}", []) for run in range(3)])[1]
            show(f"wait    {'alone':20}", {"s": alone})
            for shape in self.args.shapes:
                figures = {}
                for title, size in (("tenfold", 10 * SHAPES[shape].usual), ("limit", SHAPES[shape].most)):
                    case = f"{shape.replace('_', '-')}-{title}"
                    pods = [large_pods.large_pod(shape, size, n, case) for n in range(self.args.pods)]
                    figures[title] = await self.longest_wait(case, pods)
                show(f"wait    {shape:20}", figures)
                missed += [f"{shape} at {t}: {s:.2f} s" for t, s in figures.items() if s > 2 * alone + 0.5]
        return missed

    async def longest_wait(self, case: str, pods: list[list[Json]]) -> float:
        """The large pods use a DeviceClass that is created after them, so that they are due together."""
        namespace = f"beside-{case}"
        claims = PATHS["ResourceClaim"].format(namespace=namespace)
        await self.many(partial(self.namespace, name) for name in (case, namespace))
        for raw in (raw for raws in pods for raw in raws[:-1]):
            for request in raw["spec"]["devices"]["requests"]:
                request["exactly"]["deviceClassName"] = case
        await self.many(partial(self.post, *raws[:-1]) for raws in pods)
        for raws in pods:
            raws[-1]["spec"]["schedulerName"] = "absent"
        with running(
            self.cluster, self.args, more=["--scheduler-names=default-scheduler,absent"]
        ) as operator:
            await until("the operator to allocate", operator.allocating, operator)
            await asyncio.sleep(1)
            await self.many(partial(self.post, raws[-1]) for raws in pods)
            await self.post(objects.device_class(case))
            seen = Seen(self.admin, claims, "", lambda claim: (claim.get("status") or {}).get("allocation"))
            watching, created = asyncio.create_task(seen.follow(await self.version(claims), NEWCOMERS)), {}
            for number in range(NEWCOMERS):
                await asyncio.sleep(0.3)
                await self.post(*large_pods.newcomer(number, namespace))
                created[f"new-{number}-0"] = time.monotonic()
                if number == 3:
                    await self.add_node(case, 8)
            await asyncio.wait([watching], timeout=PATIENCE)
            watching.cancel()
            longest = max(seen.times.get(claim, time.monotonic()) - when for claim, when in created.items())
            await self.remove(case, namespace)
        return longest

    async def post(self, *raws: Json) -> None:
        for raw in raws:
            body = {**raw, "metadata": {"name": raw["metadata"]["name"]}}
            await self.admin.request("POST", PATHS[raw["kind"]].format(**raw["metadata"]), body=body)

    async def add_node(self, name: str, gpus: int) -> None:
        await asyncio.to_thread(self.cluster.add_node, name, taints=[large_pods.TAINT])
        await self.post(large_pods.gpus(name, gpus))

    async def remove(self, case: str, namespace: str) -> None:
        """Delete the node that has joined, and all pods and claims."""
        await self.delete(f"/api/v1/nodes/{case}")
        await self.delete(f"{PATHS['ResourceSlice']}/{case}-dev")
        for name in (case, namespace):
            for kind in ("Pod", "ResourceClaim"):
                path = PATHS[kind].format(namespace=name)
                await self.admin.request("DELETE", path, body={"gracePeriodSeconds": 0}, within=600)
        claims = f"{RESOURCES}/resourceclaims?limit=1"
        while (await self.admin.request("GET", claims))["items"]:  # noqa: ASYNC110 - the server's state
            await asyncio.sleep(0.5)
