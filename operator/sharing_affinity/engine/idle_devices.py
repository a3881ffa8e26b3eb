"""Says why devices of a driver with `allocationPolicy: Spread` are idle while pods share others.

The placement of each sharing pod is simulated again. If a pod would get an idle device, the pods are only
badly distributed, and the driver's devices get no reason. So the answer comes from the code that decides.
"""

from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import IntEnum, auto
from functools import cache, partial
from itertools import islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError, device_use
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.core.storage import NO_STORAGE
from sharing_affinity.engine.core import Engine
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.placement.candidates.extra_devices import SpreadLimit
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.ranking.least_used import LeastUsed
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.reports.capacity import Availability, DeviceUse, device_uses
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import TooManySignatures
from sharing_affinity.engine.types import PodKey

_WORKLOADS: Final = 100
"""Maximum number of workloads to try, those on the most crowded devices first."""


class Why(IntEnum):
    """The reasons why a device stays idle.

    If pods have different reasons, the first in this list is reported.
    """

    PENDING_POD = auto()
    MAX_EXTRA_DEVICES = auto()
    WHOLE_DEVICES = auto()
    LOCK_LIMIT = auto()
    LEAVING_NODE = auto()
    RESERVATION = auto()
    UNSUITABLE = auto()


class IdleReason(NamedTuple):
    why: Why
    pod: PodKey = ("", "")
    """The pending pod."""
    limit: str = ""
    """The value of `maxExtraDevices`."""


def why_idle(engine: Engine, now: float) -> dict[DeviceId, IdleReason]:
    """Return the reason for each device that `allocationPolicy: Spread` leaves idle while pods share others.

    Waits for the CEL evaluations that this needs.
    """
    engine.placer.read_pending_pods(engine.extract)
    return final_answer(partial(idle_reasons, engine.state, engine.placer, now), engine.extract)


def idle_reasons(state: ClusterState, placer: Placer, now: float) -> dict[DeviceId, IdleReason]:
    """Return the reason why each idle device of a driver with `allocationPolicy: Spread` stays idle.

    One pod of each workload that shares a device is placed again in a simulation. If such a pod would take an
    idle device, the driver's devices get no reason. Raises `NotReady`.
    """
    found: dict[DeviceId, IdleReason] = {}
    if not state.options.scoring:
        return found
    for driver in sorted(state.spreading):
        uses = list(device_uses(state, [pool.id for pool in state.pool_cache.published_by(driver)]))
        idle = [use for use in uses if use.availability is Availability.CLEAN]
        if not idle:
            continue
        reasons: dict[DeviceId, IdleReason] = {}
        for mover in islice(_sharing(state, uses), _WORKLOADS):
            if (own := mover and _reasons_of(state, placer, mover, idle, now)) is None:
                break
            reasons = {device: min(reason, reasons.get(device, reason)) for device, reason in own.items()}
        else:
            found |= reasons
    return found


def _sharing(state: ClusterState, uses: Sequence[DeviceUse]) -> Iterator[Mover | None]:
    """Yield a pod of each workload on a shared device, or None for a claim whose pod is not known."""
    seen: set[Hashable] = set()
    for use in sorted(uses, key=lambda use: -len(use.occupancy.holds)):
        claims = dict.fromkeys((hold.namespace, hold.claim) for hold in use.occupancy.holds)
        if len(claims) < 2:
            continue
        for claim in claims:
            pod = min(state.users_of(claim), key=lambda pod: pod.key, default=None)
            if pod is None:
                yield None
            elif (workload := (workload_of(pod) or pod.key, pod.owner_uid)) not in seen:
                seen.add(workload)
                yield Mover(_without_volumes(pod), tuple(state.claims_of(pod)))


def _without_volumes(pod: Pod) -> Pod:
    """Return the pod without its volumes. Callers may not know the volumes, and the pod would fit nowhere."""
    return replace(pod, volumes=(), storage=NO_STORAGE)


def _reasons_of(
    state: ClusterState, placer: Placer, mover: Mover, idle: Sequence[DeviceUse], now: float
) -> dict[DeviceId, IdleReason] | None:
    """Simulate the placement of a pod, and return why it takes none of the ``idle`` devices.

    Returns None if the pod would take an idle device, or cannot be placed with the known objects.
    """
    with suppress(Abort, NodeError, TooManySignatures), Scenario(state, placer) as world:
        world.leave(*mover)
        attempt = world.attempt(mover, now)
        choice = partial(choose, state, placer.reader)
        if attempt is None or not (winner := best_fitting(attempt, choice(attempt.pod_claims))):
            return None
        chosen = {one.candidate.id for one in device_use.holding(winner.solution.results)}
        if any(use.id in chosen for use in idle):
            return None
        least_used = LeastUsed(attempt, choice(attempt.pod_claims))
        anywhere = IdleReason(Why.UNSUITABLE)  # the pod prefers its node, or a device in use
        if winner.spared:
            anywhere = IdleReason(Why.PENDING_POD, winner.spared)
        elif least_used.is_near_limit():
            anywhere = IdleReason(Why.LOCK_LIMIT)
        usable = cache(lambda name: _usable_on(attempt, state.nodes[name]))
        reasons = {}
        for use in idle:
            node = state.nodes.get(use.node, winner.node)
            if use.id in state.reservations.by_device:
                reasons[use.id] = IdleReason(Why.RESERVATION)
            elif least_used.is_leaving(node):
                reasons[use.id] = IdleReason(Why.LEAVING_NODE)
            elif use.id not in usable(node.name):
                reasons[use.id] = IdleReason(Why.UNSUITABLE)
            elif limit := least_used.limit_on(use.id, node):
                reasons[use.id] = min(anywhere, _reason_of(limit))
            else:
                reasons[use.id] = anywhere
        return reasons
    return None


def _reason_of(limit: SpreadLimit) -> IdleReason:
    if limit.limit is None:
        return IdleReason(Why.WHOLE_DEVICES)
    return IdleReason(Why.MAX_EXTRA_DEVICES, limit=str(limit.limit))


def _usable_on(attempt: Attempt, node: Node) -> set[DeviceId]:
    """Return the devices of a node that match the pod's requests, if the pod fits on that node.

    For a pod with a lock limit, only the node's filters are checked, and no devices are searched.
    """
    if attempt.fits(node) and (attempt.headroom or attempt.search(node)):
        return set(attempt.matching_devices(node))
    return set()
