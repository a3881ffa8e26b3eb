"""Finds the pods that fail to end, and their claims. Plans, reservations and commands all use this rule.

A pod is *stuck* if its node is down, or if it should have ended `Options.reopen_after` seconds ago. A holder
is stuck if one of its pods is, or if its claim has outlasted its last pod by that time.

The answers follow from the objects and the time alone, so a restart of the operator changes none.

The states of a stuck holder, each with the time at which it was due:

* ``Terminating``: its pod outlasts the grace period, or terminates on a down node (``deletionTimestamp``).
* ``Unreachable``: its pod is on a down node, and has not been deleted (no time).
* ``Finished``: its pod has finished, and the claim is still allocated (the last change of a condition).
* ``Gone``: the pod that owned the claim is gone (the claim's ``deletionTimestamp``).

A finished pod without a time in its conditions is found only once it is being deleted. So is a claim that has
lost its pod. A plan that waits for them ends after `Options.reopen_after`.

Closing, eviction, repacking, suggested drains and rollout remedies do not expect a stuck holder's device to
become free. A pod with the holder's setting can still get the shares of the other holders. A plan that needs
the stuck holder to leave ends at its next check, and backs off if it has evicted pods. A restarting workload
keeps no share for a stuck pod, and ``Recreate`` is no remedy for that workload.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.parsing.reader import format_time, parse_time
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.engine.state.cluster_state import ClusterState


class Stuck(NamedTuple):
    """A claim that stays allocated because its pod fails to end. ``pod`` is None if the pod is gone.

    ``due`` is when the pod or claim should have ended. A pod on a down node may have no such time yet.
    """

    claim: ClaimKey
    pod: Pod | None
    node: str
    node_down: bool
    due: float | None


def is_stuck(state: ClusterState, pod: Pod, now: float) -> bool:
    # The claims of a finished pod are released without its kubelet.
    if pod.node_name in state.down_nodes and not pod.finished:
        return True
    return _is_overdue(state, _due(pod), now)


def _due(pod: Pod) -> float | None:
    if pod.finished_at is not None:
        return pod.finished_at
    return parse_time(pod.meta.deletion_time) if pod.meta.deleting else None


def _is_overdue(state: ClusterState, due: float | None, now: float) -> bool:
    return due is not None and now >= due + state.options.reopen_after


def stuck_users(state: ClusterState, claim: Claim, now: float) -> list[Stuck]:
    """List the stuck pods that keep a claim from being deallocated. Empty if the claim is not stuck.

    An overdue claim whose pod is gone has one entry without a pod.
    """
    users = [pod for pod in state.users_of(claim.key) if claim.owner_pod in ("", pod.meta.uid)]
    if not users:
        # The garbage collector deletes the claim of a pod that is gone, and a finalizer then keeps it.
        due = parse_time(claim.meta.deletion_time) if claim.meta.deleting and claim.owner_pod else None
        node = (claim.allocation and claim.allocation.node) or ""
        is_overdue = _is_overdue(state, due, now)
        return [Stuck(claim.key, None, node, node in state.down_nodes, due)] if is_overdue else []
    return [
        Stuck(claim.key, pod, pod.node_name, pod.node_name in state.down_nodes, _due(pod))
        for pod in users
        # A pod may outlast its use of a claim that other pods share.
        if is_stuck(state, pod, now) and (_runs(pod) or _is_kept_by(claim, pod))
    ]


def _runs(pod: Pod) -> bool:
    return bool(pod.node_name) and not pod.finished


def _is_kept_by(claim: Claim, pod: Pod) -> bool:
    return pod.meta.uid == claim.owner_pod or pod.meta.uid in claim.reserved_for


def stuck_on(
    state: ClusterState, devices: Iterable[DeviceId], now: float
) -> Iterator[tuple[DeviceId, Stuck]]:
    """Yield the stuck holders of these devices."""
    for device in devices:
        for key in sorted({(hold.namespace, hold.claim) for hold in state.ledger.occupancy(device).holds}):
            if (claim := state.claims.get(key)) is not None:
                yield from ((device, one) for one in stuck_users(state, claim, now))


def suspect_devices(state: ClusterState, now: float) -> set[DeviceId]:
    """Find the devices of pods that are long terminating or on a down node. This visits no other holder."""
    overdue = format_time(max(now - state.options.reopen_after, 0.0)) if state.terminating else ""
    pods = [pod for key in state.terminating if (pod := state.pods[key]).meta.deletion_time <= overdue]
    pods += (pod for node in state.down_nodes for pod in state.usage.load(node).pods.values())
    return {device for pod in pods if pod.claims for device in state.devices_of(pod)}
