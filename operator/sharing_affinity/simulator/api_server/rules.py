"""What every rule of the API server needs: parts of an object with their paths, and the forms of names.

The types of the fields are checked before, so no rule has to.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from sharing_affinity.api.keys import shorten, some
from sharing_affinity.process.command_errors import suggestion
from sharing_affinity.simulator.api_server.fields import MISSING, Problem

type Problems = Iterator[Problem]


class Form(NamedTuple):
    pattern: str
    noun: str

    def fits(self, text: str) -> bool:
        return re.fullmatch(self.pattern, text) is not None


_WORD: Final = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
DOMAIN: Final = rf"{_WORD}(\.{_WORD})*"
_VALUE: Final = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_ENDS: Final = "with a letter or digit at each end"
SHORT_NAME: Final = Form(
    rf"(?=.{{1,63}}$){_WORD}", f'name: use at most 63 lower-case letters, digits and "-", {_ENDS}'
)
NAME: Final = Form(
    rf"(?=.{{1,253}}$){DOMAIN}", f'name: use at most 253 lower-case letters, digits, "-" and ".", {_ENDS}'
)
DRIVER: Final = Form(rf"(?i)(?=.{{1,63}}$){DOMAIN}", "name of a driver, such as gpu.example.com")
LABEL_KEY: Final = Form(
    rf"((?=[^/]{{1,253}}/){DOMAIN}/)?{_VALUE}", "key of a label, such as tier or example.com/tier"
)
LABEL_VALUE: Final = Form(
    f"({_VALUE})?", f'value of a label: use at most 63 letters, digits, "-", "_" and ".", {_ENDS}'
)


class Part(NamedTuple):
    """An object in a manifest. Null counts as absent, as in the API server."""

    data: Mapping[str, Any]
    path: str = ""

    def at(self, field: str) -> str:
        return f"{self.path}.{field}".strip(".")

    def get(self, field: str) -> Any:
        return self.data.get(field)

    def has(self, field: str) -> bool:
        return self.data.get(field) is not None

    def obj(self, path: str) -> Part:
        field, _, rest = path.partition(".")
        inner = Part(self.get(field) or {}, self.at(field))
        return inner.obj(rest) if rest else inner

    def each(self, *fields: str) -> list[Part]:
        return [
            Part(item or {}, self.at(f"{field}[{index}]"))
            for field in fields
            for index, item in enumerate(self.get(field) or ())
        ]

    def invalid(self, field: str, text: str) -> Problem:
        """Describe a value that a later version of Kubernetes may allow."""
        return Problem(self.at(field), text, may_be_newer=True)

    def require(self, *fields: str) -> Problems:
        yield from (self.invalid(field, MISSING) for field in fields if self.get(field) in (None, "", []))

    def form(self, field: str, form: Form) -> Problems:
        if (text := self.get(field)) and not form.fits(text):
            yield self.invalid(field, f'"{shorten(text)}" is no valid {form.noun}')

    def choice(self, field: str, *allowed: str) -> Problems:
        if (text := self.get(field)) and text not in allowed:
            yield self.invalid(field, f"must be {' or '.join(allowed)}")

    def at_most(self, field: str, count: int) -> Problems:
        if len(self.get(field) or ()) > count:
            yield self.invalid(field, f"must have at most {count} entries")

    def one_of(self, *fields: str) -> Problems:
        if sum(self.get(field) not in (None, "", []) for field in fields) != 1:
            yield self.invalid("", f"needs exactly one of {' and '.join(fields)}")


def names(parts: Sequence[Part]) -> Problems:
    """Check the names of the entries of a list."""
    seen = set()
    for part in parts:
        yield from part.form("name", SHORT_NAME)
        if (name := part.get("name")) and name in seen:
            yield Problem(part.at("name"), f'"{shorten(name)}" is used twice')
        seen.add(name)


def reference(path: str, name: str, known: Collection[str], among: str) -> Problems:
    """Check that a name is one of those of a list."""
    if name not in known:
        found = sorted(filter(None, known))
        hint = suggestion(name, found) or (f" (found: {some(found)})" if found else ", which is empty")
        yield Problem(path, f'"{shorten(name)}" is not in {among}{hint}', misleads=True)


def labels(part: Part) -> Problems:
    """Check a map of labels."""
    for key in part.data:
        if not LABEL_KEY.fits(key):
            yield part.invalid(key, f"is no valid {LABEL_KEY.noun}")
        yield from part.form(key, LABEL_VALUE)
