"""Finds the *remedies* of a stalled rollout: the changes that would let the rollout finish.

A remedy is suggested only if the rollout finishes with it in a forecast (:mod:`forecast`).

The stopped rollouts of a namespace whose old pods share devices are *sharers*. Often they are deployed
together, and none can finish alone. Their remedies finish all of them.

No reservation holds against a higher priority. So no remedy ends pods if a pending pod of higher priority
could take their devices: not even a rollback would bring these replicas back.

Remedies hold for the worst order of old pods, and if one sharer starts faster than the others. Sharers that
change to different values do not count on their shared devices. The remedies of other workloads change no
DaemonSet. Added devices are modelled on a node of the old pods, or else on another node that the new pods
could use.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.evaluations import Steps, coarser
from sharing_affinity.engine.features.rollouts import wording
from sharing_affinity.engine.features.rollouts.adjustments import (
    HigherLimits,
    MoreDevices,
    MoreUnavailable,
    NoCordon,
)
from sharing_affinity.engine.features.rollouts.clean_devices import (
    CleanDevices,
    are_there,
    equal_pending_pods,
    higher_limits,
    rivals_of,
)
from sharing_affinity.engine.features.rollouts.course import Course, Rollout
from sharing_affinity.engine.features.rollouts.daemon_sets import DaemonSetRemedies
from sharing_affinity.engine.features.rollouts.forecast import Forecast
from sharing_affinity.engine.features.rollouts.simulation import STEP, RolloutSimulation
from sharing_affinity.engine.features.rollouts.wording import Remedy
from sharing_affinity.engine.handle import Handle

MAX_SIMULATED: Final = 8
"""The most other rollouts that a forecast simulates. Of further rollouts, only the pending pods count."""


@dataclass(slots=True)
class _Found:
    remedies: list[Remedy] = field(default_factory=list)
    devices: float = inf
    down: float = inf
    """The cost of the cheapest remedies: the devices to add, and the replicas that go down."""


class Remedies:
    """Searches for changes that would let the stalled rollout ``own`` finish, such as adding devices.

    ``others`` are further stalled rollouts, which may share its devices or compete for room. Methods raise
    the exceptions of `RolloutSimulation`.
    """

    def __init__(self, state: Handle, own: Rollout, others: Sequence[Rollout], now: float) -> None:
        self._state, self._own, self._now = state, own, now
        self._pending_pod = own.pending_pods[0]
        self._held = {one.workload: self._devices_of(one) for one in (own, *others)}
        self.sharers = self._sharers(others)
        others = sorted(others, key=lambda one: one.workload.namespace != own.workload.namespace)
        simulated = [one for one in (*self.sharers, *others) if one.kind != "DaemonSet" and one.old]
        simulated = list({one.workload: one for one in simulated}.values())[:MAX_SIMULATED]
        self._together = [own, *(one for one in simulated if one in self.sharers)]
        self._rivals = [one for one in simulated if one not in self.sharers]
        self._forecasts: list[Forecast] = []
        self._outranked = False

    @property
    def simulated_pods(self) -> int:
        return len(self._own.old) + sum(forecast.simulated_pods for forecast in self._forecasts)

    def find(self) -> Steps[str]:
        """Return the text that lists the remedies for the rollout, or "" if nothing helps."""
        advice = yield from self._advice()
        return advice + wording.OUTRANKED if advice and self._outranked else advice

    def _advice(self) -> Steps[str]:
        if self._own.kind == "DaemonSet":
            of_nodes = DaemonSetRemedies(self._state, self._own, self._now).find()
            remedies = yield from coarser(of_nodes, STEP // 4)
            may_end = self._own.course is Course.STANDS and not (yield from self._is_outranked([self._own]))
            return wording.advice(one for one in remedies if may_end or not one.down)
        if self._own.kind == "StatefulSet" and self._has_stuck_pod(self._own):
            return ""  # that member does not return, with whatever devices
        found = yield from self._find(by_device=False)
        if lacking := [one for one in self._together if self._may_gain_from_costs(one)]:
            cheaper = yield from self._find(by_device=True)
            costs = (cheaper.devices, cheaper.down), (found.devices, found.down)
            if costs[0] != costs[1] and all(new <= old for new, old in zip(*costs, strict=True)):
                return wording.with_annotation(found.remedies, cheaper.remedies, lacking)
        return wording.advice(found.remedies)

    def _find(self, *, by_device: bool) -> Steps[_Found]:
        found, together = _Found(), self._forecast(self._together, self._rivals, by_device)
        yield from self._uncordon(together, found)
        yield from self._add_devices(together, found)
        if self._own.course is Course.UNKNOWN:
            return found
        rivals = [*self._rivals, *self._joining]
        alone = self._forecast([self._own], [*self._together[1:], *rivals], by_device)
        if not (yield from self._end_pods(alone, found)) and len(self._together) > 1:
            yield from self._end_pods(self._forecast(self._together, rivals, by_device), found)
        return found

    def _forecast(self, rollouts: Sequence[Rollout], rivals: Sequence[Rollout], by_device: bool) -> Forecast:
        forecast = Forecast(self._state, rollouts, rivals, self._now, by_device=by_device)
        self._forecasts.append(forecast)
        if len(rollouts) > 1 and self._values_differ:
            # Each gets its shares back, and the first to return locks the device against the others.
            holders = Counter(device for one in rollouts for device in self._held[one.workload])
            forecast.closed = {device for device, count in holders.items() if count > 1}
        return forecast

    # --- the rollouts ---

    def _devices_of(self, rollout: Rollout) -> set[DeviceId]:
        return {device for pod in rollout.old for device in self._state.devices_of(pod)}

    def _sharers(self, others: Sequence[Rollout]) -> list[Rollout]:
        left = [one for one in others if one.workload.namespace == self._own.workload.namespace]
        devices, found = set(self._held[self._own.workload]), list[Rollout]()
        while near := [one for one in left if not devices.isdisjoint(self._held[one.workload])]:
            found, left = found + near, [one for one in left if one not in near]
            devices.update(*(self._held[one.workload] for one in near))
        return sorted(found, key=lambda one: one.workload)

    def _may_gain_from_costs(self, rollout: Rollout) -> bool:
        lacks = any(pod.replica.cost is None and not pod.replica.by_device for pod in rollout.old)
        return rollout.old[0].owner.startswith("Replica") and lacks and len(self._held[rollout.workload]) > 1

    def _has_stuck_pod(self, rollout: Rollout) -> bool:
        return any(self._state.faults.is_stuck(pod, self._now) for pod in (*rollout.old, *rollout.ending))

    @cached_property
    def _values_differ(self) -> bool:
        clean = self._clean
        needs = [clean.need_of(one.pending_pods[0]) for one in self._together] if clean else [None]
        return not all(needs) or len({need.values for need in needs if need}) > 1

    # --- remedies that end no further pod ---

    @cached_property
    def _pending_rivals(self) -> list[list[Pod]]:
        return rivals_of(self._state, (*self._together, *self._rivals), self._models[:3], self._now)

    @cached_property
    def _models(self) -> list[Node]:
        """The nodes that new pods could use if the nodes were empty. The nodes of the old pods come first."""
        with RolloutSimulation(self._state, self._pending_pod, self._now) as simulation:
            matching = simulation.matching_nodes()
            used = (pod.node_name for pod in self._own.old if pod.node_name in matching)
            return simulation.may_use((*used, *sorted(matching)))

    @cached_property
    def _clean(self) -> CleanDevices | None:
        rollouts = (*self._together, *self._rivals)
        like = (
            CleanDevices(self._state, rollouts, n, self._now, self._pending_rivals) for n in self._models[:3]
        )
        return next((one for one in like if one.own), None)

    def _uncordon(self, forecast: Forecast, found: _Found) -> Steps[None]:
        # Devices on which a namespace is exempt from its lock limit would count again.
        if self._own.workload.namespace not in self._state.reservations.exemptions:
            adjustment = NoCordon(self._pending_rivals)
            if (yield from forecast.finishes(adjustment)) and (
                text := wording.uncordon(adjustment.uncordoned)
            ):
                found.remedies.append(Remedy(text))

    def _add_devices(self, forecast: Forecast, found: _Found) -> Steps[None]:
        yield
        if (clean := self._clean) is None or (need := clean.own) is None:
            return
        state, adjustment = self._state, MoreDevices(clean, self._pending_pod)
        if not (yield from forecast.finishes(adjustment)) or not adjustment.locked:
            return
        with forecast.simulation() as simulation:
            has_room = yield from simulation.has_room(self._models, adjustment.pods)
        if self._pending_pod.spread:
            text, found.devices = self._in_each_domain(clean, adjustment)
            if not has_room:
                text += ", on new nodes"
        else:
            text, found.devices = f"add {adjustment.count} clean device(s)", adjustment.count
            if not has_room:
                text += f" on {-(-adjustment.pods // need.per_node)} new node(s)"
        locked = adjustment.locked + int(found.devices) - adjustment.count
        if limits := higher_limits(state, self._pending_pod, locked, need.drivers, self._now):
            enough = not adjustment.has_rivals or are_there(state, self._pending_pod, locked, self._now)
            enough = enough and (yield from forecast.finishes(HigherLimits(limits)))
            text = wording.raise_limits(limits) if enough else f"{text} and {wording.raise_limits(limits)}"
        found.remedies.append(Remedy(text))

    def _in_each_domain(self, clean: CleanDevices, adjustment: MoreDevices) -> tuple[str, int]:
        """Return the remedy that adds devices in each topology domain, and the total number of devices.

        The domains are those of the pod's topology key with the most values.
        """

        def devices_for(pods: int) -> int:
            supply = clean.with_rivals()
            supply.add(self._pending_pod, pods)
            return supply.count

        keys = (constraint.topology_key for constraint in self._pending_pod.spread)
        domains, key = max((len({node.labels.get(key) for node in self._models}), key) for key in keys)
        # Other pods may take their devices in any of the domains.
        each = devices_for(-(-adjustment.pods // domains)) + max(
            adjustment.count - devices_for(adjustment.pods), 0
        )
        return f"add {each} clean device(s) for each value of node label {key}", each * domains

    # --- remedies that end pods ---

    @cached_property
    def _joining(self) -> list[Rollout]:
        """The pending pods of other workloads that need the same locks as the rollout's new pods.

        They may join the devices that the rollout empties. Each group of equal pods is given as a `Rollout`
        without old pods, so that a forecast can simulate it.
        """
        if (clean := self._clean) is None or (own := clean.own) is None:
            return []
        equal = [
            pods
            for pods in self._pending_rivals
            if (need := clean.need_of(pods[0])) and need.values == own.values
        ]
        return [
            Rollout(Ref("Pod", *pods[0].key), Course.STANDS, pods, (), (), len(pods))
            for pods in equal[:MAX_SIMULATED]
        ]

    def _is_outranked(self, rollouts: Sequence[Rollout]) -> Steps[bool]:
        """Check whether a pending pod of higher priority could take the devices of the old pods."""
        lowest = min(one.pending_pods[0].priority for one in rollouts)
        # Rollouts to one setting share the devices that they empty, whichever of them comes first.
        allies = [one.workload for one in rollouts] if rollouts[1:] and not self._values_differ else []
        higher = [pods[0] for pods in equal_pending_pods(self._state, allies, above=lowest)]
        with RolloutSimulation(self._state, self._pending_pod, self._now, higher) as simulation:
            # The member of a gang may fit alone, and still wait.
            served = yield from simulation.served(pod for pod in higher if not pod.group)
            waiting = [pod for pod in higher if pod not in served]
            if waiting:
                yield from simulation.leave_all(rollouts)
            self._outranked = bool((yield from simulation.served(waiting, unreserved=True)))
        return self._outranked

    def _end_pods(self, forecast: Forecast, found: _Found) -> Steps[bool]:
        adjustment = MoreUnavailable()
        if (yield from self._is_outranked(forecast.rollouts)):
            return False
        if any(one.kind == "StatefulSet" and self._has_stuck_pod(one) for one in forecast.rollouts):
            return False
        if not (yield from forecast.finishes(adjustment)) or not adjustment.numbers:
            return False
        changed = [one for one in forecast.rollouts if one.workload in adjustment.numbers]
        named, steps, down = changed != [self._own], [], 0
        for one in changed:
            if one.is_adjustable:
                steps.append(wording.max_unavailable(one, adjustment.numbers[one.workload], named=named))
                down += max(adjustment.numbers[one.workload], one.down)
            else:
                steps.append(wording.all_at_once(one, named=named))
                down += one.down_at_most
        found.down = down
        found.remedies.append(Remedy(" and ".join(steps), down))
        # Recreate makes no new pod before all old ones have ended.
        if not any(map(self._has_stuck_pod, changed)):
            text = " and ".join(wording.all_at_once(one, named=named) for one in changed)
            found.remedies.append(Remedy(text, sum(one.down_at_most for one in changed)))
        return True
