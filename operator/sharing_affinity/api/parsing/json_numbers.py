"""Spells the numbers in a JSON text as Go does.

For a patch, the API server decodes and encodes the opaque parameters of an allocation. If that changes a
byte, it refuses the patch. Integers keep their digits, although Go rounds those beyond int64: a driver must
get the value that the claim has.
"""

import re
from decimal import Decimal
from typing import Final

# Two searches for a fixed first character are faster than one for either.
_WHOLE: Final = re.compile(r"\.0[,\]}]")
_EXPONENT: Final = re.compile(r"e[-+]\d+[,\]}]")
_STRING_OR_NUMBER: Final = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+([.e][-+e\d]+)?')


def as_in_go(text: str) -> str:
    """Convert an object that the module `json` has written without spaces."""
    if _WHOLE.search(text) or _EXPONENT.search(text):
        return _STRING_OR_NUMBER.sub(lambda token: _float(token[0]) if token[1] else token[0], text)
    return text


def _float(text: str) -> str:
    size = abs(float(text))
    if size == 0:
        return "0"  # the API server would read -0 as an integer, which has no sign
    if 1e-6 <= size < 1e21:
        return format(Decimal(text), "f").removesuffix(".0")
    return text.replace("e-0", "e-")
