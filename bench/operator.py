"""The operator beside the stock scheduler: pods per second, latency, CPU, memory, and a restart with 10,000
claims.

One control plane with hand-made nodes. 1000 pods of real size with one shared-device claim each go onto 20
nodes x 8 devices: through kube-scheduler alone (plain devices), then through the operator (fenced devices,
extraction, locks, Events), three times in turn, so that a busy machine slows both. Scheduler, operator and
controller manager have their default request limits; ``--raised-limits`` shows what the CPU allows. Then
10,000 allocated claims are written and a fresh operator is started: time until it is ready, beside a bare
paged list with decoding of the same claims, its memory, and what it costs when nothing happens.

The cluster is a usual one: it has a PriorityClass, Deployments make the pods, and templates their claims.
The pod webhook is on. With ``--other``, the operators of other checkouts take their turns too: without that
webhook, with their own rights and policies, and with this checkout's libraries.
``--admission`` adds the API server's time in admission policies, for pods that come one by one after a run.

With ``--filled``, the cluster has a shape of Kubernetes' own test for shared devices instead, and each run a
new control plane; see `_large_cluster`.

Targets without it: with raised limits and pods of real size, at most 0.85 of stock kube-scheduler's CPU for
each pod; the policies add at most 3 % to the API server's CPU with the other checkout; ready after at most 4
times the bare list and under 250 MiB. Exit code 1 when one is missed.
"""

import argparse
import asyncio
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import product
from pathlib import Path
from statistics import median

from harness.control_plane.operator import install

from bench import _figure as figure
from bench._large_cluster import (
    FAILOVER,
    FILLED,
    PODS,
    POLICIES,
    SIDES,
    STOCK,
    WEBHOOK,
    LargeCluster,
    running_pods,
)
from bench._runs import PARAMETER_WRITTEN, REPLICAS, TOGETHER, WHOLE, Bench, checkout, running, show, until
from e2e import local, versions
from e2e.cluster import Cluster
from e2e.controlplane import FEW_CONTROLLERS
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

LIMITED = ("controller-manager", "scheduler", "operator")
OPERATOR_CPU = 0.85
ADDED_POLICIES = 3
LARGE_TARGETS = {(500, False): (1.0, 1.0), (1000, False): (1.2, 0.8), (1000, True): (1.5, 0.6)}
"""By nodes and webhook, half full: the least pods per second and the most CPU of scheduling, by stock's."""
OF_LIMIT = 0.85
"""With the webhook, this share of the limit is enough pods per second."""
PRIORITY = 1000
"""Of the PriorityClass. The pods do not name it, so their allocations must be able to give way."""


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench operator", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--nodes", type=int, nargs="+", default=[20], dest="sizes")
    parser.add_argument("--filled", nargs="+", choices=FILLED, help="compare in clusters with running pods")
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=SIDES[:-2], help="for --filled")
    parser.add_argument("--figure", type=Path, help="for --filled: draw pods per second into this SVG file")
    parser.add_argument("--kubernetes", choices=versions.KUBERNETES, default=versions.DEFAULT_MINOR)
    parser.add_argument("--pairs", type=int, default=3, help="runs of each kind; 0 leaves them out")
    parser.add_argument("--claims", type=int, default=10_000, help="claims of the restart; 0 leaves it out")
    parser.add_argument(
        "--running-pods",
        type=int,
        default=0,
        help="pods that run at the restart; the first ones hold the claims",
    )
    parser.add_argument(
        "--raised-limits",
        nargs="*",
        choices=LIMITED,
        help="1000 requests/s for these programs, or for all three",
    )
    parser.add_argument(
        "--deployments",
        action=argparse.BooleanOptionalAction,
        default=True,
        help=f"Deployments of {REPLICAS} with templates (default), or bare pods with named claims",
    )
    parser.add_argument("--no-webhook", action="store_true", help="leave the pod webhook off")
    parser.add_argument("--no-priority-class", action="store_true", help="a cluster without a PriorityClass")
    parser.add_argument(
        "--other",
        type=checkout,
        nargs="+",
        default=[],
        metavar="CHECKOUT",
        help="run their operators in turns as well",
    )
    parser.add_argument("--admission", action="store_true", help="measure the time in admission policies")
    parser.add_argument("--tiny-pods", action="store_true", help="pods with only an image and a claim")
    parser.add_argument("--python", default=sys.executable, help="run the operator with this Python")
    args = parser.parse_args(argv)
    if args.filled and (args.other or args.admission or args.no_webhook or not args.pairs):
        parser.error(
            "--filled compares --sides in at least one pair, without --other, --admission or --no-webhook"
        )
    if args.figure and len(args.filled or ()) != 1:
        parser.error("--figure needs one value of --filled")
    for nodes, filled in product(args.sizes, args.filled or ()):
        if not 0 <= running_pods(nodes, filled, args.pods) <= PODS * nodes - 2 * args.pods:
            parser.error(f"{nodes} nodes, {filled}: room for twice {args.pods} pods is needed; lower --pods")
    args.raised_limits = set(LIMITED if args.raised_limits == [] else args.raised_limits or ())
    missed: list[str] = []
    rates: dict[str, dict[int, float]] = {}
    for nodes, filled in product(args.sizes, args.filled or [""]):
        args.nodes = nodes
        with control_plane(args) as cluster:
            missed += asyncio.run(
                compare_large(cluster, args, filled, rates) if filled else run(cluster, args)
            )
    if args.figure:
        title = f"Pods per second on Kubernetes {args.kubernetes}; higher is better"
        args.figure.write_text(figure.rates(title, rates))
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


