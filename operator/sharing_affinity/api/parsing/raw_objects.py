"""Reads objects that may be invalid, for callers that leave the error messages to others."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from sharing_affinity.api.parsing.errors import BadObject


def valid(parse: Any, objects: Iterable[Any]) -> Iterator[Any]:
    """Yield the views of those objects that are valid."""
    for raw in objects:
        try:
            yield parse(raw)
        except BadObject:
            continue


def values_at[T](value: Any, path: str, kind: type[T]) -> Iterator[T]:
    """Yield the values of one type at a path, through all lists on the way."""
    field, _, rest = path.partition(".")
    for item in value if isinstance(value, list) else [value]:
        if field and isinstance(item, dict):
            yield from values_at(item.get(field), rest, kind)
        elif not field and isinstance(item, kind):
            yield item


def is_custom_workload(raw: Mapping[str, Any]) -> bool:
    """Whether a custom resource has a pod spec with claims. A Workload of Kueue only repeats another one."""
    group = str(raw.get("apiVersion")).rpartition("/")[0]
    is_custom = "." in group and not group.endswith(".k8s.io")
    return is_custom and raw["kind"] != "Workload" and _has_claims(raw.get("spec"))


def _has_claims(value: object) -> bool:
    if isinstance(value, dict):
        return bool(value.get("resourceClaims")) or any(map(_has_claims, value.values()))
    return isinstance(value, list) and any(map(_has_claims, value))
