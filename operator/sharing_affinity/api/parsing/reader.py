"""Reads untrusted JSON. Every error has the path of its field.

At start, tens of thousands of objects are read. So a path is built only for an error, and parts that many
objects share are read `once`.

The operator does not use an object with unknown fields, because they can change its meaning.
`tests/integration/api/test_api_fields.py` lists the harmless ones.
"""

import marshal
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, Final

from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.quantity import Quantity
from sharing_affinity.api.parsing.spelling import unknown_field

type Fields = Mapping[str, "Fields | None"]
"""Fields of an object, or of each object in a list. ``None`` stands for the whole value."""
_REMEMBERED: Final = 1024
"""Maximum number of cached parts of one kind."""
_WORTH_IT: Final = 4096
"""Maximum size of a cached part in bytes. Large parts are rarely equal."""
_SHORT: Final = 320
"""Maximum length of a shared string. Every name and label is shorter."""
_STRINGS: Final = 8
"""About how many different strings an object adds to the cache of `shared`."""
_NOTHING: Mapping[str, Any] = {}
_CACHES: Final[list[Any]] = []


class Reader:
    """A JSON object in a document. Its path is ``path``, relative to ``parent`` if there is one. ``index`` is
    its position in a list."""

    __slots__ = ("_index", "_parent", "_path", "data", "document")

    def __init__(
        self,
        data: Mapping[str, Any],
        path: str,
        document: tuple[str, str, str],
        parent: Reader | None = None,
        index: int = -1,
    ) -> None:
        self.data = data
        self.document = document
        self._path, self._parent, self._index = path, parent, index

    @property
    def path(self) -> str:
        if self._parent is None:
            return self._path
        here = self._parent.at(self._path)
        return here if self._index < 0 else f"{here}[{self._index}]"

    @classmethod
    def document_of(cls, raw: object, kind: str) -> Reader:
        """The root of a document. Its name is read first, so that all errors can contain it."""
        if type(raw) is not dict and not isinstance(raw, Mapping):
            raise BadObject(kind, "", "", "$", f"is {_type(raw)}, not an object")
        metadata = raw.get("metadata")
        metadata = metadata if type(metadata) is dict or isinstance(metadata, Mapping) else _NOTHING
        name, namespace = metadata.get("name"), metadata.get("namespace")
        document = (
            kind,
            namespace if isinstance(namespace, str) else "",
            name if isinstance(name, str) else "",
        )
        if raw.get("kind", kind) != kind:
            raise BadObject(*document, path="kind", problem=f"is {raw.get('kind')!r}, not {kind}")
        return cls(raw, "", document)

    def fail(self, key: str, problem: str) -> BadObject:
        return BadObject(*self.document, path=self.at(key), problem=problem)

    def at(self, key: str) -> str:
        if not key:
            return self.path or "$"
        above = self.path
        return f"{above}.{key}" if above else key

    def has(self, key: str) -> bool:
        """Whether a field is present and not null."""
        return self.data.get(key) is not None

    def obj(self, key: str) -> Reader:
        """An object. Empty if absent."""
        value = self.data.get(key)
        if value is None:
            value = _NOTHING
        # Checking the plain type first is several times faster than isinstance with an abstract class.
        if type(value) is not dict and not isinstance(value, Mapping):
            raise self.fail(key, f"is {_type(value)}, not an object")
        return Reader(value, key, self.document, self)

    def maybe(self, key: str) -> Reader | None:
        return self.obj(key) if self.data.get(key) is not None else None

    def text(self, key: str, default: str | None = "") -> str:
        """A string. With ``default=None`` it is required and must not be empty."""
        value = self.data.get(key)
        if type(value) is str and value:
            return value
        if value is None and default is not None:
            return default
        if value is None or (default is None and value == ""):
            raise self.fail(key, "is missing")
        if not isinstance(value, str):
            raise self.fail(key, f"is {_type(value)}, not a string")
        return value

    def flag(self, key: str) -> bool:
        value = self.data.get(key)
        if value is None:
            return False
        if not isinstance(value, bool):
            raise self.fail(key, f"is {_type(value)}, not true or false")
        return value

    def integer(self, key: str, default: int | None = 0) -> int:
        value = self.data.get(key)
        if value is None:
            value = default
        if value is None:
            raise self.fail(key, "is missing")
        if isinstance(value, float) and value.is_integer():
            value = int(value)
        if isinstance(value, bool) or not isinstance(value, int):
            raise self.fail(key, f"is {_type(value)}, not a whole number")
        if abs(value) > quantity.INT64_MAX:
            raise self.fail(key, "is beyond 64 bits")
        return value

    def quantity(self, key: str) -> Quantity:
        return self.as_quantity(key, self.data.get(key))

    def as_quantity(self, key: str, value: object) -> Quantity:
        if isinstance(value, bool) or not isinstance(value, str | int | float):
            raise self.fail(key, "is missing" if value is None else f"is {_type(value)}, not a quantity")
        try:
            return quantity.parse(value if isinstance(value, str) else repr(value))
        except quantity.QuantityError as error:
            raise self.fail(key, str(error)) from None

    def quantities(self, key: str) -> dict[str, Quantity]:
        """A map of quantities."""
        inner = self.obj(key)
        return {_key(inner, name): inner.as_quantity(name, value) for name, value in inner.data.items()}

    def each(self, key: str) -> Iterator[Reader]:
        """The objects in a list."""
        return iter(()) if self.data.get(key) is None else self._each(key)

    def _each(self, key: str) -> Iterator[Reader]:
        for index, value in enumerate(self.items(key)):
            if type(value) is not dict and not isinstance(value, Mapping):
                raise self.fail(f"{key}[{index}]", f"is {_type(value)}, not an object")
            yield Reader(value, key, self.document, self, index)

    def many[T](self, key: str, build: Callable[[Reader], T]) -> tuple[T, ...]:
        return tuple(map(build, self._each(key))) if self.data.get(key) is not None else ()

    def items(self, key: str) -> list[Any]:
        value = self.data.get(key)
        if type(value) is list:
            return value
        if value is None:
            return []
        if not isinstance(value, list | tuple):
            raise self.fail(key, f"is {_type(value)}, not a list")
        return list(value)

    def texts(self, key: str) -> tuple[str, ...]:
        values = self.items(key)
        for index, value in enumerate(values):
            if not isinstance(value, str):
                raise self.fail(f"{key}[{index}]", f"is {_type(value)}, not a string")
        return tuple(values)

    def text_map(self, key: str) -> dict[str, str]:
        inner = self.obj(key)
        for name, value in inner.data.items():
            if not isinstance(value, str):
                raise inner.fail(str(name), f"is {_type(value)}, not a string")
        return dict(inner.data)

    def time(self, key: str) -> float | None:
        """An RFC 3339 time as seconds since the epoch."""
        value = self.text(key)
        if not value:
            return None
        seconds = parse_time(value)
        if seconds is None:
            raise self.fail(key, f"{value!r} is not an RFC 3339 time")
        return seconds

    def unknown(self, *known: str) -> tuple[str, ...]:
        """The paths of non-empty fields that are not ``known``."""
        keys = [str(key) for key, value in self.data.items() if key not in known and not _empty(value)]
        if not keys:
            return ()
        absent = [name for name in known if name not in self.data]
        return tuple([unknown_field(self.at(key), key, absent) for key in keys])


