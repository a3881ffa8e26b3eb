"""Collects the candidate devices of one node for each request of a pod, as input for the device search.

`allocationMode: All` is resolved here, because the meaning of "all" must not depend on how far a search has
come. One pool that cannot be evaluated makes the node unsuitable.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool, PoolState, for_scheduler
from sharing_affinity.allocator import Candidate, Leaf, NodeError, NodePool, Problem, capacity, pools_on_node
from sharing_affinity.allocator.budget import MAX_STEPS
from sharing_affinity.allocator.capacity import CapacityError
from sharing_affinity.allocator.model import Requests
from sharing_affinity.api import Claim, DeviceClass, Node, RequestSpec
from sharing_affinity.api.dra.lenient import lenient_device
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.placement.candidates.reserve import keeps_clean
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState

_ONLY_WITHHELD: Final = (
    PoolState.UNFENCED,
    PoolState.FENCED_WITHOUT_METADATA,
    PoolState.BREACHED,
    PoolState.UNSUPPORTED,
)
"""States of pools that only the operator refuses. They concern the requests that match their devices."""


def affinity_problem(
    state: ClusterState,
    reader: ClaimReader,
    pod_claims: PodClaims,
    node: Node,
    now: float,
    is_excluded: Callable[[DeviceId], object] | None = None,
    spare: bool | None = None,
) -> Problem:
    """Build the input of the device search on a node, for the claims that the operator allocates.

    Raises :class:`NodeError` if the node's devices cannot be evaluated. A caller that tries many nodes passes
    ``spare``, the result of `has_spare_devices`.
    """
    node_pools = state.pool_cache.node_pools(node)
    requests = _Candidates(state, node_pools, True).requests(pod_claims.ours)
    holding = [leaf for claim in requests for request in claim for leaf in request if not leaf.spec.admin]
    pools = [node_pool.pool for node_pool in node_pools if node_pool.pool.affinity]
    settles_at = state.pool_cache.settles_at
    unsettled: dict[DeviceId, float] = {}
    if not state.pool_cache.is_settled(now):
        unsettled = {c.id: at for leaf in holding for c in leaf.candidates if (at := settles_at(c.id)) > now}
    keeps_setting = state.last_settings.by_pool and any(pool.keeps_setting for pool in pools)
    # A plan was made without regard to last settings. Another device may take the counters of a second plan.
    keeps_setting = keeps_setting and not state.reservations.awaits_victims(pod_claims.pod)
    return Problem(
        pod_claims.ours,
        requests,
        MAX_STEPS,
        state.options.scoring,
        {
            (pool.id, leaf.claim, leaf.name): reader.keys_of(pod_claims, pool, leaf.claim, leaf.name)
            for leaf in holding
            for pool in pools
        },
        unsettled,
        state.options.kubernetes_version,
        node.features,
        {c.id for leaf in holding for c in leaf.candidates if is_excluded(c.id)} if is_excluded else (),
        pod_claims.preferred,
        has_spare_devices(state, pod_claims) if spare is None else spare,
        None,
        state.last_settings.of if keeps_setting else None,
    )


def matching_devices(problem: Problem) -> list[DeviceId]:
    leaves = (leaf for claim in problem.requests for request in claim for leaf in request)
    return list(dict.fromkeys(one.id for leaf in leaves if not leaf.spec.admin for one in leaf.candidates))


def has_spare_devices(state: ClusterState, pod_claims: PodClaims) -> bool:
    """Check whether a pod with preferred keys may lock unused devices to avoid mixing their values.

    That is so if the share --clean-reserve of the devices stays unused, even if each request locks new
    devices. Returns False for a pod without preferred keys.
    """
    if not pod_claims.preferred:
        return False
    wanted = sum(max(way.spec.count for way in request) or 1 for request in pod_claims.alternatives)
    return all(
        keeps_clean(state, pod_claims.pod, way.spec, matches.where, wanted)
        for way in pod_claims.holding()
        for matches in way.matches
        if any(_has_locks(state.pools[next(iter(pools))]) for pools in matches.sets.values())
    )


def _has_locks(pool: Pool) -> bool:
    return bool(pool.extractors) or pool.by_namespace


def ordinary_problem(state: ClusterState, claims: tuple[Claim, ...], node: Node) -> Problem:
    """Build the input of the device search on a node, for the claims that kube-scheduler allocates.

    Raises :class:`NodeError`.
    """
    node_pools = state.pool_cache.node_pools(node)
    if any(node_pool.pool.state is PoolState.UNFENCED for node_pool in node_pools):
        pools = (for_scheduler(node_pool.pool) for node_pool in node_pools)
        node_pools = pools_on_node(pools, node.name, node.labels)
    requests = _Candidates(state, node_pools, False).requests(claims)
    return Problem(
        claims, requests, MAX_STEPS, False, {}, {}, state.options.kubernetes_version, node.features
    )


@dataclass(slots=True)
class _Candidates:
    """Collects candidate devices from the operator's pools (``affinity``), or from kube-scheduler's pools."""

    state: ClusterState
    node_pools: Sequence[NodePool]
    affinity: bool

    def requests(self, claims: Sequence[Claim]) -> Requests:
        found = []
        for index, claim in enumerate(claims):
            leaves = [
                tuple([self._leaf(index, claim, name, spec) for name, spec in request.alternatives()])
                for request in claim.requests
            ]
            found.append(tuple(leaves))
        return tuple(found)

    def _leaf(self, index: int, claim: Claim, name: str, spec: RequestSpec) -> Leaf:
        device_class = self.state.classes.get(spec.device_class)
        if device_class is None:
            raise NodeError(f"DeviceClass {spec.device_class} does not exist")
        every = spec.mode == "All"
        if every:
            candidates = tuple(self._all(f"claim {claim.meta.name}, request {name}", spec, device_class))
        else:
            found: list[Candidate] = []
            for node_pool in self.node_pools:
                if spec.admin or node_pool.pool.affinity == self.affinity:
                    found += self._of_pool(node_pool, device_class, spec)
            candidates = tuple(found)
        count = len(candidates) if every else spec.count
        return Leaf(index, name, spec, device_class, candidates, every, count)

    def _of_pool(
        self, node_pool: NodePool, device_class: DeviceClass, spec: RequestSpec
    ) -> Iterable[Candidate]:
        """Return the devices of a pool that match a request.

        The operator allocates no ordinary device that has unknown fields. kube-scheduler may allocate each
        such device that the selectors do not rule out.
        """
        found = self.state.device_index.candidates(node_pool, device_class, spec)
        if node_pool.pool.affinity:
            return found
        if self.affinity:
            return [c for c in found if not c.entry.device.unsupported]
        return [_presumed(c, spec) if c.entry.device.unsupported else c for c in found]

    def _all(self, where: str, spec: RequestSpec, device_class: DeviceClass) -> Iterable[Candidate]:
        matches = self.state.device_index.matches(device_class, spec)
        for node_pool in self.node_pools:
            pool = node_pool.pool
            # kube-scheduler gives up on any incomplete or invalid pool, of whatever driver.
            if not pool.usable and (pool.state not in _ONLY_WITHHELD or matches.could_use(pool)):
                names = {"where": where, "driver": pool.driver, "pool": pool.name}
                raise NodeError(Cause.ALL_OF_UNUSABLE(**names, problem=pool.message))
        version = self.state.options.kubernetes_version
        for node_pool in self.node_pools:
            if self.affinity and not node_pool.pool.affinity:
                self._refuse_unknown(where, node_pool, device_class, spec)
            for candidate in self._of_pool(node_pool, device_class, spec):
                if candidate.error:
                    raise NodeError(candidate.error)
                device = candidate.entry.device
                try:
                    demand = capacity.of_request(spec, device, candidate.pool.driver, version)
                except CapacityError as error:
                    raise NodeError(f"{where}: {error}") from None
                # Static capacity only: what is used up stays in "all" and makes the request fail.
                if demand.problem or capacity.lacking(demand.amounts, device.capacity):
                    continue
                if not spec.admin and node_pool.pool.affinity != self.affinity:
                    raise NodeError(
                        f"{where} asks for all devices, and these are in fenced and stock pools together; "
                        "split it into two claims"
                    )
                yield candidate

    def _refuse_unknown(
        self, where: str, node_pool: NodePool, device_class: DeviceClass, spec: RequestSpec
    ) -> None:
        """Raise `NodeError` if a request for all devices certainly matches a device with unknown fields.

        The operator can neither allocate such a device nor leave it out.
        """
        for candidate in self.state.device_index.candidates(node_pool, device_class, spec):
            if candidate.entry.device.unsupported and not candidate.error:
                driver, pool, _ = candidate.id
                problem = (
                    f"it uses {candidate.entry.device.unsupported[0]}, which this version does not implement"
                )
                raise NodeError(Cause.ALL_OF_UNUSABLE(where=where, driver=driver, pool=pool, problem=problem))


def _presumed(candidate: Candidate, spec: RequestSpec) -> Candidate:
    """Return a device with unknown fields as if it had the attributes and capacities that a request needs."""
    device = lenient_device(candidate.entry.device, candidate.pool.driver, spec)
    return Candidate(candidate.id, replace(candidate.entry, device=device), candidate.pool)
