"""``sharing-affinity rebalance``: move pods for waiting pods, off mixed devices, and onto idle ones."""

import argparse
import contextlib
import math
import sys
lazy import asyncio

from sharing_affinity.cli._flags import _arguments
from sharing_affinity.process.command_errors import FINDINGS, GOOD, NO_ACCESS, CommandError, suggestion
lazy from sharing_affinity.api.findings import Finding
lazy from sharing_affinity.cli import simulate
lazy from sharing_affinity.cli._cluster import _access, _live, _outage
lazy from sharing_affinity.cli._printing import moves
lazy from sharing_affinity.commands.cluster import leadership
lazy from sharing_affinity.commands.drain import rights
lazy from sharing_affinity.commands.rebalance import planning, procedure, remedy
lazy from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan
lazy from sharing_affinity.engine.features.rebalancing.scope import Scope
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.kube.kinds import PODS
lazy from sharing_affinity.process.interruption import cancelled_by_signals
lazy from sharing_affinity.process.terminal import safe
lazy from sharing_affinity.simulator import missing_objects
lazy from sharing_affinity.simulator.files.documents import warn
lazy from sharing_affinity.simulator.simulation import Simulation

ROLE = "sharing-affinity-rebalance"
_EPILOG = """\
examples:
  sharing-affinity rebalance --dry-run
  sharing-affinity rebalance --driver gpu.nvidia.com -n shop --max-moves 10
  sharing-affinity rebalance --dry-run -f dump.yaml

Exit code: 1 if a device stays mixed or a move has failed, 2 for bad input, 3
without access to the cluster. Ctrl-C undoes the open moves, and ends with 130.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "rebalance",
        help="move pods for waiting pods, and off mixed or crowded devices",
        description="Move running pods together if that lets waiting pods start. Then replace the pods of "
        "mixed devices, and with allocationPolicy Spread move pods of crowded devices to idle ones. A "
        "Deployment's new pod starts first, and no workload is edited. PodDisruptionBudgets apply. "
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
        help="to separate a mixed device, also evict replicas whose replacement cannot start first",
    )
    add("--delete-emptydir-data", action="store_true", help="also move pods whose emptyDir is then deleted")
    add("--max-moves", type=_arguments.whole_number, metavar="NUMBER", help="begin at most this many moves")
    add(
        "--timeout",
        type=_arguments.positive_duration,
        metavar="TIME",
        help="give up a move if its new pod is not available after this long "
        "(default: what the workload's progressDeadlineSeconds and probes allow)",
    )
    _arguments.add_output(parser)
    _arguments.add_manifests(parser, "with --dry-run, read this dump instead of a cluster")
    _arguments.add_cluster(parser, lease=True)
    # The settings are those of the operator, or for a dump its defaults.
    unset = dict.fromkeys(("scheduler_names", "extractor_errors", "rule_fences", "kubernetes_version"))
    parser.set_defaults(feature_gates="", **unset)


def run(args: argparse.Namespace) -> int:
    if args.filename and not args.dry_run:
        raise CommandError("-f needs --dry-run")
    scope = Scope(args.driver, args.namespace, args.allow_downtime, args.delete_emptydir_data)
    most = math.inf if args.max_moves is None else args.max_moves
    plan = (_of_files if args.filename else _of_cluster)(args, scope, most)
    moves.show(plan, scope, args.output, dry_run=args.dry_run)
    if plan.is_cut:
        print("--max-moves is reached, so further pods were not looked at", file=sys.stderr)
    return FINDINGS if plan.after.mixed_devices or scope.failed else GOOD


def _of_files(args: argparse.Namespace, scope: Scope, most: float) -> RebalancePlan:
    simulation = simulate.load_files(
        argparse.Namespace(**vars(args) | {"namespace": ""}), simulate.options_of(args)
    )
    _check(simulation, scope)
    warn(missing_objects.volumes_of_running_pods(simulation))
    scope.idle_workloads = planning.idle_among((one.raw for one in simulation.objects), simulation)
    return planning.whole_plan(simulation, scope, most)


def _of_cluster(args: argparse.Namespace, scope: Scope, most: float) -> RebalancePlan:
    """Return the plan of a dry run, or else the moves that were made."""

    async def work(client: Client) -> RebalancePlan:
        load = _Loader(client, args, scope).load
        if args.dry_run:
            await planning.read_workloads(client, simulation := await load(), scope)
            return planning.whole_plan(simulation, scope, most)

        async def outage() -> Finding | None:
            return leadership.outage(await leadership.find(client, args.lease, quick=True))

        needed = (("patch", PODS, scope.namespace), ("create", rights.EVICTIONS, scope.namespace))
        await rights.require(client, needed, ROLE)
        run = procedure.Run(client, load, outage, scope, args.timeout, _tell)
        return await cancelled_by_signals(run.until_balanced(most))

    try:
        return _outage.ask(args, work)
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None


class _Loader:
    """Reads the cluster for each plan. Workloads without pods are listed only for the first."""

    def __init__(self, client: Client, args: argparse.Namespace, scope: Scope) -> None:
        self._client, self._args, self._scope = client, args, scope
        self._is_first = True

    async def load(self) -> Simulation:
        _, simulation, _ = await _live.load(self._client, "", self._args, running=True)
        role = _access.ADMIN_ROLE if self._args.dry_run else ROLE
        if unseen := simulation.unseen & remedy.MUST_SEE:
            problem = f"cannot read each {', '.join(sorted(unseen))}"
            raise CommandError(f"{problem}; bind ClusterRole {role}", NO_ACCESS)
        if self._is_first:
            self._is_first = False
            _check(simulation, self._scope)
            self._scope.idle_workloads, refused = await planning.list_idle(self._client, simulation)
            if refused:
                kinds = ", ".join(kind.resource for kind in refused)
                _tell(
                    f"warning: cannot list {kinds}, so their next pods keep no room; bind ClusterRole {role}"
                )
        return simulation


def _tell(line: str) -> None:
    with contextlib.suppress(OSError):  # the open moves have to be undone also without a terminal
        print(safe(line), file=sys.stderr, flush=True)


def _check(simulation: Simulation, scope: Scope) -> None:
    """Refuse a mistyped driver or namespace, which would look like a cluster in balance."""
    drivers = sorted({driver for driver, _ in simulation.engine.reports.affinity_pools()})
    if not drivers or scope.driver not in ("", *drivers):
        subject = f'driver "{scope.driver}" has no' if scope.driver else "no driver has"
        hint = (
            suggestion(scope.driver, drivers) or "; to try an adoption, run `sharing-affinity preflight -f`"
        )
        raise CommandError(f"{subject} devices with sharing affinity{hint}")
    namespaces = sorted({namespace for namespace, _ in simulation.every_pod})
    if scope.namespace not in ("", *namespaces):
        raise CommandError(
            f'namespace "{scope.namespace}" has no pods{suggestion(scope.namespace, namespaces)}'
        )
