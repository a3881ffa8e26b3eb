"""Frees allocations of the operator that no pod uses.

Most claims are freed by kube-controller-manager, when the last pod in ``reservedFor`` has ended. This module
frees the others: a pod waits with an allocation that it cannot use.

Reasons to free an allocation (`_reason`):

1. No live pod references the claim, and none has reserved it. Or it was generated for a pod whose status
   names another claim.
2. Its node or device was deleted, or is tainted NoExecute.
3. The other claims of the pod cannot be allocated on that node, or its gang lacks members or room.
4. Another pod needs the device or the node: the grace time is over, kube-scheduler could not place the pod
   of the allocation (`_was_refused`), and without the allocation the other pod could be placed. One
   allocation is freed for each waiting pod. No reserved claim is freed while kube-scheduler is down. The
   allocations of a gang count as one, because another gang may need all of them. A pod of higher priority
   does not wait for the grace time.

kube-scheduler may be binding the pod at the same moment. It writes nothing to a claim that its pod has
reserved already, so there would be no conflict. Therefore an allocation is freed in steps:

1. Wait until kube-scheduler has refused the claim's pods, or has had its time (:mod:`revocable`).
2. Remove the reservation, unless the pod has a node or is nominated for one.
3. Wait until every scheduling cycle has ended that may have seen the reservation.
4. Clear the allocation, unless the pod has a node or is nominated for one. A later scheduling cycle would
   write the reservation again, which changes the claim, so that the write fails.

A new leader continues where the previous one stopped, but begins the waits again.
"""

from collections.abc import Callable
from hashlib import blake2b
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Allocation, Claim, Pod
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.stored.marks import is_only_guard, without_guard
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.pod_groups import GroupKey, group_key
from sharing_affinity.engine.state.revocable import LONGEST
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Deallocation, Decision, Placed, PodKey, Reason, Unplaced
from sharing_affinity.nodes import is_repelled

QUESTIONS: Final = 8
"""Maximum number of waiting pods to try in one call."""

type Decide = Callable[[PodKey], Decision]


def is_own(claim: Claim) -> bool:
    """Check whether the allocation was written by the operator."""
    allocation = claim.allocation
    return allocation is not None and claim.record is not None and allocation.fits(claim.record)


class Deallocations:
    """Finds the steps to deallocate unused claims.

    Most allocated claims without a running pod only wait for the bind, and are examined once.
    """

    def __init__(self, state: ClusterState, misfit: Callable[[PodKey], Finding | None]) -> None:
        """``misfit`` says why a pod cannot run on the node of its claims."""
        self._state, self._misfit = state, misfit
        self._kept: dict[ClaimKey, _Examined] = {}
        self._wanted: dict[ClaimKey, tuple[str, float]] = {}
        """The last reason to free each allocation, and when it was first found."""

    def due(self, now: float, decide: Decide) -> tuple[Deallocation, ...]:
        """Return the deallocation steps that are due now, sorted by namespace and name."""
        state = self._state
        self._kept = {
            key: kept
            for key, kept in self._kept.items()
            if key in state.idle and now < kept.until and kept.basis == _basis(state, state.claims[key])
        }
        examined = [key for key in state.idle if key not in self._kept]
        found = _steps(state, examined, now, decide)
        deallocating = {(step.namespace, step.name) for step in found}
        for claim in (state.claims[key] for key in examined if key not in deallocating):
            if now < (until := _may_keep_until(state, claim)):
                self._kept[claim.key] = _Examined(until, _basis(state, claim))
        self._wanted = {key: wanted for key, wanted in self._wanted.items() if key in state.idle}
        return tuple(step for step in found if not self._awaits_refusal(step, now))

    def _awaits_refusal(self, step: Deallocation, now: float) -> bool:
        state, key = self._state, (step.namespace, step.name)
        claim = state.claims[key]
        reason = f"{step.reason} in attempt {claim.record and claim.record.attempt}"
        if key not in self._wanted or self._wanted[key][0] != reason:
            self._wanted[key] = reason, now
        return now < self._wanted[key][1] + LONGEST * state.options.cool_down and any(
            _can_follow(state, pod) and self._may_be_binding(pod) for pod in state.waiting_pods(claim)
        )

    def _may_be_binding(self, pod: Pod) -> bool:
        """Check whether kube-scheduler may be binding a pod right now.

        That is also possible after a refusal, if its cause can pass and the pod now fits the node of its
        claims. kube-scheduler retries a pod without a trace.
        """
        state = self._state
        if state.may_be_binding(pod):
            return True
        may_pass = pod.refusal is not None and pod.refusal.may_pass
        return may_pass and state.pinned_node(pod) in state.nodes and self._misfit(pod.key) is None


