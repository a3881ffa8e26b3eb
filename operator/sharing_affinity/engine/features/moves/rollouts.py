"""Says what a rollout means for moves.

No pod is moved for a pending pod without which its rollout goes on. And no pod of a rollout moves, unless the
rollout has stalled.
"""

from math import inf

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.features.moves.overlap import deployment_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.never_started import is_overdue
from sharing_affinity.engine.workloads.reader import Replicas, Stay, Workloads


def rolls_on(state: Handle, workloads: Workloads, pod: Pod, now: float) -> bool:
    """Check whether a pending pod is part of a rollout that continues even if the pod gets no devices.

    That is so if more replicas than desired have devices. If exactly the desired number has devices, the pod
    must be of an old revision, and no replica may have stayed unready for long.
    """
    if (rollout := workloads.rollout(pod)) is None:
        return False
    if lacking := missing(state, rollout):
        return lacking < 0
    late = now - state.options.grace
    is_held_up = any(not one.ready and (parse_time(one.started) or inf) < late for one in rollout.live)
    return not is_held_up and workloads.is_old(pod)


def missing(state: Handle, replicas: Replicas) -> int:
    """Return how many of a workload's desired replicas have no devices yet. Negative: it has too many."""
    return replicas.wanted - sum(bool(pod.node_name) or state.is_served(pod) for pod in replicas.live)


def unrest_for_overlap(state: Handle, pod: Pod, now: float) -> Stay | None:
    """Return why the replacement of a pod must not start beside it now, or None.

    The workload loses no replica, so the others need not be ready. A rollout that has stalled would keep
    the old pods for ever, so it does not count. The pod's controllers must have been read.
    """
    own, deployment = state.workload_objects.maker_of(pod), deployment_of(state, pod)
    if own is None or deployment is None:
        return Stay.UNKNOWN
    workload = Ref(deployment.kind, *deployment.meta.key)
    replicas = Replicas(workload, state.workload_objects.owned_by(pod.owner_uid), own.replicas, own.min_ready)
    if not replicas._replace(pods=[pod], wanted=1).is_whole(now):
        return Stay.UNREADY
    others = [one for one in state.workload_objects.pods_of(workload) if one.owner_uid != pod.owner_uid]
    is_current = deployment.digest == own.digest and deployment.replicas == own.replicas and not others
    have_failed = all(one.crash_loops or is_overdue(one, now, state.options.grace) for one in others)
    has_stalled = deployment.digest != own.digest and (
        deployment.is_past_deadline or (others and have_failed)
    )
    if not (deployment.observed and (is_current or has_stalled)) or len(replicas.live) > replicas.wanted:
        return Stay.CHANGING
    if not replicas.is_bound():
        return Stay.LACKING
    return Stay.ENDING if len(replicas.pods) > replicas.wanted else None
