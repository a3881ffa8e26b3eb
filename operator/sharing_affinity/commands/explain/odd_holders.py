"""Names the claims on a device whose holders have different keys, for users who may read those claims."""

from dataclasses import replace

from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.checks.named_holders import by_keys, named_first
from sharing_affinity.engine import DeviceLock, Engine, PodKey
from sharing_affinity.engine.types import NodeVerdict


def of_device(engine: Engine, driver: str, pool: str, name: str) -> str:
    """Describe the claims that hold a device, grouped by their keys."""
    return by_keys(_lock_of(engine, driver, pool, name))


def _lock_of(engine: Engine, driver: str, pool: str, name: str) -> DeviceLock:
    (locks,) = engine.reports.lock_table([(driver, pool)])
    return next(device for device in locks.devices if device.device == name)


def with_holders(engine: Engine, node: NodeVerdict) -> NodeVerdict:
    """Return a node's verdict with the holders named for each device whose lock is unknown.

    The engine leaves these names out, because its verdicts also appear in Events.
    """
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
    """Return a finding if the pod shares a device with claims that have other key values."""
    for mixed in engine.reports.mixed_devices():
        if any((notice.namespace, notice.name) == pod for notice in mixed.notices):
            lock = _lock_of(engine, mixed.driver, mixed.pool, mixed.device)
            name = f"{mixed.pool}/{mixed.device}"
            return Cause.MIXED_KEYS(device=name, claims=named_first(lock), values=by_keys(lock))
    return None
