"""Lets a new process serve the workloads first that may be in the middle of a restart.

Their old pods are gone, so their devices cannot be reserved. Instead, their pending pods move up among pods
of equal priority:

* to the front, if the workload still has old pods;
* to the front, if the spec of the workload has been changed. Pods that the last operator has refused follow
  the others there, by the age of their workloads: they may only have waited, but perhaps for a kept device;
* otherwise to the age of the workload. So a new workload overtakes no other pod.

A standby that takes over moves up only the workloads with reserved devices. It has to try every pending pod,
and the reservations could expire meanwhile.

Devices that are kept for a restarting workload are not stored. That would cost a write for each pod that
ends, to cover a restart of all replicas of the operator during a workload's restart.

The order is a guess, so a pending scale-up can overtake an older pod of equal priority. The other mistake
would cost a running workload its replicas.
"""

from collections.abc import Container
from math import inf
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import format_time, parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.objects import service_of

_FRONT: Final = format_time(0.0)


class Backlog:
    def __init__(self, state: Handle) -> None:
        self._state, self._until = state, -inf
        self.unsorted: dict[Ref, list[Pod]] = {}
        """By workload, the pending pods whose place in the queue depends on an unread controller."""
        self._restarting: Container[Ref] = ()

    def begin(self, restarting: Container[Ref], now: float, *, is_new: bool) -> None:
        state, objects, self._restarting = self._state, self._state.workload_objects, restarting
        pods = [pod for pod in map(state.pods.__getitem__, state.pending) if not state.is_served(pod)]
        if len({service_of(pod) for pod in pods}) < 2:
            return
        for pod in pods:
            if (workload := service_of(pod)) is None or (parse_time(pod.meta.created) or inf) > now:
                continue
            if workload in restarting or (is_new and objects.has_revisions(workload)):
                state.pending.backdate(pod, _FRONT)
            elif is_new:
                self.unsorted.setdefault(workload, []).append(pod)
        self._until = now + durations.TAKEOVER_READ_WAIT
        state.pending.hold_until(self._until)
        self.sort(now)

    def sort(self, now: float) -> None:
        """After a takeover, move pending pods up in the queue as soon as their controller has been read.

        Pods of a workload that may be restarting go to the front. Others are queued by the age of their
        workload. The paused queue resumes when no pod is left to sort.
        """
        state, pending, objects = self._state, self._state.pending, self._state.workload_objects
        for workload, pods in list(self.unsorted.items()):
            controller, is_awaited = objects.controller(workload, -inf)
            is_awaited = is_awaited or objects.awaits_owners(pods[0])
            if is_awaited and now < self._until:
                continue
            for pod in self.unsorted.pop(workload):
                # A read may have shown that the pod's ReplicaSet is one revision of a workload.
                top = service_of(state.pods[pod.key]) if pod.key in pending else None
                if top and top != workload and (top in self._restarting or objects.has_revisions(top)):
                    pending.backdate(state.pods[pod.key], _FRONT)
                elif controller and controller.meta.created and pod.key in pending:
                    created = controller.meta.created
                    if controller.changed:  # the queue compares texts
                        created = _FRONT + created if pod.told else _FRONT
                    pending.backdate(state.pods[pod.key], min(created, pod.meta.created))
        if not self.unsorted:
            state.pending.hold_until(-inf)
