"""How the engine scales: time of a decision, of a rebuild, and memory, by number of nodes.

    python -m bench engine [--nodes 100,1000,5000] [--claims 10000] [--decisions 2000] [--go] [-o json]

N nodes with 8 shareable NICs of 16 slots each; 10,000 allocated claims (as many as fit at 100 nodes) with 8
values of one key on 70 % of the devices; then pods with one claim, one request, values in turn, each decided,
assumed and seen allocated. ``--go`` times the structured allocator of kube-scheduler in the same run and in
the same worlds: all ResourceSlices and allocated claims given, one node a call.
"""

from __future__ import annotations

import argparse
import gc
import json
import os
import random
import resource
import statistics
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any

from harness import objects, oracle

from e2e import recipe
from sharing_affinity.api import record as records
from sharing_affinity.engine import Applied, Engine, Options, Placed

JSON = dict[str, Any]
VALUES = [f"subnet-{i}" for i in range(8)]
SLOTS = 16
DEVICES = 8
TARGETS = {
    "decision p50 over the Go call in the same world, at 1,000 nodes": 10.0,
    "decision p50 at 1,000 nodes, ms": 0.5,
    "decision p99 at 1,000 nodes, ms": 3.0,
    "p50 at 5,000 over 100 nodes": 2.0,
    "rebuild of 10,000 claims, s": 1.5,
    "memory at 1,000 nodes, MiB": 120.0,
    "memory at 5,000 nodes, MiB": 250.0,
}


def cluster(nodes: int) -> Iterator[JSON]:
    yield objects.device_class()
    for index in range(nodes):
        name = f"node-{index:05}"
        yield objects.node(name, allocatable={"cpu": "64", "memory": "256Gi", "pods": "250"})
        yield objects.metadata_slice(pool=name)
        yield device_slice(name)


def device_slice(node: str, fence: bool = True) -> JSON:
    devices = [
        objects.device(
            f"eth{d}", str(SLOTS), fence=fence, attributes={"model": {"string": "x710"}, "index": {"int": d}}
        )
        for d in range(DEVICES)
    ]
    return objects.device_slice(devices, pool=node)


def claim(name: str, value: str) -> JSON:
    """As the API server stores it, with its defaults."""
    request = objects.request(allocationMode="ExactCount", count=1)
    return objects.claim(name, value, requests=[request])


