"""Suggests how the owner of a refused pod can correct its claims: a missing field, a spelling, or an amount.

A correction is about a request, so its amounts do not split the reasons of nodes and devices. It is computed
after the refusal, so placements and planners do not pay for it.

Equal pods share corrections, and Events show them. So they name no claim and no value of a config.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import (
    Extracted,
    RequestKeys,
    SliceError,
    Unsatisfied,
    in_scope_configs,
)
from sharing_affinity.affinity.unread import unread
from sharing_affinity.allocator import capacity
from sharing_affinity.api import Device, Quantity
from sharing_affinity.api.dra.slices import Capacity
from sharing_affinity.api.extractors import FieldExtractor, label_keys
from sharing_affinity.api.findings import CORRECTABLE, Cause, Correction, Finding, Variant
from sharing_affinity.api.keys import shorten, some
from sharing_affinity.api.sharing import config_fields
from sharing_affinity.api.sharing.extended_resources import shape_of
from sharing_affinity.engine.placement.candidates.headroom import limit_on
from sharing_affinity.engine.placement.claims.pod_claims import Alternative, ClaimReader, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.types import Decision, DeviceVerdict, PodKey, Unplaced

_RECREATE: Final = "recreate the claim or its template with"
_OF_KEYS: Final = (Cause.NO_KEYS, Cause.WITHHELD, Cause.FAILED_EXTRACTOR)
_OF_REQUESTS: Final = frozenset({*CORRECTABLE, *_OF_KEYS, Cause.NO_CAPACITY})
_OF_BOUNDS: Final = (Cause.NOT_ACCEPTED, Cause.LOCK_LIMIT)
_OPEN: Final = (Cause.NO_CAPACITY, Cause.TOGETHER)
_RECENT: Final = 4
"""A device is compared with this many earlier devices, to skip those with equal capacity and use."""
_CONFIGS: Final = 4
"""Maximum number of configs of a request that are searched for misspellings."""


def corrected(state: ClusterState, reader: ClaimReader, key: PodKey, decision: Decision) -> Decision:
    """Return a refusal with suggestions for correcting the pod's claims. Other decisions are unchanged."""
    if not isinstance(decision, Unplaced):
        return decision
    devices = [device for node in decision.diagnosis.nodes for device in node.devices]
    causes = {decision.finding.cause} if decision.finding else {device.reason.cause for device in devices}
    if causes.isdisjoint(_OF_REQUESTS) and causes.isdisjoint(_OF_BOUNDS):
        return decision
    with suppress(NotReady, TooManySignatures):
        if isinstance(claims := reader.open(key), PodClaims):
            found = [] if causes.isdisjoint(_OF_BOUNDS) else list(_of_bounds(state, reader, claims, causes))
            if causes.isdisjoint(_OF_REQUESTS):
                return replace(decision, corrections=tuple(found)) if found else decision
            claim, requests = decision.claim, list(reader.claim_keys(claims))
            for way in claims.holding():
                name, subject = claims.ours[way.claim].meta.name, _subject(claims, way)
                own = [keys for keys in requests if (keys.claim, keys.request) == (name, way.name)]
                has_keys = any(isinstance(keys.extraction, Extracted) for keys in own)
                if not has_keys or not causes.isdisjoint(_OF_KEYS):
                    for keys in own:
                        found += _of_labels(keys)
                        if lack := _lack(keys):
                            change = _in_class(claims, way) or _RECREATE
                            found.append(Correction(f"for {subject}, {change} {lack.text}"))
                            claim = name if lack.misspelt and decision.finding else claim
                if has_keys or not causes.issubset(_OF_KEYS):
                    found += _of_amounts(subject, list(_offers(state, reader, claims, way, devices)))
            return replace(decision, corrections=tuple(dict.fromkeys(found)), claim=claim)
    return decision


def _subject(claims: PodClaims, way: Alternative) -> str:
    named = [entry.claim for entry in claims.pod.claims]
    index = named.index(claims.ours[way.claim].meta.name)
    return f"request {way.name}" + (f" of spec.resourceClaims[{index}]" if named[1:] else "")


def _in_class(claims: PodClaims, way: Alternative) -> str:
    """Return the advice to configure the DeviceClass, if the claim stands for an extended resource.

    Only the DeviceClass has configs for such a claim. For other claims, the result is an empty string.
    """
    name = claims.ours[way.claim].meta.name
    converted = any(entry.claim == name and shape_of(entry.template) for entry in claims.pod.claims)
    return f"ask an administrator to configure DeviceClass {way.spec.device_class} with" if converted else ""


# --- bounds -------------------------------------------------------------------------------------------------


