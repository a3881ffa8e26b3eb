"""Says which of the operator's :mod:`limits` keeps it from moving pods for a pending pod, and for how long.

The pod gets that as the start of its message. Other tenants read it, so it names no object.

A command lacks the operator's memory, and would promise moves that never come. So it reads the messages
of the pending pods, and plans no move for a pod of which the operator has said that nothing moves.
"""

import re
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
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
from sharing_affinity.engine.features.room_planner.planner import Group
from sharing_affinity.engine.features.room_planner.survey import Survey
from sharing_affinity.engine.features.take_back.limits import IN_VAIN, Limits
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import PodKey

TIMED: Final = (Variant.MOVE_LIMIT, Variant.MOVE_FAILED)
"""The findings that follow from the operator's memory, and name the time of their end."""
_GROUPS: Final = 256
"""The most groups that are told which limit is in their way."""
_QUOTA_CHECKS: Final = 8
_REFUSALS: Final = 8
"""The most nodes on which a pending pod is tried in vain as if they were empty."""
_OUTDATED_AFTER: Final = 3
"""Within so many retries after the end of a pause, the operator has planned again and written the result."""


class Pauses:
    def __init__(self, state: Handle, limits: Limits) -> None:
        self._state, self._limits = state, limits
        self.found: dict[Hashable, Finding] = {}
        """By group of equal pending pods, the result of the last plan."""
        self._told: Mapping[PodKey, Finding | None] = {}
        self.is_imitated = False
        """Whether the engine is that of a command."""

    def take_over(self, told: Mapping[PodKey, Finding | None]) -> None:
        """Let a command follow the operator. ``told`` has the pause of each pod that it has answered."""
        self._told, self.is_imitated = told, True

    def told_to(self, group: Group) -> Finding | None:
        """Return the operator's word that nothing moves for a group. Its first pod has the latest message."""
        told = self._told
        return next((told[pod.key] for pod in group.pods if pod.key in told), None) if told else None

    def of(self, key: PodKey) -> Finding | None:
        """Return the limit or the failed move because of which no pod moves for a pending pod."""
        pause = self.found.get(self._state.likeness(key))
        return pause if pause and pause.variant in TIMED else None

    def find(self, survey: Survey, groups: Sequence[Group], now: float) -> dict[Hashable, Finding]:
        """Find the groups, among these without moves, that the limits keep waiting."""
        found = {group.like: self.told_to(group) for group in groups}
        exhausted = self._limits.exhausted_namespaces()
        if exhausted or self._limits.failures(now):
            for like, (pod, *_) in groups[:_GROUPS]:
                found[like] = self.found.get(like)
                with suppress(NotReady):
                    found[like] = self._in_the_way(survey, pod, exhausted.get(pod.meta.namespace), now)
        return {like: pause for like, pause in found.items() if pause}

    def _in_the_way(self, survey: Survey, pod: Pod, barred_until: float | None, now: float) -> Finding | None:
        state = self._state

        def could_use(devices: Iterable[tuple[str, DeviceId]]) -> bool:
            return bool(
                state.placer.attempt(pod.key, now, lambda one: any(usable_devices(state, devices, one)))
            )

        if barred_until is not None:
            limit = Variant.MOVE_LIMIT(moves=IN_VAIN, until=format_time(ceil(barred_until)))
            return limit if could_use((source.node, source.id) for source in survey.sources) else None
        for workload, failure in self._limits.failures(now):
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
            is_outdated = until is not None and now >= until + _OUTDATED_AFTER * durations.TAKE_BACK_RETRY
            return None if is_outdated else kind(**found.groupdict())
    return None
