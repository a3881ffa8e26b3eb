"""Finds the line of a field.

Reading notes only where each object begins. For a message, that one object is parsed again. So lines cost
nothing without a problem, and many problems cost no more than a second reading.
"""

import re
from array import array
from bisect import bisect_left
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from typing import Any

import yaml

from sharing_affinity.simulator.files import parsing, yaml_values
from sharing_affinity.simulator.files.sources import Source
from sharing_affinity.simulator.files.yaml_values import Parsed

type _Fields = dict[str, tuple[int, "_Fields", str]]
"""For each key or ``[index]``: the lines since the start of the object, the fields below, and the text of a
scalar."""


class Lines:
    """The lines of one file."""

    def __init__(self, source: Source) -> None:
        self.file, self._text = source
        self._items: dict[int, tuple[int, ...]] = {}
        self._fields: dict[int, _Fields] = {}

    @cached_property
    def _breaks(self) -> array[int]:
        return array("L", (found.start() for found in re.finditer("\n", self._text)))

    def at(self, offset: int) -> str:
        """``file:line`` of an offset in the text."""
        return f"{self.file}:{self._line(offset)}"

    def of(self, document: Parsed, path: str) -> int:
        """Return the line of a JSON path in a document, or of the nearest parent that exists."""
        return self._find(document, path)[0]

    def repeated_fields(self, document: Parsed) -> list[tuple[int, str]]:
        """Return line and name of each field that replaces an earlier one of the same object."""
        _, repeated = self._parse_again(document.offset)
        return [(self._line(document.offset) + below, name) for below, name in repeated]

    def spelling(self, document: Parsed, path: str) -> str:
        """Return the scalar at a JSON path as it is written. Empty if there is none."""
        return self._find(document, path)[1]

    def _find(self, document: Parsed, path: str) -> tuple[int, str]:
        offset = document.offset
        if item := re.match(r"items\[(\d+)\]\.?", path):
            if offset not in self._items:
                self._items[offset] = document.items or parsing.json_items(self._text, offset)
            offset, path = self._items[offset][int(item[1])], path[item.end() :]
        line, below, text = self._line(offset), 0, ""
        fields = self._fields_at(offset) if path else {}
        while path and fields:
            # Keys may contain dots, so try the longest key first.
            ends = [found.start() for found in re.finditer(r"[.\[]|$", path)]
            end = next((end for end in reversed(ends) if path[:end] in fields), None)
            if end is None:
                break
            (below, fields, text), path = fields[path[:end]], path[end:].removeprefix(".")
        return line + below, "" if path else text

    def _line(self, offset: int) -> int:
        return bisect_left(self._breaks, min(offset, len(self._text) - 1)) + 1

    def _fields_at(self, offset: int) -> _Fields:
        if offset not in self._fields:
            self._fields[offset], _ = self._parse_again(offset)
        return self._fields[offset]

    def _parse_again(self, offset: int) -> tuple[_Fields, list[tuple[int, str]]]:
        """Return the fields of the object at an offset, and the repeated ones. Lines count from its start."""
        fields: _Fields = {}
        repeated: list[tuple[int, str]] = []
        line = self._line(offset)
        column = offset - (self._breaks[line - 2] + 1 if line > 1 else 0)
        next_event = yaml_values.events(self._text, offset, 0 if self._text[offset] == "{" else column)
        # What follows the object need not be valid from here.
        with suppress(yaml.YAMLError):
            next_event(), next_event()
            _note(next_event, next_event(), fields, repeated)
        return fields, repeated


def _note(
    next_event: Callable[[], Any], start: Any, fields: _Fields, repeated: list[tuple[int, str]]
) -> None:
    """Add the fields of the value that begins with an event."""
    if not isinstance(start, yaml.CollectionStartEvent):
        return
    while not isinstance(event := next_event(), yaml.CollectionEndEvent):
        is_key = isinstance(start, yaml.MappingStartEvent)
        below: _Fields = {}
        key = getattr(event, "value", "") if is_key else f"[{len(fields)}]"
        value = next_event() if is_key else event
        if key in fields:
            repeated.append((event.start_mark.line, key))
        fields[key] = event.start_mark.line, below, getattr(value, "value", "")
        _note(next_event, value, below, repeated)
