"""Lets a pod that fits nowhere else return to a device that its workload shares with other key values.

A key from a pod label, or `shareWithin`, can be required while pods with different values share a device. If
that device took no pod, each of their workloads would lose a replica at its next restart. So a pod may get it

1. if a pod of its workload with equal values is on it; or
2. if such a pod has just left it and has no successor yet, and no value has come to the device since.

Either way, no values meet that have not shared the device before. Keys from configs are compared as always,
because the device has only one setting.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.api.keys import NAMESPACE_KEY
from sharing_affinity.engine.reservations.table import Departure
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf


def values_of(pod: Pod, pool: Pool) -> dict[str, str]:
    """Return a pod's values for the required keys that come from its labels or namespace.

    The driver does not see these keys.
    """
    values = {one.name: one.value(pod.labels) for one in pool.extractors if isinstance(one, LabelExtractor)}
    if pool.by_namespace:
        values[NAMESPACE_KEY] = pod.meta.namespace
    return values


def may_be_mixed(state: ClusterState) -> bool:
    """Check whether any driver has a key from a pod label, or shares devices only within a namespace."""
    drivers = state.pool_cache.drivers.values()
    return bool(state.pool_cache.key_labels) or any(driver.by_namespace for driver in drivers)


def devices_to_return_to(state: ClusterState, view: View) -> dict[DeviceId, str]:
    """Find the devices of the pod's workload that the pod may join although their locks differ.

    Returns the node of each device.
    """
    pod, workload = view.pod, workload_of(view.pod)
    if workload is None or not may_be_mixed(state):
        return {}
    found = {}
    for device in state.ledger.with_several_values():
        for other in state.pods_on(device):
            if other.node_name and workload_of(other) == workload and _are_alike(state, device, pod, other):
                found[device] = other.node_name
    for device in sorted(view.own_devices()):
        own = view.own(device)
        if not own:
            continue
        for departure in own.departures():
            if _are_alike(state, device, pod, departure.pod) and _was_mixed_alike(state, device, departure):
                found[device] = departure.pod.node_name
    return found


def _are_alike(state: ClusterState, device: DeviceId, pod: Pod, other: Pod) -> bool:
    pool = state.pools.get(device[:2])
    return pool is not None and values_of(pod, pool) == values_of(other, pool)


def _was_mixed_alike(state: ClusterState, device: DeviceId, departure: Departure) -> bool:
    """Check that a device still has pods with other key values than a pod that has left the device.

    Each of these values must have been on the device when that pod left.
    """
    pool = state.pools[device[:2]]
    own = values_of(departure.pod, pool)
    others = [values for pod in state.pods_on(device) if (values := values_of(pod, pool)) != own]
    before = [values_of(pod, pool) for pod in departure.neighbours]
    return bool(others) and all(values in before for values in others)


def open_to(pod: Pod, devices: Iterable[DeviceId], state: ClusterState, world: WhatIf) -> None:
    """Simulate in ``world`` that the claims on these devices have the pod's key values, so it can join."""
    for device in devices:
        values = values_of(pod, state.pools[device[:2]])
        for uid in {hold.uid for hold in state.ledger.occupancy(device).holds}:
            held = state.ledger.holds_of(uid)
            world.hold(uid, [(one, _with(hold, values) if one == device else hold) for one, hold in held])


def _with(hold: Hold, values: dict[str, str]) -> Hold:
    if hold.keys is None:
        return hold
    return replace(hold, keys=tuple((name, values.get(name, value)) for name, value in hold.keys))
