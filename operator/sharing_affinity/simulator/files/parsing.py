"""Splits a text into documents: JSON values, YAML, or one JSON value and then YAML, as in kubectl.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/apimachinery/pkg/util/yaml/decoder.go
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final, NoReturn

from kubernetes_cel.values import well_formed
from sharing_affinity.simulator.files import limits, scalars
from sharing_affinity.simulator.files.yaml_values import TOO_DEEP, Builder, Parsed, Repeated, TextError

_VISIBLE: Final = re.compile(r"[^\s\ufeff]|\Z")
_AFTER_PUNCTUATION: Final = re.compile(r"[^\s,:]")
_JSON_OBJECT: Final = re.compile(r'\{\s*["/]')
_SURROGATE: Final = re.compile(r"\\u[dD][89a-fA-F]")


def _no_constant(name: str) -> NoReturn:
    raise json.JSONDecodeError(f"{name} is no number", "", 0)


_decode: Final = json.JSONDecoder(
    parse_float=scalars.json_number, parse_int=scalars.json_number, parse_constant=_no_constant
).raw_decode


def documents(text: str, repeated: Repeated) -> Iterator[Parsed]:
    """Raises :class:`TextError`."""
    end = count = 0
    not_json: TextError | None = None
    while (offset := _next(_VISIBLE, text, end)) < len(text) and text[offset] in '{["':
        try:
            value, after = _decode(text, offset)
        except json.JSONDecodeError as error:
            not_json = TextError(max(error.pos, offset), f"not JSON: {error.msg}")
            break
        except RecursionError:
            raise TextError(offset, TOO_DEEP) from None
        except ValueError as error:
            raise TextError(offset, str(error)) from None
        if text.startswith(":", _next(_VISIBLE, text, after)):
            break  # a YAML key in quotes
        if _is_too_deep(value):
            raise TextError(offset, TOO_DEEP)
        end, count = after, count + 1
        yield Parsed(_mended(value) if _SURROGATE.search(text, offset, end) else value, offset)
    if offset == len(text):
        return
    if not_json and count > 1:
        raise not_json
    try:
        yield from Builder(text, end, repeated).documents()
    except TextError as error:
        meant_json = _JSON_OBJECT.match(text, offset) and text.find("\n---", offset) < 0
        raise (not_json if not_json and meant_json and str(error).startswith("not YAML") else error) from None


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
