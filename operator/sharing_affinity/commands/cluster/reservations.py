"""Finds the device reservations that a command can see: from stored plans, and from terminating pods.

A device is reserved for a pod that has closed it, for the next pods of a restarting workload, or for the
replacement of a pod that repacking moves. The replacement has both its target and, in case the move fails,
its old device. In a cluster, ``locks`` does not show the target.
"""

from collections.abc import Iterable
from typing import Any

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.reports.reservations import Reserved
from sharing_affinity.engine.types import Diagnosis


def in_the_way(reserved: Iterable[Reserved], pod: Pod, diagnosis: Diagnosis) -> list[Reserved]:
    """Return the reservations for others that may be the reason why a pending pod is refused.

    A reservation counts if it is on a device of the pod's ``diagnosis``. If the lock limit refuses the pod,
    all reservations of its namespace count too.
    """
    devices = {(one.driver, one.pool, one.device) for node in diagnosis.nodes for one in node.devices}
    is_limited = any(reason.cause is Cause.LOCK_LIMIT for reason in diagnosis.counts())
    return [
        one
        for one in reserved
        if one.owner != Ref("Pod", *pod.key)
        and (one.device in devices or (is_limited and one.owner.namespace == pod.meta.namespace))
    ]


def fields(reserved: Reserved) -> dict[str, Any]:
    return {"for": reserved.owner._asdict(), "reason": reserved.reason}
