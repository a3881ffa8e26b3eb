"""Decides for which pending pod room is made first.

Priority comes first. At equal priority, a workload without a ready pod gets one pod before any workload gets
a further one, such as the extra pod of a rollout. A pod without a controller is a workload of its own.
"""

from collections.abc import Iterable
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey


class Urgency(NamedTuple):
    """How much a pending pod needs room. More is more urgent."""

    priority: int
    ends_outage: bool


def urgencies(state: Handle, pending: Iterable[Pod]) -> dict[PodKey, Urgency]:
    """Rate pending pods, which are in the order of the queue."""
    found, seen = {}, set[Ref]()
    for pod in pending:
        ends_outage = True
        if (workload := workload_of(pod)) is not None:
            ends_outage = workload not in seen and not any(
                map(_serves, state.workload_objects.pods_of(workload))
            )
            seen.add(workload)
        found[pod.key] = Urgency(pod.priority, ends_outage)
    return found


def by_urgency(state: Handle, pending: Iterable[Pod]) -> list[Pod]:
    """Sort pending pods, the most urgent first. Equally urgent pods keep their order."""
    pods = list(pending)
    rated = urgencies(state, pods)
    return sorted(pods, key=lambda pod: rated[pod.key], reverse=True)


def _serves(pod: Pod) -> bool:
    return bool(pod.node_name) and pod.ready and not pod.meta.deleting
