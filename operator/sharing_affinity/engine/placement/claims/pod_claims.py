"""Reads the claims of a pending pod: whether the operator has to allocate them, and their affinity keys.

Each decision starts with :meth:`ClaimReader.open`. That method returns the claims that need the operator's
pools, or the reason why there is nothing to decide.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import (
    ClaimError,
    Extracted,
    Extraction,
    RequestKeys,
    SliceError,
    Unsatisfied,
    Withheld,
)
from sharing_affinity.affinity.key_inputs import KeyInputs, Pending, key_inputs, key_likeness
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator.progress import PodSearches
from sharing_affinity.api import Claim, DeviceClass, KeyMap, Pod, RequestSpec, names
from sharing_affinity.api.dra.lenient import lenient_claim
from sharing_affinity.api.dra.pod_labels import MAX_CONFIGS
from sharing_affinity.api.dra.taints import FENCE
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import with_namespace
from sharing_affinity.api.limits import excess
from sharing_affinity.api.parsing.spelling import meant
from sharing_affinity.engine import hints
from sharing_affinity.engine.placement.claims.absent_labels import labels_for
from sharing_affinity.engine.queue import debts
from sharing_affinity.engine.queue.extraction_queue import Awaited, weight
from sharing_affinity.engine.state.acceptance import accept
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import Matches, NotReady, Signature, signature
from sharing_affinity.engine.state.lasting import are_held_for_good
from sharing_affinity.engine.types import NotServed, PodKey, PoolId, Reason, Unplaced
from sharing_affinity.nodes import label_names, static_reason

_ANY: Final = RequestSpec("", (), "ExactCount", 1, False, (), {})
_ABSENT: Final = (Cause.NO_DEVICES, Cause.WITHDRAWN)
_NOT_EXTRACTED: Final = Unsatisfied(("(not extracted yet)",))
_ONLY_JOINS: Final = attrgetter("only_joins")


class Alternative(NamedTuple):
    """A request of ``PodClaims.ours[claim]``, or one of its alternatives, with the matching devices.

    ``matches`` is empty if the DeviceClass does not exist."""

    claim: int
    name: str
    spec: RequestSpec
    device_class: DeviceClass | None
    matches: tuple[Matches, ...]


type Alternatives = tuple[tuple[Alternative, ...], ...]
"""The alternatives of each request, in order."""


@dataclass(slots=True)
class PodClaims:
    """A pod with its ResourceClaims: the operator allocates ``ours``, and kube-scheduler ``others``.

    ``alternatives`` has the requests of ``ours``. NeverSetLock claims come last in ``ours``, because the
    other claims may set their lock.
    """

    pod: Pod
    ours: tuple[Claim, ...] = ()
    others: tuple[Claim, ...] = ()
    allocated: tuple[Claim, ...] = ()
    alternatives: Alternatives = ()
    keys: dict[tuple[str, int, int, str], Extraction] = field(default_factory=dict)
    """The cache of extracted affinity keys, by driver, id of the extractors, claim and request.

    :mod:`pool_cache` has one object for equal extractors, so their id is enough.
    """
    preferred: dict[tuple[str, str, str], KeyMap] = field(default_factory=dict)
    """The values of preferred keys by driver, claim UID and request; see `ClaimReader.read_preferred`."""
    cost: int = 0
    """The work spent on placing the pod so far, which is charged to its namespace (:mod:`debts`)."""
    progress: PodSearches | None = None
    """The state of the pod's device searches. If it is set, a long search pauses the decision."""

    def holding(self) -> Iterator[Alternative]:
        """Iterate over the request alternatives that can lock devices: all without admin access."""
        return (
            alternative
            for alternatives in self.alternatives
            for alternative in alternatives
            if not alternative.spec.admin
        )


