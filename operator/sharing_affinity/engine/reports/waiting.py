"""Counts the waiting pods by driver and cause, and tells a shortage from a mistake.

A refused pod has a reason for each node. The node on which the pod came closest to a device decides: a pod
that one node would take after other pods have ended waits for a shortage, whatever the other nodes say.
"""

from collections.abc import Iterator
from enum import StrEnum
from typing import Final, NamedTuple

from sharing_affinity.api import Pod, RequestSpec
from sharing_affinity.api.findings import Actor, Cause, Finding
from sharing_affinity.engine import hints
from sharing_affinity.engine.extension_points import Resort, help_before
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import NodeVerdict, NotServed, PodKey, Reason, Unplaced


class Category(StrEnum):
    """Says who or what has to act so that a pending pod can be placed."""

    SHORTAGE = "shortage"
    """The pod needs more devices or nodes, or other pods have to end."""
    USER = "user"
    """The owner has to change the pod or its claims."""
    DRIVER = "driver"
    ADMINISTRATOR = "administrator"
    TRANSIENT = "transient"
    """The wait ends by itself after a short time."""


class Waiting(NamedTuple):
    """A group of equal pending pods with one cause. ``pod`` is an example; ``driver`` is empty if unknown."""

    driver: str
    category: Category
    finding: Finding
    pods: int
    pod: PodKey


class Refused(NamedTuple):
    """All ``pods`` of a group that waits, with the ``cordon`` that keeps them waiting, if any.

    ``is_served``: the operator makes room for them.
    """

    group: Waiting
    pods: list[Pod]
    cordon: Finding | None
    is_served: bool


_OF_ACTOR: Final = {
    Actor.NOBODY: Category.SHORTAGE,
    Actor.OWNER: Category.USER,
    Actor.DRIVER: Category.DRIVER,
    Actor.ADMINISTRATOR: Category.ADMINISTRATOR,
}
_TRANSIENT: Final = (
    Cause.TAINTED_LATELY, Cause.COOL_DOWN, Cause.REFUSED_BEFORE, Cause.EARLIER_BINDS, Cause.FOREIGN_CLAIM,
    Cause.UNSETTLED, Cause.ROOM_KEPT, Cause.GAVE_WAY,
)  # fmt: skip
_REPELLED: Final = (Cause.POD_ANTI_AFFINITY, Cause.EXISTING_ANTI_AFFINITY, Cause.SPREAD)
"""The causes that come from anti-affinity and spread rules. A further node would satisfy these rules."""
OUTAGES: Final = (Cause.NODE_DOWN, Cause.STUCK_HOLDER)
"""The causes that an administrator has to fix, although the pod lacks a device as in any other shortage."""
_NO_ROOM: Final = (Cause.INSUFFICIENT, Cause.TOO_MANY_PODS)
_CROWDED: Final = (*_NO_ROOM, Cause.HOST_PORTS, Cause.VOLUME_LIMIT, *_REPELLED)
_CLOSEST_FIRST: Final = (
    # The pod passed the checks of the node, and its claim suits a device.
    Cause.TAINTED_LATELY, Cause.LOCK_LIMIT, *OUTAGES, Cause.LOCKED, Cause.NO_CAPACITY, Cause.IN_USE,
    Cause.KEPT_OUT, Cause.KEPT_FOR_SUCCESSORS, Cause.TOGETHER,
    # It passed the checks of the node.
    Cause.NOT_ACCEPTED,
    Cause.NO_KEYS, Cause.WITHHELD, Cause.NO_LOCK, Cause.UNKNOWN_LOCK, Cause.DEVICE_TAINT, Cause.NO_POOL,
    Cause.GATE_OFF, Cause.TOO_LARGE, Cause.REQUEST_POLICY, Cause.WITHDRAWN_DEVICE, Cause.TOO_FEW,
    Cause.IMPOSSIBLE_CONSTRAINT, Cause.ORDINARY_CLAIMS,
    # Only other pods keep it off the node.
    *_CROWDED, Cause.REFUSED_BEFORE, Cause.COOL_DOWN, Cause.GAVE_WAY,
)  # fmt: skip
_VAGUE: Final = (
    Cause.CLOSED, Cause.NOTHING_TO_JOIN, Cause.NEVER_ENOUGH, Cause.NO_MATCH, Cause.NODE_AFFINITY,
    Cause.NO_DEVICE,
)  # fmt: skip
"""Reasons of nodes that were not examined, or that were never meant for the pod."""
_RANK: Final = {
    cause: rank
    for rank, cause in enumerate(
        (*_CLOSEST_FIRST, *(c for c in Cause if c not in _CLOSEST_FIRST + _VAGUE), *_VAGUE)
    )
}
_NOBODY_ALLOCATES: Final = (Cause.MISSING_CLASS, Cause.NOTHING_PUBLISHED)
"""The causes for which a pod is left to kube-scheduler, although that finds no device either."""


def count_pending(state: ClusterState) -> int:
    """Count the pending pods, except for the pods that another scheduler can place alone."""
    others = sum(len(pods) for answer, pods, _ in state.pending.refused() if _is_foreign(answer))
    return len(state.pending) - others


def _is_foreign(answer: Unplaced | NotServed) -> bool:
    cause = answer.finding.cause if answer.finding is not None else None
    return answer.reason is Reason.NOT_OURS and cause is Cause.OTHER_SCHEDULER


