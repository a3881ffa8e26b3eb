"""Random names that can be repeated: they follow from a seed and the test. A failed test prints the seed."""

import hashlib
import itertools
import os
import secrets
from collections import defaultdict
from collections.abc import Iterator

VARIABLE = "E2E_SEED"
SEED = os.environ.get(VARIABLE) or secrets.token_hex(4)
_numbers: defaultdict[tuple[str, str], Iterator[int]] = defaultdict(itertools.count)


def fresh(prefix: str, digits: int = 8) -> str:
    """Return the prefix with hexadecimal digits behind it."""
    # Without the phase, and without the group of pytest-xdist.
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0].partition("@")[0]
    number = next(_numbers[test, prefix])
    return prefix + hashlib.sha256(f"{SEED} {test} {prefix} {number}".encode()).hexdigest()[:digits]


def fresh_namespace(prefix: str = "t") -> str:
    """Return a namespace's name whose last part, which tests use as a name and a label, starts with a letter.

    PyYAML would not quote 095562 or 12e345, which kubectl reads as numbers.
    """
    return fresh(f"{prefix}-x", 7)
