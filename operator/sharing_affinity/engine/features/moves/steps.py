"""The steps of a move whose new pod starts first.

1. The old pod is *released* from its ReplicaSet, which creates the new pod (`api/stored/moves.py`).
2. The operator gives the new pod the destination of the move. Only then may the next move of the Deployment
   begin, up to `Controller.moves_at_once`.
3. When the new pod *works*, the old pod is evicted. A pod works when it is available. If neither a probe nor
   `minReadySeconds` gives that a meaning, it also has to pass a *trial*: a minute without a restart.
4. The old pod returns to its ReplicaSet if the new pod gets another node or none, crashes, or misses the
   deadline. It also returns if it opts out, or if a further replica would have to wait for the move.

The moves of one ReplicaSet end together, because each was judged as if the earlier ones succeed. Each step
follows from the objects. So any process can take it, and two processes agree on it.
"""

from collections.abc import Collection, Sequence
from enum import Enum, auto
from math import inf
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.stored.moves import OpenMove
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.setbacks import Setback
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
    setback: Setback = Setback.OTHER

    @property
    def is_lasting(self) -> bool:
        """Whether another attempt would probably fail too."""
        return self.setback in (Setback.CRASH, Setback.OVERDUE)


def may_begin(pod: Pod, replicas: Replicas, released: Collection[Pod], at_once: int) -> bool:
    """Check that a pod may be released: it is ready, and has fewer than ``at_once`` ``released`` siblings."""
    return (
        len(released) < at_once
        and _is_steady(pod, replicas)
        and any(one.ready for one in replicas.live if one.meta.uid == pod.meta.uid)
    )


def may_evict_first(pod: Pod, replicas: Replicas, released: Collection[Pod], now: float) -> bool:
    """Check that a pod may end before its replacement starts: all replicas are available, and none moves."""
    return not released and _is_steady(pod, replicas) and replicas.is_whole(now)


def _is_steady(pod: Pod, replicas: Replicas) -> bool:
    """Check that a controller has this pod, and just the pods that it wants, each with a node."""
    is_replica = any(one.meta.uid == pod.meta.uid for one in replicas.live)
    return is_replica and len(replicas.pods) == replicas.wanted and replicas.is_bound()


def trial_of(pod: Pod, replicas: Replicas) -> float:
    """Return the seconds for which a pod like this has to be available before it counts as working."""
    return 0.0 if pod.replica.is_probed or replicas.min_ready else durations.MOVE_TRIAL


def works(pod: Pod, replicas: Replicas, now: float) -> bool:
    wait = replicas.min_ready + trial_of(pod, replicas)
    return pod.ready and (not wait or (parse_time(pod.replica.ready_since) or inf) + wait < now)


def crash_of(pod: Pod, replicas: Replicas) -> str:
    """Say how a new pod has crashed, as a clause on the old one. A probed pod may restart as it starts."""
    if pod.crash_loops:
        return f"its replacement {pod.meta.name} is in CrashLoopBackOff"
    if pod.replica.restarts and trial_of(pod, replicas):
        return f"its replacement {pod.meta.name} has restarted, and has no readiness probe"
    return ""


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
    by_age = replicas._replace(pods=sorted(replicas.pods, key=lambda pod: (pod.meta.created, pod.key)))
    moves = {old.meta.uid: old.move for old in olds if old.move}
    matched: dict[str, Pod] = {}
    for uid in sorted(moves, key=lambda uid: len(new_pods(moves[uid], replicas))):
        candidates = (*replacements(moves[uid], by_age), *new_pods(moves[uid], by_age))
        if pod := next((one for one in candidates if one not in matched.values()), None):
            matched[uid] = pod
    return matched


def next_step(olds: Collection[Pod], replicas: Replicas, deadline: float, now: float) -> NextStep:
    """Return the next step for the released pods of one ReplicaSet: wait, evict them, or undo their moves.

    A move may store a deadline that is earlier than ``deadline``.
    """
    if opted_out := next((old for old in olds if old.stays), None):
        return NextStep(MoveStep.UNDO, f"an annotation of pod {opted_out.meta.name} now forbids the move")
    moves, matched = list(map(move_of, olds)), replacement_of_each(olds, replicas)
    placed = {
        old.meta.uid: new
        for old in olds
        if (new := matched.get(old.meta.uid)) and new in replacements(move_of(old), replicas)
    }
    for new in placed.values():
        if crash := crash_of(new, replicas):
            return NextStep(MoveStep.UNDO, crash, Setback.CRASH)
    for old in olds:
        if failure := _failure(move_of(old), replicas, now, is_placed=old.meta.uid in placed):
            return failure
    are_placed = len(placed) == len(olds)
    if are_placed and all(works(new, replicas, now) for new in placed.values()):
        return NextStep(MoveStep.EVICT)
    if now <= earliest_deadline(moves, deadline):
        return NextStep(MoveStep.AWAIT_AVAILABLE if are_placed else MoveStep.AWAIT_NODE)
    problem = "was not available" if are_placed else "got no node"
    return NextStep(MoveStep.UNDO, f"its replacement {problem} in time", Setback.OVERDUE)


def earliest_deadline(moves: Collection[OpenMove], latest: float) -> float:
    return min([latest, *(move.deadline for move in moves if move.deadline)])


def move_of(released: Pod) -> OpenMove:
    assert released.move is not None
    return released.move


def among(pods: Sequence[Pod], others: Collection[Pod]) -> list[Pod]:
    """Select the ``pods`` that are among ``others``, in whichever version."""
    uids = {pod.meta.uid for pod in others}
    return [pod for pod in pods if pod.meta.uid in uids]


def lacks_claim(pod: Pod) -> bool:
    return not all(entry.claim or entry.not_needed for entry in pod.claims)


def _failure(move: OpenMove, replicas: Replicas, now: float, *, is_placed: bool) -> NextStep | None:
    """Return the step that undoes a move if a new pod cannot get its place, or else None.

    After a scale-up, the old pod takes the place of a pod that waits.
    """
    new = new_pods(move, replicas)
    if not is_placed and len(replicas.live) >= replicas.wanted:
        if not new:
            return NextStep(MoveStep.UNDO, "its workload changed during the move")
        if all(pod.node_name for pod in new):
            return NextStep(MoveStep.UNDO, "its replacement got another node than planned")
    for pod in (one for one in new if not one.node_name):
        is_late = now > (parse_time(pod.meta.created) or now) + durations.MOVE_GATE_WAIT
        if is_late and pod.gates:
            reason = f"scheduling gate {pod.gates[0]} holds a further pod"
            return NextStep(MoveStep.UNDO, reason, Setback.QUOTA)
        if is_late and lacks_claim(pod):
            reason = "a further pod gets no ResourceClaim, as when a ResourceQuota is used up"
            return NextStep(MoveStep.UNDO, reason, Setback.QUOTA)
        if pod.told:  # before an autoscaler adds a node for it
            subject = "a further replica" if is_placed else "its replacement"
            return NextStep(MoveStep.UNDO, f"the operator found no device for {subject}")
    return None
