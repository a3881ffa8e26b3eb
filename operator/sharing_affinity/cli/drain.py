"""``sharing-affinity drain``: cordon a device, and evict the pods that use it."""

import argparse
import signal

from sharing_affinity.cli._flags import _arguments, _device
from sharing_affinity.process.command_errors import GOOD
lazy from sharing_affinity.cli._cluster import _outage
lazy from sharing_affinity.commands.drain import obstacles, procedure

_EPILOG = """\
examples:
  sharing-affinity drain device node-1/eth1 --dry-run
  sharing-affinity drain device node-1/eth1 --timeout 10m
  sharing-affinity uncordon device node-1/eth1

Exit code: 0 if the device is empty, 1 if it is not. The cordon stays. If a pod
needs a further flag, nothing is changed.
"""

arrange = _device.arrange


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "drain",
        help="cordon a device, and evict the pods that use it",
        description="Keep new claims off a device, evict its pods, and wait until their claims are released. "
        "PodDisruptionBudgets apply. Needs ClusterRole sharing-affinity-drain.",
        epilog=_EPILOG,
    )
    _device.add_arguments(parser)
    add = parser.add_argument
    add(
        "--force",
        action="store_true",
        help="also evict pods without a controller, and pods whose replacements can return to the device",
    )
    add("--delete-emptydir-data", action="store_true", help="also evict pods with an emptyDir on disk")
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


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 drained, 1 not finished, 2 bad input, 3 no access to the cluster."""
    consent = obstacles.Consent(args.force, args.delete_emptydir_data)
    options = procedure.Options(consent, args.dry_run, args.grace_period, args.timeout or None, args.settle)
    # Like Ctrl-C, so that the output says that the cordon stays.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _outage.ask(args, lambda client: procedure.drain(client, args.name, args.driver, options))
    return GOOD
