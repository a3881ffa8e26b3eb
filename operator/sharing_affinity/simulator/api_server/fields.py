"""Checks the names and types of fields in Kubernetes' own kinds, and finds where a misplaced field belongs.

`python -m tools.kubernetes_fields` writes the table of fields. A type is the name of a scalar or of a table,
with ``[]`` in front for a list and ``{}`` for a map.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cache
from importlib import resources
from typing import Any, Final, NamedTuple

from sharing_affinity.api import KubernetesVersion, parse_kubernetes_version
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.spelling import misspelt

type Path = tuple[str | int, ...]
UNKNOWN_FIELD: Final = "unknown field"
MISSING: Final = "is missing"
_EACH: Final = -1
"""In a path of the table, any entry of a list."""
_SCALARS: Final[dict[str, tuple[tuple[type, ...], str]]] = {
    "string": ((str,), "a string"),
    "integer": ((int,), "a whole number"),
    "boolean": ((bool,), "true or false"),
    "intOrString": ((int, str), "a whole number or a string"),
    "quantity": ((int, float, str), "a quantity"),
    "object": ((dict,), "an object"),
}
_NOUNS: Final = {str: "a string", bool: "a boolean", list: "a list", dict: "an object"}


class Problem(NamedTuple):
    """Something that the API server refuses."""

    path: str
    text: str
    may_be_newer: bool = False
    """Whether a later version of Kubernetes may accept it."""
    misleads: bool = False
    """Whether a simulation of the object would lack something that its author has written."""


class _Table(NamedTuple):
    version: KubernetesVersion
    types: dict[str, dict[str, str]]
    required: dict[str, list[str]]


@cache
def _table() -> _Table:
    content = json.loads(resources.files(__package__).joinpath("fields.json").read_text(encoding="utf-8"))
    types = content["types"].items()
    return _Table(
        parse_kubernetes_version(content["version"]),
        {name: {field: of.rstrip("!") for field, of in fields.items()} for name, fields in types},
        {name: [field for field, of in fields.items() if of.endswith("!")] for name, fields in types},
    )


def version() -> KubernetesVersion:
    """Return the version of Kubernetes whose fields are known."""
    return _table().version


def problems(raw: Mapping[str, Any]) -> Iterator[Problem]:
    """Find unknown fields, and values of a wrong type."""
    for path, value, expected in _faults(raw, raw["kind"], ()):
        if _is_unknown(value, expected):
            yield _unknown(raw, path, value, expected)
        else:
            yield _wrong_type(raw, path, value, expected)


def has_wrong_types(raw: Mapping[str, Any]) -> bool:
    """Whether a known field has a value of a wrong type."""
    return not all(_is_unknown(value, of) for _, value, of in _faults(raw, raw["kind"], ()))


def _is_unknown(value: Any, of: str) -> bool:
    return of in _table().types and isinstance(value, dict)


def missing(value: Any, of: str, path: Path = ()) -> Iterator[Problem]:
    """Find the required fields that a value of the right type lacks."""
    if of.startswith("[]"):
        for index, item in enumerate(value):
            yield from missing(item or {}, of[2:], (*path, index))
    elif fields := _table().types.get(of):
        for field in _table().required[of]:
            if value.get(field) in (None, "", []):
                yield Problem(_text((*path, field)), MISSING, may_be_newer=True)
        for field, item in value.items():
            if field in fields and item is not None:
                yield from missing(item, fields[field], (*path, field))


def _faults(value: Any, of: str, path: Path) -> Iterator[tuple[Path, Any, str]]:
    """Yield path, value and type of each wrong value. An unknown field comes with its object instead."""
    if value is None:
        return
    if of in _SCALARS:
        if type(value) not in _SCALARS[of][0] or (of == "quantity" and not _is_quantity(value)):
            yield path, value, of
    elif not _is_collection(value, of):
        yield path, value, of
    elif (fields := _table().types.get(of)) is None:
        for key, item in enumerate(value) if isinstance(value, list) else value.items():
            yield from _faults(item, of[2:], (*path, key))
    else:
        for field, item in value.items():
            if (inner := fields.get(field)) is None:
                yield (*path, field), value, of
            elif inner != "string" or type(item) is not str:
                yield from _faults(item, inner, (*path, field))


def _is_collection(value: object, of: str) -> bool:
    return isinstance(value, list if of.startswith("[]") else dict)


def _is_quantity(value: object) -> bool:
    try:
        quantity.parse(str(value).strip())
    except quantity.QuantityError:
        return False
    return True


def _fits(value: Any, of: str) -> bool:
    """Whether a value has this type at its top. A second mistake further down does not count."""
    depth = 2 if of.startswith("[]") else 1
    return not any(len(path) <= depth for path, _, _ in _faults(value, of, ()))


def _unknown(raw: Mapping[str, Any], path: Path, owner: dict[str, Any], of: str) -> Problem:
    field, known = str(path[-1]), _table().types[of]
    meant = misspelt(field, (name for name in known if name not in owner))
    if not (meant and _fits(owner[field], known[meant])) and (advice := _move(raw, path, owner[field])):
        return Problem(_text(path), UNKNOWN_FIELD + advice, misleads=True)
    if meant:
        return Problem(_text(path), f'{UNKNOWN_FIELD}; did you mean "{meant}"?')
    return Problem(_text(path), UNKNOWN_FIELD, may_be_newer=True)


def _wrong_type(raw: Mapping[str, Any], path: Path, value: Any, of: str) -> Problem:
    wanted = _SCALARS[of][1] if of in _SCALARS else "a list" if of.startswith("[]") else "an object"
    text = f"is {_NOUNS.get(type(value), 'a number')}, not {wanted}"
    if of.startswith("[]") and not isinstance(value, list):
        text += '; begin each entry with "- "'
    elif isinstance(value, dict | list) and isinstance(path[-1], str):
        text += _move(raw, path, value)  # a field that has slipped into a map, such as labels
    return Problem(_text(path), text)


@cache
def _places(kind: str) -> dict[str, list[tuple[Path, str]]]:
    """By the name of a field: the paths of the objects that may have it, each with its type there."""
    found: dict[str, list[tuple[Path, str]]] = defaultdict(list)
    pending: list[tuple[Path, str]] = [((), kind)]
    for path, of in pending:
        for field, inner in _table().types.get(of, {}).items():
            found[field].append((path, inner))
            each = (_EACH,) if inner.startswith("[]") else ()
            pending.append(((*path, field, *each), inner.removeprefix("[]")))
    return dict(found)


def _move(raw: Mapping[str, Any], path: Path, value: Any) -> str:
    """Advise on the nearest place where a field is known, and not yet set. Empty if there is none."""
    here, field = path[:-1], str(path[-1])
    places = _places(raw["kind"]).get(field, ())
    ranked = []
    for place in (place for place, of in places if _fits(value, of)):
        common = 0
        while common < min(len(here), len(place)) and _is_step(here[common], place[common]):
            common += 1
        target, owner, absent = _follow(raw, (*here[:common], *place[common:]), field)
        distance = sum(isinstance(step, str) for step in (*here[common:], *place[common:]))
        # Many objects have a name or a key, so only a near place is likely.
        if owner.get(field) is None and (distance + absent <= 3 or len(places) <= 3):
            ranked.append((distance + absent, absent, len(target), _text(target), next(iter(owner), "")))
    if not ranked:
        return ""
    *_, where, neighbour = min(ranked)
    return f"; move it to {where or 'the top level'}" + (f", beside {neighbour}" if neighbour else "")


def _is_step(step: str | int, of_table: str | int) -> bool:
    return step == of_table or (of_table == _EACH and isinstance(step, int))


def _follow(raw: Any, place: Path, field: str) -> tuple[Path, Mapping[str, Any], int]:
    """Return a place with its indexes, the object there, and how many of its parents do not exist."""
    steps: list[str | int] = []
    absent = 0
    for step in place:
        if isinstance(step, str):
            absent += not isinstance(raw, dict) or step not in raw
            raw = raw.get(step) if isinstance(raw, dict) else None
        else:
            entries = raw if isinstance(raw, list) else []
            lacking = (i for i, one in enumerate(entries) if isinstance(one, dict) and field not in one)
            step = next(lacking, 0) if step == _EACH else step
            raw = entries[step] if entries else None
        steps.append(step)
    return tuple(steps), raw if isinstance(raw, dict) else {}, absent


def _text(path: Path) -> str:
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path).removeprefix(".")
