"""Computes a pod's *headroom*: how many unused devices it may lock within its namespace's lock limits.

1. Each device on which the namespace has a claim counts, whoever set its lock. So the count does not change
   when other namespaces leave, and it tells nothing about them.
2. A device also counts while it is reserved for another pod of the namespace (:mod:`reservations`).
3. Joining a lock needs no headroom, so a namespace can be above its limit.
4. A device does not count while the namespace has to leave it (:mod:`exemptions`). But for a lock on a node
   that is out of service, every device counts. Otherwise each such lock could free the limit for the next.

Unconfirmed allocations count too. If a solution exceeds the limit, `Attempt` repeats the search with the
limit as a constraint.

Counting only the locks that a namespace has set would need stored state. Counting only the devices that it
has alone would let two namespaces lock all.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sized
from dataclasses import replace
from math import inf
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import Problem, Solution
from sharing_affinity.allocator.new_locks import fewest_new_locks
from sharing_affinity.api import Node
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.placement.claims.pod_claims import PodClaims
from sharing_affinity.engine.reservations.exemptions import is_out_of_service
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import DeviceVerdict, NodeVerdict

_TAKEN: Final = (Cause.LOCKED, Cause.IN_USE, Cause.UNKNOWN_LOCK)
"""The reasons for refusing a device that end when its last claim is deallocated."""


def limit_on(state: ClusterState, namespace: str, driver: str, extractors: Sized) -> int | None:
    """Return how many devices of a driver a namespace may lock in pools with these extractors.

    Returns None if there is no limit. Devices without affinity keys have no locks, so no limit applies.
    """
    limits = state.lock_limits.get(driver)
    if limits and (extractors or state.pool_cache.drivers[driver].by_namespace):
        return limits.of(namespace)
    return None


def headroom_of(state: ClusterState, pod_claims: PodClaims, view: View) -> Headroom | None:
    """Return the lock limits that apply to a pod, or None if no device that it may lock has a limit."""
    limits, namespace = {}, pod_claims.pod.meta.namespace
    for way in pod_claims.holding():
        for matches in way.matches:
            for driver, extractors in matches.sets:
                if (limit := limit_on(state, namespace, driver, extractors)) is not None:
                    limits[driver] = limit
    return Headroom(state, pod_claims, limits, view) if limits else None


class Headroom:
    """Counts how many more devices a pod may lock before its namespace reaches a lock limit.

    ``limits`` has the limit of each driver. All results follow the current state, also in a `WhatIf`.
    """

    def __init__(
        self,
        state: ClusterState,
        pod_claims: PodClaims,
        limits: dict[str, int],
        view: View,
        counts_all: bool = False,
    ) -> None:
        self._state, self._pod_claims, self._pod, self._view = state, pod_claims, pod_claims.pod, view
        self.limits, self._counts_all = limits, counts_all

    def without_exemptions(self) -> Headroom:
        if self._pod.meta.namespace not in self._state.exemptions:
            return self
        return Headroom(self._state, self._pod_claims, self.limits, self._view, counts_all=True)

    def on(self, node: Node) -> Headroom:
        """Return the headroom that applies if the pod locks devices on this node.

        On a node that is cordoned or down, the devices that are usually exempt from the lock limit count too.
        """
        has_exemptions = self._pod.meta.namespace in self._state.exemptions
        return self.without_exemptions() if has_exemptions and is_out_of_service(node) else self

    def _unused(self, driver: str) -> float:
        return self._view.headroom(driver, self.held(driver) if self._counts_all else ())

    def held(self, driver: str) -> Collection[DeviceId]:
        return self._state.ledger.held_by(driver, self._pod.meta.namespace)

    def held_in(self, pool: Pool) -> bool:
        """Check whether the pod's namespace has a claim on any device of a pool."""
        held = self.held(pool.driver)
        return any((pool.driver, pool.name, entry.device.name) in held for entry in pool.devices)

    def is_further(self, device: DeviceId) -> bool:
        """Check whether allocating a device would raise the count against the namespace's lock limit."""
        return device[0] in self.limits and device not in self.held(device[0])

    def left(self, driver: str) -> float:
        """Return how many unused devices of a driver the pod may still lock. Infinite without a limit."""
        return max(self._unused(driver), 0) if driver in self.limits else inf

    def is_exceeded_by(self, solution: Solution) -> bool:
        devices = {one.candidate.id for results in solution.results for one in results if one.keys}
        clean = Counter(device[0] for device in devices if not self._state.ledger.occupancy(device).holds)
        return any(count > self.left(driver) for driver, count in clean.items())

    def keeps_reserve(self, driver: str, taken: int) -> bool:
        """Check that the namespace's lock limit would still have a reserve after ``taken`` more locks.

        The reserve is the fraction --clean-reserve of its limit for this driver.
        """
        unused = self._state.reservations.headroom(driver, self._pod.meta.namespace, now=self._view.now)
        return unused - taken >= self.limits[driver] * self._state.options.clean_reserve

    # --- refusals ---

    @property
    def wanted(self) -> float:
        """The largest number of devices that the pod's requests can get together. Infinite for `All`."""
        return sum(
            max(inf if way.spec.mode == "All" else way.spec.count for way in ways)
            for ways in self._pod_claims.alternatives
        )

    def short(self) -> list[str]:
        """List the drivers of which the pod may want more devices than its lock limit still allows.

        The driver with the least headroom comes first.
        """
        return sorted((driver for driver in self.limits if self.left(driver) < self.wanted), key=self.left)

    def rules_out(self, problem: Problem) -> bool:
        needed = fewest_new_locks(problem, self._state.ledger)
        return any(count > self.left(driver) for driver, count in needed.items())

    def finding(self, driver: str) -> Finding:
        limit = self.limits[driver]
        return Cause.LOCK_LIMIT(driver=driver, limit=limit, held=int(limit - self._unused(driver)))

    def blamed(self, verdict: NodeVerdict, *, fits_without: bool) -> NodeVerdict:
        """Return a refused node's verdict with the lock limit as its reason, if the limit blocks the pod.

        That is so if the pod ``fits_without`` the limit on a clean device. It is also so if the node was
        refused for devices in use, and the limit would not let the pod lock them once they are clean.
        Otherwise the verdict is unchanged.
        """
        for driver in self.short():
            own = [device for device in verdict.devices if device.driver == driver]
            suitable = [device for device in own if device.reason.cause is Cause.TOGETHER]
            clean = [device for device in suitable if self._is_clean(device)]
            in_vain = not self.left(driver) and suitable == clean
            taken = [device for device in own if in_vain and device.reason.cause in _TAKEN]
            full = [device for device in own if in_vain and device.reason.cause is Cause.NO_CAPACITY]
            if (fits_without and clean) or any(device.reason == verdict.reason for device in taken + full):
                finding, barred = self.finding(driver), {*clean, *taken}
                devices = (replace(one, reason=finding) if one in barred else one for one in verdict.devices)
                return NodeVerdict(verdict.node, finding, tuple(devices))
        return verdict

    def _is_clean(self, verdict: DeviceVerdict) -> bool:
        return not self._state.ledger.occupancy((verdict.driver, verdict.pool, verdict.device)).holds

    def grows_at(self) -> Iterator[float]:
        """Yield the times at which a device stops counting against the lock limit without any event.

        Only times in the near future are yielded. A refusal with a retry time counts as temporary, and a
        grace period can last for years. The periodic retry of each refused pod covers later times.
        """
        exemptions, namespace, now = self._state.exemptions, self._pod.meta.namespace, self._view.now
        if namespace not in exemptions:
            return
        for driver in self.short():
            times = (one.since for _, one in exemptions.of(driver, namespace))
            yield from (time for time in times if now < time <= now + 2 * durations.MAX_IN_UNSCHEDULABLE)

    def awaited(self) -> Iterator[hints.Hint]:
        """Yield the queueing hints of a pod at its lock limit: the namespace leaves a counted device.

        The count cannot fall before that.
        """
        for driver in self.short():
            yield from map(hints.left, (*self.held(driver), *self._view.promised(driver)))
