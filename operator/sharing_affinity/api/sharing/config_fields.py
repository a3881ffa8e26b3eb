"""Which fields of a config an extractor reads, and which of them a config has misspelt.

Users with one namespace may not read extractors, so messages have to name the fields. They are taken from the
syntax of the expression. That is enough for advice and hints, and no lock depends on it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import lru_cache
from itertools import islice
from typing import Any, Final, NamedTuple

from kubernetes_cel import CelError
from kubernetes_cel.ast import Call, Expr, Ident, Literal, Select, children
from kubernetes_cel.parser import parse
from sharing_affinity.api.extractors import ANY, Extractor
from sharing_affinity.api.keys import shorten, some

type Path = tuple[str, ...]
VARIABLES: Final = ("parameters", "object")
"""The names by which an expression reads a config."""
_TYPE: Final = ("apiVersion", "kind")
_COMPARED: Final = 64
"""Maximum number of names to compare with a spelling, and their maximum length."""


class Condition(NamedTuple):
    """The ``apiVersion`` or ``kind`` of a config is, or is not, this value."""

    field: str
    value: str
    equal: bool


class Field(NamedTuple):
    """A field that is read from the configs which meet all ``conditions``."""

    path: Path
    conditions: tuple[Condition, ...]

    @property
    def config_type(self) -> dict[str, str]:
        return {condition.field: condition.value for condition in self.conditions if condition.equal}

    def is_read_from(self, config: Mapping[str, Any]) -> bool:
        return all((config.get(c.field) == c.value) == c.equal for c in self.conditions)


@lru_cache(maxsize=256)
def fields_of(expression: str) -> tuple[Field, ...]:
    """Find the innermost fields that an expression reads, beside ``apiVersion`` and ``kind``."""
    try:
        found = dict.fromkeys(_fields(parse(expression, {})[0], ()))
    except CelError, RecursionError:
        return ()
    outer = {field.path[:end] for field in found for end in range(len(field.path))}
    return tuple(islice((field for field in found if field.path not in outer), _COMPARED))


def plain_field(expression: str) -> str:
    """Return the ``field`` that can replace an expression, or "" if it does more than read one value."""
    found = fields_of(expression)
    if len(found) != 1 or not all(name.isidentifier() for name in found[0].path):
        return ""
    field = ".".join(found[0].path)
    plain, optional = f"parameters.{field}", f"parameters.?{field.replace('.', '.?')}"
    forms = {plain, f"string({plain})", f'{optional}.orValue("")', f'string({optional}.orValue(""))'}
    for guard in (f"has({plain})", f"{optional}.hasValue()"):
        forms |= {f'{guard}?{plain}:""', f'{guard}?string({plain}):""', f'string({guard}?{plain}:"")'}
    forms.add(f'{optional}.orValue(null)==null?"":string({plain})')
    text = re.sub(r"(?<![.?\w])object\b", "parameters", expression.replace("'", '"'))
    return field if re.sub(r'("[^"]*")|\s+', r"\1", text) in forms else ""


def _fields(node: Expr, conditions: tuple[Condition, ...]) -> Iterator[Field]:
    if path := _path(node):
        if path[0] not in _TYPE:
            yield Field(path, tuple(sorted(set(conditions))))
        return
    match node:
        case Call(function="_?_:_", args=[test, yes, no]):
            yield from _fields(test, conditions)
            yield from _fields(yes, (*conditions, *_implied(test, True)))
            yield from _fields(no, (*conditions, *_implied(test, False)))
            return
        case Call(function="_&&_" | "_||_" as operator):
            conditions += tuple(_implied(node, operator == "_&&_"))
    for child in children(node):
        yield from _fields(child, conditions)


def _path(node: Expr) -> Path | None:
    match node:
        case Ident(name=variable) if variable in VARIABLES:
            return ()
        case Call(function="orValue", target=Call() as optional, args=[Literal()]):
            return _path(optional)
        case (
            Select(operand=outer, field=name)
            | Call(function="_?._" | "_[_]" | "_[?_]", args=[outer, Literal(value=str(name))])
        ):
            return None if (path := _path(outer)) is None else (*path, name)
    return None


def _implied(test: Expr, result: bool) -> Iterator[Condition]:
    """Find what is known of a config if a test has this result."""
    match test:
        case Call(function=operator) if operator == ("_&&_" if result else "_||_"):
            for part in children(test):
                yield from _implied(part, result)
        case Call(function="_==_" | "_!=_" as operator, args=[left, Literal(value=str(value))]):
            if (path := _path(left)) and path[0] in _TYPE:
                yield Condition(path[0], value, (operator == "_==_") == result)


def _meant_for(configs: Sequence[Mapping[str, Any]], expression: str) -> Sequence[Field]:
    """Return the fields for the kind and version of these configs, or else all."""
    every = fields_of(expression)
    return [field for field in every if any(map(field.is_read_from, configs))] or every


def wanted(extractor: Extractor, configs: Sequence[Mapping[str, Any]]) -> str:
    """Name the fields and the kind of config that give a key its value, in the version of ``configs``."""
    fields = _meant_for([*filter(extractor.reads, configs)], extractor.expression)
    if not configs:  # one way is enough, so leave out the fields of special versions
        fields = [field for field in fields if "apiVersion" not in field.config_type] or fields
    by_type: dict[str, dict[str, None]] = {}
    for field in sorted(fields, key=lambda field: len(field.config_type)):
        by_type.setdefault(_config(extractor, field.config_type), {})[_quoted(field.path)] = None
    ways = []
    for where, names in by_type.items():
        noun = "fields" if len(names) > 1 else "field"
        ways.append(f"{noun} {some([*names])} in {where}")
    return " or ".join(ways[:2]) or f"a value for key {extractor.name} in {_config(extractor, {})}"


def _config(extractor: Extractor, config_type: Mapping[str, str]) -> str:
    kind, version = config_type.get("kind", extractor.kind), config_type.get("apiVersion")
    group = "" if extractor.api_group == ANY else f" (API group {extractor.api_group})"
    of_kind = "" if kind == ANY else f" of kind {kind}"
    return f"a config{of_kind}{f' (apiVersion {version})' if version else group}"


def mismatch(extractor: Extractor, config: Mapping[str, Any]) -> str:
    """Name the reason why an extractor does not read a config."""
    return "API group in apiVersion" if extractor.kind in (ANY, config.get("kind")) else "kind"


def misspellings(config: Mapping[str, Any], expression: str, others: Iterable[str]) -> Iterator[str]:
    """Name the fields that resemble an absent field of ``expression``, and that no expression reads."""
    for found, absent in misspellings_of(config, expression, others):
        yield f"field {_quoted(found)} is not read; did you mean {_quoted(absent)}?"


def misspellings_of(
    config: Mapping[str, Any], expression: str, others: Iterable[str]
) -> Iterator[tuple[Path, Path]]:
    """As `misspellings`: each field of the config, with the field of the expression."""
    read = (field.path for text in (expression, *others) for field in _meant_for([config], text))
    known = {path[: end + 1] for path in read for end in range(len(path))} | {(name,) for name in _TYPE}
    for field in _meant_for([config], expression):
        inner: Any = config
        for depth, name in enumerate(field.path):
            if not isinstance(inner, Mapping):
                break
            outer = field.path[:depth]
            if name not in inner and (typo := closest(name, [n for n in inner if (*outer, n) not in known])):
                known.add((*outer, typo))
                yield (*outer, typo), (*outer, name)
            inner = inner.get(name)


def closest(word: str, names: Iterable[str]) -> str:
    """Find the name that resembles a word, in any case and with any domain. Empty if there is none."""

    def plain(name: str) -> str:
        return name.rpartition("/")[2][:_COMPARED].lower()

    spelt = {plain(name): name for name in islice(names, _COMPARED)}
    return next((spelt[name] for name in get_close_matches(plain(word), spelt, 1)), "")


def _quoted(path: Path) -> str:
    return f'"{shorten(".".join(path))}"'
