"""kopf's handlers for SharingAffinityNodeGroups.

A group owns its placeholders. So deleting it removes them, also while no operator runs, and no finalizer is
needed. The handlers run only while this replica leads; a new leader sees all groups again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import kopf

from sharing_affinity.api import names


def make_registry(follow: Callable[[str, str], None]) -> kopf.OperatorRegistry:
    """``follow`` takes name and UID of a group. kopf's daemons and timers would add a finalizer."""
    registry = kopf.OperatorRegistry()

    @kopf.on.event(names.GROUP, names.VERSION, names.NODE_GROUP_PLURAL, registry=registry)
    async def group_changed(name: str, uid: str, event: kopf.RawEvent, **_: Any) -> None:
        if event["type"] != "DELETED":
            follow(name, uid)

    return registry
