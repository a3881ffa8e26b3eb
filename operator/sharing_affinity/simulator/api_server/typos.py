"""Finds misspelt fields in ResourceSlices and DeviceTaintRules. Other kinds have a schema for that."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from sharing_affinity.api import BadObject, parse_slice, parse_taint_rule
from sharing_affinity.api.parsing.spelling import meant
from sharing_affinity.simulator.api_server.crd_schema import UNKNOWN_FIELD


def find(raw: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the problem of each typo. An invalid object has none."""
    kind, paths = raw["kind"], tuple[str, ...]()
    with suppress(BadObject):
        if kind == "ResourceSlice":
            paths = parse_slice(raw).unknown_fields()
        elif kind == "DeviceTaintRule":
            paths = parse_taint_rule(raw).unsupported
    for path in paths:
        if name := meant(path):
            yield path, f'{UNKNOWN_FIELD}; did you mean "{name}"?'
