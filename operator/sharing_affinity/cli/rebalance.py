"""``sharing-affinity rebalance``: move running pods off mixed devices, and onto less used ones."""

from __future__ import annotations

import argparse
import math
import signal
import sys
from typing import TYPE_CHECKING

from sharing_affinity.cli._flags import _arguments
from sharing_affinity.process.command_errors import FINDINGS, GOOD, CommandError, suggestion

if TYPE_CHECKING:
    from sharing_affinity.engine.features.rebalancing.movers import Scope
    from sharing_affinity.engine.features.rebalancing.planner import Plan
    from sharing_affinity.kube.client import Client
    from sharing_affinity.simulator.simulation import Simulation

ROLE = "sharing-affinity-rebalance"
_EPILOG = """\
examples:
  sharing-affinity rebalance --dry-run
  sharing-affinity rebalance --driver gpu.nvidia.com -n shop --max-moves 10
  sharing-affinity rebalance --dry-run -f dump.yaml

Exit code: 1 if a device stays mixed or a move has failed, 2 for bad input, 3
without access to the cluster.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "rebalance",
        help="move running pods off mixed or crowded devices",
        description="Replace the pods of mixed devices, and with allocationPolicy Spread those of crowded "
        "ones. A Deployment's new pod starts first, and no workload is edited. PodDisruptionBudgets apply. "
        f"Needs ClusterRole {ROLE}.",
        epilog=_EPILOG,
    )
    add = parser.add_argument
    add("--driver", default="", metavar="NAME", help="look only at the devices of this DRA driver")
    add("-n", "--namespace", default="", help="move only the pods of this namespace (default: all)")
    add("--dry-run", action="store_true", help="only show the moves")
    add(
        "--allow-downtime",
        action="store_true",
        help="also evict replicas whose replacement cannot start first, such as those of StatefulSets",
    )
    add("--max-moves", type=_arguments.whole_number, metavar="NUMBER", help="stop after this many moves")
    add(
        "--timeout",
        type=_arguments.positive_duration,
        default=600.0,
        metavar="TIME",
        help="give up a move if its new pod is not available after this long (default: 10m)",
    )
    _arguments.add_output(parser)
    _arguments.add_manifests(parser, "with --dry-run, read this dump instead of a cluster")
    _arguments.add_cluster(parser, lease=True)
    # The settings are those of the operator, or for a dump its defaults.
    unset = dict.fromkeys(("scheduler_names", "extractor_errors", "rule_fences", "kubernetes_version"))
    parser.set_defaults(feature_gates="", **unset)


def run(args: argparse.Namespace) -> int:
    from sharing_affinity.cli._printing import moves
    from sharing_affinity.engine.features.rebalancing.movers import Scope

    if args.filename and not args.dry_run:
        raise CommandError("-f needs --dry-run")
    scope = Scope(args.driver, args.namespace, args.allow_downtime)
    most = math.inf if args.max_moves is None else args.max_moves
    plan = (_of_files if args.filename else _of_cluster)(args, scope, most)
    moves.show(plan, scope, args.output, dry_run=args.dry_run)
    if len(plan.moves) >= most:
        print("--max-moves is reached, so further pods were not looked at", file=sys.stderr)
    return FINDINGS if plan.after.mixed_devices or scope.failed else GOOD


def _of_files(args: argparse.Namespace, scope: Scope, most: float) -> Plan:
    from sharing_affinity.cli import simulate
    from sharing_affinity.commands.rebalance import procedure

    simulation = simulate.load_files(
        argparse.Namespace(**vars(args) | {"namespace": ""}), simulate.options_of(args)
    )
    _check(simulation, scope)
    return procedure.plan(simulation, scope, most)


def _of_cluster(args: argparse.Namespace, scope: Scope, most: float) -> Plan:
    from sharing_affinity.cli._cluster import _access, _live, _outage
    from sharing_affinity.cli._printing.formats import safe
    from sharing_affinity.commands.cluster import partial_view
    from sharing_affinity.commands.drain import rights
    from sharing_affinity.commands.rebalance import procedure
    from sharing_affinity.kube.kinds import PODS
    from sharing_affinity.process.command_errors import NO_ACCESS

    told: list[str] = []

    def tell(line: str) -> None:
        told.append(line)
        print(safe(line), file=sys.stderr, flush=True)

    async def work(client: Client) -> Plan:
        async def load() -> Simulation:
            _, simulation, _ = await _live.load(client, "", args, running=True)
            if unseen := simulation.unseen & {
                "Node",
                "PodDisruptionBudget",
                "Service",
                partial_view.SETTINGS,
            }:
                role = _access.ADMIN_ROLE if args.dry_run else ROLE
                raise CommandError(
                    f"cannot read each {', '.join(sorted(unseen))}; bind ClusterRole {role}", NO_ACCESS
                )
            _check(simulation, scope)
            return simulation

        if args.dry_run:
            await procedure.read_workloads(client, simulation := await load(), scope)
            return procedure.plan(simulation, scope, most)
        needed = (("patch", PODS, scope.namespace), ("create", rights.EVICTIONS, scope.namespace))
        await rights.require(client, needed, ROLE)
        return await procedure.Run(client, load, scope, args.timeout, tell).until_balanced(most)

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return _outage.ask(args, work)
    except (KeyboardInterrupt, CommandError):
        if told:
            tell("run the command again to finish any open move")
        raise


def _check(simulation: Simulation, scope: Scope) -> None:
    """Refuse a mistyped driver or namespace, which would look like a cluster in balance."""
    drivers = sorted({driver for driver, _ in simulation.engine.affinity_pools()})
    if not drivers or scope.driver not in ("", *drivers):
        subject = f'driver "{scope.driver}" has no' if scope.driver else "no driver has"
        hint = (
            suggestion(scope.driver, drivers) or "; to try an adoption, run `sharing-affinity preflight -f`"
        )
        raise CommandError(f"{subject} affinity pools{hint}")
    namespaces = sorted({namespace for namespace, _ in simulation.every_pod})
    if scope.namespace not in ("", *namespaces):
        raise CommandError(
            f'namespace "{scope.namespace}" has no pods{suggestion(scope.namespace, namespaces)}'
        )
