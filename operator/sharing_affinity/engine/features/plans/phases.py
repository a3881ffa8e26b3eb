"""Derives the phase of a repacking plan. Like a lock, the phase follows from the objects and is not stored.

Pods of one workload are alike. So once a victim has begun to end, the plan *owes* a replica to each of its
workloads that has fewer bound pods than it wants.

The plan's devices are open to these pods:

* `DUE` and `STARTING`: newer pods of higher priority, unless an eviction is under way.
* `ENDING` and `OWED`: none, unless the preemptor already has one of them.
* `RETURNING`: the replacements.
* `DONE`: the preemptor, and newer pods of higher priority.
"""

from collections.abc import Collection
from enum import Enum, auto

from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine.workloads.reader import Replicas


class Phase(Enum):
    DUE = auto()
    """The next victim may be evicted, unless `Movers.objection` finds a reason against that."""
    ENDING = auto()
    """A victim is ending, and its controller has made no replacement yet."""
    OWED = auto()
    """A replacement is missing, or has no node."""
    STARTING = auto()
    """All replicas are bound, but one is not available."""
    RETURNING = auto()
    """The plan has failed while a moved replica was missing. Its devices are kept for that replica."""
    DONE = auto()
    """No moved replica is missing, and no victim is left to evict."""


def phase(plan: StoredPlan, workloads: Collection[Replicas], now: float) -> Phase:
    lacking = owed(plan, workloads)
    if plan.has_failed:
        return Phase.RETURNING if lacking else Phase.DONE
    if lacking:
        pods = [pod for replicas in lacking for pod in replicas.pods]
        ending = any(pod.meta.deleting and pod.meta.uid in plan.victims for pod in pods)
        return Phase.ENDING if ending and all(pod.node_name for pod in pods) else Phase.OWED
    if not (left := remaining(plan, workloads)):
        return Phase.DONE
    starting = len(left) < len(plan.victims) and not all(replicas.is_whole(now) for replicas in workloads)
    return Phase.STARTING if starting else Phase.DUE


def remaining(plan: StoredPlan, workloads: Collection[Replicas]) -> set[str]:
    """Return the UIDs of the victims that are not terminating yet."""
    return {pod.meta.uid for replicas in workloads for pod in replicas.live}.intersection(plan.victims)


def owed(plan: StoredPlan, workloads: Collection[Replicas]) -> list[Replicas]:
    begun = len(remaining(plan, workloads)) < len(plan.victims)
    return [replicas for replicas in workloads if begun and not replicas.is_bound()]
