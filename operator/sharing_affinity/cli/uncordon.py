"""``sharing-affinity uncordon``: let claims have a cordoned device again."""

import argparse
import sys

from sharing_affinity.cli._flags import _arguments, _device
from sharing_affinity.process.command_errors import GOOD
lazy from sharing_affinity.cli._cluster import _access
lazy from sharing_affinity.commands.drain import rights
lazy from sharing_affinity.commands.drain.cordons import Rules, announce
lazy from sharing_affinity.kube.client import Client

arrange = _device.arrange

_EPILOG = """\
examples:
  sharing-affinity uncordon device node-1/eth1
  sharing-affinity uncordon device node-1/eth1 --dry-run
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "uncordon",
        help="let claims have a cordoned device again",
        description="Delete the DeviceTaintRule that cordon or drain has created for a device. "
        "Needs ClusterRole sharing-affinity-drain.",
        epilog=_EPILOG,
    )
    _device.add_arguments(parser)
    _arguments.add_cluster(parser)


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 the device has no cordon, 2 bad input, 3 no access to the cluster."""
    _access.ask(args, lambda client: _uncordon(client, args))
    return GOOD


async def _uncordon(client: Client, args: argparse.Namespace) -> None:
    rules = await Rules.read(client)
    device = await rules.find_device(args.name, args.driver)
    cordons = rules.cordons(device)
    if cordons and args.dry_run != "client":
        await rights.require(client, [("delete", rules.kind, "")])
        for rule in cordons:
            await rules.delete(rule, dry_run=args.dry_run == "server")
    announce(f"device {device}", "uncordoned" if cordons else "already uncordoned", args.dry_run)
    for rule in rules.other_taints(device):
        print(f"warning: DeviceTaintRule {rule.meta.name} still taints the device", file=sys.stderr)
