"""The arguments that ``cordon``, ``drain`` and ``uncordon`` share. Standard library only."""

import argparse
import re
from collections.abc import Sequence
from itertools import zip_longest


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("kind", choices=("device",), metavar="device", help="the word device")
    add(
        "name",
        type=device_name,
        metavar="POOL/DEVICE",
        help="the device; the name of its pool may have slashes",
    )
    add_flags(parser)


def add_flags(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--driver", metavar="NAME", help="DRA driver of the device, if several drivers have this name")
    add(
        "--dry-run",
        choices=("none", "client", "server"),
        default="none",
        metavar="MODE",
        help="change nothing. --dry-run or --dry-run=server lets the API server check each change; "
        "--dry-run=client only prints it",
    )


def arrange(argv: Sequence[str]) -> list[str]:
    """Give ``--dry-run`` its default mode, so that it does not take the next word for one."""
    return [
        "--dry-run=server" if word == "--dry-run" and following not in ("client", "server") else word
        for word, following in zip_longest(argv, argv[1:])
    ]


def device_name(text: str) -> str:
    if not re.fullmatch(r"[^/]+(/[^/]+)+", text):
        raise argparse.ArgumentTypeError(f'must be a pool and a device, such as node-1/eth1, not "{text}"')
    return text
