"""Says which running pods may move.

A pod may move if

1. its owner has not opted out, and a controller would replace it by an equal pod with claims of its own;
2. its end deletes no data;
3. its replacement could take its place again, should the move fail;
4. its workload is whole and steady, and has no open move.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import cached_property
from math import inf

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.core.local_data import LocalData
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.workloads.reader import Stay
from sharing_affinity.nodes import static_reason
from sharing_affinity.nodes.volumes.inventory import Inventory


def is_doomed(state: Handle, pod: Pod) -> bool:
    """Check whether a pod ends anyway: it is terminating, or the operator is about to evict it."""
    devices = state.devices_of(pod)
    plans = (one for device in devices for one in state.reservations.by_device.get(device, ()) if one.pod)
    return pod.meta.deleting or any(pod.meta.uid in plan.victims for plan in plans)


def evictable_pods(state: Handle, device: DeviceId) -> list[Pod]:
    """List the live pods on a device in queue order, if evicting them would free the device.

    The list is empty if a pod cannot be evicted, has no controller, or its claim would stay allocated.
    """
    pods = {}
    for hold in state.ledger.occupancy(device).holds:
        claim = state.claims.get((hold.namespace, hold.claim))
        if claim is None or not (claim.owner_pod or claim.key in state.pods_of_claim):
            return []
        if not claim.owner_pod and not all(state.may_own(pod, claim) for pod in state.users_of(claim.key)):
            return []
        for pod in state.live_pods(claim):
            if not pod.controller or len(state.surroundings.budgets.guarding(pod)) > 1:
                return []
            pods[pod.key] = pod
    return sorted(pods.values(), key=lambda pod: (-pod.priority, pod.key))


def lasting_objection(pod: Pod) -> Stay | None:
    """Return why the operator will never move a pod, as far as the pod itself shows that. Else None."""
    if pod.ends_by_itself:
        return Stay.ENDS
    if pod.group:
        return Stay.GROUP
    if pod.storage.ephemeral:
        return Stay.NEW_VOLUME
    return _refusal_of_owner(pod, deletes_empty_dirs=False)


def _refusal_of_owner(pod: Pod, *, deletes_empty_dirs: bool) -> Stay | None:
    if pod.stays:
        return Stay.OPTED_OUT
    if LocalData.EMPTY_DIR in pod.replica.local_data and not deletes_empty_dirs:
        return Stay.EMPTY_DIR
    return None


def _unknown_volumes(storage: Inventory, pod: Pod) -> list[str]:
    """Name the PersistentVolumeClaims of a pod that are unknown, or whose PersistentVolume is unknown."""
    claims = {name: storage.claims.get((pod.meta.namespace, name)) for name in pod.volumes}
    return [name for name, claim in claims.items() if claim is None or claim.volume not in storage.volumes]


class Movers:
    """Decides which running pods may move at the time ``now``.

    Only workloads that were read after ``since`` count. `workloads` records the workloads still to be read.

    With ``deletes_empty_dirs``, the caller consents to the loss of each emptyDir.
    """

    def __init__(
        self, state: Handle, now: float, since: float = -inf, *, deletes_empty_dirs: bool = False
    ) -> None:
        self._state, self.now, self._deletes_empty_dirs = state, now, deletes_empty_dirs
        self.workloads = state.workloads(since)
        self._unrest: dict[tuple[str, tuple[str, ...]], Stay | None] = {}

    def objection(self, pods: Collection[Pod], moved: tuple[str, ...] = ()) -> Stay | None:
        """Return why one of these pods must not move, or None. ``moved``: UIDs of pods that already move."""
        if stay := next(filter(None, map(self.evident_objection, pods)), None):
            return stay
        # All replacements come first, so that one round of reads is enough.
        replacements = [self.workloads.replacement(pod) for pod in pods]
        for pod, replacement in zip(pods, replacements, strict=True):
            if isinstance(replacement, Stay):
                return replacement
            if stay := self._of_replacement(pod, replacement):
                return stay
        for pod in pods:
            if (key := (pod.owner_uid, moved)) not in self._unrest:
                self._unrest[key] = self._of_workload(pod, moved)
            if stay := self._unrest[key]:
                return stay
        return None

    def evident_objection(self, pod: Pod) -> Stay | None:
        """Return why a pod must not move, using only the checks that need no read of its workload."""
        if pod.move is not None or self._state.workload_objects.open_moves.released_beside(pod):
            return Stay.OPEN_MOVE
        if pod.ends_by_itself:
            return Stay.ENDS
        if pod.group:
            return Stay.GROUP
        if not (pod.owner_uid and pod.node_name):
            return Stay.NO_REPLICA
        return self.refusal_of_owner(pod)

    def refusal_of_owner(self, pod: Pod) -> Stay | None:
        """Return why a pod must not be deleted: it has opted out, or would lose an emptyDir. Else None."""
        return _refusal_of_owner(pod, deletes_empty_dirs=self._deletes_empty_dirs)

    def mover(self, pod: Pod) -> Mover:
        """Return the pod that the controller would create in place of ``pod``, with its claims, as a `Mover`.

        If that replacement is not known, ``pod`` itself is used.
        """
        replacement = self.workloads.replacement(pod)
        return self._state.mover_of(replacement if isinstance(replacement, Pod) else pod)

    def _of_replacement(self, pod: Pod, replacement: Pod) -> Stay | None:
        state = self._state
        home, own = state.nodes.get(pod.node_name), state.mover_of(pod).claims
        named = (claim for claim in state.claims_of(replacement) if not state.may_own(pod, claim))
        for device in (device for claim in named for device in state.ledger.devices_of(claim.meta.uid)):
            if (pool := state.pools.get(device[:2])) is not None and pool.affinity:
                return Stay.SHARED_CLAIM
        if home is None or static_reason(replacement, home) or any(claim.only_joins for claim in own):
            return Stay.NO_RETURN
        if state.lock_limits and self._is_above_limit(replacement, own):
            return Stay.NO_RETURN
        if _unknown_volumes(state.population.storage, pod):
            return Stay.UNKNOWN_VOLUME
        return None

    def _is_above_limit(self, pod: Pod, claims: Iterable[Claim]) -> bool:
        """Check whether the lock limit would keep the namespace from locking these claims' devices again."""
        state = self._state
        view = View(state.reservations, replace(pod, node_name=""), self.now)
        drivers = {device[0] for claim in claims for device in state.ledger.devices_of(claim.meta.uid)}
        return any(view.unreserved_headroom(driver) < 0 for driver in drivers)

    def _of_workload(self, pod: Pod, moved: Collection[str]) -> Stay | None:
        if unrest := self.workloads.unrest(pod, self.now, moved):
            return unrest
        namespace = pod.meta.namespace
        if any(self.workloads.templates(namespace, name) for name in self._unmade.get(namespace, ())):
            return Stay.QUOTA
        return None

    @cached_property
    def _unmade(self) -> dict[str, set[str]]:
        """By namespace, the names of the ResourceClaimTemplates from which a pending pod has no claim yet.

        If such a template exists, a ResourceQuota may be keeping the claim from being created.
        """
        found: dict[str, set[str]] = {}
        for key in self._state.pending:
            for entry in self._state.pods[key].claims:
                if not (entry.claim or entry.not_needed):
                    found.setdefault(key[0], set()).add(entry.template)
        return found
