"""Finds the pods that the operator could move later, and the devices that hold only such pods.

The rules are those of the planner, without the ones that pass by themselves, such as a rollout. A placement
must not wait for a search, so a pod whose destination a rule restricts does not count as movable. Neither do
the two replicas that keep a workload on two nodes or in two zones.

The first pods of a Deployment wait a moment for it to be read. Until it is read, its pods are not movable.
"""

from collections.abc import Callable, Collection, Hashable, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from math import inf
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref, is_released, workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.extension_points import Lender
from sharing_affinity.engine.features.moves import baseline, budgets, overlap
from sharing_affinity.engine.features.moves.movers import Movers, evictable_pods
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import references


class _Verdict(Enum):
    UNREAD = auto()
    STAYS = auto()
    STARTS_FIRST = auto()
    """Its replacement can start first. Only a plan shows whether the operator moves it."""
    MOVABLE = auto()


@dataclass(slots=True)
class _Deployment:
    """The verdicts on the pods of a Deployment. They outlast the cached objects that they follow from."""

    verdicts: dict[Hashable, _Verdict] = field(default_factory=dict)
    """By what can differ between its replicas."""
    current: set[Hashable] = field(default_factory=set)
    """The verdicts that no change has put in doubt."""
    view: object = None
    """The Deployment as it was read for these verdicts."""
    redundant: Collection[PodKey] = ()
    """The replicas that keep it on two nodes or in two zones."""


