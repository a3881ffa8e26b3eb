"""Says which waiting pod could have which device at one moment of a record, and how long such a state lasts.

The answers are cautious. A device that may be closed for a pod, or kept for a restart, is never free.
"""

import json
from collections.abc import Callable, Iterator
from functools import cached_property
from itertools import pairwise
from math import inf
from typing import Any, NamedTuple

from harness.real_controllers import progress
from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.moves import PLAN, Move, moves_of
from harness.real_controllers.record import (
    WORKLOADS,
    Record,
    app_of,
    condition,
    cores_of,
    devices_of,
    ends,
    name_of,
    namespace_of,
    node_of,
    nodes_of,
    owner_of,
    priority_of,
    subnet_of,
    uid_of,
)
from harness.real_controllers.sick.steps import OVERTAKING, QUEUE, QUEUE_PRIORITY
from harness.real_controllers.steps import HALF, NODE_CPU

Json = dict[str, Any]

SAFE_WAIT = 4
"""The operator's `--cool-down` in seconds. Taking an allocation back lasts at most that long."""
PINNED = 10 * SAFE_WAIT
"""Seconds for which a pod that gave way may only return to its node, unless kube-scheduler refuses it."""
MARGIN = 40
"""Beats in which the operator must act. They take ten seconds on an idle machine."""
_STRIDE = 4
"""Beats between the moments at which `lasting` looks for a state."""


class Holder(NamedTuple):
    """A pod whose claim has a shared device. The pod may be gone already."""

    pod: Json
    node: str
    device: str


