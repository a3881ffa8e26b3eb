"""Rules out a move to a less used device without a search for a node.

Most pods of a cluster have no better device, and a search costs a hundred times as much as this check.
The device index has the fewest claims of all devices that a pod could get, whatever their nodes. That number
is the same for all pods with equal claims and key labels, until the next move.
"""

from __future__ import annotations

from collections.abc import Hashable
from math import inf

from sharing_affinity.api import Pod
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.ranking.least_used import least_used_of
from sharing_affinity.engine.workloads.objects import service_of


class Emptiest:
    """Finds a lower bound for the claims on the device that a replacement pod would get."""

    def __init__(self, state: Handle, candidates: Candidates, devices: Devices) -> None:
        self._state, self._candidates, self._devices = state, candidates, devices
        self._fewest: dict[Hashable, float] = {}
        preferred = (key for pool in state.pools.values() for key in pool.preferred)
        # A claim without a value for a key from configs agrees with each value, and the index omits that.
        self._all_have_values = all(isinstance(key, LabelExtractor) for key in preferred)

    def forget(self) -> None:
        """Drop the known bounds, because a move has changed the devices."""
        self._fewest.clear()

    def may_be_better(self, pod: Pod) -> bool:
        """Check whether a pod may find a device with fewer other pods. Only False is certain.

        Raises `NotReady`.
        """
        if self._is_underrated(pod):
            return True
        if (kind := self._kind_of(pod)) not in self._fewest:
            self._fewest[kind] = self._fewest_claims(pod)
        return self._fewest[kind] < self._devices.neighbours(pod)

    def _is_underrated(self, pod: Pod) -> bool:
        """Check whether a device can be emptier for a pod than the index shows.

        The old pods of a rolling update hardly count, and a pod that leaves a partition frees other ones.
        """
        state, workload = self._state, service_of(pod)
        if workload is not None and state.workload_objects.has_revisions(workload):
            return True
        return any(state.pools[device[:2]].counter_sets for device in self._devices.held_by(pod))

    def _kind_of(self, pod: Pod) -> Hashable:
        """Return a value that is equal for pods whose replacements get equal claims and keys."""
        if self._candidates.objection(pod) or not all(entry.template for entry in pod.claims):
            return pod.key  # its claims may differ from the templates
        labels = tuple(map(pod.labels.get, self._state.pool_cache.key_labels))
        return pod.meta.namespace, tuple(entry.template for entry in pod.claims), labels

    def _fewest_claims(self, pod: Pod) -> float:
        """Count the claims on the emptiest device that a pod's replacement could get without mixing it."""
        state, now, fewest = self._state, self._candidates.now, inf
        with state.what_if() as world:
            relocation = state.relocation(world, now, state.soon(now))
            if (attempt := relocation.attempt(self._candidates.mover(pod), lambda _: False)) is None:
                return 0
            choice = state.choose(attempt.pod_claims)
            if (least_used := least_used_of(attempt, choice)) is None:
                return 0
            for supply in (one for ways in choice.supplies for one in ways):
                if supply.open or supply.is_limited:
                    return 0
                for (missed, claims), _ in least_used.in_use(supply):
                    if not (missed and self._all_have_values):
                        fewest = min(fewest, claims)
        return fewest
