"""Simulates a restart of all pods in the namespaces that use more devices than their lock limit."""

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final

from sharing_affinity.api import Claim
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.adoption.effects import Effect, Obstacle
from sharing_affinity.engine.adoption.replay import Replay, known_objects, of_decision
from sharing_affinity.engine.adoption.trial import Trial
from sharing_affinity.engine.reports.capacity import limit_uses
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.workloads.objects import Answers

_BEYOND_LIMIT: Final = Obstacle(
    "after a restart of the namespace's pods, a new pod in its place would exceed the lock limit",
    "give the namespace a higher limit in spec.lockLimits.namespaces",
)


def replay(
    inventory: Inventory,
    templates: Iterable[Claim],
    drivers: Collection[str],
    controllers: Answers | None,
    more: Callable[[], bool] = lambda: True,
) -> list[Effect]:
    """Find the pods that would stay pending after a restart because of their namespace's lock limit.

    Raises `OutOfTime` when ``more()`` is false.
    """
    trial = Trial(inventory, drivers, more)
    trial.take_holders(inventory)
    uses = (use for driver in drivers for use in limit_uses(trial.state, driver, 0.0))
    namespaces = {use.namespace for use in uses if use.devices > use.limit}
    return list(_Restart(trial, inventory, known_objects(templates, controllers), drivers).of(namespaces))


class _Restart(Replay):
    def of(self, namespaces: Collection[str]) -> Iterator[Effect]:
        trial = self._trial
        for key in [key for key in trial.state.claims if key[0] in namespaces]:
            trial.state.routes["ResourceClaim"].remove(key, 0.0)
        for pod in self._pods:
            if pod.meta.namespace in namespaces and pod.node_name and pod.claims:
                decision = trial.decide_copy(pod, list(self._entries(pod)), keep=True)
                if any(of_decision(decision, [Cause.LOCK_LIMIT])):
                    yield Effect("pod", "/".join(pod.key), _BEYOND_LIMIT)
