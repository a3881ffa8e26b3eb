"""Names the holders of a device that has no common lock, for people who may read their claims."""

from __future__ import annotations

from dataclasses import replace

from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.checks.named_holders import by_keys, named_first
from sharing_affinity.engine import DeviceLock, Engine, PodKey
from sharing_affinity.engine.types import NodeVerdict


def of_device(engine: Engine, driver: str, pool: str, name: str) -> str:
    """As :func:`by_keys`, for a device of the engine."""
    return by_keys(_lock_of(engine, driver, pool, name))


def _lock_of(engine: Engine, driver: str, pool: str, name: str) -> DeviceLock:
    (locks,) = engine.lock_table([(driver, pool)])
    return next(device for device in locks.devices if device.device == name)


def with_holders(engine: Engine, node: NodeVerdict) -> NodeVerdict:
    """Add the holders to the verdicts on such devices. The engine leaves them out, because of Events."""
    devices = tuple(
        replace(d, reason=replace(d.reason, values=of_device(engine, d.driver, d.pool, d.device)))
        if d.reason.cause is Cause.UNKNOWN_LOCK
        else d
        for d in node.devices
    )
    reason = node.reason
    if reason.cause is Cause.UNKNOWN_LOCK:
        reason = next(d.reason for d in devices if d.reason.cause is Cause.UNKNOWN_LOCK)
    return NodeVerdict(node.node, reason, devices)


def mixed_with(engine: Engine, pod: PodKey) -> Finding | None:
    """Find a device that the pod shares with claims of other keys."""
    for mixed in engine.mixed_devices():
        if any((notice.namespace, notice.name) == pod for notice in mixed.notices):
            lock = _lock_of(engine, mixed.driver, mixed.pool, mixed.device)
            name = f"{mixed.pool}/{mixed.device}"
            return Cause.MIXED_KEYS(device=name, claims=named_first(lock), values=by_keys(lock))
    return None
