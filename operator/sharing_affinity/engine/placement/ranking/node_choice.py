"""Chooses the node of a pod, in kube-scheduler's steps.

1. The pod's nominated node wins if it is feasible.
2. Otherwise the feasible node with the best :mod:`rank` wins. Without scoring, the first by name wins.
3. If no node is feasible, the node wins on which kube-scheduler's preemption does the least harm.

Four rules repeat the choice with fewer nodes or devices, and so count more than the rank. A node that is not
ready comes last. A device on which pods fail to start is avoided (:mod:`avoidance`). A namespace near its
limit of devices stays on the devices that it already uses (:mod:`thrift`). A pod that spreads over devices
leaves room for pending pods (:mod:`lookahead`), and packs while one needs a clean device
(:mod:`waiting_pods`).
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/schedule_one.go
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from sharing_affinity.allocator import Abort
from sharing_affinity.allocator.model import alternatives_of
from sharing_affinity.api import Node
from sharing_affinity.engine.placement.candidates.node_order import Choice, ordered
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.avoidance import Avoidance, is_to_avoid
from sharing_affinity.engine.placement.ranking.contest import Contest, Winner
from sharing_affinity.engine.placement.ranking.fullest import fullest_places, fullness
from sharing_affinity.engine.placement.ranking.least_used import least_used_of, spreads
from sharing_affinity.engine.placement.ranking.lookahead import leaving_room
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES
from sharing_affinity.engine.placement.ranking.thrift import best_within_limit, is_affordable
from sharing_affinity.engine.placement.ranking.waiting_pods import waiting_for_devices_of
from sharing_affinity.nodes.preemption import Victims


def best_fitting(attempt: Attempt, choice: Choice) -> Winner | None:
    """Choose a node that is feasible without preemption. A node that is not ready is the last choice."""
    return _leaving_room(attempt, choice, _best_live(attempt, choice))


def _leaving_room(attempt: Attempt, choice: Choice, first: Winner | None) -> Winner | None:
    if first is None or not spreads(attempt, choice):
        return first
    if not first.victims and (waiting := waiting_for_devices_of(attempt, first)):
        packing = attempt.packing()
        if packed := _best_live(packing, choice):
            first = _on_fullest_devices(packing, choice, packed)._replace(spared=waiting)
    return leaving_room(attempt, first, lambda *given: _best_live(*given) or _best_preempting(*given))


def _on_fullest_devices(attempt: Attempt, choice: Choice, first: Winner) -> Winner:
    """Swap a placement for one on fuller devices, if that is no worse for the pod in any other way."""
    state, headroom = attempt.state, attempt.headroom
    if attempt.pod.nominated_node or state.node_backoff.of(attempt.pod):
        return first
    for other in fullest_places(attempt.on_live_nodes(), choice):
        if fullness(state.ledger, other) <= fullness(state.ledger, first):
            break
        is_allowed = headroom is None or is_affordable(attempt, headroom, other.solution)
        if not is_allowed or is_to_avoid(attempt, other.solution):
            continue
        if Contest(attempt, choice).meets_preferences(other, first):
            return other
    return first


def _best_live(attempt: Attempt, choice: Choice) -> Winner | None:
    winner = _best_fitting(attempt, choice)
    if winner is not None and winner.node.meta.name in attempt.state.down_nodes:
        with suppress(Abort):  # an extractor fails on a node that the pod does not need
            return _best_fitting(attempt.on_live_nodes(), choice) or winner
    return winner


def _best_fitting(attempt: Attempt, choice: Choice) -> Winner | None:
    state, pod = attempt.state, attempt.pod
    if not state.options.scoring:
        return _first(attempt, ordered(state, pod, choice, attempt.now))
    if pod.nominated_node in state.nodes and (winner := _first(attempt, [state.nodes[pod.nominated_node]])):
        return _on_its_node(attempt, choice, _least_used(attempt, choice, winner))
    if attempt.headroom is not None:
        return best_within_limit(attempt, attempt.headroom, choice, _best_scored)
    return _best_scored(attempt, choice)


def _best_scored(attempt: Attempt, choice: Choice) -> Winner | None:
    """Return the node with the best rank. If pods fail to start on its device, rank again without it."""
    first = _best_ranked(attempt, choice)
    if first is None or not is_to_avoid(attempt, first.solution):
        return first
    if attempt.state.options.packing:
        avoidance = Avoidance(attempt, first)
        contest = Contest(avoidance.attempt, avoidance.narrowed(choice), failing=first.node.name)
        with suppress(Abort):  # an extractor fails on a node that the pod does not need
            second = contest.winner()
            if second and contest.meets_preferences(second, first) and (accepted := avoidance.accept(second)):
                return accepted
    return _on_its_node(attempt, choice, first)


def _best_ranked(attempt: Attempt, choice: Choice) -> Winner | None:
    """Return the node with the best rank. A replica beyond `maxExtraDevices` still spreads as with `Pack`."""
    contest = Contest(attempt, choice)
    winner = contest.winner()
    if winner is not None and contest.is_held_back():
        packed = Contest(attempt.packing(), choice).winner()
        if packed is not None and contest.spreads_further(packed, winner):
            return _least_used(attempt, choice, packed)
    return winner


def _least_used(attempt: Attempt, choice: Choice, first: Winner) -> Winner:
    """Return the placement ``first`` with the least used devices of its node, for a pod that spreads.

    The node is fixed by a nomination or by preemption. The placement is unchanged without `allocationPolicy:
    Spread`, or if the lock limit cannot spare these devices.
    """
    least_used, headroom = least_used_of(attempt, choice), attempt.headroom
    if least_used is None or (solution := least_used.search(first.node)) is None:
        return first
    if headroom is not None and not is_affordable(attempt, headroom, solution):
        return first
    return first._replace(solution=solution)


def _on_its_node(attempt: Attempt, choice: Choice, first: Winner) -> Winner:
    """Return the placement ``first`` with other devices of the same node, if pods fail on its devices.

    The placement is unchanged if the node has no other devices for the same alternatives of the requests.
    """
    if not attempt.state.options.scoring or not is_to_avoid(attempt, first.solution):
        return first
    avoidance = Avoidance(attempt, first)
    with suppress(Abort):
        solution = avoidance.attempt.search(first.node)
        if solution is not None and alternatives_of(solution) == alternatives_of(first.solution):
            second = _least_used(avoidance.attempt, choice, first._replace(solution=solution))
            return avoidance.accept(second) or first
    return first


def _first(attempt: Attempt, nodes: Iterable[Node]) -> Winner | None:
    for node in nodes:
        if attempt.fits(node) and (solution := attempt.search(node)) is not None:
            return Winner(node, solution)
    return None


def best_preempting(attempt: Attempt, choice: Choice) -> Winner | None:
    """Choose a node that preemption would make feasible. Call `best_fitting` first, to run the filters."""
    return _leaving_room(attempt, choice, _best_preempting(attempt, choice))


def _best_preempting(attempt: Attempt, choice: Choice) -> Winner | None:
    for node, victims in _by_harm(attempt):
        if (solution := attempt.search(node)) is not None:
            winner = Winner(node, solution, tuple(pod.key for pod in victims.pods))
            return _on_its_node(attempt, choice, _least_used(attempt, choice, winner))
    return None


def _by_harm(attempt: Attempt) -> Iterator[tuple[Node, Victims]]:
    """Yield the nodes where preemption would make room, each with its victims, the least harm first.

    The pod's nominated node is yielded as soon as it is found, because its victims are already terminating.
    Like kube-scheduler, this compares a hundred nodes, and more only to avoid violating a
    PodDisruptionBudget.
    """
    sparing: list[tuple[Node, Victims]] = []
    violating: list[tuple[Node, Victims]] = []
    for node in attempt.crowded.values():
        victims = attempt.victims(node)
        if victims is None:
            continue
        if node.name == attempt.pod.nominated_node:
            yield node, victims
            continue
        (violating if victims.violations else sparing).append((node, victims))
        if len(sparing) + len(violating) >= ALL_NODES:
            yield from sorted(sparing, key=lambda found: found[1].harm)
            sparing.clear()
    yield from sorted(sparing + violating, key=lambda found: found[1].harm)
