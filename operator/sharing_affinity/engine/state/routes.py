"""Connects the watch events of each kind of object to the code that handles them."""

from collections.abc import Callable
from typing import Any, NamedTuple

from sharing_affinity.engine.types import Changes


class Route(NamedTuple):
    """The functions that handle the watch events of one kind of object.

    ``apply`` gets the result of ``parse``, and ``remove`` gets namespace and name. Both get the current time.
    """

    parse: Callable[[Any], Any]
    apply: Callable[[Any, float], Changes]
    remove: Callable[[tuple[str, str], float], Changes]
