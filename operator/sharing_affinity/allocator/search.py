"""The device search: upstream's structured allocator, depth first with backtracking, plus sharing affinity.

A device is refused for its lock in `Search._lock`. A device of an affinity pool is accepted only if the claim
has a value for every key, and the device is clean or locked to the same values. Both existing claims and the
devices that this search has chosen so far lock a device. Requests for admin access skip the check. A claim
that only joins locks gets no clean device, unless the device has no keys and so no lock. Neither does any
claim once the search has used up the headroom of the namespace. A claim that only joins locks may join one
that another claim of the same pod sets.

The search tries claims, requests, alternatives and devices in order. Each device of a request comes after the
one before; each request starts with the first device again. The first complete solution wins. Only the
transaction changes the state of the search, so leaving a branch is one ``undo``.

With packing, a request tries devices with a compatible lock first, then the others, each in upstream's order.
Preferred keys (:mod:`preference`) and last settings (:mod:`warm_order`) refine that order. It then decides
only among equally used devices, if the pod spreads over devices (:mod:`device_use`).

A search that backtracks leaves the branches that cannot succeed (:mod:`pruning`). That changes no result.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/allocator_incubating.go
"""

from collections.abc import Callable, Mapping
from enum import Enum, auto
from functools import partial
from operator import attrgetter, itemgetter
from typing import Final

from sharing_affinity.affinity.extraction import ClaimError, Extracted, SliceError
from sharing_affinity.affinity.locks import DeviceId, Ledger, LockState
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import capacity, constraints, device_use, needs, preference, warm_order
from sharing_affinity.allocator.capacity import CapacityError, Demand
from sharing_affinity.allocator.model import Abort, Candidate, Chosen, Leaf, NodeError, Problem, Solution
from sharing_affinity.allocator.partitions import counters_left
from sharing_affinity.allocator.pruning import Count, Pruner
from sharing_affinity.allocator.transaction import Transaction
from sharing_affinity.api import KeyMap, Quantity, names
from sharing_affinity.api.kubernetes_version import V1_38

_COUNT: Final = attrgetter("count")
_NOTHING: Final[Mapping[str, Quantity]] = {}
_PRUNE_AFTER: Final = 32
"""Steps before the first attempt to prune. A shorter search costs less than the attempt."""
_STEPS_PER_PROBE: Final = 8
"""Steps that pay for counting one device. After an attempt in vain, the search takes them before the next."""


type Path = tuple[tuple[str, int], ...]
"""Where a search is: the request or alternative, and the position of each device. The last one is first."""


