"""Finds misspelt fields in Kubernetes' own kinds. Our kinds have a schema for that."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from sharing_affinity.api import BadObject, parse_class, parse_slice, parse_taint_rule
from sharing_affinity.api.spelling import meant
from sharing_affinity.manifests import claim_templates
from sharing_affinity.manifests.claim_templates import TEMPLATE
from sharing_affinity.manifests.crd_schema import UNKNOWN_FIELD


def describe(path: str) -> str:
    """Name the field that was meant. Empty if an unknown field resembles no known one."""
    name = meant(path)
    return f'{UNKNOWN_FIELD}; did you mean "{name}"?' if name else ""


def find(raw: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the problem of each typo. An invalid object has none."""
    kind, paths = raw["kind"], tuple[str, ...]()
    with suppress(BadObject):
        if kind == "ResourceSlice":
            paths = parse_slice(raw).unknown_fields()
        elif kind == "DeviceClass":
            paths = parse_class(raw).unsupported
        elif kind == "DeviceTaintRule":
            paths = parse_taint_rule(raw).unsupported
        elif kind in ("ResourceClaim", TEMPLATE):
            paths = claim_templates.parse(raw).unsupported
    for path in paths:
        if problem := describe(path):
            yield f"spec.{path}" if kind == TEMPLATE else path, problem
