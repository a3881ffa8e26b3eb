"""The bounds that a SharingAffinityDriver sets for tenants.

    lockLimits: {default: 2, namespaces: {team-a: 8}}
    acceptedValues: {subnet: [blue, green]}

Both apply to new allocations only, so they never change the lock of a device.

A claim with a value outside `acceptedValues` cannot join an existing lock either, so a wrong lock ends with
its holders. The message lists accepted values, because a tenant cannot read the SharingAffinityDriver. Only
`explain` and `simulate` show the refused value; Events do not.
"""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import KeyMap, shorten
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.spelling import is_slip

LOCK_LIMITS: Final = "lockLimits"
ACCEPTED_VALUES: Final = "acceptedValues"
_LISTED: Final = 10
"""Maximum number of accepted values in a message."""


@dataclass(frozen=True, slots=True)
class LockLimits:
    """How many devices of the driver a namespace may lock. None: any number."""

    default: int | None
    namespaces: Mapping[str, int] = field(hash=False)

    def of(self, namespace: str) -> int | None:
        return self.namespaces.get(namespace, self.default)


@dataclass(frozen=True, slots=True)
class AcceptedValues:
    """``by_key`` has sorted values. A key that it lacks accepts all."""

    by_key: Mapping[str, Sequence[str]] = field(hash=False)

    def refusal(
        self, keys: KeyMap, driver: str, request: str, label_keys: Mapping[str, str] | None = None
    ) -> Finding | None:
        """Find a value of a request that is not accepted. ``label_keys`` has the labels that keys read."""
        for key, value in keys:
            if (accepted := self.by_key.get(key)) is None:
                continue
            if (index := bisect_left(accepted, value)) == len(accepted) or accepted[index] != value:
                names = {"request": request, "key": key, "driver": driver}
                own = f"claim has {key}={shorten(value)}"
                names["accepted"] = _around(accepted, index)
                if label_keys and key in label_keys:
                    own = f"the pod gets {key}={shorten(value)}"
                    return Variant.LABEL_NOT_ACCEPTED(**names, label=label_keys[key], values=own)
                # Events name no value of a claim, so the nearest accepted one points to a typo.
                if meant := next((one for one in _near(accepted, index) if is_slip(value, one)), ""):
                    return Variant.MISSPELT_VALUE(**names, meant=shorten(meant), values=own)
                return Cause.NOT_ACCEPTED(**names, values=own)
        return None


def _near(values: Sequence[str], index: int) -> Sequence[str]:
    """The values near a position, because a mistyped one mostly begins like the right one."""
    start = max(min(index - _LISTED // 2, len(values) - _LISTED), 0)
    return values[start : start + _LISTED]


def _around(values: Sequence[str], index: int) -> str:
    more = f" and {len(values) - _LISTED} more" if len(values) > _LISTED else ""
    return ", ".join(f'"{shorten(value)}"' for value in _near(values, index)) + more


def read_lock_limits(spec: Reader, unsupported: list[str]) -> LockLimits | None:
    """Paths of unknown fields are added to ``unsupported``. Raises `BadObject`."""
    limits = spec.obj(LOCK_LIMITS)
    unsupported.extend(limits.unknown("default", "namespaces"))
    named = limits.obj("namespaces")
    default = _devices(limits, "default") if limits.has("default") else None
    namespaces = {name: _devices(named, name) for name in named.data if named.has(name)}
    return LockLimits(default, namespaces) if default is not None or namespaces else None


def _devices(owner: Reader, key: str) -> int:
    if (devices := owner.integer(key)) < 0:
        raise owner.fail(key, "must be at least 0")
    return devices


def read_accepted_values(spec: Reader) -> AcceptedValues | None:
    """Raises `BadObject`."""
    keys = spec.obj(ACCEPTED_VALUES)
    by_key = {key: sorted(keys.texts(key)) for key in keys.data if keys.has(key)}
    return AcceptedValues(by_key) if by_key else None
