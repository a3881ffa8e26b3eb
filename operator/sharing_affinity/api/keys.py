"""Affinity keys as a value that can be compared and hashed."""

from collections.abc import Container, Mapping, Sequence
from typing import Final

type KeyMap = tuple[tuple[str, str], ...]
"""Pairs of key name and value, sorted by name. No value is empty."""

NAMESPACE_KEY: Final = "@namespace"
"""The key for the namespace of a claim. No extractor can have this name: the schemas refuse the ``@``."""
ABSENT: Final = "(none)"
"""The value of a key without a default, for a pod that has run without its label. No label can have it."""


def key_map(pairs: Mapping[str, str]) -> KeyMap:
    return tuple(sorted(pairs.items()))


def with_namespace(keys: KeyMap, namespace: str) -> KeyMap:
    """Add a namespace to the keys of extractors."""
    return tuple(sorted((*keys, (NAMESPACE_KEY, namespace))))


def without_namespace(keys: KeyMap) -> KeyMap:
    """Return the keys of extractors alone."""
    return tuple(pair for pair in keys if pair[0] != NAMESPACE_KEY)


def without(keys: KeyMap, names: Container[str]) -> KeyMap:
    """Return the keys that have other names."""
    return tuple([pair for pair in keys if pair[0] not in names])


def render(keys: KeyMap, limit: int = 64) -> str:
    """Format as ``subnet=A,vlan=7``. Long values are shortened, control characters are escaped."""
    return ",".join(f"{name}={shorten(value, limit)}" for name, value in keys)


def shorten(value: str, limit: int = 64) -> str:
    """Format a value as one line of at most ``limit`` characters."""
    clean = "".join(c if c.isprintable() else f"\\u{ord(c):04x}" for c in value[: limit + 1])
    return cut(clean, limit)


def cut(text: str, limit: int) -> str:
    """Shorten a text to ``limit`` characters, with an ellipsis at the end."""
    return text if len(text) <= limit else text[: limit - 1] + "…"


def some(found: Sequence[str], listed: int = 3) -> str:
    """List the first names, and count the others."""
    more = f" and {len(found) - listed} more" if len(found) > listed else ""
    return ", ".join(found[:listed]) + more
