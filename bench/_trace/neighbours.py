"""Counts the pods that have a best-effort pod on their GPU, with no code of the product."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from bench._trace.judge import Place
from bench._trace.workload import WHOLE, Workload

BEST_EFFORT: Final = "be"


class Neighbours(NamedTuple):
    mixed: int
    """The GPUs with a best-effort pod and another pod."""
    affected: float
    """Of the other pods that take a part of a GPU, the percentage on such a GPU."""


def in_tiers(workload: Workload, other: str = "other") -> Workload:
    """Give one setting to all pods whose QoS class is not best-effort."""
    pods = [pod if pod.setting == BEST_EFFORT else pod._replace(setting=other) for pod in workload.pods]
    return replace(workload, pods=pods)


def count(workload: Workload, places: Sequence[Place | None], load: float = float("inf")) -> Neighbours:
    """Count among the pods that arrive up to a load, in percent of the GPU capacity. No pod leaves."""
    best_effort: set[tuple[int, int]] = set()
    others: list[set[tuple[int, int]]] = []
    asked = 0
    for pod, place in zip(workload.pods, places, strict=True):
        asked += pod.size
        if 100 * asked > load * workload.capacity:
            break
        if place and pod.share < WHOLE:
            gpus = {(place.node, gpu) for gpu in place.gpus}
            if pod.setting == BEST_EFFORT:
                best_effort |= gpus
            else:
                others.append(gpus)
    affected = sum(not best_effort.isdisjoint(gpus) for gpus in others)
    return Neighbours(len(best_effort & set().union(*others)), 100 * affected / max(1, len(others)))
