"""Finds devices whose claims have different values for an affinity key, which must never happen.

The operator never causes this, but another allocator can. Only stored allocations with known keys are proof.
The record of a lost write holds a device as well, but may be left over from a pod that has ended.
The namespace and pod labels do not count here: pods may have shared a device before these became keys.
"""

from collections import defaultdict
from collections.abc import Iterator

from sharing_affinity.affinity.locks import DeviceId, Hold, Occupancy
from sharing_affinity.api import KeyMap
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import MixedDevice, Notice


def by_keys(state: ClusterState, occupancy: Occupancy) -> dict[KeyMap, list[Hold]]:
    """Group the claims on a device by their key values. The first group owns the lock; the others violate it.

    The first group is the one that the operator allocated, or else the largest, or else the oldest.
    """
    groups: dict[KeyMap, list[Hold]] = defaultdict(list)
    ours: set[KeyMap] = set()
    since: dict[KeyMap, str] = {}
    for hold in sorted(occupancy.holds, key=lambda hold: (hold.namespace, hold.claim)):
        claim = state.claims.get((hold.namespace, hold.claim))
        if hold.keys is None or claim is None or (allocation := claim.allocation) is None:
            continue
        keys = hold.config_keys
        groups[keys].append(hold)
        since[keys] = min(allocation.timestamp, since.get(keys, allocation.timestamp))
        if claim.record is not None and allocation.fits(claim.record):
            ours.add(keys)
    order = sorted(groups, key=lambda keys: (keys not in ours, -len(groups[keys]), since[keys], keys))
    return {keys: groups[keys] for keys in order}


def mixed_devices(state: ClusterState) -> tuple[MixedDevice, ...]:
    """Find the devices whose claims have different values for a key, sorted by driver, pool and name."""
    found = []
    for device in state.ledger.unreconstructable():
        if len(groups := by_keys(state, state.ledger.occupancy(device))) > 1:
            found.append(MixedDevice(*device, tuple(_notices(state, device, groups))))
    return tuple(sorted(found, key=lambda mixed: (mixed.driver, mixed.pool, mixed.device)))


def _notices(state: ClusterState, device: DeviceId, groups: dict[KeyMap, list[Hold]]) -> Iterator[Notice]:
    """Yield a warning for each pod on a device with conflicting keys, first for those that violate the lock.

    A warning names no key value, and no claim but the pod's own.
    """
    rightful, *odd = groups
    differing = ", ".join(sorted({name for keys in odd for name, _ in {*keys} ^ {*rightful}}))
    for keys in (*odd, rightful):
        advice = "ask a cluster administrator to run `sharing-affinity locks`"
        for hold in groups[keys]:
            text = (
                f"claim {hold.claim} shares device {'/'.join(device)} with claims that have other values of "
                f"sharing affinity key {differing}; {advice if keys == rightful else 'delete this pod'}"
            )
            for pod in state.live_pods(state.claims[hold.namespace, hold.claim]):
                yield Notice(NoticeReason.MIXED_KEYS, "Pod", *pod.key, text, pod.meta.uid)