@contextmanager
def control_plane(args: argparse.Namespace) -> Iterator[Cluster]:
    """Run one with the hand-made nodes."""
    replicating = ("deployment-controller", "replicaset-controller") if args.deployments else ()
    cluster = local.up(
        local.Options(
            name=f"bench-{os.getpid()}",
            kubernetes=args.kubernetes,
            nodes=0,
            scheduler_qps=1000 if "scheduler" in args.raised_limits else 50,
            default_controller_qps="controller-manager" not in args.raised_limits,
            controllers=(*FEW_CONTROLLERS, *replicating),
        )
    )
    try:
        for number in range(args.nodes):
            zone = {"topology.kubernetes.io/zone": f"zone-{number % 3}"}
            cluster.add_node(f"node-{number:02}", labels=zone, allocatable={"cpu": "640", "pods": "1000"})
        yield cluster
    finally:
        cluster.down()


async def run(cluster: Cluster, args: argparse.Namespace) -> list[str]:
    """Compare on one control plane, and restart. Returns the missed targets."""
    install(cluster)
    missed: list[str] = []
    async with Client(Login(str(cluster.kubeconfig))) as admin:
        bench = Bench(cluster, admin, args)
        if args.pairs:
            missed += await compare(bench, args)
        if args.claims:
            figures = await bench.restart(args.claims)
            show("restart", figures)
            if figures["ready/list"] > 4:
                missed.append("restart time")
            if figures["MiB"] > 250:
                missed.append("memory")
    return missed


async def compare_large(
    cluster: Cluster, args: argparse.Namespace, filled: str, rates: dict[str, dict[int, float]]
) -> list[str]:
    """Let the sides take turns, and add their pods per second to ``rates``. Returns the missed targets."""
    print(f"{args.nodes} nodes, {filled}:", flush=True)
    runs: dict[str, list[dict[str, float]]] = {side: [] for side in (STOCK, *args.sides)}
    sides, requests = list(runs), {}
    async with Client(Login(str(cluster.kubeconfig))) as admin:
        large = LargeCluster(cluster, admin, args)
        if not args.no_priority_class:
            await large.priority_classes(PRIORITY)
        await large.fill(running_pods(args.nodes, filled, args.pods))
        for pair in range(args.pairs):
            for side in reversed(sides) if pair % 2 else sides:
                runs[side].append(await large.run(side))
                requests[side] = large.last_requests
                show(side, runs[side][-1])
    print(f"medians of {args.pairs}, {args.nodes} nodes, {filled}:")
    missed = []
    for side, rows in runs.items():
        medians = {name: median(row[name] for row in rows) for name in rows[0]}
        show(side, medians)
        show("", {what: count for what, count in requests[side].items() if count >= 0.05})
        if side != POLICIES:
            name = "kube-scheduler alone" if side == STOCK else side
            rates.setdefault(name, {})[args.nodes] = medians["rate"]
        if side == STOCK:
            rates.setdefault("limit", {})[args.nodes] = medians["limit"]
        else:
            missed += (
                f"{args.nodes} nodes, {side}: {what}" for what in judge(args.nodes, filled, side, runs)
            )
    return missed


