"""Remembers the pods that have left a mixed device, until their workloads have replaced them.

The replacement may return to that device (:mod:`mixed_devices`). A workload's departures are kept while one
of its pods has no node, and for a short time after one has ended, in which the controller creates the next.
So a later scale-up does not mix the device again. The last old pod of a rollout is forgotten earlier, because
its replacement came before it left.

A pod that lacks the label of a key without a default is remembered too, also if it had its device alone.

Every replica of the operator follows the pods, so a new leader knows the same departures. A new process gets
the earlier ones from the SharingAffinityPools (`api/stored/way_back.py`). These are written with a delay. A
workload may then return once more, but only beside values that it has shared the device with.

No share was reserved for a pod that has left unnoticed. If the replacements chose freely, one could take the
only place of another. So each goes to the front of the queue, and tries its predecessor's device first.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.apps.controllers import Ref, is_released, workload_of
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.api.keys import ABSENT, NAMESPACE_KEY
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.api.stored.way_back import WayBack
from sharing_affinity.engine import durations

_WORKLOADS: Final = 1024
"""The maximum number of workloads with departures. The oldest entries are dropped first."""


def values_of(pod: Pod, pool: Pool) -> dict[str, str]:
    """Return a pod's values for the required keys of a pool that do not come from claims.

    These are the keys from pod labels, and the namespace with `shareWithin`.
    """
    keys = (one for one in pool.extractors if isinstance(one, LabelExtractor))
    values = {one.name: one.value(pod.labels) or ABSENT for one in keys}
    if pool.by_namespace:
        values[NAMESPACE_KEY] = pod.meta.namespace
    return values


class Departure(NamedTuple):
    """A pod that has left a mixed device.

    ``neighbours`` has one pod for each other set of key values that was on the device with it.
    """

    pod: Pod
    device: DeviceId
    neighbours: tuple[Pod, ...]

    def has_shared_with(self, other: Pod, pool: Pool) -> bool:
        """Check whether a pod with the same key values as ``other`` was on the device when this pod left."""
        values = values_of(other, pool)
        return any(values_of(one, pool) == values for one in self.neighbours)


@dataclass(slots=True)
class _Record:
    until: float
    """When the departures are forgotten, unless a pod of the workload ends or has no node by then."""
    departures: dict[tuple[str, DeviceId], Departure] = field(default_factory=dict)
    replaced: set[str] = field(default_factory=set)
    """The UIDs of the pods that are still ending, and whose replacements have a node."""
    places: dict[str, list[Destination]] = field(default_factory=dict)
    """The places of the pods that have left unnoticed, by the UID of the pod that tries them first."""


class Departures:
    """Remembers the pods that have left a mixed device, so that their replacements may return to it.

    ``pods_of`` lists the unfinished pods of a workload. ``to_front`` moves a pod to the front of the queue.
    """

    def __init__(self, pods_of: Callable[[Ref], list[Pod]], to_front: Callable[[Pod], None]) -> None:
        self._pods_of, self._to_front = pods_of, to_front
        self._records: dict[Ref, _Record] = {}

    def __len__(self) -> int:
        return len(self._records)

    def of(self, workload: Ref | None) -> list[Departure]:
        """List the pods of a workload that have left a mixed device, and have no bound replacement yet."""
        record = self._records.get(workload) if workload else None
        if record is None:
            return []
        return [one for one in record.departures.values() if one.pod.meta.uid not in record.replaced]

    def add(self, pod: Pod, device: DeviceId, pool: Pool, holders: Iterable[Pod], now: float) -> None:
        """Remember that a pod leaves a device, if it has shared the device with pods of other key values.

        Such pods are among the current ``holders``, or have just left too. A pod with an `ABSENT` value is
        always remembered.
        """
        workload = workload_of(pod)
        if workload is None or is_released(pod):  # a moved pod is replaced already
            return
        self._expire(now)
        others = list(holders)
        for earlier in self._from(device):
            if earlier.pod.meta.uid == pod.meta.uid:
                others += earlier.neighbours
            elif earlier.has_shared_with(pod, pool):
                others.append(earlier.pod)
        by_values = {tuple(values_of(one, pool).items()): one for one in others}
        own = values_of(pod, pool)
        by_values.pop(tuple(own.items()), None)
        if by_values or ABSENT in own.values():
            self._keep(workload, Departure(pod, device, tuple(by_values.values())), now)

    def restore(self, device: DeviceId, stored: Sequence[WayBack], holders: list[Pod], now: float) -> bool:
        """Remember the pods that an earlier leader has stored for a device, unless they are still known.

        ``holders`` are the pods on the device now. Returns whether a pod has left unnoticed.
        """
        neighbours, found = tuple(_stand_in(one, device, 0) for one in stored), False
        for one in filter(lambda one: one.workload.kind, stored):
            known = {pod.meta.uid for pod in holders if workload_of(pod) == one.workload}
            known |= {left.pod.meta.uid for left in self.of(one.workload) if left.device == device}
            for number in range(len(known), one.pods):
                self._keep(one.workload, Departure(_stand_in(one, device, number), device, neighbours), now)
                self._promise(one.workload, Destination(one.node, (device,)))
                found = True
        return found

    def _promise(self, workload: Ref, place: Destination) -> None:
        """Give the place of a pod that has left unnoticed to a pending pod of its workload, if any."""
        places = self._records[workload].places
        pending = (pod for pod in self._pods_of(workload) if not (pod.node_name or pod.meta.deleting))
        if pod := min(pending, key=lambda pod: (pod.meta.uid in places, pod.meta.created), default=None):
            places.setdefault(pod.meta.uid, []).append(place)
            self._to_front(pod)

    def places_for(self, pod: Pod) -> Sequence[Destination]:
        """List the places that a pending pod tries first, because its predecessor has left them unnoticed."""
        workload = workload_of(pod) if self._records else None
        record = self._records.get(workload) if workload else None
        return record.places.get(pod.meta.uid, ()) if record else ()

    def in_pool(self, pool: PoolId) -> Iterator[tuple[Ref, Departure]]:
        """Yield the pods that have left a device of a pool and are not replaced, with their workloads."""
        for workload in self._records:
            yield from ((workload, one) for one in self.of(workload) if one.device[:2] == pool)

    def is_awaited(self, workload: Ref) -> bool:
        """Check whether a workload lacks a pod. It does not after a rollout or a scale-down."""
        pods = self._pods_of(workload)
        return not pods or not all(pod.node_name for pod in pods)

    def pools_left_by(self, pod: Pod) -> frozenset[PoolId]:
        """Return the pools that pods of this pod's workload have left."""
        return frozenset(one.device[:2] for one in self.of(workload_of(pod)))

    def _keep(self, workload: Ref, departure: Departure, now: float) -> None:
        record = self._records.setdefault(workload, _Record(now))
        record.until = now + _time_to_replace(workload)
        record.departures[departure.pod.meta.uid, departure.device] = departure
        if len(self._records) > _WORKLOADS:
            del self._records[next(iter(self._records))]

    def _from(self, device: DeviceId) -> list[Departure]:
        return [one for _, one in self.in_pool(device[:2]) if one.device == device]

    def follow(self, before: Pod | None, pod: Pod | None, devices: Iterable[DeviceId], now: float) -> None:
        """Update a workload's record of pods that have left mixed devices, after one of its pods has changed.

        A newly bound pod, which has ``devices``, counts as the replacement of one such pod. A bind or a
        deletion extends the record. A new pod drops a record that has expired.
        """
        either = pod or before
        workload = workload_of(either) if either else None
        if either is None or workload is None or (record := self._records.get(workload)) is None:
            return
        if before is None and self._is_over(workload, now, apart_from=either):
            del self._records[workload]
        elif before is None and not either.node_name:
            in_use = {one.controller for one in self._pods_of(workload) if not one.meta.deleting}
            self._forget_rolled(workload, in_use - {either.controller}, apart_from=either)
        elif pod is None:
            if now < record.until or not either.node_name or either.meta.deleting:
                record.until = now + _time_to_replace(workload)
        elif pod.node_name and not (before and before.node_name):
            record.until = now + _time_to_replace(workload)
            self._note_replaced(workload, pod, set(devices))

    def note_leaving(self, pod: Pod) -> None:
        """Forget the pods of earlier rollouts, so that this pod's replacement does not take their place."""
        workload = workload_of(pod)
        if workload is not None and workload in self._records:
            self._forget_rolled(workload, {pod.controller}, apart_from=pod)

    def _forget_rolled(self, workload: Ref, successors: set[str], apart_from: Pod) -> None:
        """Forget the ended pods of a Deployment for which one of the ReplicaSets ``successors`` took over.

        While a pod has no node, it may still be the replacement of one of them.
        """
        pods = [pod for pod in self._pods_of(workload) if pod.meta.uid != apart_from.meta.uid]
        if workload.kind != "Deployment" or not all(pod.node_name for pod in pods):
            return
        record, present = self._records[workload], {pod.meta.uid for pod in pods}
        for key, departure in list(record.departures.items()):
            if departure.pod.meta.uid not in present and successors - {departure.pod.controller}:
                del record.departures[key]
        if not record.departures:
            del self._records[workload]

    def _note_replaced(self, workload: Ref, pod: Pod, devices: set[DeviceId]) -> None:
        """Mark one pod that has left a mixed device as replaced by the newly bound ``pod``.

        The best match has left one of ``devices``, or else has the same name, or else the same node. A
        StatefulSet keeps the name, and a DaemonSet the node.
        """

        def unlikeness(one: Departure) -> tuple[bool, bool, bool]:
            return one.device not in devices, one.pod.key != pod.key, one.pod.node_name != pod.node_name

        record = self._records[workload]
        if departures := self.of(workload):
            record.replaced.add(min(departures, key=unlikeness).pod.meta.uid)
        gone = record.replaced - {one.meta.uid for one in self._pods_of(workload)}
        record.departures = {key: one for key, one in record.departures.items() if key[0] not in gone}
        record.replaced -= gone
        if not record.departures:
            del self._records[workload]

    def _is_over(self, workload: Ref, now: float, apart_from: Pod | None = None) -> bool:
        if now < self._records[workload].until:
            return False
        others = (pod for pod in self._pods_of(workload) if pod is not apart_from)
        return all(pod.node_name and not pod.meta.deleting for pod in others)

    def _expire(self, now: float) -> None:
        for workload in [one for one in self._records if self._is_over(one, now)]:
            del self._records[workload]


def _stand_in(stored: WayBack, device: DeviceId, number: int) -> Pod:
    """Return a pod with the stored namespace, labels and node, in place of one that is gone."""
    uid = f"{stored.workload} {stored.labels} {device} {number}"
    metadata = {
        "namespace": stored.workload.namespace,
        "name": "gone",
        "uid": uid,
        "labels": dict(stored.labels),
    }
    return parse_pod({"kind": "Pod", "metadata": metadata, "spec": {"nodeName": stored.node}})


def _time_to_replace(workload: Ref) -> float:
    if workload.kind in ("Deployment", "ReplicaSet"):
        return durations.QUICK_REPLACEMENT
    return durations.SLOW_REPLACEMENT
