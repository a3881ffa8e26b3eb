"""The preemption of locks for commands: the times of stored plans, and plans as data."""

from dataclasses import replace
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import format_time, parse_time
from sharing_affinity.engine import PodKey
from sharing_affinity.engine.types import Preempting

_LATEST: Final = 2.0**37
"""A time that can still be written with a year of four digits."""


def moved(pod: Pod, real_now: float, now: float) -> Pod:
    """The pod with a plan that is as old at ``now`` as it really is. Its age decides who is kept out."""
    if pod.plan is None:
        return pod
    age = max(real_now - pod.plan.since, 0.0)
    return replace(pod, plan=pod.plan._replace(since=max(now - age, 0.0)))


def ending[View: (Pod, Claim)](view: View, shift: float) -> View:
    """The pod or claim with a start and end ``shift`` seconds earlier, on the clock of a simulation."""
    if isinstance(view, Pod) and view.finished_at is not None:
        view = replace(view, finished_at=view.finished_at - shift)
    if isinstance(view, Pod) and view.running_since is not None:
        view = replace(view, running_since=view.running_since - shift)
    if not view.meta.deleting or (end := parse_time(view.meta.deletion_time)) is None:
        return view
    end = min(max(end - shift, 0.0), _LATEST)
    return replace(view, meta=replace(view.meta, deletion_time=format_time(end)))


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
