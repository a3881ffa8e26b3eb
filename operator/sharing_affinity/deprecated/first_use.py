"""Patches the classes of a package for old programs, when code outside the product first takes one of them.

The patches wrap constructors and methods, which the operator and the commands have no need of. These import
the same names from the same modules as any program. So the modules look at who asks, until a program does.
Users add their own modules to the driver's package, so a module there is judged by the name that it takes.

Old names are attached at run time, so mypy reports new uses, and no old files fill the folders. Patching only
for imports from packages would miss `from sharing_affinity.engine.core import Engine`.
"""

from __future__ import annotations

import sys
from importlib import import_module
from types import ModuleType
from typing import Any, Final

_HOMES: Final = {
    "api": "core.pods dra.slices",
    "nodes": "usage",
    "allocator": "model search",
    "engine": "core types",
}
"""By package, the modules that define its patched classes."""
_NO_PROGRAMS: Final = ("sharing_affinity", "importlib")
_DRIVER: Final = "affinity_driver"
_DRIVER_NEEDS: Final = frozenset(
    {"Allocation", "AllocationResult", "BadObject", "DeviceConfig", "Extractor"}
    | {"keys", "names", "parse_allocation", "parse_taint_rule"}
)
"""The names that the shipped driver takes. None leads to a patched class."""
_waiting: list[str] | None = []
"""The imported packages without their patches. None: a program runs, and nothing waits."""


class _Watched(ModuleType):
    def __getattribute__(self, name: str) -> Any:
        if name == "__all__" or (name[:1] != "_" and name in vars(self)):
            asker = sys._getframe(1).f_globals.get("__name__", "").partition(".")[0]
            if asker not in _NO_PROGRAMS and not (asker == _DRIVER and name in _DRIVER_NEEDS):
                patch()
        return ModuleType.__getattribute__(self, name)  # not super(): `patch` changes the class


def watch(package: str) -> None:
    """A package has been imported. ``package`` is the last part of its name."""
    if _waiting is None:
        import_module(f"sharing_affinity.deprecated.{package}")
    else:
        _waiting.append(package)
        _set_class(package, _Watched)


def patch() -> None:
    """Patch the packages that are imported, and later ones at once."""
    global _waiting
    packages, _waiting = _waiting or (), None
    for package in packages:
        _set_class(package, ModuleType)
        watch(package)


def _set_class(package: str, kind: type[ModuleType]) -> None:
    for suffix in ("", *(f".{home}" for home in _HOMES[package].split())):
        sys.modules[f"sharing_affinity.{package}{suffix}"].__class__ = kind
