"""``sharing-affinity extractors``: add, change and remove the extractors of pools in use."""

from __future__ import annotations

import argparse

_EPILOG = """\
examples:
  sharing-affinity extractors status --driver nic.example.com
  sharing-affinity extractors plan --driver nic.example.com -f keys.yaml
  sharing-affinity extractors apply --driver nic.example.com -f keys.yaml
  sharing-affinity extractors plan -f driver.yaml
  sharing-affinity extractors hold --driver nic.example.com
  sharing-affinity extractors expand -f driver.yaml

Exit code: 0 if done, 1 if a device in use would take no new claims, or if a
pool was skipped.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    from sharing_affinity.cli._flags import _arguments

    parser = subparsers.add_parser(
        "extractors",
        help="change the extractors of pools in use",
        description="Add, change and remove extractors while pods use the devices. Needs ClusterRole "
        "sharing-affinity-admin.",
        epilog=_EPILOG,
    )
    actions = parser.add_subparsers(title="actions", dest="action", required=True, metavar="ACTION")
    plan = _action(actions, "plan", "show what a change would do to each device")
    apply = _action(
        actions, "apply", "change the extractors, except where a device in use would take no new claims"
    )
    _action(actions, "hold", "keep the published extractors while drivers are replaced")
    status = _action(actions, "status", "show the published extractors of each pool")
    expand = actions.add_parser(
        "expand",
        help="show the expression that each field stands for",
        description="Print manifests with an expression in place of each field. Needs no cluster.",
        epilog=_examples("expand"),
    )
    expand.add_argument(
        "-f",
        "--filename",
        required=True,
        metavar="FILE",
        help="file or folder with SharingAffinityDrivers, or - for standard input",
    )
    for action in (plan, apply):
        change = action.add_mutually_exclusive_group(required=True)
        change.add_argument(
            "-f",
            "--extractors",
            metavar="FILE",
            help="replace all extractors by those in FILE: a list, a SharingAffinityDriver, or the output of "
            "affinity-driver slices",
        )
        change.add_argument(
            "--retire",
            action="append",
            metavar="KEY",
            help="remove the extractor of KEY, keep all others; repeatable",
        )
    for action in (plan, status):
        _arguments.add_output(action)
    apply.add_argument("--idle-only", action="store_true", help="change only pools that no claim uses")
    apply.add_argument(
        "--force",
        action="store_true",
        help="change all pools, even if devices in use then take no new claims",
    )
    apply.add_argument(
        "--wait",
        type=_arguments.duration,
        default="0s",
        metavar="TIME",
        help="wait this long for skipped pools to drain and for drivers to publish, for example 10m "
        "(default: %(default)s)",
    )


def _examples(action: str) -> str:
    return "\n".join(
        ("examples:", *(line for line in _EPILOG.splitlines() if f" extractors {action} " in line))
    )


def _action(
    actions: argparse._SubParsersAction[argparse.ArgumentParser], name: str, text: str
) -> argparse.ArgumentParser:
    from sharing_affinity.cli._flags import _arguments

    action = actions.add_parser(
        name, help=text, description=f"{text[0].upper()}{text[1:]}.", epilog=_examples(name)
    )
    takes_file = name in ("plan", "apply")
    action.add_argument(
        "--driver",
        required=not takes_file,
        metavar="NAME",
        help="name of the DRA driver" + (" (default: that of the manifest in FILE)" if takes_file else ""),
    )
    action.add_argument("--pool", action="append", metavar="NAME", help="only this pool; repeatable")
    _arguments.add_cluster(action, lease=True)
    return action


def run(args: argparse.Namespace) -> int:
    """0: done; 1: a device would take no new claims, or a pool was skipped; 2: bad input; 3: no access."""
    from sharing_affinity.cli._cluster import _outage
    from sharing_affinity.cli.extractors.actions import ACTIONS

    if args.action == "expand":
        from sharing_affinity.cli.extractors import expand

        return expand.run(args.filename)
    return _outage.ask(args, lambda client: ACTIONS[args.action](client, args))
