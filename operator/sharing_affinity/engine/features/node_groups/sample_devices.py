"""A second state that has only the devices of samples, so that the real device search can run on them."""

from __future__ import annotations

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
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.candidates.devices import affinity_problem, ordinary_problem
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims, shape_of
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.queue.extraction_queue import Awaited
from sharing_affinity.engine.state.devices.device_index import NotReady

_MAX_STEPS: Final = 10_000
"""Maximum number of devices to try on one planned node."""
_NOW: Final = 0.0

_Holds = list[tuple[DeviceId, Hold]]


class _Filling(NamedTuple):
    """How equal pods fill a new node: the holds of each, as far as they were searched."""

    problems: tuple[Problem, ...]
    ledger: Ledger
    pods: list[_Holds | None]


class DeviceSearch(NamedTuple):
    """What a pod needs of one equipment: the operator's claims, then kube-scheduler's.

    If all requests have the same ``keys``, pods with other values share the ``filling``.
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
        """Find devices beside the holders of a planned node. Those of affinity pools come first."""
        return _search(self.problems, ledger)

    def after(self, equals: int) -> _Holds | None:
        """As :meth:`run`, on a node that has only this many equal pods."""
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
    """The keys that all requests have on all devices. Empty: there are others, too."""
    first, *others = problems[0].keys.values() or (None,)
    alike = len(problems) == 1 and not problems[0].preferred and all(other == first for other in others)
    return first.keys if alike and isinstance(first, Extracted) else ()


class _Loaded(NamedTuple):
    node: Node
    held: tuple[tuple[DeviceId, Hold], ...]
    shared: tuple[DeviceId, ...]


class SampleDevices:
    """All planned nodes with one equipment use the same device names, each with a ledger of its own."""

    def __init__(self, real: Handle) -> None:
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
        """The holders on a new node."""
        ledger = Ledger()
        ledger.place("overhead", self._loaded[equipment].held)
        return ledger

    def shared(self, equipment: Equipment) -> tuple[DeviceId, ...]:
        return self._loaded[equipment].shared

    def work(self) -> None:
        """Do one step of what `NotReady` waits for. The real engine extracts the keys."""
        self._state.device_index.work()

    def read(self, pod: Pod, claims: Sequence[Claim]) -> PodClaims | None:
        """Match claims with the samples and extract their keys. None: that fails. Raises `NotReady`."""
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
        """Prepare the search on planned nodes. None: it cannot succeed. Raises `NotReady`."""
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
