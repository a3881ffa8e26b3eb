"""The meaning of YAML scalars and JSON numbers, as kubectl sends them to the API server.

kubectl reads YAML 1.1 without dates and without base 60: ``y`` and ``no`` are booleans, ``010`` is 8, but a
MAC address is text. JSON does not tell 2.0 from 2, so a whole number always arrives as an integer.
Errors are ValueErrors.
"""

import base64
import math
import re
import struct
from decimal import Decimal
from typing import Final

from kubernetes_cel.values import well_formed

type Scalar = str | int | float | bool | None

TAGS: Final = "tag:yaml.org,2002:"
_WORDS: Final[dict[str, bool | float | None]] = {
    spelling: value
    for words, value in (
        ("y yes true on", True),
        ("n no false off", False),
        ("null ~", None),
        (".inf +.inf", math.inf),
        ("-.inf", -math.inf),
    )
    for word in words.split()
    for spelling in (word, word.title(), word.upper())
} | {"": None, ".nan": math.nan, ".NaN": math.nan, ".NAN": math.nan}
_INTEGER: Final = re.compile(
    r"(?P<sign>[-+]?)(?:0[xX](?P<b16>[0-9a-fA-F]+)|0[bB](?P<b2>[01]+)|0[oO]?(?P<b8>[0-7]+)"
    r"|(?P<b10>0|[1-9][0-9]{0,19}))|0b(?P<signed>[-+][01]+)"
)
_FLOAT: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
_FRACTION: Final = re.compile(r"\.[0-9]+(?:_[0-9]+)*(?:[eE][-+]?[0-9]+(?:_[0-9]+)*)?")
_DATE: Final = re.compile(r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[Tt ].*)?")
_TYPES: Final[dict[str, tuple[type, ...]]] = {
    "bool": (bool,),
    "int": (int,),
    "float": (int, float),
    "null": (type(None),),
}
_INT64: Final = range(-(1 << 63), 1 << 63)


def plain(text: str) -> Scalar:
    """Resolve a scalar that has neither quotes nor a tag."""
    if text in _WORDS:
        return _WORDS[text]
    if text[0] == ".":
        return _float(text) if _FRACTION.fullmatch(text) else text
    if text[0] not in "+-0123456789":
        return text
    digits = text.replace("_", "")
    if found := _INTEGER.fullmatch(digits):
        form = str(found.lastgroup)
        number = int(found[form], 2) if form == "signed" else int(found["sign"] + found[form], int(form[1:]))
        if number in _INT64 or (digits[0] not in "+-" and 0 <= number < 1 << 64):
            return number
    return _float(text) if _FLOAT.fullmatch(digits) else text


def _float(text: str) -> float | str:
    number = float(text.replace("_", ""))
    return number if math.isfinite(number) else text


def tagged(tag: str, text: str) -> Scalar:
    """Resolve a scalar with a tag. With an unknown tag, it is text."""
    name = tag.removeprefix(TAGS) if tag.startswith(TAGS) else ""
    if name == "binary":
        try:
            content = base64.b64decode(re.sub("[\r\n]", "", text), validate=True)
        except ValueError:
            raise ValueError("!!binary needs base64") from None
        return well_formed(content.decode(errors="surrogateescape"))
    if name == "timestamp" and not _DATE.fullmatch(text):
        raise ValueError(f"{text!r} is no !!timestamp")
    if name not in _TYPES:
        return text
    resolved = plain(text)
    if type(resolved) not in _TYPES[name] or (name == "float" and _is_beyond_int64(resolved)):
        raise ValueError(f"{text!r} is no !!{name}")
    return float(resolved) if name == "float" and isinstance(resolved, int) else resolved


def _is_beyond_int64(scalar: Scalar) -> bool:
    return type(scalar) is int and scalar not in _INT64


def as_value(scalar: Scalar) -> Scalar:
    """The JSON value of a resolved scalar."""
    if _is_beyond_int64(scalar):
        scalar = float(str(scalar))
    if not isinstance(scalar, float):
        return scalar
    if not math.isfinite(scalar):
        raise ValueError(f"{scalar} is not a JSON number")
    # Go writes the shortest digits, and no exponent below 1e21.
    return int(Decimal(repr(scalar))) if scalar.is_integer() and abs(scalar) < 1e21 else scalar


def json_number(text: str) -> Scalar:
    """The value of a number in a JSON file."""
    return as_value(int(text) if len(text) <= 20 and text.lstrip("-").isdigit() else float(text))


def as_key(scalar: object) -> str:
    """The JSON key of a resolved scalar."""
    if isinstance(scalar, str):
        return scalar
    if isinstance(scalar, float):
        return _float_key(scalar)
    if isinstance(scalar, int) and scalar in _INT64:
        return str(scalar).lower()
    raise ValueError("a key must be text, a number or a boolean; put it in quotes")


def _float_key(number: float) -> str:
    """The shortest text that gives the same number of 32 bits."""
    single = _single(number)
    if not math.isfinite(single):
        return str(single).replace("inf", ".inf").replace("nan", ".nan")
    text = next(text for places in range(9) if _single(float(text := f"{single:.{places}e}")) == single)
    return format(Decimal(text), "f") if -4 <= int(text.partition("e")[2]) < 6 else text


def _single(number: float) -> float:
    try:
        return float(struct.unpack("<f", struct.pack("<f", number))[0])
    except OverflowError:
        return math.copysign(math.inf, number)
