"""Finds out whether an unschedulable pod will get room anyway. Then no pod is moved for it."""

from sharing_affinity.api import Pod
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.plans.holders import Holder, holders_of
from sharing_affinity.engine.features.plans.outcome import is_served_soon, without
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.workloads.reader import Workloads


def is_room_coming(state: Handle, attempt: Attempt, workloads: Workloads, now: float) -> bool:
    """Check whether a pending pod will get room without moves. Raises `Abort` and `NotReady`."""
    pod = attempt.pod
    if rolls_on(state, workloads, pod, now):
        return True
    return is_served_soon(state, pod, now) or any(
        (outcome := without(state, attempt, state.nodes[node], *leaving)) and not outcome.preempted.pods
        for node, leaving in _leaving(state, now).items()
        if node in state.nodes and attempt.fixed(state.nodes[node]) is None
    )


def _leaving(state: Handle, now: float) -> dict[str, tuple[list[Holder], list[Pod]]]:
    """Return, by node, the claims whose pods have ended, and the terminating pods that are not stuck."""
    found: dict[str, tuple[list[Holder], list[Pod]]] = {}
    for pod in map(state.pods.__getitem__, state.terminating):
        if pod.meta.deleting and not state.faults.is_stuck(pod, now):
            found.setdefault(pod.node_name, ([], []))[1].append(pod)
    devices = {device for key in state.idle for device in state.ledger.devices_of(state.claims[key].meta.uid)}
    for holder in holders_of(state, devices):
        if holder.ending and holder.claim.key in state.idle and (allocation := holder.claim.allocation):
            found.setdefault(allocation.node or "", ([], []))[0].append(holder)
    return found
