"""Names the running pods that keep a pending pod waiting because they stay, for ``explain`` and ``capacity``.

It also says whether one running pod can move. All reasons are those of the planner (:mod:`reasons`).
"""

from collections.abc import Iterable
from functools import cached_property, partial
from itertools import islice
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.findings import Variant
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.rebalance.remedy import MUST_SEE, Remedy
from sharing_affinity.engine import PodKey
from sharing_affinity.engine.evaluations import at_once, final_answer
from sharing_affinity.engine.features.moves import overlap, reasons
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.room_planner.planner import may_get_moves
from sharing_affinity.engine.features.room_planner.policy import Policy
from sharing_affinity.engine.features.room_planner.survey import Room, Source, survey_steps
from sharing_affinity.engine.features.take_back.pauses import usable_devices
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.reports.capacity import Availability
from sharing_affinity.engine.scenario import locks_of
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation

LISTED: Final = 3
"""The most workloads that are named for one pending pod."""
_DEVICES: Final = 64
_SEARCHES: Final = 8
"""The limits for one pending pod: devices to examine, and pods for which a place is searched."""


class StayingPods:
    """Answers with the rules of the operator if that moves the pods, and else with those of ``rebalance``."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation, self._state = simulation, simulation.engine.handle
        self._movers = Movers(self._state, simulation.now)
        self._policy = Policy(self._state, self._movers)
        self._can_tell = MUST_SEE.isdisjoint(simulation.unseen)

    def in_the_way(self, key: PodKey, remedy: Remedy | None) -> list[JSON]:
        """List pods that stay on devices which a pending pod could use, one for each workload, with why.

        ``remedy`` is the run of ``rebalance`` that serves the pod. If that needs no consent, only the pods
        are of interest that the operator would have to move.
        """
        take_back = self._simulation.engine.take_back
        pause = take_back.pauses.of(key)
        is_solved = remedy is not None and not remedy.deletes_empty_dirs
        is_explained = pause.variant is Variant.MOVE_LIMIT if pause else not take_back.is_active
        if (is_solved and is_explained) or not (
            self._can_tell and may_get_moves(self._state, self._state.pods[key])
        ):
            return []
        found = final_answer(partial(self._in_the_way, key), self._simulation.engine.extract)
        return [{**pod_fields(pod.key), "reason": reason} for pod, reason in found]

    def of_running(self, pod: Pod) -> JSON:
        """Return the field ``move`` of ``explain``, which says whether a pod can move without downtime."""
        pools = (self._state.pools.get(device[:2]) for device in self._state.devices_of(pod))
        if not (self._can_tell and pod.phase == "Running" and any(pool and pool.affinity for pool in pools)):
            return {}

        def why() -> str:
            return self._why_stays(pod) or self._why_no_place(pod, overlaps=True, otherwise=reasons.NO_ROOM)

        reason = final_answer(why, self._simulation.engine.extract)
        return {"move": {"possible": not reason, "reason": reason}}

    def _in_the_way(self, key: PodKey) -> list[tuple[Pod, str]]:
        state, waiting = self._state, self._state.pods[key]
        sources = state.placer.attempt(key, self._simulation.now, self._worth_emptying) or []
        holders = [
            [pod for pod in state.pods_on(source.id) if not (pod.meta.deleting or pod.finished)]
            for source in sources
        ]
        stays = [[(pod, why) for pod in pods if (why := self._why_for(pod, waiting))] for pods in holders]
        free = [pod for pods, staying in zip(holders, stays, strict=True) if not staying for pod in pods]
        for pod in free[:_SEARCHES]:
            if why := self._why_no_place(pod, overlaps=not overlap.downtime(state, pod)):
                stays.append([(pod, why)])
        # A failed move comes first, and then the device on which the fewest pods stay.
        stays.sort(key=lambda found: (not any(self._failure(pod, waiting) for pod, _ in found), len(found)))
        return _one_for_each_workload(entry for found in stays for entry in found)

    def _worth_emptying(self, attempt: Attempt) -> list[Source]:
        """List the devices that a pod could use, and whose pods would have room elsewhere."""
        locks = locks_of(attempt)
        drivers = {driver for driver, _ in locks}
        sources = {
            one.id: one
            for one in self._sources
            if one.id[0] in drivers
            if one.id[0] in self._with_clean_device
            or one.room >= (Room.SOME if one.lock in locks else Room.ALL)
        }
        usable = usable_devices(self._state, ((one.node, one.id) for one in sources.values()), attempt)
        return [sources[device] for device in islice(usable, _DEVICES)]

    @cached_property
    def _sources(self) -> list[Source]:
        drivers = {pool.driver for pool in self._state.pools.values() if pool.affinity}
        return at_once(survey_steps(self._state, drivers, lambda _: True)).sources

    @cached_property
    def _with_clean_device(self) -> set[str]:
        uses = self._simulation.engine.reports.device_uses()
        return {use.id[0] for use in uses if use.availability is Availability.CLEAN}

    def _failure(self, pod: Pod, waiting: Pod) -> str:
        workload, failed = workload_of(pod), self._simulation.failed_moves
        if (
            workload is None
            or workload not in failed
            or waiting.key not in self._simulation.after_failed_move
        ):
            return ""
        return f"{workload} has the Event MoveFailed: {failed[workload]}"

    def _why_for(self, pod: Pod, waiting: Pod) -> str:
        state = self._state
        if failure := self._failure(pod, waiting):
            return failure
        if not (state.options.repack and overlap.downtime(state, pod)):
            return self._why_stays(pod)
        if objection := self._movers.objection([pod]):
            return reasons.of_objection(state, pod, objection)
        if pod.priority > waiting.priority:
            return f"{overlap.downtime(state, pod)}, and no pod is evicted for one of lower priority"
        return reasons.of_budgets(state, pod, starts_first=False)

    def _why_stays(self, pod: Pod) -> str:
        state = self._state
        is_lent = any(device[0] in state.spreading for device in state.devices_of(pod))
        is_operator = self._simulation.engine.take_back.is_active and (is_lent or state.options.repack)
        return reasons.why_stays(state, self._movers, pod, is_operator=is_operator)

    def _why_no_place(self, pod: Pod, *, overlaps: bool, otherwise: str = "") -> str:
        """Say why a pod has no other place, or ``otherwise`` if it only lacks room. Empty: it has one."""
        destinations, own = self._policy.destinations(pod), self._state.devices_of(pod)
        if destinations.fullest(own, ()) if overlaps else destinations.after_eviction(own):
            return ""
        return reasons.why_no_place(destinations, overlaps) or otherwise


def _one_for_each_workload(stays: Iterable[tuple[Pod, str]]) -> list[tuple[Pod, str]]:
    found: dict[object, tuple[Pod, str]] = {}
    for pod, reason in stays:
        found.setdefault(workload_of(pod) or pod.key, (pod, reason))
    return list(found.values())[:LISTED]
