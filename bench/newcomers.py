"""How long a pod that fits waits for its devices while thousands of others wait.

One control plane with 1,000 hand-made nodes and an operator with its shipped settings. Beside 0, 500 and
5,000 pods that ask for more than any device has, and while two unrelated pods end every second, 300 pods
that fit come one after the other. Measured is the time from a pod's creation to its claim's
``status.allocation``.

Targets: the 99th percentile is at most 1 s, and at most twice that of the run without hopeless pods. Exit
code 1 when one is missed.

With ``--lock-preemption``, the 5,000 pods wait for locks instead, so the operator plans for them. Holders
have locked both devices of nine nodes in ten, and never end. The waiting pods need these nodes. They have
1,000 values, 8 namespaces and 4 priorities, of which two are above the holders'. The newcomers have the
lowest priority and the holders' values, so they have to pass the closed devices. For each mode a new operator
starts. During its first pass over all pods, newcomers of the lowest and the highest priority come in turns.
The others come after it, while the operator makes its plans.

Targets: both 99th percentiles are at most 1 s, and the first pass takes at most 1.3 times as long as with
``off``.
"""

import argparse
import asyncio
import itertools
import os
import sys
import time
from collections.abc import Iterable, Sequence
from functools import partial

from harness.control_plane.operator import Process, Site, install

from bench._observer import Seen
from bench._runs import DEVICES, SUBNETS, Bench, Json, cpu_seconds, mebibytes, running, show, until
from e2e import local
from e2e.product import allow_evictions
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

PATIENCE = 60.0
"""Seconds after the last newcomer; who has no allocation then counts as having waited until then."""
MODES = ("off", "close", "evict")
FIRST_PASS = 1.3
TENANTS = 8
PRIORITIES, HOLDERS = (50, 100, 200, 300), 100
"""The priorities of the pods that wait for locks, and that of the holders."""
LOCKED = {"bench/locked": "true"}
"""The label of the nodes whose devices are held."""


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench newcomers", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--newcomers", type=int, default=300)
    parser.add_argument("--hopeless", type=int, nargs="+", default=[0, 500, 5000], help="pods of each run")
    parser.add_argument(
        "--lock-preemption",
        nargs="+",
        choices=MODES,
        help="a run of each mode, beside pods that wait for locks",
    )
    parser.add_argument("--waiting", type=int, default=5000, help="pods that wait for locks")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    if args.lock_preemption and args.nodes < 5 * SUBNETS:
        parser.error(
            f"--lock-preemption needs {5 * SUBNETS} nodes: a free device for each value of the newcomers"
        )
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
    try:
        install(cluster)
        allow_evictions(cluster)
        for number in range(args.nodes):
            cluster.add_node(f"node-{number:02}", labels=LOCKED if number % 10 else None)
        bench = Newcomers(cluster, Client(Login(str(cluster.kubeconfig))), args)
        missed = asyncio.run(beside_waiters(bench) if args.lock_preemption else beside_hopeless(bench))
    finally:
        cluster.down()
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


async def beside_hopeless(bench: Newcomers) -> list[str]:
    """Returns the missed targets."""
    async with bench.admin:
        bench.shared = await bench.site("devices")
        p99 = {}
        with running(bench.cluster, bench.args) as operator:
            bench.operator = operator
            await until("the operator to allocate", operator.allocating, operator)
            for hopeless in sorted(bench.args.hopeless):
                await bench.add_hopeless(hopeless)
                figures = await bench.newcomers(f"newcomers-{hopeless}")
                show(f"{hopeless}", figures)
                p99[hopeless] = figures["p99"]
    quiet = p99[min(p99)]
    return [
        f"{hopeless} hopeless pods: p99 {seconds:.2f} s"
        for hopeless, seconds in p99.items()
        if seconds > 1 or seconds > 2 * quiet
    ]


async def beside_waiters(bench: Newcomers) -> list[str]:
    """Returns the missed targets."""
    missed, starts = [], {}
    async with bench.admin:
        await bench.add_holders()
        await bench.add_waiters()
        for mode in bench.args.lock_preemption:
            bench.shared.run(f"last-{mode}", "net-0")
            with running(bench.cluster, bench.args, more=("--lock-preemption", mode)) as operator:
                bench.operator = operator
                starts[mode], early = await bench.first_pass(f"last-{mode}")
                figures = await bench.newcomers(f"newcomers-{mode}")
                figures["start"], figures["p99 meanwhile"] = starts[mode], early
                figures["start/off"] = starts[mode] / starts.get("off", starts[mode])
                figures["closed"] = operator.metric("closed_devices")
                figures["evicted"] = operator.metric("evictions_total", 'outcome="evicted"')
            show(mode, figures)
            limits = {"p99": 1, "p99 meanwhile": 1, "start/off": FIRST_PASS}
            missed += [
                f"{mode}: {name} {figures[name]:.2f}" for name in limits if figures[name] > limits[name]
            ]
            if (mode != "off" and not figures["closed"]) or (mode == "evict" and not figures["evicted"]):
                missed.append(f"{mode}: the waiting pods got no plans")
    return missed