class ClaimReader:
    """Reads the claims of pods and their affinity keys."""

    def __init__(self, state: ClusterState) -> None:
        self.state = state

    def open(self, key: PodKey) -> PodClaims | NotServed | Unplaced:
        """Look up a pending pod's claims, and split them into the operator's and kube-scheduler's.

        Returns a decision instead if the pod needs nothing from the operator, has to wait, or cannot be
        served. Raises :class:`NotReady`.
        """
        state = self.state
        pod = state.pods.get(key)
        if pod is None or pod.finished or pod.meta.deleting:
            return NotServed(Reason.NOT_OURS, Cause.ENDED())
        if pod.scheduler not in state.options.scheduler_names:
            reason = Reason.UNSUPPORTED if self._needs_operator(pod) else Reason.NOT_OURS
            return NotServed(reason, Cause.OTHER_SCHEDULER(scheduler=pod.scheduler))
        named: dict[str, Claim] = {}
        for entry in pod.claims:
            if entry.not_needed:
                continue
            if not entry.claim:
                return NotServed(Reason.WAITING, Cause.NOT_GENERATED(template=entry.template))
            claim = state.claims.get((pod.meta.namespace, entry.claim))
            if claim is None or claim.meta.deleting:
                return NotServed(Reason.WAITING, Cause.MISSING_CLAIM(claim=entry.claim))
            if entry.generated and claim.owner_pod and claim.owner_pod != pod.meta.uid:
                return NotServed(Reason.WAITING, Cause.FOREIGN_CLAIM(claim=entry.claim))
            named[entry.claim] = claim
        claims = list(named.values())
        open_claims = [c for c in claims if state.allocation_of(c) is None]
        if any(state.is_unsettled(c) for c in claims if state.allocation_of(c) is not None):
            return NotServed(Reason.WAITING, Cause.UNSETTLED())
        if state.pool_cache.stale:
            raise NotReady(hints.RULES_APPLIED)
        if pod.gates:
            return NotServed(Reason.NOT_OURS, Cause.GATED(gate=pod.gates[0]))
        if not open_claims:
            extended = None if pod.node_name else self._extended_problem(pod)
            if extended is not None:
                return NotServed(Reason.UNSUPPORTED, extended)
            return NotServed(Reason.NOT_OURS, Cause.ALLOCATED() if claims else Cause.WITHOUT_CLAIMS())
        if (above := excess(pod, open_claims)) is not None:
            if not self._may_be_ours(open_claims):
                return NotServed(Reason.NOT_OURS, Cause.ORDINARY_DEVICES())
            claim_name = above.claims[0] if len(above.claims) == 1 else ""
            return Unplaced(Reason.UNSUPPORTED, Cause.ABOVE_LIMIT(excess=str(above)), claim=claim_name)
        state.device_index.require(self.signatures(open_claims), pod.meta.namespace)
        pod_claims = PodClaims(pod, allocated=tuple(c for c in claims if state.allocation_of(c) is not None))
        problem = self._sort_claims(pod_claims, open_claims)
        if isinstance(problem, NotServed):
            return problem
        if problem is not None or pod_claims.ours:
            unserved = self._unserved(pod_claims) or (None if pod.node_name else self._extended_problem(pod))
            if unserved is not None:
                return NotServed(Reason.UNSUPPORTED, unserved)
            if pod.group and self._lacks_group(pod):
                return Unplaced(Reason.NO_NODE, Cause.MISSING_GROUP(group=pod.group))
            unmatched = problem is None and self._unmatched(pod_claims.others)
            several = len(pod_claims.alternatives) > 1  # a single request of the operator's has a match
            if several and (absent := self._unmatched(pod_claims.ours)) and absent.cause in _ABSENT:
                unmatched = absent
            if unmatched:
                # The pod cannot run, whatever the operator allocates.
                return Unplaced(Reason.NO_NODE, unmatched, hints=frozenset({hints.ORDINARY_POOLS}))
            return problem if problem is not None else pod_claims
        finding = self._unmatched(pod_claims.others)
        if finding is not None and finding.cause in _ABSENT:
            return Unplaced(Reason.NO_NODE, finding)
        unpublished = finding is not None and finding.cause is Cause.NOTHING_PUBLISHED
        if unpublished and not pod.node_name and (awaited := self._awaited_class(open_claims)):
            return Unplaced(Reason.NO_NODE, awaited, hints=frozenset({hints.ORDINARY_POOLS}))
        return NotServed(Reason.NOT_OURS, finding or self.unfenced(open_claims) or Cause.ORDINARY_DEVICES())

    def sort(self, pod: Pod, claims: Sequence[Claim]) -> PodClaims | None:
        """Split the given unallocated claims of a pod into the operator's and kube-scheduler's.

        The pod and the claims need not be in the cluster state. Returns None if the claims cannot be served.
        """
        if excess(pod, claims):
            return None
        self.state.device_index.require(self.signatures(claims), pod.meta.namespace)
        pod_claims = PodClaims(pod)
        return pod_claims if self._sort_claims(pod_claims, claims) is None else None

    def would_serve(self, pod: Pod, claims: Sequence[Claim]) -> bool:
        """Check that the operator supports a pod and its PodGroup is ready, so that only devices are missing.

        The check assumes that the operator allocates all of ``claims``.
        """
        groups = self.state.groups
        if pod.group and (self._lacks_group(pod) or len(groups.members(pod).ready) < groups.needed(pod)):
            return False
        return self._unserved(PodClaims(pod, tuple(claims))) is None

    def _needs_operator(self, pod: Pod) -> bool:
        """Check whether a pod has a request that only the operator's pools can serve.

        Raises :class:`NotReady`.
        """
        state = self.state
        claims = state.open_claims(pod)
        if excess(pod, claims):
            return self._may_be_ours(claims)
        state.device_index.require(self.signatures(claims), pod.meta.namespace)
        requests = (ways for claim in claims for ways in self._alternatives(0, claim))
        return any(map(_is_behind_fence, requests)) or self._extended_problem(pod) is not None

    def _may_be_ours(self, claims: Iterable[Claim]) -> bool:
        """Check whether a DeviceClass of these claims matches devices of the operator, now or soon.

        Raises :class:`NotReady`.
        """
        state = self.state
        ways = (way for claim in claims for request in claim.requests for way in request.alternatives())
        return any(
            name in state.awaited_classes or state.device_index.matches(state.classes[name], _ANY).affinity
            for name in sorted({spec.device_class for _, spec in ways} & state.classes.keys())
        )

    def _awaited_class(self, claims: Iterable[Claim]) -> Finding | None:
        """Return why a request waits, if it matches no device yet but its DeviceClass expects some."""
        awaited = self.state.awaited_classes
        for ways in (ways for claim in claims for ways in self._alternatives(0, claim)):
            if not any(matches.affinity or matches.stock for way in ways for matches in way.matches):
                for way in ways:
                    if way.matches and way.spec.device_class in awaited:
                        return awaited[way.spec.device_class]
        return None

    def unfenced(self, claims: Iterable[Claim]) -> Finding | None:
        """Return a finding if these claims match a pool that should be the operator's, but lacks the fence.

        kube-scheduler allocates from such a pool. The finding also says if the pool's SharingAffinityDriver
        was not accepted.
        """
        state = self.state
        found = (
            pool_id
            for claim in claims
            for ways in self._alternatives(0, claim)
            for way in ways
            for matches in way.matches
            for pool_id in matches.stock
            if pool_id in matches.affinity
            or (pool_id[0] in state.pool_cache.drivers and not state.pools[pool_id].extractors)
        )
        if (first := min(found, default=None)) is None:
            return None
        driver, pool = first
        if (declared := state.pool_cache.drivers.get(driver)) and not state.pools[first].extractors:
            acceptance = accept(state, declared.required, declared=True)
            if not acceptance.accepted:
                problem = acceptance.message.partition("\n")[0]  # further lines draw the expression
                return Variant.REFUSED_DRIVER(driver=driver, pool=pool, problem=problem)
        return Cause.UNFENCED(driver=driver, pool=pool)

    def _unmatched(self, claims: Iterable[Claim]) -> Finding | None:
        """Return a finding for the first request of these claims that matches no device, or None.

        Its DeviceClass may be missing, or its driver may have published no such device yet.
        """
        for claim in claims:
            for request, ways in zip(claim.requests, self._alternatives(0, claim), strict=True):
                if any(matches.affinity or matches.stock for way in ways for matches in way.matches):
                    continue
                name, classes = claim.meta.name, [way.device_class for way in ways if way.device_class]
                if not classes:
                    return Cause.MISSING_CLASS(claim=name, device_class=ways[0].spec.device_class)
                absent = self._absent(request.name, classes)
                return absent or Cause.NOTHING_PUBLISHED(claim=name, request=request.name)
        return None

    def _absent(self, request: str, classes: Sequence[DeviceClass]) -> Finding | None:
        """Return a finding if a request lacks devices because a driver with affinity pools publishes none.

        The driver has withdrawn devices that are in use, or its slices are unusable, gone or empty. Only
        drivers that may match one of ``classes`` count.
        """
        state = self.state
        withdrawn = state.withdrawals.by_pool()
        drivers = {pool.driver for pool in state.pools.values() if pool.affinity}
        drivers |= state.pool_cache.drivers.keys() & {driver for driver, _ in withdrawn}
        for driver in sorted(drivers):
            if any(state.device_index.may_match(known, driver) for known in classes):
                pools = [pool for pool in state.pool_cache.published_by(driver) if pool.affinity]
                if held := sum(len(withdrawn.get(pool.id, ())) for pool in pools):
                    devices = ((*pool.id, name) for pool in pools for name in withdrawn.get(pool.id, ()))
                    finding = Cause.WITHDRAWN(request=request, driver=driver, devices=held)
                    return finding.lasts(are_held_for_good(state, devices))
                for pool in (pool for pool in pools if not pool.listed and not pool.usable):
                    return Cause.NO_DEVICES(driver=driver, pool=pool.name, problem=pool.message)
                if gone := min((name for owner, name in withdrawn if owner == driver), default=""):
                    problem = "its slices are gone, although devices are in use"
                    return Cause.NO_DEVICES(driver=driver, pool=gone, problem=problem)
                if not any(pool.listed for pool in pools):
                    return Cause.NO_DEVICES(driver=driver, pool=pools[0].name, problem="its slices are empty")
        return None

    def signatures(self, claims: Iterable[Claim]) -> Iterator[Signature]:
        """Yield the key under which the device index stores the matches of each request of the claims."""
        for claim in claims:
            for request in claim.requests:
                for _, spec in request.alternatives():
                    device_class = self.state.classes.get(spec.device_class)
                    if device_class is not None:
                        yield signature(device_class, spec)

    def _extended_problem(self, pod: Pod) -> Finding | None:
        """Return a finding if a pod requests an extended resource that only fenced devices could serve.

        That is so if its DeviceClass matches no ordinary device, and no node that the pod may use has a
        device plugin for it.
        """
        state = self.state
        for name in sorted(state.extended.keys() & pod.requests.keys()):
            device_class = state.classes[state.extended[name]]
            matches = state.device_index.matches(device_class, _ANY)
            plugins = (node for node in state.nodes.values() if node.allocatable.get(name))
            if matches.affinity and not matches.stock and all(static_reason(pod, node) for node in plugins):
                return Cause.EXTENDED_RESOURCE(resource=name, device_class=device_class.meta.name)
        return None

    def _lacks_group(self, pod: Pod) -> bool:
        """Check whether a pod waits for its missing PodGroup.

        If PodGroups cannot be read, their members count as single pods.
        """
        state = self.state
        return not pod.node_name and state.groups.of(pod) is None and "PodGroup" not in state.storage.unseen

    def _unserved(self, pod_claims: PodClaims) -> Finding | None:
        """Return why the operator does not support a pod, or None if it does.

        The pod may bypass the scheduler with `nodeName`, use a claim of its PodGroup, or have an unknown
        field.
        """
        pod = pod_claims.pod
        if pod.node_name and not pod.scheduled:
            return Cause.NODE_NAME()
        if (group := self.state.groups.of(pod)) is not None:
            ours = {claim.meta.name for claim in pod_claims.ours}
            if any(entry.claim in ours and group.owns(entry) for entry in pod.claims):
                return Cause.POD_GROUP(group=pod.group)
            if group.unsupported:
                return Cause.UNSUPPORTED_POD(field=f"{group.unsupported} of PodGroup {pod.group}")
        return _unsupported(Variant.MISSPELT_POD, pod.unsupported[0]) if pod.unsupported else None

    def _sort_claims(self, pod_claims: PodClaims, claims: Sequence[Claim]) -> Unplaced | NotServed | None:
        """Split claims into the operator's and kube-scheduler's, and store both in ``pod_claims``.

        Returns a refusal if a claim that needs the operator cannot be served, and else None.
        """
        ours: list[Claim] = []
        others: list[Claim] = []
        wanted: list[tuple[Alternative, ...]] = []
        for claim in sorted(claims, key=_ONLY_JOINS):
            alternatives = self._alternatives(len(ours), claim)
            fenced, stock, neither = _reach(claim, alternatives)
            newer = _newer_class(alternatives)
            # What this version cannot read may exclude the shared devices. Then the claim is an ordinary one.
            if not fenced or ((claim.unsupported or newer) and _is_in_stock(alternatives)):
                others.append(lenient_claim(claim))
                continue
            name = claim.meta.name
            if claim.unsupported:
                finding = _unsupported(Variant.MISSPELT_CLAIM, claim.unsupported[0], claim=name)
                return Unplaced(Reason.UNSUPPORTED, finding, claim=name)
            if newer is not None:
                named = {"claim": name, "device_class": newer.meta.name}
                finding = _unsupported(Variant.MISSPELT_CLASS, newer.unsupported[0], **named)
                return Unplaced(Reason.UNSUPPORTED, finding)
            unknown = _unknown_class(alternatives)
            if unknown:
                finding = Cause.MISSING_CLASS(claim=name, device_class=unknown)
                return Unplaced(Reason.NO_NODE, finding, claim=name)
            if stock and not neither:
                if _is_in_stock(alternatives):
                    # Ordinary pools can serve the whole claim, so kube-scheduler allocates it.
                    others.append(claim)
                    continue
                native = self._native(claim, alternatives, fenced)
                if native == fenced:
                    finding = Cause.NATIVE_CLAIM(claim=name, native=native[0], ordinary=stock[0])
                    return NotServed(Reason.NOT_OURS, finding)
                fenced = [request for request in fenced if request not in native]
                return Unplaced(Reason.MIXED_CLAIM, _mixed(claim, alternatives, fenced, stock), claim=name)
            if fenced[1:] and (native := self._native(claim, alternatives, fenced)) and native != fenced:
                managed = next(request for request in fenced if request not in native)
                finding = Variant.HALF_NATIVE(claim=name, managed=managed, ordinary=native[0])
                return Unplaced(Reason.MIXED_CLAIM, finding, claim=name)
            if claim.unknown_strategy is not None:
                finding = Cause.UNKNOWN_STRATEGY(claim=name, strategy=claim.unknown_strategy)
                return Unplaced(Reason.UNSUPPORTED, finding, claim=name)
            if self.state.pool_cache.key_labels and self._lacks_room_for_labels(
                pod_claims.pod, claim, alternatives
            ):
                return Unplaced(Reason.UNSUPPORTED, Variant.NO_ROOM_FOR_LABELS(claim=name), claim=name)
            ours.append(claim)
            wanted += alternatives
        if sum(weight(config) for claim in ours for config in claim.configs) > self.state.extractions.room:
            return Unplaced(Reason.UNSUPPORTED, Cause.LARGE_CONFIGS())
        pod_claims.ours, pod_claims.others = tuple(ours), tuple(others)
        pod_claims.alternatives = tuple(wanted)
        return None

    def _lacks_room_for_labels(self, pod: Pod, claim: Claim, alternatives: Alternatives) -> bool:
        """Check whether a claim's allocation may have too many configs to also store the pod's labels."""
        classes = {way.spec.device_class: way.device_class for ways in alternatives for way in ways}
        if len(claim.configs) + sum([len(one.configs) for one in classes.values() if one]) < MAX_CONFIGS:
            return False
        ways = (way for ways in alternatives for way in ways if not way.spec.admin)
        pools = (pool for way in ways for pool, _ in self.extractor_sets(way))
        return any(labels_to_store(pod, pools).values())

    def _native(self, claim: Claim, alternatives: Alternatives, fenced: Sequence[str]) -> list[str]:
        """List those of the ``fenced`` requests whose affinity pools are all fenced only in a simulation.

        A command has assumed their fence. In the real cluster, kube-scheduler still allocates from these
        pools.
        """
        rules = self.state.pool_cache.rules
        return [
            request.name
            for request, ways in zip(claim.requests, alternatives, strict=True)
            if request.name in fenced
            and all(names.assumed_rule(*i) in rules for way in ways for m in way.matches for i in m.affinity)
        ]

    def _alternatives(self, index: int, claim: Claim) -> Alternatives:
        return tuple(
            tuple(self._alternative(index, name, spec) for name, spec in request.alternatives())
            for request in claim.requests
        )

    def _alternative(self, index: int, name: str, spec: RequestSpec) -> Alternative:
        device_class = self.state.classes.get(spec.device_class)
        known = (self.state.device_index.matches(device_class, spec),) if device_class is not None else ()
        return Alternative(index, name, spec, device_class, known)

    def extractor_sets(self, alternative: Alternative) -> Iterator[tuple[Pool, Iterable[PoolId]]]:
        """Group the pools that match a request by extractors. Yield one pool and all pool ids per group."""
        for pools in (pools for matches in alternative.matches for pools in matches.sets.values()):
            yield self.state.pools[next(iter(pools))], pools

    def keyed(
        self, pod_claims: PodClaims, way: Alternative
    ) -> Iterator[tuple[Matches, Pool, Extraction | Withheld | Finding]]:
        """Yield a request's affinity keys once for each distinct set of extractors among its matching pools.

        Each item has the request's matching devices, one pool with these extractors, and the keys or why
        there are none.
        """
        for matches in way.matches:
            for pools in matches.sets.values():
                pool = self.state.pools[next(iter(pools))]
                yield matches, pool, self.keys_of(pod_claims, pool, way.claim, way.name)

    def outcome(self, pod_claims: PodClaims, pool: Pool, index: int, name: str) -> Extraction | Awaited:
        """Extract the affinity keys that request ``name`` of claim ``pod_claims.ours[index]`` has in a pool.

        Results are cached in ``pod_claims``. Returns :class:`Awaited` while a CEL evaluation is queued.
        """
        key = (pool.driver, id(pool.extractors), index, name)
        found = pod_claims.keys.get(key)
        if found is not None:
            return found
        inputs = self._inputs(pod_claims, index, name, pool.driver)
        asker = pod_claims.pod.meta.namespace
        outcome = self.state.extractions.outcome(pool.extractors, inputs.configs, inputs.labels, asker)
        pod_claims.cost += sum([debts.EVALUATION + len(config.text) // 2 for config in inputs.configs])
        if pool.by_namespace and isinstance(outcome, Extracted):
            outcome = Extracted(with_namespace(outcome.keys, pod_claims.ours[index].meta.namespace))
        if not isinstance(outcome, Awaited):
            pod_claims.keys[key] = outcome
            self.state.extractor_health.note(pod_claims.ours[index].meta.uid, name, pool, outcome)
        return outcome

    def awaited(self, pod_claims: PodClaims) -> Awaited | None:
        """Return a queued CEL evaluation that the affinity keys of the pod's claims still wait for."""
        for way in pod_claims.holding():
            for pool, _ in self.extractor_sets(way):
                if isinstance(outcome := self.outcome(pod_claims, pool, way.claim, way.name), Awaited):
                    return outcome
        return None

    def read_preferred(self, pod_claims: PodClaims, alternative: Alternative, driver: str) -> Awaited | None:
        """Extract the preferred keys of a request into ``pod_claims``, or return a queued evaluation."""
        state = self.state
        declared = state.pool_cache.drivers.get(driver)
        if declared is None or not state.options.scoring or not (extractors := declared.preferred):
            return None
        uid, name = pod_claims.ours[alternative.claim].meta.uid, alternative.name
        inputs = self._inputs(pod_claims, alternative.claim, name, driver)
        found = state.extractions.preferred(extractors, inputs.configs, inputs.labels, pod_claims.pod.key[0])
        if isinstance(found, Awaited):
            return found
        state.extractor_health.note_failures(uid, name, (driver, extractors), found.failures)
        if found.keys:
            pod_claims.preferred[driver, uid, name] = found.keys
        return None

    def _inputs(self, pod_claims: PodClaims, index: int, name: str, driver: str) -> KeyInputs:
        claim = pod_claims.ours[index]
        parent = name.partition("/")[0]
        request = next(r for r in claim.requests if r.name == parent)
        spec = dict(request.alternatives())[name]
        device_class = self.state.classes.get(spec.device_class)
        labels = labels_for(self.state, pod_claims.pod, driver)
        return key_inputs(claim, driver, name, Pending(device_class, labels))

    def keys_of_pod(self, key: PodKey) -> tuple[RequestKeys, ...]:
        """Return the affinity keys of a pending pod's claims. Call this after a decision on the pod."""
        pod_claims = self.open(key)
        return tuple(self.claim_keys(pod_claims)) if isinstance(pod_claims, PodClaims) else ()

    def claim_keys(self, pod_claims: PodClaims) -> Iterator[RequestKeys]:
        """Yield the affinity keys of each request of a pod, once for each distinct set of extractors."""
        for way in pod_claims.holding():
            claim = pod_claims.ours[way.claim].meta.name
            for pool, _ in self.extractor_sets(way):
                outcome = self.outcome(pod_claims, pool, way.claim, way.name)
                found = _NOT_EXTRACTED if isinstance(outcome, Awaited) else outcome
                configs = self._inputs(pod_claims, way.claim, way.name, pool.driver).all_configs
                yield RequestKeys(claim, way.name, pool.driver, pool.extractors, configs, found)

    def keys_of(
        self, pod_claims: PodClaims, pool: Pool, index: int, name: str
    ) -> Extraction | Withheld | Finding:
        """Return the affinity keys that request ``name`` of claim ``pod_claims.ours[index]`` has in a pool.

        The result is input for the device search. Keys that are not extracted yet count as missing. A
        `Finding` means that the pool does not accept a value. `Withheld` means that the extraction has
        failed, and that the pool is to be skipped.
        """
        outcome = self.outcome(pod_claims, pool, index, name)
        if self.state.options.withhold_failing and isinstance(outcome, SliceError | ClaimError):
            return Withheld(outcome)
        if pool.accepted_values is not None and isinstance(outcome, Extracted):
            return pool.accepted_values.refusal(outcome.keys, pool.driver, name, pool.label_keys) or outcome
        return _NOT_EXTRACTED if isinstance(outcome, Awaited) else outcome


def labels_to_store(pod: Pod, pools: Iterable[Pool]) -> dict[str, str]:
    """Return the labels of a pod that the keys of these pools read, preferred keys included."""
    read: set[str] = set()
    for pool in pools:
        read.update(pool.label_keys.values(), label_keys(pool.preferred).values() if pool.preferred else ())
    return {name: pod.labels.get(name, "") for name in sorted(read)}


def likeness(state: ClusterState, key: PodKey) -> Hashable:
    """Return a cache key that is equal for pods with equal claims, affinity keys and node constraints.

    Such pods get the same decision. A pod with a missing claim, a node in back-off or a nominated node gets a
    key of its own.
    """
    pod = state.pods.get(key)
    if pod is None or pod.node_name or pod.nominated_node or pod.unsupported or state.node_backoff.of(pod):
        return key
    wanted: list[Hashable] = []
    for name in dict.fromkeys(entry.claim for entry in pod.claims if not entry.not_needed):
        claim = state.claims.get((key[0], name)) if name else None
        if claim is None or claim.meta.deleting or claim.unsupported or claim.unknown_strategy is not None:
            return key
        has_history = claim.meta.uid in state.node_backoff.cleared or state.tied_to(claim, key)
        if state.allocation_of(claim) is not None or has_history:
            wanted.append(claim.meta.uid)
        else:
            wanted.append((shape_of(claim), key_likeness(claim, pod.labels, state.pool_cache.key_labels)))
    # Most labels matter to no constraint, such as the index of a pod in a Job.
    selected = label_names((*pod.pod_affinity, *pod.pod_anti_affinity)) | label_names(pod.spread)
    selected |= state.usage.repelled_labels.keys()
    return (
        key[0], pod.scheduler, pod.priority, pod.preempts, pod.group, pod.tolerations, pod.node_affinity,
        frozenset(pod.node_selector.items()), frozenset(pod.requests.items()), pod.host_ports, pod.volumes,
        pod.pod_affinity, pod.pod_anti_affinity, pod.spread,
        frozenset((name, value) for name, value in pod.labels.items() if name in selected), tuple(wanted),
        pod.features, pod.storage, pod.storage.ephemeral and key,
    )  # fmt: skip


def shape_of(claim: Claim) -> Hashable:
    """Return a hashable value that is equal for claims that differ only in their configs."""
    requests = tuple((r.name, tuple(map(_contents, r.alternatives()))) for r in claim.requests)
    return requests, claim.constraints, claim.only_joins


def _contents(alternative: tuple[str, RequestSpec]) -> Hashable:
    name, spec = alternative
    capacity = frozenset(spec.capacity.items())
    return (
        name,
        spec.device_class,
        spec.selectors,
        spec.mode,
        spec.count,
        spec.admin,
        spec.tolerations,
        capacity,
    )


def _reach(claim: Claim, alternatives: Alternatives) -> tuple[list[str], list[str], list[str]]:
    """Split a claim's request names by the pools that they match: the operator's, only ordinary ones, none.

    Requests for admin access count only if there are no others.
    """
    fenced: list[str] = []
    stock: list[str] = []
    neither: list[str] = []
    named = [(request.name, ways) for request, ways in zip(claim.requests, alternatives, strict=True)]
    holding = [entry for entry in named if not all(alternative.spec.admin for alternative in entry[1])]
    for name, ways in holding or named:
        found = [m for alternative in ways for m in alternative.matches]
        if any(m.affinity for m in found):
            fenced.append(name)
        elif any(m.stock for m in found):
            stock.append(name)
        else:
            neither.append(name)
    return fenced, stock, neither


def _mixed(claim: Claim, alternatives: Alternatives, fenced: list[str], stock: list[str]) -> Finding:
    """Return the finding for a claim that needs devices of both the operator and kube-scheduler.

    A claim with a constraint across both gets another finding, because splitting it would lose the
    constraint.
    """
    ways = {request.name: found for request, found in zip(claim.requests, alternatives, strict=True)}
    for constraint in claim.constraints:
        tied = {name.partition("/")[0] for name in constraint.requests} or ways.keys()
        managed, ordinary = ([name for name in side if name in tied] for side in (fenced, stock))
        if managed and ordinary:
            driver = min(driver for way in ways[ordinary[0]] for m in way.matches for driver, _ in m.stock)
            return Cause.ALIGNED_CLAIM(
                claim=claim.meta.name, managed=managed[0], ordinary=ordinary[0], driver=driver
            )
    return Cause.MIXED_CLAIM(claim=claim.meta.name, managed=fenced[0], ordinary=stock[0])


def _unsupported(typo: Variant, field: str, **named: str) -> Finding:
    """Return the finding for an unknown field of a pod, claim or DeviceClass.

    If the field resembles a known one, the finding is the variant ``typo``, which suggests that field.
    """
    if name := meant(field):
        return typo(**named, field=field, meant=name)
    return typo.cause(**named, field=field)


def _is_in_stock(alternatives: Alternatives) -> bool:
    """Check whether kube-scheduler's pools have a matching device for every request."""
    return all(any(m.stock for alternative in ways for m in alternative.matches) for ways in alternatives)


def _is_behind_fence(ways: Sequence[Alternative]) -> bool:
    """Check that only the operator can serve a request with these alternatives.

    The request matches devices of affinity pools, but no ordinary device, and does not tolerate the fence.
    """
    fenced = [way for way in ways if any(matches.affinity for matches in way.matches)]
    tolerant = any(toleration.tolerates(FENCE) for way in fenced for toleration in way.spec.tolerations)
    return bool(fenced) and not tolerant and not _is_in_stock((tuple(ways),))


def _newer_class(alternatives: Alternatives) -> DeviceClass | None:
    """Return a requested DeviceClass that has fields which this version does not support, or None."""
    for ways in alternatives:
        for alternative in ways:
            if alternative.device_class is not None and alternative.device_class.unsupported:
                return alternative.device_class
    return None


def _unknown_class(alternatives: Alternatives) -> str:
    """Return the name of a missing DeviceClass, if all alternatives of some request lack their class.

    Otherwise return an empty string.
    """
    for ways in alternatives:
        if all(alternative.device_class is None for alternative in ways):
            return ways[0].spec.device_class
    return ""
