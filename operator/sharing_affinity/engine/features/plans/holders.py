"""Finds the claims on a device for preemption: which claims end anyway, and whose pods may be evicted."""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.stored.marks import without_guard
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.features.plans.table import Plans
from sharing_affinity.engine.handle import Handle


class Holder(NamedTuple):
    """A claim that is allocated on a device, with its pods.

    ``pods`` are the active pods, and ``leaving`` are the terminating or finished pods. ``known`` says that
    each consumer of the claim is among these pods, or has ended.
    """

    claim: Claim
    pods: tuple[Pod, ...]
    leaving: tuple[Pod, ...]
    known: bool

    @property
    def ending(self) -> bool:
        """Whether the claim will be deallocated without an eviction, because it has no active pod."""
        return self.known and not self.pods

    def will_end(self, now: float) -> bool:
        """Check whether all pods of the claim end by themselves, and no controller keeps such pods running.

        A notebook, or a Job that hangs, only seems to end by itself. So a pod must also not be too old.
        """
        all_end = all(pod.ends_by_itself for pod in (*self.pods, *self.leaving))
        return self.known and all_end and not any(_has_run_too_long(pod, now) for pod in self.pods)

    def victim_for(self, state: Handle, preemptor: Pod, now: float) -> Pod | None:
        """Return the claim's only active pod if the preemptor may evict it to free the claim, or else None.

        The pod must have a lower priority, and be in no PodGroup. A claim that a controller's pods share by
        name has no victim: replacements would join it, so it would stay allocated.
        """
        if not self.known or len(self.pods) != 1:
            return None
        pod = self.pods[0]
        if pod.group or pod.priority >= preemptor.priority:
            return None
        if self.claim.owner_pod or not pod.controller:
            return pod
        return (
            pod if state.may_own(pod, self.claim) and state.workload_objects.knows_maker(pod, now) else None
        )


def _has_run_too_long(pod: Pod, now: float) -> bool:
    limit = durations.JOB_RUN_TIME if pod.controller else durations.BARE_POD_RUN_TIME
    return pod.running_since is not None and now >= pod.running_since + limit


def holders_of(state: Handle, devices: Iterable[DeviceId], evicted: Collection[str] = ()) -> list[Holder]:
    """List the claims that are allocated on ``devices``, each with its active and its ending pods.

    ``evicted`` has the UIDs of evicted pods. A claim that is still reserved for such a pod counts as `known`.
    """
    keys = {(h.namespace, h.claim): None for device in devices for h in state.ledger.occupancy(device).holds}
    return [_holder(state, state.claims[key], evicted) for key in keys if key in state.claims]


def _holder(state: Handle, claim: Claim, evicted: Collection[str]) -> Holder:
    users = [pod for pod in state.users_of(claim.key) if claim.owner_pod in ("", pod.meta.uid)]
    live = tuple(pod for pod in users if not pod.finished and not pod.meta.deleting)
    leaving = tuple(pod for pod in users if pod.finished or pod.meta.deleting)
    uids = {claim.owner_pod, *(pod.meta.uid for pod in users)}
    # An allocation that was never reserved is never deallocated.
    has_consumer = bool(users or claim.reserved_for)
    known = has_consumer and all(uid in uids or uid in evicted for uid in without_guard(claim.reserved_for))
    return Holder(claim, live, leaving, known)


def live_victims(state: Handle, plan: Plan) -> list[Pod]:
    """List the victims of a plan that still use its devices, and are not terminating yet."""
    victims = plan.victims
    if not victims:
        return []
    holders = holders_of(state, plan.content.devices)
    pods = {pod.key: pod for holder in holders for pod in holder.pods if pod.meta.uid in victims}
    return list(pods.values())


def has_evicted(state: Handle, plan: Plan) -> bool:
    """Check whether at least one victim of a plan is already terminating or gone."""
    return len(live_victims(state, plan)) < len(plan.content.victims)


def claims_of(state: Handle, pods: Iterable[Pod]) -> Iterator[str]:
    """Yield the UIDs of the claims of ``pods``, except the claims that another pod uses too."""
    keys = {pod.key for pod in pods}
    claims = (claim for key in keys for claim in state.claims_of(state.pods[key]))
    return (c.meta.uid for c in claims if all(user.key in keys for user in state.users_of(c.key)))


def allowance_beside(plans: Plans, own: Plan | None) -> Allowance:
    """Return the evictions that PodDisruptionBudgets still allow for the plan ``own``, or for a new plan.

    The running victims of all other plans count as evicted.
    """
    others = (plan for plan in plans.by_pod.values() if plan is not own and plan.content.victims)
    return Allowance(plans.state, (pod for plan in others for pod in live_victims(plans.state, plan)))
