"""Preferred keys: how well a request agrees with the holders of a device, and the order that follows.

| the holders have | points for the key |
| --- | --- |
| only the request's value | 2 |
| no value, or there are no holders | 0 |
| several values | -1 |
| one other value | -2 |

So a pod joins a mixed device only if it has to mix anyway, and such devices come apart as pods are replaced.
Devices and nodes are ordered by the same rule, :func:`rank`.

The points of several keys and devices are added. `has_spare_devices` of the engine says whether clean devices
are spare.
"""

from collections.abc import Collection
from typing import Final

from sharing_affinity.api import KeyMap

FULL: Final = 2
"""The most points for one key on one device."""


def agreement(wanted: KeyMap, present: Collection[tuple[str, str]]) -> int:
    """Sum the points of a request's preferred keys. ``present`` are those of the holders."""
    points = 0
    for key, value in wanted:
        values = {other for name, other in present if name == key}
        if len(values) > 1:
            points -= 1
        elif values:
            points += FULL if value in values else -FULL
    return points


def rank(points: int, new_locks: int, *, spare: bool) -> tuple[int, int]:
    """Return a sort key. A preference is worth a new lock only while clean devices are ``spare``, because
    the lock keeps pods with other required values off the device."""
    return (-points, new_locks) if spare else (new_locks, -points)
