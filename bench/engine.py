"""How the engine scales: time of a decision, of a rebuild, and memory, by number of nodes.

    python -m bench engine [--nodes 100,1000,5000] [--claims 10000] [--decisions 2000] [--go] [-o json]

N nodes with 8 shareable NICs of 16 slots each; 10,000 allocated claims (as many as fit at 100 nodes) with 8
values of one key on 70 % of the devices; then pods with one claim, one request, values in turn, each decided,
assumed and seen allocated. ``--go`` times the structured allocator of kube-scheduler in the same run and in
the same worlds: all ResourceSlices and allocated claims given, one node a call.

The nodes are in 3 zones, and 10 pods run on each. All pods have requests, and each placed pod is bound. After
the plain pods come replicas, 20 of each ReplicaSet. They prefer a tenth of the nodes, the nodes of another
app, and nodes without a replica. Some have default spreading, some a soft constraint for zones and hosts.
"""

import argparse
import gc
import itertools
import json
import os
import random
import resource
import statistics
import sys
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any

from harness.builders import objects
from harness.engine import memory
from harness.upstream import oracle

from e2e import recipe
from sharing_affinity.api.stored import record as records
from sharing_affinity.engine import Applied, Engine, Options, Placed

JSON = dict[str, Any]
VALUES = [f"subnet-{i}" for i in range(8)]
SLOTS = 16
DEVICES = 8
RUNNING = 10
REPLICAS = 20
ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
CONTAINERS = [{"name": "main", "resources": {"requests": {"cpu": "250m", "memory": "512Mi"}}}]
TARGETS = {
    "decision p50 over the Go call in the same world, at 1,000 nodes": 10.0,
    "decision p50 at 1,000 nodes, ms": 0.5,
    "decision p50 at 5,000 nodes, ms": 0.5,
    "replica p50 at 1,000 and 5,000 nodes, ms": 3.0,
    "decision p99 at 1,000 nodes, ms": 3.0,
    "p50 at 5,000 over 100 nodes": 2.0,
    "rebuild of 10,000 claims, s": 1.5,
    "memory at 1,000 nodes, MiB": 120.0,
    "memory at 5,000 nodes, MiB": 250.0,
}


def node_name(index: int) -> str:
    return f"node-{index:05}"


def cluster(nodes: int) -> Iterator[JSON]:
    yield objects.device_class()
    for index in range(nodes):
        name = node_name(index)
        labels = {ZONE: f"zone-{index % 3}", "disk": "hdd" if index % 10 else "ssd"}
        yield objects.node(name, labels, allocatable={"cpu": "64", "memory": "256Gi", "pods": "250"})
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


def running(nodes: int) -> Iterator[JSON]:
    """Pods without claims, in apps of `REPLICAS` pods."""
    for index in range(nodes * RUNNING):
        pod = objects.pod(
            f"running-{index}", containers=CONTAINERS, resourceClaims=[], nodeName=node_name(index % nodes)
        )
        pod["metadata"]["labels"] = {"app": f"app-{index // REPLICAS}"}
        yield pod


def plain(count: int) -> Iterator[JSON]:
    for index in range(count):
        yield claim(f"new-{index}", VALUES[index % len(VALUES)])
        yield objects.pod(f"new-{index}", containers=CONTAINERS)


def replicas(count: int, spreading: str) -> Iterator[JSON]:
    """ReplicaSets with their claims and pods. ``spreading`` is default or soft."""
    for index in range(count):
        number = index // REPLICAS
        app = f"{spreading}-{number}"
        name, selector = f"{app}-{index}", {"matchLabels": {"app": app}}
        kind, meta = {"apiVersion": "apps/v1", "kind": "ReplicaSet"}, objects.meta(app, "default")
        if index % REPLICAS == 0:
            yield {**kind, "metadata": meta, "spec": {"selector": selector}}
        pod = objects.pod(name, containers=CONTAINERS, affinity=preferences(f"app-{number}", app))
        owner = {**kind, "name": app, "uid": meta["uid"], "controller": True}
        pod["metadata"].update(labels={"app": app}, ownerReferences=[owner])
        if spreading == "soft":
            soft = {"maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": selector}
            pod["spec"]["topologySpreadConstraints"] = [{**soft, "topologyKey": key} for key in (ZONE, HOST)]
        yield claim(name, VALUES[number % len(VALUES)])
        yield pod


