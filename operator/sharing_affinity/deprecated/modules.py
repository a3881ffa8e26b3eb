"""Keeps the released paths of modules importable. Every command imports this module, so it stays light."""

from __future__ import annotations

import sys
import warnings
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Final, cast

from sharing_affinity.deprecated import first_use

_PACKAGE: Final = "sharing_affinity."


class MovedModules:
    """Finds and loads a module of `paths.MOVED`, for ``sys.meta_path``."""

    def find_spec(self, name: str, path: object, target: ModuleType | None = None) -> ModuleSpec | None:
        if not name.startswith(_PACKAGE):
            return None
        from sharing_affinity.deprecated.paths import MOVED

        old = name.removeprefix(_PACKAGE)
        is_package = any(other.startswith(f"{old}.") for other in MOVED)
        return ModuleSpec(name, cast(Any, self), is_package=is_package) if old in MOVED else None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        from sharing_affinity.deprecated.paths import MOVED

        old = module.__name__
        successors = [_PACKAGE + name for name in MOVED[old.removeprefix(_PACKAGE)].split()]
        warnings.warn(f"{old} is deprecated; use {', '.join(successors)}", DeprecationWarning, stacklevel=2)
        first_use.patch()
        # A package is never an alias: Python would load the successor's files again, under the old names.
        if len(successors) == 1 and not hasattr(module, "__path__"):
            sys.modules[old] = import_module(successors[0])
            return
        for successor in successors:
            for name, value in vars(import_module(successor)).items():
                vars(module).setdefault(name, value)
