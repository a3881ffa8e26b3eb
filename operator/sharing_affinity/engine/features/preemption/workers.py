"""Finds the pending pods that the pods on a closed device may need in order to end.

The *workers* of a controller are its pods that end by themselves. They can depend on each other, as in
distributed training. If one of them fails and its replacement gets no device, the others never end. The pod
for which their device is closed then waits for ever too.

A Job with more completions than parallel pods runs its pods one after another. These cannot all depend on
each other, and admitting them would keep the device until the whole Job has ended.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.job_owners import job_of


class Workers:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._bound: Counter[Ref] = Counter()
        """The number of bound workers of each controller."""

    def follow(self, before: Pod | None, after: Pod | None) -> None:
        """Update the number of bound workers of each controller, after a pod event."""
        was, now_is = (_controller(pod) if pod and pod.node_name else None for pod in (before, after))
        if now_is is not None:
            self._bound[now_is] += 1
        if was is not None:
            self._bound[was] -= 1
            if not self._bound[was]:
                del self._bound[was]

    def started_controller(self, pod: Pod) -> Ref | None:
        """Return the controller of a pending worker, if another of its workers is bound."""
        controller = _controller(pod)
        return controller if controller in self._bound else None

    def is_needed_on(self, devices: Iterable[DeviceId], pod: Pod, now: float) -> bool:
        """Check whether a pod that runs on one of these devices may need a pending pod in order to end.

        The pod's Job is read for that, and the read requeues the pod. If it fails, the pod counts as needed.
        """
        controller = self.started_controller(pod)
        if controller is None or controller not in self._running_on(devices):
            return False
        if job_of(pod) is None:
            return True
        objects = self._state.workload_objects
        if objects.knows_maker(pod, now) and (job := objects.maker_of(pod)):
            return job.runs_at_once
        return controller not in objects.of_holders

    def requeue_for(self, devices: Iterable[DeviceId]) -> None:
        """Requeue the pending workers of the controllers on newly closed devices.

        They must stop sharing a refusal with the pods of other controllers.
        """
        state = self._state
        if running := self._running_on(devices):
            for pod in [state.pods[key] for key in state.pending]:
                if _controller(pod) in running and not state.is_served(pod):
                    state.activate(pod.key)

    def _running_on(self, devices: Iterable[DeviceId]) -> set[Ref]:
        pods = (pod for device in devices for pod in self._state.pods_on(device))
        running = (pod for pod in pods if not (pod.finished or pod.meta.deleting))
        return set(filter(None, map(_controller, running)))


def _controller(pod: Pod) -> Ref | None:
    """Return the controller of a pod if the pod is a worker with claims."""
    return controller_of(pod) if pod.claims and pod.ends_by_itself else None