def once[T](read: Callable[[Reader], T], path: str = "", only: Fields | None = None) -> Callable[[Reader], T]:
    """A variant of ``read`` that caches results by content. ``path`` is the path of these parts in a
    document. With ``only``, ``read`` may use just these fields, and parts may differ in all others.

    Errors are not cached, because they need the name of the document. marshal keeps all differences of JSON,
    and is much faster.
    """

    @lru_cache(maxsize=_REMEMBERED)
    def remembered(packed: bytes) -> T:
        return read(Reader(marshal.loads(packed), path, ("", "", "")))

    def reading(part: Reader) -> T:
        try:
            packed = marshal.dumps(_pick(part.data, only), 0)  # other mappings than dict: a ValueError
            if len(packed) <= _WORTH_IT:
                return remembered(packed)
        except ValueError, BadObject:
            pass
        return read(part)

    _CACHES.append(remembered)
    return reading


def forget_parts(objects: int) -> None:
    """Empty each cache of `once` and `shared` that holds more than this number of objects needs."""
    for cache in _CACHES:
        if cache.cache_info().currsize > objects:
            cache.cache_clear()
    if _recent.cache_info().currsize > _STRINGS * objects:
        _recent.cache_clear()


def _pick(value: Any, fields: Fields | None) -> Any:
    if fields is None:
        return value
    if type(value) is list:
        return [_pick(item, fields) if type(item) is dict else item for item in value]
    if type(value) is not dict:
        return value
    picked = {}
    for key, inner in fields.items():
        if key in value:
            picked[key] = value[key] if inner is None else _pick(value[key], inner)
    return picked


def shared(text: str) -> str:
    """Return an equal string that was read recently, or this one.

    This is for values without a bound on their number.
    """
    return _recent(text) if len(text) <= _SHORT else text


_recent: Final = lru_cache(maxsize=_STRINGS * _REMEMBERED)(str)


def parse_time(text: str) -> float | None:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return moment.timestamp() if moment.tzinfo else moment.replace(tzinfo=UTC).timestamp()


def format_time(seconds: float) -> str:
    """Format a time as RFC 3339 in UTC, with whole seconds like the API server."""
    return _format_seconds(int(seconds))


@lru_cache(maxsize=16)
def _format_seconds(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat().removesuffix("+00:00") + "Z"


def _empty(value: object) -> bool:
    return value is None or value is False or value == "" or value == [] or value == {} or value == 0


def _key(reader: Reader, key: object) -> str:
    if not isinstance(key, str):
        raise reader.fail(str(key), "has a key that is not a string")
    return key


def _type(value: object) -> str:
    if value is None:
        return "null"
    for kind, name in ((bool, "a boolean"), (int, "a number"), (float, "a number"), (str, "a string")):
        if isinstance(value, kind):
            return name
    return "a list" if isinstance(value, list | tuple) else "an object"
