"""The part of `bench commands` that needs no control plane: five commands on dumps of three sizes."""

import argparse
import json
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.builders import objects
from harness.builders.running import LABEL

from bench._command_runs import Cost, measure
from bench._dump_server import Json, serving
from bench.rebalance import small_deployments

COMMANDS = {
    "locks": (["locks"], "mixed"),
    "capacity": (["capacity"], objects.DRIVER),
    "explain": (["explain", "pod", "waiting"], "Allocatable"),
    "preflight": (["preflight"], "rebalance would move"),
    "rebalance": (["rebalance", "--dry-run"], "moves"),
}
"""The arguments of each command, and a text of its answer."""
GPUS_PER_NODE = 8
GROWTH = 1.2
SHARE = 1.1
SMALL_ROUNDS = 3
OF_ADOPTION = ("SharingAffinityDriver", "DeviceTaintRule")


def cluster_of(nodes: int) -> list[Json]:
    """Return the objects of a cluster with mixed GPUs, and one pending pod that fits."""
    pod = objects.pod("waiting")
    pod["metadata"]["labels"][LABEL] = "online"
    return [*small_deployments(GPUS_PER_NODE * nodes), pod, objects.claim("waiting")]


@contextmanager
def source(command: str, cluster: list[Json], *, served: bool) -> Iterator[list[str]]:
    """Yield the flags with which a command reads a cluster. For `preflight`, the driver is not adopted."""
    with tempfile.TemporaryDirectory() as folder:
        file, kubeconfig, flags = Path(folder, "objects.json"), Path(folder, "kubeconfig"), []
        if command == "preflight":
            file.write_text(json.dumps(next(raw for raw in cluster if raw["kind"] == OF_ADOPTION[0])))
            cluster, flags = [raw for raw in cluster if raw["kind"] not in OF_ADOPTION], ["-f", str(file)]
        elif not served:
            file.write_text("\n".join(map(json.dumps, cluster)))
            yield ["-f", str(file)]
            return
        with serving(cluster, kubeconfig):
            yield [*flags, f"--kubeconfig={kubeconfig}", "--lease="]


def costs(command: str, nodes: int, sides: list[Path | None], rounds: int, *, served: bool) -> list[Cost]:
    """Let the checkouts take turns, and return the least cost of each."""
    words, expected = COMMANDS[command]
    with source(command, cluster_of(nodes), served=served) as flags:
        runs = [[measure([*words, *flags], expected, side) for side in sides] for _ in range(rounds)]
    return [min(of_side) for of_side in zip(*runs, strict=True)]


def compare(args: argparse.Namespace) -> list[str]:
    """Print a line for each command and size. Returns the missed targets."""
    (few, many), missed = args.nodes, []
    both = [None, args.other] if args.other else [None]
    print(f"{'command':10}{'nodes':>6}{'CPU s':>8}{'MiB':>6}{'other: CPU s':>14}{'MiB':>6}{'share':>7}")
    for command in args.only:
        found = {}
        for nodes, sides, rounds in (
            (1, both, max(args.rounds, SMALL_ROUNDS)),
            (few, [None], args.rounds),
            (many, both, args.rounds),
        ):
            own, *others = costs(command, nodes, sides, rounds, served=args.served)
            found[nodes], line = own, f"{command:10}{nodes:6}{own.seconds:8.2f}{own.mebibytes:6.0f}"
            for other in others:
                share = own.seconds / other.seconds
                line += f"{other.seconds:14.2f}{other.mebibytes:6.0f}{share:7.2f}"
                if share > SHARE:
                    missed.append(f"{command} on {nodes} node(s) against the other checkout")
            print(line, flush=True)
        if any(
            large / small > GROWTH * many / few for small, large in zip(found[few], found[many], strict=True)
        ):
            missed.append(f"growth of {command}")
    return missed
