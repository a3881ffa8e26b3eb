"""The kinds of hardware: one module each, with a subclass of ``Profile``.

A new kind can also be a Python file or a module outside of this package.
"""

import importlib
import importlib.util
import inspect
import pkgutil
import sys
from functools import cache
from pathlib import Path
from types import ModuleType

from .base import Profile, ProfileOptions
from .definition import ProfileError, check_class


def _classes_in(module: ModuleType) -> list[type[Profile]]:
    classes = (kind for _, kind in inspect.getmembers(module, inspect.isclass))
    return [kind for kind in classes if issubclass(kind, Profile) and kind.__module__ == module.__name__]


def _profiles_in(module: ModuleType) -> dict[str, type[Profile]]:
    """The concrete profiles that a module defines, by name."""
    named = (kind for kind in _classes_in(module) if isinstance(getattr(kind, "name", None), str))
    return {kind.name: kind for kind in named if not inspect.isabstract(kind)}


PROFILES = {
    name: profile
    for info in pkgutil.iter_modules(__path__)
    for name, profile in _profiles_in(importlib.import_module(f"{__name__}.{info.name}")).items()
}


@cache
def find(name: str) -> type[Profile]:
    """The profile of this name, file (``./crypto.py``) or module (``acme.crypto``). Raises ProfileError."""
    if name in PROFILES:
        return PROFILES[name]
    module = _load(name)
    found = _profiles_in(module)
    # If no class is usable, the most derived one is the author's attempt.
    for kind in found.values() or sorted(_classes_in(module), key=lambda kind: -len(kind.__mro__)):
        check_class(kind)
    if len(found) != 1:
        names = ", ".join(sorted(found)) or "none"
        raise ProfileError(f"{name}: must define one concrete subclass of Profile; it defines {names}")
    (profile,) = found.values()
    return profile


def _load(name: str) -> ModuleType:
    path = Path(name)
    try:
        if path.suffix == ".py":
            spec = importlib.util.spec_from_file_location(f"profile_{path.stem}", path)
            if spec is not None and spec.loader is not None:
                module = importlib.util.module_from_spec(spec)
                sys.modules[spec.name] = module  # dataclasses look their module up there
                spec.loader.exec_module(module)
                return module
        elif "." in name:
            return importlib.import_module(name)
    except Exception as error:
        raise ProfileError(f"cannot load profile {name}: {type(error).__name__}: {error}") from error
    known = ", ".join(sorted(PROFILES))
    raise ProfileError(f"unknown profile {name}; use {known}, a file ending in .py, or a module")


__all__ = ["PROFILES", "Profile", "ProfileError", "ProfileOptions", "find"]
