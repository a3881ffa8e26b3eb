"""Tracks the long-running workloads (*services*) that use devices, or did so a moment ago.

Their new pods replace running pods. Keeping the new pods off a closed device would drain a service.

Any new pod of a workload counts as a replacement, because Kubernetes does not say which pod replaces which.
So a growing workload can join a closed device, and a reserved place goes to its first pod that waits.

A workload counts for `RUNNING_WORKLOAD_MEMORY` after its last holder. All ReplicaSets or StatefulSets of
another project's controller count as one workload.
"""

from collections import Counter

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.workloads.objects import family_of


class Services:
    def __init__(self) -> None:
        self._holders: Counter[Ref] = Counter()
        self._left: dict[Ref, float] = {}
        """When each service lost its last holder, the earliest first."""
        self._since = float("inf")

    def follow(self, before: Pod | None, after: Pod | None, now: float) -> None:
        """Update the number of bound pods with claims of each long-running workload, after a pod event."""
        self._since = min(self._since, now)
        was, now_is = (
            family_of(pod) if pod and pod.claims and pod.node_name else None for pod in (before, after)
        )
        if was == now_is:
            return
        if now_is is not None:
            self._holders[now_is] += 1
            self._left.pop(now_is, None)
        if was is not None:
            self._holders[was] -= 1
            if not self._holders[was]:
                del self._holders[was]
                self._left[was] = now
        expired = now - durations.RUNNING_WORKLOAD_MEMORY
        while self._left and self._left[oldest := next(iter(self._left))] < expired:
            del self._left[oldest]

    def placed(self, pod: Pod, now: float) -> None:
        """Count a pod's workload as running as soon as the pod has devices.

        Whether the next replica may join a closed device must not depend on this pod's bind.
        """
        if (service := family_of(pod)) is not None and service not in self._holders:
            self._left.pop(service, None)
            self._left[service] = now

    def is_replacement(self, pod: Pod) -> bool:
        service = family_of(pod)
        if service is None or service in self._holders or service in self._left:
            return service is not None
        # No operator has judged this pod, and its predecessor may have ended before this one started.
        return not pod.told and (parse_time(pod.meta.created) or 0.0) < self._since