def judge(nodes: int, filled: str, side: str, runs: Mapping[str, list[dict[str, float]]]) -> Iterator[str]:
    """Print the ratios of a side to kube-scheduler alone. Yields the missed targets."""

    def ratio(ours: str, theirs: str = "") -> float:
        pairs = sorted(a[ours] / b[theirs or ours] for a, b in zip(runs[side], runs[STOCK], strict=True))
        each = " ".join(f"{one:.2f}" for one in pairs)
        print(f"{'':9} {ours} / stock's {theirs or ours}: median {median(pairs):.2f}, pairs {each}")
        return median(pairs)

    rate, of_limit, cpu, _ = ratio("rate"), ratio("rate", "limit"), ratio(TOGETHER), ratio(WHOLE)
    webhook = side.endswith(WEBHOOK)
    has_target = filled == "half" and side not in (POLICIES, FAILOVER)
    if has_target and (target := LARGE_TARGETS.get((nodes, webhook))):
        if rate < target[0] and not (webhook and of_limit >= OF_LIMIT):
            yield "pods per second"
        if cpu > target[1]:
            yield TOGETHER


async def compare(bench: Bench, args: argparse.Namespace) -> list[str]:
    """Measure pods per second in turns. Returns the missed targets."""
    others = {str(path): path for path in args.other}
    kinds = ["stock", "operator", *others]
    runs: dict[str, list[dict[str, float]]] = {kind: [] for kind in kinds}
    if not args.no_priority_class:
        await bench.priority_classes(PRIORITY)
    with running(bench.cluster, args) as first:
        # Until an operator has written the policies' parameter, a write has another cost.
        await until("the parameter", partial(first.said, PARAMETER_WRITTEN), first)
    for pair in range(args.pairs):
        # The control plane changes with every run, so no kind is always the first.
        for kind in reversed(kinds) if pair % 2 else kinds:
            runs[kind].append(
                await bench.throughput(kind, f"run-{pair}x{kinds.index(kind)}", others.get(kind))
            )
            show(kind, runs[kind][-1])
    print(f"medians of {args.pairs}:")
    for kind, rows in runs.items():
        show(kind, {name: median(row[name] for row in rows) for name in rows[0]})
    missed, ours = [], runs.pop("operator")

    def report(title: str, pairs: Iterable[float], target: float | None = None) -> None:
        values = sorted(pairs)
        each = " ".join(f"{one:.2f}" for one in values)
        print(f"{title}: median {median(values):.3f} (target {target or 'none'}), pairs {each}")
        if target and median(values) > target:
            missed.append(title)

    def ratios(figure: str, kind: str, theirs: str = "") -> Iterator[float]:
        return (a[figure] / b[theirs or figure] for a, b in zip(ours, runs[kind], strict=True))

    for kind in runs:
        report(f"pods per second, operator/{kind}", ratios("rate", kind))
        report(f"{TOGETHER}, operator/{kind}", ratios(TOGETHER, kind))
    target = OPERATOR_CPU if args.raised_limits == set(LIMITED) and not args.tiny_pods else None
    report("CPU of the operator", ratios("operator CPU ms", "stock", "scheduler CPU ms"), target)
    for kind in others:
        report(f"CPU of the API server, operator/{kind}", ratios("apiserver CPU ms", kind))
        if args.admission:
            added = (a["policies %"] - b["policies %"] for a, b in zip(ours, runs[kind], strict=True))
            report(f"policies added to {kind}, % of the API server's CPU", added, ADDED_POLICIES)
    return missed
