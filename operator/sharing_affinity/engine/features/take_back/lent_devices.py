"""Predicts which pods the operator could move later, and finds the devices that hold only such pods.

The prediction has to be quick, because it is part of a placement. So it leaves out what changes by itself,
such as a rollout. The first pods of a Deployment wait a moment for it to be read. After that, a Deployment
that is not read is taken to have the default strategy.
"""

from collections.abc import Collection, Iterable
from math import inf
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Controller, Ref, workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.extension_points import Lender
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.baseline import has_host_data
from sharing_affinity.engine.features.moves.movers import evictable_pods, lasting_objection
from sharing_affinity.engine.handle import Handle


class LentDevices(Lender):
    """Tracks the *lent* devices: those whose pods can all move without downtime."""

    def __init__(self, state: Handle) -> None:
        self._state = state
        self._lent: set[DeviceId] = set()
        self._outdated: set[DeviceId] | None = None
        """The devices to judge again. None: all devices."""
        self._surges: dict[Ref, bool] = {}
        """Whether each Deployment can start a further pod. This outlasts the cached Deployment."""
        self._unread: set[Ref] = set()
        self._awaited_until: dict[Ref | None, float] = {}
        """The Deployments whose first pods wait for their read."""

    def can_start_first(self, pod: Pod) -> bool:
        """Check whether the replacement of a pod could start before the pod ends."""
        state, workload = self._state, workload_of(pod)
        if workload is None or workload.kind != "Deployment" or lasting_objection(pod):
            return False
        budgets = state.surroundings.budgets.guarding(pod)
        if len(budgets) > 1 or any(budget.allows_none for budget in budgets):
            return False
        return not overlap.downtime_of_pod(state, pod) and self._can_surge(workload)

    @override
    def can_move(self, pod: Pod) -> bool:
        """Check whether a pod could move to any node without downtime."""
        return self.can_start_first(pod) and not has_host_data(self._state, pod)

    def _can_surge(self, deployment: Ref) -> bool:
        objects = self._state.workload_objects
        view = objects.views.get(deployment)
        if isinstance(view, Controller):
            self._remember(deployment, not overlap.downtime_of_deployment(view))
        elif deployment not in self._surges and objects.on_demand:
            if not objects.ask(deployment, -inf):
                return False  # the read has failed
            self._unread.add(deployment)
        return self._surges.get(deployment, True)

    def _remember(self, deployment: Ref, can_surge: bool) -> None:
        if self._surges.get(deployment, True) != can_surge:
            for pod in self._state.workload_objects.pods_of(deployment):
                self.changed(pod)
        self._surges[deployment] = can_surge

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        """Note that a pod was added, changed or deleted. The Deployment of a new pod is read in advance."""
        objects, either = self._state.workload_objects, pod or before
        if either is None or not either.claims:
            return
        self.changed(either)
        workload = workload_of(either)
        if workload is None or workload.kind != "Deployment":
            return
        if pod is None and not objects.has_pods(workload):
            self._surges.pop(workload, None)
            self._unread.discard(workload)
            self._awaited_until.pop(workload, None)
        elif before is None and objects.on_demand and self._state.spreading and not either.node_name:
            is_awaited = objects.ask(workload, now - durations.WORKLOAD_READ_EXPIRY / 2)
            if is_awaited and workload not in self._surges:
                self._awaited_until.setdefault(workload, now + durations.READ_PATIENCE)

    @override
    def is_reading_for(self, pod: Pod, now: float) -> bool:
        """Check whether a pod's Deployment is being read for the first time."""
        workload = workload_of(pod) if self._awaited_until else None
        if workload is None or workload not in self._awaited_until:
            return False
        if workload in self._state.workload_objects.wanted and now < self._awaited_until[workload]:
            return True
        del self._awaited_until[workload]
        self._can_surge(workload)
        return False

    def changed(self, pod: Pod) -> None:
        """Note that the devices of a pod have to be judged again."""
        if self._outdated is not None:
            self._outdated.update(self._state.devices_of(pod))

    def changed_devices(self, devices: Iterable[DeviceId]) -> None:
        if self._outdated is not None:
            self._outdated.update(devices)

    def forget_all(self) -> None:
        self._outdated = None

    @override
    def devices(self) -> Collection[DeviceId]:
        """Return the lent devices."""
        views = self._state.workload_objects.views
        for deployment in [one for one in self._unread if one in views]:
            self._unread.remove(deployment)
            self._can_surge(deployment)
        outdated, self._outdated = self._outdated, set()
        if outdated is None:
            outdated = {*self._lent, *self._state.ledger.devices()}
        for device in outdated:
            pods = evictable_pods(self._state, device)
            if pods and all(map(self.can_move, pods)):
                self._lent.add(device)
            else:
                self._lent.discard(device)
        return self._lent
