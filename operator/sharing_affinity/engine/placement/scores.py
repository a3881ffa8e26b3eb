"""Ranks the nodes that fit a pod. Among equal scores, the first in :mod:`node_order` wins."""

from __future__ import annotations

from typing import Final

from sharing_affinity.allocator import Solution

BEST: Final = 0
"""No node can beat this score, so a decision stops at the first node that has it."""


def score(solution: Solution) -> int:
    """Score a node by the devices that the pod would get there. Each new lock costs a point."""
    return -solution.new_locks
