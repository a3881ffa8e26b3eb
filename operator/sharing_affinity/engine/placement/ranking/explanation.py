"""Says why a pod got its node, for ``-o wide``: the first field of `Rank` in which it beats the runner-up.

All feasible nodes are searched and ranked again, because the decision may have scored only a sample. A node
that a user would expect to win is shown as the runner-up: one that has the pod's setting loaded, or that lost
only because other claims need its device model.
"""

from dataclasses import replace
from typing import Final

from sharing_affinity.api.keys import some
from sharing_affinity.engine.placement.candidates.node_order import Choice, ordered
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Contest, Winner
from sharing_affinity.engine.placement.ranking.packing import STATED
from sharing_affinity.engine.placement.ranking.rank import Rank
from sharing_affinity.engine.placement.ranking.thrift import is_affordable
from sharing_affinity.engine.types import NodeScore, Ranking, Waste

_SPREADING: Final = ("crowds_replicas", "early_spread", "spread_on_shared_devices", "spread")
_REASONS: Final = dict.fromkeys(_SPREADING, "it spreads the replicas better than {}") | {
    "device_use": "allocationPolicy Spread: the devices of {} have more claims, or should stay clean",
    "preferred_keys_before_locks": "preferred keys: its devices suit the pod better than those of {}",
    "new_locks": "packing: it needs fewer new locks than {}",
    "preferred_keys": "preferred keys: with as many new locks, its devices suit the pod better than on {}",
    "needed_by_pending_pod": "packing: a pending pod needs the clean devices of {}",
    "cold_starts": "warm devices: a device still has the pod's setting, and on {} one would have to load it",
    "shares_no_device": "packing: the pod shares a device, and on {} it would take a clean one",
    "last_whole_node": "warm devices: it keeps {} whole for a larger pod",
    "scarce_model": "packing: it leaves the devices of {} to pods that select their model",
    "replaced_setting": "warm devices: on {}, a setting that is more likely to be needed would be lost",
    "reused_setting": "warm devices: its device had the pod's setting more often or more recently than on {}",
    "free_devices": "packing: it has fewer free devices than {}",
    "name": "no node has a better score",
}


def ranking(attempt: Attempt, choice: Choice, winner: Winner) -> Ranking:
    """Return the scores of all feasible nodes, the chosen node first, and the reason why it was chosen."""
    if winner.victims:
        victims = some(["/".join(key) for key in winner.victims])
        return Ranking(f"no node fits, and preemption does the least harm there: it evicts {victims}")
    nodes = [
        node for node in ordered(attempt.state, attempt.pod, choice, attempt.now) if node is not winner.node
    ]
    ranked = Contest(attempt, choice).ranked(filter(attempt.fits, (winner.node, *nodes)))
    (rank, own), *others = sorted(ranked, key=lambda one: (one[1].node != winner.node.name, one[0]))
    others.sort(key=lambda one: rank <= one[0] and not _looks_better(one[0], one[1], rank, own))
    scores = replace(own, new_locks=winner.solution.new_locks), *(score for _, score in others)
    if winner.avoided:
        why = f"packing: no pod starts on the device that it would have shared on {winner.avoided}"
        return Ranking(why, scores)
    if winner.spared:
        why = f"allocationPolicy Spread: pending pod {'/'.join(winner.spared)} needs the less used devices"
        return Ranking(why, scores)
    if not others:
        return Ranking("no other node fits", scores)
    rival_rank, rival = others[0]
    if why := _reason_before_rank(attempt, own.node, rival.node, is_outranked=rival_rank < rank):
        return Ranking(why, scores)
    field = next((name for name in Rank._fields if getattr(rank, name) != getattr(rival_rank, name)), "name")
    if rank.device_use[0] < rival_rank.device_use[0] and field == "device_use":
        field = "preferred_keys_before_locks"
    why = _reason(field, own, rival, rival_rank.waste - rank.waste)
    return Ranking(why.format(rival.node), scores, field.replace("_", " "))


def _looks_better(rank: Rank, score: NodeScore, winning: Rank, winner: NodeScore) -> bool:
    """Check whether a user would expect a losing node to win.

    That is so if more of its devices already have the pod's setting, or if it lost only because other pods
    need its hardware model.
    """
    extra = score.waste.scarce - winner.waste.scarce if score.waste and winner.waste else 0
    return score.cold < winner.cold or rank._replace(waste=rank.waste - extra) < winning


def _reason_before_rank(attempt: Attempt, own: str, rival: str, *, is_outranked: bool) -> str:
    """Say why node ``own`` was chosen over node ``rival``, if their ranks did not decide.

    Examples are a node that is down, a nomination, or a lock limit. ``is_outranked`` says that ``rival`` has
    the better rank. Returns an empty string if the ranks decided.
    """
    state = attempt.state
    if rival in state.down_nodes and own not in state.down_nodes:
        return f"node {rival} is down"
    if own == attempt.pod.nominated_node:
        return "the pod is nominated for it"
    if not state.options.scoring:
        return "it is the first by name, because DRASharingAffinityScoring is off"
    solution = attempt.search(state.nodes[rival]) if is_outranked else None
    if solution and attempt.headroom and not is_affordable(attempt, attempt.headroom, solution):
        return f"lock limit: on {rival}, its namespace would use a further device"
    return "it is the best of the sampled nodes" if is_outranked else ""


def _reason(field: str, own: NodeScore, rival: NodeScore, saved_waste: float) -> str:
    """Return the message for the field of `Rank` that decided, with ``{}`` for the name of the losing node.

    If the field is a sum, the message names the part in which the winner leads most.
    """
    if field in ("pod_preferences", "total_score"):
        leads = {plugin: own.scores[plugin] - rival.scores[plugin] for plugin in own.scores}
        stated = [plugin for plugin in STATED if field == "pod_preferences" and leads.get(plugin, 0) > 0]
        return f"it leads {{}} in {max(stated or leads, key=leads.__getitem__)}"
    if field != "waste":
        return _REASONS["scarce_model" if field == "cold_starts" and own.cold >= rival.cold else field]
    if own.cold > rival.cold:
        return "packing: larger pods need room, which counts more than the warm device on {}"
    mine, theirs = own.waste or Waste(), rival.waste or Waste()
    surcharge = _REASONS["cold_starts"] if own.cold < rival.cold else "packing: it leaves {} to larger pods"
    parts = {
        "packing: it wastes slightly less than {}": 0.01,
        "packing: it leaves fewer devices without CPU or memory than {}": theirs.stranded - mine.stranded,
        "packing: the pod fills a device better than on {}": theirs.rest - mine.rest,
        "packing: it keeps {} whole for a larger pod": theirs.whole - mine.whole,
        _REASONS["scarce_model"]: theirs.scarce - mine.scarce,
        surcharge: saved_waste - (theirs.total - mine.total),
    }
    return max(parts, key=parts.__getitem__)
