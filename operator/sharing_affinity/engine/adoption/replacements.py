"""Simulates replacing running pods in the full cluster, with the locks that the allocated claims set.

There are two questions: can each pod be replaced while all others stay, and do all pods fit when no device is
mixed? Resources of nodes and rules between pods count, because a replacement may need another node.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import AffinityDriver, Claim, Pod, names
from sharing_affinity.api.apps.controllers import Controller, Ref, workload_of
from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import ABSENT
from sharing_affinity.api.stored.marks import without_guard
from sharing_affinity.engine.adoption import effects
from sharing_affinity.engine.adoption.effects import Effect, Obstacle
from sharing_affinity.engine.adoption.replay import Replay
from sharing_affinity.engine.adoption.trial import Entry, Trial
from sharing_affinity.engine.placement.candidates.mixed_devices import open_to
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.state.departures import values_of
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Unplaced
from sharing_affinity.engine.workloads.objects import WorkloadObjects

_OF_LOCKS: Final = (Cause.LOCKED, Cause.UNKNOWN_LOCK)
_NO_SURGE: Final = Obstacle(
    "its next rollout would stop, because a further pod would find no device, and no old one may go first",
    "set maxUnavailable to 1, or add a clean device",
)


class Apart(NamedTuple):
    """The result of simulating that pods with different key values share no device.

    ``devices`` is the number of devices in use afterwards. ``waiting`` names the pods that found no place.
    """

    devices: int
    waiting: list[str]


def unreplaceable(
    inventory: Inventory,
    known: WorkloadObjects,
    today: Collection[AffinityDriver],
    more: Callable[[], bool] = lambda: True,
) -> tuple[list[Effect], list[Effect]]:
    """Find the running pods whose replacement would be pending with the drivers of ``inventory``.

    ``today`` has the SharingAffinityDrivers before the change. Returns two lists. The first has the pods that
    only the change blocks. The second has the pods that a lock blocks already today, and the Deployments
    whose surge pod would newly wait. Raises `OutOfTime` when ``more()`` is false.
    """
    drivers = {driver.meta.name for driver in today}
    after = _Replacements(inventory, known, drivers, more)
    refused = [(pod, refusal) for pod in after.running if (refusal := after.refusal(pod))]
    named = {workload_of(pod) for pod, _ in refused}
    stopped = [
        (ref, pod) for ref, pod in after.surging() if ref not in named and after.refusal(pod, surges=True)
    ]
    if not (refused or stopped):
        return [], []
    before = _Replacements(_with(inventory, today), known, drivers, more)
    new, lesser = [], []
    for pod, refusal in refused:
        obstacle = after.obstacle(pod, refusal)
        if (earlier := before.refusal(pod)) is None:
            new.append(Effect("pod", "/".join(pod.key), obstacle))
        elif any(reason.cause in _OF_LOCKS for reason in earlier.diagnosis.counts()):
            obstacle = obstacle._replace(problem=f"already today, {obstacle.problem}")
            lesser.append(Effect("pod", "/".join(pod.key), obstacle))
    for ref, pod in stopped:
        if not before.refusal(pod, surges=True):
            lesser.append(Effect(ref.kind, f"{ref.namespace}/{ref.name}", _NO_SURGE))
    return new, lesser


def apart(inventory: Inventory, known: WorkloadObjects, name: str) -> Apart:
    """Simulate placing all running pods of the driver ``name`` again, as if all its keys were required."""
    driver = inventory.drivers[name]
    strict = (replace(one, preferred=False, default=one.default or ABSENT) for one in driver.extractors)
    driver = replace(driver, extractors=tuple(strict), spreads=False)
    return _Replacements(_with(inventory, [driver]), known, {name}, lambda: True).packed()


def _with(inventory: Inventory, drivers: Iterable[AffinityDriver]) -> Inventory:
    views = inventory.drivers | {driver.meta.name: driver for driver in drivers}
    setting = dict(inventory.setting) | {names.DRIVER_KIND: tuple(views.values())}
    return replace(inventory, setting=tuple(setting.items()))


class _Replacements(Replay):
    """Simulates replacing the running pods that use devices of some drivers, in the full cluster.

    ``running`` has the pod that would be created in place of each such pod.
    """

    def __init__(
        self, inventory: Inventory, known: WorkloadObjects, drivers: Collection[str], more: Callable[[], bool]
    ) -> None:
        super().__init__(trial := Trial(inventory, drivers, more), inventory, known, drivers)
        trial.take_holders(inventory)
        trial.take("Pod", (pod for pod in inventory.pods if pod.node_name))
        self._state = trial.state
        self.running = [pod for pod in self._pods if pod.node_name and self._has_device(pod)]

    def _old(self, successor: Pod) -> list[Claim]:
        """List the allocated claims of the running pod that ``successor`` replaces."""
        return self._held(self._state.pods[successor.key])

    def _has_device(self, pod: Pod) -> bool:
        return any(device[0] in self._drivers for device in self._state.devices_of(self._state.pods[pod.key]))

    def surging(self) -> Iterator[tuple[Ref, Pod]]:
        """Yield each Deployment that starts a new pod before it ends an old one, with one of its pods."""
        for ref, pod in {ref: pod for pod in self.running if (ref := workload_of(pod))}.items():
            view = self._workloads.objects.views.get(ref)
            if (
                ref.kind == "Deployment"
                and isinstance(view, Controller)
                and view.min_available == view.replicas
            ):
                yield ref, pod

    def refusal(self, pod: Pod, *, surges: bool = False) -> Unplaced | None:
        """Simulate replacing one pod. Returns why the replacement would be pending, or None if it fits.

        A claim that other pods use stays allocated. With ``surges``, the old pod stays too.
        """
        kept = {one.meta.name for one in self._old(pod) if len(without_guard(one.reserved_for)) > 1}
        kept |= {entry.claim for entry in pod.claims if surges and not entry.generated}
        entries = [(replace(e, generated=e.claim not in kept), claim) for e, claim in self._entries(pod)]
        with WhatIf(self._state) as world:
            open_to(pod, self._devices_to_return_to(pod), self._state, world)
            if not surges:
                world.leave(pod, (one for one in self._old(pod) if one.meta.name not in kept))
            decision = self._trial.decide_copy(pod, entries, whole=True)
        return decision if isinstance(decision, Unplaced) else None

    def _devices_to_return_to(self, pod: Pod) -> list[DeviceId]:
        """List the mixed devices of a running pod that its replacement ``pod`` may join.

        The replacement needs the same values as the running pod for the keys from pod labels.
        """
        state, old = self._state, self._state.pods[pod.key]
        mixed = (one for one in state.devices_of(old) if state.ledger.occupancy(one).several)
        pools = {one: state.pools[one[:2]] for one in mixed}
        return [
            one
            for one, pool in pools.items()
            if values_of(pod, pool) == values_of(state.as_holder(old, one), pool)
        ]

    def obstacle(self, pod: Pod, refusal: Unplaced) -> Obstacle:
        """Return why a replacement does not get the node and devices of the old pod, with a remedy."""
        state, problem = self._state, "a new pod in its place would wait"
        old = state.pods[pod.key]
        for label in state.pool_cache.key_labels:
            if old.labels.get(label) != pod.labels.get(label):
                problem += f", because its pod template does not give it the same label {label}"
                return Obstacle(problem, "set the label in the pod template, or add clean devices")
        own = (one.reason for one in refusal.diagnosis.nodes if one.node == pod.node_name)
        reason = next(own, refusal.finding)
        if reason is None or reason.cause in _OF_LOCKS:
            return effects.OLD_LOCKS
        return Obstacle(f"{problem}: {reason}", reason.lasts(True).advice)

    def packed(self) -> Apart:
        """Simulate that all running pods leave their devices, and that their replacements are placed.

        The pods that are hardest to place come first. Returns the number of devices then in use, and the pods
        that found no place. The simulation is not undone.
        """
        state, waiting = self._state, []
        order, world = sorted(self.running, key=self._ease), WhatIf(state)
        ending = [pod for pod in state.pods.values() if pod.meta.deleting or pod.finished]
        for pod in (*order, *ending):
            world.leave(pod, self._old(pod))
        for pod in (one if one.claims else self._as_converted(one) for one in order):
            if isinstance(
                self._trial.decide_copy(pod, [*self._renamed(pod)], keep=True, whole=True), Unplaced
            ):
                waiting.append("/".join(pod.key))
        return Apart(sum(device[0] in self._drivers for device in state.ledger.devices()), waiting)

    def _as_converted(self, pod: Pod) -> Pod:
        """Return a replacement pod that asks for its devices by claims instead of extended resources.

        The claims are those that kube-scheduler has made for the running pod.
        """
        claims = (PodClaim(one.meta.name, one.meta.name, True) for one in self._old(pod))
        requests = {name: amount for name, amount in pod.requests.items() if name not in self._state.extended}
        return replace(pod, claims=tuple(claims), requests=requests)

    def _renamed(self, pod: Pod) -> Iterator[Entry]:
        """Yield the claims of a replacement pod, with the pod's values of the key labels added to each name.

        So pods that name one claim share it in the simulation only if these values are equal.
        """
        values = [pod.labels.get(label) for label in self._state.pool_cache.key_labels]
        for entry, claim in self._entries(pod):
            yield entry, replace(claim, meta=replace(claim.meta, name=f"{claim.meta.name}/{values}"))

    def _ease(self, pod: Pod) -> tuple[object, ...]:
        holds = [hold for claim in self._old(pod) for _, hold in self._state.ledger.holds_of(claim.meta.uid)]
        follows = bool(pod.pod_affinity) or any(claim.only_joins for claim in self._old(pod))
        is_free = not (pod.node_selector or pod.node_affinity or pod.pod_anti_affinity or pod.host_ports)
        size = sum(amount.nano for hold in holds for amount in hold.consumed.values())
        return follows, is_free, -len(holds), -size
