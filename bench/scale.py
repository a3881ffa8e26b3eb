"""The operator in a large cluster with all features on: CPU, stalls, memory, and the first pod's wait.

    python -m bench scale [--other FOLDER] [--nodes 500] [--cpu 0.2] [--rounds 1] [--python PYTHON]

The lists and events are played (`_busy_cluster`): there is no API server, no HTTP, no Lease and no running
kopf. Everything else is a whole replica. It starts, allocates a first pod with only a share of a core,
replays an adopted driver, idles, audits, and then plans for waiting pods while other pods come and go.
Last, it plans for waiting pods while no holder can move, which is the longest search.

Stalls and the steps of planners are CPU time of their thread. A busy machine lowers all shares of a core.

The targets are for 5,000 nodes, with `--other` at the last release. Exit code 1 when one is missed.
"""

import argparse
import json
import os
import select
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from bench import _busy_cluster
from bench._runs import checkout, cpu_seconds

ROOT = Path(__file__).parents[1]
PATIENCE = 120.0
"""Seconds after which the first pod's wait goes on with a whole core."""


class Row(NamedTuple):
    """``ratio`` and ``most`` are targets: for the ratio to the other checkout, and for the figure itself."""

    title: str
    ratio: float | None = None
    most: float | None = None


ROWS = {
    "idle": Row("idle, % of a core", ratio=1.1),
    "stall": Row("longest stall, ms", ratio=1.1),
    "start": Row("CPU of the start, s", ratio=1.1),
    "memory": Row("peak memory, MiB", ratio=1.1),
    "garbage": Row("garbage after a replay, objects", most=3000),
    "wait": Row("a new pod's wait after the start, s", most=15),
    "busy": Row("with waiting pods, % of a core"),
    "step": Row("longest step of a planner, ms", most=100),
    "planning": Row("planners, no move fits, % of a core"),
}


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m bench scale", description=__doc__)
    parser.add_argument("--other", type=checkout, metavar="FOLDER", help="compare with this checkout")
    parser.add_argument("--nodes", type=int, default=500, help="each has 30 pods, which take 0.3 MB on disk")
    parser.add_argument("--cpu", type=float, help="cores for the first pod (default: as the manual requests)")
    parser.add_argument("--rounds", type=int, default=1, help="run the checkouts in turns; print medians")
    parser.add_argument("--python", default=sys.executable, help="run both checkouts with this Python")
    args = parser.parse_args(argv)
    share = requested(args.nodes) if args.cpu is None else args.cpu
    if args.nodes < 50 or args.rounds < 1 or not share > 0:
        parser.error("give at least 50 nodes, one round, and a positive --cpu")
    print(f"{args.nodes} nodes with played events; the first pod gets {share} of a core", flush=True)
    codes = [*filter(None, [args.other]), ROOT]
    with tempfile.TemporaryDirectory() as folder:
        _busy_cluster.write(Path(folder), args.nodes)
        rounds = [[measure(code, folder, share, args.python) for code in codes] for _ in range(args.rounds)]
    by_code = reversed(list(zip(*rounds, strict=True)))
    return report(*({key: statistics.median(run[key] for run in runs) for key in ROWS} for runs in by_code))


def requested(nodes: int) -> float:
    """The CPU request that docs/reference/installation.md gives for so many nodes."""
    return 0.2 if nodes <= 1000 else 0.5


def measure(code: Path, folder: str, share: float, python: str) -> dict[str, float]:
    """Play the cluster to the code of one checkout."""
    figures: dict[str, float] = {}
    with subprocess.Popen(
        [python, "-P", "-B", str(ROOT / "bench/_scale_player.py"), folder],
        env={**os.environ, "PYTHONPATH": str(code / "operator"), "PYTHONHASHSEED": "0"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        bufsize=0,
    ) as player:
        assert player.stdin is not None
        assert player.stdout is not None
        try:
            for told in map(json.loads, player.stdout):
                figures |= told
                print(
                    f"{code}: " + ", ".join(f"{key} {value:.1f}" for key, value in told.items()), flush=True
                )
                player.stdin.write(b"\n")
                if "start" in told:
                    throttle(player, share)
        finally:
            player.kill()
    if figures.keys() != ROWS.keys():
        raise SystemExit(f"the operator of {code} has ended early, see above")
    return figures


def throttle(player: subprocess.Popen[bytes], share: float) -> None:
    """Stop the player whenever it has used more than its share, until it prints its next figure."""
    began, before = time.monotonic(), cpu_seconds(player.pid)
    while not select.select([player.stdout], [], [], 0.02)[0] and time.monotonic() < began + PATIENCE:
        if (ahead := (cpu_seconds(player.pid) - before) / share - (time.monotonic() - began)) > 0:
            player.send_signal(signal.SIGSTOP)
            time.sleep(ahead)
            player.send_signal(signal.SIGCONT)


def report(ours: Mapping[str, float], theirs: Mapping[str, float] | None = None) -> int:
    missed = False
    for key, row in ROWS.items():
        line, judged, target = f"{row.title:36}{ours[key]:9.1f}", ours[key], row.most
        if theirs is not None:
            ratio = ours[key] / theirs[key] if theirs[key] else float("nan")
            line += f", other {theirs[key]:9.1f}, ratio {ratio:5.2f}"
            if row.ratio is not None:
                judged, target = ratio, row.ratio
        if target is not None:
            missed |= not judged <= target
            line += f"  {'met' if judged <= target else 'MISSED'} (target {target:g})"
        print(line)
    return int(missed)
