"""Decides which claims of unbound pods can be deallocated safely, and when they may then change their node.

A claim is *revocable* while its pod is not in `reservedFor`. kube-scheduler then has to update the claim
before it binds the pod, and that conflicts with the deallocation.

kube-scheduler may still have chosen the old node, and its requests may hang for minutes. It would then bind
the pod there, whatever allocation the claim has by then. So one rule holds for every claim: **it stays with
its node until kube-scheduler has refused each of its waiting pods, or for `LONGEST` cool-downs.** A refusal
is proof while its cause lasts, because a pod is in one scheduling cycle at a time.
One cool-down has to pass as well, because kube-scheduler may see changes late.

For that time, the operator keeps the allocation (:mod:`deallocations`), and a guard keeps kube-scheduler from
clearing it for one of several pods (:mod:`follow_ups`). A claim that was deallocated for a pod of higher
priority can only return to its node. If it changes its node without a refusal, it is not revocable there
(`needs_guard`).
"""

from collections.abc import Iterable
from dataclasses import replace
from itertools import chain
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.stored.marks import is_only_guard
from sharing_affinity.engine import hints
from sharing_affinity.engine.queue.node_backoff import Cleared
from sharing_affinity.engine.state.cluster_state import ClusterState

LONGEST: Final = 10


class RevocableClaims:
    def __init__(self, state: ClusterState) -> None:
        self._state, self._cleared = state, state.node_backoff.cleared

    def __contains__(self, claim: Claim) -> bool:
        if (assumption := self._state.assumed.get(claim.meta.uid)) is not None:
            return assumption.guarded and not assumption.doubtful
        return is_only_guard(claim.reserved_for)

    def may_exist(self, now: float) -> bool:
        return bool(self._state.guarded or (self._state.assumed and self._state.guards_all(now)))

    def candidates(self, below: int) -> Iterable[tuple[Pod, Claim, str | None]]:
        """Yield the pods with a priority ``below`` this one whose claim has a guard or is only assumed.

        Such a pod may have to give way. Each comes with the claim, and the node of its allocation.
        """
        state = self._state
        for key in dict.fromkeys(chain(state.guarded, (one.key for one in state.assumed.values()))):
            users = state.pods_of_claim.get(key)
            if not users or (pod := state.pods[min(users)]).priority >= below:
                continue
            if held := state.allocation_of(claim := state.claims[key]):
                yield pod, claim, held.node

    def cancel_writes(self, claims: Iterable[Claim]) -> None:
        """Do not write the allocations of these claims to the API server, if they are only assumed."""
        self._state.withdrawn += (claim.meta.uid for claim in claims if claim.meta.uid in self._state.assumed)

    def cool_downs(self, claims: Iterable[Claim]) -> list[Cleared]:
        """List the recent deallocations of these claims.

        For a while after one, a claim may be allocated only on its previous node, because kube-scheduler may
        still be binding its pod there.
        """
        return [self._cleared[claim.meta.uid] for claim in claims if claim.meta.uid in self._cleared]

    def review(self, now: float) -> None:
        """Update the cool-downs of the claims that were deallocated for a pod of higher priority.

        A cool-down ends once it has lasted its time and kube-scheduler has refused all pods of the claim. The
        claim may then get another node. Otherwise it is extended, up to a limit. The extensions are short,
        because a pod that expects a long wait would evict running pods.
        """
        state, length = self._state, self._state.options.cool_down
        for uid, cleared in list(self._cleared.items()):
            if (since := cleared.gave_way_at) is None or (key := state.open_records.get(uid)) is None:
                continue
            pods = state.waiting_pods(state.claims[key])
            were_refused = all(pod.refusal and pod.refusal.no_node and not pod.nominated_node for pod in pods)
            if were_refused and now >= since + length:
                del self._cleared[uid]
                state.pending.happened([hints.claim(*key)])
            else:
                self._cleared[uid] = replace(cleared, until=min(now + length, since + LONGEST * length))
