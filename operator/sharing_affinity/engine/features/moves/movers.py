"""Says which running pods may move.

A pod may move if

1. its owner has not opted out, and a controller would replace it by an equal pod with claims of its own;
2. its end deletes no data, and takes no endpoint from a Service;
3. its replacement could take its place again, should the move fail;
4. its workload is steady, and has no open move. If the pod ends first, its workload also has to be whole.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from functools import cached_property
from math import inf
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.core.surroundings import Service
from sharing_affinity.engine.features.moves.rollouts import unrest_for_overlap
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.workloads.reader import Stay
from sharing_affinity.nodes import static_reason
from sharing_affinity.nodes.volumes.inventory import Inventory

UNREST: Final = (Stay.LACKING, Stay.CHANGING, Stay.ENDING)
"""The objections that follow from the other pods of a workload."""


def is_doomed(state: Handle, pod: Pod) -> bool:
    """Check whether a pod ends anyway: it is terminating, or the operator is about to evict it."""
    devices = state.devices_of(pod)
    plans = (one for device in devices for one in state.reservations.by_device.get(device, ()) if one.pod)
    return pod.meta.deleting or any(pod.meta.uid in plan.victims for plan in plans)


def importance(pod: Pod) -> tuple[int, int, int]:
    """Return the key by which the least important of several pods moves first."""
    return pod.priority, pod.replica.cost or 0, pod.grace


def most_important_first(pods: Iterable[Pod]) -> list[Pod]:
    return sorted(sorted(pods, key=lambda pod: pod.key), key=importance, reverse=True)


def evictable_pods(state: Handle, device: DeviceId) -> list[Pod]:
    """List the live pods on a device, the most important first, if evicting them would free the device.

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
    return most_important_first(pods.values())


def services_losing(state: Handle, pod: Pod) -> list[Service]:
    """List the Services that select a pod by a label that its controller would not give the next pod."""
    services = state.surroundings.services.of(pod)
    controller = state.workload_objects.maker_of(pod) if services else None
    if controller is None:
        return []
    labels = controller.next_pod(pod).labels
    return [service for service in services if not service.selector.matches(labels)]


def _unknown_volumes(storage: Inventory, pod: Pod) -> list[str]:
    """Name the PersistentVolumeClaims of a pod that are unknown, or whose PersistentVolume is unknown."""
    claims = {name: storage.claims.get((pod.meta.namespace, name)) for name in pod.volumes}
    return [name for name, claim in claims.items() if claim is None or claim.volume not in storage.volumes]


