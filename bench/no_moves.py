"""What planning costs if no move can help: `simulate --move-pods` beside `simulate` alone.

    python -m bench no_moves [--nodes 100 1000] [--reasons full jobs] [--rounds 1]

Each node has two GPUs with `Spread` and a required tier. Each GPU has two pods, or four if it is full, of
Deployments with eight replicas. One pod waits for each node, in groups of five equal pods. None of them can
start, for one of the reasons below. Reading the dump counts too. The start of Python does not.

Target: moves take at most three times the CPU. Exit code 1 when it is missed.
"""

import argparse
import contextlib
import io
import json
import tempfile
import time
from collections.abc import Sequence
from typing import Any

from harness.builders import objects as o
from harness.builders.running import TIER, dump, pending

from sharing_affinity import cli

TARGET = 3.0
REASONS = ("full", "jobs", "unready", "host-path", "opted-out", "empty-dir", "budget", "stateful")
_REPLICAS = 8
_VOLUMES = {"host-path": {"hostPath": {"path": "/models"}}, "empty-dir": {"emptyDir": {}}}
_KINDS = {"jobs": "Job", "stateful": "StatefulSet"}

type Json = dict[str, Any]


def cluster(nodes: int, reason: str) -> list[Json]:
    """Return a dump in which the two GPUs of a node have different tiers."""
    pods = 4 if reason == "full" else 2
    gpus = [[f"{tier}{node * pods // _REPLICAS}"] * pods for node in range(nodes) for tier in "Aa"]
    workloads = {gpu[0] for gpu in gpus}
    spec = {"volumes": [{"name": "data", **_VOLUMES[reason]}]} if reason in _VOLUMES else None
    objects: list[Json] = dump(
        *gpus,
        per_node=2,
        policy="Spread",
        keys=[TIER],
        kinds=dict.fromkeys(workloads, _KINDS.get(reason)),
        pods=dict.fromkeys(workloads, spec),
    )
    running = [raw for raw in objects if raw["kind"] == "Pod"]
    for pod in running:
        if reason == "unready":
            pod["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
        if reason == "opted-out":
            pod["metadata"]["annotations"] = {"sharingaffinity.dev/do-not-move": "true"}
    if reason == "budget":
        budget = {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": o.meta("all", "default"),
        }
        objects.append(budget | {"spec": {"selector": {}, "maxUnavailable": 0}})
    return [*objects, *(*pending(f"late-{number}", f"late-{number // 5}") for number in range(nodes))]


def measure(path: str, rounds: int, *flags: str) -> float:
    """Return the least seconds of the rounds."""
    seconds = []
    for _ in range(rounds):
        began = time.process_time()
        with contextlib.redirect_stdout(io.StringIO()) as output:
            cli.main(["simulate", "-f", path, "-o", "json", *flags])
        seconds.append(time.process_time() - began)
    if json.loads(output.getvalue()).get("moves"):
        raise RuntimeError("pods have moved, so the cluster is not of the intended shape")
    return min(seconds)


def is_cheap(nodes: int, reason: str, rounds: int) -> bool:
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        print(*map(json.dumps, cluster(nodes, reason)), sep="\n", file=file, flush=True)
        without, moving = measure(file.name, rounds), measure(file.name, rounds, "--move-pods")
    print(f"{nodes:5} nodes, {reason:9} {moving:6.2f} s, alone {without:6.2f} s: {moving / without:.1f}")
    return moving <= TARGET * without


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m bench no_moves", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=(100, 1000))
    parser.add_argument("--reasons", choices=REASONS, nargs="+", default=REASONS)
    parser.add_argument("--rounds", type=int, default=1)
    args = parser.parse_args(argv)
    with contextlib.redirect_stdout(io.StringIO()):
        is_cheap(2, args.reasons[0], 1)  # the first run of a process also imports the modules
    results = [is_cheap(nodes, reason, args.rounds) for nodes in args.nodes for reason in args.reasons]
    return 0 if all(results) else 1
