"""Extractors: which values of a claim's configs have to agree, in the shape of upstream's API.

    - {name: subnet, apiGroup: networking.example.com, kind: NICConfig, expression: parameters.subnetID}

An extractor reads only configs of its ``apiGroup`` and ``kind``; ``*``, the default, stands for all. The form
of the KEP has neither field: there the expression tells configs apart.

A SharingAffinityDriver describes a driver that was written without sharing affinity. So it can also say what
the driver does without a config (``default``), and with several (``configPrecedence``). With
``preferred``, a key only orders devices. It can name a ``field`` or a ``podLabel`` in place of an
``expression``.

A `field` stands for an expression, so locks, costs and messages have one mechanism. Only a
SharingAffinityDriver has it. A SharingAffinitySlice keeps the shape of the KEP, and adds only ``default``:
see :class:`OptionalExtractor`.
"""

from __future__ import annotations

import json
import re
import sys
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import astuple, dataclass, fields, replace
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.keys import ABSENT, KeyMap
from sharing_affinity.api.parsing.reader import Reader

ANY: Final = "*"
FIELDS: Final = ("name", "apiGroup", "kind", "expression")
FIELD: Final = "field"
POD_LABEL: Final = "podLabel"
DEFAULT: Final = "default"
PRECEDENCE: Final = "configPrecedence"
PREFERRED: Final = "preferred"
LAST: Final = "Last"
MAX_DEFAULT: Final = 1024
MAX_NAME: Final = 63
MAX_GROUP: Final = 253
MAX_KIND: Final = 63
_NAME = re.compile(r"([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9_]([-A-Za-z0-9_.]*[A-Za-z0-9_])?")
_GROUP = re.compile(r"\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_PATH = re.compile(r"[-A-Za-z0-9_/]{1,63}(\.[-A-Za-z0-9_/]{1,63}){0,15}")
_IDENTIFIER = re.compile(r"(?!(in|true|false|null)$)[A-Za-z_][A-Za-z0-9_]*")
_LABEL = re.compile(
    r"((?=[^/]{1,253}/)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?"
    r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
)
FIELD_OR_EXPRESSION: Final = "exactly one of field, expression and podLabel must be set"
NO_EXPRESSION: Final = '""'
FIELD_FORM: Final = (
    "must be the name of a field in the parameters, such as subnet, or up to 16 names with dots between "
    "them, such as network.vlan; for anything else, write an expression"
)


@dataclass(frozen=True, slots=True)
class Extractor:
    """One affinity key, the configs it is read from, and the CEL expression that produces its value."""

    name: str
    expression: str
    api_group: str = ANY
    kind: str = ANY
    default: str = ""
    """The value if no config gives one."""
    last_only: bool = False
    """Only the last config of the extractor's group and kind counts."""
    preferred: bool = False
    """The key orders devices, and is no part of the lock."""

    def reads(self, parameters: Mapping[str, Any]) -> bool:
        """Whether a config with these parameters is of the extractor's group and kind, in any version."""
        version, kind = parameters.get("apiVersion"), parameters.get("kind")
        group = version.rpartition("/")[0] if isinstance(version, str) else ""
        return self.api_group in (ANY, group) and self.kind in (ANY, kind)

    def as_json(self) -> dict[str, Any]:
        """The entry of ``sharingAffinity``. Defaults are left out: older servers drop fields they do not
        know."""
        types = {"apiGroup": self.api_group, "kind": self.kind}
        chosen = {name: value for name, value in types.items() if value != ANY}
        default = {DEFAULT: self.default} if self.default else {}
        preferred = {PREFERRED: True} if self.preferred else {}
        return {"name": self.name, **chosen, "expression": self.expression, **default, **preferred}


@dataclass(frozen=True, slots=True)
class OptionalExtractor(Extractor):
    """An extractor of a SharingAffinitySlice that has a ``default``.

    A lock names this key only if it has another value. So a claim has the same lock before and after its
    driver gains the key: on old and new nodes during a rollout, and after a rollback.
    """


@dataclass(frozen=True, slots=True)
class FieldExtractor(Extractor):
    """An extractor that was written with a ``field``. Its expression is that of :func:`expression_for`."""

    field: str = ""

    def as_json(self) -> dict[str, Any]:
        return dict(
            (FIELD, self.field) if name == "expression" else (name, value)
            for name, value in Extractor.as_json(self).items()
        )


@dataclass(frozen=True, slots=True)
class LabelExtractor(Extractor):
    """An extractor that was written with a ``podLabel``. It reads no config, so its expression is ``""``."""

    label: str = ""

    def reads(self, parameters: Mapping[str, Any]) -> bool:
        return False

    def value(self, labels: Mapping[str, str]) -> str:
        """Return the value of the key for a pod with these labels. Empty: it has none."""
        value = labels.get(self.label)
        if value == ABSENT:
            return self.default or ABSENT
        return value or self.default

    def as_json(self) -> dict[str, Any]:
        return dict(
            (POD_LABEL, self.label) if name == "expression" else (name, value)
            for name, value in Extractor.as_json(self).items()
        )


def check_label(label: str, *, has_type: bool) -> None:
    """Raise `ValueError` if a ``podLabel`` is not valid. ``has_type``: it has an apiGroup or a kind."""
    if has_type:
        raise ValueError("reads no config, so leave out apiGroup and kind")
    if not _LABEL.fullmatch(label):
        raise ValueError("must be the key of a label, such as tier or example.com/tier, without a value")


def label_keys(extractors: Iterable[Extractor]) -> dict[str, str]:
    """Return the keys that are read from pod labels, each with its label."""
    return {one.name: one.label for one in extractors if isinstance(one, LabelExtractor)}


def with_absent(labels: Mapping[str, str], names: Iterable[str]) -> Mapping[str, str]:
    """Return a pod's labels, with the value `ABSENT` for each label in ``names`` that it lacks."""
    absent = {name: ABSENT for name in names if not labels.get(name)}
    return {**labels, **absent} if absent else labels


def expression_for(field: str) -> str:
    """Return the expression that a ``field`` stands for. Raises `ValueError` if it is no path of names.

    A text, number or boolean becomes a string. Null counts as absent, as in a driver that decodes JSON.
    """
    if not _PATH.fullmatch(field):
        raise ValueError(FIELD_FORM)
    optional = plain = "parameters"
    for name in field.split("."):
        is_name = _IDENTIFIER.fullmatch(name)
        optional += f".?{name}" if is_name else f"[?{json.dumps(name)}]"
        plain += f".{name}" if is_name else f"[{json.dumps(name)}]"
    return f'{optional}.orValue(null) == null ? "" : string({plain})'


def expanded(extractor: Extractor) -> Extractor:
    """Return the same extractor, written with an expression."""
    return Extractor(*(getattr(extractor, attribute.name) for attribute in fields(Extractor)))


def for_slice(extractor: Extractor) -> Extractor:
    """Return an extractor with an expression as it is read back from a SharingAffinitySlice."""
    if not extractor.default or type(extractor) is not Extractor:
        return extractor
    return OptionalExtractor(*astuple(extractor))


def defaults_in(keys: KeyMap, extractors: Iterable[Extractor]) -> KeyMap:
    """Return the optional keys that have their default in a lock, whether or not the lock names them."""
    optional = [(one.name, one.default) for one in extractors if isinstance(one, OptionalExtractor)]
    return tuple(sorted(pair for pair in optional if dict(keys).get(*pair) == pair[1])) if optional else ()


def read_extractors(spec: Reader, unsupported: list[str]) -> tuple[Extractor, ...]:
    """The native field ``sharingAffinity``. Paths of unknown fields are added to ``unsupported``."""
    return spec.many("sharingAffinity", lambda entry: _read(entry, unsupported))


def read_slice_extractors(spec: Reader, unsupported: list[str]) -> tuple[Extractor, ...]:
    """As :func:`read_extractors`, with the ``default`` that a SharingAffinitySlice can have."""
    return spec.many(
        "sharingAffinity",
        lambda entry: for_slice(replace(_read(entry, unsupported, DEFAULT), default=entry.text(DEFAULT))),
    )


def read_driver_extractors(spec: Reader, unsupported: list[str]) -> tuple[Extractor, ...]:
    """As :func:`read_extractors`, with the fields that only a SharingAffinityDriver has."""
    precedence = spec.text(PRECEDENCE)
    if precedence not in ("", LAST):
        unsupported.append(f"{spec.at(PRECEDENCE)}: {precedence}")
    return tuple(
        read_driver_extractor(entry, unsupported, last_only=precedence == LAST)
        for entry in spec.each("sharingAffinity")
    )


def read_driver_extractor(entry: Reader, unsupported: list[str], *, last_only: bool) -> Extractor:
    """Read one entry of a SharingAffinityDriver's ``sharingAffinity``."""
    return replace(
        _read(entry, unsupported, FIELD, POD_LABEL, DEFAULT, PREFERRED),
        default=entry.text(DEFAULT),
        last_only=last_only,
        preferred=entry.flag(PREFERRED),
    )


def _read(entry: Reader, unsupported: list[str], *more_fields: str) -> Extractor:
    unsupported.extend(entry.unknown(*FIELDS, *more_fields))
    name = sys.intern(entry.text("name", None))
    group, kind = sys.intern(entry.text("apiGroup") or ANY), sys.intern(entry.text("kind") or ANY)
    if FIELD in more_fields and sum(map(entry.has, (FIELD, "expression", POD_LABEL))) != 1:
        raise entry.fail("", FIELD_OR_EXPRESSION)
    if POD_LABEL in more_fields and entry.has(POD_LABEL):
        try:
            check_label(label := entry.text(POD_LABEL), has_type=entry.has("apiGroup") or entry.has("kind"))
        except ValueError as error:
            raise entry.fail(POD_LABEL, str(error)) from None
        return LabelExtractor(name, NO_EXPRESSION, label=sys.intern(label))
    if FIELD not in more_fields or not entry.has(FIELD):
        return Extractor(name, sys.intern(entry.text("expression", None)), group, kind)
    field = entry.text(FIELD, None)
    try:
        return FieldExtractor(name, sys.intern(expression_for(field)), group, kind, field=field)
    except ValueError as error:
        raise entry.fail(FIELD, str(error)) from None


def same_extractors(one: Iterable[Extractor], other: Iterable[Extractor]) -> bool:
    """Whether both declare the same keys in the same way, in any order."""
    return sorted(one, key=str) == sorted(other, key=str)


def extractor_problems(extractors: Sequence[Extractor]) -> list[str]:
    """What the schema would refuse; expressions are not compiled."""
    times = Counter(extractor.name for extractor in extractors)
    found = [f"extractor {name!r} is declared {count} times" for name, count in times.items() if count > 1]
    for extractor in extractors:
        size = len(extractor.expression.encode())
        if len(extractor.name) > MAX_NAME or not _NAME.fullmatch(extractor.name):
            found.append(
                f"extractor name {extractor.name!r} is not a qualified name of at most {MAX_NAME} characters"
            )
        elif not 1 <= size <= names.MAX_EXPRESSION_LENGTH:
            found.append(
                f"extractor {extractor.name!r}: the expression has {size} bytes; "
                f"1 to {names.MAX_EXPRESSION_LENGTH} are allowed"
            )
        elif len(extractor.api_group) > MAX_GROUP or not _GROUP.fullmatch(extractor.api_group):
            found.append(
                f"extractor {extractor.name!r}: apiGroup {extractor.api_group!r} is neither * nor a group "
                "such as networking.example.com, without a version"
            )
        elif not 1 <= len(extractor.kind) <= MAX_KIND:
            found.append(f"extractor {extractor.name!r}: the kind needs 1 to {MAX_KIND} characters")
        elif len(extractor.default) > MAX_DEFAULT:
            found.append(f"extractor {extractor.name!r}: the default has more than {MAX_DEFAULT} characters")
    return found
