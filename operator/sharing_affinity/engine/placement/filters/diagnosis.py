"""Explains why a pod gets no device on a node: each device's reason, and the most frequent one."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from sharing_affinity.affinity.extraction import Extracted, SliceError, Unsatisfied, Withheld
from sharing_affinity.affinity.locks import DeviceId, LockState
from sharing_affinity.affinity.pools import REMEDIES, PoolState
from sharing_affinity.allocator import Candidate, Leaf, Problem, capacity
from sharing_affinity.allocator.capacity import CapacityError
from sharing_affinity.allocator.impossible import impossible_constraint
from sharing_affinity.api import Node
from sharing_affinity.api.dra.pod_labels import Labels
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import NAMESPACE_KEY, render
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import DeviceVerdict, NodeVerdict


def judge_node(
    state: ClusterState, node: Node, problem: Problem, reserved: Mapping[DeviceId, Finding], of_pod: Labels
) -> NodeVerdict:
    """Return the reasons why the device search found nothing on a node, for the node and for each device.

    ``reserved`` has the reason to report for each device that is reserved for another pod.
    """
    if (never := impossible_constraint(problem)) is not None:
        wanted = [leaf for claim in problem.requests for leaves in claim for leaf in leaves]
        away = _withdrawn(state, node, wanted)
        reason = _unusable_pool(state, node, wanted) or (away[0].reason if away else never)
        return NodeVerdict(node.name, reason, tuple(away))
    verdicts: dict[tuple[str, str, str], Finding] = {}
    unmatched: Finding | None = None
    awaited: Finding | None = None
    withdrawn: dict[DeviceVerdict, None] = {}
    for leaves in (leaves for claim in problem.requests for leaves in claim):
        withdrawn |= dict.fromkeys(away := _withdrawn(state, node, leaves))
        if unmatched is None and not _are_enough(leaves, 0):
            if _are_enough(leaves, len(away)):
                awaited = away[0].reason
            else:
                unmatched = _unusable_pool(state, node, leaves) or _unmatched(leaves[0])
        for leaf in leaves:
            for candidate in leaf.candidates:
                known = verdicts.get(candidate.id)
                if known is None or (known.cause is Cause.TOGETHER and problem.claims[leaf.claim].only_joins):
                    verdicts[candidate.id] = _reason(state, leaf, candidate, problem, reserved, of_pod)
    devices = (*(DeviceVerdict(*device, reason) for device, reason in verdicts.items()), *withdrawn)
    if unmatched is not None:
        return NodeVerdict(node.name, unmatched, devices)
    reasons = Counter(verdicts.values())
    decisive = (reason for reason, _ in reasons.most_common() if reason.cause is not Cause.TOGETHER)
    return NodeVerdict(node.name, next(decisive, awaited or Cause.TOGETHER()), devices)


def _are_enough(leaves: Sequence[Leaf], more: int) -> bool:
    """Check whether some alternative of a request would have enough matching devices with ``more`` added."""
    return any(len(leaf.candidates) + more >= max(leaf.count, 1) for leaf in leaves)


def _withdrawn(state: ClusterState, node: Node, leaves: Sequence[Leaf]) -> list[DeviceVerdict]:
    """List a node's devices that are in use but no longer published, and that may match a request."""
    by_pool = state.withdrawals.by_pool()
    if not by_pool:
        return []
    pools = (node_pool.pool for node_pool in state.pool_cache.node_pools(node))
    return [
        DeviceVerdict(*pool.id, name, Cause.WITHDRAWN_DEVICE(driver=pool.driver))
        for pool in pools
        if pool.id in by_pool
        and any(state.device_index.may_match(leaf.device_class, pool.driver) for leaf in leaves)
        for name in by_pool[pool.id]
    ]


def _unmatched(leaf: Leaf) -> Finding:
    present = len(leaf.candidates)
    if not present:
        return Cause.NO_MATCH(request=leaf.name)
    return Cause.TOO_FEW(request=leaf.name, wanted=leaf.count, present=present)


def _unusable_pool(state: ClusterState, node: Node, leaves: Iterable[Leaf]) -> Finding | None:
    """Return a finding if a request could use a pool of the node that the operator withholds."""
    wanted = [state.device_index.matches(leaf.device_class, leaf.spec) for leaf in leaves]
    for node_pool in state.pool_cache.node_pools(node):
        pool = node_pool.pool
        if not pool.affinity or pool.usable or not any(matches.could_use(pool) for matches in wanted):
            continue
        if pool.state is PoolState.GATE_OFF:
            return Cause.GATE_OFF(driver=pool.driver, pool=pool.name)
        remedy = pool.remedy or REMEDIES.get(pool.state, "correct the pool")
        return (Variant.WRONG_DRIVER if pool.wrong_driver else Cause.NO_POOL)(
            driver=pool.driver, pool=pool.name, state=pool.state.value, problem=pool.message, remedy=remedy
        )
    return None


