"""The order in which people expect names with numbers."""

import re


def natural_order(name: str) -> list[tuple[int, int | str]]:
    """Return a sort key that puts gpu-2 before gpu-10."""
    return [(0, int(part)) if part.isdecimal() else (1, part) for part in re.split(r"(\d+)", name) if part]
