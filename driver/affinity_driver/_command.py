"""The flags and the error output that the commands of ``affinity-driver`` share."""

import argparse
import contextlib
import os
import sys
from pathlib import Path

from .profiles import PROFILES, ProfileError, find
from .profiles.definition import driver_name


def add_profile(command: argparse.ArgumentParser) -> None:
    add, profiles = command.add_argument, ", ".join(sorted(PROFILES))
    add(
        "--profile",
        type=_profile,
        default=os.environ.get("DRIVER_PROFILE", "nic"),
        help=f"{profiles}, a Python file, or a module (default: $DRIVER_PROFILE, nic)",
    )
    add("--driver-name", metavar="NAME", help="name of the DRA driver (default: the profile's default)")


def add_driver(command: argparse.ArgumentParser) -> None:
    add_profile(command)
    command.add_argument(
        "--kubelet-root-dir",
        type=Path,
        default=Path("/var/lib/kubelet"),
        help="the kubelet's --root-dir (default: %(default)s)",
    )


def _profile(text: str) -> str:
    try:
        with contextlib.redirect_stdout(sys.stderr):  # other programs read the output of commands
            find(text)
    except ProfileError as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    return text


def directory(arguments: argparse.Namespace) -> Path:
    """The driver's folder; its name is the driver's name."""
    name = driver_name(find(arguments.profile), arguments.driver_name)
    return Path(arguments.kubelet_root_dir) / "plugins" / name


def fail(message: object, code: int) -> int:
    print(f"affinity-driver: {message}", file=sys.stderr)
    return code
