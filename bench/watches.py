"""Watches: the operator's reflector beside a kopf handler for all events, on the same ResourceClaims.

Each side runs in a process of its own, and only counts the claims. The figure is its CPU time from the start
of the watch until it knows all claims. Then the benchmark deletes some claims, and a proxy ends each watch
with the error 410, as the API server does when it no longer has the watch's resourceVersion.

Target: the reflector reports all deletions. Exit code 1 when it is missed.
"""

import argparse
import asyncio
import logging
import multiprocessing
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any

import kopf
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import install

from bench._population import population
from bench._runs import show
from bench.memory import store
from e2e import local
from e2e.cluster import Cluster
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS, Kind
from sharing_affinity.kube.reflector import Change, Reflector, Removal, Upsert
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.runtime.app.kopf_app import Sessions, configure

DELETED = 5
PATIENCE = 600
#: How long a side may take to report the deletions after it has listed the claims again.
GRACE = 5

type Report = Callable[[str, bool], None]
"""Gets the uid of a claim, and whether the claim exists."""


async def with_reflector(login: Login, report: Report, stop: asyncio.Event) -> None:
    async def deliver(_: Kind, changes: list[Change]) -> None:
        for change in changes:
            if isinstance(change, Upsert):
                report(change.raw["metadata"]["uid"], True)
            elif isinstance(change, Removal):
                report(change.uid, False)

    async with Client(login) as client:
        task = asyncio.create_task(Reflector(client, CLAIMS, deliver, random=Random()).run())
        await stop.wait()
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def with_kopf(login: Login, report: Report, stop: asyncio.Event) -> None:
    registry, settings, sessions = kopf.OperatorRegistry(), kopf.OperatorSettings(), Sessions(login)
    configure(settings)
    logging.getLogger("kopf").setLevel(logging.ERROR)

    @kopf.on.login(registry=registry)
    async def log_in(**_: Any) -> kopf.AiohttpSession:
        return await sessions.open()

    @kopf.on.event("resource.k8s.io", "v1", CLAIMS.plural, registry=registry)
    async def changed(uid: str, event: kopf.RawEvent, **_: Any) -> None:
        report(uid, event["type"] != "DELETED")

    await kopf.operator(
        registry=registry, settings=settings, clusterwide=True, standalone=True, stop_flag=stop
    )


SIDES = {"reflector": with_reflector, "kopf": with_kopf}


def watch(side: str, kubeconfig: Path, claims: int, signals: Path | None) -> dict[str, float]:
    """Watch until all claims are known. With ``signals``, go on until that folder has the file `stop`."""

    async def run() -> dict[str, float]:
        known: set[str] = set()
        complete, stop = asyncio.Event(), asyncio.Event()

        def report(uid: str, exists: bool) -> None:
            (known.add if exists else known.discard)(uid)
            if len(known) == claims:
                complete.set()

        began = time.process_time()
        task = asyncio.create_task(SIDES[side](Login(str(kubeconfig)), report, stop))
        async with asyncio.timeout(PATIENCE):
            await complete.wait()
            seconds = time.process_time() - began
            if signals:
                (signals / "complete").touch()
                while not (signals / "stop").exists():  # noqa: ASYNC110 - another process writes it
                    await asyncio.sleep(0.1)
            stop.set()
            await task
        return {"CPU s": seconds, "deletions": claims - len(known)}

    return asyncio.run(run())


def lose_deletions(cluster: Cluster, kubeconfig: Path, side: str, claims: int, pool: Any) -> float:
    """Delete claims while the watch delivers nothing, and count the deletions that the side reports."""
    with FaultProxy(cluster.kubeconfig) as proxy, tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        silenced = proxy.add(Rule(path=CLAIMS.plural, watch=True, silent=0, times=1))
        result = pool.submit(watch, side, proxy.kubeconfig(kubeconfig, folder / "config"), claims, folder)
        wait(lambda: silenced.hits > 0 and (folder / "complete").exists())
        for claim in cluster.request("GET", f"{CLAIMS.path}?limit={DELETED}")["items"]:
            meta = claim["metadata"]
            path = f"/apis/resource.k8s.io/v1/namespaces/{meta['namespace']}/resourceclaims/{meta['name']}"
            free = {"metadata": {"finalizers": None}}
            cluster.request("PATCH", path, free, content_type="application/merge-patch+json")
            cluster.request("DELETE", path)
        proxy.add(Rule(path=CLAIMS.plural, watch=True, error=410, times=1))
        # The watch after that one begins when the second list has ended.
        following = proxy.add(Rule(path=CLAIMS.plural, watch=True))
        proxy.drop_all()
        wait(lambda: following.hits > 0)
        time.sleep(GRACE + claims / 500)
        (folder / "stop").touch()
        return result.result()["deletions"]


def wait(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the watch makes no progress")
        time.sleep(0.1)


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when the target is missed."""
    parser = argparse.ArgumentParser(prog="python -m bench watches", description=__doc__)
    parser.add_argument("--claims", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3, help="rounds to take the median of (default: 3)")
    args = parser.parse_args(argv)
    if args.claims <= 2 * DELETED or args.rounds < 1:
        parser.error(f"give more than {2 * DELETED} claims, and at least one round")
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0))
    try:
        kubeconfig = install(cluster)
        # The garbage collector would delete the claims, because their pods do not exist.
        cluster.stop("scheduler")
        cluster.stop("controller-manager")
        cluster.kill("apiserver")
        objects = population(100, args.claims, args.claims)
        store(cluster, (raw for raw in objects if raw["kind"] in ("Namespace", CLAIMS.kind)))
        cluster.start("apiserver")
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), max_tasks_per_child=1) as pool:
            seconds: dict[str, list[float]] = {side: [] for side in SIDES}
            for _ in range(args.rounds):
                for side in SIDES:
                    figures = pool.submit(watch, side, kubeconfig, args.claims, None).result()
                    seconds[side].append(figures["CPU s"])
            reported = {
                side: lose_deletions(cluster, kubeconfig, side, args.claims - earlier * DELETED, pool)
                for earlier, side in enumerate(SIDES)
            }
    finally:
        cluster.down()
    for side, times in seconds.items():
        spread = {"CPU s": statistics.median(times), "least": min(times), "most": max(times)}
        show(side, spread | {f"reported of {DELETED} deletions": reported[side]})
    return int(reported["reflector"] != DELETED)
