"""The preemption of locks for commands: the times of stored plans, and plans as data."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from sharing_affinity.api import Pod
from sharing_affinity.api.reader import format_time, parse_time
from sharing_affinity.engine import PodKey
from sharing_affinity.engine.types import Preempting

JSON = dict[str, Any]


def moved(pod: Pod, real_now: float, now: float) -> Pod:
    """The pod with a plan that is as old at ``now`` as it really is. Its age decides who is kept out."""
    if pod.plan is None:
        return pod
    age = max(real_now - pod.plan.since, 0.0)
    return replace(pod, plan=pod.plan._replace(since=max(now - age, 0.0)))


def ending(pod: Pod, real_now: float, now: float) -> Pod:
    """The pod with a grace period that is as overdue at ``now`` as it really is. Files have no real time."""
    if (end := parse_time(pod.meta.deletion_time)) is None:
        return pod
    overdue = min(max(real_now - end, 0.0), now)
    return replace(pod, meta=replace(pod.meta, deletion_time=format_time(now - overdue)))


def pod_fields(key: PodKey) -> JSON:
    return {"namespace": key[0], "name": key[1]}


def plan_fields(plan: Preempting) -> JSON:
    return {
        "node": plan.node,
        "devices": [{"driver": driver, "pool": pool, "device": name} for driver, pool, name in plan.devices],
        "holders": plan.holders,
        "evicts": plan.evicts,
        "victims": [pod_fields(key) for key in sorted(plan.victims)],
        **({"repacks": True} if plan.repacks else {}),
        **({"preempted": [pod_fields(key) for key in sorted(plan.preempted)]} if plan.preempted else {}),
    }
