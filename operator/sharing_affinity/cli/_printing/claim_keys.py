"""Prints why a request has no affinity keys."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sharing_affinity.cli._printing import formats
from sharing_affinity.commands.explain.missing_keys import lines


def show(request: Mapping[str, Any], brief: bool = False) -> None:
    """Print why a request has no keys."""
    heading, *details = lines(request, brief)
    print(formats.wrap(heading, "  ", ""))
    for line in details:
        print(formats.wrap(line, "    ", "  - "))
    print()