class Newcomers(Bench):
    operator: Process
    shared: Site

    async def add_hopeless(self, count: int) -> None:
        """Add pods that can never run. They stay for the next run."""
        namespace = f"hopeless-{count}"
        await self.namespace(namespace)
        await self.many(
            partial(self.pod_with_claim, namespace, n, self.claim(self.shared, n, 1000 + n % 20))
            for n in range(count)
        )
        await self.rest()

    async def add_holders(self) -> None:
        """Publish the devices, and lock most of them."""
        self.shared = site = await self.site("holders", devices=DEVICES[:2])
        await self.priority_classes(*PRIORITIES)

        async def hold(number: int, node: str, device: str) -> None:
            pod = self.pod(number)
            # No kubelet ends a victim, so its waiter keeps waiting.
            pod["spec"] |= {"nodeName": node, "priorityClassName": f"p{HOLDERS}"}
            pod["spec"]["terminationGracePeriodSeconds"] = 600
            stored = await self.admin.request("POST", site.path("pod"), body=pod)
            await self.hold(site, number, node, device, stored)

        nodes = [f"node-{number:02}" for number in range(self.args.nodes) if number % 10]
        await self.many(
            partial(hold, number, *device)
            for number, device in enumerate(itertools.product(nodes, DEVICES[:2]))
        )

    async def add_waiters(self) -> None:
        """Add the pods that wait for the locked devices."""
        site = self.shared
        for tenant in range(TENANTS):
            await self.namespace(f"tenant-{tenant}")

        async def wait(number: int) -> None:
            value = number // 5
            claim = {**self.claim(site, number), "spec": site.claim_spec(f"rare-{value}")}
            priority = PRIORITIES[value // TENANTS % len(PRIORITIES)]
            spec = {"nodeSelector": LOCKED, "priorityClassName": f"p{priority}"}
            await self.pod_with_claim(f"tenant-{value % TENANTS}", number, claim, **spec)

        await self.many(partial(wait, number) for number in range(self.args.waiting))

    async def first_pass(self, last: str) -> tuple[float, float]:
        """Seconds until a new operator has tried all pods, of which ``last`` has the lowest priority, and the
        99th percentile of the waits of newcomers meanwhile."""
        began = time.monotonic()

        async def end() -> float:
            await until("the first pass", lambda: self.shared.allocation(last), self.operator, seconds=600)
            return time.monotonic() - began

        await until("the operator to allocate", self.operator.allocating, self.operator)
        ending = asyncio.create_task(end())
        numbers = itertools.takewhile(lambda number: not (number and ending.done()), itertools.count())
        figures = await self.newcomers(f"before-{last}", numbers, ("", f"p{PRIORITIES[-1]}"))
        return await ending, figures["p99"]

    async def newcomers(
        self, namespace: str, numbers: Iterable[int] | None = None, priorities: Sequence[str] = ("",)
    ) -> dict[str, float]:
        """The waits of all newcomers, and the operator's share of a core and its memory meanwhile."""
        await self.namespace(namespace)
        claims = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        began, spent = time.monotonic(), cpu_seconds(self.operator.process.pid)
        seen = Seen(self.admin, claims, "", lambda claim: (claim.get("status") or {}).get("allocation"))
        async with asyncio.TaskGroup() as group:
            watching = group.create_task(seen.follow(await self.version(claims), sys.maxsize))
            ending = group.create_task(self.end_pods(namespace))
            created = {}
            for number in numbers or range(self.args.newcomers):
                claim, priority = self.claim(self.shared, number, 1), priorities[number % len(priorities)]
                await self.pod_with_claim(namespace, number, claim, priorityClassName=priority)
                created[f"c{number}"] = time.monotonic()
                await asyncio.sleep(0.2)
            total = len(created)
            for _ in range(round(PATIENCE * 10)):
                if len(seen.times) >= total:
                    break
                await asyncio.sleep(0.1)
            watching.cancel()
            ending.cancel()
        now = time.monotonic()
        waits = sorted(seen.times.get(claim, now) - when for claim, when in created.items())
        return {
            "p50": waits[total // 2],
            "p99": waits[int(total * 0.99)],
            "without": total - len(seen.times),
            "CPU": (cpu_seconds(self.operator.process.pid) - spent) / (now - began),
            "MiB": mebibytes(self.operator),
        }

    async def pod_with_claim(self, namespace: str, number: int, claim: Json, **spec: object) -> None:
        pod = self.pod(number)
        pod["spec"] |= spec
        claims = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        await self.admin.request("POST", claims, body=claim)
        await self.admin.request("POST", f"/api/v1/namespaces/{namespace}/pods", body=pod)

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
