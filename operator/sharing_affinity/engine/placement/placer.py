"""Decides on a pod: which node its claims go to, and which devices they get there.

All claims of the pod that need affinity pools are placed together on one node, or none is. `Placer.decide`
works in this order:

1. Read the claims (:mod:`pod_claims`). Another component may be responsible for the pod.
2. Extract the affinity keys. An error in an extractor or a claim ends the attempt, so that the answer does
   not depend on the order of the search.
3. Choose the node (:mod:`node_choice`), and its devices (`allocator/search.py`). If firstAvailable has
   ordinary devices first, and these are free, the claim is left to kube-scheduler (:mod:`hand_over`). A pod
   without another place may return to the mixed device of its workload (:mod:`mixed_devices`).
4. Return the allocations to write, or the reason for each node (:mod:`refusal`).

A bound pod whose claim has lost its allocation is *repaired*: it gets devices on its own node, or waits. A
claim that only joins locks can then only join one on that node.

A decision changes no state but the queues of evaluations, and its own progress.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any, Final

from sharing_affinity.affinity.extraction import ClaimError, Extracted, SliceError, Unsatisfied, field_problem
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import Abort, Solution
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.allocator.progress import PodSearches
from sharing_affinity.allocator.result import allocation
from sharing_affinity.allocator.search import Paused
from sharing_affinity.api import Claim, Node, Pod, Record, RecordedResult
from sharing_affinity.api.dra.pod_labels import NO_LABELS
from sharing_affinity.api.extractors import defaults_in
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import without, without_namespace
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.placement.candidates import mixed_devices
from sharing_affinity.engine.placement.candidates.moved_pods import Steering, steering_of
from sharing_affinity.engine.placement.candidates.node_order import Choice, choose
from sharing_affinity.engine.placement.claims.pod_claims import (
    Alternative,
    ClaimReader,
    PodClaims,
    labels_to_store,
)
from sharing_affinity.engine.placement.filters import bind_order, hand_over
from sharing_affinity.engine.placement.filters.attempt import Attempt, LiveAttempt
from sharing_affinity.engine.placement.ranking import explanation, node_choice
from sharing_affinity.engine.placement.ranking.warmth import starts
from sharing_affinity.engine.placement.refusals import refusal
from sharing_affinity.engine.placement.refusals.cordoned import to_uncordon
from sharing_affinity.engine.queue import debts
from sharing_affinity.engine.queue.extraction_queue import Awaited
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.state.lasting import is_lasting
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import (
    ClaimWrite,
    Decision,
    Excluded,
    NotServed,
    Placed,
    PodKey,
    Reason,
    Unplaced,
)
from sharing_affinity.nodes.node_fit import NodeFit

DETAIL: Final = 32
"""Maximum number of further nodes whose devices are searched only to explain why a pod is refused."""
BRIEF: Final = 1
"""The detail of a refusal whose message is never shown. It has the same effect on other pods."""
_PAUSED: Final = 4


def _author_error(pool: Pool, claim: Claim, error: SliceError | ClaimError) -> Unplaced:
    """Return the refusal for a failed extractor, or for a claim with conflicting values for a key."""
    name = claim.meta.name
    if isinstance(error, ClaimError):
        finding = Cause.CONFLICTING_VALUES(claim=name, key=error.key, values=error.message)
        return Unplaced(Reason.CLAIM_ERROR, finding, claim=name)
    if error.kind == "non-string":
        finding = Cause.NOT_A_STRING(claim=name, key=error.key)
        if problem := "".join(field_problem(one) for one in pool.extractors if one.name == error.key):
            finding = Variant.NOT_A_VALUE(claim=name, key=error.key, problem=problem)
        return Unplaced(Reason.SLICE_ERROR, finding, claim=name)
    names = {"key": error.key, "pool": pool.name, "driver": pool.driver}
    if error.kind in ("runtime", "cost"):
        finding = Cause.FAILED_EXTRACTOR(**names, claim=name, kind=error.kind, values=error.problem)
    else:
        finding = Cause.INVALID_EXTRACTOR(**names, values=error.problem.partition("\n")[0])
    return Unplaced(Reason.SLICE_ERROR, finding)


def _recorded(result: Mapping[str, Any], choice: Chosen) -> RecordedResult:
    pool = choice.candidate.pool
    identity = result["request"], *choice.candidate.id, result.get("shareID", "")
    keys = without_namespace(choice.keys) if pool.by_namespace else choice.keys
    if not pool.label_keys:
        return RecordedResult(*identity, keys, default_keys=defaults_in(keys, pool.extractors))
    of_labels = tuple([pair for pair in keys if pair[0] in pool.label_keys])
    return RecordedResult(*identity, without(keys, pool.label_keys), of_labels)


class Placer:
    """Chooses the node and the devices of a pending pod, or explains why there are none."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self.reader = ClaimReader(state)
        self.turn_of: PodKey | None = None
        """The pod that the queue is processing. Only this pod's decision can pause (:mod:`progress`)."""
        self._paused: dict[PodKey, PodSearches] = {}
        """The paused decisions, at most `_PAUSED` of each namespace."""

    def read_pending_pods(self, evaluate: Callable[[int], int]) -> None:
        """Evaluate the selectors and keys of all undecided pods, if a driver has `allocationPolicy: Spread`.

        The first decision then knows which devices the other pods need. ``evaluate`` is `Engine.extract`.
        """
        if not self._state.spreading:
            return
        for key in tuple(self._state.pending.unanswered()):
            with suppress(TooManySignatures):
                final_answer(partial(self.reader.keys_of_pod, key), evaluate)

    def decide(self, key: PodKey, now: float, new_uuid: Callable[[], str], detail: int = DETAIL) -> Decision:
        """Return the allocations to write for a pod, or the reason why it gets none.

        See :meth:`Engine.decide`. To explain a refusal, up to ``detail`` nodes without free devices are
        examined one by one.
        """
        # The event that woke a large pod, such as a new volume, may let it run.
        if key in self._state.large_pods.unbound:
            self._state.large_pods.changed((key,))
        try:
            pod_claims = self.reader.open(key)
            if not isinstance(pod_claims, PodClaims):
                return pod_claims
            return self._in_turn(pod_claims, now, new_uuid, detail)
        except NotReady as pending:
            return Unplaced(Reason.EXTRACTION_PENDING, hints=frozenset({pending.hint}))
        except TooManySignatures:
            return Unplaced(Reason.UNSUPPORTED, Cause.TOO_MANY_SELECTORS())

    def _in_turn(
        self, pod_claims: PodClaims, now: float, new_uuid: Callable[[], str], detail: int
    ) -> Decision:
        """Decide on a pod, and charge the work to its namespace. Paused device searches of the pod resume."""
        key, paused = pod_claims.pod.key, self._paused
        if key == self.turn_of:
            pod_claims.progress = paused.pop(key).begin_turn() if key in paused else PodSearches()
        try:
            with WhatIf(self._state) as world:
                view = self._prepare_view(pod_claims.pod, world, now)
                return self._decide(pod_claims, view, new_uuid, detail)
        except Paused:
            assert pod_claims.progress is not None
            self._keep_paused(key, pod_claims.progress)
            return Unplaced(Reason.EXTRACTION_PENDING, retry_at=now)
        finally:
            steps = pod_claims.progress.tried if pod_claims.progress else 0
            self._state.debts.add(key[0], pod_claims.cost + debts.DEVICE * steps)

    def _keep_paused(self, key: PodKey, progress: PodSearches) -> None:
        """Store the progress of a pod's paused device searches, so that its next turn can resume them.

        Nothing is stored if its namespace has too many paused pods already. The earlier pods keep their
        progress, so that they finish.
        """
        self._paused = {one: kept for one, kept in self._paused.items() if one in self._state.pending}
        if sum(one[0] == key[0] for one in self._paused) < _PAUSED:
            self._paused[key] = progress

    def attempt[T](
        self, key: PodKey, now: float, work: Callable[[Attempt], T], soon: bool = False
    ) -> T | None:
        """Call ``work`` with a placement attempt for a pending pod, and return its result. Raises `NotReady`.

        Returns None if the pod does not wait for the operator, or if its affinity keys have an error. With
        ``soon``, the attempt assumes that new fences have settled and cool-downs are over. Reservations are
        always evaluated at ``now``.
        """
        state = self._state
        with suppress(Abort, TooManySignatures), WhatIf(state) as world:
            pod_claims = self.reader.open(key)
            if isinstance(pod_claims, PodClaims) and not self._extraction_problem(pod_claims):
                view = self._prepare_view(pod_claims.pod, world, now)
                when = state.options.soon(now) if soon else now
                return work(LiveAttempt(state, self.reader, pod_claims, when, view))
        return None

    def serves_new_node(self, pod: Pod, claims: Sequence[Claim], node: Node) -> bool:
        """Check whether these claims could be allocated for a node that does not exist. Raises `NotReady`."""
        pod_claims = self.reader.sort(pod, claims)
        try:
            return bool(pod_claims and Attempt(self._state, self.reader, pod_claims, inf).search(node))
        except Abort:
            return False
        finally:
            self._state.pool_cache.forget_node(node.name)

    def _prepare_view(self, pod: Pod, world: WhatIf, now: float) -> View:
        world.count(pod, "")  # the pod is not its own neighbour
        view = View(self._state.reservations, pod, now)
        world.keep_room(view.places)
        return view

    def choose(self, pod_claims: PodClaims) -> Choice:
        """Return the candidate nodes for a pod's claims."""
        return choose(self._state, self.reader, pod_claims)

    def supposed(self, pod: Pod, claims: Sequence[Claim]) -> PodClaims | None:
        """Split a pod's ``claims`` into the operator's and kube-scheduler's, as if they were unallocated.

        The result is used to simulate placing the pod again. Returns None if the operator would not place the
        pod. Raises `NotReady`.
        """
        state, own = self._state, {claim.key for claim in claims}
        bare = [replace(c, allocation=None, reserved_for=(), record=None, annotated=False) for c in claims]
        with suppress(TooManySignatures):
            pod_claims = self.reader.sort(pod, bare)
            if pod_claims is None or not pod_claims.ours or hand_over.ordinary_first(pod_claims):
                return None
            pod_claims.allocated = tuple(
                c for c in state.claims_of(pod) if not c.owner_pod and c.key not in own
            )
            served = pod.scheduler in state.options.scheduler_names and self.reader.would_serve(pod, bare)
            if served and not self._extraction_problem(pod_claims):
                return pod_claims
        return None

    def _decide(
        self, pod_claims: PodClaims, view: View, new_uuid: Callable[[], str], detail: int
    ) -> Decision:
        problem, now = self._extraction_problem(pod_claims), view.now
        if any(map(self._state.is_unsettled, pod_claims.ours)):
            # The keys are extracted already, so the pod is not delayed further once the write is settled.
            return NotServed(Reason.WAITING, Cause.UNSETTLED())
        decision = (
            problem
            or self._prefer_ordinary(pod_claims, view, new_uuid)
            or self._place(pod_claims, view, new_uuid, detail)
        )
        if isinstance(decision, Unplaced) and hand_over.can_serve(
            self.reader, pod_claims, now, last_resort=True
        ):
            return self._leave(pod_claims, now, decision.hints)
        return decision

    # --- affinity keys --------------------------------------------------------------------------------------

    def _extraction_problem(self, pod_claims: PodClaims) -> Unplaced | None:
        """Return a refusal if an extractor fails or a claim has conflicting values, and else None.

        Raises :class:`NotReady` if the affinity keys are not extracted yet.
        """
        found: list[tuple[Pool, Alternative, SliceError | ClaimError]] = []
        pending: Awaited | None = None
        for alternative in pod_claims.holding():
            for pool, pools in self.reader.extractor_sets(alternative):
                outcome = self.reader.outcome(pod_claims, pool, alternative.claim, alternative.name)
                pending = self.reader.read_preferred(pod_claims, alternative, pool.driver) or pending
                if isinstance(outcome, Awaited):
                    if pending is None and self._reachable_pool(pod_claims, pools) is not None:
                        pending = outcome
                elif isinstance(outcome, SliceError | ClaimError):
                    reachable = self._reachable_pool(pod_claims, pools)
                    if reachable is not None:
                        found.append((reachable, alternative, outcome))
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
        has_volumes = self._state.population.volumes(pod_claims.pod)
        may_help = frozenset({hints.NODES, hints.VOLUMES} if has_volumes else {hints.NODES})
        return replace(_author_error(pool, pod_claims.ours[alternative.claim], outcome), hints=may_help)

    def _works_elsewhere(self, pod_claims: PodClaims, failing: Alternative) -> bool:
        """Check whether a request whose extractors fail in one pool can use another pool where they do not.

        The pool must be on a node that the pod can use. Other alternatives of the request count too.
        """
        ways = next(ways for ways in pod_claims.alternatives if failing in ways)
        return any(
            isinstance(self.reader.outcome(pod_claims, pool, way.claim, way.name), Extracted | Unsatisfied)
            and self._reachable_pool(pod_claims, pools) is not None
            for way in ways
            for pool, pools in self.reader.extractor_sets(way)
        )

    def _reachable_pool(self, pod_claims: PodClaims, pools: Iterable[tuple[str, str]]) -> Pool | None:
        """Return the first of these pools that is on a node which the pod can use, or None."""
        state = self._state
        fit = NodeFit(pod_claims.pod, state.population, state.allocations(pod_claims.allocated))
        for pool_id in sorted(pools):
            pool = state.pools[pool_id]
            names = {m.node_name for m in pool.members}
            nodes = (state.nodes[n] for n in sorted(names) if n in state.nodes) if "" not in names else None
            for node in nodes if nodes is not None else state.nodes.values():
                here = any(np.pool.id == pool_id for np in state.pool_cache.node_pools(node))
                if here and not fit.fixed(node):
                    return pool
        return None

    def misfit(self, key: PodKey) -> Finding | None:
        """Return why a pod cannot run on the node that its allocated claims select, even with preemption.

        Returns None if the pod can run there, or if its claims select no node.
        """
        state = self._state
        if (node := state.nodes.get(state.pinned_if_whole(key))) is None:
            return None
        with WhatIf(state) as world:
            world.count(pod := state.pods[key], "")
            for other in tuple(state.usage.load(node.name).pods.values()):
                if state.reservations.awaits_victims(other) and not state.is_served(other):
                    world.count(other, "")  # kube-scheduler does not know of a plan
            attempt = Attempt(state, self.reader, PodClaims(pod, allocated=tuple(state.claims_of(pod))), inf)
            with suppress(NotReady):  # only devices for extended resources are searched
                if not ((attempt.fits(node) or attempt.victims(node)) and attempt.search(node)):
                    return attempt.verdicts[node.name].reason
        return None

    # --- placing --------------------------------------------------------------------------------------------

    def _place(self, pod_claims: PodClaims, view: View, new_uuid: Callable[[], str], detail: int) -> Decision:
        state, pod, now = self._state, pod_claims.pod, view.now
        attempt = Attempt(state, self.reader, pod_claims, now, view)
        if pod.node_name:
            return self._repair(attempt, new_uuid)
        if attempt.volumes is not None and (problem := attempt.volumes.problem) is not None:
            return Unplaced(Reason.NO_NODE, problem, hints=state.storage.awaited(attempt.pod, problem))
        steering = steering_of(state, view)
        if steering is not None and (decision := self._take_place(attempt, steering, new_uuid)):
            return decision
        if places := state.departures.places_for(pod):
            own = mixed_devices.devices_to_return_to(state, view)
            if decision := self._return(attempt, own, places, new_uuid):
                return decision
        choice = choose(state, self.reader, pod_claims, view.now)
        mixed: dict[DeviceId, str] = {}
        try:
            winner = node_choice.best_fitting(attempt, choice)
            if winner is None and (mixed := mixed_devices.devices_to_return_to(state, view)):
                places = [Destination(node, ()) for node in dict.fromkeys(mixed.values())]
                if decision := self._return(attempt, mixed, places, new_uuid):
                    return decision
                choice = choose(state, self.reader, pod_claims, view.now)  # the trial has changed the index
            winner = winner or node_choice.best_preempting(attempt, choice)
        except Abort as abort:
            # Errors were found above, except for pools on nodes that the pod could not use.
            return _author_error(abort.pool, pod_claims.ours[abort.claim], abort.cause)
        if winner is None:
            return refusal.not_accepted(attempt) or self._refuse(attempt, choice, detail, mixed)
        if waiting := bind_order.wait(attempt, winner.node):
            return waiting
        placed = self._placement(attempt, winner.solution, winner.node, new_uuid)
        if state.options.ranked:
            choice = choose(state, self.reader, pod_claims, view.now)  # trials have changed the index
            placed = replace(placed, ranking=explanation.ranking(attempt.again(), choice, winner))
        return replace(placed, victims=winner.victims) if winner.victims else placed

    def _return(
        self,
        attempt: Attempt,
        mixed: Iterable[DeviceId],
        places: Sequence[Destination],
        new_uuid: Callable[[], str],
    ) -> Decision | None:
        """Give a pod one of ``places``. It may get the ``mixed`` devices, although their locks differ.

        Returns None if these places have no room.
        """
        with WhatIf(self._state) as world:
            mixed_devices.open_to(attempt.pod, mixed, self._state, world)
            return self._take_place(attempt, Steering(places, is_binding=False), new_uuid)

    def _refuse(
        self, attempt: Attempt, choice: Choice, detail: int, mixed: Mapping[DeviceId, str]
    ) -> Unplaced:
        diagnosis = refusal.diagnose(attempt, choice, detail)
        retry_at, awaited = attempt.retry_at(), refusal.awaited(attempt)
        awaited = awaited.union(map(hints.left, mixed), map(hints.room_on, mixed.values()))
        if detail:
            lasting = is_lasting(self._state, diagnosis, awaited)
            cordon = to_uncordon(attempt, diagnosis.nodes, detail)
            diagnosis = replace(diagnosis, lasting=lasting, cordon=cordon)
        excluded = self._excluded(attempt.pod_claims)
        refused = Unplaced(Reason.NO_NODE, None, diagnosis, retry_at, excluded, hints=awaited)
        if detail and self._state.spreading:
            needs_clean = refusal.needs_clean_device(attempt, choice, diagnosis, further=DETAIL - detail)
            return replace(refused, needs_clean_device=needs_clean)
        return refused

    def _take_place(
        self, attempt: Attempt, steering: Steering, new_uuid: Callable[[], str]
    ) -> Decision | None:
        """Place a pod on the first planned destination that fits.

        If none fits, returns None if the pod may go elsewhere, and else a decision to wait.
        """
        awaited, retries = refusal.awaited(attempt), [steering.retry_at]
        for name, devices in steering.places:
            there = attempt.only_on(devices) if devices else attempt.again()
            node = self._state.nodes.get(name)
            with suppress(Abort):
                if node is not None and there.fits(node) and (solution := there.search(node)) is not None:
                    return bind_order.wait(there, node) or self._placement(there, solution, node, new_uuid)
            awaited |= refusal.awaited(there)
            retries.append(there.retry_at())
        if not steering.is_binding:
            return None
        return NotServed(Reason.WAITING, Cause.ROOM_KEPT(), awaited, min(filter(None, retries), default=None))

    def _repair(self, attempt: Attempt, new_uuid: Callable[[], str]) -> Decision:
        """Allocate devices on the node of a bound pod whose claim has lost its allocation."""
        state, pod, now = self._state, attempt.pod, attempt.now
        due = state.bare.get(pod.key, now) + durations.BOUND_POD_REPAIR_DELAY
        if now < due:
            return Unplaced(Reason.WAITING, retry_at=due)
        node = state.nodes.get(pod.node_name)
        solution = attempt.search(node) if node is not None else None
        if node is not None and solution is not None:
            return self._placement(attempt, solution, node, new_uuid)
        finding = Cause.LOST_ALLOCATION(node=pod.node_name)
        return Unplaced(Reason.NO_NODE, finding, hints=refusal.awaited(attempt))

    def _excluded(self, pod_claims: PodClaims, *, is_placed: bool = False) -> Excluded:
        """Count the matching devices that a pod cannot use because of another lock or a missing key value.

        If the pod ``is_placed``, other locks do not count for drivers with `allocationPolicy: Spread`.
        """
        conflicts = no_keys = 0
        for way in pod_claims.holding():
            for matches, pool, keys in self.reader.keyed(pod_claims, way):
                tally = matches.where.tallies.get((pool.driver, pool.extractors))
                if tally is not None and isinstance(keys, Extracted) and not (is_placed and pool.spreads):
                    conflicts += tally.locked.total() - tally.locked[keys.keys]
                elif tally is not None and isinstance(keys, Unsatisfied):
                    no_keys += tally.devices
        return Excluded(conflicts, no_keys)

    def _prefer_ordinary(
        self, pod_claims: PodClaims, view: View, new_uuid: Callable[[], str]
    ) -> Decision | None:
        """Leave the claims that list ordinary devices first to kube-scheduler, if such devices are free.

        Returns the decision on the pod's remaining claims, or None to decide on all claims as usual.
        """
        fewer, now = hand_over.ordinary_first(pod_claims), view.now
        if fewer is None or pod_claims.pod.node_name:
            return None
        if fewer.ours:
            decision = self._place(fewer, view, new_uuid, 0)
            preempts = isinstance(decision, Placed) and decision.victims
            return None if preempts or isinstance(decision, Unplaced) else decision
        if hand_over.has_declined(self._state, pod_claims, now):
            return None
        if hand_over.can_serve(self.reader, pod_claims, now, last_resort=False):
            return self._leave(pod_claims, now, frozenset({hints.ORDINARY_TAKEN}))
        return None

    def _leave(self, pod_claims: PodClaims, now: float, awaited: Hints) -> NotServed:
        finding = self.reader.unfenced(pod_claims.ours) or Cause.ORDINARY_DEVICES_FREE()
        return NotServed(Reason.NOT_OURS, finding, awaited, now + durations.HAND_OVER_RECHECK)

    def _placement(
        self, attempt: Attempt, solution: Solution, node: Node, new_uuid: Callable[[], str]
    ) -> Placed:
        """Turn the result of a device search into the allocations to write to the pod's ResourceClaims."""
        timestamp, pod, pod_claims = format_time(attempt.now), attempt.pod, attempt.pod_claims
        consumer = {"resource": "pods", "name": pod.meta.name, "uid": pod.meta.uid}
        writes, warm, cold = [], 0, 0
        for index, (claim, chosen) in enumerate(zip(pod_claims.ours, solution.results, strict=True)):
            selected = [solution.selected[(index, i)] for i in range(len(claim.requests))]
            labels = NO_LABELS
            if self._state.pool_cache.key_labels:
                pools = [one.candidate.pool for one in chosen if not one.leaf.spec.admin]
                labels = labels_to_store(pod, pools)
            content = allocation(claim, chosen, selected, node.name, timestamp, new_uuid, labels)
            results = tuple(map(_recorded, content["devices"]["results"], chosen, strict=True))
            identity = (*claim.key, claim.meta.uid, claim.meta.resource_version)
            record = Record("", timestamp, results)
            writes.append(ClaimWrite(*identity, content, record, consumer, claim.finalizers))
            if self._state.last_settings.by_pool:
                # A start counts for the first claim that gets the device, because one write can fail alone.
                so_far = starts(self._state, solution._replace(results=solution.results[: index + 1]))
                if so_far != (warm, cold):
                    writes[-1] = replace(writes[-1], warm=so_far[0] - warm, cold=so_far[1] - cold)
                warm, cold = so_far
        after = frozenset(c.meta.uid for c in pod_claims.allocated if c.meta.uid in self._state.assumed)
        excluded, reused = self._excluded(pod_claims, is_placed=True), solution.reused
        return Placed(
            pod.key, pod.meta.uid, node.name, tuple(writes), after, excluded, reused, warm=warm, cold=cold
        )
