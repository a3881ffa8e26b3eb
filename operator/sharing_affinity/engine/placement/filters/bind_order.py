"""Delays a pod whose node satisfies its spread or affinity only after earlier pods are bound.

kube-scheduler checks required spread and affinity against the pods that it has placed, in its own order. It
refuses the second pod of a zone while the first pod of another zone is still in its queue, or waits for
its victims.
"""

from math import inf

from sharing_affinity.api import Node
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import hints
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.types import NotServed, PodKey, Reason
from sharing_affinity.nodes import namespaces_around


def wait(attempt: Attempt, node: Node) -> NotServed | None:
    """Return a decision to wait if the pod fits the node only after earlier pods are bound, and else None.

    The pods of a PodGroup are bound together, so they never wait.
    """
    state, pod = attempt.state, attempt.pod
    if (
        not attempt.neighbours.matter
        or not (state.options.bind_wait or state.reservations.by_preemptor)
        or pod.group
    ):
        return None
    deadlines: list[float] = []

    def is_binding(key: PodKey) -> bool:
        if state.reservations.awaits_victims(state.pods[key]) and not state.is_served(state.pods[key]):
            deadlines.append(inf)  # its bind, or the end of its plan, gives a hint
            return True
        if not state.options.bind_wait:
            return False
        claims = filter(None, (state.claims.get((key[0], entry.claim)) for entry in state.pods[key].claims))
        times = (parse_time(found.timestamp) for found in map(state.allocation_of, claims) if found)
        deadline = max(filter(None, times), default=0.0) + state.options.bind_wait
        if deadline > attempt.now:
            deadlines.append(deadline)
        return deadline > attempt.now

    if not attempt.neighbours.needs_bind(node, is_binding):
        return None
    awaited = frozenset(hints.neighbours(namespace) for namespace in namespaces_around(pod))
    return NotServed(
        Reason.WAITING, Cause.EARLIER_BINDS(), awaited, until if (until := min(deadlines)) < inf else None
    )
