"""Says which pods may move, by the rules of repacking, and whose replacement can start first."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from math import inf
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH, Controller, Ref, workload_of
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.stored import moves
from sharing_affinity.engine.features.preemption.holders import Allowance, is_doomed
from sharing_affinity.engine.features.preemption.plans import Plans
from sharing_affinity.engine.features.repacking.repacker import Repacker
from sharing_affinity.engine.workloads.reader import Stay

NEEDS_DOWNTIME: Final = "so it would be down; --allow-downtime moves it"
_NO_RETURN: Final = "look for a cordon or taint on its node, NeverSetLock, or an exceeded lock limit"
_SHARED_ACCESS: Final = frozenset({"ReadWriteMany", "ReadOnlyMany"})


@dataclass(slots=True)
class Scope:
    """What may move. An empty ``driver`` or ``namespace`` means all."""

    driver: str = ""
    namespace: str = ""
    allow_downtime: bool = False
    failed: dict[Ref, str] = field(default_factory=dict)
    """The workloads of which a move has failed, with the reason. They are left alone."""
    over_quota: set[Ref] = field(default_factory=set)
    """The Deployments for which a ResourceQuota has refused a further pod."""


def released(pod: Pod) -> Pod:
    """Return a pod as its neighbours see it while its replacement starts."""
    labels: Mapping[str, str] = {name: value for name, value in pod.labels.items() if name != TEMPLATE_HASH}
    return replace(pod, labels=labels)


class Movers:
    """Judges the cluster as it is, and remembers the answers. A move changes none of them."""

    def __init__(self, plans: Plans, now: float, scope: Scope) -> None:
        self._state, self._scope = plans.state, scope
        self._repacker = Repacker(plans, now, -inf)
        self.mover = self._repacker.mover
        self._objections: dict[tuple[str, str], str] = {}

    def objection(self, pod: Pod) -> str:
        """Say why a pod has to stay. Empty: it may move."""
        if pod.key not in self._objections:
            self._objections[pod.key] = self._objection(pod)
        return self._objections[pod.key]

    def _objection(self, pod: Pod) -> str:
        state, scope = self._state, self._scope
        if scope.namespace not in ("", pod.meta.namespace):
            return f"it is not in namespace {scope.namespace}"
        if pod.ends_by_itself:
            return "it ends by itself, as the pod of a Job does"
        if moves.LABEL in pod.labels:
            return "its move is open; a run without --dry-run finishes it"
        if (workload := workload_of(pod)) is None:
            return "no controller would replace it"
        if pod.stays:
            return "an annotation such as do-not-move forbids it"
        if reason := scope.failed.get(workload) or self._repacker.objection([pod]):
            return f"{reason}: {_NO_RETURN}" if reason is Stay.NO_RETURN else str(reason)
        own = {claim.meta.uid for claim in self.mover(pod).claims}
        if any(state.ledger.devices_of(c.meta.uid) for c in state.claims_of(pod) if c.meta.uid not in own):
            return "its replacement would use the same ResourceClaim"
        if is_doomed(state, pod):
            return "the operator is about to evict it"
        if budget := Allowance(state).obstacle([pod]):
            return f"PodDisruptionBudget {budget.meta.name} allows no eviction"
        if not scope.allow_downtime and (reason := self.downtime(pod)):
            return f"{reason}, {NEEDS_DOWNTIME}"
        return ""

    def is_within_budgets(self, pod: Pod, beside: Collection[Pod]) -> bool:
        """Check that budgets allow the eviction of a pod, if those ``beside`` it are evicted too."""
        return not self._state.budgets.guarding(pod) or not Allowance(self._state, beside).obstacle([pod])

    def downtime(self, pod: Pod) -> str:
        """Say why a pod has to end before its replacement starts. Empty: the two can overlap."""
        state, workload = self._state, workload_of(pod)
        view = state.workload_objects.views.get(workload) if workload else None
        if not isinstance(view, Controller) or view.kind != "Deployment":
            return "only a Deployment can start the new pod first"
        if not view.rolls:
            return f"its Deployment {'is paused' if view.paused else 'has the strategy Recreate'}"
        if workload in self._scope.over_quota:
            return "a ResourceQuota allows no further pod"
        volumes = (state.population.storage.claims.get((pod.meta.namespace, name)) for name in pod.volumes)
        if any(one is None or _SHARED_ACCESS.isdisjoint(one.shape.access_modes) for one in volumes):
            return "it has a volume that is not made for several pods"
        pools = filter(None, (state.pools.get(device[:2]) for device in state.devices_of(pod)))
        is_key = any(TEMPLATE_HASH in label_keys((*p.extractors, *p.preferred)).values() for p in pools)
        if is_key or any(not one.selector.matches(released(pod).labels) for one in state.services.of(pod)):
            return f"a Service or a key reads its label {TEMPLATE_HASH}"
        return ""
