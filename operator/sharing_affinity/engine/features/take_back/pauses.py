"""Says which of the operator's :mod:`limits` keeps it from moving pods for a pending pod, and for how long.

The pod gets that as the start of its message. Other tenants read it, so it names no object.

A command lacks the operator's memory, and would promise moves that never come. So it reads the messages
of the pending pods, and plans no move for a pod of which the operator has said that nothing moves.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from math import ceil
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.parsing.reader import format_time, parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves import quotas
from sharing_affinity.engine.features.room_planner.survey import Survey
from sharing_affinity.engine.features.take_back.limits import IN_VAIN, Limits
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt

TIMED: Final = (Variant.MOVE_LIMIT, Variant.MOVE_FAILED)
"""The findings that follow from the operator's memory, and name the time of their end."""
_QUOTA_CHECKS: Final = 8
_REFUSALS: Final = 8
"""The most nodes on which a pending pod is tried in vain as if they were empty."""
_OUTDATED_AFTER: Final = 3 * durations.TAKE_BACK_RETRY
"""The seconds from the end of a pause until the operator has planned again, and has written the result."""


def pause_for(state: Handle, limits: Limits, survey: Survey, pod: Pod, now: float) -> Finding | None:
    """Return the limit that is in the way of a pending pod for which no move was found. Raises `NotReady`."""

    def could_use(devices: Iterable[tuple[str, DeviceId]]) -> bool:
        return bool(state.placer.attempt(pod.key, now, lambda one: any(usable_devices(state, devices, one))))

    if (until := limits.exhausted_namespaces().get(pod.meta.namespace)) is not None:
        is_in_the_way = could_use((source.node, source.id) for source in survey.sources)
        return Variant.MOVE_LIMIT(moves=IN_VAIN, until=format_time(ceil(until))) if is_in_the_way else None
    for workload, failure in limits.failures(now):
        holders = state.workload_objects.pods_of(workload)
        if could_use((one.node_name, device) for one in holders for device in state.devices_of(one)):
            return Variant.MOVE_FAILED(setback=failure.setback, until=format_time(ceil(failure.until)))
    return None


def lack_quota(state: Handle, devices: Iterable[DeviceId]) -> bool:
    """Check whether the Deployments on these devices, or the first of them, all have no quota for a move."""
    replicas: dict[Ref, Pod] = {}
    for pod in (pod for device in devices for pod in state.pods_on(device)):
        if (workload := workload_of(pod)) and workload.kind == "Deployment":
            replicas.setdefault(workload, pod)
        if len(replicas) >= _QUOTA_CHECKS:
            break
    return bool(replicas) and all(quotas.refusing(state, pod, 1) for pod in replicas.values())


def usable_devices(
    state: Handle, devices: Iterable[tuple[str, DeviceId]], attempt: Attempt
) -> Iterator[DeviceId]:
    """Yield those of these devices that a pod could use, if no other pod were on their node."""
    usable: dict[str, Collection[DeviceId]] = {}
    refusals = 0
    for own_node, device in devices:
        name = own_node or next((holder.node_name for holder in state.pods_on(device)), "")
        if (node := state.nodes.get(name)) is None or refusals >= _REFUSALS:
            continue
        if name not in usable:
            usable[name] = () if attempt.fixed(node) else set(attempt.matching_devices(node))
            if usable[name] and not _fits_if_empty(attempt, node):
                usable[name], refusals = (), refusals + 1
        if device in usable[name]:
            yield device


def _fits_if_empty(attempt: Attempt, node: Node) -> bool:
    with suppress(Abort, NodeError):
        return attempt.fits_if_empty(node, search=True)
    return False


def read(message: str, now: float) -> Finding | None:
    """Return the finding with which the operator's message says that nothing moves, unless it is outdated."""
    kinds: Sequence[Cause | Variant] = (*TIMED, Variant.MOVES_LACK_QUOTA, Cause.PODS_CANNOT_MOVE)
    for kind in kinds:
        pattern = re.sub(r"\\\{(\w+)\\\}", r"(?P<\1>.+?)", re.escape(kind.text))
        if found := re.match(pattern + r"\. ", message):
            until = parse_time(found.groupdict().get("until", ""))
            return kind(**found.groupdict()) if until is None or now < until + _OUTDATED_AFTER else None
    return None
