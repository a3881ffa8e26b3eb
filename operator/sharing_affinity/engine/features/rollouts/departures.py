"""Records which pods shared a device with an old pod, so that its replacement may share with them again."""

from __future__ import annotations

from collections.abc import Iterable

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.table import Departure


def departure(state: Handle, pod: Pod, device: DeviceId) -> Departure:
    """Return the record of a pod that leaves a device, with the other pods on that device.

    Pods that have just left the device count too.
    """
    neighbours = {one.meta.uid: one for one in state.pods_on(device)}
    for reservation in state.reservations.by_device.get(device, ()):
        for earlier in reservation.departures():
            if earlier.pod.meta.uid == pod.meta.uid:
                neighbours |= {one.meta.uid: one for one in earlier.neighbours}
            elif any(one.meta.uid == pod.meta.uid for one in earlier.neighbours):
                neighbours[earlier.pod.meta.uid] = earlier.pod
    return Departure(pod, tuple(neighbours.values()))


def predecessor(pod: Pod, departures: Iterable[Departure]) -> Pod | None:
    """Choose the old pod that a new pod replaces. A StatefulSet keeps the name, and a DaemonSet the node."""
    old = (one.pod for one in departures)
    return min(old, key=lambda one: (one.key != pod.key, one.node_name != pod.node_name), default=None)
