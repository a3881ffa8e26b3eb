"""``sharing-affinity cleanup``: remove what an uninstalled operator left behind."""

import argparse
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from sharing_affinity.process.command_errors import FINDINGS, GOOD, NO_ACCESS, CommandError
lazy from sharing_affinity.api.dra.cordons import DeviceName
lazy from sharing_affinity.cli._cluster import _access
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import formats
lazy from sharing_affinity.commands import cleanup
lazy from sharing_affinity.commands.cleanup import Leftover, OperatorRunsError
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.process import tables

_EPILOG = """\
examples:
  sharing-affinity cleanup          list what is left
  sharing-affinity cleanup --yes    remove it

Exit code: 0 if nothing is left, 1 if something is, or if an operator still
runs.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "cleanup",
        help="remove what an uninstalled operator left behind",
        description="List what an uninstalled operator left behind: its annotation on claims, unused "
        "allocations, conditions, placeholder pods, SharingAffinityPools, DeviceTaintRules, the parameter of "
        "the policies, the policies that Flux leaves, the Lease. "
        "With --yes, remove it. Allocations in use stay. Cordons of devices, and the rule of a driver that "
        "still has a SharingAffinityDriver, are listed, and stay.",
        epilog=_EPILOG,
    )
    add = parser.add_argument
    add("--yes", action="store_true", help="remove what is listed")
    add(
        "-n",
        "--namespace",
        default="sharing-affinity-system",
        help="namespace that the operator ran in (default: %(default)s)",
    )
    _arguments.add_output(parser)
    _arguments.add_cluster(parser)


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 nothing is left, 1 something is left or an operator runs, 3 no access to the cluster."""
    try:
        return _access.ask(args, lambda client: _run(client, args))
    except OperatorRunsError as error:
        raise CommandError(f"an operator still runs: {error}; uninstall it first", FINDINGS) from error


async def _run(client: Client, args: argparse.Namespace) -> int:
    if args.yes:
        await cleanup.ensure_stopped(client)
    found = await cleanup.find(client, args.namespace)
    fenced = await cleanup.fenced_devices(client)
    cordoned = await cleanup.cordoned_devices(client)
    remover = cleanup.Remover(client)
    problems = [await remover.remove(one) if args.yes else one.obstacle for one in found]
    _show(args, found, problems, fenced, cordoned)
    code = FINDINGS if any(problems) or (found and not args.yes) else GOOD
    if unseen := ", ".join(kind.resource for kind in await cleanup.unseen(client)):
        raise CommandError(f"cannot list {unseen}: permission denied, so more may be left", code or NO_ACCESS)
    return code


def _show(
    args: argparse.Namespace,
    found: Sequence[Leftover],
    problems: Sequence[str],
    fenced: Mapping[str, int],
    cordoned: Sequence[DeviceName],
) -> None:
    listed = [
        {
            "kind": one.kind,
            "namespace": one.namespace or None,
            "name": one.name,
            "action": one.action.value,
            "done": args.yes and not problem,
            "problem": problem,
        }
        for one, problem in zip(found, problems, strict=True)
    ]
    if args.output != "table":
        cordons = [device._asdict() for device in cordoned]
        content: Any = {"leftovers": listed, "fencedDevices": fenced, "cordonedDevices": cordons}
        sys.stdout.write(formats.as_text(content, args.output))
        return
    rows = [
        (one.kind, "/".join(filter(None, (one.namespace, one.name))), _outcome(one, problem, args.yes))
        for one, problem in zip(found, problems, strict=True)
    ]
    if rows:
        tables.show("", ("KIND", "NAME", "ACTION"), rows)
    elif not cordoned:
        print("nothing found")
    for device in cordoned:
        command = f"sharing-affinity uncordon device {device} --driver {device.driver}"
        print(f"device {device} stays cordoned until you run `{command}`")
    for driver, count in sorted(fenced.items()):
        print(
            f"{count} devices of driver {driver} are still tainted; "
            "the driver has to publish them without the taint"
        )
    # Without the policies, an adopted driver would lose its second fence.
    if any("ValidatingAdmissionPolicy" in p for p in problems) and not any(one.obstacle for one in found):
        print(
            "an admission policy protects the claims; "
            "remove the operator by step 3 of docs/tasks/uninstall.md, then run this again"
        )
    if rows and not args.yes:
        print("nothing was changed; add --yes to do this")


def _outcome(leftover: Leftover, problem: str, tried: bool) -> str:
    if leftover.obstacle:
        return f"{leftover.action.value}; {leftover.obstacle}"
    if problem:
        return f"failed: {problem}"
    if tried:
        return f"done: {leftover.action.value}"
    return leftover.action.value