class LentDevices(Lender):
    """Tracks the *lent* devices: those whose pods can all move without downtime."""

    def __init__(self, state: Handle) -> None:
        self._state = state
        self._lent: set[DeviceId] = set()
        self._outdated: set[DeviceId] | None = None
        """The devices to judge again. None: all devices."""
        self._deployments: dict[Ref, _Deployment] = {}
        self._changed: set[Ref] = set()
        """The Deployments whose verdicts or nodes may have changed since `devices` was called."""
        self._unread: set[Ref] = set()
        self._revision = 0
        self._awaited_until: dict[Ref | None, float] = {}
        """The Deployments whose first pods wait for their read."""

    # --- one pod ---

    def can_start_first(self, pod: Pod, now: float) -> bool:
        """Check whether the replacement of a pod may start before the pod ends. Only False is certain."""
        if self._verdict(pod) is not _Verdict.STAYS:
            return True
        if workload_of(pod) in self._deployments:
            self._read(pod, now)  # its owner may have changed the workload
        return False

    def _read(self, pod: Pod, now: float) -> bool:
        """Ask for the controllers and templates of a pod. Returns whether a read has to be awaited."""
        objects, since = self._state.workload_objects, now - durations.WORKLOAD_READ_EXPIRY / 2
        if not pod.node_name and self._was_read_without_replicas(pod):
            since = now  # the new pod shows that its workload has scaled up from zero
        awaited = [ref for ref in references(pod) if objects.ask(ref, since)]
        return bool(awaited)

    def _was_read_without_replicas(self, pod: Pod) -> bool:
        controllers = self._state.workload_objects.maker_of(pod), overlap.deployment_of(self._state, pod)
        return any(one is not None and not one.replicas for one in controllers)

    @override
    def can_move(self, pod: Pod) -> bool:
        return self._verdict(pod) is _Verdict.MOVABLE

    @override
    def stays_on(self, pod: Pod) -> Callable[[Node], bool] | None:
        return baseline.second_domain(self._state, pod)

    def _verdict(self, pod: Pod) -> _Verdict:
        workload = workload_of(pod)
        if workload is None or workload.kind != "Deployment":
            return _Verdict.STAYS
        if is_released(pod):
            return _Verdict.STARTS_FIRST
        self._follow_surroundings()
        if workload not in self._deployments:
            self._deployments[workload] = _Deployment()
        known = self._deployments[workload]
        view = self._state.workload_objects.views.get(workload)
        if view is not None and view is not known.view:
            known.view = view
            known.current.clear()
        traits = frozenset(pod.labels.items()), pod.stays, pod.replica.local_data
        # The copy of a pod in a simulation says nothing about the real pods.
        if traits not in known.current and pod.key in self._state.pods:
            known.current.add(traits)
            self._remember(workload, traits, self._judge(pod))
        return known.verdicts.get(traits, _Verdict.UNREAD)

    def _judge(self, pod: Pod) -> _Verdict:
        state, movers = self._state, Movers(self._state, -inf)
        objection = movers.lasting_objection(pod)
        if movers.workloads.awaited or self._was_read_without_replicas(pod):
            return _Verdict.UNREAD
        if objection or overlap.downtime(state, pod) or self._is_guarded(pod):
            return _Verdict.STAYS
        is_movable = overlap.proves_readiness(state, pod) and baseline.may_go_anywhere(state, pod)
        return _Verdict.MOVABLE if is_movable else _Verdict.STARTS_FIRST

    def _is_guarded(self, pod: Pod) -> bool:
        """Check whether a budget would forbid the move, even if all replicas were ready."""
        state, deployment = self._state, overlap.deployment_of(self._state, pod)
        if deployment is None or not state.surroundings.budgets.guarding(pod):
            return False
        replicas = state.workload_objects.owned_by(pod.owner_uid)
        unready = deployment.replicas - sum(bool(one.ready and one.node_name) for one in replicas)
        return budgets.against_move(state, pod, starts_first=True, unready=max(unready, 0)) is not None

    def _remember(self, workload: Ref, traits: Hashable, verdict: _Verdict) -> None:
        verdicts = self._deployments[workload].verdicts
        if verdict is _Verdict.UNREAD:
            self._unread.add(workload)
        elif verdicts.get(traits) is not verdict:
            verdicts[traits] = verdict
            for pod in self._state.workload_objects.pods_of(workload):
                self.changed(pod)

    # --- changes ---

    def _doubt(self, workloads: Iterable[Ref]) -> None:
        for workload in workloads:
            if workload in self._deployments:
                self._deployments[workload].current.clear()
                self._changed.add(workload)

    def _follow_surroundings(self) -> None:
        """Put the verdicts in doubt whose reads are answered, or whose Services, budgets or quotas differ."""
        revision, touched = self._state.workload_objects.revision, self._state.surroundings.touched
        if revision != self._revision:
            self._doubt(self._unread)
            self._revision, self._unread = revision, set()
        if touched:
            self._doubt(workload for workload in self._deployments if workload.namespace in touched)
            touched.clear()

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        """Note that a pod was added, changed or deleted. The Deployment of a new pod is read in advance."""
        state, either = self._state, pod or before
        if either is None or not either.claims:
            return
        self.changed(either)
        if not (before and pod) and state.surroundings.quotas.of(either.meta.namespace):
            state.surroundings.touched.add(either.meta.namespace)
        workload, objects = workload_of(either), state.workload_objects
        if workload is None or workload.kind != "Deployment":
            return
        if pod is None and not objects.has_pods(workload):
            self._deployments.pop(workload, None)
            self._changed.discard(workload)
            self._awaited_until.pop(workload, None)
        elif before is None and objects.on_demand and state.spreading and not either.node_name:
            is_judged = workload in self._deployments and self._deployments[workload].verdicts
            if self._read(either, now) and not is_judged:
                self._awaited_until.setdefault(workload, now + durations.READ_PATIENCE)

    @override
    def is_reading_for(self, pod: Pod, now: float) -> bool:
        """Check whether a pod's Deployment is being read for the first time."""
        workload = workload_of(pod) if self._awaited_until else None
        if workload not in self._awaited_until:
            return False
        wanted = self._state.workload_objects.wanted
        if now < self._awaited_until[workload] and any(ref in wanted for ref in references(pod)):
            return True
        del self._awaited_until[workload]
        return False

    def changed(self, pod: Pod) -> None:
        """Note that the devices of a pod have to be judged again."""
        if self._outdated is not None:
            self._outdated.update(self._state.devices_of(pod))
        if (workload := workload_of(pod)) in self._deployments:
            self._changed.add(workload)

    def changed_devices(self, devices: Iterable[DeviceId]) -> None:
        if self._outdated is not None:
            self._outdated.update(devices)

    def forget_all(self) -> None:
        self._outdated = None
        self._deployments.clear()
        self._changed.clear()

    # --- the devices ---

    @override
    def devices(self) -> Collection[DeviceId]:
        """Return the lent devices."""
        state = self._state
        self._follow_surroundings()
        if self._outdated is None:
            self._outdated = {*self._lent, *state.ledger.devices()}
        while self._outdated or self._changed:
            if self._changed:
                self._review(self._changed.pop())
                continue
            pods = evictable_pods(state, device := self._outdated.pop())
            if pods and all(map(self._may_leave, pods)):
                self._lent.add(device)
            else:
                self._lent.discard(device)
        return self._lent

    def _may_leave(self, pod: Pod) -> bool:
        workload = workload_of(pod)
        return (
            self.can_move(pod)
            and workload is not None
            and pod.key not in self._deployments[workload].redundant
        )

    def _review(self, workload: Ref) -> None:
        """Judge the pods of a Deployment again. Note the devices of those whose role has changed."""
        state, known = self._state, self._deployments[workload]
        pods = state.workload_objects.pods_of(workload)
        if holder := next(filter(state.devices_of, pods), None):
            self._verdict(holder)
        before, known.redundant = known.redundant, baseline.keeping_redundancy(state, pods)
        for key in {*before}.symmetric_difference(known.redundant) & state.pods.keys():
            self.changed_devices(state.devices_of(state.pods[key]))
