"""Finds SharingAffinityDrivers that are not named after a driver, and so have no effect.

This is only a warning, because the input may lack the objects of that driver. A DeviceClass that names the
driver shows that only its ResourceSlices are missing.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any, Final, TypeVar

from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.command_errors import suggestion
from sharing_affinity.manifests.documents import Document

T = TypeVar("T")
_SELECTED: Final = re.compile(r"""device\.driver\s*==\s*["']([^"']+)["']""")
CONFIGS: Final = {
    "DeviceClass": "spec.config",
    "ResourceClaim": "spec.devices.config",
    "ResourceClaimTemplate": "spec.spec.devices.config",
}
"""By kind, the path of the configs."""


def misnamed(documents: Collection[Document]) -> Iterator[str]:
    """Yield a line for each such object of a file. The objects may be invalid."""
    declared = [one for one in documents if one.origin and one.raw["kind"] == names.DRIVER_KIND]
    if not declared:
        return
    slices = [one.raw for one in documents if one.raw["kind"] == "ResourceSlice"]
    known = sorted(set(_texts(slices, "spec.driver") if slices else _requested(documents)))
    source = "ResourceSlice" if slices else "DeviceClass or claim"
    for document in declared:
        for name in _texts(document.raw, "metadata.name"):
            if known and name not in known:
                hint = suggestion(name, known) or f"; name it after its driver (found: {some(known)})"
                yield document.describe("metadata.name", f"no {source} has a driver of this name{hint}")


def without_driver(manifests: Iterable[Document], documents: Collection[Document]) -> Iterator[Document]:
    """Yield the `misnamed` ones among the manifests whose name is in no DeviceClass either."""
    slices = [one.raw for one in documents if one.raw["kind"] == "ResourceSlice"]
    classes = [one.raw for one in documents if one.raw["kind"] == "DeviceClass"]
    known = {*_texts(slices, "spec.driver"), *selected(classes)}
    for document in (one for one in manifests if slices and one.raw["kind"] == names.DRIVER_KIND):
        if known.isdisjoint(_texts(document.raw, "metadata.name")):
            yield document


def selected(classes: Any) -> Iterator[str]:
    """Yield the drivers that the selectors of DeviceClasses name."""
    for expression in _texts(classes, "spec.selectors.cel.expression"):
        yield from _SELECTED.findall(expression)


def _requested(documents: Collection[Document]) -> Iterator[str]:
    for raw in (one.raw for one in documents if one.raw["kind"] in CONFIGS):
        yield from _texts(raw, f"{CONFIGS[raw['kind']]}.opaque.driver")
        yield from selected(raw)


def _texts(value: Any, path: str) -> Iterator[str]:
    return values_at(value, path, str)


def values_at(value: Any, path: str, kind: type[T]) -> Iterator[T]:
    """Yield the values of one type at a path, through all lists on the way."""
    field, _, rest = path.partition(".")
    for item in value if isinstance(value, list) else [value]:
        if field and isinstance(item, dict):
            yield from values_at(item.get(field), rest, kind)
        elif not field and isinstance(item, kind):
            yield item
