"""Finds mistakes of preemption in the changes of pods.

Only the operator uses the Eviction API in the week. It stores a plan in the waiting pod before it evicts, so
the one watch of pods brings each plan no later than its victims.
"""

import json
from collections import Counter
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

PLAN = "sharingaffinity.dev/Preemption"


@dataclass(frozen=True, slots=True)
class _Pod:
    name: str
    priority: int


@dataclass(frozen=True, slots=True)
class _Plan:
    preemptor: _Pod
    content: str


class Evictions:
    """``victims`` are the evicted pods, by UID."""

    def __init__(self) -> None:
        self.victims: dict[str, _Pod] = {}
        self._plans: set[_Plan] = set()
        self._cause: dict[str, _Plan] = {}
        """The last plan that named a pod before its eviction."""
        self._with_plan: set[str] = set()

    def see_pod(self, raw: Json, there: bool) -> None:
        meta = raw["metadata"]
        pod = _Pod(f"{meta['namespace']}/{meta['name']}", raw["spec"].get("priority", 0))
        conditions = {condition["type"]: condition for condition in raw["status"].get("conditions") or ()}
        if conditions.get("DisruptionTarget", {}).get("reason") == "EvictionByEvictionAPI":
            self.victims[meta["uid"]] = pod
        self._with_plan.discard(pod.name)
        if stored := conditions.get(PLAN):
            self._see_plan(pod, stored)
            if there and stored["status"] == "True" and raw["status"]["phase"] in ("Pending", "Running"):
                self._with_plan.add(pod.name)

    def _see_plan(self, preemptor: _Pod, stored: Json) -> None:
        plan = _Plan(preemptor, stored["lastTransitionTime"] + stored["message"])
        if plan not in self._plans:
            self._plans.add(plan)
            for uid in json.loads(stored["message"])["victims"]:
                if uid not in self.victims or uid not in self._cause:
                    self._cause[uid] = plan

    def mistakes(self) -> list[str]:
        found = []
        for uid, victim in self.victims.items():
            if uid not in self._cause:
                found.append(f"{victim.name} was evicted without a plan")
            elif victim.priority >= (preemptor := self._cause[uid].preemptor).priority:
                found.append(f"{victim.name} was evicted for {preemptor.name}, which has no higher priority")
        carried_out = {plan for uid, plan in self._cause.items() if uid in self.victims}
        times = Counter(plan.preemptor.name for plan in carried_out)
        return sorted(found + [f"{name} evicted {count} times" for name, count in times.items() if count > 1])

    def plans_left(self) -> list[str]:
        return sorted(f"{name} has a plan" for name in self._with_plan)
