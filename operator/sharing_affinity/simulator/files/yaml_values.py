"""Builds JSON values from the events of libyaml, as kubectl does.

kubectl's parser is a port of libyaml, so both have one grammar. Only the step from events to values is our
own, because no library does it within 1.5 times the CPU time and memory. To read a dump of 200 nodes,
PyYAML's ``CSafeLoader`` needs six times the memory and eight times the CPU time. ryaml and yaml-rs are
faster, but need twice the memory, and give scalars other meanings than kubectl.

An alias is the same Python object as its anchor. So nobody may change a value in place.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import yaml
from yaml import AliasEvent, MappingEndEvent, MappingStartEvent, ScalarEvent, SequenceEndEvent

from sharing_affinity.simulator.files import limits, scalars

_MERGE: Final = scalars.TAGS + "merge"
TOO_DEEP: Final = f"lists and objects are nested too deeply: more than {limits.DEPTH} levels"


class TextError(ValueError):
    """A problem at an offset in the text."""

    def __init__(self, offset: int, problem: str) -> None:
        super().__init__(problem)
        self.offset = offset


class _Tail:
    """A stream of the text from an offset, without a copy of it. The first line gets ``indent`` blanks."""

    def __init__(self, text: str, offset: int, indent: int) -> None:
        self._text, self._offset, self._blanks = text, offset, " " * indent

    def read(self, size: int = 4096, /) -> str:
        piece, self._blanks = self._blanks + self._text[self._offset : self._offset + size], ""
        self._offset += size
        return piece


def events(text: str, offset: int, indent: int = 0) -> Callable[[], Any]:
    """A function that returns the next event of the text from an offset. It raises `yaml.YAMLError`."""
    next_event: Callable[[], Any] = yaml.CBaseLoader(_Tail(text, offset, indent)).get_event
    return next_event


def _likely_cause(text: str, offset: int) -> str:
    """Name what editors and web pages put into YAML, and what is hard to see there."""
    if text.startswith("\t", offset):
        return "; indent with blanks, not with tabs"
    if text.startswith("```", offset):
        return "; remove the Markdown fence"
    near = "".join(text[max(offset - 1000, 0) : offset + 1].split("\n")[-2:])
    return "; replace the no-break space on this line or the one above" if "\xa0" in near else ""


class Parsed(NamedTuple):
    """A document, with its offset and the offsets of its ``items`` if these are known."""

    value: Any
    offset: int
    items: tuple[int, ...] = ()
    second_kind: int | None = None
    """The offset of a second field ``kind``, which stands for an object that is lost."""


@dataclass(slots=True)
class Repeated:
    """What the aliases of all files have repeated so far."""

    values: int = 0
    characters: int = 0


class _Plain(dict[str, Any]):
    """The values of plain scalars. Most of them occur many times, and then share their memory."""

    def __missing__(self, text: str) -> Any:
        value = self[text] = scalars.as_value(scalars.plain(text))
        return value


class _Keys(dict[str, str]):
    def __missing__(self, text: str) -> str:
        key = self[text] = scalars.as_key(scalars.plain(text))
        return key


class _Anchor:
    __slots__ = ("closed", "value")

    def __init__(self) -> None:
        self.closed = False
        self.value: Any = None


class Builder:
    """Reads the documents of a text from an offset."""

    def __init__(self, text: str, offset: int, repeated: Repeated) -> None:
        self._text, self._offset, self._repeated = text, offset, repeated
        self._next = events(text, offset)
        self._plain, self._keys = _Plain(), _Keys()
        self._anchors: dict[str, _Anchor] = {}
        self._sizes: dict[int, tuple[Any, int, int, int]] = {}
        self._items: dict[int, int] = {}
        self._second_kind: int | None = None

    def documents(self) -> Iterator[Parsed]:
        """Raises :class:`TextError`."""
        try:
            while not isinstance(event := self._next(), yaml.StreamEndEvent):
                if isinstance(event, yaml.DocumentStartEvent):
                    yield self._document(self._next())
        except yaml.MarkedYAMLError as error:
            offset = self._offset + (error.problem_mark.index if error.problem_mark else 0)
            problem = f"not YAML: {error.problem or error.context}{_likely_cause(self._text, offset)}"
            # Newer versions of libyaml have a limit of their own, and look ahead.
            raise TextError(offset, TOO_DEEP if "nesting depth" in problem else problem) from None
        except yaml.reader.ReaderError as error:
            offset = self._text.find(chr(error.character), self._offset)
            raise TextError(offset, f"not YAML: has the control character U+{error.character:04X}") from None

    def _document(self, event: Any) -> Parsed:
        self._anchors, self._sizes, self._items, self._second_kind = {}, {}, {}, None
        value, offset = self._value(event, 1), self._at(event)
        items = value.get("items") if isinstance(value, dict) else None
        offsets = (
            tuple(self._items.get(id(item), offset) for item in items) if isinstance(items, list) else ()
        )
        return Parsed(value, offset, offsets, self._second_kind)

    def _at(self, event: Any) -> int:
        return self._offset + int(event.start_mark.index)

    def _value(self, event: Any, level: int) -> Any:
        kind = type(event)
        if kind is ScalarEvent or kind is AliasEvent:
            return self._converted(event, level, scalars.as_value)
        if level > limits.DEPTH:
            raise TextError(self._at(event), TOO_DEEP)
        if event.anchor is None:
            return self._mapping(level) if kind is MappingStartEvent else self._sequence(level)
        anchor = self._anchors[event.anchor] = _Anchor()
        anchor.value = self._mapping(level) if kind is MappingStartEvent else self._sequence(level)
        anchor.closed = True
        return anchor.value

    def _mapping(self, level: int) -> dict[str, Any]:
        # Nearly all time is spent here, so the usual scalars need no further call.
        found: dict[str, Any] = {}
        next_event, plain, keys = self._next, self._plain, self._keys
        try:
            while type(event := next_event()) is not MappingEndEvent:
                if type(event) is not ScalarEvent:
                    key = self._key(event, level)
                elif event.value == "<<" and (event.implicit[0] or event.tag == _MERGE):
                    self._merge(found, next_event(), level)
                    continue
                elif event.style or event.anchor or event.tag:
                    key = self._key(event, level)
                else:
                    key = keys[event.value]
                if level == 1 and key == "kind" and key in found and not self._anchors:
                    self._second_kind = self._at(event)
                event = next_event()
                if type(event) is not ScalarEvent or event.anchor or event.tag:
                    found[key] = self._value(event, level + 1)
                else:
                    found[key] = event.value if event.style else plain[event.value]
        except TextError:
            raise
        except ValueError as error:
            raise TextError(self._at(event), str(error)) from None
        return found

    def _sequence(self, level: int) -> list[Any]:
        found = []
        while type(event := self._next()) is not SequenceEndEvent:
            found.append(self._value(event, level + 1))
            if level == 2 and type(event) is MappingStartEvent:
                self._items[id(found[-1])] = self._at(event)
        return found

    def _key(self, event: Any, level: int) -> str:
        if type(event) not in (ScalarEvent, AliasEvent):
            raise TextError(self._at(event), "a key cannot be a list or an object; render templates first")
        return str(self._converted(event, level, scalars.as_key))

    def _merge(self, found: dict[str, Any], event: Any, level: int) -> None:
        """A merge replaces the keys before it. Of several merged objects, the first one wins."""
        value = self._value(event, level + 1)
        for merged in reversed(value) if type(event) is yaml.SequenceStartEvent else (value,):
            if not isinstance(merged, dict):
                raise TextError(self._at(event), "<< needs an object, or a list of objects")
            found.update(merged)

    def _converted(self, event: Any, level: int, convert: Callable[[Any], Any]) -> Any:
        try:
            return convert(self._alias(event, level) if type(event) is AliasEvent else self._scalar(event))
        except ValueError as error:
            raise TextError(self._at(event), str(error)) from None

    def _scalar(self, event: Any) -> scalars.Scalar:
        if event.tag:
            value = scalars.tagged(event.tag, event.value)
        else:
            value = event.value if event.style else scalars.plain(event.value)
        if event.anchor:
            anchor = self._anchors[event.anchor] = _Anchor()
            anchor.value, anchor.closed = value, True
        return value

    def _alias(self, event: Any, level: int) -> Any:
        anchor = self._anchors.get(event.anchor)
        if anchor is None:
            raise ValueError(f"alias *{event.anchor} has no anchor before it in this document")
        if not anchor.closed:
            raise ValueError(f"alias *{event.anchor} stands inside of its own anchor")
        values, characters, levels = self._size(anchor.value)
        if level + levels - 1 > limits.DEPTH:
            raise ValueError(TOO_DEEP)
        self._repeated.values += values
        self._repeated.characters += characters
        if self._repeated.values > limits.ALIAS_VALUES or self._repeated.characters > limits.ALIAS_CHARACTERS:
            most = f"{limits.ALIAS_VALUES:,} values or {limits.ALIAS_CHARACTERS >> 20} MiB"
            raise ValueError(f"aliases repeat too much: more than {most}")
        return anchor.value

    def _size(self, value: Any) -> tuple[int, int, int]:
        """Count values, characters and levels. Each list and object is visited once."""
        if not isinstance(value, dict | list):
            return 1, len(value) if isinstance(value, str) else 0, 0
        if id(value) not in self._sizes:
            values, characters, levels = 1, sum(map(len, value)) if isinstance(value, dict) else 0, 0
            for size in map(self._size, value.values() if isinstance(value, dict) else value):
                values, characters, levels = values + size[0], characters + size[1], max(levels, size[2])
            self._sizes[id(value)] = value, values, characters, levels + 1
        return self._sizes[id(value)][1:]