class Moment:
    """The cluster just before a resourceVersion."""

    def __init__(self, record: Record, version: float) -> None:
        self.record, self.version = record, version
        self.pods = {uid_of(pod): pod for pod in record.before("Pod", version)}
        self.claims = [claim for claim in record.before("ResourceClaim", version) if subnet_of(claim)]
        self.open_nodes = record.open_nodes(version)

    @cached_property
    def holders(self) -> list[Holder]:
        lives = self.record.lives("Pod")
        return [
            Holder(self.pods.get(owner_of(claim)) or lives[owner_of(claim)][-1].body, node, device)
            for claim in self.claims
            for _, node, device in devices_of(claim)
            if owner_of(claim) in lives
        ]

    @cached_property
    def waiters(self) -> list[Json]:
        """The pending pods whose claim has an accepted value and no device."""
        spec = bounds.spec_at(self.record, self.version)
        claims = (one for one in self.claims if not devices_of(one) and bounds.accepts(spec, subnet_of(one)))
        pods = filter(None, (self.pods.get(owner_of(claim)) for claim in claims))
        return [pod for pod in pods if not node_of(pod) and not ends(pod)]

    def is_unbound(self, pod: Json) -> bool:
        return uid_of(pod) in self.pods and not node_of(pod) and not ends(pod)

    def plan_of(self, pod: Json) -> Json:
        return json.loads(condition(pod, PLAN).get("message", "{}")) if self.is_unbound(pod) else {}

    def nodes_for(self, pod: Json, leaves: Callable[[Json], bool] = lambda _: False) -> set[str]:
        """Return the nodes on which a pod could have a device, without the holders that pass ``leaves``."""
        allowed = self.open_nodes & progress.allowed_nodes(self.record, pod, self.version)
        if (loss := self.last_loss(pod)) and not self._may_move(pod, loss[0]):
            allowed &= loss[1]
        return {
            node
            for node in allowed
            if self.fits(pod, node, [one for one in self.holders if not leaves(one.pod)])
            and not self._is_promised(node, pod)
        }

    def fits(self, pod: Json, node: str, holders: list[Holder]) -> bool:
        setting, here = self.record.setting(pod), [one for one in holders if one.node == node]
        if not self.has_cpu(pod, node, here):
            return False
        if HALF not in setting[-1]:
            return self._can_join(setting, here, self.record.slots)
        halves = [[one for one in here if one.device == f"{HALF}{number}"] for number in range(2)]
        is_split = sum(map(len, halves)) == len(here)
        return is_split and any(self._can_join(setting, one, self.record.slots // 2) for one in halves)

    def has_cpu(self, pod: Json, node: str, holders: list[Holder]) -> bool:
        beside = {uid: one for uid, one in self.pods.items() if node_of(one) == node}
        beside |= {uid_of(one.pod): one.pod for one in holders if one.node == node} | {uid_of(pod): pod}
        return sum(map(cores_of, beside.values())) <= float(NODE_CPU)

    def _can_join(self, setting: object, holders: list[Holder], slots: int) -> bool:
        return len(holders) < slots and all(self.record.setting(one.pod) == setting for one in holders)

    # --- allocations that give way ---

    def last_loss(self, pod: Json) -> tuple[int, set[str]] | None:
        """Return when and on which node the pod's claim was last cleared."""
        claims = (one for one in self.claims if owner_of(one) == uid_of(pod))
        losses = [
            (after.version, nodes_of(before.body))
            for claim in claims
            for before, after in pairwise(self.record.lives("ResourceClaim")[uid_of(claim)])
            if after.version < self.version and devices_of(before.body) and not devices_of(after.body)
        ]
        return losses[-1] if losses else None

    def _may_move(self, pod: Json, cleared: int) -> bool:
        """Tell whether kube-scheduler can refuse a loser again, or the operator no longer waits for that."""
        return not self.is_behind_for(pod) or deadline(self.record, cleared, PINNED) < self.version

    def is_behind_for(self, pod: Json) -> bool:
        """Tell whether kube-scheduler is kept from binding a pod. Some delays let important pods pass."""
        inputs = [one for one in self.record.inputs if one.began < self.version]
        healed = max(
            (one.ended for one in inputs if one.action == "catch_up" and one.ended < self.version), default=0
        )
        delays = [one.text for one in inputs if one.action == "fall_behind" and one.began > healed]
        is_important = priority_of(pod) > QUEUE_PRIORITY
        return any(not (is_important and text.endswith((QUEUE, OVERTAKING))) for text in delays)

    def keeps_its_device(self, pod: Json) -> bool:
        """Tell whether an unbound pod may be one that does not give way.

        Holders were evicted for it, it replaces a moved pod, or it is a loser that has waited for `PINNED`.
        """
        if (loss := self.last_loss(pod)) and self.record.seconds_after(loss[0], PINNED) < self.version:
            return True
        return any(
            uid_of(move.plan.waiter) == uid_of(pod)
            or (not move.plan.by_priority and app_of(move.victim) == app_of(pod))
            for move in self._moves
        )

    @cached_property
    def _moves(self) -> list[Move]:
        return [move for move in moves_of(self.record) if move.plan and move.version < self.version]

    # --- reservations and the lock limit ---

    @cached_property
    def _shares(self) -> list[Json]:
        """The ended pods of the workloads that lack a pod with devices. Their places may be kept."""
        record = self.record
        served = [
            app_of(one.pod) for one in self.holders if uid_of(one.pod) in self.pods and not ends(one.pod)
        ]
        short = {
            name_of(one)
            for kind in WORKLOADS
            for one in record.before(kind, self.version)
            if kind != "Job" and served.count(name_of(one)) < progress.size_of(record, one, self.version)
        }
        pods = (life[-1].body for life in record.lives("Pod").values() if app_of(life[0].body) in short)
        return [pod for pod in pods if node_of(pod) and record.first(pod, ends) < self.version]

    def _is_promised(self, node: str, pod: Json) -> bool:
        closers = [one for one in self.pods.values() if self.plan_of(one).get("node") == node]
        restarters = [one for one in self._shares if node_of(one) == node and app_of(one) != app_of(pod)]
        if any(one is not pod and priority_of(one) >= priority_of(pod) for one in closers + restarters):
            return True
        higher = (one for one in self.waiters if priority_of(one) > priority_of(pod))
        return any(self._waits_to_move_to(node, one) for one in higher)

    def _waits_to_move_to(self, node: str, pod: Json) -> bool:
        """Tell whether a loser would fit on another node, but is still tied to its own."""
        loss = self.last_loss(pod)
        if loss is None or node in loss[1] or self._may_move(pod, loss[0]):
            return False
        allowed = progress.allowed_nodes(self.record, pod, self.version)
        return node in allowed and self.fits(pod, node, self.holders)

    def has_headroom(self, pod: Json, is_displaced: bool = False) -> bool:
        """Tell whether the pod's namespace may lock a further device.

        For a pod whose workload has to leave a cordoned or lost node, the devices there do not count.
        """
        record, namespace = self.record, namespace_of(pod)
        limit = bounds.limit_of(bounds.spec_at(record, self.version), namespace)
        if limit == inf:
            return True
        devices = (bounds.counted_by if is_displaced else bounds.held_by)(record, namespace, self.version)
        kept = {
            (node_of(one), app_of(one) if record.features.counters else "")
            for one in self._shares
            if namespace_of(one) == namespace and (node_of(one) in self.open_nodes or not is_displaced)
        }
        plans = [one for one in self.pods.values() if one is not pod and self.plan_of(one)]
        return len(devices) + len(kept) + sum(namespace_of(one) == namespace for one in plans) < limit


State = Callable[[Moment, Json], object]
"""Tells whether something is true of a pod that has no node."""


def deadline(record: Record, version: float, seconds: float) -> float:
    """Return the resourceVersion some seconds and the margin later. A new operator begins both again."""
    due = record.shifted(record.seconds_after(version, seconds), MARGIN)
    starts = [ended for began, ended in record.operator_starts if version < ended and began < due]
    return deadline(record, max(starts), seconds) if starts else due


def lasting(record: Record, begins: State, lasts: State, seconds: float) -> Iterator[tuple[Json, int, Any]]:
    """Yield each pod for which a state begins, and another lasts without a gap until the `deadline`.

    Each pod comes with the resourceVersion of that beginning, and the answer of ``begins``.
    """
    kinds = ("Pod", "ResourceClaim", "Node", bounds.DRIVER)
    changes = sorted(one.version + 1 for kind in kinds for one in record.changes(kind))
    beats = [one for one in record.beats[::_STRIDE] if changes and one > changes[0]]
    gaps: dict[str, float] = {}

    def is_gap(version: float, uid: str) -> bool:
        moment = Moment(record, version)
        return not (
            uid in moment.pods and moment.is_unbound(moment.pods[uid]) and lasts(moment, moment.pods[uid])
        )

    for since in beats:
        if (due := deadline(record, since, seconds)) == inf:
            return
        moment = Moment(record, since)
        for uid, pod in moment.pods.items():
            if since < gaps.get(uid, 0) or not moment.is_unbound(pod) or not (found := begins(moment, pod)):
                continue
            moments = [due, since, *(one for one in reversed(changes) if since < one < due)]
            gap = next((one for one in moments if is_gap(one, uid)), inf)
            # No later beginning before a gap can last either.
            gaps[uid] = gap
            if gap == inf:
                yield pod, since, found
