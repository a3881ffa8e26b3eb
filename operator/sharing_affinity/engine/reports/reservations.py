"""Lists the reserved devices, each with its owner and the reason, for display."""

from collections.abc import Hashable
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.state.cluster_state import ClusterState


class Reserved(NamedTuple):
    """A device that is reserved for ``owner``, whole or in part."""

    device: DeviceId
    owner: Ref
    reason: str


def reserved_devices(state: ClusterState, now: float) -> tuple[Reserved, ...]:
    """List the devices that are fully or partly reserved, with the owner of each reservation."""
    found, cache = set[Reserved](), dict[Hashable, bool]()
    for one in (one for some in state.reservations.by_namespace.values() for one in some):
        if one.is_active(now, cache):
            found.update(Reserved(device, one.owner, one.finding().values) for device in one.devices)
            found.update(Reserved(d, one.owner, p.reason) for p in one.places(None) for d, _ in p.holds)
    return tuple(sorted(found))
