"""Turns claims and the pools of a node into the requests of a search, for programs without an engine."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from sharing_affinity.affinity.extraction import Extraction
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import NodePool, capacity
from sharing_affinity.allocator.capacity import CapacityError
from sharing_affinity.allocator.model import Candidate, Leaf, NodeError, Requests
from sharing_affinity.api import Claim, DeviceClass, RequestSpec

KeysOf = Callable[[Pool, int, str], Extraction]
"""The extraction for a pool, the index of a claim, and the name of a request."""
CandidatesOf = Callable[[NodePool, DeviceClass, RequestSpec], Sequence[Candidate]]
"""The devices of a pool on the node that class and request selectors match, or fail on, as published."""


@dataclass(frozen=True, slots=True)
class Builder:
    """Prepares claims for one node. ``managed`` serves from affinity pools, otherwise from stock pools."""

    node_pools: Sequence[NodePool]
    classes: Mapping[str, DeviceClass]
    candidates_of: CandidatesOf
    managed: bool = True

    def requests(self, claims: Sequence[Claim]) -> Requests:
        """Raises :class:`NodeError` when a request cannot be judged on this node."""
        return tuple(
            tuple(
                tuple(self._leaf(index, claim, name, spec) for name, spec in request.alternatives())
                for request in claim.requests
            )
            for index, claim in enumerate(claims)
        )

    def _leaf(self, index: int, claim: Claim, name: str, spec: RequestSpec) -> Leaf:
        device_class = self.classes.get(spec.device_class)
        if device_class is None:
            raise NodeError(f"DeviceClass {spec.device_class} does not exist")
        every = spec.mode == "All"
        if every:
            candidates = tuple(self._all(claim, name, spec, device_class))
        else:
            candidates = tuple(
                candidate
                for node_pool in self.node_pools
                if spec.admin or node_pool.pool.affinity == self.managed
                for candidate in self.candidates_of(node_pool, device_class, spec)
            )
        count = len(candidates) if every else spec.count
        return Leaf(index, name, spec, device_class, candidates, every, count)

    def _all(
        self, claim: Claim, name: str, spec: RequestSpec, device_class: DeviceClass
    ) -> Iterable[Candidate]:
        where = f"claim {claim.meta.name}, request {name}"
        for node_pool in self.node_pools:
            if not node_pool.pool.usable:
                reason = _WITHHELD.get(node_pool.pool.state.value, "not usable")
                raise NodeError(f"{where}: asks for all devices, but pool {node_pool.pool.name} is {reason}")
        for node_pool in self.node_pools:
            for candidate in self.candidates_of(node_pool, device_class, spec):
                if candidate.error:
                    raise NodeError(candidate.error)
                device = candidate.entry.device
                try:
                    demand = capacity.demand(spec.capacity, device.capacity)
                except CapacityError as error:
                    raise NodeError(f"{where}: {error}") from None
                # Static capacity only: what is used up stays in "all" and makes the request fail.
                if demand.problem or capacity.fits(demand.amounts, device.capacity):
                    continue
                if not spec.admin and node_pool.pool.affinity != self.managed:
                    raise NodeError(
                        f"{where}: asks for all devices, and these are in fenced and stock pools together; "
                        "split it into two claims"
                    )
                yield candidate


_WITHHELD: Final = {
    "Incomplete": "being updated",
    "Stock": "being updated or invalid",
    "Invalid": "invalid",
    "Unsupported": "not understood",
}