def _reason(
    state: ClusterState,
    leaf: Leaf,
    candidate: Candidate,
    problem: Problem,
    reserved: Mapping[DeviceId, Finding],
    of_pod: Labels,
) -> Finding:
    """Return the first check that a device fails for a request, as a finding."""
    occupancy = state.ledger.occupancy(candidate.id)
    device, admin = candidate.entry.device, leaf.spec.admin
    if candidate.error:
        return Cause.CANNOT_JUDGE(problem=candidate.error)
    if not admin and (occupancy.dedicated or (occupancy.shared and not device.allow_multiple)):
        if state.pool_cache.shares_in_vain(candidate.pool):
            return Variant.NOT_SHAREABLE(driver=candidate.pool.driver)
        return Cause.IN_USE()
    try:
        demand = capacity.of_request(leaf.spec, device, candidate.pool.driver, problem.version)
    except CapacityError as error:
        return Cause.CANNOT_JUDGE(problem=error)
    if demand.problem:
        return Cause.REQUEST_POLICY(problem=demand.problem)
    # First what no other pod can change by its end.
    if not admin and (never := capacity.lacking(demand.amounts, device.capacity)):
        return Cause.TOO_LARGE(capacity=never)
    if problem.lacks_feature_for(candidate):
        return Cause.NODE_OPERATIONS()
    if candidate.pool.affinity and not admin:
        if (reason := _affinity_reason(state, leaf, candidate, problem, of_pod)) is not None:
            return reason
        if candidate.id in problem.closed:
            return reserved.get(candidate.id) or Cause.KEPT_OUT()
    if not admin and (short := capacity.lacking(demand.amounts, device.capacity, occupancy.consumed)):
        return Cause.NO_CAPACITY(capacity=short)
    for taint in candidate.entry.taints:
        tolerated = any(t.tolerates(taint) for t in leaf.spec.tolerations)
        if taint.blocks_operator and not tolerated:
            return Cause.DEVICE_TAINT(taint=taint.key)
    return reserved.get(candidate.id) or Cause.TOGETHER()


def _may_be_set(problem: Problem, candidate: Candidate, extraction: Extracted) -> bool:
    """Check whether another claim of the pod could set the lock that a NeverSetLock claim needs.

    Such a claim may set locks, and has the keys ``extraction`` in the pool of ``candidate``.
    """
    return any(
        keys == extraction and pool == candidate.pool.id and not problem.claims[claim].only_joins
        for (pool, claim, _), keys in problem.keys.items()
    )


def _affinity_reason(
    state: ClusterState, leaf: Leaf, candidate: Candidate, problem: Problem, of_pod: Labels
) -> Finding | None:
    extraction = problem.keys[candidate.pool.id, leaf.claim, leaf.name]
    label_keys = candidate.pool.label_keys
    if isinstance(extraction, Unsatisfied):
        missing = ", ".join(extraction.missing)
        if label_keys.keys() >= set(extraction.missing):
            return Variant.NO_LABEL(
                keys=missing, labels=", ".join(map(label_keys.__getitem__, extraction.missing))
            )
        return Cause.NO_KEYS(keys=missing)
    if isinstance(extraction, Finding):
        return extraction  # a value that is not accepted
    if isinstance(extraction, Withheld):
        error = extraction.error
        kind = error.kind if isinstance(error, SliceError) else "two values"
        return Cause.WITHHELD(key=error.key, kind=kind)
    if not isinstance(extraction, Extracted):
        return Cause.CANNOT_JUDGE(problem=extraction.message)
    occupancy = state.ledger.occupancy(candidate.id)
    if occupancy.state is LockState.UNRECONSTRUCTABLE:
        return Cause.UNKNOWN_LOCK()
    if occupancy.keys != extraction.keys:
        joins = problem.claims[leaf.claim].only_joins and not _may_be_set(problem, candidate, extraction)
        if joins or occupancy.state is LockState.LOCKED:
            keys = {name for name, _ in {*occupancy.keys} ^ {*extraction.keys}}
            # Further names would tell which settings the other namespace has in common with the claim.
            foreign = occupancy.holds and NAMESPACE_KEY in keys
            differing = NAMESPACE_KEY if foreign else ", ".join(sorted(keys))
            if not (joins or foreign) and (of_labels := sorted(keys & label_keys.keys())):
                values = f"the pod gets {render(extraction.keys)}"
                if keys == set(occupancy.several):
                    return Variant.LOCKED_TO_SEVERAL(keys=differing, values=values)
                if absent := [label_keys[key] for key in of_labels if not of_pod.get(label_keys[key])]:
                    return Variant.LOCKED_WITHOUT_LABEL(
                        keys=differing, labels=", ".join(absent), values=values
                    )
                if len(keys) > 1:
                    labels = ", ".join(f"{key} is pod label {label_keys[key]}" for key in of_labels)
                    return Variant.LOCKED_IN_SEVERAL_KEYS(keys=differing, labels=labels, values=values)
                labels = f"pod label {label_keys[of_labels[0]]}"
                return Variant.LOCKED_BY_LABEL(keys=differing, labels=labels, values=values)
            cause = Cause.NO_LOCK if joins else Variant.LOCKED_BY_NAMESPACE if foreign else Cause.LOCKED
            return cause(keys=differing, values=f"claim has {render(extraction.keys)}")
    return Cause.TAINTED_LATELY() if candidate.id in problem.unsettled else None
