"""Finds the operator's plans and evictions in a record."""

import json
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf

from harness.real_controllers.record import condition, ends, node_of, uid_of

PLAN = "sharingaffinity.dev/Preemption"
EVICTING = "EvictingHolders"


@dataclass(eq=False)
class Plan:
    """A stored plan with victims. ``began`` and ``ended`` are resourceVersions.

    ``by_priority``: the plan evicts holders of lower priority. Otherwise it repacks.
    """

    waiter: dict
    since: str
    node: str
    devices: set
    by_priority: bool
    began: int
    ended: float = inf
    victims: set = field(default_factory=set)


@dataclass(frozen=True)
class Move:
    version: int
    victim: dict
    plan: Plan | None


def plans_of(record):
    found = []
    for life in record.lives("Pod").values():
        plan = None
        for version, pod, there in life:
            stored = there and not ends(pod) and not node_of(pod) and condition(pod, PLAN)
            content, identity = json.loads(stored["message"]) if stored else {}, None
            if content.get("victims"):
                devices, by_priority = set(map(tuple, content["devices"])), stored.get("reason") == EVICTING
                identity = stored["lastTransitionTime"], content["node"], devices, by_priority
            if plan and identity != (plan.since, plan.node, plan.devices, plan.by_priority):
                plan.ended, plan = version, None
            if identity:
                if not plan:
                    found.append(plan := Plan(pod, *identity, version))
                plan.victims.update(content["victims"])
    return sorted(found, key=lambda one: one.began)


def closings_of(record):
    """Yield the resourceVersion, the pod and the node each time that a pod is seen with a stored plan."""
    for life in record.lives("Pod").values():
        for before, (version, pod, _) in pairwise(life):
            if stored := condition(pod, PLAN) or condition(before.body, PLAN):
                yield version, pod, json.loads(stored["message"])["node"]


def is_evicted(pod):
    return condition(pod, "DisruptionTarget").get("reason") == "EvictionByEvictionAPI"


def is_released(pod):
    return "sharingaffinity.dev/moving" in pod["metadata"].get("labels", {})


def replaced_first(record):
    """Return the resourceVersion and the last state of each pod that ended after its new pod had started."""
    ended = (next((one for one in life if ends(one.body)), None) for life in record.lives("Pod").values())
    return [(one.version, one.body) for one in ended if one and is_released(one.body)]


def moves_of(record):
    """Return the operator's evictions with downtime, each with the last plan that named its victim."""
    plans, found = plans_of(record), []
    for life in record.lives("Pod").values():
        version, pod, _ = next((one for one in life if ends(one.body)), life[0])
        if is_evicted(pod) and not is_released(pod) and uid_of(pod) not in record.drained:
            naming = (one for one in reversed(plans) if one.began < version and uid_of(pod) in one.victims)
            found.append(Move(version, pod, next(naming, None)))
    return sorted(found, key=lambda one: one.version)


def first_moves(moves):
    """Return the first move of each plan."""
    return list({move.plan: move for move in reversed(moves)}.values())


def repacking(moves):
    """Return the moves whose victims are promised a replacement."""
    return [move for move in moves if move.plan and not move.plan.by_priority]
