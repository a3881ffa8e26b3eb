"""Finds the holders whose pods never started, and the devices on which no pod starts.

The answers follow from the objects and the time alone, so a restart of the operator changes none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod

if TYPE_CHECKING:
    from sharing_affinity.engine.state.cluster_state import ClusterState


def never_started(claim: Claim, pod: Pod, device: DeviceId, now: float, grace: float) -> bool:
    """Check that the pod of a holder has not started on a device, although it should have.

    The pod is bound and Pending: for ``grace`` seconds in which no init container was at work, or while the
    driver reports the device not ready.
    """
    if pod.phase != "Pending" or not pod.node_name:
        return False
    return device in claim.not_ready or is_overdue(pod, now, grace)


def is_overdue(pod: Pod, now: float, grace: float) -> bool:
    return pod.starting_since is not None and now >= pod.starting_since + grace


def starts_no_pod(state: ClusterState, device: DeviceId, now: float) -> bool:
    """Check that a holder of the device never started, and that no other holder has started.

    Holders that are just starting count for neither side. Otherwise each new pod would clear the device.
    """
    found, grace = False, state.options.grace
    for hold in state.ledger.occupancy(device).holds:
        key = (hold.namespace, hold.claim)
        claim = state.claims.get(key)
        if claim is None or claim.allocation is None:
            continue
        if not (users := state.users_of(key)) and claim.reserved_for and claim.record is None:
            return False  # its consumer is not known, and may well run
        for pod in users:
            if pod.node_name:
                if pod.phase != "Pending":
                    return False
                found = found or never_started(claim, pod, device, now, grace)
    return found
