"""Parses a label selector as kubectl's ``-l`` takes it."""

from __future__ import annotations

import re
from typing import Final

from sharing_affinity.api.parsing.selectors import LabelSelector, Requirement

_NAME: Final = r"[A-Za-z0-9](?:[-\w.]{0,61}[A-Za-z0-9])?"
_KEY: Final = rf"(?:[a-z0-9][-a-z0-9.]*/)?{_NAME}"
_OPERATORS: Final = {
    "=": "In", "==": "In", "in": "In", "!=": "NotIn", "notin": "NotIn", ">": "Gt", "<": "Lt",
}  # fmt: skip
_FORMS: Final = (
    rf"({_KEY})\s*(==?|!=)\s*((?:{_NAME})?)",
    rf"({_KEY})\s*([<>])\s*([0-9]+)",
    rf"({_KEY})\s+(in|notin)\s*\(([^()]*)\)",
)


def parse_selector(text: str) -> LabelSelector:
    """Parse ``app=web,tier in (a, b),!canary``. An empty text selects everything. Raises `ValueError`."""
    parts = re.split(r",(?![^()]*\))", text) if text.strip() else []
    return LabelSelector(tuple(_requirement(part.strip()) for part in parts))


def _requirement(text: str) -> Requirement:
    if found := re.fullmatch(rf"(!?)\s*({_KEY})", text, re.ASCII):
        return Requirement(found[2], "DoesNotExist" if found[1] else "Exists", ())
    for form in _FORMS:
        if found := re.fullmatch(form, text, re.ASCII):
            values = tuple(value.strip() for value in found[3].split(","))
            if all(re.fullmatch(f"(?:{_NAME})?", value, re.ASCII) for value in values):
                return Requirement(found[1], _OPERATORS[found[2]], values)
    raise ValueError(f'"{text}" is not a requirement such as app=web, app!=web, app in (a,b), app or !app')
