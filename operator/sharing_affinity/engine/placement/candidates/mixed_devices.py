"""Lets a pod that fits nowhere else return to a device that its workload shares with other key values.

A key from a pod label, or `shareWithin`, can be required while pods with different values share a device. If
that device took no pod, each of their workloads would lose a replica at its next restart. So a pod may get it

1. if a pod of its workload with equal values is on it, and is not being moved away; or
2. if such a pod has left it and has no replacement yet, and no value has come to the device since.

Either way, no values meet that have not shared the device before. Keys from configs are compared as always,
because the device has only one setting.
"""

from collections.abc import Iterable
from dataclasses import replace

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import is_released, workload_of
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.departures import Departure, values_of
from sharing_affinity.engine.state.what_if import WhatIf


def may_return(state: ClusterState, pod: Pod) -> bool:
    """Check quickly whether a pod may be able to join a mixed device although the lock differs.

    That needs a key from a pod label, or `shareWithin`. Some device must also have inherited values, or a
    pod of the same workload must have left such a device. Only False is certain.
    """
    if not state.has_keys_from_pods():
        return False
    return state.ledger.has_inherited_values() or bool(state.departures.of(workload_of(pod)))


def devices_to_return_to(state: ClusterState, view: View) -> dict[DeviceId, str]:
    """Find the devices of the pod's workload that the pod may join although their locks differ.

    Returns the node of each device.
    """
    pod, workload = view.pod, workload_of(view.pod)
    if workload is None or not may_return(state, pod):
        return {}
    found = {}
    for device in state.ledger.with_inherited_values():
        for other in state.holders_of(device) if state.ledger.occupancy(device).several else ():
            is_sibling = other.node_name and workload_of(other) == workload and not is_released(other)
            if is_sibling and _are_alike(state, device, pod, other):
                found[device] = other.node_name
    for departure in state.departures.of(workload):
        if _are_alike(state, departure.device, pod, departure.pod) and _was_mixed_alike(state, departure):
            found[departure.device] = departure.pod.node_name
    return found


def _are_alike(state: ClusterState, device: DeviceId, pod: Pod, other: Pod) -> bool:
    pool = state.pools.get(device[:2])
    return pool is not None and values_of(pod, pool) == values_of(other, pool)


def _was_mixed_alike(state: ClusterState, departure: Departure) -> bool:
    """Check that a device which a pod has left is still mixed in the same way.

    The device must have pods with other key values than the pod that left. All these values must have been
    there with that pod.
    """
    pool = state.pools[departure.device[:2]]
    own = values_of(departure.pod, pool)
    others = [pod for pod in state.holders_of(departure.device) if values_of(pod, pool) != own]
    return bool(others) and all(departure.has_shared_with(pod, pool) for pod in others)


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
