"""What the preemption of locks gains and costs, with each value of `--lock-preemption`.

One control plane with 8 hand-made nodes, each with 2 devices of 4 slots. A stream of jobs with one value
keeps all slots busy: a job runs for 4 to 8 s, and 8 more always wait. Every 30 s, two jobs with rare values
come: one of higher priority, and one of the stream's. The operator has its shipped settings, but a short
``--close-after``. Then `newcomers` runs with each value, beside pods that wait for locks.

Targets for ``close`` and ``evict``: a rare job is bound at most 3 s after the end of its device's last
holder. So it waits at most that and the longest job, and with equal priority also ``--close-after``. At least
95 % as many jobs finish as with ``off``. Exit code 1 when one is missed.
"""

import argparse
import asyncio
import itertools
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import inf
from random import Random

from harness.control_plane.operator import Site, install
from harness.week.feed import Change, follow
from harness.week.kubelets import Kubelets
from harness.week.manifests import SECONDS

from bench import newcomers
from bench._runs import DEVICES, Bench, running, show, until
from e2e import local
from e2e.product import allow_evictions
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

SLOTS, BACKLOG = 4, 8
SHORTEST, LONGEST = 4.0, 8.0
CLOSE_AFTER, HANDOVER = 5.0, 3.0
PERIOD = 30.0
HIGHER = 100
RARE = {"higher": 0.0, "equal": 12.0}
"""When the job of each priority comes in a period."""
BOUNDS = {"higher": LONGEST + HANDOVER, "equal": CLOSE_AFTER + LONGEST + HANDOVER}
THROUGHPUT = 0.95


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench preemption", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=8)
    parser.add_argument("--periods", type=int, default=2, help=f"length of each stream, in {PERIOD:g} s")
    parser.add_argument("--newcomers", type=int, default=200, help="of each mode; 0 leaves them out")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
    try:
        install(cluster)
        allow_evictions(cluster)
        for number in range(args.nodes):
            cluster.add_node(f"node-{number:02}")
        missed = asyncio.run(compare(Bench(cluster, Client(Login(str(cluster.kubeconfig))), args)))
    finally:
        cluster.down()
    print("missed: " + ", ".join(missed) if missed else "all targets of the streams met")
    beside = ["--newcomers", str(args.newcomers), "--lock-preemption", *newcomers.MODES]
    return max(1 if missed else 0, newcomers.main(beside) if args.newcomers else 0)


async def compare(bench: Bench) -> list[str]:
    """Play the stream with each mode. Returns the missed targets."""
    runs = {}
    async with bench.admin:
        await bench.priority_classes(HIGHER)
        for mode in newcomers.MODES:
            site = await bench.site(mode, devices=DEVICES[:2], slots=SLOTS)
            flags = ("--lock-preemption", mode, "--close-after", str(CLOSE_AFTER))
            with running(bench.cluster, bench.args, more=flags) as operator:
                await until("the operator to allocate", operator.allocating, operator)
                runs[mode] = figures = await Stream(bench, site).play()
                figures["evicted"] = operator.metric("evictions_total", 'outcome="evicted"')
                await bench.clear(site)
            site.close()
            figures["jobs/off"] = figures["jobs"] / runs["off"]["jobs"]
            show(mode, figures)
    del runs["off"]
    limits = {"handover": HANDOVER, "starved": 0, **{f"wait {kind}": s for kind, s in BOUNDS.items()}}
    return [
        f"{mode}: {name} {value:.3g}"
        for mode, figures in runs.items()
        for name, value in figures.items()
        if value > limits.get(name, inf) or (name == "jobs/off" and value < THROUGHPUT)
    ]


@dataclass(slots=True)
class Job:
    """A pod, and when the watch showed each step. ``kind`` is a key of `RARE`, or empty in the stream."""

    kind: str
    created: float
    bound: float = inf
    ended: float = inf
    finished: bool = False
    device: tuple[str, str] | None = None
    over: asyncio.Event = field(default_factory=asyncio.Event)


