"""Finds the pending pods that may join a closed device, because running pods may need them in order to end.

The *workers* of a controller are its pods that end by themselves. They can depend on each other, as in
distributed training. If one of them fails and its replacement gets no device, the others never end. They
keep their devices, so a pod for which one of these is closed waits for ever too.

A Job with more completions than parallel pods runs its pods one after another. These cannot all depend on
each other, and admitting them would keep the device until the whole Job has ended.
"""

from collections import Counter
from collections.abc import Iterable

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.job_owners import job_of


class Workers:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._bound: Counter[Ref] = Counter()
        """The number of bound workers of each controller."""
        self._since: dict[Ref, str] = {}
        """The earliest creationTimestamp of a controller's workers, since it last had no bound one."""

    def follow(self, before: Pod | None, after: Pod | None) -> None:
        """Update the bound workers of each controller, after a pod event."""
        was, now_is = (_controller(pod) if pod and pod.node_name else None for pod in (before, after))
        if after is not None and now_is is not None:
            self._bound[now_is] += 1
            self._since[now_is] = min(after.meta.created, self._since.get(now_is, after.meta.created))
        if was is not None:
            self._bound[was] -= 1
            if not self._bound[was]:
                del self._bound[was], self._since[was]

    def started_controller(self, pod: Pod) -> Ref | None:
        """Return the controller of a pending worker, if another of its workers is bound."""
        controller = _controller(pod)
        return controller if controller in self._bound else None

    def is_needed(self, pod: Pod, devices: Iterable[DeviceId], closed_at: float, now: float) -> bool:
        """Check whether a pending pod may join closed ``devices``, because running workers may need it.

        These workers are on the devices, or their controller has begun before the devices were closed. The
        pod's Job is read for that, and the read requeues the pod. If it fails, the pod counts as needed.
        """
        if (controller := self.started_controller(pod)) is None:
            return False
        is_new = (parse_time(self._since[controller]) or 0.0) > closed_at
        holders = (one for device in devices for one in self._state.pods_on(device))
        if is_new and controller not in map(_controller, holders):
            return False
        if job_of(pod) is None:
            return True
        objects = self._state.workload_objects
        if objects.knows_maker(pod, now) and (job := objects.maker_of(pod)):
            return job.runs_at_once
        return controller not in objects.of_holders

    def requeue(self) -> None:
        """Requeue the pending workers whose controllers have begun, after a device was closed.

        They must stop sharing a refusal with the pods of other controllers.
        """
        state = self._state
        for pod in [state.pods[key] for key in state.pending] if self._bound else ():
            if self.started_controller(pod) and not state.is_served(pod):
                state.activate(pod.key)


def _controller(pod: Pod) -> Ref | None:
    """Return the controller of a pod if the pod is a worker with claims, and is not ending."""
    is_worker = pod.claims and pod.ends_by_itself and not (pod.finished or pod.meta.deleting)
    return controller_of(pod) if is_worker else None
