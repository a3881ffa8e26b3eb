"""A workload that restarts gets its replicas back if its old devices can serve them.

1. A workload is *short* while fewer of its pods have nodes than before, and than it wants. Each pod that ends
   meanwhile leaves a share, until a successor is bound to that node. An evicted or preempted pod leaves none.
2. The share is reserved while the restart makes progress, and for `RESERVED` seconds and `minReadySeconds`
   after that. A new operator knows only of pods that are still ending, and of successors that wait.
3. A pod of higher priority may take the device or close it. The share is lost then, as it is after a cordon.
4. Another pod that gets the device, or the namespace's last lock, while the share is reserved is an
   *intruder*. Workloads that restart on the same device are not, as long as they keep to their own shares.
5. The promise is broken if a pod of a short workload waits in the end, and would fit the device of a share
   without the intruders. CPU is not reserved, so the node must have enough.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from math import inf
from typing import Any, NamedTuple

from harness.real_controllers import progress
from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import closings_of
from harness.real_controllers.record import (
    Record,
    app_of,
    condition,
    cores_of,
    devices_of,
    ends,
    name_of,
    namespace_of,
    node_of,
    overlap,
    owner_of,
    priority_of,
    subnet_of,
    uid_of,
)
from harness.real_controllers.steps import HALF, NODE_CPU

Json = dict[str, Any]

RESERVED = 27
"""The operator's 30 seconds, less the time that its write may take."""


class Hold(NamedTuple):
    """The time in which a pod's claim had a device, in resourceVersions."""

    pod: Json
    devices: set[tuple[str, str, str]]
    began: int
    ended: float


def restarts_get_their_replicas_back(record: Record) -> Iterator[Breach]:
    for workload in progress.services(record):
        waiting = [pod for pod in progress.pending_pods(record, name_of(workload)) if record.subnet(pod)]
        had, has, left = _shortage(record, workload) if waiting else (0, 0, [])
        holds = _holds(record) if left else []
        last = {uid_of(hold.pod): hold for hold in holds}
        for share in (_Share(record, workload, holds, last[uid_of(pod)]) for pod in left):
            if any(map(share.can_serve, waiting)) and not share.is_lost():
                text = f"{name_of(workload)} has {has} of {had} replicas back, and {share.describe()}"
                yield Breach(text, may_heal=True)
                break


def _shortage(record: Record, workload: Json) -> tuple[int, int, list[Json]]:
    """Return how many pods with nodes a workload had and has, and the pods whose shares are left."""
    app, placed, left, had, wanted = name_of(workload), set(), [], 0, 0
    pods = [change for change in record.changes("Pod") if app_of(change.body) == app]
    specs = record.lives(workload["kind"])[uid_of(workload)]
    for version, body, there in sorted(pods + specs, key=lambda change: change.version):
        if uid_of(body) == uid_of(workload):
            wanted = body["spec"].get("replicas", inf)
        elif there and node_of(body) and not ends(body):
            if uid_of(body) not in placed:
                placed.add(uid_of(body))
                for old in [pod for pod in left if node_of(pod) == node_of(body)][:1]:
                    left.remove(old)
        elif uid_of(body) in placed:
            placed.remove(uid_of(body))
            if record.first(body, lambda pod: condition(pod, "DisruptionTarget")) > version:
                left.append(body)
        had = min(max(had, len(placed)), wanted)
        if len(placed) >= had:
            left = []
    return had, len(placed), left


def _holds(record: Record) -> list[Hold]:
    """Return the allocations of shared devices, the oldest first."""
    found = []
    for life in record.lives("ResourceClaim").values():
        pods, devices = record.lives("Pod").get(owner_of(life[0].body)), set()
        for version, claim, there in life if pods and subnet_of(life[0].body) else ():
            before, devices = devices, devices_of(claim) if there else set()
            if before and before != devices:
                found[-1] = found[-1]._replace(ended=version)
            if devices and before != devices:
                found.append(Hold(pods[-1].body, devices, version, inf))
    return sorted(found, key=lambda hold: hold.began)