def _of_bounds(
    state: ClusterState, reader: ClaimReader, claims: PodClaims, causes: set[Cause]
) -> Iterator[Correction]:
    for way in claims.holding():
        if Cause.LOCK_LIMIT in causes and way.spec.count > 1:
            yield from _above_limit(state, claims, way)
        labels = {label for pool, _ in reader.extractor_sets(way) for label in pool.label_keys.values()}
        if Cause.LOCK_LIMIT in causes and labels:
            yield Correction(
                f"the pod joins only pods with the same value of label {some(sorted(labels), 8)}"
            )
        change = _in_class(claims, way)
        refusals = (keys for _, _, keys in reader.keyed(claims, way) if isinstance(keys, Finding))
        if change and any(one.variant is not Variant.LABEL_NOT_ACCEPTED for one in refusals):
            yield Correction(f"for {_subject(claims, way)}, {change} an accepted value")


def _above_limit(state: ClusterState, claims: PodClaims, way: Alternative) -> Iterator[Correction]:
    """Yield a correction if a request would exceed the lock limit even if its namespace used no device."""
    namespace, count = claims.pod.meta.namespace, way.spec.count
    limits = [limit_on(state, namespace, *pools) for matches in way.matches for pools in matches.sets]
    if len(set(limits)) == 1 and limits[0] and limits[0] < count:
        yield Correction(
            f"{_subject(claims, way)} asks for {count} devices, which is more than the whole lock limit: "
            f"ask for at most {limits[0]}"
        )


# --- fields -------------------------------------------------------------------------------------------------


def _of_labels(keys: RequestKeys) -> Iterator[Correction]:
    if not isinstance(keys.extraction, Unsatisfied):
        return
    for label in filter(None, map(label_keys(keys.extractors).get, keys.extraction.missing)):
        yield Correction(f"add the label {label} to the pod, or to the pod template of its workload")


class _Lack(NamedTuple):
    text: str
    misspelt: bool


def _lack(keys: RequestKeys) -> _Lack | None:
    """Describe the config fields that a request lacks for its affinity keys, or return None.

    This works whether the extractor fails on a missing field or returns no value.
    """
    outcome = keys.extraction
    missing = outcome.missing if isinstance(outcome, Unsatisfied) else ()
    if isinstance(outcome, SliceError) and outcome.lacks_field:
        missing = (outcome.key,)
    lacking = set(missing) - label_keys(keys.extractors).keys()
    if not (extractors := [extractor for extractor in keys.extractors if extractor.name in lacking]):
        return None
    in_scope = in_scope_configs(keys.configs, keys.driver, keys.request)
    configs = [found for config in in_scope[-_CONFIGS:] if isinstance(found := config.parameters, dict)]
    hints = [
        hint
        for extractor in extractors
        for config in filter(extractor.reads, configs)
        for hint in config_fields.misspellings(
            config, extractor.expression, (other.expression for other in keys.extractors)
        )
    ]
    fields = ", and ".join(config_fields.wanted(extractor, configs) for extractor in extractors)
    hint = f": {' '.join(dict.fromkeys(hints))}" if hints else ""
    if configs and not any(extractor.reads(config) for extractor in keys.extractors for config in configs):
        hint = f": its config has another {config_fields.mismatch(extractors[0], configs[-1])}"
        if (other := unread(extractors[0], keys.extractors, configs)) and other.found:
            hint += (
                f', "{shorten(other.found)}"; if that is right, an administrator has to correct the '
                f"extractor of key {extractors[0].name}"
            )
    elif not in_scope and keys.configs:
        hint = ": its configs are for other drivers or requests"
    elif isinstance(first := extractors[0], FieldExtractor):
        other = unread(first, keys.extractors, configs)
        if other and other.found and not other.is_slip_of_claim(first):
            hint += " If" if hint else f': its config has "{shorten(other.found)}"; if'
            hint += f" the claim is right, an administrator has to correct the field of key {first.name}"
    return _Lack(f"{fields} for driver {keys.driver}{hint}", bool(hints))


# --- amounts ------------------------------------------------------------------------------------------------


class _Offer(NamedTuple):
    """The capacity of one device, compared with the amounts that a request asks for.

    ``used`` is None if the request cannot get the device for another reason than capacity.
    """

    device: Device
    requested: capacity.Amounts
    demand: capacity.Demand
    used: capacity.Amounts | None

    def free(self, name: str) -> Quantity:
        total, used = self.device.capacity[name].value, (self.used or {}).get(name)
        return Quantity(max(0, total.nano - (used.nano if used else 0)), total.form)

    def shortage(self, subject: str, name: str) -> str:
        """Name the capacity that a request lacks, and the amount that it would take."""
        amount, named = self.demand.amounts[name], self.requested.get(name)
        text = f"insufficient {name} for {subject}: requested"
        if named is None:
            return f"{text} {amount} (the default)"
        return f"{text} {named}" + ("" if named == amount else f" (rounded up to {amount})")


