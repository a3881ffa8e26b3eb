"""Decoding opaque configs of claims: unknown fields and wrong types are errors."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from affinity_driver.errors import ConfigError, MissingFieldError
from affinity_driver.json_types import Json, JsonObject

_TYPES = {
    dict: "an object", list: "a list", str: "a string", bool: "a boolean", int: "a number", float: "a number",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Field:
    """A field of an opaque config. ``check`` returns the value or raises ValueError."""

    check: Callable[[Json], Json]
    required: bool = False


def decode_fields(parameters: Json, schemas: Mapping[tuple[str, str], Mapping[str, Field]]) -> JsonObject:
    """The fields of an opaque config, checked against the schema for its apiVersion and kind.

    Raises ConfigError with the path of the problem.
    """
    if not isinstance(parameters, dict):
        raise ConfigError(f"parameters: must be an object, not {_type(parameters)}")
    version, kind = parameters.get("apiVersion"), parameters.get("kind")
    fields = schemas.get((version, kind)) if isinstance(version, str) and isinstance(kind, str) else None
    if fields is None:
        known = " or ".join(f"{kind} of {version}" for version, kind in schemas)
        raise ConfigError(f"parameters: unknown apiVersion {version!r} with kind {kind!r}; use {known}")
    for name in sorted(parameters.keys() - fields.keys() - {"apiVersion", "kind"}):
        raise ConfigError(f"parameters.{name}: unknown field; {kind} has {', '.join(sorted(fields))}")
    settings: JsonObject = {}
    for name, field in fields.items():
        if name in parameters:
            try:
                settings[name] = field.check(parameters[name])
            except ValueError as error:
                raise ConfigError(f"parameters.{name}: {error}") from error
    for name, field in fields.items():
        if field.required and name not in parameters:
            raise MissingFieldError(f"parameters.{name}: required")
    return settings


def text(limit: int) -> Callable[[Json], str]:
    """A check for a printable string of 1 to ``limit`` characters."""

    def check(value: Json) -> str:
        if not isinstance(value, str):
            raise ValueError(f"must be a string, not {_type(value)}")
        if not 1 <= len(value) <= limit:
            raise ValueError(f"must have 1 to {limit} characters, not {len(value)}")
        if not value.isprintable():
            raise ValueError("must have printable characters only")
        return value

    return check


def integer(lowest: int, highest: int) -> Callable[[Json], int]:
    """A check for an integer within bounds."""

    def check(value: Json) -> int:
        if isinstance(value, bool) or not isinstance(value, int):
            raise ValueError(f"must be an integer, not {_type(value)}")
        if not lowest <= value <= highest:
            raise ValueError(f"must be {lowest} to {highest}, not {value}")
        return value

    return check


def boolean() -> Callable[[Json], bool]:
    """A check for true or false. Unlike ``bool``, it refuses the string "false"."""

    def check(value: Json) -> bool:
        if not isinstance(value, bool):
            raise ValueError(f"must be true or false, not {_type(value)}")
        return value

    return check


def _type(value: Json) -> str:
    return _TYPES.get(type(value), "null")
