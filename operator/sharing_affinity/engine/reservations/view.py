"""The reservations as they apply to one pod at one time.

1. A view always has the whole table. A caller that may take reserved capacity says which reservations it
   overrides. To use fewer devices, it narrows its `Attempt` instead.
2. An unused device is closed if it would take the shared counters that a closed device needs.
3. Reserved devices count for the lock limit of the owner's namespace. If they use it up, its other pods do
   not even join a further device, because the owner could then lock none.
4. Nothing is reserved against a pod that has its node. Its claims only get their allocation back.
5. The part of the lock limit that a cordon or a lost node frees (:mod:`exemptions`) is for the *displaced*
   workloads first. For them, no reserved device counts that is out of service. For other pods, an exempt
   device counts until its pods are replaced, and as long as it is reserved.
"""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from math import inf
from typing import NamedTuple

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId, Hold, derive
from sharing_affinity.allocator import Candidate, Problem, capacity
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine import durations
from sharing_affinity.engine.reservations.exemptions import Exemption
from sharing_affinity.engine.reservations.table import Place, Reservation, Table
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.engine.workloads.objects import service_of

type Override = Callable[[Reservation], object]


def expires(reservation: Reservation) -> bool:
    """Check whether a reservation ends by itself at a known time. This can be used as an `Override`."""
    return reservation.until() < inf


class Restriction(NamedTuple):
    """The devices and shares of a node that are reserved for other pods.

    ``reasons`` explains each device that is closed or partly reserved.
    """

    closed: set[DeviceId]
    shares: list[tuple[DeviceId, Hold]]
    reasons: dict[DeviceId, Finding]


