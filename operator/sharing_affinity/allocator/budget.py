"""Limits the device searches of one decision.

Each node has steps of its own, which no other search can use up. Longer searches draw on one reserve.

Search limits count steps, not time, so answers do not depend on the machine.
"""

from typing import Final, override

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.allocator.model import Problem, Solution
from sharing_affinity.allocator.progress import PodSearches, step_weight
from sharing_affinity.allocator.search import Search

MAX_STEPS: Final = 200_000
"""Maximum number of devices to try on one node, and the size of the reserve."""
MAX_ALL_STEPS: Final = 500_000
"""The reserve, and the steps that are divided among the nodes."""
_TRIAL_STEPS: Final = 1000


class Budget:
    def __init__(self, nodes: int, progress: PodSearches | None = None) -> None:
        self._own, self._reserve = (MAX_ALL_STEPS - MAX_STEPS) // max(nodes, 1), MAX_STEPS
        self._progress = progress
        self.tried = 0
        """The weighted steps of the searches that `PodSearches` does not count."""

    def search(self, problem: Problem, ledger: Ledger) -> Solution | None:
        """As `Search.run`, with at most the steps that the problem allows."""
        steps = self._own + self._reserve
        if steps < problem.max_steps:
            # In a large cluster, the part of a node may be too small even for a look at each device.
            looks = sum(len(leaf.candidates) for claim in problem.requests for ways in claim for leaf in ways)
            problem = problem._replace(max_steps=max(steps, 2 * looks))
        search = Search(problem, ledger)
        try:
            return self._progress.run(search, problem, ledger) if self._progress else search.run()
        finally:
            if self._progress is None:
                self.tried += (search.steps + search.probes) * step_weight(problem)
            if search.steps > self._own:
                self._reserve = max(steps - search.steps, 0)


class TrialBudget(Budget):
    """For a pod that is only tried within the decision on another one, which must not wait for it."""

    @override
    def search(self, problem: Problem, ledger: Ledger) -> Solution | None:
        left = max(_TRIAL_STEPS - self.tried, 0) // step_weight(problem)
        return super().search(problem._replace(max_steps=min(problem.max_steps, left)), ledger)