def held(nodes: int, claims: int) -> Iterator[JSON]:
    """Allocated claims on 70 % of the devices, one value a device, spread evenly."""
    rng = random.Random(5981)
    devices = [(f"node-{n:05}", f"eth{d}") for n in range(nodes) for d in range(DEVICES)]
    rng.shuffle(devices)
    locked = devices[: len(devices) * 7 // 10]
    # Some room stays on every device, or nothing could be packed.
    for index in range(min(claims, len(locked) * (SLOTS - 4))):
        at = index % len(locked)
        node, device = locked[at]
        raw = claim(f"held-{index}", VALUES[at % len(VALUES)])
        yield objects.allocated(raw, device, pool=node, share=str(uuid.UUID(int=index)))


def memory_mib() -> float:
    with open("/proc/self/statm") as statm:  # noqa: PTH123 - a kernel file
        return int(statm.read().split()[1]) * resource.getpagesize() / 2**20


def extract(engine: Engine) -> None:
    while engine.extract(1000):
        pass


def measure(nodes: int, claims: int, decisions: int, with_go: bool) -> dict[str, float]:
    """One row."""
    gc.collect()
    before = memory_mib()
    engine = Engine(Options(fence_settle=0.0))
    started = time.perf_counter()
    for raw in cluster(nodes):
        engine.observe(Applied(raw))
    loaded = time.perf_counter()
    holders = 0
    for raw in held(nodes, claims):
        engine.observe(Applied(raw))
        holders += 1
    extract(engine)
    held_at = time.perf_counter()
    engine.rebuild()
    extract(engine)
    rebuilt = time.perf_counter()
    gc.collect()
    used = memory_mib() - before
    with upstream(nodes, claims) if with_go else nullcontext() as beside:
        times, calls = decide(engine, decisions, beside)
        again = decide_again(engine)
    row = {
        "nodes": nodes,
        "claims": holders,
        "slices s": loaded - started,
        "claims s": held_at - loaded,
        "rebuild s": rebuilt - held_at,
        "p50 ms": statistics.median(times) * 1e3,
        "p99 ms": statistics.quantiles(times, n=100)[98] * 1e3,
        "max ms": max(times) * 1e3,
        "again ms": again * 1e3,
        "MiB": used,
    }
    if beside is not None:
        row |= {"go ms": statistics.median(calls), "again go": beside.again, "go new ms": beside.anew}
        row |= {"p50/go": row["p50 ms"] / row["go ms"], "again/go": row["again ms"] / row["again go"]}
    return row


def decide(engine: Engine, decisions: int, beside: Upstream | None) -> tuple[list[float], list[float]]:
    """Seconds of each decision. Each decision is assumed and observed before the next.

    With ``beside`` also the milliseconds of its allocator for the chosen node, in turns, so that both are
    measured at the same speed of the machine.
    """
    times, calls = [], []
    for index in range(decisions):
        name = f"new-{index}"
        raw = ask(engine, name, VALUES[index % len(VALUES)])
        while True:
            started = time.perf_counter()
            decision = engine.decide(("default", name), 1.0, new_uuid)
            times.append(time.perf_counter() - started)
            if isinstance(decision, Placed):
                break
            assert engine.extract(0), decision
            extract(engine)
        if beside is not None:
            calls.append(beside.call(decision.node))
        engine.assume(decision)
        write = decision.writes[0]
        note = {"sharingaffinity.dev/allocation": records.encode(write.record)}
        version = str(int(raw["metadata"]["resourceVersion"]) + 1)
        raw["metadata"].update(resourceVersion=version, annotations=note)
        raw["status"] = {"allocation": write.allocation}
        engine.observe(Applied(raw))
    return times, calls


def ask(engine: Engine, name: str, value: str) -> JSON:
    """A new claim, returned, and the pod that wants it; all is extracted and looked up."""
    raw = claim(name, value)
    engine.observe(Applied(raw))
    engine.observe(Applied(objects.pod(name)))
    extract(engine)
    return raw


def decide_again(engine: Engine, repeat: int = 1000) -> float:
    """Mean seconds of one and the same decision, made again and again: it changes nothing."""
    ask(engine, "again", VALUES[0])
    started = time.perf_counter()
    for _ in range(repeat):
        assert isinstance(engine.decide(("default", "again"), 1.0, new_uuid), Placed)
    return (time.perf_counter() - started) / repeat


def new_uuid() -> str:
    return str(uuid.uuid4())


@dataclass(frozen=True, slots=True)
class Upstream:
    """The structured allocator of kube-scheduler for one new claim on one node.

    ``again`` is the mean of 1,000 equal calls. ``anew`` includes gathering the allocated state from the
    claims and creating the allocator (kube-scheduler creates one for each pod, but keeps the state). Both are
    medians over ten nodes, in ms.
    """

    ask: Callable[[JSON], JSON]
    again: float
    anew: float

    def call(self, node: str) -> float:
        """Milliseconds of one call."""
        (answer,) = self.ask({"again": True, "nodes": [{"metadata": {"name": node}}]})["nodes"]
        assert answer["results"], answer
        return float(answer["nanos"]) / 1e6


@contextmanager
def upstream(nodes: int, claims: int) -> Iterator[Upstream]:
    """Upstream's allocator in an oracle for the time of a block."""
    with oracle.Oracle("allocate", answer_timeout_s=300) as running:
        answer = running.ask(
            {
                "slices": [device_slice(f"node-{i:05}", fence=False) for i in range(nodes)],
                "classes": [next(cluster(0))],
                "claims": [claim("new", VALUES[0])],
                "allocated": list(held(nodes, claims)),
                "nodes": [
                    {"metadata": {"name": f"node-{i:05}"}} for i in range(0, nodes, max(1, nodes // 10))
                ],
                "features": [],
                "bench": 1000,
            }
        )
        for node in answer["nodes"]:
            assert node["results"], node
        again = statistics.median(node["nanos"] for node in answer["nodes"]) / 1e6
        anew = statistics.median(node["wholeNanos"] for node in answer["nodes"]) / 1e6
        yield Upstream(running.ask, again, anew)


def main(argv: Sequence[str]) -> int:
    """Print the table; with ``--go`` also how the median compares."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0] if __doc__ else "")
    parser.add_argument("--nodes", default="100,1000,5000")
    parser.add_argument("--claims", type=int, default=10_000)
    parser.add_argument("--decisions", type=int, default=2_000)
    parser.add_argument("--go", action="store_true", help="time upstream's allocator too (needs Go)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    args = parser.parse_args(argv)
    rows = [measure(int(n), args.claims, args.decisions, args.go) for n in args.nodes.split(",")]
    content: JSON = {"rows": rows, "targets": TARGETS}
    if args.output == "json":
        print(json.dumps(content, indent=2))
        return 0
    print("  ".join(f"{name:>10}" for name in rows[0]))
    for row in rows:
        print(
            "  ".join(
                f"{value:>10.3f}" if isinstance(value, float) else f"{value:>10}" for value in row.values()
            )
        )
    return 0


if __name__ == "__main__":
    os.environ[recipe.OPTIMISED] = "1"
    sys.exit(main(sys.argv[1:]))
