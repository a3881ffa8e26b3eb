"""Fields such as ``maxUnavailable``, which hold a number or a percentage."""

import re
from typing import NamedTuple, override

from sharing_affinity.api.parsing.reader import Reader


class Share(NamedTuple):
    number: int
    is_percentage: bool = False

    @override
    def __str__(self) -> str:
        return f"{self.number}%" if self.is_percentage else str(self.number)

    def of(self, total: int, *, round_up: bool) -> int:
        """Return the number, out of ``total``."""
        return (self.number * total + (99 if round_up else 0)) // 100 if self.is_percentage else self.number


def parse_share(update: Reader, key: str, default: int | str, noun: str = "pods") -> Share:
    """Read a number of ``noun``, or a percentage. Raises `BadObject`."""
    value = update.data[key] if update.has(key) else default
    if isinstance(value, str) and re.fullmatch(r"[0-9]{1,9}%", value):
        return Share(int(value[:-1]), is_percentage=True)
    if type(value) is not int or value < 0:
        raise update.fail(key, f"must be a number of {noun}, or a percentage such as 25%")
    return Share(value)
