"""How long a pod that fits waits for its devices while hundreds of others can never run.

One control plane with 1,000 hand-made nodes and an operator with its shipped settings. Beside 0, 500 and
5,000 pods that ask for more than any device has, and while two unrelated pods end every second, 300 pods
that fit come one after the other. Measured is the time from a pod's creation to its claim's
``status.allocation``.

Targets: the 99th percentile is at most 1 s, and at most twice that of the run without hopeless pods. Exit
code 1 when one is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import time
from collections.abc import Sequence
from contextlib import suppress

from harness.operator import Process, Site

from bench._observer import Seen
from bench.operator import ROOT, Bench, cpu_seconds, mebibytes, running, show, until
from e2e import local
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.login import Login

PATIENCE = 60.0
"""Seconds after the last newcomer; who has no allocation then counts as having waited until then."""


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench newcomers", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--newcomers", type=int, default=300)
    parser.add_argument("--hopeless", type=int, nargs="+", default=[0, 500, 5000], help="pods of each run")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
    try:
        cluster.kubectl("apply", "--server-side", "-k", str(ROOT / "manifests/overlays/local"))
        for number in range(args.nodes):
            cluster.add_node(f"node-{number:02}")
        return asyncio.run(run(Newcomers(cluster, Client(Login(str(cluster.kubeconfig))), args)))
    finally:
        cluster.down()


async def run(bench: Newcomers) -> int:
    async with bench.admin:
        bench.shared = await bench.site("devices")
        p99 = {}
        with running(bench.cluster, bench.args) as operator:
            bench.operator = operator
            await until("the operator to allocate", operator.allocating, operator)
            for hopeless in sorted(bench.args.hopeless):
                figures = await bench.beside(hopeless)
                figures["MiB"] = mebibytes(operator)
                show(f"{hopeless}", figures)
                p99[hopeless] = figures["p99"]
    quiet = p99[min(p99)]
    missed = [
        f"{hopeless} hopeless pods: p99 {seconds:.2f} s"
        for hopeless, seconds in p99.items()
        if seconds > 1 or seconds > 2 * quiet
    ]
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


class Newcomers(Bench):
    operator: Process
    shared: Site

    async def beside(self, hopeless: int) -> dict[str, float]:
        """The waits of all newcomers beside that many hopeless pods, which stay for the next run."""
        await self.namespace(f"hopeless-{hopeless}")
        await self.namespace(f"newcomers-{hopeless}")
        await self.many(
            (lambda n=n: self.pod_with_claim(f"hopeless-{hopeless}", n, slots=1000 + n % 20))
            for n in range(hopeless)
        )
        await self.rest()
        claims = f"/apis/resource.k8s.io/v1/namespaces/newcomers-{hopeless}/resourceclaims"
        seen = Seen(self.admin, claims, "", lambda claim: (claim.get("status") or {}).get("allocation"))
        total = self.args.newcomers
        async with asyncio.TaskGroup() as group:
            watching = group.create_task(seen.follow(await self.version(claims), total))
            ending = group.create_task(self.end_pods(f"newcomers-{hopeless}"))
            created = {}
            for number in range(total):
                await self.pod_with_claim(f"newcomers-{hopeless}", number)
                created[f"c{number}"] = time.monotonic()
                await asyncio.sleep(0.2)
            with suppress(TimeoutError):
                async with asyncio.timeout(PATIENCE):
                    await asyncio.shield(watching)
            watching.cancel()
            ending.cancel()
        now = time.monotonic()
        waits = sorted(seen.times.get(claim, now) - when for claim, when in created.items())
        return {"p50": waits[total // 2], "p99": waits[int(total * 0.99)], "without": total - len(seen.times)}

    async def pod_with_claim(self, namespace: str, number: int, slots: int = 1) -> None:
        claim = self.claim(self.shared, number, slots)
        claims = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        await self.admin.request("POST", claims, body=claim)
        await self.admin.request("POST", f"/api/v1/namespaces/{namespace}/pods", body=self.pod(number))

    async def end_pods(self, namespace: str) -> None:
        """Two pods without claims end every second, each on another node."""
        pods = f"/api/v1/namespaces/{namespace}/pods"
        for number in itertools.count():
            name = f"ends-{number}"
            container = {"name": "main", "image": "none"}
            spec = {"nodeName": f"node-{number % self.args.nodes:02}", "containers": [container]}
            await self.admin.request("POST", pods, body={"metadata": {"name": name}, "spec": spec})
            await asyncio.sleep(0.5)
            await self.delete(f"{pods}/{name}")

    async def rest(self) -> None:
        """Return when the operator has tried all pods and is idle, or after two minutes."""
        for _ in range(60):
            spent = cpu_seconds(self.operator.process.pid)
            await asyncio.sleep(2)
            if cpu_seconds(self.operator.process.pid) - spent < 0.2:
                return
