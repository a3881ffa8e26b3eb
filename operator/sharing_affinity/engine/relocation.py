"""Finds the pods that could leave their devices, and the devices whose pods may fit elsewhere.

A move is simulated only for a pod whose replacement would be alike (`Workloads.replacement`). It leaves with
the claims that it owns, and is placed again.

A larger replacement might fit elsewhere, but not back in its old place if the move fails. Creating it as a
dry run would show all that admission changes, but needs the right to create any pod.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine.placement.filters.ordinary import for_resources
from sharing_affinity.engine.reports.capacity import DeviceUse, Use, by_lock, surplus, tally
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


def mover_of(state: ClusterState, pod: Pod) -> Mover:
    """Return a pod together with the claims that would be deleted with it, to simulate its move.

    If kube-scheduler has made a claim for the pod's extended resources, the returned pod no longer requests
    them. That claim stands for them.
    """
    if any(entry.by_scheduler for entry in pod.claims) and (node := state.nodes.get(pod.node_name)):
        claimed = {claim.meta.name for claim in for_resources(state, pod, node)}
        pod = replace(pod, requests={name: n for name, n in pod.requests.items() if name not in claimed})
    return Mover(pod, tuple(claim for claim in state.claims_of(pod) if may_own(state, pod, claim)))
