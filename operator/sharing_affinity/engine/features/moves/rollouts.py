"""Finds out whether a rollout goes on without a pending pod. Then no other pod is moved for that pod."""

from math import inf

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.reader import Replicas, Workloads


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
