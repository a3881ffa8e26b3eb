"""The reservation of devices whose pods are being moved away for pending pods."""

from collections.abc import Collection, Hashable, Sequence
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine.features.moves.baseline import Redundancy
from sharing_affinity.engine.reservations.table import PodView, Reservation
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.open_moves import deployment_of_released


class Emptying(Reservation):
    """Closes devices while the pods ``leaving`` move away. ``waiting`` are the equal pods that get them.

    A pod of higher priority may take the devices too. Their holders' workloads may not, because `Spread`
    would fill the devices again. If one of their pods then finds no place, the emptying ends.
    """

    def __init__(
        self, like: Hashable, waiting: Sequence[Pod], devices: Collection[DeviceId], leaving: Sequence[Pod]
    ) -> None:
        self.like, self.leaving = like, leaving
        self.owner, self.priority = Ref("Pod", *waiting[0].key), waiting[0].priority
        self.devices = tuple(sorted(devices))
        self.waiting: set[PodKey] = {pod.key for pod in waiting}
        self.workloads = {deployment_of_released(pod) if pod.move else workload_of(pod) for pod in leaving}
        self.redundancy: dict[str, Redundancy] = {}
        """By the UID of a controller, the redundancy of its pods before the first of them left."""

    def holds_back(self, pod: Pod) -> bool:
        """Check whether the devices are closed to a pod only because its workload has been on them."""
        return pod.priority > self.priority and workload_of(pod) in self.workloads

    @override
    def finding(self) -> Finding:
        return Cause.KEPT_OUT(values="its pods move to other devices")

    @override
    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        if view.pod.key in self.waiting:
            return False
        return view.pod.priority <= self.priority or self.holds_back(view.pod)
