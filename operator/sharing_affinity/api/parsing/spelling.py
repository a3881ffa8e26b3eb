"""Tells a misspelt name from one that is merely different, such as a field of a newer Kubernetes."""

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import Final

_ALIKE: Final = 0.8
"""Two swapped letters in a word of five reach this similarity. ``valueFrom`` and ``value`` do not."""
_LENGTH: Final = 256
"""Longer names are compared by their beginning."""


class UnknownField(str):
    """The path of an unknown field. ``absent`` are the known fields that its object lacks."""

    key: str = ""
    absent: Sequence[str] = ()


def unknown_field(path: str, key: str, absent: Sequence[str]) -> str:
    """Return a path for which `meant` can answer."""
    field = UnknownField(path)
    field.key, field.absent = key, absent
    return field


def meant(path: str) -> str:
    """Return the known field of which an unknown one is a misspelling, or ""."""
    return misspelt(path.key, path.absent) if isinstance(path, UnknownField) else ""


def misspelt(word: str, known: Iterable[str]) -> str:
    """Return the name that differs from a word only in case or by a slip of the hand, or ""."""
    spelt = {name[:_LENGTH].lower(): name for name in known}
    return next((spelt[name] for name in get_close_matches(word[:_LENGTH].lower(), spelt, 1, _ALIKE)), "")


def is_slip(value: str, right: str) -> bool:
    """Whether two values differ only in case, by two swapped letters, or by one letter more or less.

    This is stricter than `misspelt`, because ``subnet-a`` and ``subnet-b`` are both real settings.
    """
    short, long = sorted((value.lower(), right.lower()), key=len)
    if len(long) > min(len(short) + 1, _LENGTH):
        return False
    at = next((i for i, letter in enumerate(short) if letter != long[i]), len(short))
    if len(short) < len(long):
        return len(short) > 2 and long[at].isalpha() and short[at:] == long[at + 1 :]
    pair = long[at : at + 2]
    return short == long or (pair.isalpha() and short[at:] == pair[::-1] + long[at + 2 :])
