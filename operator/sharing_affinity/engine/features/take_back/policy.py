"""The operator's rules for moves: those of :mod:`moves`, its :mod:`limits`, and the limits on evictions."""

from collections.abc import Collection
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.plans.repack_admission import RepackAdmission, may_be_evicted
from sharing_affinity.engine.features.room_planner.policy import Option, Policy
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey


class OperatorPolicy(Policy):
    """``evicts`` stands for `--repack`."""

    def __init__(
        self, state: Handle, movers: Movers, limits: Limits, repack: RepackAdmission, *, evicts: bool
    ) -> None:
        super().__init__(state, movers, evicts=evicts)
        self._limits, self._repack, self._past = limits, repack, repack.plans.context.past
        self._may_evict_for: dict[PodKey, bool] = {}

    @override
    def may_leave(self, pod: Pod, waiting: Pod) -> bool:
        # A pod whose move failed on a quota may still be evicted, because that needs no further quota.
        if self._limits.is_left_alone(pod, self.movers.now) and not self._limits.is_over_quota(pod):
            return False
        # `--repack` accepts downtime, and a new pod that starts first without a probe is no worse.
        return super().may_leave(pod, waiting) and (self.evicts or overlap.proves_readiness(self.state, pod))

    @override
    def starts_first(self, pod: Pod) -> bool:
        return not self._limits.is_over_quota(pod) and super().starts_first(pod)

    @override
    def allows(self, option: Option, waiting: Pod) -> bool:
        evicted, now = [pod for pod in option.pods if not self.starts_first(pod)], self.movers.now
        if not evicted:
            return True
        if any(
            not set(option.devices).isdisjoint(self._past.origins.get(pod.meta.uid, ())) for pod in evicted
        ):
            return False  # it has returned after a move that failed
        if waiting.key not in self._may_evict_for:
            self._may_evict_for[waiting.key] = self._repack.may_evict_for(waiting, now)
        return (
            self._may_evict_for[waiting.key]
            and self._repack.may_empty(option.devices, waiting, now)
            and self.may_be_evicted(evicted)
        )

    def may_be_evicted(self, pods: Collection[Pod]) -> bool:
        return may_be_evicted(self._repack.plans, pods, self.movers.now)

    @override
    def origins(self, pod: Pod) -> Collection[DeviceId]:
        return self._limits.origins(pod).union(self._past.origins.get(pod.meta.uid, ()))
