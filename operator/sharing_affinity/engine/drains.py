"""Finds the devices that a drain would free, by playing each drain.

The device is cordoned, its pods are removed, and their replacements get real decisions. A drain counts if the
replacements join other devices with the same lock, and no pod is preempted. Its effects stay while the next
device is tried, so the suggestions hold together. A device that takes replacements is not drained itself.

Everything is taken back at the end. The work is bounded, but not sliced, so it is for commands.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, NamedTuple

from sharing_affinity.api import Claim, Pod, parse_taint_rule
from sharing_affinity.api.cordons import CORDON, DeviceName, cordon_of
from sharing_affinity.api.meta import ObjectMeta
from sharing_affinity.engine.evaluations import Evaluations, final_answer
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.reports.capacity import DeviceUse, Use, by_lock, device_uses, tally
from sharing_affinity.engine.reports.lock_table import affinity_pools
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Placed, PodKey
from sharing_affinity.locks import DeviceId

DRAINS: Final = 20
"""Maximum number of suggestions."""
DEVICES: Final = 200
"""Maximum number of devices to try."""
DECISIONS: Final = 2000
"""Decisions after which no further device is tried."""


class Move(NamedTuple):
    """An evicted pod, and the node of its replacement."""

    pod: PodKey
    node: str


class Drain(NamedTuple):
    device: DeviceUse
    moves: tuple[Move, ...]


@dataclass(frozen=True, slots=True)
class Drains:
    """The drains, in the order in which they were played. ``complete``: no limit ended the search."""

    drains: tuple[Drain, ...]
    complete: bool


class DrainSearch:
    def __init__(
        self, state: ClusterState, evaluations: Evaluations, now: float, new_uuid: Callable[[], str]
    ) -> None:
        self._state, self._placer, self._evaluations = state, Placer(state), evaluations
        self._now, self._new_uuid = now, new_uuid
        self._decisions = 0
        self._targets: set[DeviceId] = set()

    def run(self) -> Drains:
        state, tried = self._state, 0
        found: list[Drain] = []
        with WhatIf(state) as played:
            played.configure(bind_wait=0.0)  # no replacement is ever bound
            for device in self._candidates():
                pods = None if device.id in self._targets else self._evictable(device.id)
                if not pods:
                    continue
                if len(found) >= DRAINS or tried >= DEVICES or self._decisions >= DECISIONS:
                    return Drains(tuple(found), complete=False)
                tried += 1
                with WhatIf(state) as world:
                    if moves := self._play(device, pods, world):
                        found.append(Drain(device, moves))
                        world.keep(played)
        return Drains(tuple(found), complete=True)

    def _candidates(self) -> list[DeviceUse]:
        """The devices whose lock has enough capacity left elsewhere, those with few holders first."""
        found: list[DeviceUse] = []
        for devices in by_lock(device_uses(self._state, affinity_pools(self._state))).values():
            shared = [device for device in devices if not device.occupancy.dedicated]
            sums = tally(shared)
            found += (
                device
                for device in (shared if len(shared) > 1 else ())
                # The device's own unused part is in the sum, so the sum has to cover its total.
                if all(
                    total <= sums.amount(n, Use.STRANDED, Use.FREE)
                    for n, total, used in device.capacity
                    if used
                )
            )
        return sorted(found, key=lambda device: (len(device.occupancy.holds), device.id))

    def _evictable(self, device: DeviceId) -> list[Pod] | None:
        """The live pods of a device. None: ``drain`` would need ``--force``, or could not end."""
        state, pods = self._state, {}
        # Not the holders at the start: an earlier drain may have moved a pod with several devices.
        for hold in state.ledger.occupancy(device).holds:
            claim = state.claims[hold.namespace, hold.claim]
            specs = (spec for request in claim.requests for _, spec in request.alternatives())
            if not claim.owner_pod or any(t.tolerates(CORDON) for spec in specs for t in spec.tolerations):
                return None
            if claim.key not in state.pods_of_claim:
                return None  # its pod is not known
            for pod in state.live_pods(claim):
                if not pod.controller or pod.group or len(state.surroundings.budgets.guarding(pod)) > 1:
                    return None
                pods[pod.key] = pod
        return sorted(pods.values(), key=lambda pod: (-pod.priority, pod.key))  # as the queue takes them

    def _play(self, device: DeviceUse, pods: list[Pod], world: WhatIf) -> tuple[Move, ...]:
        """Drain a device. Returns no moves if that does not reduce the number of locked devices."""
        ledger = self._state.ledger
        cordon = parse_taint_rule(cordon_of(DeviceName(*device.id), "resource.k8s.io/v1"))
        world.add("DeviceTaintRule", replace(cordon, meta=self._new_meta(cordon.meta)), self._now)
        claims = [claim for pod in pods for claim in self._own_claims(pod).values()]
        before = {held for claim in claims for held in world.hold(claim.meta.uid, ())}
        for pod in pods:
            world.count(pod, "")
        # Pods with several devices may free others as well, and lock as many again.
        spare = sum(self._is_ours(d) and not ledger.occupancy(d).holds for d in before - {device.id})
        moves: list[Move] = []
        targets: set[DeviceId] = set()
        for pod in pods:
            placed = self._decide(self._replacement(pod, world))
            if placed is None:
                return ()
            world.assume(placed)
            uids = {write.uid for write in placed.writes}
            taken = {d: ledger.occupancy(d) for uid in uids for d in ledger.devices_of(uid)}
            new = [(d[0], o.keys) for d, o in taken.items() if all(hold.uid in uids for hold in o.holds)]
            spare -= len(new)
            if spare < 0 or (device.id[0], device.occupancy.keys) in new:
                return ()
            moves.append(Move(pod.key, placed.node))
            targets |= taken.keys()
        self._targets |= targets
        return tuple(moves)

    def _is_ours(self, device: DeviceId) -> bool:
        pool = self._state.pools.get(device[:2])
        return pool is not None and pool.affinity

    def _own_claims(self, pod: Pod) -> dict[str, Claim]:
        """The claims that end with the pod, by name."""
        return {c.meta.name: c for c in self._state.claims_of(pod) if c.owner_pod == pod.meta.uid}

    def _replacement(self, pod: Pod, world: WhatIf) -> PodKey:
        """Add the pod that the controller would create, with its claims."""
        meta, names = self._new_meta(pod.meta), {}
        for name, claim in self._own_claims(pod).items():
            bare = replace(claim, allocation=None, reserved_for=(), record=None, annotated=False)
            new = replace(bare, meta=self._new_meta(claim.meta), owner_pod=meta.uid)
            world.add("ResourceClaim", new, self._now)
            names[name] = new.meta.name
        claims = tuple(replace(entry, claim=names.get(entry.claim, entry.claim)) for entry in pod.claims)
        unbound = replace(pod, node_name="", nominated_node="", scheduled=False, refusal=None, plan=None)
        world.add("Pod", replace(unbound, meta=meta, claims=claims, phase="Pending"), self._now)
        return meta.key

    def _new_meta(self, old: ObjectMeta) -> ObjectMeta:
        uid = self._new_uuid()
        return ObjectMeta(old.namespace, f"{old.name}-{uid}", uid, "", old.created)

    def _decide(self, key: PodKey) -> Placed | None:
        self._decisions += 1
        ask = partial(self._placer.decide, key, self._now, self._new_uuid, 0)
        decision = final_answer(ask, self._evaluations.run)
        return decision if isinstance(decision, Placed) and not decision.victims else None
