"""Divides the moves of a plan into chains, so that a move that is slow or fails holds up only its own."""

from collections.abc import Hashable, Sequence

from sharing_affinity.api import Pod
from sharing_affinity.engine.features.moves.side_by_side import Move


def chains_of(moves: Sequence[tuple[Move, Pod]]) -> list[list[tuple[Move, Pod]]]:
    """Group moves, each with the pending pod that it serves. A chain keeps the order of the plan.

    Moves belong together if they serve the same pod, empty the same device, or have the same ReplicaSet.
    """
    chains: list[tuple[set[Hashable], list[int]]] = []
    for index, (move, waiting) in enumerate(moves):
        links: set[Hashable] = {waiting.key, move.pod.owner_uid, *move.source}
        members = [index]
        for chain in [one for one in chains if not one[0].isdisjoint(links)]:
            chains.remove(chain)
            links |= chain[0]
            members += chain[1]
        chains.append((links, sorted(members)))
    return [[moves[index] for index in members] for members in sorted(members for _, members in chains)]
