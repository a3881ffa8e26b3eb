"""Counts the devices that a scale-up plan gives to namespaces. No node is added beyond a lock limit."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator

from sharing_affinity.affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.api import Pod
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.types import PodKey

type _Holds = Iterable[tuple[DeviceId, Hold]]


def clean_among(holds: _Holds, ledger: Ledger) -> Iterator[DeviceId]:
    """Yield the devices that have no holder now, and that these holds would lock."""
    return (device for device, hold in holds if hold.keys and not ledger.occupancy(device).holds)


class PlannedLocks:
    def __init__(self, state: AutoscalingHandle, now: float) -> None:
        self._state, self._now = state, now
        self._first: dict[tuple[str, str], dict[Hashable, PodKey]] = {}
        """By driver and namespace, each device that the plan newly locks, with the first pod that gets it."""

    def _left(self, driver: str, pod: Pod) -> float:
        planned = self._first.get((driver, pod.meta.namespace), ())
        return View(self._state.reservations, pod, self._now).headroom(driver, planned)

    def allows(self, pod: Pod, clean: Iterable[DeviceId]) -> bool:
        """Check whether the lock limits of a pod's namespace allow the pod to lock these clean devices."""
        if not self._state.lock_limits:
            return True
        counts = Counter(device[0] for device in set(clean))
        return all(count <= self._left(driver, pod) for driver, count in counts.items())

    def add(self, pod: Pod, node: str, holds: _Holds) -> None:
        state, namespace, counted = self._state, pod.meta.namespace, self._state.reservations.counted
        for device, _ in holds:
            if device[0] in state.lock_limits and device not in counted(device[0], namespace, self._now):
                self._first.setdefault((device[0], namespace), {}).setdefault((node, device), pod.key)

    def allows_node(self, pod: Pod) -> bool:
        """Whether the pod's namespace is below its limits, so that a node may be added for it."""
        return all(self._left(driver, pod) > 0 for driver in self._drivers(pod))

    def add_unseen(self, pod: Pod) -> None:
        """Count one device against the pod's lock limits, for a planned node whose devices are not known."""
        for driver in self._drivers(pod):
            self._first.setdefault((driver, pod.meta.namespace), {})[pod.key] = pod.key

    def withdraw(self, latest: Iterable[Pod]) -> None:
        keys = {pod.key for pod in latest}
        for owner, devices in self._first.items():
            self._first[owner] = {device: key for device, key in devices.items() if key not in keys}

    def _drivers(self, pod: Pod) -> Iterator[str]:
        """Yield the drivers with lock limits whose devices the pod may lock, even unpublished devices."""
        state = self._state
        claims = state.open_claims(pod) if state.lock_limits else ()
        for _, spec in (way for claim in claims for one in claim.requests for way in one.alternatives()):
            if spec.admin or (device_class := state.classes.get(spec.device_class)) is None:
                continue
            if (matches := state.device_index.known(device_class, spec)) is not None and matches.verdicts:
                yield from (one[0] for one in matches.sets if state.limit_on(pod.key[0], *one) is not None)
            else:
                yield from (d for d in state.lock_limits if state.device_index.may_match(device_class, d))
