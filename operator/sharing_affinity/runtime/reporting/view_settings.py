"""Keeps the last settings of devices in a SharingAffinityPool's status without causing needless writes.

All functions are pure.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

from sharing_affinity.engine import DeviceState
from sharing_affinity.runtime.reporting.statuses import DEVICES, ROOM

HASH: Final = "extractorsHash"
"""The status field that a SharingAffinityPool has only if its devices keep their setting."""
_OF_DEVICE: Final = ("lastSetting", "retention")


def is_same(stored: Mapping[str, Any], status: Mapping[str, Any]) -> bool:
    """Return whether a pool's new status equals the stored status, so that no write is needed.

    ``retention`` is ignored: it changes with each pod that ends, and differs between replicas.
    """
    if HASH not in status or HASH not in stored:
        return stored == status
    return _without_of_devices(stored, "retention") == _without_of_devices(status, "retention")


def with_unpublished(status: dict[str, Any], stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``status`` plus the stored last settings of devices that an incomplete pool does not list now.

    The next leader needs these settings.
    """
    if HASH not in status or stored.get(HASH) != status[HASH]:
        return status
    listed = {device["name"] for device in status["devices"]}
    devices = status["devices"] + [
        {"name": one["name"], "state": DeviceState.UNKNOWN.value, **{key: one[key] for key in _OF_DEVICE}}
        for one in stored.get("devices") or ()
        if one["name"] not in listed and all(key in one for key in _OF_DEVICE)
    ]
    fits = len(devices) <= DEVICES and len(json.dumps(devices)) <= ROOM
    return {**status, "devices": devices} if fits else status


def _without_of_devices(status: Mapping[str, Any], *keys: str) -> dict[str, Any]:
    return {**status, "devices": [_without(device, *keys) for device in status.get("devices") or ()]}


def _without(fields: Mapping[str, Any], *keys: str) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if key not in keys}
