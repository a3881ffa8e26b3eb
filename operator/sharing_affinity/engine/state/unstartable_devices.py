"""Finds the devices on which no pod starts. :mod:`never_started` has the rule for one pod."""

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.engine.never_started import never_started
from sharing_affinity.engine.state.cluster_state import ClusterState


def starts_no_pod(state: ClusterState, device: DeviceId, now: float) -> bool:
    """Check whether a device seems broken: a pod on it should have started but has not, and none there has.

    Pods that are just starting count for neither side. Otherwise each new pod would clear the device.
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
