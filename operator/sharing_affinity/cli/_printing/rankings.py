"""Prints why a node won: a column for each of the best nodes, and a row for each score.

"first difference" names the criterion that decided. "total" is the sum of kube-scheduler's scores, and more
is better. In the rows below it, less is better. "new locks" counts the clean devices that the pod would take,
and "waste" estimates how many devices become harder to use.
"""

from typing import Final

from sharing_affinity.engine.types import Ranking
from sharing_affinity.process import tables, terminal

_SHOWN: Final = 4
_WASTE: Final = (
    ("stranded devices", "stranded"),
    ("rest of the device", "rest"),
    ("whole node", "whole"),
    ("scarce model", "scarce"),
    ("waste (LeastStranded)", "total"),
    ("free devices after", "free"),
)


def show(pod: str, node: str, ranking: Ranking) -> None:
    if not ranking.why:
        return
    print(terminal.wrap(f"{node} wins for pod {pod}: {ranking.why}", "  ", ""))
    nodes = ranking.nodes[:_SHOWN]
    if not nodes:
        print()
        return
    if ranking.decided_by:
        print(f"first difference from {nodes[1].node}: {ranking.decided_by}")
    rows = [(plugin, *(str(n.scores[plugin]) for n in nodes)) for plugin in nodes[0].scores]
    rows += [("total", *(str(n.total) for n in nodes)), ("new locks", *(str(n.new_locks) for n in nodes))]
    if any(n.cold for n in ranking.nodes):
        rows.append(("cold starts", *(str(n.cold) for n in nodes)))
    if wastes := [n.waste for n in nodes if n.waste is not None]:
        parts = [(title, part) for title, part in _WASTE if part != "scarce" or any(w.scarce for w in wastes)]
        rows += [(title, *(f"{getattr(w, part):z.3f}" for w in wastes)) for title, part in parts]
    more = f" ({_SHOWN} of {len(ranking.nodes)} nodes)" if len(ranking.nodes) > _SHOWN else ""
    tables.show("", (f"SCORE{more}", *(n.node for n in nodes)), rows)
