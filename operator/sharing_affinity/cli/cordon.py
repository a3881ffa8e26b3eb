"""``sharing-affinity cordon``: keep new claims off a device, and leave its pods running."""

import argparse

from sharing_affinity.cli._flags import _arguments, _device
from sharing_affinity.process.command_errors import GOOD
lazy from sharing_affinity.cli._cluster import _access
lazy from sharing_affinity.commands.drain import rights
lazy from sharing_affinity.commands.drain.cordons import announce
lazy from sharing_affinity.commands.drain.targets import DeviceTarget
lazy from sharing_affinity.kube.client import Client

_EPILOG = """\
examples:
  sharing-affinity cordon device node-1/eth1
  sharing-affinity uncordon device node-1/eth1
"""

arrange = _device.arrange


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "cordon",
        help="keep new claims off a device",
        description="Create a DeviceTaintRule that keeps new claims off a device. Its pods keep running; "
        "drain moves them. Needs ClusterRole sharing-affinity-drain.",
        epilog=_EPILOG,
    )
    _device.add_arguments(parser)
    _arguments.add_cluster(parser)


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 the device has a cordon, 1 its rule was changed, 2 bad input, 3 no access."""
    _access.ask(args, lambda client: _cordon(client, args))
    return GOOD


async def _cordon(client: Client, args: argparse.Namespace) -> None:
    target, _ = await DeviceTarget.find(client, args.name, args.driver)
    if not target.was_cordoned and args.dry_run != "client":
        await rights.require(client, target.rights_to_cordon())
        await target.cordon(dry_run=args.dry_run == "server")
    announce(target, "already cordoned" if target.was_cordoned else "cordoned", args.dry_run)
