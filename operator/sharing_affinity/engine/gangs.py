"""Plans a gang: at least minCount members get devices in one step, or none does.

Members are placed one after the other, oldest first, as kube-scheduler does. Each placement is assumed, so
that the next member sees it, and all are taken back at the end. Members that need no affinity pool count as
fitting. Members that only join locks come last, because another member may set their lock. Once enough
members are placed, further ones are single pods.

The single step keeps two gangs from holding half of the devices each. Their claims have the guard in
`reservedFor`, because each attempt of kube-scheduler would remove the entry of a pod.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field, replace

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.limits import excess
from sharing_affinity.api.stored.marks import GUARD_ENTRY
from sharing_affinity.engine import hints
from sharing_affinity.engine.evaluations import catch_up
from sharing_affinity.engine.placement.claims.pod_claims import likeness
from sharing_affinity.engine.placement.placer import DETAIL, Placer
from sharing_affinity.engine.placement.refusals.corrections import corrected
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.state.pod_groups import group_key
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Decision, NotServed, Placed, PodKey, Reason, Unplaced


@dataclass(slots=True)
class GangPlacement:
    """The decisions for the members of a gang. If ``refusal`` is set, it applies to all members instead."""

    members: dict[PodKey, Decision] = field(default_factory=dict)
    refusal: Unplaced | NotServed | None = None


def depends_on_gang(alone: Decision) -> bool:
    """Check whether the decision for a pod ``alone`` has to be made again with its whole gang.

    That is so if the pod was placed, or only found no node. It is not so if the decision names a problem of
    the pod itself.
    """
    return isinstance(alone, Placed) or (alone.reason is Reason.NO_NODE and alone.finding is None)


def _reserved_for_guard(placed: Placed) -> Placed:
    """Return the placement with its claims reserved for the guard instead of the pod.

    kube-scheduler would remove a reservation for the pod in each attempt, one request after the other.
    """
    return replace(placed, writes=tuple(replace(write, reserved_for=GUARD_ENTRY) for write in placed.writes))


def is_of_gang(placed: Placed) -> bool:
    """Check whether a placement is part of the plan for a gang."""
    return any(write.reserved_for == GUARD_ENTRY for write in placed.writes)


def _advice(refusal: Decision, finding: Finding) -> Finding:
    return finding.lasts(isinstance(refusal, Unplaced) and refusal.lasting)


def _lock_limit(refusal: Unplaced | NotServed, group: str) -> Finding | None:
    """Return the finding for a gang whose member was refused for the lock limit, or else None.

    No further node or device would help such a gang.
    """
    if not isinstance(refusal, Unplaced):
        return None
    for reason in refusal.diagnosis.counts():
        if reason.cause is Cause.LOCK_LIMIT:
            names = dict(reason.names)
            names["held"] = f"{names['held']} with the other pods of PodGroup {group}"
            return reason.cause(**names)
    return None


class Gangs:
    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self._placer = state, placer

    def plan(self, pod: Pod, now: float, new_uuid: Callable[[], str], detail: int = DETAIL) -> GangPlacement:
        """Simulate placing the waiting members of a pod's gang, and return the decision for each.

        The whole gang is refused if fewer than minCount members are schedulable or fit. Changes nothing
        except the queues of evaluations.
        """
        state = self._state
        needed, members = state.groups.needed(pod), state.groups.members(pod)
        awaited = frozenset({hints.pod_group(*group_key(pod)), hints.members(*group_key(pod))})
        if len(members.ready) < needed:
            finding = Cause.INCOMPLETE_GANG(group=pod.group, needed=needed, ready=len(members.ready))
            return GangPlacement(refusal=Unplaced(Reason.NO_NODE, finding, hints=awaited))
        # Required spread holds only in kube-scheduler's order, which is the order of arrival.
        waiting = [key for key in members.arrived if key in members.ready and key not in members.placed]
        waiting.sort(key=lambda key: (self._only_joins(key), state.pods[key].meta.created))
        try:
            decisions = self._try(waiting, now, new_uuid, detail)
        except NotReady as pending:
            return GangPlacement(refusal=Unplaced(Reason.EXTRACTION_PENDING, hints=awaited | {pending.hint}))
        except TooManySignatures:
            return GangPlacement(
                refusal=Unplaced(Reason.UNSUPPORTED, Cause.TOO_MANY_SELECTORS(), hints=awaited)
            )
        plan = GangPlacement(
            {key: decision for key, decision in decisions.items() if depends_on_gang(decision)}
        )
        failed = [
            d for d in decisions.values() if not isinstance(d, Placed) and d.reason is not Reason.NOT_OURS
        ]
        fitting = len(members.ready) - len(failed)
        if fitting < needed:
            finding = Cause.GANG_WITHOUT_ROOM(group=pod.group, needed=needed, fitting=fitting)
            passing = (d for d in failed if d.reason in (Reason.EXTRACTION_PENDING, Reason.WAITING))
            full = (
                replace(d, finding=_lock_limit(d, pod.group) or _advice(d, finding))
                for d in failed
                if depends_on_gang(d)
            )
            plan.refusal = replace(
                next(passing, None) or next(full, None) or Unplaced(Reason.NO_NODE, finding),
                hints=awaited.union(*(d.hints for d in failed), *map(state.lasting_hints, members.ready)),
                retry_at=min((d.retry_at for d in failed if d.retry_at is not None), default=None),
            )
        return plan

    def _only_joins(self, key: PodKey) -> bool:
        return any(claim.only_joins for claim in self._state.claims_of(self._state.pods[key]))

    def _try(
        self, pods: list[PodKey], now: float, new_uuid: Callable[[], str], detail: int
    ) -> dict[PodKey, Decision]:
        state = self._state
        # Selectors are evaluated before the plan, in steps between other decisions.
        members = ((state.pods[key], state.open_claims(state.pods[key])) for key in pods)
        claims = (claim for pod, own in members if not excess(pod, own) for claim in own)
        signatures, namespace = list(dict.fromkeys(self._placer.reader.signatures(claims))), pods[0][0]
        state.device_index.require(signatures, namespace)
        decisions: dict[PodKey, Decision] = {}
        refused: dict[Hashable, Decision] = {}
        with WhatIf(state) as world:
            for key in pods:
                like = likeness(state, key)
                decision = refused.get(like) or self._placer.decide(key, now, new_uuid, detail)
                if isinstance(decision, Placed):
                    world.assume(decision := _reserved_for_guard(decision))
                    catch_up(state, signatures, namespace)
                elif depends_on_gang(decision) and like not in refused:
                    decision = refused[like] = corrected(state, self._placer.reader, key, decision)
                decisions[key] = decision
        catch_up(state, signatures, namespace)
        return decisions
