"""The table of all reservations. It also computes how many more devices a namespace may lock.

* A plan that closes reserves whole devices for the waiting pod. :mod:`plans.plan` lists whom it admits.
* A plan that evicts or repacks also reserves the devices' counters, room on the node, and a part of the lock
  limit. It admits newer pods of higher priority.
* A moved workload has shares and room for its replacements, and the part of the lock limit for their way
  back. It admits nobody. The way back outlasts a failed plan.
* A restarting workload keeps shares or a whole device, its counters, and a part of the lock limit. It admits
  pods of higher priority, and ends when the workload makes no progress. While it keeps all its replicas
  running, it also admits the replacement of another workload's lost replica.

A pod that takes devices from unbound pods also reserves these devices, against lower priorities.

A reservation never lifts a lock limit. Instead, no pod of the namespace may use up the part of the limit that
the owner needs. If a workload could lock any device that is reserved for it, a tenant could collect devices.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from math import inf
from typing import NamedTuple, Protocol

from sharing_affinity.affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.sharing.bounds import LockLimits
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.reservations.exemptions import Exemptions
from sharing_affinity.engine.types import PodKey, PoolId


class Place(NamedTuple):
    """Room on a node, and shares of its devices, for a pod like ``pod`` that is yet to come."""

    pod: Pod
    node: str
    holds: tuple[tuple[DeviceId, Hold], ...] = ()

    @property
    def reason(self) -> str:
        return f"a pod of {workload_of(self.pod)} moves to it"


class PodView(Protocol):
    """The part of a `View` that a reservation reads: which pod asks for devices, and when."""

    table: Table
    pod: Pod
    now: float
    cache: dict[Hashable, bool]

    @property
    def workload(self) -> Ref | None: ...
    def own(self, device: DeviceId) -> Reservation | None: ...


class Reservation:
    """Devices that are reserved for ``owner``, a pod or a workload.

    Subclasses say which other pods may use them.
    """

    owner: Ref
    priority: int
    devices: tuple[DeviceId, ...]
    pod: PodKey | None = None
    node: str = ""
    """The pod that waits for the devices, and the node on which it counts meanwhile, as if nominated."""
    victims: Collection[str] = ()
    """The UIDs of the pods that have to leave the devices."""
    keeps_counters: bool = True
    """Whether other devices have to leave the shared counters that these devices need."""
    has_places: bool = False

    def until(self) -> float:
        """Return the time at which the reservation expires. Infinity: only an event ends the reservation."""
        return inf

    def is_active(self, now: float, cache: dict[Hashable, bool]) -> bool:
        """Check that the owner still needs the reservation. ``cache`` lasts for one decision."""
        return True

    def finding(self) -> Finding:
        """Return the reason to show to a pod that the reservation keeps off a device."""
        raise NotImplementedError

    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        """Check whether the reservation keeps the pod of ``view`` off a device entirely.

        ``keys`` are the settings that the pod asks for.
        """
        return False

    def shares(self, view: PodView, device: DeviceId) -> Sequence[Hold]:
        """Return the shares of a device that the reservation sets aside against the pod of ``view``.

        There are none if that pod outranks the owner.
        """
        return ()

    def awaits_job_of(self, pod: Pod, now: float) -> bool:
        """Check whether the reservation's owner is the controller of a pod's Job."""
        return False

    def counts_for(self, view: PodView) -> bool:
        """Check whether the reserved devices count against the lock limit for the view's pod.

        That pod is another pod in the namespace of the reservation's owner.
        """
        return False

    def places(self, pod: Pod | None) -> Sequence[Place]:
        """Return the reserved places that ``pod`` must not take.

        Without a pod, return all reserved places.
        """
        return ()

    def place_for(self, pod: Pod) -> tuple[Sequence[Destination], bool] | None:
        """Return the places that are reserved for a pod, and whether it may go nowhere else."""
        return None


class Table:
    """Reservations by device, namespace and preemptor."""

    def __init__(
        self,
        pools: Mapping[PoolId, Pool],
        ledger: Ledger,
        limits: Mapping[str, LockLimits],
        exemptions: Exemptions,
        nominate: Callable[[PodKey, str], Hints],
    ) -> None:
        self.pools, self.ledger, self._limits, self._nominate = pools, ledger, limits, nominate
        self.exemptions = exemptions
        self.by_device: dict[DeviceId, list[Reservation]] = {}
        self.by_namespace: dict[str, dict[Reservation, None]] = {}
        self.by_preemptor: dict[PodKey, Reservation] = {}
        self.with_places: list[Reservation] = []

    def add(self, reservation: Reservation) -> Hints:
        """Add a reservation. Returns the hints that requeue the pods which this may help."""
        for device in reservation.devices:
            self.by_device.setdefault(device, []).append(reservation)
        self.by_namespace.setdefault(reservation.owner.namespace, {})[reservation] = None
        if reservation.has_places:
            self.with_places.append(reservation)
        if reservation.pod is None:
            return frozenset()
        self.by_preemptor[reservation.pod] = reservation
        return self._nominate(reservation.pod, reservation.node) if reservation.node else frozenset()

    def dismiss_preemptor(self, reservation: Reservation) -> Hints:
        """Detach the waiting pod from a reservation, which itself stays in the table.

        The pod no longer counts on the reservation's node. Returns the queueing hints for the room that it
        leaves.
        """
        if (preemptor := reservation.pod) is None:
            return frozenset()
        reservation.pod = None
        del self.by_preemptor[preemptor]
        return self._nominate(preemptor, "") if reservation.node else frozenset()

    def remove(self, reservation: Reservation) -> None:
        """Remove a reservation. It must have no preemptor, so call `dismiss_preemptor` first."""
        for device in reservation.devices:
            self.by_device[device].remove(reservation)
            if not self.by_device[device]:
                del self.by_device[device]
        del self.by_namespace[namespace := reservation.owner.namespace][reservation]
        if not self.by_namespace[namespace]:
            del self.by_namespace[namespace]
        if reservation.has_places:
            self.with_places.remove(reservation)

    def awaits_victims(self, pod: Pod) -> bool:
        """Check whether other pods are being evicted for a pod. The pod then counts on their node."""
        return pod.key in self.by_preemptor and bool(self.by_preemptor[pod.key].victims)

    def on_counters_of(self, device: DeviceId) -> list[tuple[DeviceId, Reservation]]:
        """Find the reserved devices, with their reservations, that share counters with an unused device."""
        pool = self.pools.get(device[:2])
        if pool is None or not pool.counter_sets or self.ledger.occupancy(device).holds:
            return []
        sets = {(*pool.id, one.name): {use.counter_set for use in one.device.counters} for one in pool.listed}
        others = (one for one in sets if one != device and not sets[one].isdisjoint(sets.get(device, ())))
        return [(one, r) for one in others for r in self.by_device.get(one, ()) if r.keeps_counters]

    def is_limited(self, driver: str, namespace: str) -> bool:
        return driver in self._limits and self._limits[driver].of(namespace) is not None

    def counted(self, driver: str, namespace: str, now: float) -> Collection[DeviceId]:
        """Return the devices that count for a namespace's lock limit: all that it uses, unless exempt."""
        held = self.ledger.held_by(driver, namespace)
        if namespace not in self.exemptions:
            return held
        return {*held} - {device for device, one in self.exemptions.of(driver, namespace) if one.since <= now}

    def headroom(
        self, driver: str, namespace: str, promised: Iterable[Hashable] = (), *, now: float
    ) -> float:
        """Return how many more devices a namespace may lock.

        That is the lock limit, less the devices that are `counted` for the namespace or ``promised`` to it.
        The result is infinite without a limit, and negative for a namespace that is above its limit.
        """
        if (limits := self._limits.get(driver)) is None or (limit := limits.of(namespace)) is None:
            return inf
        held = self.counted(driver, namespace, now)
        return limit - len(held) - len({device for device in promised if device not in held})
