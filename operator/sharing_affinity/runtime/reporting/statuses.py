"""Builds the status of SharingAffinityPools and SharingAffinitySlices. All functions are pure."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from sharing_affinity.affinity.extraction import Failure
from sharing_affinity.api import reasons
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.keys import KeyMap, cut
from sharing_affinity.api.name_order import natural_order
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.reasons import ExtractorReason
from sharing_affinity.api.sharing.last_settings import VALUE
from sharing_affinity.api.stored import way_back
from sharing_affinity.engine import DeviceLock, DeviceState, PoolLocks, SliceStatus
from sharing_affinity.engine.types import NODE_DOWN, WITHDRAWN

HOLDERS: Final = 16
DEVICES: Final = 1024
ROOM: Final = 600 * 1024
"""Maximum bytes of ``status.devices`` in a pool.

etcd accepts 1.5 MiB, and the API server adds managed fields.
"""


def pool_status(locks: PoolLocks) -> dict[str, Any]:
    """Return the ``status`` of a SharingAffinityPool, without timestamps."""
    # Held devices come first, because people look for these.
    devices = sorted(locks.devices, key=lambda device: (not device.holders, natural_order(device.device)))
    states = [_counted_state(one) for one in devices if one.offered]
    status: dict[str, Any] = {
        "generation": locks.generation,
        "keys": [name[:63] for name, _ in locks.extractors][:256],
        "summary": cut(", ".join(filter(None, map(_summary, devices))), 1024),
        "counts": {
            "devices": len(states),
            "clean": states.count(DeviceState.CLEAN),
            "locked": states.count(DeviceState.LOCKED),
            "blocked": states.count(DeviceState.UNRECONSTRUCTABLE) + states.count(DeviceState.UNKNOWN),
            "holders": sum(len(device.holders) for device in devices),
        },
        "devices": list(_listed(devices[:DEVICES])),
        "conditions": [make_condition(reasons.USABLE, locks.status, locks.reason, locks.message)],
    }
    if locks.node:
        status["nodeName"] = locks.node
    if closed := sum(device.closed_for is not None for device in devices):
        status["counts"]["closed"] = closed
    if locks.extractors_hash:
        status["extractorsHash"] = locks.extractors_hash
    return status


def _counted_state(device: DeviceLock) -> DeviceState:
    """A device without holders is not clean for a pod if it has a taint, or if its node is down."""
    is_blocked = not device.holders and (device.node_down or device.taints)
    return DeviceState.UNKNOWN if is_blocked else device.state


def slice_conditions(
    status: SliceStatus, generation: int, stored: Iterable[Mapping[str, Any]] = ()
) -> list[dict[str, Any]]:
    """Return the conditions of a SharingAffinitySlice at this ``metadata.generation``, without timestamps."""
    healthy = extractors_healthy(status.failures or ())
    before = failing_extractors(stored)
    if status.failures is None and before is not None and before.get("observedGeneration") == generation:
        # No claim uses the extractors now. The stored condition comes from claims before a restart, or from
        # deleted ones.
        healthy = untimed(before)
    return [
        {**condition, "observedGeneration": generation}
        for condition in (
            make_condition(
                reasons.ACCEPTED, status.accepted, status.accepted_reason, status.accepted_message
            ),
            make_condition(reasons.JOINED, status.joined, status.joined_reason, status.joined_message),
            healthy,
        )
    ]


def extractors_healthy(failures: Sequence[Failure]) -> dict[str, Any]:
    """Return the condition ExtractorsHealthy, which is False if extractors fail on claims."""
    if not failures:
        message = "no extractor fails on a claim"
        return make_condition(reasons.EXTRACTORS_HEALTHY, True, ExtractorReason.HEALTHY, message)
    listed = ", ".join(f"{key} ({kind})" for key, kind in failures)
    advice = (
        "A claim may lack a field or misspell it: make the field optional, as in "
        'parameters.?FIELD.orValue(""). Otherwise correct it'
    )
    if all(kind == "non-string" for _, kind in failures):
        advice = "A claim has a value of another type than the extractor reads; its pod says what to change"
    message = (
        f"extractors fail on claims, by key and kind of error: {listed}. {advice}; "
        "`sharing-affinity eval` shows what it makes of a claim's configuration"
    )
    return make_condition(reasons.EXTRACTORS_HEALTHY, False, ExtractorReason.EVALUATION_FAILED, message)


def failing_extractors(conditions: Iterable[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    """Return the ExtractorsHealthy condition if its status is False, else None."""
    failing = (reasons.EXTRACTORS_HEALTHY, "False")
    return next((c for c in conditions if (c.get("type"), c.get("status")) == failing), None)


def keep_times(
    wanted: list[dict[str, Any]], stored: Iterable[Mapping[str, Any]], now: str
) -> list[dict[str, Any]]:
    """Return the ``wanted`` conditions with a lastTransitionTime, which stays while the status stays."""
    known = {condition.get("type"): condition for condition in stored}
    result = []
    for condition in wanted:
        before = known.get(condition["type"])
        same = before is not None and before.get("status") == condition["status"]
        time = before.get("lastTransitionTime") if same and before is not None else None
        result.append({**condition, "lastTransitionTime": time or now})
    return result


def make_condition(kind: str, status: bool, reason: str, message: str) -> dict[str, Any]:
    return {
        "type": kind,
        "status": "True" if status else "False",
        "reason": reason or "Unknown",
        "message": cut(message, 32768),
    }


def _summary(device: DeviceLock) -> str:
    marks: list[str] = []
    if device.closed_for:
        marks.append("closed")
    if device.node_down:
        marks.append("node down")
    marks += (f"taint {key}" for key in device.taints if key != CORDON.key)
    if not device.holders:
        if device.last_setting:
            marks.append(f"last {_setting(device.last_setting)}")
        return f"{device.device} ({', '.join(marks)})" if marks else ""
    count = ", ".join([str(len(device.holders)), *marks])
    if device.state is DeviceState.LOCKED:
        return f"{device.device} {_setting(device.keys)} ({count})"
    return f"{device.device} {'Withdrawn' if device.reason == WITHDRAWN else device.state.value} ({count})"


def _setting(keys: KeyMap) -> str:
    return " ".join(f"{key}={cut(value, 40)}" for key, value in keys)


def _listed(devices: Iterable[DeviceLock]) -> Iterator[dict[str, Any]]:
    """Yield the status entries of as many devices as fit into a SharingAffinityPool."""
    room = ROOM
    for device in devices:
        view = _device(device)
        room -= len(json.dumps(view))
        if room < 0:
            return
        yield view


def _device(device: DeviceLock) -> dict[str, Any]:
    view: dict[str, Any] = {
        "name": device.device,
        "state": device.state.value,
        "holderCount": len(device.holders),
        "holders": [
            {
                "namespace": holder.namespace,
                "name": holder.name,
                "uid": holder.uid,
                "request": holder.request,
                **({"shareID": holder.share_id} if holder.share_id else {}),
            }
            for holder in device.holders[:HOLDERS]
        ],
    }
    if device.closed_for:
        view["closed"] = True  # without the pod: more people may read pools than pods
    texts: list[str] = []
    if device.node_down:
        texts.append(NODE_DOWN)
    if device.reason:
        texts.append(device.reason)
    if texts:
        view["message"] = cut("; ".join(texts), 1024)
    if device.keys:  # server-side apply turns a map that becomes empty into null, which the schema refuses
        view["lock"] = {key: cut(value, VALUE) for key, value in device.keys}
    if device.last_setting:
        view["lastSetting"] = dict(device.last_setting)
    if device.retention:
        view["retention"] = device.retention
    if device.ways_back:
        view[way_back.FIELD] = [one.as_json() for one in device.ways_back[: way_back.MAX_PODS]]
    if device.capacity:
        view["capacity"] = {name: total for name, _, total in device.capacity[:64]}
        view["freeCapacity"] = {
            name: "0" if device.node_down else _free(consumed, total)
            for name, consumed, total in device.capacity[:64]
        }
    return view


def _free(consumed: str, total: str) -> str:
    left = quantity.parse(total) - quantity.parse(consumed)
    zero = quantity.from_int(0)
    return str(left if left > zero else zero)


def untimed(condition: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in condition.items() if key != "lastTransitionTime"}
