"""Finds refused nodes: allocations that were cleared unused, while their pod still waited.

Those that gave way to a more important pod are only counted.

Pods and claims come from two watches, in any order. One etcd stores both, so their resourceVersions compare.
"""

from collections import defaultdict
from dataclasses import dataclass
from math import inf
from typing import Any

from sharing_affinity.api import names
from sharing_affinity.api.stored import marks

Json = dict[str, Any]


@dataclass(slots=True, eq=False)
class _Allocation:
    node: str
    seen: float
    shared_claim: str
    """The UID of the claim, unless it belongs to one pod."""
    cleared_version: float = inf


class Allocations:
    """The allocations that were reserved for each pod."""

    def __init__(self) -> None:
        self._of_claim: dict[str, _Allocation] = {}
        self._of_pod: dict[str, list[_Allocation]] = defaultdict(list)
        self._bound: set[str] = set()
        self.given_way = 0
        self._ended_version: dict[str, int] = {}
        """When each pod stopped waiting."""

    def see_pod(self, pod: Json, there: bool) -> None:
        meta = pod["metadata"]
        name = f"{meta['namespace']}/{meta['name']}"
        if pod["spec"].get("nodeName"):
            self._bound.add(name)
        if name in self._bound or not there or "deletionTimestamp" in meta:
            self._ended_version.setdefault(name, int(meta["resourceVersion"]))

    def see_claim(self, claim: Json, there: bool, now: float) -> None:
        meta, status = claim["metadata"], claim.get("status") or {}
        if there and status.get("allocation"):
            node = status["allocation"]["devices"]["results"][0]["pool"]
            shared = "" if meta.get("ownerReferences") else meta["uid"]
            allocation = self._of_claim.setdefault(meta["uid"], _Allocation(node, now, shared))
            consumers = status.get("reservedFor") or ()
            for pod in marks.stood_for(consumers) or consumers:
                if pod["resource"] != "pods":
                    continue
                if allocation not in (known := self._of_pod[f"{meta['namespace']}/{pod['name']}"]):
                    known.append(allocation)
        elif (cleared := self._of_claim.pop(meta["uid"], None)) and there:
            if "releasedFrom" in (meta.get("annotations") or {}).get(names.RECORD_ANNOTATION, ""):
                self.given_way += 1
            else:
                cleared.cleared_version = int(meta["resourceVersion"])

    def last_seen(self, pod: str) -> float | None:
        """When the last allocation of a pod appeared."""
        return self._of_pod[pod][-1].seen if pod in self._of_pod else None

    def refused(self) -> list[tuple[str, str]]:
        """Pod and node of each refusal."""
        used = {allocations[-1] for pod, allocations in self._of_pod.items() if pod in self._bound}
        # kube-scheduler may begin to bind another pod of a shared claim, and clear the claim because this pod
        # repels the reserved one. The node was right if the claim is used there after all.
        accepted = {(a.shared_claim, a.node) for a in used if a.shared_claim}
        return [
            (pod, allocation.node)
            for pod, allocations in self._of_pod.items()
            for allocation in allocations
            if allocation not in used
            and (allocation.shared_claim, allocation.node) not in accepted
            and allocation.cleared_version < self._ended_version.get(pod, inf)
        ]
