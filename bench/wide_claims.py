"""Pods that need all devices of a node, beside 1,000 partly used nodes: their decisions, and newcomers.

**Decisions**, in the engine alone. One node is free, and has the lowest score. On each other node, one to
four random devices are in use. Each pod has a subnet of its own. The shapes are 16 of 16 chips, 8 pairs of a
GPU and a NIC with a matchAttribute each, and 8 GPUs with 8 NICs. Where only NICs are locked, a node has
enough devices for the pairs, but not aligned ones. Then the free node goes, and the pods fit nowhere.

**Newcomers**, with a control plane as in ``bench newcomers``. Every second, a wide pod replaces the one
before, in each shape in turn. Every other one fits nowhere.

Targets: a placement takes at most 50 ms (median), and a newcomer waits at most 1 s (99th percentile). Exit
code 1 when one is missed.
"""

import argparse
import asyncio
import gc
import itertools
import os
import time
from collections.abc import Iterator, Sequence
from functools import partial
from random import Random
from statistics import median
from typing import NamedTuple

from harness.builders import objects
from harness.control_plane.operator import install

from bench._runs import Json, running, show, until
from bench.engine import CONTAINERS, HOST, extract, new_uuid
from bench.newcomers import Newcomers
from e2e import local
from sharing_affinity.engine import Applied, Engine, Gone, Options, Placed
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

DECISION_MS, NEWCOMER_S = 50.0, 1.0
CHIP, GPU, NIC = "chip.example.com", "gpu.example.com", objects.DRIVER
SIZES = {CHIP: 16, GPU: 8, NIC: 8}
ROOT, FABRIC = "resource.kubernetes.io/pcieRoot", "example.com/fabric"
FREE = "node-free"
RESOURCES = "/apis/resource.k8s.io/v1"


class Case(NamedTuple):
    """``used`` are the drivers whose devices have holders: one of them on each node."""

    shape: str
    used: tuple[str, ...]
    shared_gpus: bool = False


CASES = {
    "16 chips": Case("chips", (CHIP,)),
    "8 pairs, GPUs in use": Case("pairs", (GPU,)),
    "8 pairs, shared GPUs in use": Case("pairs", (GPU,), shared_gpus=True),
    "8 pairs, NICs locked": Case("pairs", (NIC,)),
    "8 and 8": Case("counts", (GPU, NIC)),
    "8 and 8, shared GPUs": Case("counts", (GPU, NIC), shared_gpus=True),
}


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench wide_claims", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--decisions", type=int, default=21, help="pods of each case; 0 leaves them out")
    parser.add_argument("--newcomers", type=int, default=300, help="0 leaves out the control plane")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    missed = []
    for name, case in CASES.items() if args.decisions else ():
        figures = decisions(case, args.nodes, args.decisions)
        show(f"{name:28}", figures)
        if figures["placed ms"] > DECISION_MS:
            missed.append(f"{name}: {figures['placed ms']:.0f} ms")
    if args.newcomers:
        figures = newcomers(args)
        show("newcomers", figures)
        if figures["p99"] > NEWCOMER_S:
            missed.append(f"newcomers: p99 {figures['p99']:.2f} s")
        if not figures["wide placed"]:
            missed.append("no wide pod was placed")
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


def adopted(driver: str) -> tuple[Json, Json]:
    """The SharingAffinityDriver and the DeviceClass of a driver. Only NICs have a key."""
    selectors = [objects.cel(f'device.driver == "{driver}"')]
    declared = objects.affinity_driver([objects.SUBNET] if driver == NIC else [], driver)
    return declared, objects.device_class(driver, selectors=selectors)


def devices_on(node: str, driver: str, shared_gpus: bool = False) -> Json:
    """The ResourceSlice of a driver. A request takes one slot of a NIC, and all slots of a shared GPU."""
    devices = []
    for number in range(SIZES[driver]):
        attributes = {
            ROOT: {"string": f"pci0000:{number}0"},
            FABRIC: {"string": "a"},
            "serial": {"string": f"{node}-{number}"},
        }
        device: Json = {"name": f"d{number}"}
        if driver == NIC or (driver == GPU and shared_gpus):
            device = objects.device(f"d{number}", default="1" if driver == NIC else "16", fence=False)
        devices.append({**device, "attributes": attributes})
    return objects.device_slice(devices, f"{node}-{driver}", node, driver=driver)


def wide_claim(name: str, shape: str) -> Json:
    """A claim of a shape, with its name as its subnet."""
    constraints: list[Json] = []
    if shape == "chips":
        requests = [objects.request("chips", CHIP, count=16)]
    elif shape == "counts":
        requests = [objects.request("gpus", GPU, count=8), objects.request("nics", NIC, count=8)]
        constraints = [{"matchAttribute": FABRIC}]
    else:
        requests = []
        for number in range(8):
            requests += [objects.request(f"gpu{number}", GPU), objects.request(f"nic{number}", NIC)]
            constraints.append({"matchAttribute": ROOT, "requests": [f"gpu{number}", f"nic{number}"]})
    return objects.claim(name, name, requests=requests, constraints=constraints)


# --- decisions ---


