"""Predicts the effect of changed extractors on claims and devices, without any I/O.

A change is harmless to a device if all its holders still yield the same keys, which are also the keys they
were allocated with. Otherwise the device becomes Unreconstructable: running pods keep it, and no new claim
gets it until they are gone. The rules for holders and locks are the operator's own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from sharing_affinity.affinity.extraction import (
    Evaluator,
    Extracted,
    Extraction,
    KeysChanged,
    Unsatisfied,
    extract,
    holder_keys,
)
from sharing_affinity.affinity.holder_labels import holder_labels, labels_by_claim
from sharing_affinity.affinity.key_inputs import Allocated, Pending, key_inputs
from sharing_affinity.affinity.locks import Hold, LockState, Occupancy, derive
from sharing_affinity.api import AllocationResult, Claim, DeviceClass, Extractor, KeyMap, Pod
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.extractors import LabelExtractor, label_keys, same_extractors, with_absent
from sharing_affinity.api.keys import with_namespace

Extractors = tuple[Extractor, ...]


@dataclass(frozen=True, slots=True)
class DeviceChange:
    """The lock and the holders of one device, before and after a change of the extractors.

    Both list the holders in the same order.
    """

    device: str
    before: Occupancy
    after: Occupancy

    @property
    def breaks(self) -> bool:
        """Whether the new extractors make the device Unreconstructable, so that it takes no new claims."""
        closed = LockState.UNRECONSTRUCTABLE
        return self.after.state is closed and self.before.state is not closed


@dataclass(frozen=True, slots=True)
class PoolChange:
    """One pool with its extractors and the locks of its devices, before and after a change of extractors."""

    pool: str
    before: Extractors
    after: Extractors
    devices: tuple[DeviceChange, ...]
    by_namespace: tuple[bool, bool] = (False, False)
    """Whether the namespace is a key, before and after."""

    @property
    def same_scope(self) -> bool:
        """Whether ``shareWithin`` stays the same."""
        return self.by_namespace[0] == self.by_namespace[1]

    @property
    def same(self) -> bool:
        """Whether the extractors stay the same."""
        return same_extractors(self.before, self.after)

    @property
    def idle(self) -> bool:
        """Whether no claim holds any device of the pool."""
        return not any(device.before.holds for device in self.devices)

    @property
    def breaks(self) -> bool:
        """Whether the new extractors make a device of the pool Unreconstructable that is not so today."""
        return not self.same and any(device.breaks for device in self.devices)


@dataclass(frozen=True, slots=True, order=True)
class StrandedClaim:
    """A request of a pending claim from which the old extractors read all keys, but the new ones do not."""

    namespace: str
    claim: str
    request: str
    problem: str


def impact(
    driver: str,
    pools: Mapping[str, Iterable[str]],
    before: Mapping[str, Extractors],
    after: Mapping[str, Extractors],
    claims: Iterable[Claim],
    evaluator: Evaluator,
    by_namespace: tuple[bool, bool] = (False, False),
    pods: Iterable[Pod] = (),
    adopted: Collection[str] = (),
) -> tuple[PoolChange, ...]:
    """Predict the lock of each device with the extractors ``before`` and ``after``, which are given by pool.

    Returns an entry for each pool, with unused pools first.

    ``pools`` maps pool names to device names. ``by_namespace`` says whether the namespace is a key, before
    and after. The ``adopted`` pools publish no extractors of their own.
    """
    results: dict[tuple[str, str], list[tuple[Claim, AllocationResult, Labels]]] = {}
    claims = sorted(claims, key=lambda claim: claim.key)
    labels = labels_by_claim(claims, pods)
    for claim in claims:
        of_pod = labels.get(claim.meta.uid, NO_LABELS)
        if claim.allocation is None:
            continue
        for result in claim.allocation.results:
            if result.driver == driver and not result.admin:
                results.setdefault((result.pool, result.device), []).append((claim, result, of_pod))

    def occupancy(pool: str, device: str, extractors: Extractors, separated: bool) -> Occupancy:
        managed = bool(extractors or before[pool])
        held = results.get((pool, device), ())
        holds = (_hold(*one, extractors, evaluator, managed, pool in adopted) for one in held)
        return derive(map(_with_namespace, holds) if separated else holds)

    changes = []
    for pool, listed in pools.items():
        devices = tuple(
            DeviceChange(
                name,
                occupancy(pool, name, before[pool], by_namespace[0]),
                occupancy(pool, name, after[pool], by_namespace[1]),
            )
            for name in sorted({*listed, *(device for owner, device in results if owner == pool)})
        )
        changes.append(PoolChange(pool, before[pool], after[pool], devices, by_namespace))
    return tuple(sorted(changes, key=lambda change: (not change.idle, change.pool)))


def stranded(
    driver: str,
    before: Extractors,
    after: Extractors,
    claims: Iterable[Claim],
    evaluator: Evaluator,
    classes: Iterable[DeviceClass] = (),
) -> tuple[StrandedClaim, ...]:
    """Return the pending claims that get their keys from the old extractors, but not from the new ones.

    ``classes`` are the DeviceClasses with devices of the driver. Keys from pod labels are left out, because a
    claim does not show them.
    """
    found = []
    of_class = {device_class.meta.name: device_class for device_class in classes}
    before, after = (tuple(e for e in one if not isinstance(e, LabelExtractor)) for one in (before, after))
    for claim in claims:
        if claim.allocation is not None:
            continue
        for name, spec in (way for request in claim.requests for way in request.alternatives()):
            configs = key_inputs(claim, driver, name, Pending(of_class.get(spec.device_class))).configs
            concerned = not spec.admin and (configs or spec.device_class in of_class)
            if concerned and isinstance(extract(before, configs, evaluator), Extracted):
                keys, problem = _keys(extract(after, configs, evaluator))
                if keys is None:
                    found.append(StrandedClaim(*claim.key, name, problem))
    return tuple(sorted(found))


def _hold(
    claim: Claim,
    result: AllocationResult,
    of_pod: Labels,
    extractors: Extractors,
    evaluator: Evaluator,
    managed: bool,
    is_adopted: bool,
) -> Hold:
    allocation, record = claim.allocation, claim.record
    assert allocation is not None
    recorded = None
    if managed and record is not None and allocation.fits(record):
        recorded = next(entry for entry in record.results if entry.identity == result.identity)

    required = label_keys(one for one in extractors if not one.preferred)
    labels = with_absent(holder_labels(claim, label_keys(extractors), of_pod), required.values())
    inputs = key_inputs(claim, result.driver, result.request, Allocated(allocation, labels))
    of_labels = tuple(required)
    extraction = extract(extractors, inputs.configs, evaluator, inputs.labels)
    outcome = holder_keys(extraction, recorded, extractors, is_adopted=is_adopted)
    held = claim.meta.uid, *claim.key, result.request, result.share_id, result.consumed
    return Hold(*held, *_keys(outcome), label_keys=of_labels)


def _with_namespace(hold: Hold) -> Hold:
    return hold if hold.keys is None else replace(hold, keys=with_namespace(hold.keys, hold.namespace))


def _keys(outcome: Extraction | KeysChanged) -> tuple[KeyMap | None, str]:
    match outcome:
        case Extracted(keys):
            return keys, ""
        case Unsatisfied(missing):
            return None, f"yields no value for {', '.join(missing)}"
        case KeysChanged(allocated, extracted):
            return None, f"was allocated with {_listed(allocated)} and would yield {_listed(extracted)}"
        case _:
            return None, str(getattr(outcome, "message", ""))


def _listed(keys: KeyMap) -> str:
    return ", ".join(f"{name}={value}" for name, value in keys) or "no keys"
