"""The steps of a move whose new pod starts first.

1. The old pod is *released* from its ReplicaSet, which creates the new pod (`api/stored/moves.py`).
2. The operator gives the new pod the destination of the move. Only then may the next move of the Deployment
   begin, up to its `maxSurge`.
3. When the ReplicaSet has all its replicas available, its released pods are evicted.
4. If a new pod gets another node or none, or the deadline passes, the released pods return to the ReplicaSet.

The moves of one ReplicaSet end together, because each was judged as if the earlier ones succeed. Each step
follows from the objects. So any process can take it, and two processes agree on it.
"""

from collections.abc import Collection
from enum import Enum, auto
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.stored.moves import OpenMove
from sharing_affinity.engine import durations
from sharing_affinity.engine.workloads.reader import Replicas


class MoveStep(Enum):
    AWAIT_NODE = auto()
    AWAIT_AVAILABLE = auto()
    EVICT = auto()
    UNDO = auto()


class NextStep(NamedTuple):
    """The next step for the moves of a ReplicaSet.

    ``reason`` is a clause on why an old pod's move is undone.
    """

    step: MoveStep
    reason: str = ""
    lacks_quota: bool = False
    """Whether the new pod could start if fewer pods ran."""


def may_begin(pod: Pod, replicas: Replicas, released: Collection[Pod], at_once: int, now: float) -> bool:
    """Check that a pod may start to move: its workload is steady, with fewer than ``at_once`` open moves.

    The ``released`` pods stand in for new pods that are not available yet.
    """
    if len(released) >= at_once or all(one.meta.uid != pod.meta.uid for one in replicas.live):
        return False
    if len(replicas.pods) != replicas.wanted or not replicas.is_bound():
        return False
    return replicas._replace(wanted=replicas.wanted - sum(old.ready for old in released)).is_whole(now)


def new_pods(move: OpenMove, replicas: Replicas) -> list[Pod]:
    """List the pods that a ReplicaSet has created since a move began."""
    return [pod for pod in replicas.live if move.is_new(pod.meta.uid)]


def replacements(move: OpenMove, replicas: Replicas) -> list[Pod]:
    """List the pods that a ReplicaSet has created since a move began, and that are bound to its new node.

    If the move names no destination, any node counts.
    """
    bound = [pod for pod in new_pods(move, replicas) if pod.node_name]
    return [pod for pod in bound if move.destination is None or pod.node_name == move.destination.node]


def replacement_of_each(olds: Collection[Pod], replicas: Replicas) -> dict[str, Pod]:
    """Match released pods, by UID, each with a new pod of its own: if possible, one on the planned node.

    The replacement of a later move is new for the earlier moves too, so the last move chooses first.
    """
    by_age = replicas._replace(pods=sorted(replicas.pods, key=lambda pod: pod.meta.created))
    moves = {old.meta.uid: old.move for old in olds if old.move}
    matched: dict[str, Pod] = {}
    for uid in sorted(moves, key=lambda uid: len(new_pods(moves[uid], replicas))):
        candidates = (*replacements(moves[uid], by_age), *new_pods(moves[uid], by_age))
        if pod := next((one for one in candidates if one not in matched.values()), None):
            matched[uid] = pod
    return matched


def next_step(moves: Collection[OpenMove], replicas: Replicas, deadline: float, now: float) -> NextStep:
    """Return the next step for the open moves of one ReplicaSet: wait, evict the old pods, or undo.

    A move may store a deadline that is earlier than ``deadline``.
    """
    unplaced = [move for move in moves if not replacements(move, replicas)]
    for move in unplaced:
        if failure := _failure(move, replicas, now):
            return failure
    if not unplaced and replicas.is_whole(now):
        return NextStep(MoveStep.EVICT)
    if now <= earliest_deadline(moves, deadline):
        return NextStep(MoveStep.AWAIT_NODE if unplaced else MoveStep.AWAIT_AVAILABLE)
    if unplaced:
        return NextStep(MoveStep.UNDO, "its replacement got no node in time")
    return NextStep(MoveStep.UNDO, "its workload was not available in time")


def earliest_deadline(moves: Collection[OpenMove], latest: float) -> float:
    return min([latest, *(move.deadline for move in moves if move.deadline)])


def _failure(move: OpenMove, replicas: Replicas, now: float) -> NextStep | None:
    """Return the step that undoes a move if no replacement will reach its destination, or else None."""
    new = new_pods(move, replicas)
    if len(replicas.live) >= replicas.wanted:
        if not new:
            return NextStep(MoveStep.UNDO, "its workload changed during the move")
        if all(pod.node_name for pod in new):
            return NextStep(MoveStep.UNDO, "its replacement got another node than planned")
    for pod in new:
        if pod.gates and now > (parse_time(pod.meta.created) or 0.0) + durations.MOVE_GATE_WAIT:
            return NextStep(
                MoveStep.UNDO, f"scheduling gate {pod.gates[0]} holds a further pod", lacks_quota=True
            )
        if pod.told and not pod.node_name:  # before an autoscaler adds a node for it
            return NextStep(MoveStep.UNDO, "the operator found no device for its replacement")
    return None
