"""Finds the pods that will soon leave their devices anyway. No further pod is moved for that room."""

from collections import defaultdict
from collections.abc import Iterable
from math import inf

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import LONGEST_START, is_released
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.state.assumptions import ClaimKey


def take_away_leaving(
    state: Handle, world: Scenario, moved: Iterable[Pod], now: float
) -> dict[DeviceId, list[Pod]]:
    """Simulate that these pods have left, and the ``moved`` ones. Returns the released pods, by device."""
    leaving = {pod.key: pod for pod in map(state.pods.__getitem__, state.terminating)}
    leaving = {key: pod for key, pod in leaving.items() if _ends_soon(state, pod, now)}
    released: dict[DeviceId, list[Pod]] = defaultdict(list)
    for pods in state.workload_objects.open_moves.released.values():
        for pod in pods.values():
            # A tenant can store a move too, and give it any deadline.
            if pod.move is not None and pod.move.deadline <= now + LONGEST_START + durations.MOVE_TIMEOUT:
                leaving[pod.key] = pod
                for device in state.devices_of(pod):
                    released[device].append(pod)
    leaving |= {pod.key: state.pods[pod.key] for pod in moved if pod.key in state.pods}
    for pod in leaving.values():
        world.leave(*state.mover_of(pod))
    without_pods = state.claims.keys() - state.pods_of_claim.keys()
    for key in sorted(without_pods.union(state.idle)):
        if _is_left_over(state, key):
            world.hold(state.claims[key].meta.uid, ())
    return released


def has_left_overs(state: Handle, device: DeviceId) -> bool:
    """Check whether a claim on a device has outlived its pod."""
    holds = state.ledger.occupancy(device).holds
    return any(_is_left_over(state, (hold.namespace, hold.claim)) for hold in holds)


def _is_left_over(state: Handle, key: ClaimKey) -> bool:
    """Check whether the pod that owns a claim has ended. Kubernetes deallocates such a claim in a moment."""
    claim = state.claims.get(key)
    return claim is not None and bool(claim.owner_pod) and not state.live_pods(claim)


def _ends_soon(state: Handle, pod: Pod, now: float) -> bool:
    if not (pod.claims and pod.meta.deleting) or state.faults.is_stuck(pod, now):
        return False
    return is_released(pod) or (parse_time(pod.meta.deletion_time) or inf) <= now + state.options.reopen_after
