"""Finds the operator's plans and evictions in a record."""

import json
from dataclasses import dataclass, field
from math import inf

from harness.real_controllers.record import condition, ends, node_of, uid_of

PLAN = "sharingaffinity.dev/Preemption"


@dataclass(eq=False)
class Plan:
    """A stored plan with victims. ``began`` and ``ended`` are resourceVersions."""

    waiter: dict
    since: str
    node: str
    devices: set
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
                identity = stored["lastTransitionTime"], content["node"], set(map(tuple, content["devices"]))
            if plan and identity != (plan.since, plan.node, plan.devices):
                plan.ended, plan = version, None
            if identity:
                if not plan:
                    found.append(plan := Plan(pod, *identity, version))
                plan.victims.update(content["victims"])
    return sorted(found, key=lambda one: one.began)


def is_evicted(pod):
    return condition(pod, "DisruptionTarget").get("reason") == "EvictionByEvictionAPI"


def moves_of(record):
    """Return the evictions that no drain has sent, each with the last plan that named its victim."""
    plans, found = plans_of(record), []
    for life in record.lives("Pod").values():
        version, pod, _ = next((one for one in life if ends(one.body)), life[0])
        if is_evicted(pod) and uid_of(pod) not in record.drained:
            naming = (one for one in reversed(plans) if one.began < version and uid_of(pod) in one.victims)
            found.append(Move(version, pod, next(naming, None)))
    return sorted(found, key=lambda one: one.version)


def first_moves(moves):
    """Return the first move of each plan."""
    return list({move.plan: move for move in reversed(moves)}.values())
