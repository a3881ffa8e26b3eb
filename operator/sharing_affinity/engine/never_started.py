"""Finds the holders whose pods never started.

The answers follow from the objects and the time alone, so a restart of the operator changes none.
"""

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod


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
