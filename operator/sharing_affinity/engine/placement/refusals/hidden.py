"""Finds a device that a refused pod would get without its node selector and required node affinity."""

from dataclasses import replace

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt, LiveAttempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.nodes.domains import HOSTNAME
from sharing_affinity.nodes.fit import selects


def hidden_device(attempt: Attempt) -> Finding | None:
    """Return a finding that names a device which only the pod's node selector or node affinity rules out.

    Another host that meets the pod's other rules is the best example, so it is tried first. Returns None if
    there is no such device. Raises `Abort` and `NotReady`.
    """
    state, reader, pod = attempt.state, attempt.reader, attempt.pod
    if not pod.node_selector and pod.node_affinity is None:
        return None
    relaxed = [replace(pod, node_selector={}, node_affinity=None)]
    if HOSTNAME in pod.node_selector:
        others = {label: value for label, value in pod.node_selector.items() if label != HOSTNAME}
        relaxed.insert(0, replace(pod, node_selector=others))
    for pod_claims in (replace(attempt.pod_claims, pod=one) for one in relaxed):
        probe = LiveAttempt(state, reader, pod_claims, attempt.now)
        winner = best_fitting(probe, choose(state, reader, pod_claims))
        if winner is not None:
            return None if selects(pod, winner.node) else _describe(attempt, pod, winner)
    return None


def _describe(attempt: Attempt, pod: Pod, winner: Winner) -> Finding | None:
    chosen = (one for claim in winner.solution.results for one in claim if not one.leaf.spec.admin)
    if (device := next((one.candidate.id for one in chosen), None)) is None:
        return None
    node, occupancy = winner.node, attempt.state.ledger.occupancy(device)
    held = "is locked to the same values" if occupancy.keys else "has room"
    names = {
        "node": node.name,
        "device": "/".join(device[1:]),
        "state": held if occupancy.holds else "is clean",
    }
    labels = ", ".join(sorted(k for k, value in pod.node_selector.items() if node.labels.get(k) != value))
    if pod.node_affinity is None or pod.node_affinity.matches(node.name, node.labels):
        return Cause.HIDDEN_BY_SELECTOR(labels=labels, **names)
    return Cause.HIDDEN_BY_AFFINITY(also=f", like its node selector ({labels})," if labels else "", **names)
