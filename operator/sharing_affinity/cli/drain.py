"""``sharing-affinity drain``: cordon a device or a node, and move or evict the pods on it."""

import argparse
lazy import asyncio

from sharing_affinity.cli._flags import _arguments, _device
from sharing_affinity.process.command_errors import GOOD, CommandError
lazy from sharing_affinity.cli._cluster import _live, _outage
lazy from sharing_affinity.commands.drain import obstacles, procedure
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.process.interruption import cancelled_by_signals
lazy from sharing_affinity.simulator.simulation import Simulation

_EPILOG = """\
examples:
  sharing-affinity drain device node-1/eth1 --dry-run
  sharing-affinity drain device node-1/eth1 --timeout 10m
  sharing-affinity uncordon device node-1/eth1
  sharing-affinity drain node node-1

Exit code: 0 if the devices are empty, 1 if they are not. The cordon stays. If a
pod needs a further flag, nothing is changed. Ctrl-C undoes the open moves.
"""

arrange = _device.arrange


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "drain",
        help="cordon a device or a node, and move or evict its pods",
        description="Keep new pods off a device or a node, and empty its shared devices. A Deployment's new "
        "pod starts first if it can. Other pods are evicted, and the command says so beforehand. "
        "PodDisruptionBudgets apply. Needs ClusterRole sharing-affinity-drain.",
        epilog=_EPILOG,
    )
    add = parser.add_argument
    add("kind", choices=("device", "node"), metavar="KIND", help="device or node")
    add("name", metavar="NAME", help="the device as POOL/DEVICE, or the node")
    _device.add_flags(parser)
    add(
        "--force",
        action="store_true",
        help="also evict pods without a controller, and pods whose replacements can return to the device",
    )
    add(
        "--delete-emptydir-data", action="store_true", help="also move or evict pods with an emptyDir on disk"
    )
    add(
        "--grace-period",
        type=int,
        default=-1,
        metavar="SECONDS",
        help="give each pod this long to end; if negative, its own grace period (default: -1)",
    )
    add(
        "--timeout",
        type=_arguments.time_limit,
        default=0.0,
        metavar="TIME",
        help="give up after this long, for example 10m; 0 waits for ever (default: 0s)",
    )
    add(
        "--settle",
        type=_arguments.time_limit,
        default=10.0,
        metavar="TIME",
        help="expect allocations that were under way for this long after the cordon (default: 10s)",
    )
    _arguments.add_cluster(parser, lease=True)
    # The settings are those of the operator.
    unset = dict.fromkeys(("scheduler_names", "extractor_errors", "rule_fences", "kubernetes_version"))
    parser.set_defaults(feature_gates="", **unset)


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 drained, 1 not finished, 2 bad input, 3 no access to the cluster."""
    _check(args)
    consent = obstacles.Consent(args.force, args.delete_emptydir_data)
    options = procedure.Options(consent, args.dry_run, args.grace_period, args.timeout or None, args.settle)

    async def work(client: Client) -> None:
        async def load() -> Simulation:
            _, simulation, _ = await _live.load(client, "", args, running=True)
            return simulation

        if args.kind == "node":
            await cancelled_by_signals(procedure.drain_node(client, load, args.name, options))
        else:
            await cancelled_by_signals(procedure.drain_device(client, load, args.name, args.driver, options))

    try:
        _outage.ask(args, work)
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None
    return GOOD


def _check(args: argparse.Namespace) -> None:
    if args.kind == "node":
        if args.driver:
            raise CommandError("--driver is only for a device; a node is drained of all shared devices")
        return
    try:
        _device.device_name(args.name)
    except argparse.ArgumentTypeError as error:
        raise CommandError(f"the name of a device {error}") from None
