"""Node selectors and label selectors, with the semantics of upstream.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/apimachinery/pkg/labels/selector.go
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.parsing.reader import Reader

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


@dataclass(frozen=True, slots=True)
class Requirement:
    """``key operator values``, for nodes (In, NotIn, Exists, DoesNotExist, Gt, Lt) or other objects."""

    key: str
    operator: str
    values: tuple[str, ...]

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether labels satisfy the requirement. An unknown operator never matches."""
        present = self.key in labels
        value = labels.get(self.key, "")
        match self.operator:
            case "In":
                return present and value in self.values
            case "NotIn":
                return not present or value not in self.values
            case "Exists":
                return present
            case "DoesNotExist":
                return not present
            case "Gt" | "Lt":
                return present and self._compares(value)
        return False

    def _compares(self, value: str) -> bool:
        if len(self.values) != 1:
            return False
        try:
            left, right = int(value), int(self.values[0])
        except ValueError:
            return False
        return left > right if self.operator == "Gt" else left < right


@dataclass(frozen=True, slots=True)
class Term:
    """A term of a node selector. All expressions and fields have to match. An empty term matches nothing."""

    expressions: tuple[Requirement, ...]
    fields: tuple[Requirement, ...]

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        if not self.expressions and not self.fields:
            return False
        return all(r.matches(labels) for r in self.expressions) and all(
            r.key == "metadata.name" and r.matches({"metadata.name": name}) for r in self.fields
        )


@dataclass(frozen=True, slots=True)
class NodeSelector:
    """A node selector. One matching term is enough."""

    terms: tuple[Term, ...]

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        return any(term.matches(name, labels) for term in self.terms)

    def single_node(self) -> str | None:
        """The node, if the selector names exactly one, otherwise ``None``."""
        if len(self.terms) == 1 and not self.terms[0].expressions and len(self.terms[0].fields) == 1:
            only = self.terms[0].fields[0]
            if only.key == "metadata.name" and only.operator == "In" and len(only.values) == 1:
                return only.values[0]
        return None


def read_node_selector(reader: Reader) -> NodeSelector:
    return NodeSelector(reader.many("nodeSelectorTerms", read_term))


def unknown_in_node_selector(reader: Reader) -> Iterator[str]:
    """Find the fields of a node selector that `read_node_selector` does not read."""
    yield from reader.unknown("nodeSelectorTerms")
    for term in reader.each("nodeSelectorTerms"):
        yield from term.unknown("matchExpressions", "matchFields")
        for requirement in (*term.each("matchExpressions"), *term.each("matchFields")):
            yield from requirement.unknown("key", "operator", "values")


def read_term(reader: Reader) -> Term:
    return Term(
        reader.many("matchExpressions", read_requirement), reader.many("matchFields", read_requirement)
    )


def read_requirement(reader: Reader) -> Requirement:
    return Requirement(reader.text("key"), reader.text("operator"), reader.texts("values"))


@dataclass(frozen=True, slots=True)
class LabelSelector:
    """A label selector. Empty selects everything."""

    requirements: tuple[Requirement, ...]

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(requirement.matches(labels) for requirement in self.requirements)


def read_label_selector(reader: Reader) -> LabelSelector:
    exact = tuple(Requirement(k, "In", (v,)) for k, v in sorted(reader.text_map("matchLabels").items()))
    return LabelSelector(exact + reader.many("matchExpressions", read_requirement))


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
