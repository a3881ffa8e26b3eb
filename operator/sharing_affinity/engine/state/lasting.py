"""Finds out whether waiting can help a refused pod, or whether the pods in its way never end by themselves.

A pod ends by itself if it is a Job's or the like, or has begun to end. The rollout of its workload may end it
too, unless that only waits for devices itself. In doubt, waiting may help.
"""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Actor, Cause
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import Diagnosis
from sharing_affinity.engine.workloads.objects import service_of

_NEED_ALL: Final = frozenset({Cause.LOCKED, Cause.IN_USE, Cause.UNKNOWN_LOCK, Cause.WITHDRAWN_DEVICE})
"""All holders of the device have to end."""
_CROWDED: Final = frozenset({Cause.INSUFFICIENT, Cause.TOO_MANY_PODS, Cause.HOST_PORTS, Cause.VOLUME_LIMIT})
_SAMPLE: Final = 256
"""Ending pods to examine on the nodes that have no verdict of their own."""


class _Ends:
    """Predicts which pods and claims may end without intervention. Examines each rollout only once."""

    def __init__(self, state: ClusterState) -> None:
        self._state, self._goes_on = state, dict[Ref, bool]()

    def of_pod(self, pod: Pod) -> bool:
        if pod.ends_by_itself or pod.meta.deleting or pod.finished:
            return True
        if (workload := service_of(pod)) is None or not self._state.workload_objects.has_revisions(workload):
            return False
        if workload not in self._goes_on:
            self._goes_on[workload] = not self._only_waits(workload)
        return self._goes_on[workload]

    def _only_waits(self, workload: Ref) -> bool:
        """Check whether a workload's rollout cannot go on, because it only waits for its refused pods.

        All its other pods must be ready and not terminating. False for a workload with minReadySeconds.
        """
        objects = self._state.workload_objects
        others = [pod for pod in objects.pods_of(workload) if pod.meta.deleting or not pod.ready]
        are_refused = all(pod.told and not (pod.node_name or pod.meta.deleting) for pod in others)
        return bool(others) and are_refused and not getattr(objects.views.get(workload), "min_ready", 0)

    def of_holders(self, device: DeviceId) -> Iterator[bool]:
        for hold in self._state.ledger.occupancy(device).holds:
            yield all(map(self.of_pod, self._state.users_of((hold.namespace, hold.claim))))


def are_held_for_good(state: ClusterState, devices: Iterable[DeviceId]) -> bool:
    """Check whether each of these devices has a holder that does not end by itself."""
    return not any(map(all, map(_Ends(state).of_holders, devices)))


def outlast(state: ClusterState, pods: Iterable[Pod]) -> bool:
    """Check whether any of these pods keeps running until it is deleted or evicted."""
    return not all(map(_Ends(state).of_pod, pods))


def is_lasting(state: ClusterState, diagnosis: Diagnosis, awaited: Hints) -> bool:
    """Check whether waiting cannot help a refused pod, because the pods that block it keep running."""
    are_pods_in_the_way, ends = False, _Ends(state)
    for verdict in diagnosis.nodes:
        if (cause := verdict.reason.cause) in _CROWDED:
            if verdict.node in state.ending_on:
                return False
            are_pods_in_the_way = True
        elif not verdict.devices and cause.actor is Actor.NOBODY:
            return False
        for one in verdict.devices:
            reason, device = one.reason.cause, (one.driver, one.pool, one.device)
            if reason in _NEED_ALL:
                if all(ends.of_holders(device)):
                    return False
                are_pods_in_the_way = True
            elif reason is Cause.NO_CAPACITY or reason is cause is Cause.TOGETHER:
                if any(may_end := [*ends.of_holders(device)]):
                    return False
                are_pods_in_the_way |= bool(may_end)
            elif reason.actor is Actor.NOBODY and reason is not Cause.TOGETHER:
                return False
    others = {reason.cause for reason, _ in diagnosis.rest if reason.cause.actor is Actor.NOBODY}
    if others == {Cause.CLOSED}:
        return not _may_open_elsewhere(state, ends, diagnosis, awaited)
    return are_pods_in_the_way and not others


def _may_open_elsewhere(state: ClusterState, ends: _Ends, diagnosis: Diagnosis, awaited: Hints) -> bool:
    """Check whether an ending pod may free a device that the refused pod waits for.

    Only the nodes that the diagnosis does not cover in detail are examined.
    """
    judged = {verdict.node for verdict in diagnosis.nodes}
    keys = (key for node, keys in state.ending_on.items() if node not in judged for key in keys)
    pods = (pod for key in keys if (pod := state.pods[key]).claims)
    for device in (device for pod in islice(pods, _SAMPLE) for device in state.devices_of(pod)):
        if hints.shrunk(device[0], state.ledger.occupancy(device).keys) in awaited:
            return True
        if hints.unlocked(device[0]) in awaited and all(ends.of_holders(device)):
            return True
    return next(pods, None) is not None
