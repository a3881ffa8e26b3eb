"""Prints why a request has no affinity keys."""

from collections.abc import Mapping
from typing import Any

from sharing_affinity.commands.explain.missing_keys import lines
from sharing_affinity.process import terminal


def show(request: Mapping[str, Any], brief: bool = False) -> None:
    """Print why a request has no keys."""
    heading, *details = lines(request, brief)
    print(terminal.wrap(heading, "  ", ""))
    for line in details:
        print(terminal.wrap(line, "    ", "  - "))
    print()
