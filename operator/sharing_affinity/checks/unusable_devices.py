"""Says why a device takes no new pods, and who still uses it, as data and as text.

``locks``, ``explain``, ``capacity`` and ``doctor`` share this. The schemas have the fields as ``unusable``.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final

from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.engine.reports.capacity import DeviceUse, Obstacle
from sharing_affinity.engine.reports.device_users import User
from sharing_affinity.engine.reports.interface import Reports

_TEXTS: Final = {
    Obstacle.WITHHELD_POOL: "its pool is not usable",
    Obstacle.WITHDRAWN: "no longer published",
    Obstacle.UNKNOWN_LOCK: "its lock is unknown",
    Obstacle.DOWN_NODE: "its node is down",
    Obstacle.CORDONED_NODE: "its node is cordoned",
    Obstacle.OVERLAPPED: "another partition uses its hardware",
}
"""The obstacles that are no taint of the device."""
_STATES: Final = {
    Obstacle.WITHHELD_POOL: "in an unusable pool",
    Obstacle.UNKNOWN_LOCK: "Unreconstructable or Unknown",
    Obstacle.DOWN_NODE: "NodeDown",
    Obstacle.CORDONED_NODE: "NodeCordoned",
}
"""The obstacles whose names in JSON and metrics differ from the states that ``locks`` shows."""


def fields(use: DeviceUse, users: Iterable[User]) -> JSON:
    """Describe a device that has an obstacle."""
    return {
        "reason": str(use.obstacle),
        "taints": [{"key": one.key, "value": one.value, "effect": one.effect} for one in use.taints],
        "users": [ref._asdict() for ref in sorted(user.ref for user in users)],
    }


def rows(reports: Reports, uses: Iterable[DeviceUse]) -> list[JSON]:
    """Name and describe devices that have an obstacle."""
    return [
        dict(zip(("driver", "pool", "device"), use.id, strict=True), **fields(use, reports.users_of(use)))
        for use in uses
    ]


def describe(unusable: Mapping[str, Any], *, wide: bool = False) -> str:
    """Format as ``has the taint example.com/lost:NoExecute; in use by pod ads/web-0``."""
    parts = [text] if (text := _TEXTS.get(unusable["reason"])) else []
    parts += dict.fromkeys(map(_taint, unusable["taints"]))
    for kind, noun in (("Pod", "pod"), ("ResourceClaim", "claim")):
        if names := [f"{one['namespace']}/{one['name']}" for one in unusable["users"] if one["kind"] == kind]:
            parts.append(f"in use by {noun} {', '.join(names) if wide else some(names)}")
    return "; ".join(parts)


def line(row: Mapping[str, Any], *, wide: bool = False) -> str:
    """Format one of `rows`."""
    return f"device {row['pool']}/{row['device']}: {describe(row, wide=wide)}"


def summary(counts: Mapping[str, int], listed: Iterable[Mapping[str, Any]]) -> str:
    """Format counts by obstacle as ``1 Tainted, 4 NodeCordoned``. ``listed`` are the `rows` of the devices.

    A drain cordons a broken device. That device still counts as tainted, because an uncordon does not help.
    """
    found = Counter({Obstacle(reason): count for reason, count in counts.items()})
    for row in listed:
        if row["reason"] == Obstacle.CORDONED and any(one["key"] != CORDON.key for one in row["taints"]):
            found.update({Obstacle.CORDONED: -1, Obstacle.TAINTED: 1})
    return ", ".join(f"{found[one]} {_STATES.get(one, one)}" for one in Obstacle if found[one])


def _taint(taint: Mapping[str, str]) -> str:
    if taint["key"] == CORDON.key:
        return "cordoned"
    value = f"={taint['value']}" if taint["value"] else ""
    return f"has the taint {taint['key']}{value}:{taint['effect']}"