def cluster(case: Case, nodes: int) -> Iterator[Json]:
    chance = Random(5981)
    drivers = (CHIP,) if case.shape == "chips" else (GPU, NIC)
    for driver in drivers:
        yield from (*adopted(driver), objects.fence_rule(driver))
    for node in (*(f"node-{number:04}" for number in range(nodes)), FREE):
        yield objects.node(node)
        yield from (devices_on(node, driver, case.shared_gpus) for driver in drivers)
        driver = chance.choice(case.used)
        share = "" if driver == NIC or case.shared_gpus else None
        for number in chance.sample(range(SIZES[driver]), chance.randint(1, 4)) if node != FREE else ():
            holder = objects.claim(f"{node}-{number}", "other", requests=[objects.request("nic", driver)])
            yield objects.allocated(holder, f"d{number}", pool=node, share=share, driver=driver)
    yield objects.pod("load", resourceClaims=[], nodeName=FREE, **objects.cpu("4"))


def decisions(case: Case, nodes: int, pods: int) -> dict[str, float]:
    """CPU time of the first placement, and the medians of placements and of refusals."""
    engine = Engine(Options(fence_settle=0.0))
    for raw in cluster(case, nodes):
        engine.observe(Applied(raw))
    gc.collect()
    gc.freeze()  # as the operator does after its start
    placed = [decide(engine, f"fits-{number}", case.shape, FREE) for number in range(pods)]
    engine.observe(Gone("Node", "", FREE, objects.node(FREE)["metadata"]["uid"]))
    refused = [decide(engine, f"waits-{number}", case.shape, None) for number in range(pods)]
    gc.unfreeze()
    return {"placed ms": median(placed), "first ms": placed[0], "refused ms": median(refused)}


def decide(engine: Engine, name: str, shape: str, node: str | None) -> float:
    """Milliseconds of the decision on a new pod, which has to get this node."""
    engine.observe(Applied(wide_claim(name, shape)))
    engine.observe(Applied(objects.pod(name, containers=CONTAINERS)))
    while True:
        extract(engine)
        started = time.process_time()
        decision = engine.decide(("default", name), time.time(), new_uuid)
        spent = time.process_time() - started
        if not engine.extract(0):
            assert (decision.node if isinstance(decision, Placed) else None) == node, decision
            return spent * 1e3


# --- newcomers ---


def newcomers(args: argparse.Namespace) -> dict[str, float]:
    control_plane = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
    try:
        install(control_plane)
        for node in (*(f"node-{number:02}" for number in range(args.nodes)), FREE):
            control_plane.add_node(node)
        return asyncio.run(Wide(control_plane, Client(Login(str(control_plane.kubeconfig))), args).run())
    finally:
        control_plane.down()


class Wide(Newcomers):
    placed = 0
    """The number of wide pods that got their devices."""

    async def run(self) -> dict[str, float]:
        async with self.admin:
            self.shared = await self.site("devices")
            await self.namespace("wide")
            nodes = [f"node-{number:02}" for number in range(self.args.nodes)]
            for driver in SIZES:
                declared, device_class = adopted(driver)
                await self.post("/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers", declared)
                await self.post(f"{RESOURCES}/deviceclasses", device_class)
                slices = (devices_on(node, driver) for node in (*nodes, FREE))
                await self.many(partial(self.post, f"{RESOURCES}/resourceslices", one) for one in slices)
            with running(self.cluster, self.args) as self.operator:
                await until("the operator to allocate", self.operator.allocating, self.operator)
                await self.many(partial(self.use, *numbered) for numbered in enumerate(nodes))
                await self.until_allocated()
                # The first pod of a DeviceClass waits until its selectors are evaluated on all devices.
                first = await self.first_pass("first")
                await self.rest()
                async with asyncio.TaskGroup() as group:
                    stream = group.create_task(self.wide_pods())
                    figures = await self.newcomers("newcomers")
                    stream.cancel()
        return {**figures, "first pod": first, "wide placed": self.placed}

    async def post(self, path: str, raw: Json) -> None:
        await self.admin.request("POST", path, body={**raw, "metadata": {"name": raw["metadata"]["name"]}})

    async def use(self, number: int, node: str) -> None:
        """Take a chip of a node, and a GPU or a NIC."""
        requests = [objects.request("chip", CHIP), objects.request("other", NIC if number % 2 else GPU)]
        spec = objects.claim("", "other", requests=requests)["spec"]
        claim = {"metadata": {"name": f"c{number}"}, "spec": spec}
        await self.pod_with_claim("wide", number, claim, nodeSelector={HOST: node})

    async def until_allocated(self) -> None:
        def done() -> bool:
            claims = self.cluster.request("GET", f"{RESOURCES}/namespaces/wide/resourceclaims")["items"]
            return all(claim["status"].get("allocation") for claim in claims)

        await until("the holders", done, self.operator, seconds=600)

    async def wide_pods(self) -> None:
        """Replace the wide pod every second. Every other pod must not use the free node."""
        term = {"matchExpressions": [{"key": HOST, "operator": "NotIn", "values": [FREE]}]}
        avoiding = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        kinds = itertools.product(("chips", "pairs", "counts"), ({}, {"nodeAffinity": avoiding}))
        for number, (shape, affinity) in enumerate(itertools.cycle(kinds), self.args.nodes):
            name = f"c{number}"
            claim = {"metadata": {"name": name}, "spec": wide_claim(name, shape)["spec"]}
            await self.pod_with_claim("wide", number, claim, affinity=affinity)
            await asyncio.sleep(1)
            path = f"{RESOURCES}/namespaces/wide/resourceclaims/{name}"
            self.placed += bool((await self.admin.request("GET", path))["status"].get("allocation"))
            await self.delete(f"/api/v1/namespaces/wide/pods/p{number}")
            await self.delete(path)
