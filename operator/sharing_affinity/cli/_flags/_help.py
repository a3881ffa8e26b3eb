"""The layout of ``--help``: the groups of commands, and the order of a command's parts.

Standard library only.
"""

import argparse
import copy
import re
import shutil
import textwrap
from collections.abc import Mapping
from typing import Final

GROUPS: Final = {
    "for owners of pods": ("explain", "simulate", "locks"),
    "for administrators of devices": ("capacity", "rebalance", "cordon", "uncordon", "drain", "extractors"),
    "checks for administrators and authors of drivers": ("lint", "eval", "preflight", "doctor", "verify"),
    "setup and removal": ("completion", "cleanup"),
    "servers that the installation starts": ("run", "webhook"),
}
"""The commands by who needs them. docs/reference/commands.md has the same groups."""

_STATE = '"locks" for devices, "explain" for pending pods, or "doctor" for the installation'
_CHECKS = '"lint" for files, "preflight" before a change, "doctor" after it, or "verify" to try a driver'
_INSTEAD: Final = {
    **dict.fromkeys(("status", "get", "list", "ls", "show", "info", "describe"), _STATE),
    **dict.fromkeys(("check", "validate", "test"), _CHECKS),
    **dict.fromkeys(("why", "debug", "events"), '"explain" for pending pods'),
    **dict.fromkeys(("top", "usage"), '"capacity"'),
    **dict.fromkeys(("diff", "plan", "try"), '"simulate" for pods, or "extractors plan" for extractors'),
    **dict.fromkeys(("apply", "create"), '"kubectl apply", or "extractors apply" for extractors in use'),
    **dict.fromkeys(("unlock", "evict"), '"drain"; a device unlocks when its last claim is released'),
    "devices": '"locks"',
    "logs": '"kubectl logs" for the operator\'s log, or "locks" for devices',
    "install": 'Helm or kubectl, with "preflight" before and "doctor" after',
    "uninstall": 'Helm or kubectl and then "cleanup", but first keep new pods off the shared devices',
}
"""Commands of kubectl and of similar programs, and what does their work here."""
_OPTIONAL_FLAG = re.compile(r" \[-(?:[^][]|\[[^][]*\])*\]")


def instead_of(command: str) -> str:
    """Return ``; use ...`` for a command that users know from other programs, or nothing."""
    return f"; use {_INSTEAD[command]}" if command in _INSTEAD else ""


def overview(parser: argparse.ArgumentParser, summaries: Mapping[str, str]) -> str:
    """Format the help of the whole program. ``summaries`` has a line for each command."""
    column = max(map(len, summaries)) + 2
    parts = [f"usage: {parser.prog} COMMAND [options]", _wrap(parser.description or "")]
    for title, names in GROUPS.items():
        rows = (_wrap(summaries[name], f"  {name:{column}}") for name in names)
        parts.append("\n".join((f"{title}:", *rows)))
    parts.append((parser.epilog or "").rstrip())
    parts.append(
        f"For the options of a command, run '{parser.prog} help COMMAND'.\n"
        f"For the version, run '{parser.prog} --version'."
    )
    return "\n\n".join(parts) + "\n"


def of_command(parser: argparse.ArgumentParser) -> str:
    """Format the help of a command: a short usage, description and examples, then the flags."""
    required = _OPTIONAL_FLAG.sub("", " ".join(parser.format_usage().split()))
    texts = (text.rstrip() for text in (parser.description, parser.epilog) if text)
    parts = [_wrap(f"{required.removeprefix('usage: ')} [options]", "usage: ")]
    parts += (text if "\n" in text else _wrap(text) for text in texts)  # examples stay as written
    flags = copy.copy(parser)
    flags.usage, flags.description, flags.epilog = argparse.SUPPRESS, None, None
    return "\n\n".join((*parts, argparse.ArgumentParser.format_help(flags)))


def _wrap(text: str, label: str = "") -> str:
    width = max(shutil.get_terminal_size().columns - 2, len(label) + 20)
    indent = " " * len(label)
    return textwrap.fill(text, width, initial_indent=label, subsequent_indent=indent, break_on_hyphens=False)
