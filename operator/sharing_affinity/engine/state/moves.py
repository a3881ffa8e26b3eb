"""The moves of the plans that repack, and the room that is kept for them.

While a plan owes a replica to a workload (:mod:`phases`), each waiting pod of that workload is the
*replacement*. It gets the place of the move, and no other pod gets that place.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.controllers import workload_of
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.engine.state import phases
from sharing_affinity.engine.state.past_moves import PastMoves
from sharing_affinity.engine.state.phases import Phase
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import RECENT, Lineage, Replicas, Workloads
from sharing_affinity.locks import DeviceId, Hold


class Mover(NamedTuple):
    """A pod as its replacement would be, and the claims that end with it."""

    pod: Pod
    claims: tuple[Claim, ...]


class Move(NamedTuple):
    mover: Mover
    node: str
    holds: tuple[tuple[DeviceId, Hold], ...]


class Place(NamedTuple):
    """The move of a replacement, once a leader has found it. ``binding``: the pod may go nowhere else."""

    moves: list[Move]
    binding: bool


@dataclass(slots=True, eq=False)
class Repacking:
    """The moves of one plan, in their order."""

    waiter: PodKey
    content: StoredPlan
    origins: frozenset[DeviceId]
    moves: tuple[Move, ...] = ()
    paused: bool = False
    lineages: dict[str, Lineage | None] = field(default_factory=dict)
    """The names of the controllers, by UID. They are needed also when no pod is left to show them."""
    announced: object = None
    """What waiting pods were last woken for."""
    fewest: int = 1 << 30
    """The number of victims that were left when the deadlines last began."""
    due_at: float = inf
    """Since when an eviction waits for its workloads to be read again."""


class Moves:
    def __init__(self, pods: PodTracker, workloads: Callable[[float], Workloads]) -> None:
        self._pods, self._workloads = pods, workloads
        self.past = PastMoves()
        self.active: list[Repacking] = []
        self.helps: dict[PodKey, bool] = {}
        """For the refused pods that were planned for: whether repacking will serve them."""
        self.revision = 0
        """Grows with each change of a pod."""
        self.moved = self.freed = 0
        """The pods that were evicted, and the devices that waiters have got, since the last review."""

    def begin(self, waiter: PodKey, content: StoredPlan) -> Repacking:
        earlier = (self.past.origins.get(victim, ()) for victim in content.victims)
        repacking = Repacking(waiter, content, frozenset(content.devices).union(*earlier))
        self.active.append(repacking)
        self.workloads(repacking)  # learns the names of the controllers while their pods exist
        return repacking

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        """A pod has changed."""
        self.revision += 1
        if self.helps and before is not None and (pod is None or pod.node_name):
            self.helps.pop(before.key, None)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self.past.origins.pop(before.meta.uid, None)
            before = None
        for repacking in self.active if before is None else ():
            if pod is not None and self.replaces(pod, repacking):
                self.past.origins[pod.meta.uid] = repacking.origins

    def workloads(self, repacking: Repacking, since: float = -inf) -> list[Replicas]:
        reader, lineages = self._workloads(since), repacking.lineages
        for uid, _ in repacking.content.replicas:
            lineages[uid] = lineages.get(uid) or reader.lineage(uid)
        return [
            reader.replicas(lineages[uid] or Lineage.by_uid(uid), had)
            for uid, had in repacking.content.replicas
        ]

    def phase(self, repacking: Repacking, now: float) -> Phase:
        return phases.phase(repacking.content, self.workloads(repacking), now)

    def refresh(self, now: float) -> None:
        """Have the workloads of all plans read again. They may have been scaled."""
        for repacking in self.active:
            self.workloads(repacking, now - RECENT)

    def remaining(self, repacking: Repacking) -> set[str]:
        return phases.remaining(repacking.content, self.workloads(repacking))

    def owed(self, repacking: Repacking) -> list[Replicas]:
        return phases.owed(repacking.content, self.workloads(repacking))

    def unplaced(self, repacking: Repacking) -> list[Replicas]:
        """The workloads whose replacement has no devices."""
        return [replicas for replicas in self.owed(repacking) if self.missing(replicas) > 0]

    def missing(self, replicas: Replicas) -> int:
        """The number of wanted pods that have no devices."""
        return replicas.wanted - sum(bool(p.node_name) or self._pods.is_served(p) for p in replicas.live)

    def goes_on(self, repacking: Repacking) -> bool:
        """Whether the waiter still needs the devices."""
        return not (repacking.content.has_failed or self._pods.is_served(self._pods.pods[repacking.waiter]))

    def open(self, repacking: Repacking) -> list[Move]:
        """The moves whose replacement needs its place: those under way, and then those to come."""
        remaining = self.remaining(repacking)
        coming = [move for move in repacking.moves if move.mover.pod.meta.uid in remaining]
        begun = {workload_of(move.mover.pod): move for move in repacking.moves if move not in coming}
        under_way = [begun[one.workload] for one in self.unplaced(repacking) if one.workload in begun]
        return under_way + coming if self.goes_on(repacking) else under_way

    def replaces(self, pod: Pod, repacking: Repacking) -> Replicas | None:
        """The workload of a waiting pod, if the plan owes it a replica."""
        if pod.node_name or not (pod.owner_uid and pod.claims):
            return None
        return next((one for one in self.owed(repacking) if one.workload == workload_of(pod)), None)

    def place_of(self, pod: Pod) -> Place | None:
        """None: the pod is no replacement. One place cannot bind all pods of a workload that grows."""
        for one in self.active:
            if (replicas := self.replaces(pod, one)) is not None and (missing := self.missing(replicas)) > 0:
                own = [move for move in self.open(one) if workload_of(move.mover.pod) == replicas.workload]
                return Place(own[:1], missing == 1 and not one.paused and self.goes_on(one))
        return None

    def kept_from(self, pod: Pod) -> list[Move]:
        """The moves whose room a pod cannot have. The waiter of a plan plays them itself."""
        kept: list[Move] = []
        for one in self.active if not pod.node_name else ():
            if pod.meta.uid in one.content.victims or self.replaces(pod, one):
                continue
            if one.content.has_failed:
                moves = self.open(one)
                kept += (*moves, *(Move(move.mover, one.content.node, ()) for move in moves))
            elif one.waiter != pod.key:
                kept += self.open(one)
        return kept

    def wake(self, repacking: Repacking) -> None:
        """Decide again on the pods that may be replacements, and on the waiter."""
        pods = (pod for replicas in self.workloads(repacking) for pod in replicas.live)
        for key in (repacking.waiter, *(pod.key for pod in pods if not self._pods.is_served(pod))):
            if key in self._pods.pending:
                self._pods.pending.put(self._pods.pods[key])
