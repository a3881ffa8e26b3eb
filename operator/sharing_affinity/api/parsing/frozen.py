"""Builds frozen dataclasses quickly, for the views that are built for every event.

The constructor of a frozen dataclass calls `object.__setattr__` for each field, which is slow. So a mutable
twin with the same slots is filled by plain assignments. It then takes the frozen class, which Python allows
between classes of equal layout. Callers only ever see a frozen instance.

Views are immutable because replicas and threads share them.
"""

from collections.abc import Callable
from dataclasses import field, fields, make_dataclass
from operator import attrgetter
from typing import Any


def constructor[**P, T](frozen: Callable[P, T]) -> Callable[P, T]:
    """Return a faster equivalent of calling a frozen dataclass. It must have slots and no base class."""
    view: Any = frozen
    complete = getattr(view, "__post_init__", None)

    def freeze(draft: Any) -> None:
        draft.__class__ = view
        if complete is not None:
            complete(draft)

    same = [
        (one.name, Any, field(default=one.default, default_factory=one.default_factory, init=one.init))
        for one in fields(view)
    ]
    twin: Any = make_dataclass(view.__name__, same, namespace={"__post_init__": freeze}, slots=True)
    return twin  # type: ignore[no-any-return]


def copier[T](frozen: type[T], new: Callable[..., T]) -> Callable[..., T]:
    """Return a faster equivalent of `dataclasses.replace` for a class. ``new`` is its `constructor`."""
    view: Any = frozen
    names = [one.name for one in fields(view) if one.init]
    positions, values_of = {name: index for index, name in enumerate(names)}, attrgetter(*names)

    def changed(original: T, /, **changes: object) -> T:
        values = list(values_of(original))
        for name, value in changes.items():
            values[positions[name]] = value
        return new(*values)

    return changed
