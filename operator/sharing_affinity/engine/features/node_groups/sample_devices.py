"""Runs the real device search for nodes that do not exist yet.

It uses a second engine state, which has only the devices of the sample nodes.
"""

from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import ClaimError, Extracted, SliceError
from sharing_affinity.affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.allocator import Abort, NodeError, Problem, Search
from sharing_affinity.api import Claim, KeyMap, Node, Pod, names
from sharing_affinity.engine import hints
from sharing_affinity.engine.features.node_groups.samples import Equipment, Sample, renamed
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.placement.candidates.devices import affinity_problem, ordinary_problem
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims, shape_of
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.queue.extraction_queue import Awaited
from sharing_affinity.engine.state.devices.device_index import NotReady

_MAX_STEPS: Final = 10_000
"""Maximum number of devices to try on one planned node."""
_NOW: Final = 0.0

type _Holds = list[tuple[DeviceId, Hold]]


class _Filling(NamedTuple):
    """A cache of the devices that equal pods get, one pod after the other, on an empty new node."""

    problems: tuple[Problem, ...]
    ledger: Ledger
    pods: list[_Holds | None]


class DeviceSearch(NamedTuple):
    """The prepared search for one pod's devices on a planned node with one `Equipment`.

    ``problems`` has the claims that the operator allocates, then those that kube-scheduler allocates.
    ``filling`` caches the results for a series of equal pods. ``keys`` are the pod's key values if all its
    requests agree. Pods that differ only in these values then share the cache.
    """

    problems: tuple[Problem, ...]
    filling: _Filling
    keys: KeyMap

    @property
    def matches(self) -> bool:
        """Whether each request has a matching device."""
        requests = (request for problem in self.problems for claim in problem.requests for request in claim)
        return all(any(leaf.candidates for leaf in request) for request in requests)

    def run(self, ledger: Ledger) -> _Holds | None:
        """Return the devices that the pod gets beside a planned node's holders, or None if it does not fit.

        The devices with sharing affinity come first.
        """
        return _search(self.problems, ledger)

    def after(self, equals: int) -> _Holds | None:
        """Return the devices that the pod gets on a new node after ``equals`` equal pods, or None."""
        problems, ledger, pods = self.filling
        while len(pods) <= equals:
            pods.append(_search(problems, ledger))
            ledger.place(str(len(pods)), pods[-1] or ())
        if (holds := pods[equals]) is None or problems is self.problems:
            return holds
        return [(device, replace(hold, keys=self.keys) if hold.keys else hold) for device, hold in holds]


def _search(problems: Sequence[Problem], ledger: Ledger) -> _Holds | None:
    holds: _Holds = []
    with suppress(NodeError, Abort):
        for problem in problems:
            if (solution := Search(problem, ledger).run()) is None:
                return None
            holds += tentative_holds(problem.claims, solution)
        return holds
    return None


def _only_keys(problems: Sequence[Problem]) -> KeyMap:
    """Return the affinity keys if all requests have the same keys on all devices, or else no keys."""
    first, *others = problems[0].keys.values() or (None,)
    alike = len(problems) == 1 and not problems[0].preferred and all(other == first for other in others)
    return first.keys if alike and isinstance(first, Extracted) else ()


class _Loaded(NamedTuple):
    node: Node
    held: tuple[tuple[DeviceId, Hold], ...]
    shared: tuple[DeviceId, ...]


class SampleDevices:
    """Holds copies of the sample nodes' devices, and prepares device searches on them.

    All planned nodes with the same `Equipment` use the same device names, each with a ledger of its own.
    """

    def __init__(self, real: AutoscalingHandle) -> None:
        self._state = state = real.without_nodes()
        self._real, self._reader = real, ClaimReader(state)
        self._loaded: dict[Equipment, _Loaded] = {}
        self._fillings: dict[Hashable, _Filling] = {}

    def load(self, sample: Sample) -> None:
        equipment, state = sample.equipment, self._state
        if equipment in self._loaded:
            return
        tag = f"sample-{len(self._loaded)}"
        state.take("Node", node := renamed(sample.node, tag), _NOW)
        for declared in equipment.metadata:
            meta = replace(declared.meta, name=f"{tag}/{declared.meta.name}")
            state.take(names.SLICE_KIND, replace(declared, meta=meta, pool=f"{tag}/{declared.pool}"), _NOW)
        for member in equipment.slices:
            meta = replace(member.meta, name=f"{tag}/{member.meta.name}")
            copy = replace(member, meta=meta, pool=f"{tag}/{member.pool}", node_name=tag)
            state.take("ResourceSlice", copy, _NOW)
        pools = [node_pool.pool for node_pool in state.pool_cache.node_pools(node)]
        self._loaded[equipment] = _Loaded(
            node,
            tuple(((driver, f"{tag}/{pool}", name), hold) for (driver, pool, name), hold in equipment.held),
            tuple((*pool.id, device.name) for pool in pools if pool.affinity for device in pool.devices),
        )

    def ledger(self, equipment: Equipment) -> Ledger:
        """Return the ledger of a new node, in which only DaemonSet and static pods hold devices."""
        ledger = Ledger()
        ledger.place("overhead", self._loaded[equipment].held)
        return ledger

    def shared(self, equipment: Equipment) -> tuple[DeviceId, ...]:
        return self._loaded[equipment].shared

    def work(self) -> None:
        """Evaluate some device selectors that a `NotReady` waits for. The real engine extracts the keys."""
        self._state.device_index.work()

    def read(self, pod: Pod, claims: Sequence[Claim]) -> PodClaims | None:
        """Match a pod's claims with the sample devices, and extract their keys.

        Returns None if that fails. Raises `NotReady`.
        """
        reader = self._reader
        if (pod_claims := reader.sort(pod, claims)) is None:
            return None
        for way in pod_claims.holding():
            for pool, _ in reader.extractor_sets(way):
                outcome = reader.outcome(pod_claims, pool, way.claim, way.name)
                if isinstance(outcome, Awaited):
                    raise NotReady(hints.evaluated(*outcome))
                if isinstance(outcome, SliceError | ClaimError) and not self._state.options.withhold_failing:
                    return None
        return pod_claims

    def search(self, pod_claims: PodClaims, equipment: Equipment) -> DeviceSearch | None:
        """Prepare the search for a pod's devices on planned nodes.

        Returns None if the search cannot succeed. Raises `NotReady`.
        """
        state, node = self._state, self._loaded[equipment].node
        try:
            problems = [affinity_problem(state, self._reader, pod_claims, node, _NOW)]
            if others := (*pod_claims.others, *self._real.extended_claims(pod_claims.pod, node)):
                problems.append(ordinary_problem(state, others, node))
        except NodeError:
            return None
        bounded = tuple(problem._replace(max_steps=_MAX_STEPS) for problem in problems)
        keys = () if equipment.held else _only_keys(bounded)
        shape = (equipment, *map(shape_of, pod_claims.ours)) if keys else object()
        if shape not in self._fillings:
            self._fillings[shape] = _Filling(bounded, self.ledger(equipment), [])
        return DeviceSearch(bounded, self._fillings[shape], keys)
