"""Finds what would let a stopped rollout finish. A remedy is named only if a :mod:`play` with it finishes.

The stopped rollouts of a namespace whose old pods share devices are *sharers*. Often they are one release,
and none can finish alone. Their remedies finish all of them.

No reservation holds against a higher priority. So no remedy ends pods if a pending pod of higher priority
could take their devices: not even a rollback would bring these replicas back.

Remedies hold for the worst order of old pods, and if one sharer starts faster than the others. Sharers that
change to different values do not count on their shared devices. The remedies of other workloads change no
DaemonSet. Added devices are modelled on a node of the old pods, or else on another node that the new pods
could use.
"""

from __future__ import annotations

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
from sharing_affinity.engine.features.rollouts.clean_devices import (
    CleanDevices,
    are_there,
    equal_pending_pods,
    higher_limits,
    rivals_of,
)
from sharing_affinity.engine.features.rollouts.course import Course, Rollout
from sharing_affinity.engine.features.rollouts.daemon_sets import DaemonSetRemedies
from sharing_affinity.engine.features.rollouts.play import Play
from sharing_affinity.engine.features.rollouts.rehearsal import STEP, Rehearsal
from sharing_affinity.engine.features.rollouts.reliefs import (
    HigherLimits,
    MoreDevices,
    MoreUnavailable,
    NoCordon,
)
from sharing_affinity.engine.features.rollouts.wording import Remedy
from sharing_affinity.engine.handle import Handle

PLAYED: Final = 8
"""The most other rollouts in a play. Of further ones, only the pending pods count."""


@dataclass(slots=True)
class _Found:
    remedies: list[Remedy] = field(default_factory=list)
    devices: float = inf
    down: float = inf
    """What the cheapest remedies cost."""


