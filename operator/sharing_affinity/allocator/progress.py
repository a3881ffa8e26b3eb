"""Spreads the long device searches of one decision over several turns, so that other pods need not wait.

When a turn has had its steps, the search raises `Paused`. The next turn makes the whole decision again. A
search whose input is unchanged then returns its earlier result at once, or goes on where it was.
"""

from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.affinity.pools import PoolId
from sharing_affinity.allocator.model import NodeError, Problem, Solution
from sharing_affinity.allocator.search import Path, Paused, Search

TURN: Final = 4000
"""The steps of one turn. They take about a tenth of a second."""
MOST: Final = 1_000_000
"""The steps of all turns. Only a decision whose devices keep changing needs more than its `Budget`."""
_SHORT: Final = 100
"""A search with fewer steps is never paused, and is simply made again."""
_CONSTRAINTS: Final = 8
"""So many constraints of a claim cost as much as the rest of a step."""


def step_weight(problem: Problem) -> int:
    """Return how many ordinary steps one step of this search costs."""
    return 1 + max([len(claim.constraints) for claim in problem.claims], default=0) // _CONSTRAINTS


class _Earlier(NamedTuple):
    """A search of an earlier turn. With a ``path``, it has not ended."""

    inputs: tuple[object, ...]
    steps: int
    probes: int
    result: Solution | NodeError | None
    path: Path = ()


class PodSearches:
    """The searches for one pod."""

    def __init__(self) -> None:
        self._earlier: dict[frozenset[PoolId], list[_Earlier]] = {}
        self._left, self._spent = TURN, 0
        self.tried = 0
        """The weighted steps of this turn, with those of pruning."""

    def begin_turn(self) -> PodSearches:
        self._left, self.tried = TURN, 0
        return self

    def run(self, search: Search, problem: Problem, ledger: Ledger) -> Solution | None:
        """As `Search.run`. Raises `Paused`."""
        earlier = self._find(problem, ledger) if self._earlier else None
        if earlier is not None:
            search.steps, search.probes = earlier.steps, earlier.probes
            if not earlier.path:
                if isinstance(earlier.result, NodeError):
                    raise earlier.result.with_traceback(None)
                return earlier.result
        weight, steps, probes = step_weight(problem), search.steps, search.probes
        search.resume(earlier.path if earlier else (), max(self._left // weight, _SHORT))
        try:
            solution = search.run()
        except Paused as paused:
            if self._spent > MOST:
                raise NodeError(f"the search was given up after {self._spent} steps on all nodes") from None
            self._keep(search, problem, ledger, None, paused.path)
            raise
        except NodeError as error:
            self._keep(search, problem, ledger, error)
            raise
        finally:
            self._left -= (search.steps - steps) * weight
            self._spent += search.steps - steps
            self.tried += (search.steps - steps + search.probes - probes) * weight
        self._keep(search, problem, ledger, solution)
        return solution

    def _find(self, problem: Problem, ledger: Ledger) -> _Earlier | None:
        place, inputs = _inputs(problem, ledger)
        return next((one for one in self._earlier.get(place, ()) if one.inputs == inputs), None)

    def _keep(
        self,
        search: Search,
        problem: Problem,
        ledger: Ledger,
        result: Solution | NodeError | None,
        path: Path = (),
    ) -> None:
        if search.steps >= _SHORT:
            place, inputs = _inputs(problem, ledger)
            others = [one for one in self._earlier.get(place, ()) if one.inputs != inputs]
            self._earlier[place] = [*others, _Earlier(inputs, search.steps, search.probes, result, path)]


def _inputs(problem: Problem, ledger: Ledger) -> tuple[frozenset[PoolId], tuple[object, ...]]:
    """Return the pools of a search, and all that decides its result."""
    leaves = [leaf for claim in problem.requests for ways in claim for leaf in ways]
    pools = {one.id[:2]: one.pool for leaf in leaves for one in leaf.candidates}
    devices = [(*pool.id, device.name) for pool in pools.values() for device in pool.listed]
    return frozenset(pools), (
        problem._replace(max_steps=0, headroom=None, last_setting=None),
        [problem.headroom(driver) for driver, _ in pools] if problem.headroom else None,
        [*map(problem.last_setting, devices)] if problem.last_setting else None,
        [ledger.occupancy(device).holds for device in devices],
    )