class _Examined(NamedTuple):
    """A cached result: an allocation may stay ``until`` this time, unless an object in ``basis`` changes."""

    until: float
    basis: list[object]


def _may_keep_until(state: ClusterState, claim: Claim) -> float:
    """Return the time until which an unused allocation may stay without a new check.

    That is the end of its grace time. Returns minus infinity, for a check on every call, unless the claim is
    reserved and only has simple waiting pods: each with one claim, outside a PodGroup, and not refused yet.
    """
    pods = state.waiting_pods(claim)
    if claim.allocation is None or not claim.reserved_for or any(p.group or p.claims[1:] for p in pods):
        return -inf
    if not pods or any(_was_tried(state, pod) for pod in pods):
        return -inf
    since = parse_time(claim.allocation.timestamp)
    return -inf if since is None else since + state.options.grace


def _basis(state: ClusterState, claim: Claim) -> list[object]:
    basis: list[object] = [claim, *map(state.pods.get, state.pods_of_claim.get(claim.key, ()))]
    if (allocation := claim.allocation) is not None:
        basis.append(state.nodes.get(allocation.node or ""))
        basis += [state.pools.get((result.driver, result.pool)) for result in allocation.results]
    return basis


def _steps(state: ClusterState, keys: list[ClaimKey], now: float, decide: Decide) -> tuple[Deallocation, ...]:
    found = []
    others = _RefusedPods(state, decide, now)
    # Claims without a reservation come first.
    keys = sorted(keys, key=lambda key: (state.idle[key], _shuffle_key(key, now)))
    for claim, unreserved_since in [(state.claims[key], state.idle[key]) for key in keys]:
        if claim.allocation is None or not is_own(claim):
            continue
        pods = state.waiting_pods(claim)
        names = {pod.meta.uid: pod.meta.name for pod in (*pods, state.passed_over_by(claim)) if pod}
        if not names.keys() >= set(without_guard(claim.reserved_for)):
            # kube-controller-manager frees this claim.
            continue
        if any(pod.nominated_node for pod in pods):
            continue
        begun = not claim.reserved_for
        if names and begun and now < unreserved_since + state.options.cool_down:
            others.could_have(claim)  # these pods need no other device
            continue
        reason = _reason(state, claim, claim.allocation, pods, now, others)
        if reason:
            meta = claim.meta
            found.append(
                Deallocation(meta.namespace, meta.name, meta.uid, meta.resource_version, reason, names)
            )
    return tuple(sorted(found, key=lambda r: (r.namespace, r.name)))


def _shuffle_key(key: tuple[str, str], now: float) -> bytes:
    """Return a sort key that shuffles objects every second, because one search examines only some of them."""
    return blake2b(f"{key}{now:.0f}".encode(), digest_size=8).digest()


def _reason(
    state: ClusterState,
    claim: Claim,
    allocation: Allocation,
    pods: list[Pod],
    now: float,
    others: _RefusedPods,
) -> str:
    if not pods:
        return "no live pod references the claim"
    reason = _why_unusable(state, claim, allocation, pods)
    if reason:
        return reason
    if all(map(state.groups.is_stuck, pods)):
        return "the pod's gang cannot start"
    ready = [p for p in pods if not p.gates]
    if ready and not any(_can_follow(state, pod) for pod in ready):
        return "the pod's other claims cannot be allocated on that node"
    since = parse_time(allocation.timestamp)
    reserved = [p for p in pods if p.meta.uid in claim.reserved_for]
    if since is None or now < since + state.options.grace:
        # An allocation with a guard gives way in one step, and a gang to nobody.
        if is_only_guard(claim.reserved_for) or not all(_was_tried(state, p) and not p.group for p in pods):
            return ""
        outranked = others.could_have(claim, above=max(p.priority for p in pods))
        return "kube-scheduler refused its pod, and a pod of higher priority waits" if outranked else ""
    if all(_was_refused(state, p, since) for p in reserved) and others.could_have(claim):
        return "its pod stayed unscheduled while another pod needs the device or the node"
    return ""


def _was_tried(state: ClusterState, pod: Pod) -> bool:
    """Check whether kube-scheduler's last refusal of a pod is about the pod's current allocation.

    A refusal from before the allocation may be written after it.
    """
    return pod.key in state.tried and pod.refusal is not None and not pod.refusal.unallocated


def _was_refused(state: ClusterState, pod: Pod, since: float) -> bool:
    """Check whether kube-scheduler could not place a pod with the allocation that it got at ``since``.

    A refusal after the allocation proves that. An earlier refusal for the pod's claims does not, because
    kube-scheduler tries the pod again, which can take minutes. After an earlier refusal for another reason
    there is no retry. Then it is enough that kube-scheduler has placed or refused any pod after the grace
    time.
    """
    if pod.key in state.tried:
        return True
    for_another_reason = pod.refusal is not None and not pod.refusal.for_claims
    return for_another_reason and state.scheduler_seen >= since + state.options.grace


