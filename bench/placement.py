"""How much longer pods wait with the operator than with kube-scheduler alone, by workload.

The workloads are those of tests/harness/workloads. Each is played with ordinary devices and with sharing
affinity, in turns. A figure is the median time from creating the pods until all are bound.
"""

import argparse
import io
import sys
from collections.abc import Sequence
from contextlib import redirect_stdout
from statistics import median

from harness.workloads import WORKLOADS
from harness.workloads.stage import cluster_with_operator, play

TARGET = 3.0
"""Seconds that the operator may add."""


def main(argv: Sequence[str]) -> int:
    """Print the table. Returns 1 if a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m bench placement", description=__doc__)
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=WORKLOADS, default=WORKLOADS, metavar="WORKLOAD")
    args = parser.parse_args(argv)
    missed, out = [], sys.stdout
    print(f"{'seconds':42}{'kube-scheduler':>15}{'operator':>10}{'largest gap':>13}")
    # The harness prints the operator's log at the end.
    with redirect_stdout(io.StringIO()), cluster_with_operator("--log-level", "info") as cluster:
        for name in args.only:
            pairs = [
                [play(cluster, name, shared=shared) for shared in (False, True)] for _ in range(args.pairs)
            ]
            control, operator = map(median, zip(*pairs, strict=True))
            gap = max(second - first for first, second in pairs)
            print(f"{name:42}{control:15.2f}{operator:10.2f}{gap:13.2f}", file=out, flush=True)
            if operator > control + TARGET:
                missed.append(name)
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
