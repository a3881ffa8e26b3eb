"""What earlier releases offered: see docs/tasks/upgrade.md."""

import sys
import warnings

from kubernetes_cel.costs import Range
from kubernetes_cel.memory import DEFAULT_LIMIT, Memory

_PROGRAM = DEFAULT_LIMIT // 1024
"""Bytes for one program, so that the old default of 1,024 programs is today's default."""


def restore(module: str) -> None:
    """Let a module answer for ``CostEstimate``."""

    def find(name: str) -> type[Range]:
        if name != "CostEstimate":
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        message = f"{module}.{name} is deprecated; use kubernetes_cel.costs.Range"
        warnings.warn(message, DeprecationWarning, stacklevel=2)
        return Range

    vars(sys.modules[module])["__getattr__"] = find


def memory_for(cache_size: int) -> Memory:
    """The budget for ``Environment(cache_size=)``."""
    warnings.warn("cache_size is deprecated; use memory", DeprecationWarning, stacklevel=3)
    return Memory(cache_size * _PROGRAM)