@dataclass
class _Share:
    """The place on a device that the pod of ``old`` has left."""

    record: Record
    workload: Json
    holds: list[Hold]
    old: Hold

    def describe(self) -> str:
        ((_, node, device),) = self.old.devices
        names = ", ".join(f"{name_of(one.pod)} (at {one.began})" for one in self._intruders + self._lockers)
        return f"{node}/{device} could serve one" + (f" without {names}" if names else "")

    def is_lost(self) -> bool:
        record, node, priority = self.record, node_of(self.old.pod), priority_of(self.old.pod)
        since = record.shifted(self._since, -RACE)
        moments = [since, *(one.version + 1 for one in record.changes("Node") if one.version >= since)]
        takers = [hold.pod for hold in self._neighbours if hold.began > since]
        takers += [pod for version, pod, where in closings_of(record) if version > since and where == node]
        return (
            any(node not in record.open_nodes(moment) for moment in moments)
            or any(priority_of(pod) > priority and app_of(pod) != app_of(self.old.pod) for pod in takers)
            or self._exceeds_the_limit(since)
        )

    def can_serve(self, pod: Json) -> bool:
        """Tell whether a pending pod would fit the device now, if there were no intruders."""
        record, node = self.record, node_of(self.old.pod)
        holders = [one for one in self._neighbours if one.ended == inf and one not in self._intruders]
        ((_, _, device),) = self.old.devices
        slots = record.slots // 2 if device.startswith(HALF) else record.slots
        intruders = {uid_of(one.pod) for one in self._intruders}
        beside = [
            one for one in record.before("Pod") if node_of(one) == node and uid_of(one) not in intruders
        ]
        joins_own = any(namespace_of(one.pod) == namespace_of(pod) for one in holders)
        return (
            node in progress.allowed_nodes(record, pod)
            and all(record.setting(one.pod) == record.setting(pod) for one in holders)
            and len(holders) < slots
            and sum(map(cores_of, (pod, *beside))) <= float(NODE_CPU)
            and bounds.accepts(bounds.spec_at(record), record.subnet(pod))
            and (joins_own or self._has_headroom())
        )

    # --- time ---

    @cached_property
    def _since(self) -> int:
        return self.record.first(self.old.pod, ends)

    @cached_property
    def _restart(self) -> tuple[float, float]:
        """When the first operator began that did not see the old pod, and when it had served its backlog."""
        record = self.record
        gone = min(self.old.ended, record.gone(self.old.pod))
        starts = ((began, record.shifted(ended, RACE)) for began, ended in record.operator_starts)
        return next((one for one in starts if gone < one[1]), (inf, inf))

    @cached_property
    def _until(self) -> float:
        """The resourceVersion up to which the share is surely reserved."""
        record, until, (forgotten, served) = self.record, self._since, self._restart
        spec = record.workload(name_of(self.workload), self._since)["spec"]
        for began, ended in sorted(self._progress()):
            if began <= until:
                until = max(until, record.seconds_after(ended, RESERVED + spec.get("minReadySeconds", 0)))
        if forgotten < until:
            return served if self._waits_at(forgotten) else forgotten
        return until

    def _progress(self) -> Iterator[tuple[float, float]]:
        """Yield the times in which the restart made progress."""
        record, app = self.record, name_of(self.workload)
        own = [hold.pod for hold in self.holds if app_of(hold.pod) == app and node_of(hold.pod)]
        for pod in own + [hold.pod for hold in self._neighbours if node_of(hold.pod)]:
            if (began := record.first(pod, ends)) < inf:
                grace = pod["spec"]["terminationGracePeriodSeconds"]
                yield began, min(record.gone(pod), record.seconds_after(began, grace))
        for pod in (pod for pod in own if record.first(pod, node_of) > self._since):
            for moment in (record.first(pod, node_of), record.first(pod, progress.is_available)):
                yield moment, moment

    def _waits_at(self, version: int) -> bool:
        """Tell whether a successor had its claim at that time, and has never got a node."""
        record = self.record
        pods = {uid_of(pod): pod for pod in progress.pending_pods(record, name_of(self.workload), version)}
        claimed = pods.keys() & set(map(owner_of, record.before("ResourceClaim", version)))
        return any(record.first(pods[uid], node_of) == inf for uid in claimed)

    # --- the device ---

    @cached_property
    def _neighbours(self) -> list[Hold]:
        return [hold for hold in self.holds if overlap(hold.devices, self.old.devices)]

    def _is_newcomer(self, hold: Hold) -> bool:
        """Tell whether a pod that cannot outrank the workload got its device while the share was reserved."""
        if hold.ended < inf or app_of(hold.pod) == app_of(self.old.pod):
            return False
        # A new operator does not know whose shares were where, so all workloads that restart are alike.
        is_alike = hold.began > self._restart[0] and self._predecessors(hold)
        highest = priority_of(self.old.pod) - bool(is_alike)
        return self.old.ended < hold.began < self._until and priority_of(hold.pod) <= highest

    @cached_property
    def _intruders(self) -> list[Hold]:
        found, returned, setting = [], Counter(), self.record.setting
        for hold in filter(self._is_newcomer, self._neighbours):
            app = app_of(hold.pod)
            earlier = [one for one in self._predecessors(hold) if one in self._neighbours]
            returned[app] += 1
            may_decide = priority_of(hold.pod) == priority_of(self.old.pod) or any(
                setting(one.pod) == setting(hold.pod)
                for one in self._neighbours
                if one.began < hold.began and (one in earlier or hold.began < one.ended)
                if one not in found
            )
            if returned[app] > len(earlier) or not may_decide:
                found.append(hold)
        return found

    def _predecessors(self, newcomer: Hold) -> list[Hold]:
        """Return the ended holds of a newcomer's own workload. They can have been reserved for it."""
        return [
            one
            for one in self.holds
            if app_of(one.pod) == app_of(newcomer.pod) and one.ended < newcomer.began
        ]

    # --- the lock limit ---

    @cached_property
    def _limit(self) -> float:
        return bounds.limit_of(bounds.spec_at(self.record), namespace_of(self.old.pod))

    def _exceeds_the_limit(self, since: int) -> bool:
        """Tell whether the namespace has had more devices than it may reserve."""
        record, namespace = self.record, namespace_of(self.old.pod)
        moments = [since, *(one.version + 1 for one in record.changes(bounds.DRIVER) if one.version >= since)]
        lowest = min(bounds.limit_of(bounds.spec_at(record, moment), namespace) for moment in moments)
        return len(bounds.held_by(record, namespace, self._since)) > lowest

    @cached_property
    def _lockers(self) -> list[Hold]:
        """The namespace's pods that have locked other devices with the share's part of the limit."""
        found = []
        for hold in filter(self._is_newcomer, self.holds if self._limit < inf else ()):
            joined = [o for o in self.holds if o.devices == hold.devices and o.began < hold.began < o.ended]
            is_own = namespace_of(hold.pod) == namespace_of(self.old.pod) and hold not in self._neighbours
            if is_own and all(one in found for one in joined) and not self._predecessors(hold):
                found.append(hold)
        return found

    def _has_headroom(self) -> bool:
        namespace, absent = namespace_of(self.old.pod), self._intruders + self._lockers
        own = [one for one in self.holds if one.ended == inf and namespace_of(one.pod) == namespace]
        return len({device for one in own if one not in absent for device in one.devices}) < self._limit