class Paused(Exception):  # noqa: N818 - no error
    """The search has had the steps that `Search.resume` allowed."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.path = path


class _Outcome(Enum):
    DONE = auto()
    FAILED = auto()
    TOO_MANY = auto()
    """More devices than a claim can have. Another device for an earlier request does not change that."""


class Search:
    """One attempt for the claims of one pod on one node."""

    def __init__(self, problem: Problem, ledger: Ledger) -> None:
        self._problem = problem
        self._ledger = ledger
        self._tx = Transaction()
        self._results: list[list[Chosen]] = [[] for _ in problem.claims]
        self._taken: dict[DeviceId, frozenset[int]] = {}
        self._watched: dict[DeviceId, frozenset[int]] = {}
        """As ``_taken``, the claims on each exclusive device: those that only watch it."""
        self._shares: dict[DeviceId, Mapping[str, Quantity]] = {}
        self._locks: dict[DeviceId, KeyMap] = {}
        self._counters: dict[tuple[tuple[str, str], str, str], Quantity] = {}
        self._attributes: dict[tuple[int, int], constraints.Values] = {}
        self._selected: dict[tuple[int, int], Leaf] = {}
        self._available: dict[tuple[str, str], dict[tuple[str, str], int]] = {}
        self._demands: dict[tuple[int, int], Demand] = {}
        self._pruner: Pruner | None = None
        self._prune_at = _PRUNE_AFTER
        self._hopeless = False
        self._eager = 0
        """After a dead end, each next choice is checked at once, until this many checks were in vain."""
        self.steps = 0
        self.backtracks = 0
        self.probes = 0
        self._path: list[tuple[str, int]] = []
        self._last_step = problem.max_steps

    def resume(self, path: Path, steps: int) -> None:
        """Let this new search begin where one of the same problem has paused, and pause after ``steps``."""
        self._path = list(path)
        self._last_step = min(self.steps + steps, self._problem.max_steps)
        self.steps -= len(path)  # these are taken again

    def run(self) -> Solution | None:
        """The first solution, or ``None``. Raises :class:`NodeError` and :class:`Abort`."""
        self._check_sizes()
        try:
            outcome = self._place(0, 0)
        except CapacityError as error:
            raise NodeError(str(error)) from None
        except RecursionError:
            raise NodeError("the pod's claims ask for too many devices to search for") from None
        if outcome is not _Outcome.DONE:
            self._check_undone()
            return None
        results = tuple(map(tuple, self._results))
        taken = {c.candidate.id for r in results for c in r if c.keys}
        reused = sum(self._ledger.occupancy(device).state is LockState.LOCKED for device in taken)
        points = self._agreement() if self._problem.preferred else 0
        use = device_use.of_solution(self._problem, self._ledger, results) if self._problem.idle else (0, 0)
        return Solution(results, dict(self._selected), len(taken) - reused, reused, points, use)

    def _agreement(self) -> int:
        return sum(
            preference.agreement(
                self._problem.preferred_by(chosen.leaf, chosen.candidate),
                self._ledger.occupancy(chosen.candidate.id).preferred(),
            )
            for results in self._results
            for chosen in results
        )

    def _check_undone(self) -> None:
        """A failed search leaves no tentative state. Anything left is a defect that would give wrong
        answers."""
        state = (self._taken, self._shares, self._locks, self._counters, self._attributes, self._selected)
        if any(state) or self._watched or any(self._results):
            raise AssertionError("a failed search left tentative state")

    def _check_sizes(self) -> None:
        for claim, requests in zip(self._problem.claims, self._problem.requests, strict=True):
            total = 0
            for request, leaves in zip(claim.requests, requests, strict=True):
                total += min(map(_COUNT, leaves))
                if total > names.MAX_RESULTS_PER_CLAIM:
                    raise NodeError(
                        f"claim {claim.meta.name}, request {request.name}: needs more than "
                        f"{names.MAX_RESULTS_PER_CLAIM} devices"
                    )

    # --- the walk ---

    def _place(self, claim: int, request: int) -> _Outcome:
        """Place a request and all after it."""
        requests = self._problem.requests
        if claim >= len(requests):
            return _Outcome.DONE
        if request >= len(requests[claim]):
            outcome = self._place(claim + 1, 0)
            # The limit is for each claim, so for the claims before this is an ordinary failure.
            return _Outcome.FAILED if outcome is _Outcome.TOO_MANY else outcome
        leaves = requests[claim][request]
        if not self._problem.claims[claim].requests[request].first_available:
            return self._place_leaf(claim, request, leaves[0])
        all_too_many = True
        for leaf in leaves:
            if self._path and leaf.name != self._path[-1][0]:
                all_too_many = False
                continue
            outcome = self._place_leaf(claim, request, leaf)
            if outcome is _Outcome.DONE:
                return outcome
            all_too_many = all_too_many and outcome is _Outcome.TOO_MANY
        return _Outcome.TOO_MANY if all_too_many else _Outcome.FAILED

    def _place_leaf(self, claim: int, request: int, leaf: Leaf) -> _Outcome:
        if leaf.all_devices and not leaf.candidates:
            return _Outcome.FAILED
        if (headroom := self._problem.headroom) and leaf.count > self._most_devices(leaf, headroom):
            return _Outcome.FAILED
        mark = self._tx.mark()
        self._tx.put(self._selected, (claim, request), leaf)
        order = leaf.candidates if leaf.all_devices else self._ordered(leaf)
        outcome = self._place_device(request, leaf, order, 0, 0)
        if outcome is not _Outcome.DONE:
            self._tx.undo(mark)
        return outcome

    def _ordered(self, leaf: Leaf) -> tuple[Candidate, ...]:
        """The order in which to try devices."""
        if not self._problem.pack or leaf.spec.admin:
            return leaf.candidates
        pool: Pool | None = None
        wanted: KeyMap | None = None
        packed: list[Candidate] = []
        others: list[Candidate] = []
        for candidate in leaf.candidates:
            if candidate.pool is not pool:
                # Candidates are sorted by pool.
                pool = candidate.pool
                extraction = self._problem.keys.get((pool.id, leaf.claim, leaf.name))
                wanted = extraction.keys if isinstance(extraction, Extracted) else None
            if wanted is not None and self._is_locked_to(wanted, candidate.id):
                packed.append(candidate)
            else:
                others.append(candidate)
        if self._problem.last_setting is not None:
            others.sort(key=warm_order.key(self._problem, leaf, self._problem.last_setting))
        order = self._by_preference(leaf, packed, others) if self._problem.preferred else (*packed, *others)
        if not self._problem.idle:
            return order
        use = device_use.key(self._problem, self._ledger, device_use.holding(self._results), leaf)
        return tuple(sorted(order, key=use))

    def _by_preference(
        self, leaf: Leaf, packed: list[Candidate], others: list[Candidate]
    ) -> tuple[Candidate, ...]:
        """Order devices by the preferred keys of their holders, including those that this search chose."""
        problem = self._problem
        chosen = [one for results in self._results for one in results]

        def rank(candidate: Candidate) -> tuple[int, int]:
            present = self._ledger.occupancy(candidate.id).preferred()
            present.update(
                *(
                    problem.preferred_by(one.leaf, candidate)
                    for one in chosen
                    if one.candidate.id == candidate.id
                )
            )
            points = preference.agreement(problem.preferred_by(leaf, candidate), present)
            return preference.rank(points, 0, spare=problem.spare)

        clean = preference.rank(0, 1, spare=problem.spare)
        ranked = [(rank(candidate), candidate) for candidate in packed] + [(clean, c) for c in others]
        return tuple(candidate for _, candidate in sorted(ranked, key=itemgetter(0)))

    def _is_locked_to(self, keys: KeyMap, device: DeviceId) -> bool:
        """Whether claims or this search have locked a device to exactly these keys."""
        occupancy = self._ledger.occupancy(device)
        if not occupancy.holds:
            return self._locks.get(device) == keys
        return occupancy.keys == keys and occupancy.state is LockState.LOCKED

    def _place_device(
        self, request: int, leaf: Leaf, order: tuple[Candidate, ...], index: int, start: int
    ) -> _Outcome:
        """Place device number ``index`` of a request, from position ``start`` on, and everything after it."""
        if index >= leaf.count:
            return self._place(leaf.claim, request + 1)
        if leaf.count - index > names.MAX_RESULTS_PER_CLAIM - len(self._results[leaf.claim]):
            return _Outcome.TOO_MANY
        # Mode All takes every device in order, so only the next one is tried.
        stop = start + 1 if leaf.all_devices else len(order)
        for position in range(self._path.pop()[1] if self._path else start, stop):
            candidate = order[position]
            self.steps += 1
            if self.steps > self._last_step:
                if self.steps > self._problem.max_steps:
                    raise NodeError(f"the search was given up after {self._problem.max_steps} steps")
                raise Paused(((leaf.name, position),))
            mark = self._tx.mark()
            if not self._take(leaf, candidate):
                self._tx.undo(mark)
                continue
            if self._eager and self._is_dead_end(
                request, leaf, leaf.count - index - 1, order[position + 1 :]
            ):
                self._tx.undo(mark)
                continue
            try:
                outcome = self._place_device(request, leaf, order, index + 1, position + 1)
            except Paused as paused:
                paused.path += ((leaf.name, position),)
                raise
            if outcome is _Outcome.DONE:
                return outcome
            self.backtracks += 1
            self._tx.undo(mark)
            if outcome is _Outcome.TOO_MANY:
                return outcome
            if self.steps >= self._prune_at and self._is_dead_end(
                request, leaf, leaf.count - index, order[position + 1 :]
            ):
                break
        return _Outcome.FAILED

    # --- pruning ---

    def _is_dead_end(self, request: int, leaf: Leaf, devices: int, rest: tuple[Candidate, ...]) -> bool:
        """Whether no choice of more devices from ``rest`` leads to a solution."""
        problem = self._problem
        if self._pruner is None:
            self._pruner = Pruner(problem)
            self._hopeless = self._pruner.is_hopeless(Search(problem, self._ledger).count_from(0))
        # Pruning has a budget of its own, so that it never takes steps from the search.
        if self._hopeless or self.probes * _STEPS_PER_PROBE > problem.max_steps:
            return self._hopeless
        count = self.count_from(leaf.claim)
        dead_end = self._pruner.is_dead_end(count, request, leaf, devices, rest)
        cost = count.probes + _PRUNE_AFTER
        self.probes += cost
        self._eager = 2 if dead_end else max(self._eager - 1, 0)
        if not dead_end:
            self._prune_at = self.steps + cost * _STEPS_PER_PROBE
        return dead_end

    def count_from(self, first: int) -> Count:
        return Count(self._problem, partial(self._seats, first), self._attributes)

    def _seats(self, first: int, leaf: Leaf, candidate: Candidate) -> int:
        """How many requests like this one fit on a device now. Claims from ``first`` on are still open."""
        problem, mark = self._problem, self._tx.mark()
        if problem.claims[leaf.claim].only_joins and candidate.id not in self._locks:
            extraction = problem.keys.get((candidate.pool.id, leaf.claim, leaf.name))
            may_be_set = not all(claim.only_joins for claim in problem.claims[first : leaf.claim])
            if may_be_set and isinstance(extraction, Extracted):
                self._tx.put(self._locks, candidate.id, extraction.keys)
        usable = self._take(leaf, candidate)
        self._tx.undo(mark)
        if not usable or leaf.spec.admin or not candidate.entry.device.allow_multiple:
            return int(usable)
        used = (self._ledger.occupancy(candidate.id).consumed, self._shares.get(candidate.id, _NOTHING))
        most = sum(map(len, problem.requests))
        return needs.seats_on(candidate.entry.device, self._demand(leaf, candidate).amounts, most, *used)

    # --- one device ---

    def _take(self, leaf: Leaf, candidate: Candidate) -> bool:
        """Check a device in upstream's order and choose it. After a refusal the caller undoes the changes."""
        admin, device = leaf.spec.admin, candidate.entry.device
        occupancy = self._ledger.occupancy(candidate.id)
        taken = self._taken.get(candidate.id, frozenset())
        if self._watched and leaf.claim in self._watched.get(candidate.id, ()):
            return False
        if admin:
            if leaf.claim in taken:
                return False
        elif occupancy.dedicated or taken or (occupancy.shared and not device.allow_multiple):
            # A device that no longer allows sharing may still be shared; capacity alone would not refuse it.
            return False
        if candidate.error:
            raise NodeError(candidate.error)
        demand = self._demand(leaf, candidate)
        if demand.problem:
            return False
        before = self._shares.get(candidate.id)
        full = not admin and capacity.lacking(
            demand.amounts, device.capacity, occupancy.consumed, before or _NOTHING
        )
        # In mode All a broken constraint is an error, also on a full device.
        if full and not leaf.all_devices:
            return False
        if candidate.entry.slice.skip_node_operations and self._problem.lacks_feature_for(candidate):
            return False
        if admin and self._problem.version >= V1_38:
            return self._watch(leaf, candidate)
        keys: KeyMap = ()
        if candidate.pool.affinity and not admin:
            found = self._lock(leaf, candidate)
            if found is None:
                return False
            keys = found
        shared_already = device.allow_multiple and (occupancy.shared or before is not None)
        if device.counters and not shared_already and not self._draw_counters(candidate):
            return False
        if self._is_repelled(leaf, candidate) or not self._satisfy_constraints(leaf, candidate) or full:
            return False
        if admin:
            self._note_watcher(leaf, candidate)
        elif device.allow_multiple:
            self._tx.put(self._shares, candidate.id, _sum(before or _NOTHING, demand.amounts))
        else:
            self._tx.put(self._taken, candidate.id, taken | {leaf.claim})
        consumed = demand.amounts if device.allow_multiple else _NOTHING
        chosen = Chosen(leaf, candidate, device.allow_multiple, consumed, keys)
        self._tx.append(self._results[leaf.claim], chosen)
        return True

    def _watch(self, leaf: Leaf, candidate: Candidate) -> bool:
        """Choose a device for admin access as 1.38 does: without counters or a share."""
        if self._is_repelled(leaf, candidate) or not self._satisfy_constraints(leaf, candidate):
            return False
        self._note_watcher(leaf, candidate)
        self._tx.append(self._results[leaf.claim], Chosen(leaf, candidate, False, _NOTHING, ()))
        return True

    def _note_watcher(self, leaf: Leaf, candidate: Candidate) -> None:
        """Close an exclusive device to the claim that has admin access. The pod's other claims may use it."""
        if not candidate.entry.device.allow_multiple:
            claims = self._watched.get(candidate.id, frozenset())
            self._tx.put(self._watched, candidate.id, claims | {leaf.claim})

    def _demand(self, leaf: Leaf, candidate: Candidate) -> Demand:
        key = (id(leaf.spec), id(candidate.entry.device.capacity))
        found = self._demands.get(key)
        if found is None:
            found = capacity.of_request(
                leaf.spec, candidate.entry.device, candidate.id[0], self._problem.version
            )
            self._demands[key] = found
        return found

    def _lock(self, leaf: Leaf, candidate: Candidate) -> KeyMap | None:
        """Lock a device to the keys of the request, and return them. ``None``: the device is refused."""
        if candidate.id in self._problem.unsettled or candidate.id in self._problem.closed:
            return None
        extraction = self._problem.keys[candidate.pool.id, leaf.claim, leaf.name]
        if isinstance(extraction, SliceError | ClaimError):
            raise Abort(extraction, candidate.pool, leaf.claim)
        if not isinstance(extraction, Extracted):
            return None
        occupancy = self._ledger.occupancy(candidate.id)
        if occupancy.state is LockState.UNRECONSTRUCTABLE:
            return None
        if occupancy.state is LockState.LOCKED and occupancy.keys != extraction.keys:
            return None
        tentative = self._locks.get(candidate.id)
        if tentative is None:
            if self._problem.claims[leaf.claim].only_joins and extraction.keys and not occupancy.holds:
                return None
            if (headroom := self._problem.headroom) and extraction.keys and not occupancy.holds:
                driver = candidate.id[0]
                if self._new_locks(driver) >= headroom(driver):
                    return None
            self._tx.put(self._locks, candidate.id, extraction.keys)
        elif tentative != extraction.keys:
            return None
        return extraction.keys

    def _most_devices(self, leaf: Leaf, headroom: Callable[[str], float]) -> float:
        """The most devices that a request can get. Trying all sets of clean ones would take too long."""
        most, drivers = 0.0, set()
        for candidate in leaf.candidates:
            extraction = self._problem.keys.get((candidate.pool.id, leaf.claim, leaf.name))
            keys = extraction.keys if isinstance(extraction, Extracted) else ()
            most += not keys or self._is_locked_to(keys, candidate.id)
            drivers.add(candidate.id[0])
        return most + sum(headroom(driver) - self._new_locks(driver) for driver in drivers)

    def _new_locks(self, driver: str) -> int:
        locked = (device for device, keys in self._locks.items() if keys and device[0] == driver)
        return sum(not self._ledger.occupancy(device).holds for device in locked)

    def _is_repelled(self, leaf: Leaf, candidate: Candidate) -> bool:
        """Whether the request does not tolerate a taint. The operator's own taint does not count."""
        for taint in candidate.entry.taints:
            if taint.blocks_operator and not any(t.tolerates(taint) for t in leaf.spec.tolerations):
                return True
        return False

    def _satisfy_constraints(self, leaf: Leaf, candidate: Candidate) -> bool:
        claim = self._problem.claims[leaf.claim]
        for index, constraint in enumerate(claim.constraints):
            if not constraints.covers(constraint, leaf.name):
                continue
            device, version = candidate.entry.device, self._problem.version
            own = constraints.lookup(device.attributes, candidate.pool.driver, constraint.attribute, version)
            if not own and device.unsupported:
                continue  # an ordinary device whose unknown fields may have the attribute
            key = (leaf.claim, index)
            values = constraints.admit(constraint, self._attributes.get(key), own)
            if not values:
                if leaf.all_devices:
                    # Mode All needs this device, so no other choice can satisfy the constraint.
                    raise NodeError(
                        f"claim {claim.meta.name}, request {leaf.name}: device {candidate.entry.name} "
                        f"does not satisfy the constraint on {constraint.attribute}"
                    )
                return False
            self._tx.put(self._attributes, key, values)
        return True

    # --- shared counters ---

    def _draw_counters(self, candidate: Candidate) -> bool:
        pool = candidate.pool
        for use in candidate.entry.device.counters:
            for counter, amount in use.counters.items():
                key = (pool.id, use.counter_set, counter)
                before = self._counters.get(key)
                self._tx.put(self._counters, key, amount if before is None else before + amount)
        if pool.id not in self._available:
            self._available[pool.id] = counters_left(pool, self._ledger)
        for (counter_set, counter), left in self._available[pool.id].items():
            drawn = self._counters.get((pool.id, counter_set, counter))
            if left < (drawn.nano if drawn is not None else 0):
                return False
        return True


def _sum(first: Mapping[str, Quantity], second: Mapping[str, Quantity]) -> dict[str, Quantity]:
    total = dict(first)
    for name, amount in second.items():
        total[name] = total[name] + amount if name in total else amount
    return total
