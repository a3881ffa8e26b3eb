"""Finds the device reservations that a command can see: from stored plans, and from terminating pods.

A device is reserved for a pod that has closed it, for the next pods of a restarting workload, or for the
replacement of a pod that repacking moves. The replacement has both its target and, in case the move fails,
its old device. In a cluster, ``locks`` does not show the target.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Engine, Options
from sharing_affinity.engine.reports.inventory import inventory
from sharing_affinity.engine.reports.reservations import Reserved
from sharing_affinity.engine.types import Diagnosis


def with_pods(
    engine: Engine, options: Options, pods: Iterable[Pod], now: float, nodes: Iterable[Node] = ()
) -> Engine:
    """Return a new engine with the devices and claims of ``engine``, and with these pods and nodes.

    The new engine resumes the stored plans, as a newly started operator with these ``options`` would. So it
    knows which devices are closed or reserved.
    """
    options = replace(
        engine.state.options,
        lock_preemption=options.lock_preemption,
        repack=options.repack,
        reopen_after=options.reopen_after,
    )
    known, informed = inventory(engine.state), Engine(options, engine.state.extractions)
    informed.state.workload_objects.on_demand = True
    for kind, views in (
        ("Node", nodes),
        *known.setting,
        ("ResourceClaim", known.claims),
        ("Pod", pods),
    ):
        for view in views:
            informed.take(kind, view, now)
    informed.resume_plans(now)
    return informed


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
