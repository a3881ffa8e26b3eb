"""Importing this gives the classes of `sharing_affinity.allocator` their members and arguments of c90b21c."""

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from sharing_affinity.affinity.locks import DeviceId, Ledger
from sharing_affinity.allocator import Abort, Candidate, Leaf, Problem, Search
from sharing_affinity.allocator.model import Requests
from sharing_affinity.deprecated.forwarding import Arguments, accept_arguments, add_member, without


def _lockable(requests: Requests) -> Iterator[tuple[Leaf, Candidate]]:
    leaves = (leaf for claim in requests for request in claim for leaf in request if not leaf.spec.admin)
    return ((leaf, candidate) for leaf in leaves for candidate in leaf.candidates if candidate.pool.affinity)


def _problem(old: Arguments) -> Arguments:
    settled = old.get("settled", lambda _: True)
    unsettled = {c.id: math.inf for _, c in _lockable(old["requests"]) if not settled(c.id)}
    return {**without(old, "settled"), "keys": {}, "unsettled": unsettled}


def _search(old: Arguments) -> Arguments:
    pools = {(c.pool.id, leaf.claim, leaf.name): c.pool for leaf, c in _lockable(old["problem"].requests)}
    keys = {request: old["keys_of"](pool, *request[1:]) for request, pool in pools.items()}
    return {"problem": old["problem"]._replace(keys=keys), "ledger": old["ledger"]}


def _settled(self: Problem) -> Callable[[DeviceId], bool]:
    return lambda device: device not in self.unsettled


def _state(self: Search) -> dict[str, object]:
    parts = ("taken", "shares", "locks", "counters", "attributes", "selected")
    results = [chosen for claim in self._results for chosen in claim]
    return {"results": results, **{part: getattr(self, f"_{part}") for part in parts}}


@contextmanager
def _without(self: Ledger, uids: Iterable[str]) -> Iterator[None]:
    held = {uid: self.holds_of(uid) for uid in uids}
    for uid in held:
        self.drop(uid)
    try:
        yield
    finally:
        for uid, holds in held.items():
            self.place(uid, holds)


accept_arguments(
    Problem,
    "claims, requests, pack, max_steps, settled=",
    lambda args, named: len(args) + len(named) < 6,
    _problem,
    "Problem(claims, requests, max_steps, pack, keys, unsettled)",
)
accept_arguments(
    Search,
    "problem, ledger, keys_of",
    lambda args, named: len(args) + len(named) == 3,
    _search,
    "Problem.keys",
)
accept_arguments(
    Abort,
    "cause",
    lambda args, named: len(args) + len(named) == 1,
    lambda old: {**old, "pool": None, "claim": 0},
    "Abort(cause, pool, claim)",
)
add_member(Problem, "settled", _settled, "unsettled", attribute=True)
add_member(Ledger, "without", _without, "holds_of, drop and place")
add_member(Search, "state", _state, "the Solution of run")
add_member(Search, "assert_pristine", Search._check_undone, "run, which checks this itself")
