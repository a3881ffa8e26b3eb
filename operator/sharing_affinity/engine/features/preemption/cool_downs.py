"""Reserves devices on another node for a pod that was preempted before its bind, and cannot change node yet.

After its claim was deallocated, a pod is tied to its node for a while (:mod:`revocable`). Without a
reservation, the pods behind it in the queue would take all free devices meanwhile.

CPU and memory are not reserved.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import override

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Finding
from sharing_affinity.engine.features.plans.plan import awaited_by, rank
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.reservations.exemptions import KEPT
from sharing_affinity.engine.reservations.table import PodView, Reservation
from sharing_affinity.engine.scenario import best
from sharing_affinity.engine.types import Changes, PodKey

type _Holds = tuple[tuple[DeviceId, Hold], ...]


class KeptShares(Reservation):
    """Reserves device capacity on another node for a pod whose claim was just deallocated.

    The pod cannot take it yet, because kube-scheduler may still be binding it to its previous node.
    """

    def __init__(self, preemptor: Pod, holds: _Holds) -> None:
        self._rank, self._holds = rank(preemptor), holds
        self.owner, self.priority = Ref("Pod", *preemptor.key), preemptor.priority
        self.devices = tuple(dict.fromkeys(device for device, _ in holds))

    @override
    def finding(self) -> Finding:
        return awaited_by(self.owner)

    @override
    def counts_for(self, view: PodView) -> bool:
        return self._rank < rank(view.pod)

    @override
    def shares(self, view: PodView, device: DeviceId) -> Sequence[Hold]:
        """Return the capacity of a device that is reserved against a pod further back in the queue.

        Nothing is reserved if the device is now in use with another setting.
        """
        occupancy = view.table.ledger.occupancy(device)
        holds = (hold for one, hold in self._holds if one == device and self.counts_for(view))
        return [replace(h, uid=KEPT) for h in holds if not occupancy.holds or h.keys == occupancy.keys]


class CoolDowns:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self.kept: dict[PodKey, KeptShares] = {}

    def is_running_for(self, pod: Pod, now: float) -> bool:
        found = self._state.revocable.cool_downs(self._state.claims_of(pod))
        return any(one.gave_way_at is not None and now < one.until for one in found)

    def keep_place(self, pod: Pod, now: float) -> bool:
        """Reserve devices on another node for a preempted pod that must stay on its previous node for now.

        Returns whether there are such devices.
        """
        state, holds = self._state, None
        if self.is_running_for(pod, now):
            holds = self._state.placer.attempt(pod.key, now, self._best_holds, soon=True)
        kept = KeptShares(pod, holds) if holds else None
        self.unreserve(pod.key, still_kept=kept.devices if kept else ())
        if kept is not None:
            state.reservations.add(self.kept.setdefault(pod.key, kept))
        return kept is not None

    def unreserve(self, key: PodKey, still_kept: Sequence[DeviceId] = ()) -> None:
        if (kept := self.kept.pop(key, None)) is not None:
            self._state.reservations.remove(kept)
            self._state.note(Changes(self._state.freed(set(kept.devices).difference(still_kept))))

    def follow(self, now: float) -> None:
        self._state.revocable.review(now)
        for pod in [pod for pod in self.kept if not self._is_refused(pod)]:
            self.unreserve(pod)

    def _is_refused(self, key: PodKey) -> bool:
        """Check that a pod is still pending, and not for a problem of its own, such as a missing claim."""
        answer = self._state.pending.answer(key)
        return key in self._state.pending and (answer is None or not answer.finding)

    def _best_holds(self, attempt: Attempt) -> _Holds:
        winner = best(attempt)
        return tuple(tentative_holds(attempt.pod_claims.ours, winner.solution)) if winner else ()
