"""Chooses the node of a pod, in kube-scheduler's steps.

1. The nominated node wins if it fits.
2. Otherwise the best node that fits: :mod:`sample` draws nodes, and :mod:`contest` ranks them.
3. If none fits, the node where preemption does the least harm.

A winner with a device on which no pod starts is chosen once more without such devices (:mod:`avoidance`).
A namespace with a lock limit may have to stay on the devices that it holds (:mod:`thrift`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from math import inf

from sharing_affinity.allocator import Abort
from sharing_affinity.allocator.model import alternatives_of
from sharing_affinity.api import Node
from sharing_affinity.api.keys import some
from sharing_affinity.engine.placement.candidates.node_order import Choice, ordered
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.avoidance import Avoidance, is_to_avoid
from sharing_affinity.engine.placement.ranking.contest import Contest, Winner
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES, Sample
from sharing_affinity.engine.placement.ranking.scores import Scorer
from sharing_affinity.engine.placement.ranking.thrift import is_affordable, thrifty
from sharing_affinity.engine.placement.ranking.warmth import Cost
from sharing_affinity.engine.types import NodeScore, Ranking, Waste
from sharing_affinity.nodes.preemption import Victims


def best_fitting(attempt: Attempt, choice: Choice) -> Winner | None:
    """Choose a node that fits without preemption. A down node that the pod tolerates is the last choice."""
    winner = _best_fitting(attempt, choice)
    if winner is not None and winner.node.meta.name in attempt.state.down_nodes:
        with suppress(Abort):  # an extractor fails on a node that the pod does not need
            return _best_fitting(attempt.on_live_nodes(), choice) or winner
    return winner


def _best_fitting(attempt: Attempt, choice: Choice) -> Winner | None:
    state, pod = attempt.state, attempt.pod
    if not state.options.scoring:
        return _first(attempt, (node for node, _ in ordered(state, pod, choice, attempt.now)))
    if pod.nominated_node in state.nodes and (winner := _first(attempt, [state.nodes[pod.nominated_node]])):
        return _on_its_node(attempt, winner)
    if attempt.headroom is not None:
        return thrifty(attempt, attempt.headroom, choice, _best_scored)
    return _best_scored(attempt, choice)


def _best_scored(attempt: Attempt, choice: Choice) -> Winner | None:
    scorer = Scorer(attempt)
    contest = Contest(attempt, scorer, choice.supplies)
    winner = next(filter(None, map(contest.winner, Sample(attempt, scorer, choice).batches())), None)
    if winner is None or not is_to_avoid(attempt, winner.solution):
        return winner
    other = _elsewhere(attempt, choice, contest, winner) if attempt.state.options.packing else None
    return other or _on_its_node(attempt, winner)


def _elsewhere(attempt: Attempt, choice: Choice, contest: Contest, first: Winner) -> Winner | None:
    """Choose among all nodes again, without the devices on which no pod starts."""
    avoidance = Avoidance(attempt, first)
    again, choice = avoidance.attempt, avoidance.narrowed(choice)
    scorer = Scorer(again)
    second = Contest(again, scorer, choice.supplies, last=first.node.name)
    with suppress(Abort):  # an extractor fails on a node that the pod does not need
        winner = next(filter(None, map(second.winner, Sample(again, scorer, choice).batches())), None)
        if winner is not None and second.is_as_wished(winner, contest, first):
            return avoidance.accept(winner)
    return None


def _on_its_node(attempt: Attempt, first: Winner) -> Winner:
    """Replace the devices on which no pod starts by others of the same node, if it has some."""
    if not attempt.state.options.scoring or not is_to_avoid(attempt, first.solution):
        return first
    avoidance = Avoidance(attempt, first)
    with suppress(Abort):
        solution = avoidance.attempt.search(first.node)
        if solution is not None and alternatives_of(solution) == alternatives_of(first.solution):
            return avoidance.accept(first._replace(solution=solution)) or first
    return first


def _first(attempt: Attempt, nodes: Iterable[Node]) -> Winner | None:
    for node in nodes:
        if attempt.fits(node) and (solution := attempt.search(node)) is not None:
            return Winner(node, solution)
    return None


def best_preempting(attempt: Attempt) -> Winner | None:
    """Choose among the nodes that `best_fitting` found crowded."""
    for node, victims in _by_harm(attempt):
        if (solution := attempt.search(node)) is not None:
            return _on_its_node(attempt, Winner(node, solution, tuple(pod.key for pod in victims.pods)))
    return None


def _by_harm(attempt: Attempt) -> Iterator[tuple[Node, Victims]]:
    """Yield the nodes where evictions help. The nominated node is first, because its victims already end.

    Like kube-scheduler, this compares a hundred nodes, and more only to spare a PodDisruptionBudget.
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


