"""Finds the pods that could leave their devices, and the devices whose pods may fit elsewhere.

A move is simulated only for a pod whose replacement would be alike (`Workloads.replacement`). It leaves with
the claims that it owns, and is placed again.

A larger replacement might fit elsewhere, but not back in its old place if the move fails. Creating it as a
dry run would show all that admission changes, but needs the right to create any pod.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.placement.filters.ordinary import for_resources
from sharing_affinity.engine.reports.capacity import DeviceUse, Use, by_lock, device_uses, surplus, tally
from sharing_affinity.engine.state.cluster_state import ClusterState


class Mover(NamedTuple):
    """A pod to move, in the form that its replacement would have, and the claims that are deleted with it."""

    pod: Pod
    claims: tuple[Claim, ...]


class NewPlace(NamedTuple):
    mover: Mover
    node: str
    holds: tuple[tuple[DeviceId, Hold], ...]


class Lock(NamedTuple):
    """The shared devices of a driver that are locked to the same values.

    A device is in ``emptiable`` if the other devices have enough free capacity for its holders. ``surplus``
    is how many devices tight packing would free.
    """

    devices: list[DeviceUse]
    emptiable: list[DeviceUse]
    surplus: int


def find_loose_locks(state: ClusterState) -> Steps[list[Lock]]:
    """Find the groups of devices with the same lock whose holders may fit on fewer of these devices.

    Works in short steps, and the state may change between two of them.
    """
    held = {device: (device[0], state.ledger.occupancy(device).keys) for device in state.ledger.devices()}
    counts, uses, found = Counter(held.values()), list[DeviceUse](), list[Lock]()
    for pool in sorted({device[:2] for device, lock in held.items() if counts[lock] > 1}):
        uses += device_uses(state, [pool])
        yield
    for devices in by_lock(uses).values():
        found += loose_among(devices)
        yield
    return found


def loose_among(uses: Iterable[DeviceUse]) -> list[Lock]:
    found = []
    for devices in by_lock(uses).values():
        if len(shared := [device for device in devices if not device.occupancy.dedicated]) < 2:
            continue
        sums = tally(shared)
        left = {name: sums.amount(name, Use.STRANDED, Use.FREE) for name in sums.forms}
        # The device's own unused part is in the sum, so the sum has to cover its total.
        if emptiable := [d for d in shared if all(total <= left[n] for n, total, used in d.capacity if used)]:
            capacities = ((sums.amount(n, *Use).nano, sums.amounts[n, Use.USED]) for n in sums.forms)
            found.append(Lock(shared, emptiable, surplus(len(shared), capacities)))
    return found


def may_own(state: ClusterState, pod: Pod, claim: Claim) -> bool:
    """Check whether a claim may belong to this pod alone, so that its replacement would get a new claim.

    A claim without an owner is the pod's own if a webhook has injected it into this pod alone. Only the
    controller shows that, so it has to be read before an eviction.
    """
    if claim.owner_pod:
        return claim.owner_pod == pod.meta.uid
    if not pod.controller or any(key != pod.key for key in state.pods_of_claim.get(claim.key, ())):
        return False
    if any(entry.generated and entry.claim == claim.meta.name for entry in pod.claims):
        return False  # it is the claim of a PodGroup
    controller = state.workload_objects.maker_of(pod)
    return controller is None or claim.meta.name in controller.injected_claims(pod)


def evictable_pods(state: ClusterState, device: DeviceId) -> list[Pod]:
    """List the live pods on a device in queue order, if evicting them would free the device.

    The list is empty if a pod cannot be evicted, has no controller, or its claim would stay allocated.
    """
    pods = {}
    for hold in state.ledger.occupancy(device).holds:
        claim = state.claims.get((hold.namespace, hold.claim))
        if claim is None or not (claim.owner_pod or claim.key in state.pods_of_claim):
            return []
        if not claim.owner_pod and not all(may_own(state, pod, claim) for pod in state.users_of(claim.key)):
            return []
        for pod in state.live_pods(claim):
            if not pod.controller or len(state.surroundings.budgets.guarding(pod)) > 1:
                return []
            pods[pod.key] = pod
    return sorted(pods.values(), key=lambda pod: (-pod.priority, pod.key))


def mover_of(state: ClusterState, pod: Pod) -> Mover:
    """Return a pod together with the claims that would be deleted with it, to simulate its move.

    If kube-scheduler has made a claim for the pod's extended resources, the returned pod no longer requests
    them. That claim stands for them.
    """
    if any(entry.by_scheduler for entry in pod.claims) and (node := state.nodes.get(pod.node_name)):
        claimed = {claim.meta.name for claim in for_resources(state, pod, node)}
        pod = replace(pod, requests={name: n for name, n in pod.requests.items() if name not in claimed})
    return Mover(pod, tuple(claim for claim in state.claims_of(pod) if may_own(state, pod, claim)))
