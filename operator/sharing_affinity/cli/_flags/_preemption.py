"""The flags for the preemption of locks and repacking. Standard library only at the top."""

import argparse
from typing import Any

from sharing_affinity.cli._flags import _arguments
from sharing_affinity.process._boolean_flags import OPTIONAL_VALUE
lazy from sharing_affinity.engine.types import LockPreemption

_PLAIN = (
    "closed_share",
    "close_after",
    "reopen_after",
    "eviction_deadline",
    "move_pods",
    "repack",
    "delete_emptydir_data",
    "repack_moves",
)


def add_mode(parser: argparse._ActionsContainer) -> None:
    """Add the flags that matter also where time stands still."""
    parser.add_argument(
        "--lock-preemption",
        choices=("off", "jobs", "close", "evict"),
        metavar="MODE",
        help="for a pod that waits for a lock. jobs: close a device whose pods all end by themselves to pods "
        "of lower priority; close: close any device; evict: also evict its holders; off (default: jobs)",
    )
    parser.add_argument(
        "--closed-share",
        type=_arguments.share,
        metavar="SHARE",
        help="share of a driver's devices that one namespace may close, from 0 to 1; one pod always may "
        "(default: 0.25)",
    )
    parser.add_argument(
        "--move-pods",
        **OPTIONAL_VALUE,
        help="for a waiting pod, move replicas of a driver with Spread together; the new pod starts first. "
        "--repack implies it; an explicit false turns all moves off, also those of --repack (default: false)",
    )
    parser.add_argument(
        "--repack",
        **OPTIONAL_VALUE,
        help="turn moves on, also for the replicas of a driver with Pack, and those that have to end before "
        "their replacement starts (default: false)",
    )
    parser.add_argument(
        "--delete-emptydir-data",
        **OPTIONAL_VALUE,
        help="with moves, also move pods whose emptyDir is then deleted (default: false)",
    )
    parser.add_argument(
        "--repack-moves",
        type=_arguments.whole_number,
        metavar="NUMBER",
        help="evict at most this many pods of one namespace for moves within an hour (default: 20)",
    )


def add_times(parser: argparse._ActionsContainer) -> None:
    for flag, text in (
        (
            "--close-after",
            "close a device also to younger pods of equal priority after this long (default: 1m)",
        ),
        (
            "--reopen-after",
            "open a closed device if no holder has left for this long, and count on no pod that outlasts its "
            "grace period by this long (default: 5m)",
        ),
        (
            "--eviction-deadline",
            "repeat refused evictions, or wait for a missing node or pool, for this long (default: 2m)",
        ),
    ):
        parser.add_argument(flag, type=_arguments.positive_duration, metavar="TIME", help=text)


def options(args: argparse.Namespace) -> dict[str, Any]:
    """The engine's options for those of these flags that were given."""
    flags = vars(args)
    given = {name: flags[name] for name in _PLAIN if flags.get(name) is not None}
    if flags.get("lock_preemption"):
        given["lock_preemption"] = LockPreemption(args.lock_preemption)
    if given.get("move_pods") is False:
        given["repack"] = False
    return given
