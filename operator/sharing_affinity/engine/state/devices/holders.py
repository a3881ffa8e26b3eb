"""The claims that hold devices, with their affinity keys.

A holder is a claim with an allocation, observed or assumed. Its keys are extracted from the configs of the
allocation with the current extractors. The record on the claim has the keys at the time of the decision. If
the two differ, the device is Unreconstructable: no new claim gets it until it is drained.

An unallocated claim is a holder as well, while the write that its record announces may still succeed. Then
devices and keys come from the record, and the capacity from the claim.

Keys from pod labels come from the allocation, or else from the claim's pod (`affinity/holder_labels.py`).
If the pod lacks the label and the key has no default, the value is `ABSENT`.

Where the namespace is a key, it always comes from the claim's metadata, which nobody can change.

If keys are not extracted yet, the lock of the device is unknown until they are. Preferred keys are
extracted as well, but the lock does not wait for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from sharing_affinity.affinity.extraction import (
    ClaimError,
    Extracted,
    KeysChanged,
    SliceError,
    Unsatisfied,
    holder_keys,
)
from sharing_affinity.affinity.holder_labels import first_pod, stored_labels
from sharing_affinity.affinity.key_inputs import Allocated, KeyInputs, key_inputs
from sharing_affinity.affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import capacity
from sharing_affinity.api import Allocation, Claim, KeyMap, Pod, Quantity, Record, RecordedResult, RequestSpec
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.extractors import label_keys, with_absent
from sharing_affinity.api.keys import with_namespace, without_namespace
from sharing_affinity.api.stored.record import all_keys
from sharing_affinity.engine.queue.extraction_queue import Awaited, ExtractionQueue
from sharing_affinity.engine.state.devices.extractor_health import ExtractorHealth
from sharing_affinity.engine.state.devices.selections import Selections
from sharing_affinity.engine.types import EXTRACTING, PoolId


class _Holding(NamedTuple):
    """A claim with its allocation. If ``allocation`` is None, the claim holds the devices of its record."""

    claim: Claim
    allocation: Allocation | None
    record: Record | None


class Holders:
    """Tracks which claims hold which devices, and with which affinity keys.

    Methods return the devices whose holders or keys have changed. ``users`` lists the pods that reference a
    claim.
    """

    def __init__(
        self,
        pools: Mapping[PoolId, Pool],
        extractions: ExtractionQueue,
        health: ExtractorHealth,
        users: Callable[[tuple[str, str]], Iterable[Pod]],
    ) -> None:
        self.ledger = Ledger()
        self.selections = Selections(pools, self.ledger)
        self._pools = pools
        self._extractions = extractions
        self._health, self._users = health, users
        self._holding: dict[str, _Holding] = {}
        self.unextracted: dict[str, None] = {}
        """The UIDs of the holders whose keys are still being extracted."""
        self.pod_labels: dict[str, Labels] = {}
        """The pod's labels, for each claim that takes the value of a key from a pod label.

        A claim is deallocated a moment after its pod has gone, and keeps its value until then.
        """

    def hold(self, claim: Claim, allocation: Allocation | None, record: Record | None) -> frozenset[DeviceId]:
        """Register a claim as a holder of the devices in ``allocation``. Returns the changed devices.

        Without an allocation, the claim holds the devices of its ``record``, because that write may still
        succeed.
        """
        uid = claim.meta.uid
        self._holding[uid] = _Holding(claim, allocation, record)
        self.selections.holds(claim)
        return self.derive(uid)

    def follow(self, claim: Claim) -> None:
        """Store the new version of a claim whose observed allocation and keys equal the assumed ones."""
        self._holding[claim.meta.uid] = _Holding(claim, claim.allocation, claim.record)

    def drop(self, uid: str) -> frozenset[DeviceId]:
        """Remove a claim from all its devices. Returns the changed devices."""
        if self._holding.pop(uid, None) is not None:
            self.selections.dropped(uid)
        self.unextracted.pop(uid, None)
        self.pod_labels.pop(uid, None)
        return self.ledger.drop(uid)

    def derive(self, uid: str) -> frozenset[DeviceId]:
        """Compute the affinity keys of an allocated claim again. Returns the changed devices."""
        holding = self._holding.get(uid)
        if holding is None:
            return self.ledger.drop(uid)
        claim, allocation, record = holding
        if allocation is None:
            return self.ledger.place(uid, self._recorded(claim, record))
        recorded: dict[tuple[str, ...], RecordedResult] = {}
        if record is not None and allocation.fits(record):
            recorded = {r.identity: r for r in record.results}
        self.unextracted.pop(uid, None)
        holds = []
        for result in allocation.results:
            if result.admin:
                continue
            held = uid, *claim.key, result.request, result.share_id, result.consumed
            pool = self._pools.get((result.driver, result.pool))
            if pool is None or not pool.affinity:
                hold = Hold(*held, ())
            else:
                labels = NO_LABELS
                if pool.label_keys or pool.preferred:
                    labels = self._labels(claim, allocation, record, pool)
                    labels = with_absent(labels, pool.label_keys.values())
                inputs = key_inputs(claim, pool.driver, result.request, Allocated(allocation, labels))
                keys, doubt = self._keys(
                    claim, allocation, result.request, pool, inputs, recorded.get(result.identity)
                )
                if doubt is EXTRACTING:
                    self.unextracted[uid] = None
                preferred = self._preferred(uid, result.request, pool, inputs) if pool.preferred else ()
                hold = Hold(*held, keys, doubt, preferred, tuple(pool.label_keys))
            holds.append(((result.driver, result.pool, result.device), hold))
        return self.ledger.place(uid, holds)

    def has_other_labels(self, uid: str) -> bool:
        """Check whether a claim takes values from its pod, and that pod has other labels now."""
        if uid not in self.pod_labels or uid not in self._holding:
            return False
        claim = self._holding[uid].claim
        pod = first_pod(claim, self._users(claim.key))
        return pod is not None and pod.labels != self.pod_labels[uid]

    def derive_unextracted(self) -> frozenset[DeviceId]:
        """Compute the keys of the claims that have waited for CEL results. Returns the changed devices."""
        return frozenset(device for uid in tuple(self.unextracted) for device in self.derive(uid))

    def _labels(self, claim: Claim, allocation: Allocation, record: Record | None, pool: Pool) -> Labels:
        keys = label_keys((*pool.extractors, *pool.preferred))
        stored = stored_labels(claim, allocation, record, keys)
        if stored.keys() >= set(keys.values()):
            return stored
        if (pod := first_pod(claim, self._users(claim.key))) is not None:
            self.pod_labels[claim.meta.uid] = pod.labels
        return {**self.pod_labels.setdefault(claim.meta.uid, NO_LABELS), **stored}

    def _recorded(self, claim: Claim, record: Record | None) -> Iterator[tuple[DeviceId, Hold]]:
        asked = _asked(claim)
        for result in _holding_results(claim, record):
            pool = self._pools.get((result.driver, result.pool))
            spec = asked.get(result.request)
            consumed = _demand(spec, pool, result.device) if spec is not None and result.share_id else {}
            keys = without_namespace(all_keys(result)) if pool is None or pool.affinity else ()
            if pool is not None and pool.by_namespace:
                keys = with_namespace(keys, claim.meta.namespace)
            held = claim.meta.uid, *claim.key, result.request, result.share_id, consumed
            hold = Hold(*held, keys, label_keys=tuple(name for name, _ in result.label_keys))
            yield (result.driver, result.pool, result.device), hold

    def _preferred(self, uid: str, request: str, pool: Pool, inputs: KeyInputs) -> KeyMap:
        found = self._extractions.preferred(pool.preferred, inputs.configs, inputs.labels)
        if isinstance(found, Awaited):
            self.unextracted[uid] = None
            return ()
        self._health.note_failures(uid, request, (pool.driver, pool.preferred), found.failures)
        return found.keys

    def _keys(
        self,
        claim: Claim,
        allocation: Allocation,
        request: str,
        pool: Pool,
        inputs: KeyInputs,
        recorded: RecordedResult | None,
    ) -> tuple[KeyMap | None, str]:
        """Return the keys of an allocation result, or ``None`` and why they are unknown."""
        if not pool.extractors and not pool.declared:
            return None, "its pool has no extractors"
        if allocation.unsupported:
            return None, f"one of its claims uses {allocation.unsupported[0]}, unknown to this version"
        outcome = self._extractions.outcome(pool.extractors, inputs.configs, inputs.labels)
        if isinstance(outcome, Awaited):
            return None, EXTRACTING
        if isinstance(outcome, SliceError):
            self._health.note(claim.meta.uid, request, pool, outcome)
        match holder_keys(outcome, recorded, pool.extractors, is_adopted=pool.declared):
            case Extracted(keys):
                return with_namespace(keys, claim.meta.namespace) if pool.by_namespace else keys, ""
            case KeysChanged():
                return None, "the pool's extractors changed since one of its claims was allocated"
            case Unsatisfied(missing):
                return None, f"one of its claims yields no value for {', '.join(missing)}"
            case SliceError(key, kind):
                return None, f"the extractor of key {key} fails on one of its claims ({kind})"
            case ClaimError(key):
                return None, f"one of its claims sets conflicting values for key {key}"


def recorded_devices(claim: Claim, record: Record) -> Iterator[tuple[str, str, str, str]]:
    """Iterate over driver, pool, device and share ID of each device in a claim's record."""
    return ((r.driver, r.pool, r.device, r.share_id) for r in _holding_results(claim, record))


def _holding_results(claim: Claim, record: Record | None) -> Iterator[RecordedResult]:
    """Return the results of a record without those for admin access."""
    if record is None:
        return
    asked = _asked(claim)
    for result in record.results:
        spec = asked.get(result.request)
        if spec is None or not spec.admin:
            yield result


def _asked(claim: Claim) -> dict[str, RequestSpec]:
    return {name: spec for request in claim.requests for name, spec in request.alternatives()}


def _demand(spec: RequestSpec, pool: Pool | None, name: str) -> Mapping[str, Quantity]:
    """Return the capacity that a request consumes on a device."""
    device = next((d.device for d in pool.listed if d.name == name), None) if pool is not None else None
    if pool is None or device is None:
        return spec.capacity
    try:
        requested = capacity.as_published(spec.capacity, device.capacity, pool.driver)
        return capacity.demand(requested, device.capacity).amounts
    except capacity.CapacityError:
        return {name: total.value for name, total in device.capacity.items()}