def waiting_pods(state: ClusterState, namespace: str = "") -> Iterator[Waiting]:
    """Yield the refused pods, grouped by their last refusal. The state may change between two yields.

    With a ``namespace``, only its pods count.
    """
    groups = []
    for answer, pods, _ in state.pending.refused():
        if wanted := [key for key in pods if key[0] == namespace] if namespace else pods:
            groups.append((min(wanted), len(wanted), answer))
    drivers = _Drivers(state)
    for key, number, answer in groups:
        if (finding := _decisive(answer)) is not None:
            driver = drivers.of(key, answer, finding)
            category = _category(answer, finding.cause, driver)
            if (
                finding.cause is Cause.NO_GROUP_DEVICE
                and driver
                and any(s.selectors for s in _specs(state, key))
            ):
                category = Category.USER  # as without a node group
            yield Waiting(driver, category, finding, number, key)


def refused_groups(state: ClusterState) -> list[Refused]:
    """List the groups of equal refused pods, each with its cause and its pods."""
    refusals = {min(keys): (answer, keys) for answer, keys, _ in state.pending.refused()}
    found = []
    for group in waiting_pods(state):
        answer, keys = refusals[group.pod]
        pods = [state.pods[key] for key in keys]
        cordon = answer.diagnosis.cordon if isinstance(answer, Unplaced) else None
        is_served = group.category is Category.SHORTAGE and _gets_room(state, group.pod, pods)
        found.append(Refused(group, pods, cordon, is_served))
    return found


def _gets_room(state: ClusterState, first: PodKey, pods: list[Pod]) -> bool:
    """Check whether the operator moves or evicts other pods for a group of equal pods."""
    has_help = help_before(state.features, Resort.PREEMPTION, first) is not None
    return has_help or any(map(state.reservations.awaits_victims, pods))


def _specs(state: ClusterState, key: PodKey) -> Iterator[RequestSpec]:
    """Yield the device requests and subrequests of a pod's unallocated claims."""
    if key not in state.pods:
        return
    for claim in state.open_claims(state.pods[key]):
        yield from (spec for request in claim.requests for _, spec in request.alternatives())


def _decisive(answer: Unplaced | NotServed) -> Finding | None:
    """Return the main reason of a refusal: that of the node where the pod came closest to a device.

    Returns None if the pod is left to kube-scheduler, or has no final answer yet.
    """
    finding = answer.finding
    if isinstance(answer, NotServed):
        foreign = answer.reason is Reason.NOT_OURS and finding and finding.cause not in _NOBODY_ALLOCATES
        return None if foreign else finding
    diagnosis = answer.diagnosis
    reasons = [*map(_of_node, diagnosis.nodes), *(reason for reason, _ in diagnosis.rest)]
    if not reasons:
        return finding or (Cause.NO_DEVICE() if answer.reason is Reason.NO_NODE else None)
    closest = min(reasons, key=lambda reason: _RANK[reason.cause])
    if closest.cause in _CROWDED and answer.excluded.no_keys and not _awaits(answer, hints.shrunk("", ())):
        return Cause.NO_KEYS(keys="of the driver")  # the devices of full nodes are not examined
    return closest


def _of_node(verdict: NodeVerdict) -> Finding:
    """Return the reason why a node refused a pod.

    If one driver has a suitable device there and another has none, the reason is about the other driver.
    """
    served = {device.driver for device in verdict.devices if device.reason.cause is Cause.TOGETHER}
    if not served:
        return verdict.reason
    others = [device.reason for device in verdict.devices if device.driver not in served]
    return others[0] if others and verdict.reason not in others else verdict.reason


def _awaits(answer: Unplaced | NotServed, like: hints.Hint) -> bool:
    """Check whether a refused pod waits for a queueing hint of the same kind as ``like``."""
    return any(hint[0] == like[0] for hint in answer.hints)


def _category(answer: Unplaced | NotServed, cause: Cause, driver: str) -> Category:
    if cause is Cause.FAILED_EXTRACTOR and isinstance(answer, Unplaced) and answer.claim:
        return Category.USER  # the claim has a misspelt field
    if cause in _TRANSIENT:
        return Category.TRANSIENT
    if cause is Cause.NOTHING_PUBLISHED and driver:
        return Category.USER  # the driver has devices, so the selectors are at fault
    if cause is Cause.GANG_WITHOUT_ROOM:
        return Category.USER  # no member was refused by nodes, so each has a problem of its own
    if cause in _NO_ROOM and not _awaits(answer, hints.room_on("")):
        return Category.USER  # the pod is too large for an empty node
    return Category.SHORTAGE if cause in _REPELLED or cause in OUTAGES else _OF_ACTOR[cause.actor]


class _Drivers:
    """Finds the driver that a pod waits for."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._known: set[str] | None = None
        self._of_class: dict[str, str] = {}

    def of(self, key: PodKey, answer: Unplaced | NotServed, finding: Finding) -> str:
        if isinstance(answer, Unplaced):
            for verdict in answer.diagnosis.nodes:
                for device in verdict.devices:
                    if device.reason == finding:
                        return device.driver
        if finding.cause is not Cause.NO_CSI_DRIVER and (named := dict(finding.names).get("driver")):
            return named
        classes = (spec.device_class for spec in _specs(self._state, key))
        return next(filter(None, map(self._only_driver, classes)), "")

    def _only_driver(self, name: str) -> str:
        state = self._state
        if name not in self._of_class and name in state.classes:
            if self._known is None:
                self._known = {pool.driver for pool in state.pools.values() if pool.affinity}
            found = [d for d in self._known if state.device_index.may_match(state.classes[name], d)]
            self._of_class[name] = found[0] if len(found) == 1 else ""
        return self._of_class.get(name, "")
