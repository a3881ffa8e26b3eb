"""Names and UIDs that the API server would choose at random, here derived from the input."""

import hashlib
import uuid
from collections.abc import Callable
from typing import Final

_ALPHABET: Final = "bcdfghjklmnpqrstvwxz2456789"
_SPACE: Final = uuid.UUID("9b1f3f0e-6d5c-5a52-8f4e-0d6a5f1c7b11")
_LONGEST_PREFIX: Final = 58


def uid(seed: str) -> str:
    return str(uuid.uuid5(_SPACE, seed))


def letters(seed: str, length: int = 5) -> str:
    return "".join(
        [_ALPHABET[byte % len(_ALPHABET)] for byte in hashlib.sha256(seed.encode()).digest()[:length]]
    )


def generated(prefix: str, seed: str, is_taken: Callable[[str], bool]) -> str:
    """A free name for a ``generateName``. Among a few thousand names, two are likely to be equal at first."""
    while is_taken(name := prefix[:_LONGEST_PREFIX] + letters(seed)):
        seed += "+"
    return name