def preferences(near: str, apart: str) -> JSON:
    ssd = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}
    affinity = {"nodeAffinity": {PREFERRED: [{"weight": 50, "preference": ssd}]}}
    for field, app in (("podAffinity", near), ("podAntiAffinity", apart)):
        term = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": app}}}
        affinity[field] = {PREFERRED: [{"weight": 50, "podAffinityTerm": term}]}
    return affinity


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
    memory.rebuild(engine)
    extract(engine)
    rebuilt = time.perf_counter()
    gc.collect()
    used = memory_mib() - before
    for raw in running(nodes):
        engine.observe(Applied(raw))
    with upstream(nodes, claims) if with_go else nullcontext() as beside:
        times, calls = decide(engine, plain(decisions), beside)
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
    for spreading in ("default", "soft"):
        times, _ = decide(engine, replicas(max(REPLICAS, decisions // 5), spreading), None)
        row[f"{spreading} ms"] = statistics.median(times) * 1e3
        row[f"{spreading} p99"] = statistics.quantiles(times, n=100)[98] * 1e3
    if beside is not None:
        row |= {"go ms": statistics.median(calls), "again go": beside.again, "go new ms": beside.anew}
        row |= {"p50/go": row["p50 ms"] / row["go ms"], "again/go": row["again ms"] / row["again go"]}
    return row


def decide(
    engine: Engine, arriving: Iterable[JSON], beside: Upstream | None
) -> tuple[list[float], list[float]]:
    """Seconds of each decision. A pod arrives right after its claim, and is bound before the next.

    With ``beside`` also the milliseconds of its allocator for the chosen node, in turns, so that both are
    measured at the same speed of the machine.
    """
    times, calls = [], []
    for before, raw in itertools.pairwise(itertools.chain([{}], arriving)):
        engine.observe(Applied(raw))
        if raw["kind"] != "Pod":
            continue
        extract(engine)
        while True:
            started = time.perf_counter()
            decision = engine.decide(("default", raw["metadata"]["name"]), 1.0, new_uuid)
            times.append(time.perf_counter() - started)
            if isinstance(decision, Placed):
                break
            assert engine.extract(0), decision
            extract(engine)
        if beside is not None:
            calls.append(beside.call(decision.node))
        bind(engine, decision, before, raw)
    return times, calls


def bind(engine: Engine, decision: Placed, its_claim: JSON, pod: JSON) -> None:
    """Show the engine what follows a decision."""
    engine.assume(decision)
    write = decision.writes[0]
    its_claim["metadata"]["annotations"] = {"sharingaffinity.dev/allocation": records.encode(write.record)}
    its_claim["status"] = {"allocation": write.allocation, "reservedFor": [write.reserved_for]}
    pod["spec"]["nodeName"] = decision.node
    pod["status"]["conditions"] = [{"type": "PodScheduled", "status": "True"}]
    for raw in (its_claim, pod):
        raw["metadata"]["resourceVersion"] = str(int(raw["metadata"]["resourceVersion"]) + 1)
        engine.observe(Applied(raw))


def decide_again(engine: Engine, repeat: int = 1000) -> float:
    """Mean seconds of one and the same decision, made again and again: it changes nothing."""
    engine.observe(Applied(claim("again", VALUES[0])))
    engine.observe(Applied(objects.pod("again", containers=CONTAINERS)))
    extract(engine)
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
    print("  ".join(f"{name:>11}" for name in rows[0]))
    for row in rows:
        print(
            "  ".join(
                f"{value:>11.3f}" if isinstance(value, float) else f"{value:>11}" for value in row.values()
            )
        )
    return 0


if __name__ == "__main__":
    os.environ[recipe.OPTIMISED] = "1"
    sys.exit(main(sys.argv[1:]))
