"""Serves released names, members and arguments from their successors, with a DeprecationWarning.

They are added at run time. So a type checker does not know them, and reports new code that uses one.
"""

from __future__ import annotations

import functools
import importlib
import sys
import warnings
from collections.abc import Callable, Mapping
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from sharing_affinity.deprecated import first_use

Arguments = dict[str, Any]


def warn(old: str, successor: str) -> None:
    """Warn at the line that used the calling function."""
    warnings.warn(f"{old} is deprecated; use {successor}", DeprecationWarning, stacklevel=3)


class Names:
    """The old names of a package. On `sys.meta_path`, it also creates the modules that no longer exist.

    ``table`` has, for each old module, the modules that now have its names. A name that has changed is
    written ``old=new``. ``successors`` has the advice for names that are served from deprecated code, by name
    or by the module that serves them. A leading dot stands for the package.
    """

    def __init__(
        self, package: str, table: Mapping[str, Mapping[str, str]], successors: Mapping[str, str]
    ) -> None:
        self._package, self._table, self._successors = package, table, successors

    def _full(self, name: str) -> str:
        return self._package + name if name.startswith(".") else name

    def _of(self, module: str) -> dict[str, tuple[str, str]]:
        return {
            word.partition("=")[0]: (home, word.rpartition("=")[2])
            for home, words in self._table[module.removeprefix(self._package)].items()
            for word in words.split()
        }

    def all(self) -> list[str]:
        """The full old names."""
        return [f"{self._full(module)}.{name}" for module in self._table for name in self._of(module)]

    def serve(self, module: str) -> None:
        """Let a module answer for its old names."""
        known = self._of(module)

        def find(name: str) -> Any:
            if name not in known:
                raise AttributeError(f"module {module!r} has no attribute {name!r}")
            home, new = known[name]
            successor = self._successors.get(name) or self._successors.get(home) or f"{home}.{new}"
            warn(f"{module}.{name}", self._full(successor))
            first_use.patch()
            return getattr(importlib.import_module(self._full(home)), new)

        vars(sys.modules[module])["__getattr__"] = find

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name.removeprefix(self._package) not in self._table:
            return None
        return ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__all__"] = list(self._of(module.__name__))
        self.serve(module.__name__)


def add_member(
    owner: type, name: str, function: Callable[..., Any], successor: str, *, attribute: bool = False
) -> None:
    """Give a class an old method, or an old read-only attribute."""

    @functools.wraps(function)
    def member(*args: Any, **kwargs: Any) -> Any:
        warn(f"{owner.__name__}.{name}", successor)
        return function(*args, **kwargs)

    setattr(owner, name, property(member) if attribute else member)


def accept_arguments(
    owner: type,
    released: str,
    is_old: Callable[[tuple[Any, ...], Arguments], bool],
    convert: Callable[[Arguments], Arguments],
    successor: str,
) -> None:
    """Let a constructor take its ``released`` arguments too, such as ``"a, b="`` for an optional b.

    ``is_old`` sees the positional and the named arguments of each call. ``convert`` gets those of an old
    call by name, and returns today's.
    """
    method = "__new__" if issubclass(owner, tuple) else "__init__"
    current, names = getattr(owner, method), released.replace("=", "").split(", ")
    required = {name for name in released.split(", ") if not name.endswith("=")}
    # dataclasses.replace passes the fields that were added since, too.
    known = {*names, *(getattr(owner, "__dataclass_fields__", ()))}

    @functools.wraps(current)
    def construct(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        if is_old(args, kwargs):
            given = dict(zip(names, args, strict=False), **kwargs)
            if len(given) == len(args) + len(kwargs) and required <= given.keys() <= known:
                warn(f"{owner.__name__}({released})", successor)
                return current(self, **convert(given))
        return current(self, *args, **kwargs)

    vars(construct)["released_arguments"] = released
    setattr(owner, method, construct)


def without(arguments: Arguments, *names: str) -> Arguments:
    return {name: value for name, value in arguments.items() if name not in names}
