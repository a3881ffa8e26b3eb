"""Keeps a pod that gave way on its node until no bind can follow, and keeps its place on another node.

kube-scheduler may have chosen the old node for the pod, and its requests may hang for minutes. It would then
reserve any new allocation, and bind the pod to the old node. So the claim can only return to that node, until
kube-scheduler has refused its pods: a pod is in one scheduling cycle at a time. The usual cool-down has to
pass as well, because kube-scheduler may see the deallocation late. If no refusal comes, the claim can change
its node after all, but without a guard (`needs_guard`).

Meanwhile the shares that the pod would get elsewhere are reserved against the pods behind it in the queue.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.controllers import Ref
from sharing_affinity.api.findings import Finding
from sharing_affinity.engine import hints
from sharing_affinity.engine.features.preemption.plans import awaited_by, rank
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.reservations.exemptions import KEPT
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import PodKey
from sharing_affinity.locks import DeviceId, Hold

LONGEST: Final = 10
"""The most cool-downs for which a claim waits for a refusal."""

_Holds = tuple[tuple[DeviceId, Hold], ...]


class KeptShares(Reservation):
    """What a pod will hold when its cool-down has ended."""

    def __init__(self, waiter: Pod, holds: _Holds) -> None:
        self._rank, self._holds = rank(waiter), holds
        self.owner, self.priority = Ref("Pod", *waiter.key), waiter.priority
        self.devices = tuple(dict.fromkeys(device for device, _ in holds))

    def finding(self) -> Finding:
        return awaited_by(self.owner)

    def counts_for(self, view: View) -> bool:
        return self._rank < rank(view.pod)

    def shares(self, view: View, device: DeviceId) -> Sequence[Hold]:
        """A pod that is ahead may have locked the device to other keys."""
        occupancy = view.table.ledger.occupancy(device)
        holds = (hold for one, hold in self._holds if one == device and self.counts_for(view))
        return [replace(h, uid=KEPT) for h in holds if not occupancy.holds or h.keys == occupancy.keys]


class CoolDowns:
    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self._placer = state, placer
        self.kept: dict[PodKey, KeptShares] = {}

    def is_running_for(self, pod: Pod, now: float) -> bool:
        cleared = self._state.node_backoff.cleared
        found = (cleared.get(claim.meta.uid) for claim in (self._state.claims_of(pod) if cleared else ()))
        return any(one is not None and one.gave_way_at is not None and now < one.until for one in found)

    def keep_place(self, pod: Pod, now: float) -> bool:
        """Reserve the shares that a refused pod would get without its cool-down. Raises `NotReady`."""
        state, holds = self._state, None
        if self.is_running_for(pod, now):
            holds = self._placer.attempt(pod.key, now, _best_holds, soon=True)
        kept = KeptShares(pod, holds) if holds else None
        self.release(pod.key, still_kept=kept.devices if kept else ())
        if kept is not None:
            state.reservations.add(self.kept.setdefault(pod.key, kept))
        return kept is not None

    def release(self, key: PodKey, still_kept: Sequence[DeviceId] = ()) -> None:
        if (kept := self.kept.pop(key, None)) is not None:
            self._state.reservations.remove(kept)
            self._state.pending.happened(self._state.freed(set(kept.devices).difference(still_kept)))

    def follow(self, now: float) -> None:
        """End or extend each cool-down. It grows bit by bit, so it is over `soon`, and causes no plan."""
        state, length = self._state, self._state.options.cool_down
        for uid, cleared in list(state.node_backoff.cleared.items()):
            if (since := cleared.gave_way_at) is None or (key := state.open_records.get(uid)) is None:
                continue
            pods = state.waiting_pods(state.claims[key])
            were_refused = all(pod.refusal and pod.refusal.no_node and not pod.nominated_node for pod in pods)
            if were_refused and now >= since + length:
                del state.node_backoff.cleared[uid]
                state.pending.happened([hints.claim(*key)])
            else:
                until = min(now + length, since + LONGEST * length)
                state.node_backoff.cleared[uid] = replace(cleared, until=until)
        for pod in [pod for pod in self.kept if not self._is_refused(pod)]:
            self.release(pod)

    def _is_refused(self, key: PodKey) -> bool:
        """Check that a pod has no other reason to wait by now, such as a claim that is gone."""
        answer = self._state.pending.answer(key)
        return key in self._state.pending and (answer is None or not answer.finding)


def _best_holds(attempt: Attempt) -> _Holds:
    winner = best_fitting(attempt, choose(attempt.state, attempt.reader, attempt.pod_claims))
    return tuple(tentative_holds(attempt.pod_claims.ours, winner.solution)) if winner is not None else ()
