"""Decides on a pod: which node its claims go to, and which devices they get there.

All claims of the pod that need affinity pools are placed together on one node, or none is. `Placer.decide`
works in this order:

1. Read the claims (:mod:`pod_claims`). Another component may be responsible for the pod.
2. Extract the affinity keys. An error in an extractor or a claim ends the attempt, so that the answer does
   not depend on the order of the search.
3. Try the nodes in order (:mod:`node_order`). Skip a node that the pod cannot use (:mod:`filters`), search
   for devices on the others (`allocator/search.py`), and take the best (:mod:`scores`).
4. Return the allocations to write, or the reason for each node.

A decision changes no state but the queues of evaluations.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from sharing_affinity.allocator import Abort, NodeError, Search, Solution
from sharing_affinity.allocator.result import allocation
from sharing_affinity.api import Claim, Node, Record, RecordedResult
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.reader import format_time
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.placement import filters, scores
from sharing_affinity.engine.placement.candidates import affinity_problem, ordinary_problem
from sharing_affinity.engine.placement.diagnosis import judge_node
from sharing_affinity.engine.placement.node_order import Choice, choose, ordered
from sharing_affinity.engine.placement.pod_claims import Alternative, ClaimReader, PodClaims
from sharing_affinity.engine.queue.extraction_queue import Awaited
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.types import (
    ClaimWrite,
    Decision,
    Diagnosis,
    Excluded,
    NodeVerdict,
    NotServed,
    Placed,
    PodKey,
    Reason,
    Unplaced,
)
from sharing_affinity.extraction import ClaimError, Extracted, SliceError, Unsatisfied
from sharing_affinity.nodes import (
    Demand,
    Fit,
    Load,
    Neighbours,
    namespaces_around,
    resource_fit,
)
from sharing_affinity.pools import Pool, PoolId

MAX_STEPS: Final = 200_000
"""Maximum number of devices to try on one node."""
MAX_ALL_STEPS: Final = 500_000
"""Maximum number of devices to try in one decision."""
MAX_COMPARED: Final = 16
"""Maximum number of suitable nodes to compare for packing."""
MANY_NODES: Final = 64
"""With more full nodes, a refused pod waits for room on any node instead of these."""
MAX_ORDINARY: Final = 64
"""Maximum number of nodes to search for free ordinary devices before a pod is left to kube-scheduler."""
ORDINARY_DELAY: Final = 10.0
"""Seconds until a pod that was left to kube-scheduler is looked at again."""
REPAIR_DELAY: Final = 5.0
"""Seconds until a claim of a bound pod gets a new allocation. The end of the pod may be observed later than
that of its allocation."""
DETAIL: Final = 32
"""Maximum number of nodes without room to examine for the diagnosis."""


def _author_error(pool: Pool, claim: Claim, error: SliceError | ClaimError) -> Unplaced:
    """The refusal because an extractor failed, or because of conflicting values in a claim."""
    name = claim.meta.name
    if isinstance(error, ClaimError):
        finding = Cause.CONFLICTING_VALUES(claim=name, key=error.key, values=error.message)
        return Unplaced(Reason.CLAIM_ERROR, finding, claim=name)
    if error.kind == "non-string":
        return Unplaced(Reason.SLICE_ERROR, Cause.NOT_A_STRING(claim=name, key=error.key), claim=name)
    names = {"key": error.key, "pool": pool.name, "driver": pool.driver}
    if error.kind in ("runtime", "cost"):
        finding = Cause.FAILED_EXTRACTOR(**names, claim=name, kind=error.kind, values=error.problem)
    else:
        finding = Cause.INVALID_EXTRACTOR(**names)
    return Unplaced(Reason.SLICE_ERROR, finding)


@dataclass(slots=True)
class _Log:
    """Notes of one decision, for the diagnosis and the hints."""

    verdicts: dict[str, NodeVerdict] = field(default_factory=dict)
    rest: dict[Finding, int] = field(default_factory=dict)
    retry: list[float] = field(default_factory=list)
    steps: int = MAX_ALL_STEPS
    neighbours: Neighbours | None = None
    full: set[str] = field(default_factory=set)
    """Nodes that would have room for the pod if other pods left."""
    looks_around: bool = False
    """Whether other pods kept the pod off a node."""


class Placer:
    """Decides on pods."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self.reader = ClaimReader(state)

    def decide(self, key: PodKey, now: float, new_uuid: Callable[[], str], detail: int = DETAIL) -> Decision:
        """See :meth:`Engine.decide`. The diagnosis covers ``detail`` nodes without room one by one."""
        try:
            pod_claims = self.reader.open(key)
            if not isinstance(pod_claims, PodClaims):
                return pod_claims
            problem = self.extraction_problem(pod_claims)
        except NotReady as pending:
            return Unplaced(Reason.EXTRACTION_PENDING, hints=frozenset({pending.hint}))
        except TooManySignatures:
            return Unplaced(Reason.UNSUPPORTED, Cause.TOO_MANY_SELECTORS())
        if any(map(self._state.is_unsettled, pod_claims.ours)):
            # The keys are extracted already, so the pod is not delayed further once the write is settled.
            return NotServed(Reason.WAITING, Cause.UNSETTLED())
        decision = problem or self._place(pod_claims, now, new_uuid, detail)
        if isinstance(decision, Unplaced) and self._is_for_scheduler(pod_claims, now):
            finding = self.reader.unfenced(pod_claims.ours) or Cause.ORDINARY_DEVICES_FREE()
            return NotServed(Reason.NOT_OURS, finding, decision.hints, now + ORDINARY_DELAY)
        return decision

    # --- affinity keys --------------------------------------------------------------------------------------

    def extraction_problem(self, pod_claims: PodClaims) -> Unplaced | None:
        """Find an error in an extractor or a claim. Raises :class:`NotReady` if keys are not extracted
        yet."""
        found: list[tuple[Pool, Alternative, SliceError | ClaimError]] = []
        pending: Awaited | None = None
        for alternative in pod_claims.holding():
            for pool, pools in self.reader.extractor_sets(alternative):
                outcome = self.reader.outcome(pod_claims, pool, alternative.claim, alternative.name)
                if isinstance(outcome, Awaited):
                    if pending is None and self._witness(pod_claims, pools) is not None:
                        pending = outcome
                elif isinstance(outcome, SliceError | ClaimError):
                    witness = self._witness(pod_claims, pools)
                    if witness is not None:
                        found.append((witness, alternative, outcome))
        if pending is not None:
            raise NotReady(hints.evaluated(*pending))
        withhold = self._state.options.withhold_failing
        if withhold:
            found = [f for f in found if not self._works_elsewhere(pod_claims, f[1])]
        if not found:
            return None
        # With --extractor-errors=withhold, conflicting values in the claim are reported first.
        first = [f for f in found if isinstance(f[2], ClaimError if withhold else SliceError)]
        pool, alternative, outcome = min(
            first or found, key=lambda f: (f[0].id, pod_claims.ours[f[1].claim].key, str(f[2]))
        )
        # The pod may lose access to the nodes of the failing pool.
        may_help = frozenset({hints.NODES, hints.VOLUMES} if pod_claims.pod.volumes else {hints.NODES})
        return replace(_author_error(pool, pod_claims.ours[alternative.claim], outcome), hints=may_help)

    def _works_elsewhere(self, pod_claims: PodClaims, failing: Alternative) -> bool:
        """Whether another pool that the pod can use has extractors that work for the request."""
        for alternative in next(
            alternatives for alternatives in pod_claims.alternatives if failing in alternatives
        ):
            for pool, pools in self.reader.extractor_sets(alternative):
                outcome = self.reader.outcome(pod_claims, pool, alternative.claim, alternative.name)
                if (
                    isinstance(outcome, Extracted | Unsatisfied)
                    and self._witness(pod_claims, pools) is not None
                ):
                    return True
        return False

    def _witness(self, pod_claims: PodClaims, pools: Iterable[tuple[str, str]]) -> Pool | None:
        """One of these pools on a node that the pod can use."""
        state = self._state
        for pool_id in sorted(pools):
            pool = state.pools[pool_id]
            names = {m.node_name for m in pool.members}
            nodes = (state.nodes[n] for n in sorted(names) if n in state.nodes) if "" not in names else None
            for node in nodes if nodes is not None else state.nodes.values():
                here = any(np.pool.id == pool_id for np in state.pool_cache.node_pools(node))
                if here and not filters.constraint(self._state, pod_claims, node):
                    return pool
        return None

    def misfit(self, key: PodKey) -> Finding | None:
        """Why a pod cannot run on the node that its claims select."""
        node = self._state.nodes.get(self._state.pinned_if_whole(key))
        return (
            filters.constraint(self._state, PodClaims(self._state.pods[key]), node)
            if node is not None
            else None
        )

    # --- placing --------------------------------------------------------------------------------------------

    def _place(self, pod_claims: PodClaims, now: float, new_uuid: Callable[[], str], detail: int) -> Decision:
        state = self._state
        if pod_claims.pod.node_name:
            return self._repair(pod_claims, now, new_uuid)
        choice = choose(state, self.reader, pod_claims)
        log = _Log()
        try:
            best = self._best(pod_claims, choice, now, log)
        except Abort as abort:
            # Errors were found above, except for pools on nodes that the pod could not use.
            return _author_error(abort.pool, pod_claims.ours[abort.claim], abort.cause)
        if best is None:
            self._judge_rest(pod_claims, choice, now, log, detail)
            retry_at = min((t for t in log.retry if t > now), default=None)
            verdicts = tuple(log.verdicts[name] for name in sorted(log.verdicts))
            diagnosis = Diagnosis(verdicts, len(state.nodes), tuple(log.rest.items()))
            excluded = self._excluded(pod_claims)
            return Unplaced(
                Reason.NO_NODE,
                diagnosis=diagnosis,
                retry_at=retry_at,
                excluded=excluded,
                hints=self._hints(pod_claims, log),
            )
        return self.placement(pod_claims, *best, now, new_uuid)

    def _repair(self, pod_claims: PodClaims, now: float, new_uuid: Callable[[], str]) -> Decision:
        """A claim of a bound pod lost its allocation: allocate on the node of the pod."""
        state, log = self._state, _Log()
        due = state.bare.get(pod_claims.pod.key, now) + REPAIR_DELAY
        if now < due:
            return Unplaced(Reason.WAITING, retry_at=due)
        node = state.nodes.get(pod_claims.pod.node_name)
        solution = self._try_node(pod_claims, node, now, log) if node is not None else None
        if node is not None and solution is not None:
            return self.placement(pod_claims, solution, node, now, new_uuid)
        finding = Cause.LOST_ALLOCATION(node=pod_claims.pod.node_name)
        return Unplaced(Reason.NO_NODE, finding, hints=self._hints(pod_claims, log))

    def _hints(self, pod_claims: PodClaims, log: _Log) -> Hints:
        """The hints that a refused pod waits for."""
        found: set[Hint] = {hints.NODES}
        if pod_claims.pod.volumes:
            found.add(hints.VOLUMES)
        if pod_claims.others:
            found.add(hints.ORDINARY_POOLS)
        if log.looks_around:
            around = {hints.ANYWHERE} if self._state.usage.is_repelling else namespaces_around(pod_claims.pod)
            found |= {hints.neighbours(namespace) for namespace in around}
        named = log.full if len(log.full) <= MANY_NODES else (hints.ANYWHERE,)
        found |= {hints.room_on(node) for node in named}
        for alternative in pod_claims.holding():
            for matches in alternative.matches:
                for (driver, _), pools in matches.sets.items():
                    pool = self._state.pools[next(iter(pools))]
                    keys = self.reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
                    if isinstance(keys, Extracted) and matches.where.could_serve(
                        alternative.spec.capacity, pools
                    ):
                        found |= {hints.unlocked(driver), hints.shrunk(driver, keys.keys)}
        return frozenset(found)

    def _excluded(self, pod_claims: PodClaims) -> Excluded:
        conflicts = no_keys = 0
        for alternative in pod_claims.holding():
            for matches in alternative.matches:
                for extractors, tally in matches.where.tallies.items():
                    pools = matches.sets.get(extractors)
                    if not pools:
                        continue
                    pool = self._state.pools[next(iter(pools))]
                    keys = self.reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
                    if isinstance(keys, Extracted):
                        conflicts += tally.locked.total() - tally.locked[keys.keys]
                    elif isinstance(keys, Unsatisfied):
                        no_keys += tally.devices
        return Excluded(conflicts, no_keys)

    def _best(
        self, pod_claims: PodClaims, choice: Choice, now: float, log: _Log
    ) -> tuple[Solution, Node] | None:
        """The first node that needs no new lock, or else the one that needs fewest of those compared."""
        best: tuple[Solution, Node] | None = None
        later: list[Node] = []
        fitting = 0
        single = sum(len(c.requests) for c in pod_claims.ours) == 1
        for node, packed in ordered(self._state, pod_claims.pod, choice, now):
            fit = self._fit(pod_claims, node, now, log)
            if fit.reason is not None:
                log.verdicts[node.name] = NodeVerdict(node.name, fit.reason)
                continue
            if fit.preempting:
                later.append(node)
                continue
            solution = self._try_node(pod_claims, node, now, log)
            if solution is None:
                continue
            fitting += 1
            if best is None or scores.score(solution) > scores.score(best[0]):
                best = (solution, node)
            enough = fitting >= MAX_COMPARED or (single and not packed)
            if not self._state.options.scoring or scores.score(solution) == scores.BEST or enough:
                break
            if node.name == pod_claims.pod.nominated_node:
                break
        for node in later if best is None else ():
            solution = self._try_node(pod_claims, node, now, log)
            if solution is not None:
                return (solution, node)
        return best

    def _fit(self, pod_claims: PodClaims, node: Node, now: float, log: _Log) -> Fit:
        state = self._state
        reason = filters.constraint(self._state, pod_claims, node)
        if reason is None:
            if log.neighbours is None:
                log.neighbours = Neighbours(pod_claims.pod, state.usage, state.nodes)
            reason = log.neighbours.reason(node)
            log.looks_around = log.looks_around or reason is not None
        if reason is None:
            reason, until = filters.time_constraint(self._state, pod_claims, node, now)
            if until is not None:
                log.retry.append(until)
        if reason is not None:
            return Fit(reason)
        demand = Demand(pod_claims.pod, state.extended)
        fit = resource_fit(demand, node, state.usage.load(node.name))
        if fit.reason is not None and resource_fit(demand, node, Load()).reason is None:
            log.full.add(node.name)
        return fit

    def _judge_rest(self, pod_claims: PodClaims, choice: Choice, now: float, log: _Log, detail: int) -> None:
        """Find reasons for the nodes that were not tried: ``detail`` of them one by one. The others are
        counted."""
        state = self._state
        only = choice.only
        if only is not None:
            # The nominated node has been tried in any case.
            excluded = sum(n not in only and n not in log.verdicts for n in state.nodes)
            if excluded:
                log.rest[choice.why] = excluded
        left = [
            name
            for name in sorted({n for names in choice.matching for n in names})
            if name in state.nodes and name not in log.verdicts and (only is None or name in only)
        ]
        for name in left[:detail]:
            node = state.nodes[name]
            fit = self._fit(pod_claims, node, now, log)
            if fit.reason is not None:
                log.verdicts[name] = NodeVerdict(name, fit.reason)
            else:
                self._try_node(pod_claims, node, now, log)
        if len(left) > detail:
            log.rest[Cause.CLOSED()] = len(left) - detail
        none = len(state.nodes) - len(log.verdicts) - sum(log.rest.values())
        if none > 0:
            log.rest[Cause.NO_DEVICE()] = none

    def _try_node(self, pod_claims: PodClaims, node: Node, now: float, log: _Log) -> Solution | None:
        state = self._state
        if log.steps <= 0:
            log.verdicts[node.name] = NodeVerdict(node.name, Cause.NOT_SEARCHED())
            return None
        try:
            finding = self._others_elsewhere(pod_claims, node) if pod_claims.others else None
            if finding is not None:
                log.verdicts[node.name] = NodeVerdict(node.name, finding)
                return None
            steps = min(log.steps, MAX_STEPS)
            problem = affinity_problem(state, self.reader, pod_claims, node, now, steps)
            search = Search(problem, state.ledger)
            try:
                solution = search.run()
            finally:
                log.steps -= search.steps
        except NodeError as error:
            log.verdicts[node.name] = NodeVerdict(node.name, error.finding)
            return None
        if solution is None:
            log.retry.extend(problem.unsettled.values())
            log.verdicts[node.name] = judge_node(state, node, problem)
        return solution

    def _is_for_scheduler(self, pod_claims: PodClaims, now: float) -> bool:
        """Whether kube-scheduler can place the pod, because free ordinary devices match its claims as well.

        If there are such devices on too many nodes to look at, it probably can.
        """
        reach = [
            {pool for way in alternatives for matches in way.matches for pool in matches.stock}
            for alternatives in pod_claims.alternatives
        ]
        if not all(reach):
            return False
        state = self._state
        free = {m.node_name for i in reach[0] if self._has_room(i) for m in state.pools[i].members}
        nodes = [node for name, node in state.nodes.items() if name in free or "" in free]
        every = replace(pod_claims, others=(*pod_claims.ours, *pod_claims.others))
        log = _Log()
        return len(nodes) > MAX_ORDINARY or any(
            self._fit(pod_claims, node, now, log).reason is None
            and self._others_elsewhere(every, node) is None
            for node in nodes
        )

    def _has_room(self, pool: PoolId) -> bool:
        """Whether a device of the pool is unused, or can be shared."""
        return any(
            device.device.allow_multiple or not self._state.ledger.occupancy((*pool, device.name)).holds
            for device in self._state.pools[pool].listed
        )

    def _others_elsewhere(self, pod_claims: PodClaims, node: Node) -> Finding | None:
        """Why kube-scheduler could not allocate the pod's other claims on this node."""
        try:
            problem = ordinary_problem(self._state, pod_claims.others, node, MAX_STEPS)
            if Search(problem, self._state.ledger).run() is None:
                return Cause.ORDINARY_CLAIMS(claims=", ".join(c.meta.name for c in pod_claims.others))
        except NodeError as error:
            return error.finding
        return None

    def placement(
        self, pod_claims: PodClaims, solution: Solution, node: Node, now: float, new_uuid: Callable[[], str]
    ) -> Placed:
        """Turn a solution into the writes of the claims."""
        timestamp = format_time(now)
        writes = []
        for index, claim in enumerate(pod_claims.ours):
            chosen = solution.results[index]
            selected = [solution.selected[(index, i)] for i in range(len(claim.requests))]
            content = allocation(claim, chosen, selected, node.name, timestamp, new_uuid)
            results = tuple(
                RecordedResult(
                    entry["request"],
                    entry["driver"],
                    entry["pool"],
                    entry["device"],
                    entry.get("shareID", ""),
                    choice.keys,
                )
                for entry, choice in zip(content["devices"]["results"], chosen, strict=True)
            )
            meta = claim.meta
            writes.append(
                ClaimWrite(
                    meta.namespace,
                    meta.name,
                    meta.uid,
                    meta.resource_version,
                    content,
                    Record("", timestamp, results),
                    {"resource": "pods", "name": pod_claims.pod.meta.name, "uid": pod_claims.pod.meta.uid},
                    claim.finalizers,
                )
            )
        after = frozenset(c.meta.uid for c in pod_claims.allocated if c.meta.uid in self._state.assumed)
        excluded = self._excluded(pod_claims)
        return Placed(
            pod_claims.pod.key,
            pod_claims.pod.meta.uid,
            node.name,
            tuple(writes),
            after,
            excluded,
            solution.reused,
        )
