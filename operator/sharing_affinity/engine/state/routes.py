"""How the events of a kind of objects reach their tracker."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from sharing_affinity.engine.types import Changes


class Route(NamedTuple):
    """``apply`` gets the view from ``parse``, and ``remove`` gets namespace and name. Both get the time."""

    parse: Callable[[Any], Any]
    apply: Callable[[Any, float], Changes]
    remove: Callable[[tuple[str, str], float], Changes]
