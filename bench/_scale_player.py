"""Runs a replica for `bench scale` on played lists and events, with the checkout in PYTHONPATH.

This program runs alone, and uses only names that the checkout of `--other` has too.
"""

import asyncio
import gc
import itertools
import json
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Generator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import structlog
import uvloop

import sharing_affinity.runtime.app.kopf_app  # noqa: F401 - for its memory
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.reports.lock_table import driver_statuses
from sharing_affinity.engine.types import LockPreemption, Options
from sharing_affinity.kube import client, kinds
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.runtime import audit, controller, replica, settings
from sharing_affinity.runtime.reporting.others_affected import OthersAffected

Json = dict[str, Any]
IDLE, BUSY, STUCK = 15, 20, 25
"""Seconds without events, with waiting pods, and with waiting pods for which no holder can move."""
LISTED = str(10**9)
"""The resourceVersion of the lists in the files."""
KINDS = {kind.plural: kind.kind for kind in (*kinds.FEEDS, kinds.TEMPLATES)} | {"replicasets": "ReplicaSet"}


class Played:
    """Answers from files. Writes are not validated, evictions are refused, and no node is added."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._versions = folder, itertools.count(2 * 10**9)
        self._watches: dict[str, asyncio.Queue[bytes]] = defaultdict(asyncio.Queue)
        self._new: dict[tuple[str, str], Json] = {}
        self._latest: dict[str, str] = {}
        self.allocated: set[str] = set()
        self.writes: Counter[str] = Counter()
        self.replayed = False
        self.deleted_kind = ""
        """No object of this kind is found by its name."""

    def events(self, name: str) -> list[str]:
        return (self._folder / name).read_text().splitlines()

    def play(self, lines: list[str]) -> None:
        for event in map(json.loads, lines):
            self._show(event["type"], event["object"])

    def _show(self, change: str, raw: Json) -> Json:
        raw["metadata"]["resourceVersion"] = self._latest[raw["kind"]] = str(next(self._versions))
        self._new[raw["kind"], raw["metadata"]["name"]] = raw
        if change == "DELETED":
            del self._new[raw["kind"], raw["metadata"]["name"]]
        self._watches[raw["kind"]].put_nowait(json.dumps({"type": change, "object": raw}).encode())
        return raw

    async def watch(self, path: str, _: Any, decoder: Any = client.decode, **__: Any) -> AsyncIterator[Any]:
        yield None
        lines = self._watches[KINDS[path.rpartition("/")[2]]]
        while True:
            try:
                async with asyncio.timeout(30):
                    line = await lines.get()
            except TimeoutError:
                line = b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"1"}}}'
            yield decoder(line)

    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        await asyncio.sleep(0.002)
        parts, namespace = path.split("/")[3 if path.startswith("/api/") else 4 :], ""
        if len(parts) > 2 and parts[0] == "namespaces":
            _, namespace, *parts = parts
        plural, name, part = (*parts, "", "", "")[:3]
        kind = KINDS.get(plural, "")
        if method != "GET":
            self.writes[plural] += 1
            self.replayed |= b"OthersAffected" in (data or b"")
            return json.dumps(self._write(kind, name, part, json.loads(data or "{}"))).encode()
        if name:
            if (file := self._folder / f"{kind}.{namespace}.{name}").exists() and kind != self.deleted_kind:
                return file.read_bytes()
            raise ApiError(404, "NotFound", path)
        page = self._folder / f"{kind}.{(options.get('params') or {}).get('continue', 0)}"
        if page.exists() and not namespace:
            text = page.read_bytes()
            return (
                text.replace(LISTED.encode(), self._latest[kind].encode(), 1)
                if kind in self._latest
                else text
            )
        return json.dumps({"metadata": {"resourceVersion": LISTED}, "items": []}).encode()

    def _write(self, kind: str, name: str, part: str, body: Json) -> Json:
        if part == "eviction":
            raise ApiError(429, "TooManyRequests", "the benchmark refuses evictions")
        if (known := self._new.get((kind, name))) is None:
            meta = {"name": name, "uid": name, "resourceVersion": "1", **body.get("metadata", {})}
            return {"apiVersion": "", "kind": kind, "status": {"allowed": True}, **body, "metadata": meta}
        if "allocation" in body.get("status", {}):
            self.allocated.add(name)
            pod = self._new["Pod", name.removesuffix("-nic")]
            pod["spec"]["nodeName"] = body["status"]["allocation"]["devices"]["results"][0]["pool"]
            pod["status"]["conditions"] = [{"type": "PodScheduled", "status": "True"}]
            asyncio.get_running_loop().call_later(0.05, self._show, "MODIFIED", pod)
        return self._show("MODIFIED", _merged(known, body))


def _merged(old: Any, new: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    found = {**old, **{key: _merged(old.get(key), value) for key, value in new.items()}}
    if old.get("conditions") and new.get("conditions"):
        by_type = {one["type"]: one for one in (*old["conditions"], *new["conditions"])}
        found["conditions"] = [one for one in by_type.values() if "$patch" not in one]
    return {key: value for key, value in found.items() if value is not None}


class Steps:
    """The CPU seconds of steps that nothing can interrupt: those of the longest, and of all together."""

    def __init__(self) -> None:
        self.longest = self.total = 0.0

    def timed(self, work: Callable[..., Any]) -> Callable[..., Any]:
        """Count each call as a step."""

        def timing(*args: Any, **options: Any) -> Any:
            began = time.thread_time()
            try:
                return work(*args, **options)
            finally:
                took = time.thread_time() - began
                self.longest, self.total = max(self.longest, took), self.total + took

        return timing

    def timed_generator(self, work: Callable[..., Generator[None, None, Any]]) -> Callable[..., Any]:
        """Count the work up to each ``yield`` as a step."""

        def timing(*args: Any) -> Generator[None, None, Any]:
            step = self.timed(work(*args).__next__)
            try:
                while True:
                    yield step()
            except StopIteration as end:
                return end.value

        return timing

    async def tick(self) -> None:
        """Take the work of the event loop between two ticks for a step."""
        while True:
            began = time.thread_time()
            await asyncio.sleep(0.05)
            self.longest = max(self.longest, time.thread_time() - began)


async def until(done: Callable[[], object]) -> None:
    while not done():  # noqa: ASYNC110 - others' state
        await asyncio.sleep(0.1)


async def tell(**figures: float) -> None:
    """Pass figures to `bench scale`, and wait until it has read them."""
    print(json.dumps(figures), flush=True)
    if not await asyncio.to_thread(sys.stdin.readline):
        os._exit(1)


async def measure(played: Played, stalls: Steps, planners: Steps) -> None:
    options = Options(lock_preemption=LockPreemption.EVICT, repack=True)
    running = replica.Replica(settings.Settings(options, leader_elect=False, http=""))
    running.failed.add_done_callback(lambda _: os._exit(1))
    await running.start()
    loop = running.controller
    # What kopf's handlers do for a driver and for a node group.
    others = OthersAffected(
        running.client,
        loop.ask_later,
        loop.now,
        lambda: True,
        blind=loop.blind,
        revisions=loop.revisions,
        spare_time=loop.spare_time,
    )
    tasks = [asyncio.create_task(others.run())]
    await until(running.has_node_groups)
    (group,) = (await running.client.request("GET", kinds.NODE_GROUPS.path))["items"]
    running.node_groups.follow(group["metadata"]["name"], group["metadata"]["uid"])
    await until(lambda: not loop.obstacles())
    await tell(start=time.process_time())

    began = time.monotonic()
    played.play(played.events("first"))
    await until(lambda: played.allocated)
    await tell(wait=time.monotonic() - began)

    await asyncio.sleep(1)
    # The audit expects the claims of the files.
    played.play([line.replace("ADDED", "DELETED") for line in played.events("first")])
    await until(lambda: played.replayed and not loop.reporting._pools)
    (status,) = await loop.ask(lambda engine: driver_statuses(engine.state, loop.now()))
    gc.collect()
    await others.show(status.name, status.uid, status.generation + 1)
    garbage = gc.collect()

    await asyncio.sleep(3)
    stalls.longest = planners.longest = 0.0
    tasks.append(asyncio.create_task(stalls.tick()))
    began, cpu = time.monotonic(), time.process_time()
    await asyncio.sleep(IDLE)
    await tell(garbage=garbage, idle=100 * (time.process_time() - cpu) / (time.monotonic() - began))

    await audit.once(running.client, running.feed(kinds.CLAIMS), loop)
    began, cpu = time.monotonic(), time.process_time()
    played.play(played.events("waiters"))
    churn, arrivals, steps = played.events("churn"), played.events("arrivals"), 2 * BUSY
    for step in range(steps):
        played.play(churn[step * len(churn) // steps : (step + 1) * len(churn) // steps])
        played.play(arrivals[2 * step : 2 * step + 2])
        await asyncio.sleep(0.5)
    await until(lambda: len(played.allocated) > steps)
    busy = 100 * (time.process_time() - cpu) / (time.monotonic() - began)
    assert len(played.allocated) == steps + 1, "the waiting pods have found devices"
    assert played.writes["pods"], "no waiting pod got an answer"
    assert played.writes["sharingaffinitynodegroups"], "the node group has no status"
    await tell(busy=busy, memory=_peak())

    planning = await plan_in_vain(played, planners)
    assert len(played.allocated) == steps + 1, "the waiting pods have found devices"
    await tell(stall=1000 * stalls.longest, step=1000 * planners.longest, planning=planning)
    os._exit(0)


async def plan_in_vain(played: Played, planners: Steps) -> float:
    """Replace the waiting pods, and let no holder move. Returns the planners' percentage of a core.

    Repacking ends its search at the first good plan. Without their ResourceClaimTemplates, the holders still
    look movable until their workloads are read, so it searches every node.
    """
    played.deleted_kind = kinds.TEMPLATES.kind
    played.play([line.replace("ADDED", "DELETED") for line in played.events("waiters")])
    await asyncio.sleep(6)  # the engine relies on what it has read for five seconds
    began, before = time.monotonic(), planners.total
    played.play(played.events("later-waiters"))
    await asyncio.sleep(STUCK)
    return 100 * (planners.total - before) / (time.monotonic() - began)


def _peak() -> float:
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    return int(status["VmHWM"].split()[0]) / 1024


def main(folder: Path) -> None:
    played, stalls, planners = Played(folder), Steps(), Steps()
    engine = vars(controller)["Engine"]
    structlog.configure(
        wrapper_class=structlog.make_filtering_bound_logger("error"),
        logger_factory=structlog.PrintLoggerFactory(sys.stderr),
    )

    async def nothing(*_: Any) -> None: ...

    async def served(*_: Any) -> Any:
        return "v1.37.0", kinds.FEEDS

    with (
        patch.multiple(client.Client, exchange=played.exchange, watch=played.watch),
        patch.object(controller.Controller, "_work", stalls.timed(controller.Controller._work)),
        patch.multiple(
            engine,
            plan=planners.timed(engine.plan),
            review_plans=planners.timed(engine.review_plans),
        ),
        patch.object(NodePlanner, "plan", planners.timed_generator(NodePlanner.plan)),
        patch.object(replica, "Login", lambda *_: None),
        patch.object(replica.preflight, "check", served),
        patch.object(replica.record_policy, "check", nothing),
    ):
        uvloop.run(measure(played, stalls, planners))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
