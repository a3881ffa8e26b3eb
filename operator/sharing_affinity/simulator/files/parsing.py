"""Splits a text into documents. Leading JSON objects go to `json`, and the rest of the text is YAML.

libyaml also reads JSON, but needs over twice the CPU time for a dump. It also refuses objects that follow
each other without ``---``, as kubectl and jq print them.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/apimachinery/pkg/util/yaml/decoder.go
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Final, NoReturn

import msgspec

from kubernetes_cel.values import well_formed
from sharing_affinity.simulator.files import limits, scalars
from sharing_affinity.simulator.files.yaml_values import TOO_DEEP, Builder, Parsed, Repeated, TextError

_VISIBLE: Final = re.compile(r"[^\s\ufeff]|\Z")
_AFTER_PUNCTUATION: Final = re.compile(r"[^\s,:]")
_JSON_OBJECT: Final = re.compile(r'(\[\s*)?\{\s*["/}]')
"""The start of a JSON object, or of a list of them. A slash begins a comment, for which JSON has the better
message."""
_DIGITS_TO_ZEROS: Final = bytes.maketrans(b"123456789", b"000000000")
_LONG_NUMBER: Final = b"0" * 19
_SURROGATE: Final = re.compile(r"\\u[dD][89a-fA-F]")


def _no_constant(name: str) -> NoReturn:
    raise json.JSONDecodeError(f"{name} is no number", "", 0)


_decode: Final = json.JSONDecoder(
    parse_float=scalars.json_number, parse_int=scalars.json_number, parse_constant=_no_constant
).raw_decode
_decode_line: Final = msgspec.json.Decoder(float_hook=scalars.json_number).decode


def documents(text: str, repeated: Repeated) -> Iterator[Parsed]:
    """Yield the documents of a text. Raises :class:`TextError`."""
    end = 0
    while _JSON_OBJECT.match(text, offset := _next(_VISIBLE, text, end)):
        value, end = _json_line(text, offset) or _json_value(text, offset)
        yield Parsed(value, offset)
    if offset < len(text):
        yield from Builder(text, end, repeated).documents()


def _json_line(text: str, offset: int) -> tuple[Any, int] | None:
    """Decode a JSON value that fills a line, as `_json_value` would. Returns None for any unusual text.

    msgspec is faster than `json`, and its documents share their keys, which saves a third of the memory.
    """
    if offset and text[offset - 1] != "\n":
        return None
    line = text[offset : (end := text.find("\n", offset))].encode(errors="surrogatepass")
    if end < 0 or line.count(b"{") + line.count(b"[") > limits.DEPTH:
        return None
    if _LONG_NUMBER in line.translate(_DIGITS_TO_ZEROS):  # a regular expression takes four times as long
        return None
    try:
        return _decode_line(line), end
    except ValueError:
        return None


def _json_value(text: str, offset: int) -> tuple[Any, int]:
    """Return the JSON value at an offset, and the offset of its end."""
    try:
        value, end = _decode(text, offset)
    except json.JSONDecodeError as error:
        raise TextError(max(error.pos, offset), f"not JSON: {error.msg}") from None
    except RecursionError:
        raise TextError(offset, TOO_DEEP) from None
    except ValueError as error:
        raise TextError(offset, str(error)) from None
    if _is_too_deep(value):
        raise TextError(offset, TOO_DEEP)
    if _SURROGATE.search(text, offset, end):
        value = _mended(value)
    return value, end


def _next(pattern: re.Pattern[str], text: str, offset: int) -> int:
    found = pattern.search(text, offset)
    return found.start() if found else len(text)


def _is_too_deep(value: Any) -> bool:
    level = [value] if isinstance(value, dict | list) else []
    for _ in range(limits.DEPTH):
        if not level:
            break
        level = [
            inner
            for outer in level
            for inner in (outer.values() if type(outer) is dict else outer)
            if type(inner) is dict or type(inner) is list
        ]
    return bool(level)


def _mended(value: Any) -> Any:
    """Replace halves of surrogate pairs by U+FFFD."""
    if isinstance(value, dict):
        return {_mended(key): _mended(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return list(map(_mended, value))
    return well_formed(value) if isinstance(value, str) else value


def json_items(text: str, offset: int) -> tuple[int, ...]:
    """The offsets of the ``items`` of the JSON object at an offset. The fast decoder does not report them."""
    offsets: list[int] = []
    at = _next(_AFTER_PUNCTUATION, text, offset + 1)
    while text[at] != "}":
        key, at = _decode(text, at)
        at = _next(_AFTER_PUNCTUATION, text, at)
        if key == "items" and text[at] == "[":
            offsets, at = [], at + 1
            while text[at := _next(_AFTER_PUNCTUATION, text, at)] != "]":
                offsets.append(at)
                _, at = _decode(text, at)
            at += 1
        else:
            _, at = _decode(text, at)
        at = _next(_AFTER_PUNCTUATION, text, at)
    return tuple(offsets)
