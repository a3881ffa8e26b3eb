"""What a waiter gets once a plan is carried out. The planner and the check of a plan both ask here.

The devices of a plan are those that the waiter gets, and those whose holders have to go for another reason:
they have its CPU, or draw on its counters. So devices and victims say exactly which holders leave.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import chain

from sharing_affinity.allocator import Solution
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.evaluations import catch_up
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.preemption.holders import Holder, claims_of, holders_of
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.locks import DeviceId


def devices_of(solution: Solution) -> set[DeviceId]:
    return {c.candidate.id for claim in solution.results for c in claim if not c.leaf.spec.admin}


def without(
    attempt: Attempt, node: Node, holders: Iterable[Holder], victims: Collection[Pod] = ()
) -> Solution | None:
    """Place a pod on a node as if holders and victims were gone. Raises `Abort`."""
    state, own = attempt.state, attempt.pod.key
    gone = [holder for holder in holders if all(pod.key != own for pod in holder.pods)]
    pods = {pod.key: pod for pod in chain(victims, *(holder.pods + holder.leaving for holder in gone))}
    with WhatIf(state) as world:
        for pod in pods.values():
            world.count(pod, "")
        if not (after := attempt.again(attempt.is_closed)).fits(node):
            return None
        for uid in {*(holder.claim.meta.uid for holder in gone), *claims_of(state, pods.values())}:
            world.hold(uid, ())
        catch_up(state, list(attempt.reader.signatures(attempt.pod_claims.ours)), own[0])
        return after.search(node)


def carried_out(
    attempt: Attempt, node: Node, devices: Collection[DeviceId], victims: Collection[str]
) -> Solution | None:
    """Place a pod on these devices without their holders, or with ``victims`` (UIDs), without those that are
    evicted or end already. Raises `Abort`."""
    gone = holders_of(attempt.state, devices, victims)
    if victims:
        hit = [holder for holder in gone if any(pod.meta.uid in victims for pod in holder.pods)]
        if not all(holder.victim_for(attempt.pod) for holder in hit):
            return None
        gone = hit + [holder for holder in gone if holder.ending]
    return without(attempt.again(lambda device: device not in devices), node, gone)
