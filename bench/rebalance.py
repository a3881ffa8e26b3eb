"""How the CPU time of `rebalance --dry-run` grows with the GPUs of a cluster.

    python -m bench rebalance [--gpus 100 1000] [--rounds 3]

It reads a dump, which counts too. The start of Python does not. The driver has a preferred tier and `Spread`.
Deployments of four replicas fill 70 % of the shares in a random order, one GPU after the other.

Target: ten times the GPUs take at most 12 times the CPU. Exit code 1 when that is missed.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import random
import tempfile
import time
from collections.abc import Sequence

from harness.builders.running import dump

from sharing_affinity import cli

GROWTH = 1.2


def measure(gpus: int, rounds: int) -> tuple[float, int]:
    """Return the least seconds of the rounds, and the number of moves."""
    pods = [f"{'Aa'[number // 4 % 2]}{number // 4}" for number in range(int(0.7 * 4 * gpus))]
    random.Random(gpus).shuffle(pods)
    seconds = []
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        objects = dump(*(pods[4 * gpu : 4 * gpu + 4] for gpu in range(gpus)), policy="Spread")
        print(*map(json.dumps, objects), sep="\n", file=file, flush=True)
        for _ in range(rounds):
            began = time.process_time()
            with contextlib.redirect_stdout(io.StringIO()) as output:
                cli.main(["rebalance", "--dry-run", "-f", file.name, "-o", "json"])
            seconds.append(time.process_time() - began)
    return min(seconds), len(json.loads(output.getvalue())["moves"])


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m bench rebalance", description=__doc__)
    parser.add_argument("--gpus", type=int, nargs=2, default=(100, 1000))
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args(argv)
    figures = [measure(gpus, args.rounds) for gpus in args.gpus]
    for gpus, (seconds, moves) in zip(args.gpus, figures, strict=True):
        print(f"{gpus:6} GPUs: {seconds:6.2f} s for {moves} moves")
    ratio, most = figures[1][0] / figures[0][0], GROWTH * args.gpus[1] / args.gpus[0]
    print(f"ratio {ratio:.1f}, target at most {most:g}")
    return int(ratio > most)
