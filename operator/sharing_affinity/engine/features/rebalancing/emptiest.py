"""Rules out a move to an idle device without a search for a node.

In a full cluster no pod has such a device, and a search costs a hundred times as much as this check. The
device index knows whether a pod could get any idle device, whatever its node. The answer is the same for all
pods with equal claims and key labels, until the next move.
"""

from collections.abc import Hashable

from sharing_affinity.api import Pod
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.handle import Handle


class Emptiest:
    """Finds out whether an idle device matches the claims of a replacement pod."""

    def __init__(self, state: Handle, candidates: Candidates, devices: Devices) -> None:
        self._state, self._candidates, self._devices = state, candidates, devices
        self._known: dict[Hashable, bool] = {}

    def forget(self) -> None:
        """Drop the known answers, because a move has changed the devices."""
        self._known.clear()

    def may_be_better(self, pod: Pod) -> bool:
        """Check whether a pod may find an idle device. Only False is certain. Raises `NotReady`."""
        if any(self._state.pools[device[:2]].counter_sets for device in self._devices.held_by(pod)):
            return True  # a pod that leaves a partition frees other ones
        if (kind := self._kind_of(pod)) not in self._known:
            self._known[kind] = self._has_idle_device(pod)
        return self._known[kind]

    def _kind_of(self, pod: Pod) -> Hashable:
        """Return a value that is equal for pods whose replacements get equal claims and keys."""
        if self._candidates.objection(pod) or not all(entry.template for entry in pod.claims):
            return pod.key  # its claims may differ from the templates
        labels = tuple(map(pod.labels.get, self._state.pool_cache.key_labels))
        return pod.meta.namespace, tuple(entry.template for entry in pod.claims), labels

    def _has_idle_device(self, pod: Pod) -> bool:
        state, now = self._state, self._candidates.now
        with state.scenario() as world:
            if (attempt := world.attempt(self._candidates.mover(pod), now)) is None:
                return True
            supplies = (
                one for ways in self._state.placer.choose(attempt.pod_claims).supplies for one in ways
            )
            return any(supply.open or supply.is_limited for supply in supplies)