class Remedies:
    """``others`` are stopped too. Methods raise what `Rehearsal` raises."""

    def __init__(self, state: Handle, own: Rollout, others: Sequence[Rollout], now: float) -> None:
        self._state, self._own, self._now = state, own, now
        self._waiter = own.waiters[0]
        self._held = {one.workload: self._devices_of(one) for one in (own, *others)}
        self.sharers = self._sharers(others)
        others = sorted(others, key=lambda one: one.workload.namespace != own.workload.namespace)
        played = [one for one in (*self.sharers, *others) if one.kind != "DaemonSet" and one.old]
        played = list({one.workload: one for one in played}.values())[:PLAYED]
        self._release = [own, *(one for one in played if one in self.sharers)]
        self._rivals = [one for one in played if one not in self.sharers]
        self._plays: list[Play] = []
        self._outranked = False

    @property
    def played(self) -> int:
        return len(self._own.old) + sum(play.played for play in self._plays)

    def find(self) -> Steps[str]:
        """Returns the advice, or "" if nothing helps."""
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
        if lacking := [one for one in self._release if self._may_gain_from_costs(one)]:
            cheaper = yield from self._find(by_device=True)
            costs = (cheaper.devices, cheaper.down), (found.devices, found.down)
            if costs[0] != costs[1] and all(new <= old for new, old in zip(*costs, strict=True)):
                return wording.with_annotation(found.remedies, cheaper.remedies, lacking)
        return wording.advice(found.remedies)

    def _find(self, *, by_device: bool) -> Steps[_Found]:
        found, release = _Found(), self._play(self._release, self._rivals, by_device)
        yield from self._uncordon(release, found)
        yield from self._add_devices(release, found)
        if self._own.course is Course.UNKNOWN:
            return found
        rivals = [*self._rivals, *self._joining]
        alone = self._play([self._own], [*self._release[1:], *rivals], by_device)
        if not (yield from self._end_pods(alone, found)) and len(self._release) > 1:
            yield from self._end_pods(self._play(self._release, rivals, by_device), found)
        return found

    def _play(self, rollouts: Sequence[Rollout], rivals: Sequence[Rollout], by_device: bool) -> Play:
        play = Play(self._state, rollouts, rivals, self._now, by_device=by_device)
        self._plays.append(play)
        if len(rollouts) > 1 and self._values_differ:
            # Each gets its shares back, and the first to return locks the device against the others.
            holders = Counter(device for one in rollouts for device in self._held[one.workload])
            play.closed = {device for device, count in holders.items() if count > 1}
        return play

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
        return any(self._state.is_stuck(pod, self._now) for pod in (*rollout.old, *rollout.ending))

    @cached_property
    def _values_differ(self) -> bool:
        clean = self._clean
        needs = [clean.need_of(one.waiters[0]) for one in self._release] if clean else [None]
        return not all(needs) or len({need.values for need in needs if need}) > 1

    # --- remedies that end no further pod ---

    @cached_property
    def _pending(self) -> list[list[Pod]]:
        return rivals_of(self._state, (*self._release, *self._rivals), self._models[:3], self._now)

    @cached_property
    def _models(self) -> list[Node]:
        """The nodes that new pods could use if they were empty, those of the old pods first."""
        with Rehearsal(self._state, self._waiter, self._now) as rehearsal:
            matching = rehearsal.matching_nodes()
            used = (pod.node_name for pod in self._own.old if pod.node_name in matching)
            return rehearsal.may_use((*used, *sorted(matching)))

    @cached_property
    def _clean(self) -> CleanDevices | None:
        rollouts = (*self._release, *self._rivals)
        like = (CleanDevices(self._state, rollouts, n, self._now, self._pending) for n in self._models[:3])
        return next((one for one in like if one.own), None)

    def _uncordon(self, play: Play, found: _Found) -> Steps[None]:
        # Devices on which a namespace is exempt from its lock limit would count again.
        if self._own.workload.namespace not in self._state.reservations.exemptions:
            relief = NoCordon(self._pending)
            if (yield from play.finishes(relief)) and (text := wording.uncordon(relief.uncordoned)):
                found.remedies.append(Remedy(text))

    def _add_devices(self, play: Play, found: _Found) -> Steps[None]:
        yield
        if (clean := self._clean) is None or (need := clean.own) is None:
            return
        state, relief = self._state, MoreDevices(clean, self._waiter)
        if not (yield from play.finishes(relief)) or not relief.locked:
            return
        with play.rehearsal() as rehearsal:
            has_room = yield from rehearsal.has_room(self._models, relief.pods)
        if self._waiter.spread:
            text, found.devices = self._in_each_domain(clean, relief)
            if not has_room:
                text += ", on new nodes"
        else:
            text, found.devices = f"add {relief.count} clean device(s)", relief.count
            if not has_room:
                text += f" on {-(-relief.pods // need.per_node)} new node(s)"
        locked = relief.locked + int(found.devices) - relief.count
        if limits := higher_limits(state, self._waiter, locked, need.drivers, self._now):
            enough = not relief.has_rivals or are_there(state, self._waiter, locked, self._now)
            enough = enough and (yield from play.finishes(HigherLimits(limits)))
            text = wording.raise_limits(limits) if enough else f"{text} and {wording.raise_limits(limits)}"
        found.remedies.append(Remedy(text))

    def _in_each_domain(self, clean: CleanDevices, relief: MoreDevices) -> tuple[str, int]:
        """Divide the devices by the topology key with the most values. Returns the remedy, and their sum."""

        def devices_for(pods: int) -> int:
            supply = clean.with_rivals()
            supply.add(self._waiter, pods)
            return supply.count

        keys = (constraint.topology_key for constraint in self._waiter.spread)
        domains, key = max((len({node.labels.get(key) for node in self._models}), key) for key in keys)
        # Other pods may take their devices in any of the domains.
        each = devices_for(-(-relief.pods // domains)) + max(relief.count - devices_for(relief.pods), 0)
        return f"add {each} clean device(s) for each value of node label {key}", each * domains

    # --- remedies that end pods ---

    @cached_property
    def _joining(self) -> list[Rollout]:
        """The pending pods with equal values, which may join the devices that the rollout empties."""
        if (clean := self._clean) is None or (own := clean.own) is None:
            return []
        equal = [
            pods for pods in self._pending if (need := clean.need_of(pods[0])) and need.values == own.values
        ]
        return [
            Rollout(Ref("Pod", *pods[0].key), Course.STANDS, pods, (), (), len(pods))
            for pods in equal[:PLAYED]
        ]

    def _is_outranked(self, rollouts: Sequence[Rollout]) -> Steps[bool]:
        """Check whether a pending pod of higher priority could take the devices of the old pods."""
        lowest = min(one.waiters[0].priority for one in rollouts)
        # Rollouts to one setting share the devices that they empty, whichever of them comes first.
        allies = [one.workload for one in rollouts] if rollouts[1:] and not self._values_differ else []
        higher = [pods[0] for pods in equal_pending_pods(self._state, allies, above=lowest)]
        with Rehearsal(self._state, self._waiter, self._now, higher) as rehearsal:
            # The member of a gang may fit alone, and still wait.
            served = yield from rehearsal.served(pod for pod in higher if not pod.group)
            waiting = [pod for pod in higher if pod not in served]
            if waiting:
                yield from rehearsal.leave_all(rollouts)
            self._outranked = bool((yield from rehearsal.served(waiting, unreserved=True)))
        return self._outranked

    def _end_pods(self, play: Play, found: _Found) -> Steps[bool]:
        relief = MoreUnavailable()
        if (yield from self._is_outranked(play.rollouts)):
            return False
        if any(one.kind == "StatefulSet" and self._has_stuck_pod(one) for one in play.rollouts):
            return False
        if not (yield from play.finishes(relief)) or not relief.numbers:
            return False
        changed = [one for one in play.rollouts if one.workload in relief.numbers]
        named, steps, down = changed != [self._own], [], 0
        for one in changed:
            if one.is_adjustable:
                steps.append(wording.max_unavailable(one, relief.numbers[one.workload], named=named))
                down += max(relief.numbers[one.workload], one.down)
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
