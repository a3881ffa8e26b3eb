"""Selects the replicas on one node that move away, so that an unschedulable pod gets their devices.

A moved pod is evicted only if its replacement has room elsewhere. So the fewest moves win. But its
workload lacks a replica meanwhile, so no pod is evicted for a pod of lower priority.
:mod:`victims` compares the nodes.
"""

from functools import partial
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.preemption.holders import Holder
from sharing_affinity.engine.features.preemption.outcome import Outcome
from sharing_affinity.engine.features.preemption.planner import Planner
from sharing_affinity.engine.features.preemption.victims import FULL, Cost, Option
from sharing_affinity.engine.features.repacking.repacker import Repacker, Survey

_READS: Final = 60
"""The most controllers and templates to read from the API server in one search."""


class RepackPlanner(Planner):
    def to_repack(self, repacker: Repacker, survey: Survey) -> Option | None:
        """Find the node and the fewest pods to move away so that the pending pod fits, or return None.

        ``survey`` has the devices that are worth trying. It may be outdated.
        """
        self._begin(evicts=False)
        nodes = {device.node for _, device in survey.values()}
        on_node = partial(self._repack_on, repacker, survey)

        def is_final(best: Cost) -> bool:
            """Stop trying nodes if moving one pod is enough, or if too many API reads are outstanding."""
            return best.moved_pods == 1 or len(repacker.workloads.awaited) >= _READS

        return self._best("repack", on_node, None if "" in nodes else nodes, is_final) if survey else None

    def _repack_on(
        self, repacker: Repacker, survey: Survey, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost
    ) -> Option | None:
        if len(repacker.workloads.awaited) >= _READS or self._attempt.fixed(node):
            return None
        movers = {
            device: movable
            for device in held
            if device in survey and Cost(moved_pods=sum(len(holder.pods) for holder in held[device])) < bound
            if not self._rests(device, True)
            if (movable := repacker.movers_on(*survey[device]))
        }
        best: Option | None = None
        for devices in self._sets(list(movers)):
            moving = {mover.pod.key: mover for device in devices for mover in movers[device]}
            pods = [mover.pod for mover in moving.values()]
            if not pods or Cost(moved_pods=len(pods)) >= bound or not repacker.is_allowed(pods):
                continue
            if any(pod.priority > self._pod.priority for pod in pods):
                continue
            if not self._needs_help(node):
                return None
            holders = [holder for device in devices for holder in held[device]]
            found = self._try(node, holders)
            if found is not None and any(map(self._has_own_keys, devices)):
                pods, found = self._fewest_movers(node, holders, pods, found)
            option = found and self._option(node, devices, found, pods, by_priority=False)
            if option is None:
                continue
            self._searches += FULL * len(option.victims)
            chosen = [moving[pod.key] for pod in option.victims]
            before = repacker.redundancy_before(chosen)
            moves, outcome = repacker.simulate(self._attempt, node, option.devices, chosen, before)
            if moves and outcome is not None:
                bound = Cost(moved_pods=len(moves))
                best = option._replace(cost=bound, outcome=outcome, moves=tuple(moves))
        return best

    def _fewest_movers(
        self, node: Node, holders: list[Holder], pods: list[Pod], found: Outcome
    ) -> tuple[list[Pod], Outcome]:
        """Leave out the pods beside which the pending pod fits. Returns the others, and the outcome.

        ``found`` is the outcome if all ``pods`` move.
        """
        ending = [holder for holder in holders if holder.ending]
        for pod in reversed(pods):
            fewer = [one for one in pods if one is not pod]
            outcome = self._try(node, ending, fewer) if fewer else None
            if outcome is not None and not outcome.preempted.pods:
                pods, found = fewer, outcome
        return pods, found