class View:
    """The reservations as they apply to one pod at one time.

    Results follow the current allocations, also simulated ones (`WhatIf`). Do not keep a view across an
    event.
    """

    def __init__(self, table: Table, pod: Pod, now: float, overrides: tuple[Override, ...] = ()) -> None:
        self.table, self.pod, self.now, self._overrides = table, pod, now, overrides
        self.cache: dict[Hashable, bool] = {}
        self.retry_at: float | None = None
        """When to try the pod again. Set once a reservation that `expires` has blocked the pod."""

    def overriding(self, override: Override) -> View:
        """Return a view that ignores the reservations for which ``override`` is true."""
        return View(self.table, self.pod, self.now, (*self._overrides, override))

    def _applies(self, reservation: Reservation) -> bool:
        if self.pod.node_name or any(override(reservation) for override in self._overrides):
            return False
        return reservation.is_active(self.now, self.cache)

    def _is_in_the_way(self, reservation: Reservation) -> bool:
        if (applies := self._applies(reservation)) and expires(reservation):
            self.retry_at = self.now + durations.RESERVATION_RECHECK
        return applies

    @cached_property
    def workload(self) -> Ref | None:
        if job_of(self.pod):
            return next((r.owner for r in self._of_namespace() if r.awaits_job_of(self.pod, self.now)), None)
        return service_of(self.pod)

    def own(self, device: DeviceId) -> Reservation | None:
        """Find the reservation of the pod's workload on a device."""
        found = (one for one in self.table.by_device.get(device, ()) if one.owner == self.workload)
        return next(filter(self._applies, found), None)

    # --- devices ---

    def restrict(self, problem: Problem) -> Restriction:
        """Return the devices and shares that reservations keep from the pod, with the reasons.

        ``problem`` is the input of the device search on one node.
        """
        requests = [ways for claim in problem.requests for ways in claim]
        leaves = [leaf for ways in requests for leaf in ways if not leaf.spec.admin]
        keys = {found.keys for found in problem.keys.values() if isinstance(found, Extracted)}
        wanted = sum(max(leaf.count for leaf in ways) for ways in requests)
        found = Restriction(set(), [], {})
        for place in self.places:
            found.shares.extend(place.holds)
            reason = Cause.KEPT_FOR_SUCCESSORS(values=place.reason)
            found.reasons.update((device, reason) for device, _ in place.holds)
        for device, candidate in {one.id: one for leaf in leaves for one in leaf.candidates}.items():
            closing = self.closing(device, keys) or self._needing_limit(device)
            if closing := closing or self._needing_counters(candidate, keys, wanted):
                found.closed.add(device)
                found.reasons[device] = closing.finding()
                continue
            for reservation, hold in self._shares(candidate):
                found.shares.append((device, hold))
                found.reasons[device] = reservation.finding()
        return found

    def closing(self, device: DeviceId, keys: Collection[KeyMap] = ()) -> Reservation | None:
        """Find a reservation that closes a device to the pod, which asks for ``keys``."""
        here = self.table.by_device.get(device, ())
        return next(
            (one for one in here if one.closes(self, device, keys) and self._is_in_the_way(one)), None
        )

    def _needing_counters(self, one: Candidate, keys: Collection[KeyMap], wanted: int) -> Reservation | None:
        """Find a reservation whose unused device would lack shared counters if the pod got device ``one``.

        The pod is assumed to take ``wanted`` such devices, with the settings ``keys``. Only devices that are
        closed to the pod count.
        """
        table, pool = self.table, one.pool
        rivals = table.on_counters_of(one.id) if one.entry.device.counters else []
        if table.awaits_victims(self.pod):  # its plan has overridden those of lower priority
            rivals = [(device, r) for device, r in rivals if r.priority >= self.pod.priority]
        empty = ((d, r) for d, r in rivals if not table.ledger.occupancy(d).holds)
        unused = {d: r for d, r in empty if r.closes(self, d, keys) and self._is_in_the_way(r)}
        if not unused:
            return None
        drawn: Counter[tuple[str, str]] = Counter()
        for entry in pool.devices:
            if (device := (*pool.id, entry.name)) in unused or table.ledger.occupancy(device).holds:
                for use in entry.device.counters:
                    drawn.update({(use.counter_set, name): n.nano for name, n in use.counters.items()})
        for use in one.entry.device.counters:
            for name, amount in use.counters.items():
                total = pool.counter_sets[use.counter_set][name].nano
                if drawn[use.counter_set, name] + wanted * amount.nano > total:
                    return next(iter(unused.values()))
        return None

    def _shares(self, candidate: Candidate) -> Iterator[tuple[Reservation, Hold]]:
        """Yield the shares of a device that are reserved for other workloads, each with its reservation.

        If not all shares fit on the device, the pod's own reservation goes first among equal priorities.
        """
        device, totals = candidate.id, candidate.entry.device.capacity
        found = [(r, hold) for r in self.table.by_device.get(device, ()) for hold in r.shares(self, device)]
        if all(reservation.owner == self.workload for reservation, _ in found):
            return
        own, used = self.own(device), list(self.table.ledger.occupancy(device).holds)
        for reservation, hold in sorted(found, key=lambda one: (-one[0].priority, one[0] is not own)):
            amounts = {name: amount for name, amount in hold.consumed.items() if name in totals}
            lacks_room = own is not None and capacity.lacking(
                amounts, totals, derive(used, device[0]).consumed
            )
            if not lacks_room and (reservation is own or self._is_in_the_way(reservation)):
                used.append(hold)
                if reservation is not own:
                    yield reservation, hold

    # --- room on nodes ---

    @property
    def places(self) -> list[Place]:
        """The places that are reserved for other pods."""
        return self._places if self.table.with_places else []

    @cached_property
    def _places(self) -> list[Place]:
        return [p for one in filter(self._applies, self.table.with_places) for p in one.places(self.pod)]

    def own_places(self) -> tuple[Sequence[Destination], bool] | None:
        """Find the places that are reserved for the pod, and whether it may go nowhere else."""
        return next(filter(None, (one.place_for(self.pod) for one in self.table.with_places)), None)

    # --- the lock limit ---

    def _of_namespace(self) -> Iterable[Reservation]:
        return self.table.by_namespace.get(self.pod.meta.namespace, ())

    def promised(self, driver: str) -> list[DeviceId]:
        """List the reserved and exempt devices of a driver that count against this pod's lock limit.

        These are the devices reserved for other pods of its namespace, and the exempt devices whose pods are
        not replaced yet. For a workload that has to leave a device, those that are exempt or out of service
        do not count.
        """
        reserved = [device for device in self._promised if device[0] == driver]
        is_out = self.table.exemptions.is_out_of_service
        if reserved and self._is_displaced(driver):
            exempt = self._exempt(driver)
            return [device for device in reserved if not (device in exempt or is_out(device))]
        return reserved + self._to_be_left(driver)

    def _to_be_left(self, driver: str) -> list[DeviceId]:
        """List the devices that are exempt from the lock limit, but still count against this pod.

        They count until their pods are replaced, so that the replacements get the freed part of the limit.
        The list is empty if the pod's own workload has to leave a device.
        """
        if self.pod.meta.namespace not in self.table.exemptions or self.pod.node_name:
            return []
        is_awaited = self.table.exemptions.awaits_replacement
        found = [device for device, one in self._exempt(driver).items() if is_awaited(one)]
        return [] if found and self._is_displaced(driver) else found

    def _exempt(self, driver: str) -> dict[DeviceId, Exemption]:
        found = self.table.exemptions.of(driver, self.pod.meta.namespace)
        return {device: one for device, one in found if one.since <= self.now}

    def _is_displaced(self, driver: str) -> bool:
        """Check whether a cordon or a lost node has put a device of the pod's workload out of service.

        The device belongs to ``driver``. The workload is still on it, or has a reservation there.
        """
        workload, is_out = workload_of(self.pod), self.table.exemptions.is_out_of_service
        return any(workload in one.workloads for one in self._exempt(driver).values()) or any(
            device[0] == driver and is_out(device) for device in self.own_devices()
        )

    @cached_property
    def _promised(self) -> dict[DeviceId, Reservation]:
        counting = (one for one in self._of_namespace() if one.counts_for(self) and self._is_in_the_way(one))
        return {device: one for one in counting for device in one.devices}

    def _needing_limit(self, device: DeviceId) -> Reservation | None:
        """Find a reservation whose part of the lock limit the pod would use up by joining a device."""
        table, driver, namespace = self.table, device[0], self.pod.meta.namespace
        if not table.is_limited(driver, namespace) or not table.ledger.occupancy(device).holds:
            return None
        left = self.headroom(driver)
        if self.headroom(driver, [device]) >= min(left, 0):
            return None
        rivals = filter(None, map(self._promised.get, self.promised(driver)))
        if not self.own(device):
            return next(rivals, None)
        # A pod returns to its own share, unless a more important workload could then not lock its device.
        return next((one for one in rivals if left == 0 and one.priority > self.pod.priority), None)

    def own_devices(self) -> set[DeviceId]:
        """Find the devices that are reserved for the pod's workload."""
        ours = self._of_namespace()
        return {d for one in ours if one.owner == self.workload and self._applies(one) for d in one.devices}

    def unreserved_headroom(self, driver: str) -> float:
        """Count the clean devices that the pod may lock when all reservations have ended."""
        return self.table.headroom(driver, self.pod.meta.namespace, self._to_be_left(driver), now=self.now)

    def headroom(self, driver: str, planned: Iterable[Hashable] = ()) -> float:
        """Count the clean devices of a driver that the pod may still lock within its namespace's limit.

        Devices that are reserved for other pods of the namespace count as used, and so do the ``planned``
        ones. The result can be negative.
        """
        promised = (*self.promised(driver), *planned)
        return self.table.headroom(driver, self.pod.meta.namespace, promised, now=self.now)