def ranking(attempt: Attempt, choice: Choice, winner: Winner) -> Ranking:
    """Score all nodes that fit, and say why the winner won."""
    if winner.victims:
        victims = some(["/".join(key) for key in winner.victims])
        return Ranking(f"no node fits, and preemption does the least harm there: it evicts {victims}")
    nodes = (node for node, _ in ordered(attempt.state, attempt.pod, choice, attempt.now))
    contest = Contest(attempt, Scorer(attempt), choice.supplies)
    scores = contest.scores(
        filter(attempt.fits, chain([winner.node], (n for n in nodes if n is not winner.node)))
    )
    own, others = scores[0], sorted(scores[1:], key=_standing)
    if winner.avoided:
        why = f"packing: no pod starts on the device that it would have shared on {winner.avoided}"
        return Ranking(why, (replace(own, new_locks=winner.solution.new_locks), *others))
    if own.waste and (spared := next((one for one in others if _is_spared(own, one)), None)):
        others = [spared, *(one for one in others if one is not spared)]
    why = _why(attempt, own, others[0], contest) if others else "no other node fits"
    return Ranking(why, (own, *others))


def _is_spared(own: NodeScore, other: NodeScore) -> bool:
    """Whether a node lost only because its model is scarce."""
    if own.waste is None or other.waste is None or other.waste.scarce <= own.waste.scarce:
        return False
    plain = replace(other, waste=other.waste._replace(scarce=own.waste.scarce))
    return other.cold == own.cold and _standing(plain) < _standing(own) < _standing(other)


def _standing(score: NodeScore) -> tuple[int, int, float, float, str]:
    if score.waste is None:
        return -score.total, 0, 0, 0, score.node
    return -score.total, score.new_locks, score.waste.total, score.waste.free, score.node


def _why(attempt: Attempt, own: NodeScore, rival: NodeScore, contest: Contest) -> str:
    options, agreements, costs = attempt.state.options, contest.agreements, contest.costs
    if rival.node in attempt.state.down_nodes and own.node not in attempt.state.down_nodes:
        return f"node {rival.node} is down"
    if own.node == attempt.pod.nominated_node:
        return "the pod is nominated for it"
    if not options.scoring:
        return "it is the first by name, because DRASharingAffinityScoring is off"
    if own.total > rival.total:
        plugin = max(own.scores, key=lambda plugin: own.scores[plugin] - rival.scores[plugin])
        return f"it has the best score, and leads {rival.node} in {plugin}"
    if (
        attempt.headroom is not None
        and own.total < rival.total
        and not own.new_locks
        and _takes_further(attempt, rival.node)
    ):
        return f"lock limit: on {rival.node}, its namespace would use a further device"
    if options.packing and agreements[own.node] > agreements[rival.node]:
        return f"preferred keys: its devices suit the pod better than those of {rival.node}"
    if options.packing and own.new_locks < rival.new_locks:
        return f"packing: it needs fewer new locks than {rival.node}"
    if costs and (why := _by_warmth(own, rival, costs[own.node], costs[rival.node])):
        return why.format(rival.node)
    if own.waste is not None and rival.waste is not None:
        mine, theirs = (own.waste.total, own.waste.free), (rival.waste.total, rival.waste.free)
        if mine < theirs:
            return f"packing: {_less_waste(own.waste, rival.waste).format(rival.node)}"
        if mine > theirs:
            return "it is the best of the sampled nodes"
    return "no node has a better score" if own.total == rival.total else "it is the best of the sampled nodes"


def _by_warmth(own: NodeScore, rival: NodeScore, mine: Cost, theirs: Cost) -> str:
    if mine.spared < theirs.spared < inf and mine < theirs:
        return "packing: it leaves the devices of {} to pods that select their model"
    if own.cold > rival.cold and mine.cold <= theirs.cold:
        return "packing: larger pods need room, which counts more than the warm device on {}"
    if mine >= theirs:
        return ""
    if own.cold < rival.cold:
        return "warm devices: a device still has the pod's setting, and on {} one would have to change it"
    if theirs.spared == inf:
        return "warm devices: it keeps {} whole for a larger pod"
    if mine.waste < theirs.waste:
        return "warm devices: it leaves {} to larger pods"
    if own.cold and not mine.retention:
        return "warm devices: its device has no setting yet, and on {} one would be lost"
    if own.cold:
        return (
            "warm devices: the setting that it replaces is less likely to be asked for again than that on {}"
        )
    return "warm devices: its device has had the pod's setting more often or more recently than that on {}"


def _takes_further(attempt: Attempt, node: str) -> bool:
    solution = attempt.search(attempt.state.nodes[node])
    return bool(solution and attempt.headroom and not is_affordable(attempt, attempt.headroom, solution))


def _less_waste(own: Waste, rival: Waste) -> str:
    if own.total == rival.total:
        return "it has fewer free devices than {}"
    leads = {
        "it wastes slightly less than {}": 0.01,
        "it strands fewer devices for lack of CPU or memory than {}": rival.stranded - own.stranded,
        "the pod fills a device better than on {}": rival.rest - own.rest,
        "it keeps {} whole for a larger pod": rival.whole - own.whole,
        "it leaves the devices of {} to pods that select their model": rival.scarce - own.scarce,
    }
    return max(leads, key=leads.__getitem__)