def _offers(
    state: ClusterState,
    reader: ClaimReader,
    claims: PodClaims,
    way: Alternative,
    devices: Sequence[DeviceVerdict],
) -> Iterator[_Offer]:
    """Yield the capacity and use of the devices that match a request. Most duplicates are skipped."""
    sample: Device | None = None
    seen: list[capacity.Amounts | None] = []
    causes = {(device.driver, device.pool, device.device): device.reason.cause for device in devices}
    for pool in filter(None, map(state.pools.get, dict.fromkeys(device[:2] for device in causes))):
        matching = way.matches[0].verdicts.get(pool.id, {}) if way.matches else {}
        keys = reader.keys_of(claims, pool, way.claim, way.name) if matching else None
        lock = keys.keys if isinstance(keys, Extracted) else None
        for entry in pool.devices:
            device, device_id = entry.device, (*pool.id, entry.name)
            if device_id not in causes or matching.get(entry.name) is not True:
                continue
            occupancy = state.ledger.occupancy(device_id)
            # The verdict may be about another request of the pod.
            is_open = causes[device_id] in _OPEN and (not occupancy.holds or occupancy.keys == lock)
            used = occupancy.consumed if is_open else None
            if sample is None or device.capacity != sample.capacity:
                sample, seen = device, []
            if used in seen:
                continue
            seen = [used, *seen[:_RECENT]]
            with suppress(capacity.CapacityError):  # the verdict has its text
                demand = capacity.of_request(way.spec, device, pool.driver, state.options.kubernetes_version)
                requested = way.spec.capacity
                if demand.amounts:
                    requested = capacity.as_published(requested, device.capacity, pool.driver)
                yield _Offer(device, requested, demand, used)


def _of_amounts(subject: str, offers: Sequence[_Offer]) -> Iterator[Correction]:
    """Yield advice on a request's capacity amounts, based on the device that comes closest to serving it."""
    allowed = (offer for offer in offers if not offer.demand.problem)
    if suitable := [one for one in allowed if not capacity.lacking(one.demand.amounts, one.device.capacity)]:
        yield from _too_full(subject, [offer for offer in suitable if offer.used is not None])
    elif known := [offer for offer in offers if offer.demand.amounts]:
        yield from _too_large(subject, known)
    elif offers:
        yield from _unknown_capacity(subject, offers)


def _too_full(subject: str, offers: Sequence[_Offer]) -> Iterator[Correction]:
    short = [
        (capacity.lacking(one.demand.amounts, one.device.capacity, one.used or {}), one) for one in offers
    ]
    if not short or not all(name for name, _ in short):
        return
    name, offer = max(short, key=lambda pair: (pair[0], pair[1].free(pair[0])))
    most = _largest(offer.device.capacity[name], free := offer.free(name))
    text = f"{offer.shortage(subject, name)}, available {free}"
    remedy = f"; only if the pod can work with less, {_RECREATE} at most {most}" if most.nano else ""
    yield Correction(text + remedy, passing=True, has_remedy=bool(remedy))


def _too_large(subject: str, offers: Sequence[_Offer]) -> Iterator[Correction]:
    limits = [
        (name, most, offer)
        for offer in offers
        for name, amount in offer.demand.amounts.items()
        if amount > (most := _largest(whole := offer.device.capacity[name], whole.value)) and most.nano
    ]
    if limits:
        name, most, offer = max(limits, key=lambda limit: limit[:2])
        yield Correction(
            f"{offer.shortage(subject, name)}, maximum {most}; ask for less: {_RECREATE} at most {most}"
        )


def _unknown_capacity(subject: str, offers: Sequence[_Offer]) -> Iterator[Correction]:
    names = sorted({name for offer in offers for name in offer.device.capacity})
    for unknown in sorted(offers[0].requested.keys() - names):
        hint = f"the devices have {some(names, 8) or 'no capacities'}"
        if close := config_fields.closest(unknown, names):
            hint = f'did you mean "{close}"?'
        yield Correction(f'for {subject}, recreate the claim or its template without "{unknown}": {hint}')


def _largest(whole: Capacity, room: Quantity) -> Quantity:
    """Find the largest amount within ``room`` that the request policy allows. Zero if there is none."""
    policy, most = whole.policy, room.nano
    if policy is not None and policy.minimum is not None:
        most = min(most, (policy.maximum or room).nano)
        most -= (most - policy.minimum.nano) % policy.step.nano if policy.step and policy.step.nano else 0
        most = most if most >= policy.minimum.nano else 0
    elif policy is not None and policy.valid_values:
        most = max((value.nano for value in policy.valid_values if value <= room), default=0)
    return Quantity(most, whole.value.form)
