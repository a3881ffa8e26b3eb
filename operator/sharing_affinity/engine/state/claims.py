"""The claims of the cluster, and the devices that they hold.

An assumed allocation is in the same ledger as observed ones, until the watch shows the claim with its
allocation.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Allocation, Claim, parse_allocation
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.marks import GUARD
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.state.assumptions import Assumption, Assumptions, ClaimKey
from sharing_affinity.engine.state.devices.extractor_health import ExtractorHealth
from sharing_affinity.engine.state.devices.holders import Holders
from sharing_affinity.engine.state.devices.pools import PoolTracker
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.versions import older
from sharing_affinity.engine.types import Changes, Notice, Placed


class ClaimTracker:
    """Applies the events of claims, and the outcomes of the operator's writes."""

    def __init__(
        self,
        claims: dict[ClaimKey, Claim],
        assumptions: Assumptions,
        holders: Holders,
        extractor_health: ExtractorHealth,
        pools: PoolTracker,
        pods: PodTracker,
    ) -> None:
        self._claims, self._assumptions, self._holders = claims, assumptions, holders
        self._extractor_health, self._pools, self._pods = extractor_health, pools, pods
        self.notices: list[Notice] = []
        self.guarded: dict[ClaimKey, None] = {}

    def apply(self, claim: Claim, now: float) -> Changes:
        before = self._claims.get(claim.key)
        changes = Changes()
        if before is not None and before.meta.uid != claim.meta.uid:
            changes = self._claim_gone(before, now)
            before = None
        self._claims[claim.key] = claim
        if GUARD in claim.reserved_for:
            self.guarded[claim.key] = None
        else:
            self.guarded.pop(claim.key, None)
        uid = claim.meta.uid
        unsettled = self._assumptions.is_unsettled(before) if before is not None else False
        if claim.record is not None and _is_past_its_write(claim, before):
            self._assumptions.ended[uid] = claim.record.attempt
        if claim.allocation is None and claim.annotated:
            self._assumptions.open_records[uid] = claim.key
        else:
            self._assumptions.open_records.pop(uid, None)
        if before is not None and _strategy(before) != _strategy(claim):
            self._renew_pods_of(claim)
        freed: frozenset[DeviceId] = frozenset()
        if claim.allocation is not None:
            if before is not None and before.allocation is None:
                self._notice_breach(claim, claim.allocation)
            ended = self._assumptions.assumed.pop(uid, None)
            self._pods.node_backoff.cleared.pop(uid, None)
            if ended is not None and ended.is_stored_in(claim):
                self._holders.follow(claim)
                touched: frozenset[DeviceId] = frozenset()
            else:
                touched = self._hold(claim)
            if ended is not None:
                self._pods.pending.placed(ended.pod)
                # Who holds what may be as it was, but nothing of it is assumed any more.
                touched |= frozenset(self._holders.ledger.devices_of(uid))
            elif touched:
                changes |= Changes(self._locked_by(uid))
        else:
            assumption = self._assumptions.assumed.get(uid)
            if assumption is not None and older(assumption.confirmed_at, claim.meta.resource_version):
                del self._assumptions.assumed[uid]
                assumption = None
            touched = frozenset()
            if assumption is None:
                touched = freed = self._hold(claim)
            if (node := _deallocated_from(claim)) is not None:
                if before is None or before.allocation is not None or before.record != claim.record:
                    self._pods.note_given_way(claim, node, now)
            elif before is not None and before.allocation is not None:
                self._pods.note_cleared(claim, before, now)
            elif before is not None and claim.record is None and _deallocated_from(before) is not None:
                self._pods.node_backoff.cleared.pop(uid, None)  # the leader has ended the cool-down
        given = self._pools.freed(freed) | self._pods.repin(claim.key)
        self._pods.note_idle(claim, now)
        changes |= self._pools.judge_drivers(self._pools.breaches.look_at(claim), now)
        if (
            before is None
            or (before.allocation is None) != (claim.allocation is None)
            or unsettled != self._assumptions.is_unsettled(claim)
        ):
            given |= {hints.claim(*claim.key)}
            if claim.allocation is not None and claim.record is None:
                given |= {hints.ORDINARY_TAKEN}
            self._pods.note_missing_of(claim, now)
        return changes | Changes(given, self._pools.affinity_pools(d[:2] for d in touched))

    def _renew_pods_of(self, claim: Claim) -> None:
        """Requeue each pending pod of a claim as untried. A hint would reach only the first of equal pods."""
        for key in self._pods.pods_of_claim.get(claim.key, ()):
            if key in self._pods.pending:
                self._pods.pending.put(self._pods.pods[key])

    def _locked_by(self, uid: str) -> Hints:
        return frozenset(hints.locked(*lock) for lock in self._holders.ledger.locks_set_by(uid))

    def remove(self, key: ClaimKey, now: float) -> Changes:
        claim = self._claims.pop(key, None)
        return self._claim_gone(claim, now) if claim is not None else Changes()

    def _claim_gone(self, claim: Claim, now: float) -> Changes:
        uid = claim.meta.uid
        self.guarded.pop(claim.key, None)
        self._pods.idle.pop(claim.key, None)
        self._assumptions.ended.pop(uid, None)
        self._assumptions.open_records.pop(uid, None)
        self._assumptions.assumed.pop(uid, None)
        self._pods.node_backoff.cleared.pop(uid, None)
        self._extractor_health.forget(uid)
        freed = self._pools.touch(self._holders.drop(uid))
        given = self._pools.freed(freed) | self._pods.repin(claim.key) | {hints.claim(*claim.key)}
        self._pods.note_missing_of(claim, now)
        changes = Changes(given, self._pools.affinity_pools(d[:2] for d in freed))
        return changes | self._pools.judge_drivers(self._pools.breaches.forget(uid), now)

    def _hold(self, claim: Claim) -> frozenset[DeviceId]:
        """Update the devices of a claim: those of its allocation, of the assumed one, or of an unsettled
        record.

        Returns the devices whose holders changed.
        """
        assumption = self._assumptions.assumed.get(claim.meta.uid)
        if claim.allocation is not None:
            return self._pools.touch(self._holders.hold(claim, claim.allocation, claim.record))
        if assumption is not None:
            return self._pools.touch(self._holders.hold(claim, assumption.allocation, assumption.record))
        if claim.record is not None and self._assumptions.is_unsettled(claim):
            return self._pools.touch(self._holders.hold(claim, None, claim.record))
        return self._pools.touch(self._holders.drop(claim.meta.uid))

    def _notice_breach(self, claim: Claim, allocation: Allocation) -> None:
        """Report a device of an affinity pool that another allocator gave to a claim.

        The claim still counts as a normal holder of the device.
        """
        own = claim.record is not None and allocation.fits(claim.record)
        if own or claim.meta.uid in self._assumptions.assumed:
            return
        for result in allocation.results:
            pool = self._pools.pools.get((result.driver, result.pool))
            if pool is not None and pool.affinity and pool.usable and not result.admin:
                text = (
                    f"device {result.pool}/{result.device} was allocated to it by another allocator; "
                    "see who tolerates the fence, and delete the pods of the claim"
                )
                self.notices.append(
                    Notice(NoticeReason.FENCE_BREACHED, "ResourceClaim", *claim.key, text, claim.meta.uid)
                )
                return

    def users_changed(self, claims: Iterable[Claim]) -> Changes:
        """Update the locks of these claims after their pods have changed.

        A pod's labels can supply a key of the lock, or give a device holders with different values.
        """
        holders, changes = self._holders, Changes()
        for uid in {claim.meta.uid for claim in claims}:
            relocked = self._pools.touch(holders.derive(uid)) if holders.has_other_labels(uid) else ()
            pools = self._pools.affinity_pools(device[:2] for device in holders.ledger.devices_of(uid))
            changes |= Changes(self._pools.freed(relocked), pools)
        return changes

    def settle_extractions(self) -> Changes:
        """Update the locks of the claims that have waited for the extraction of their keys."""
        touched = self._pools.touch(self._holders.derive_unextracted())
        return Changes(self._pools.freed(touched), self._pools.affinity_pools(d[:2] for d in touched))

    def rederive_steps(self, step: int = 200) -> Iterator[Changes]:
        """Rebuild the holders of all devices from the claims and assumptions, ``step`` claims at a time.

        Yields the changes of each step. At the end, all refused pods are requeued. Events may be observed
        between two steps. Decide only after the last step.
        """
        keys = {claim.meta.uid: key for key, claim in self._claims.items()}
        uids = iter(tuple(dict.fromkeys((*self._holders.ledger.claims(), *keys))))
        while chunk := list(islice(uids, step)):
            touched: set[DeviceId] = set()
            for uid in chunk:
                touched |= self._pools.touch(self._holders.drop(uid))
                claim = self._claims.get(keys.get(uid, ("", "")))
                if claim is not None and claim.meta.uid == uid:
                    touched |= self._hold(claim)
            yield Changes(pools=self._pools.affinity_pools(d[:2] for d in touched))
        pods = iter(tuple(self._pods.pods))
        while some := list(islice(pods, step)):
            for key in some:
                if (pod := self._pods.pods.get(key)) is not None:
                    self._pods.pin(pod)
            yield Changes()
        self._pods.pending.renew()

    def assume_placed(self, placement: Placed) -> Hints:
        """Assume the claims of a placement. Returns the hints for the locks that they set."""
        given: set[hints.Hint] = set()
        for write in placement.writes:
            claim = self._claims.get((write.namespace, write.name))
            if claim is not None and claim.meta.uid == write.uid and claim.allocation is None:
                allocation = parse_allocation(write.allocation, write.name)
                assumption = Assumption(claim.key, placement.pod, allocation, write.record, write.guarded)
                self._assumptions.assumed[write.uid] = assumption
                self._hold(claim)
                self._pods.repin(claim.key)
                given |= self._locked_by(write.uid)
        return frozenset(given)

    def confirm(self, uid: str, resource_version: str, attempt: str = "") -> Changes:
        assumption = self._assumptions.assumed.get(uid)
        if assumption is None:
            return Changes()
        if attempt:
            self._assumptions.ended[uid] = attempt
        self._assumptions.assumed[uid] = replace(assumption, confirmed=True, confirmed_at=resource_version)
        claim = self._claims.get(assumption.key)
        if claim is not None and resource_version and older(resource_version, claim.meta.resource_version):
            # The watch already shows a later version without the allocation: the claim was deallocated since.
            return self.release_assumption(uid)
        return Changes()

    def doubt(self, uid: str) -> Changes:
        """Mark the assumed allocation of a claim as written without an answer.

        The claim keeps its devices until the outcome is known. Returns the queueing hint for its pods.
        """
        assumption = self._assumptions.assumed.get(uid)
        if assumption is None:
            return Changes()
        self._assumptions.assumed[uid] = replace(assumption, doubtful=True)
        return Changes(frozenset({hints.claim(*assumption.key)}))

    def release_assumption(self, uid: str, attempt: str = "") -> Changes:
        """Drop the assumed allocation of a claim, and return the changes for the devices that this frees.

        ``attempt``, if given, is the id of a write that can no longer succeed.
        """
        assumption = self._assumptions.assumed.pop(uid, None)
        if assumption is None:
            return Changes()
        if attempt:
            self._assumptions.ended[uid] = attempt
        claim = self._claims.get(assumption.key)
        known = claim is not None and claim.meta.uid == uid
        freed = (
            self._hold(claim) if claim is not None and known else self._pools.touch(self._holders.drop(uid))
        )
        given = self._pools.freed(freed) | self._pods.repin(assumption.key) | {hints.claim(*assumption.key)}
        return Changes(given, self._pools.affinity_pools(d[:2] for d in freed))


def _deallocated_from(claim: Claim) -> str | None:
    return claim.record.released_from if claim.record is not None else None


def _strategy(claim: Claim) -> tuple[bool, str | None]:
    return claim.only_joins, claim.unknown_strategy


def _is_past_its_write(claim: Claim, before: Claim | None) -> bool:
    """Check whether the allocation write that a claim's record announces can no longer be applied.

    The write was sent for the resourceVersion that adding the record created. So any later version is proof:
    one with an allocation, or a second one with the same record.
    """
    if claim.allocation is not None:
        return True
    return (
        before is not None
        and before.record is not None
        and claim.record is not None
        and before.record.attempt == claim.record.attempt
        and before.meta.resource_version != claim.meta.resource_version
    )
