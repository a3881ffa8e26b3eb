"""How the CPU time of `rebalance --dry-run` grows with the GPUs of a cluster.

    python -m bench rebalance [--gpus 100 1000] [--nodes 100 400] [--rounds 3]

It reads a dump, which counts too. The start of Python does not. The driver has a preferred tier and `Spread`.
Deployments of four replicas fill 70 % of the shares in a random order, one GPU after the other.

A second shape has only two Deployments, on 100 and 400 nodes of two GPUs (`--nodes`).

Targets: ten times the GPUs take at most 12 times the CPU, and four times the nodes at most five times. Exit
code 1 when one is missed.
"""

import argparse
import contextlib
import io
import json
import random
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

from harness.builders.running import dump

from sharing_affinity import cli

GROWTH = 1.2
GROWTH_OF_TWO = 1.25


def small_deployments(gpus: int) -> list[dict[str, Any]]:
    pods = [f"{'Aa'[number // 4 % 2]}{number // 4}" for number in range(int(0.7 * 4 * gpus))]
    return _shuffled(pods, gpus, per_node=8)


def two_deployments(nodes: int) -> list[dict[str, Any]]:
    gpus = 2 * nodes
    return _shuffled(["Aa"[number % 2] for number in range(int(0.7 * 4 * gpus))], gpus, per_node=2)


def _shuffled(pods: list[str], gpus: int, per_node: int) -> list[dict[str, Any]]:
    random.Random(gpus).shuffle(pods)
    shares = (pods[4 * gpu : 4 * gpu + 4] for gpu in range(gpus))
    objects: list[dict[str, Any]] = dump(*shares, per_node=per_node, policy="Spread")
    return objects


def measure(objects: list[dict[str, Any]], rounds: int) -> tuple[float, int]:
    """Return the least seconds of the rounds, and the number of moves."""
    seconds = []
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        print(*map(json.dumps, objects), sep="\n", file=file, flush=True)
        for _ in range(rounds):
            began = time.process_time()
            with contextlib.redirect_stdout(io.StringIO()) as output:
                cli.main(["rebalance", "--dry-run", "-f", file.name, "-o", "json"])
            seconds.append(time.process_time() - began)
    return min(seconds), len(json.loads(output.getvalue())["moves"])


def grows_slowly(
    shape: Callable[[int], list[dict[str, Any]]], sizes: Sequence[int], unit: str, growth: float, rounds: int
) -> bool:
    """Print the figures of a small and a large cluster, and check their ratio."""
    figures = [measure(shape(size), rounds) for size in sizes]
    for size, (seconds, moves) in zip(sizes, figures, strict=True):
        print(f"{size:6} {unit}: {seconds:6.2f} s for {moves} moves")
    ratio, most = figures[1][0] / figures[0][0], growth * sizes[1] / sizes[0]
    print(f"ratio {ratio:.1f}, target at most {most:g}")
    return ratio <= most


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m bench rebalance", description=__doc__)
    parser.add_argument("--gpus", type=int, nargs=2, default=(100, 1000))
    parser.add_argument("--nodes", type=int, nargs=2, default=(100, 400))
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args(argv)
    small = grows_slowly(small_deployments, args.gpus, "GPUs", GROWTH, args.rounds)
    two = grows_slowly(two_deployments, args.nodes, "nodes, two Deployments", GROWTH_OF_TWO, args.rounds)
    return 0 if small and two else 1