class Movers:
    """Decides which running pods may move at the time ``now``.

    Only workloads that were read after ``since`` count. `workloads` records the workloads still to be read.

    With ``deletes_empty_dirs``, the caller consents to the loss of each emptyDir. By default, the operator's
    flag decides. With ``must_leave``, it does not matter whether a pod could return.
    """

    def __init__(
        self,
        state: Handle,
        now: float,
        since: float = -inf,
        *,
        deletes_empty_dirs: bool | None = None,
        must_leave: bool = False,
    ) -> None:
        self._state, self.now, self._must_leave = state, now, must_leave
        by_flag = state.options.delete_emptydir_data
        self._deletes_empty_dirs = by_flag if deletes_empty_dirs is None else deletes_empty_dirs
        self.workloads = state.workloads(since)
        self._unrest: dict[tuple[str, tuple[str, ...]], Stay | None] = {}

    def deleting_empty_dirs(self) -> Movers:
        return Movers(self._state, self.now, deletes_empty_dirs=True, must_leave=self._must_leave)

    def objection(self, pods: Collection[Pod], moved: tuple[str, ...] = ()) -> Stay | None:
        """Return why one of these pods must not end before its replacement starts, or None.

        ``moved``: UIDs of pods that already move.
        """
        if stay := next(filter(None, map(self.evident_objection, pods)), None):
            return stay
        # All replacements come first, so that one round of reads is enough.
        replacements = [self.workloads.replacement(pod) for pod in pods]
        for pod, replacement in zip(pods, replacements, strict=True):
            if isinstance(replacement, Stay):
                return replacement
            if stay := self._of_replacement(pod, replacement) or self._of_return(pod, replacement):
                return stay
        for pod in pods:
            if (key := (pod.owner_uid, moved)) not in self._unrest:
                self._unrest[key] = self.workloads.unrest(pod, self.now, moved) or self._of_namespace(pod)
            if stay := self._unrest[key]:
                return stay
        return None

    def objection_to(self, pod: Pod, starts_first: Callable[[Pod], bool]) -> Stay | None:
        """Return why a pod must not move in the way that ``starts_first`` chooses, or None.

        That depends on the pod's Deployment, so the caller cannot know it before this has asked for it.
        """
        objection = self.objection([pod])
        if objection in UNREST and starts_first(pod):
            return unrest_for_overlap(self._state, pod, self.now) or self._of_namespace(pod)
        return objection

    def lasting_objection(self, pod: Pod) -> Stay | None:
        """Return the part of `objection` that depends neither on the pod's node nor on the time.

        So this also judges a pending pod.
        """
        if stay := self._of_pod(pod):
            return stay
        replacement = self.workloads.replacement(pod)
        return replacement if isinstance(replacement, Stay) else self._of_replacement(pod, replacement)

    def evident_objection(self, pod: Pod) -> Stay | None:
        """Return why a pod must not move, using only the checks that need no read of its workload."""
        if pod.move is not None or self._state.workload_objects.open_moves.released_beside(pod):
            return Stay.OPEN_MOVE
        return self._of_pod(pod) or (None if pod.node_name else Stay.NO_REPLICA)

    def _of_pod(self, pod: Pod) -> Stay | None:
        if pod.ends_by_itself:
            return Stay.ENDS
        if pod.group:
            return Stay.GROUP
        return self.refusal_of_owner(pod) if pod.owner_uid else Stay.NO_REPLICA

    def refusal_of_owner(self, pod: Pod) -> Stay | None:
        """Return why a pod must not be deleted: it has opted out, or would lose an emptyDir. Else None."""
        if pod.stays:
            return Stay.OPTED_OUT
        if pod.replica.local_data.empty_dirs and not self._deletes_empty_dirs:
            return Stay.EMPTY_DIR
        return None

    def mover(self, pod: Pod) -> Mover:
        """Return the pod that the controller would create in place of ``pod``, with its claims, as a `Mover`.

        If that replacement is not known, ``pod`` itself is used.
        """
        replacement = self.workloads.replacement(pod)
        return self._state.mover_of(replacement if isinstance(replacement, Pod) else pod)

    def _of_replacement(self, pod: Pod, replacement: Pod) -> Stay | None:
        state = self._state
        named = (claim for claim in state.claims_of(replacement) if not state.may_own(pod, claim))
        if any(map(self._may_be_locked, named)):
            return Stay.SHARED_CLAIM
        if not self._must_leave and any(claim.only_joins for claim in state.mover_of(pod).claims):
            return Stay.NO_RETURN
        if _unknown_volumes(state.population.storage, pod):
            return Stay.UNKNOWN_VOLUME
        return Stay.SERVICE if services_losing(state, pod) else None

    def _may_be_locked(self, claim: Claim) -> bool:
        """Check whether a claim has a device with sharing affinity, or may still get one."""
        pools = [self._state.pools.get(one[:2]) for one in self._state.ledger.devices_of(claim.meta.uid)]
        return any(pool and pool.affinity for pool in pools) if pools else claim.allocation is None

    def _of_return(self, pod: Pod, replacement: Pod) -> Stay | None:
        state, home = self._state, self._state.nodes.get(pod.node_name)
        if home is None:
            return Stay.NO_RETURN
        if self._must_leave:
            return None
        is_above_limit = state.lock_limits and self._is_above_limit(replacement, state.mover_of(pod).claims)
        return Stay.NO_RETURN if is_above_limit or static_reason(replacement, home) else None

    def _is_above_limit(self, pod: Pod, claims: Iterable[Claim]) -> bool:
        """Check whether the lock limit would keep the namespace from locking these claims' devices again."""
        state = self._state
        view = View(state.reservations, replace(pod, node_name=""), self.now)
        drivers = {device[0] for claim in claims for device in state.ledger.devices_of(claim.meta.uid)}
        return any(view.unreserved_headroom(driver) < 0 for driver in drivers)

    def _of_namespace(self, pod: Pod) -> Stay | None:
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