def _why_unusable(state: ClusterState, claim: Claim, allocation: Allocation, pods: list[Pod]) -> str:
    """Return why no pod can use an allocation, such as a deleted node. Empty if a pod can use it."""
    node_name = allocation.node
    if node_name is not None and node_name not in state.nodes:
        return f"node {node_name} is gone"
    if node_name is not None and all(is_repelled(p, state.nodes[node_name], ("NoExecute",)) for p in pods):
        return f"node {node_name} is tainted NoExecute"
    if node_name in state.down_nodes and all(is_repelled(p, state.nodes[node_name]) for p in pods):
        return f"node {node_name} is down"
    asked = {name: spec for request in claim.requests for name, spec in request.alternatives()}
    for result in allocation.results:
        pool = state.pools.get((result.driver, result.pool))
        if result.admin or pool is None or not pool.complete:
            continue
        device = next((d for d in pool.listed if d.name == result.device), None)
        if device is None:
            return f"device {result.pool}/{result.device} is gone"
        tolerations = asked[result.request].tolerations if result.request in asked else ()
        if any(
            t.effect == "NoExecute" and not any(x.tolerates(t) for x in tolerations) for t in device.taints
        ):
            return f"device {result.pool}/{result.device} is tainted NoExecute"
    return ""


def _can_follow(state: ClusterState, pod: Pod) -> bool:
    """Check whether a pod's unallocated claims may still be allocated on the node of its allocated claim.

    False only if the operator has found no node for them, and set no time for a retry.
    """
    if not state.open_claims(pod):
        return True
    answer = state.pending.answer(pod.key)
    return (
        not isinstance(answer, Unplaced) or answer.reason is not Reason.NO_NODE or answer.retry_at is not None
    )


class _RefusedPods:
    """Simulates whether a refused pod could be placed if an unused allocation were freed.

    Only a few pods are tried in all.
    """

    def __init__(self, state: ClusterState, decide: Decide, now: float) -> None:
        self._state, self._decide, self._now = state, decide, now
        self._left = QUESTIONS
        self._helped: set[PodKey] = set()
        self._gangs: dict[GroupKey, bool] = {}

    def could_have(self, claim: Claim, above: float = -inf) -> bool:
        """Check whether a refused pod could be placed if this unused claim were deallocated.

        The pod has to get the claim's devices, or room on its node. Only pods with a priority higher than
        ``above`` count, and each counts for one claim. The claims of a gang are freed together, whatever the
        priorities.
        """
        state = self._state
        pod = next((p for p in state.waiting_pods(claim) if (g := state.groups.of(p)) and g.min_count), None)
        if pod is None:
            return self._could_have([claim], state.pods_of_claim.get(claim.key, set()), above)
        if group_key(pod) not in self._gangs:
            members = state.groups.members(pod).ready
            keys = {(key[0], entry.claim) for key in members for entry in state.pods[key].claims}
            idle = [state.claims[key] for key in sorted(keys) if key in state.idle]
            self._gangs[group_key(pod)] = self._could_have(idle, members)
        return self._gangs[group_key(pod)]

    def _could_have(self, claims: list[Claim], own: set[PodKey], above: float = -inf) -> bool:
        if not self._left:
            return False
        state = self._state
        nodes = {claim.allocation.node for claim in claims if claim.allocation is not None}
        with WhatIf(state) as world:
            devices = {device for claim in claims for device in world.hold(claim.meta.uid, ())}
            users = (state.pods[key] for claim in claims for key in state.pods_of_claim.get(claim.key, ()))
            room = [hints.room_on(node) for pod in users if (node := world.count(pod, ""))]
            groups = state.pending.waiting_for([*state.freed(devices), *room])
            for pods in sorted(groups, key=lambda pods: _shuffle_key(next(iter(pods)), self._now)):
                pod = next((key for key in pods if key not in self._helped and key not in own), None)
                if pod is None or state.pods[pod].priority <= above:
                    continue
                if not self._left:
                    return False
                self._left -= 1
                decision = self._decide(pod)
                # In a gang, another member may be the one that gets the device.
                starts_gang = isinstance(decision, Placed) and state.groups.needed(state.pods[pod])
                if starts_gang or _uses(decision, nodes, devices):
                    self._helped.add(pod)
                    return True
        return False


def _uses(decision: Decision, nodes: set[str | None], devices: set[DeviceId]) -> bool:
    """Check whether a decision places its pod on one of ``nodes``, or gives it one of ``devices``."""
    if not isinstance(decision, Placed):
        return False
    chosen = ((r.driver, r.pool, r.device) for write in decision.writes for r in write.record.results)
    return decision.node in nodes or not devices.isdisjoint(chosen)