class Stream:
    def __init__(self, bench: Bench, site: Site) -> None:
        self._bench, self._site, self._kubelets = bench, site, Kubelets(bench.admin)
        self._jobs: dict[str, Job] = {}
        self._numbers, self._chance = itertools.count(), Random(5981)

    async def play(self) -> dict[str, float]:
        """Fill the devices, then measure for the periods."""
        admin, args = self._bench.admin, self._bench.args
        await self._template("common")
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(follow(admin, self._site.path("pod"), self._see_pods)),
                group.create_task(follow(admin, self._site.path("claim"), self._see_claims)),
            ]
            users = args.nodes * 2 * SLOTS + BACKLOG
            for _ in range(users):
                tasks.append(group.create_task(self._submit_jobs()))
                await asyncio.sleep(SHORTEST / users)
            await asyncio.sleep(SHORTEST)
            began = time.monotonic()
            for period, (kind, offset) in itertools.product(range(args.periods), RARE.items()):
                await asyncio.sleep(began + period * PERIOD + offset - time.monotonic())
                await self._submit(await self._template(f"{kind}-{period}"), kind)
            end = began + args.periods * PERIOD
            await asyncio.sleep(end - time.monotonic())
            for task in tasks:
                task.cancel()
        return self._figures(began, end)

    async def _template(self, value: str) -> str:
        path = f"/apis/resource.k8s.io/v1/namespaces/{self._site.namespace}/resourceclaimtemplates"
        body = {"metadata": {"name": value}, "spec": {"spec": self._site.claim_spec(value)}}
        await self._bench.admin.request("POST", path, body=body)
        return value

    async def _submit_jobs(self) -> None:
        """One user of the stream, who submits the next job when the last has finished or was evicted."""
        while True:
            await (await self._submit("common")).over.wait()

    async def _submit(self, value: str, kind: str = "") -> Job:
        pod = self._bench.pod(next(self._numbers))
        pod["metadata"]["annotations"] = {SECONDS: str(self._chance.uniform(SHORTEST, LONGEST))}
        pod["spec"] |= {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": value}],
            "priorityClassName": f"p{HIGHER}" if kind == "higher" else "",
        }
        job = self._jobs[pod["metadata"]["name"]] = Job(kind, time.monotonic())
        await self._bench.admin.request("POST", self._site.path("pod"), body=pod)
        return job

    def _see_pods(self, changes: Sequence[Change]) -> None:
        now = time.monotonic()
        for pod, there in changes:
            self._kubelets.see(pod, there)
            job = self._jobs[pod["metadata"]["name"]]
            if pod["spec"].get("nodeName"):
                job.bound = min(job.bound, now)
            job.finished |= pod["status"]["phase"] == "Succeeded"
            if job.finished or not there:
                job.ended = min(job.ended, now)
                job.over.set()

    def _see_claims(self, changes: Sequence[Change]) -> None:
        for claim, _ in changes:
            if allocation := (claim.get("status") or {}).get("allocation"):
                (owner,), (result,) = claim["metadata"]["ownerReferences"], allocation["devices"]["results"]
                self._jobs[owner["name"]].device = result["pool"], result["device"]

    def _figures(self, began: float, end: float) -> dict[str, float]:
        """The longest waits, and the jobs that finished. A starved job counts with its wait until the end."""
        rare = [job for job in self._jobs.values() if job.kind]
        figures = {
            f"wait {kind}": max(min(job.bound, end) - job.created for job in rare if job.kind == kind)
            for kind in RARE
        }
        figures["starved"] = sum(job.bound > end for job in rare)
        if served := [job for job in rare if job.bound <= end]:
            figures["handover"] = max(map(self._handover, served))
        figures["jobs"] = sum(job.finished and began < job.ended <= end for job in self._jobs.values())
        return figures

    def _handover(self, waiter: Job) -> float:
        """Seconds from the end of the last holder to the waiter's binding."""
        holders = (job for job in self._jobs.values() if job.device == waiter.device)
        return waiter.bound - max(
            [waiter.created, *(job.ended for job in holders if job.bound < waiter.bound)]
        )
