"""Validates a pool: the ResourceSlices and SharingAffinitySlices with the same driver and pool name.

A pool is an *affinity pool* if one of its devices has the taint `sharingaffinity.dev/managed`, or if a
SharingAffinitySlice names the pool. kube-scheduler allocates from all other pools, also from those with the
native field of ResourceSlices and no taint. :data:`CHECKS` has all rules in order. Lint, the webhook and the
engine use these functions.

Only slices of the newest generation count. A pool is complete if its SharingAffinitySlices agree on a number
N, there are N slices of both kinds together, and the ResourceSlices declare their own number or N. With fewer
slices the pool is incomplete. With more slices, or with different numbers, it is invalid.

If a driver publishes no extractors, a SharingAffinityDriver declares them for all its pools. Its bounds,
``shareWithin``, ``keepsSetting`` and ``allocationPolicy`` also apply to pools with their own extractors."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from kubernetes_cel import CompileError, Environment
from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.api import (
    AffinityDriver,
    Device,
    Extractor,
    MetadataSlice,
    Quantity,
    ResourceSlice,
    TaintRule,
    names,
)
from sharing_affinity.api.dra.lenient import lenient_slices
from sharing_affinity.api.dra.taints import Taint
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.keys import some
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, V1_38, KubernetesVersion
from sharing_affinity.api.parsing.spelling import meant
from sharing_affinity.api.reasons import PoolState as PoolState
from sharing_affinity.api.sharing.bounds import AcceptedValues
from sharing_affinity.api.shell_words import word

REMEDIES: Final = {
    PoolState.INCOMPLETE: "if this lasts, check that the driver runs and publishes all slices",
    PoolState.INVALID: "publish a corrected generation",
    PoolState.UNSUPPORTED: "publish without it, or use a version of the operator that knows it",
    PoolState.UNFENCED: "taint every device, or publish no SharingAffinitySlice",
    PoolState.FENCED_WITHOUT_METADATA: "create a SharingAffinityDriver for the driver, or remove the taint",
    PoolState.GATE_OFF: "turn the feature gate on in the operator",
    PoolState.BREACHED: (
        "repair the admission policies or upgrade every kube-scheduler to Kubernetes 1.37, then renew the "
        "DeviceTaintRule: set its spec.taint.timeAdded to null"
    ),
}
"""What has to happen before a pool in this state can be used."""


@dataclass(frozen=True, slots=True)
class PoolDevice:
    """A device with its slice, and with the taints that DeviceTaintRules add."""

    device: Device
    slice: ResourceSlice
    taints: tuple[Taint, ...]
    fenced: bool

    @property
    def name(self) -> str:
        return self.device.name


@dataclass(frozen=True, slots=True)
class Pool:
    """A validated pool. ``affinity``: the operator allocates its devices, and not kube-scheduler. ``members``
    are its ResourceSlices of the newest generation, ``listed`` their devices.

    ``devices`` is empty if the pool cannot be used. ``extractors`` are sorted by name, and known in all
    states, because the keys of existing claims depend on them. ``declared``: they are those of a
    SharingAffinityDriver, which may have none. ``complete``: all slices exist and are valid, fenced or not.
    """

    driver: str
    name: str
    generation: int
    affinity: bool
    state: PoolState
    message: str
    complete: bool
    extractors: tuple[Extractor, ...]
    declared: bool
    devices: tuple[PoolDevice, ...]
    counter_sets: Mapping[str, Mapping[str, Quantity]]
    listed: tuple[PoolDevice, ...]
    members: tuple[ResourceSlice, ...]
    node_name: str
    preferred: tuple[Extractor, ...] = ()
    """The extractors of preferred keys. They are not among ``extractors``, and never make a pool invalid."""
    by_namespace: bool = False
    """The namespace of a claim is one of its keys. This is equal for all affinity pools of a driver."""
    accepted_values: AcceptedValues | None = None
    leftovers: tuple[str, ...] = ()
    """The names of its SharingAffinitySlices, if it has no ResourceSlice of any generation. When a driver has
    gone, the kubelet deletes only its ResourceSlices."""
    keeps_setting: bool = False
    """A device still has its setting when its last holder has ended."""
    shareable: bool = False
    """Several claims can use one of its devices."""
    remedy: str = ""
    """What has to happen, if :data:`REMEDIES` does not say it."""
    wrong_driver: bool = False
    """The pool cannot be used because of a mistake in the SharingAffinityDriver."""
    label_keys: Mapping[str, str] = field(default_factory=dict)
    """The keys of the lock that are read from pod labels, each with its label."""
    spreads: bool = False
    """Pods take its least used devices. This is equal for all affinity pools of a driver."""

    @property
    def id(self) -> PoolId:
        return (self.driver, self.name)

    @property
    def has_locks(self) -> bool:
        """Whether a claim on one of its devices keeps claims with other values off that device."""
        return bool(self.extractors) or self.by_namespace

    @property
    def usable(self) -> bool:
        """Whether devices can be allocated, by the operator or, in ordinary pools, by kube-scheduler."""
        return self.state is PoolState.JOINED or (not self.affinity and self.complete)


def serves(member: ResourceSlice, node: str, labels: Mapping[str, str]) -> bool:
    """Whether a slice has devices for a node."""
    if member.node_name:
        return member.node_name == node
    if member.all_nodes:
        return True
    if member.node_selector is not None:
        return member.node_selector.matches(node, labels)
    return member.per_device and any(device_serves(d, node, labels) for d in member.devices)


def device_serves(device: Device, node: str, labels: Mapping[str, str]) -> bool:
    """Whether a device of a slice with perDeviceNodeSelection is for a node."""
    if device.node_name:
        return device.node_name == node
    if device.all_nodes:
        return True
    return device.node_selector is not None and device.node_selector.matches(node, labels)


def for_scheduler(pool: Pool) -> Pool:
    """A pool as kube-scheduler sees it. It allocates the devices of an unfenced pool that have no taint."""
    if pool.state is not PoolState.UNFENCED:
        return pool
    free = tuple(device for device in pool.listed if not device.fenced)
    return replace(pool, affinity=False, state=PoolState.STOCK, devices=free)


type PoolId = tuple[str, str]
"""Driver and pool name."""
type ExtractorSet = tuple[str, tuple[Extractor, ...]]
"""The driver and the extractors of a pool. Pools with equal sets give a claim the same keys."""
type _Owner = ResourceSlice | MetadataSlice | AffinityDriver
"""The objects that have extractors."""
type Estimate = Callable[[str], int | None]
"""The worst-case cost of an expression, or ``None`` if it does not compile."""


def leftover_problem(slices: Sequence[str]) -> str:
    """Name the SharingAffinitySlices that have no ResourceSlice."""
    return f"no ResourceSlice, only {names.SLICE_KIND} {some(slices)}"


def leftover_remedy(objects: Iterable[str], plural: str = names.SLICE_PLURAL, *, driver: str = "") -> str:
    """Advise on objects that outlive their driver. Nothing shows whether the driver will return.

    With ``driver``, the command selects all objects of that driver, instead of naming each.
    """
    selection = f"--field-selector spec.driver={word(driver)}" if driver else " ".join(map(word, objects))
    return f"check that the driver's pods run; if it was removed, run `kubectl delete {plural} {selection}`"


def describe(pool: Pool) -> str:
    """The message of a pool, with what has to happen next."""
    usual = pool.remedy or REMEDIES.get(pool.state)
    remedy = leftover_remedy(pool.leftovers) if pool.leftovers else usual
    return f"{pool.message}; {remedy}" if pool.message and remedy else pool.message


@dataclass(frozen=True, slots=True)
class _Facts:
    """A pool before validation. ``members`` and ``metadata`` are the slices of the newest generation."""

    members: tuple[ResourceSlice, ...]
    metadata: tuple[MetadataSlice, ...]
    devices: tuple[PoolDevice, ...]
    described: bool
    """Whether a SharingAffinitySlice of any generation names the pool."""
    leftovers: tuple[str, ...]
    affinity: bool
    extractors: tuple[Extractor, ...]
    declared: AffinityDriver | None
    """What declares the extractors where the driver publishes none."""
    breach: str
    gate: bool
    estimate: Estimate
    version: KubernetesVersion

    @property
    def native(self) -> bool:
        """Whether the extractors are in ResourceSlices."""
        return any(member.extractors for member in self.members)

    @property
    def fenced(self) -> bool:
        """Whether kube-scheduler allocates none of the devices: all are tainted, or the pool is incomplete
        for kube-scheduler."""
        total = len(self.members) + len(self.metadata)
        counted = bool(self.metadata) and all(member.count == total for member in self.members)
        tainted = bool(self.devices) and all(device.fenced for device in self.devices)
        return tainted or (bool(self.members) and counted)


class _Verdict(NamedTuple):
    """The result of a check that ends the validation. ``complete``: all slices exist and are valid."""

    state: PoolState
    message: str = ""
    complete: bool = False
    remedy: str = ""
    wrong_driver: bool = False


def validate(
    driver: str,
    name: str,
    slices: Iterable[ResourceSlice],
    metadata: Iterable[MetadataSlice],
    *,
    rules: Sequence[TaintRule] = (),
    rule_fences: bool = False,
    declared: AffinityDriver | None = None,
    breach: str = "",
    gate: bool = True,
    estimate: Estimate,
    version: KubernetesVersion = DEFAULT_VERSION,
) -> Pool:
    """Validate a pool by its slices of any generation.

    ``rules`` are the DeviceTaintRules that may select its devices. Those of beta versions can fence the pool
    only with ``rule_fences``. ``declared`` is the driver's SharingAffinityDriver. ``breach`` says why its
    fence does not work. ``gate``: the feature gate DRASharingAffinity. The message of a pool that cannot be
    used names the object at fault."""
    all_slices, all_metadata = tuple(slices), tuple(metadata)
    generation = max([s.generation for s in all_slices] + [m.generation for m in all_metadata], default=0)
    members = sorted((s for s in all_slices if s.generation == generation), key=lambda s: s.meta.name)
    newest = sorted((m for m in all_metadata if m.generation == generation), key=lambda m: m.meta.name)
    devices = tuple(_device(d, s, rules, rule_fences) for s in members for d in s.devices)
    # Older generations count as well: the pool stays an affinity pool while its slices are replaced.
    tainted = any(d.fenced for d in devices) or any(
        t.is_fence for s in all_slices for d in s.devices for t in d.taints
    )
    # Some drivers withdraw the devices that are in use. The rule fences whatever returns.
    emptied = declared is not None and not devices and not all_metadata
    emptied = emptied and any((rule_fences or r.stable) and r.fences(driver, name, "") for r in rules)
    tainted |= emptied
    own = bool(all_metadata) or any(s.extractors for s in all_slices)
    by_namespace = declared is not None and declared.by_namespace
    spreads = declared is not None and declared.spreads
    accepted_values = declared.accepted_values if declared is not None else None
    keeps_setting = any(owner is not None and owner.keeps_setting for owner in (declared, *newest))
    declared = declared if tainted and not own else None
    preferred = declared.preferred if declared is not None else ()
    if declared is not None and preferred:
        declared = replace(declared, extractors=declared.required)
    owners: Sequence[_Owner] = members if any(s.extractors for s in members) else newest
    facts = _Facts(
        members=tuple(members),
        metadata=tuple(newest),
        devices=devices,
        described=bool(all_metadata),
        leftovers=() if all_slices else tuple(sorted(m.meta.name for m in all_metadata)),
        affinity=tainted or own,
        extractors=_extractors([declared] if declared is not None else owners),
        declared=declared,
        breach=breach,
        gate=gate,
        estimate=estimate,
        version=version,
    )
    if facts.native and not facts.fenced:
        facts = replace(facts, affinity=False)
    if not facts.affinity:
        facts = _without_unknown(facts, rules, rule_fences)
    found = (check(facts) for check in CHECKS)
    verdict = next(filter(None, found), _Verdict(PoolState.JOINED, complete=True))
    state, message, complete = verdict[:3]
    replaced = _replaced([*all_slices, *all_metadata], generation) if facts.affinity else ""
    takes = complete and (state is PoolState.JOINED or not facts.affinity)
    node_names = {s.node_name for s in facts.members}
    return Pool(
        driver=driver,
        name=name,
        generation=generation,
        affinity=facts.affinity,
        state=state,
        message="; ".join(filter(None, (message, replaced))),
        complete=complete,
        extractors=facts.extractors,
        declared=declared is not None,
        devices=tuple(d for d in facts.devices if not d.slice.counter_sets) if takes else (),
        counter_sets={n: c for s in facts.members for n, c in s.counter_sets} if takes else {},
        listed=facts.devices,
        members=facts.members,
        node_name=node_names.pop() if len(node_names) == 1 else "",
        preferred=preferred,
        by_namespace=by_namespace and facts.affinity,
        accepted_values=accepted_values,
        leftovers=facts.leftovers,
        keeps_setting=keeps_setting and facts.affinity and bool(facts.extractors),
        shareable=any(entry.device.allow_multiple for entry in facts.devices),
        remedy=verdict.remedy,
        wrong_driver=verdict.wrong_driver,
        label_keys=label_keys(facts.extractors),
        spreads=spreads and facts.affinity,
    )


def _without_unknown(facts: _Facts, rules: Sequence[TaintRule], rule_fences: bool) -> _Facts:
    """Read an ordinary pool leniently. What the operator cannot read there is kube-scheduler's business."""
    known = [rule for rule in rules if not rule.unsupported]
    if len(known) == len(rules) and not any(member.unknown_fields() for member in facts.members):
        return facts
    members = tuple(lenient_slices(facts.members))
    devices = tuple(_device(d, s, known, rule_fences) for s in members for d in s.devices)
    return replace(facts, members=members, devices=devices)


# --- the checks ---


def _gate_off(facts: _Facts) -> _Verdict | None:
    if not facts.affinity or facts.gate:
        return None
    message = "the feature gate DRASharingAffinity is off; its devices are unusable"
    return _Verdict(PoolState.GATE_OFF, message)


def _unknown_field(facts: _Facts) -> _Verdict | None:
    if not facts.affinity:
        return None
    if facts.declared is not None and facts.declared.unsupported:
        named = f"{names.DRIVER_KIND} {facts.declared.meta.name}"
        return _unsupported(named, facts.declared.unsupported[0])._replace(wrong_driver=True)
    owners: tuple[ResourceSlice | MetadataSlice, ...] = (*facts.members, *facts.metadata)
    for owner in owners:
        for path in owner.unknown_fields() if isinstance(owner, ResourceSlice) else owner.unsupported:
            return _unsupported(f"slice {owner.meta.name}", path)
    return None


def _unsupported(owner: str, path: str) -> _Verdict:
    if name := meant(path):
        remedy = f'correct the spelling; did you mean "{name}"?'
        return _Verdict(PoolState.UNSUPPORTED, f"{owner} has the unknown field {path}", remedy=remedy)
    return _Verdict(PoolState.UNSUPPORTED, f"{owner} uses {path}, which this version does not implement")


def _missing_members(facts: _Facts) -> _Verdict | None:
    if facts.affinity:
        return _count(facts)
    present, declared = len(facts.members), facts.members[0].count
    if present == declared:
        return None
    return _Verdict(PoolState.STOCK, f"{present} of {declared} ResourceSlices are there")


def _bad_structure(facts: _Facts) -> _Verdict | None:
    problem = _structure(facts.members, facts.devices)
    if not problem and facts.version >= V1_38:
        problem = _negative_counter(facts.members)
    return _Verdict(PoolState.INVALID if facts.affinity else PoolState.STOCK, problem) if problem else None


def _ordinary(facts: _Facts) -> _Verdict | None:
    return None if facts.affinity else _Verdict(PoolState.STOCK, complete=True)


def _native_without_fence(facts: _Facts) -> _Verdict | None:
    if not facts.native or facts.affinity:
        return None
    message = "publishes sharingAffinity natively and is not fenced"
    return _Verdict(PoolState.MANAGED_BY_SCHEDULER, message, complete=True)


def _breached(facts: _Facts) -> _Verdict | None:
    return _Verdict(PoolState.BREACHED, facts.breach, complete=True) if facts.breach else None


def _without_keys(facts: _Facts) -> _Verdict | None:
    if facts.extractors or facts.declared is not None:
        return None
    if facts.metadata:
        message = f"slice {facts.metadata[0].meta.name} declares no sharing affinity key"
        return _Verdict(PoolState.INVALID, message)
    message = (
        f"its devices carry the taint {names.FENCE_KEY}, but no {names.SLICE_KIND} and no "
        f"{names.DRIVER_KIND} declares keys"
    )
    return _Verdict(PoolState.FENCED_WITHOUT_METADATA, message)


def _bad_extractors(facts: _Facts) -> _Verdict | None:
    owners: Sequence[_Owner] = facts.members if facts.native else facts.metadata
    if facts.declared is not None:
        owners = [facts.declared]
    problem = next(extractor_problems(owners, facts.estimate), None)
    if problem is None:
        return None
    declared, remedy = facts.declared is not None, ""
    for extractor in (extractor for owner in owners for extractor in owner.extractors):
        if not remedy and (facts.estimate(extractor.expression) or 0) > names.POOL_COST_BUDGET:
            advice = cost_advice(extractor.expression, declared=declared)
            remedy = f"correct the extractor of key {extractor.name}: {advice}"
    remedy = remedy or (f"correct the {names.DRIVER_KIND}" if declared else "")
    return _Verdict(PoolState.INVALID, problem.message, remedy=remedy, wrong_driver=declared)


def _without_fence(facts: _Facts) -> _Verdict | None:
    if facts.fenced or (facts.declared is not None and not facts.devices):
        return None
    bare = next((device.name for device in facts.devices if not device.fenced), "")
    lacks = f"device {bare} lacks the taint {names.FENCE_KEY}:{names.FENCE_EFFECT}"
    return _Verdict(PoolState.UNFENCED, lacks if bare else "has no fenced device", complete=True)


CHECKS: Final[tuple[Callable[[_Facts], _Verdict | None], ...]] = (
    _gate_off,
    _unknown_field,
    _missing_members,
    _bad_structure,
    _native_without_fence,
    _ordinary,
    _without_keys,
    _bad_extractors,
    _without_fence,
    _breached,
)
"""The first check with a verdict ends the validation. A pool that passes all checks is `Joined`."""


def _replaced(members: Sequence[ResourceSlice | MetadataSlice], generation: int) -> str:
    """Name the slice that replaced others, as long as these exist. It may belong to another node by
    mistake."""
    older = [member.generation for member in members if member.generation < generation]
    if not older:
        return ""
    newest = min(member.meta.name for member in members if member.generation == generation)
    return f"slice {newest} of generation {generation} replaced the slices of generation {max(older)}"


def _device(
    device: Device, member: ResourceSlice, rules: Sequence[TaintRule], rule_fences: bool
) -> PoolDevice:
    added = tuple(
        r.taint for r in rules if r.taint is not None and r.selects(member.driver, member.pool, device.name)
    )
    fenced = any(t.is_fence for t in device.taints) or any(
        (rule_fences or r.stable) and r.fences(member.driver, member.pool, device.name) for r in rules
    )
    return PoolDevice(device, member, device.taints + added, fenced)


def _extractors(owners: Sequence[_Owner]) -> tuple[Extractor, ...]:
    """All extractors by name. If two have the same name, the pool is invalid anyway."""
    found: dict[str, Extractor] = {}
    for extractor in (extractor for owner in owners for extractor in owner.extractors):
        found.setdefault(extractor.name, extractor)
    return tuple(found[name] for name in sorted(found))


def _count(facts: _Facts) -> _Verdict | None:
    """Check that all slices of an affinity pool exist."""
    members, metadata = facts.members, facts.metadata
    generation = (members or metadata)[0].generation
    if not metadata and facts.described and not facts.native:
        return _Verdict(PoolState.INCOMPLETE, f"no {names.SLICE_KIND} of generation {generation} yet")
    if facts.leftovers:
        return _Verdict(PoolState.INCOMPLETE, leftover_problem(facts.leftovers))
    if not members:
        return _Verdict(PoolState.INCOMPLETE, f"no ResourceSlice of generation {generation} yet")
    own, declared = len(members), sorted({s.count for s in members})
    if not metadata:
        if len(declared) > 1 or own > declared[0]:
            return _Verdict(PoolState.INVALID, _disagree("ResourceSlices", declared, own))
        if own < declared[0]:
            return _Verdict(PoolState.INCOMPLETE, f"{own} of {declared[0]} ResourceSlices are there")
        return None
    totals = sorted({m.count for m in metadata})
    total, present = totals[0], own + len(metadata)
    if len(totals) > 1:
        return _Verdict(PoolState.INVALID, _disagree(f"{names.SLICE_KIND}s", totals, present))
    if present > total:
        message = f"{present} slices are there, but resourceSliceCount says {total}"
        return _Verdict(PoolState.INVALID, message)
    if present < total:
        message = f"{present} of {total} slices of generation {generation} are there"
        return _Verdict(PoolState.INCOMPLETE, message)
    if declared not in ([own], [total]):
        message = (
            f"its ResourceSlices declare resourceSliceCount {', '.join(map(str, declared))}; "
            f"right is {own} (their own number) or {total} (all members)"
        )
        return _Verdict(PoolState.INVALID, message)
    return None


def _disagree(what: str, numbers: Sequence[int], present: int) -> str:
    return f"its {what} declare resourceSliceCount {', '.join(map(str, numbers))}, and {present} are there"


def _structure(members: Sequence[ResourceSlice], devices: Sequence[PoolDevice]) -> str:
    """Check devices and counter sets: duplicates, missing counters, slices with both."""
    for member in members:
        if member.extractors and member.devices:
            return f"slice {member.meta.name} has both devices and sharingAffinity"
        if member.counter_sets and member.devices:
            return f"slice {member.meta.name} has both devices and sharedCounters"
    seen: set[str] = set()
    for entry in devices:
        if entry.name in seen:
            return f"device name {entry.name} is used twice (slice {entry.slice.meta.name})"
        seen.add(entry.name)
    sets: dict[str, Mapping[str, Quantity]] = {}
    for member in members:
        for set_name, counters in member.counter_sets:
            if set_name in sets:
                return f"counter set {set_name} is declared twice (slice {member.meta.name})"
            sets[set_name] = counters
    for entry in devices:
        for use in entry.device.counters:
            if use.counter_set not in sets:
                return f"device {entry.name} consumes counter set {use.counter_set}, which does not exist"
            lacking = [counter for counter in use.counters if counter not in sets[use.counter_set]]
            if lacking:
                return f"device {entry.name} consumes counter {lacking[0]}, not in set {use.counter_set}"
    return ""


def _negative_counter(members: Sequence[ResourceSlice]) -> str:
    for member in members:
        uses = ((use.counter_set, use.counters) for device in member.devices for use in device.counters)
        for set_name, counters in (*member.counter_sets, *uses):
            for name, amount in counters.items():
                if amount.nano < 0:
                    return f"slice {member.meta.name} has a negative counter {name} of set {set_name}"
    return ""


@dataclass(frozen=True, slots=True)
class ExtractorProblem:
    """A problem with the extractors of a pool.

    ``index`` is the position of a duplicate in ``owner.extractors``, or None if the total cost is the
    problem.
    """

    owner: _Owner
    index: int | None
    message: str

    @property
    def path(self) -> str:
        """The field of the duplicate, or an empty text."""
        return "" if self.index is None else f"spec.sharingAffinity[{self.index}].name"


def estimates(environment: Environment) -> Estimate:
    """Estimate costs for callers that report an extractor over the budget on its own. It counts as 0 here."""

    def estimate(expression: str) -> int | None:
        try:
            cost = environment.compile(expression, output="string").estimate.max
        except CompileError:
            return None
        return cost if cost <= names.POOL_COST_BUDGET else 0

    return estimate


def extractor_problems(owners: Sequence[_Owner], estimate: Estimate) -> Iterator[ExtractorProblem]:
    """Find extractors with the same name, and check the total cost."""
    declared: dict[str, str] = {}
    cost = 0
    for owner in owners:
        for index, extractor in enumerate(owner.extractors):
            if extractor.name in declared:
                message = (
                    f"sharing affinity key {extractor.name} is declared twice "
                    f"(slices {declared[extractor.name]} and {owner.meta.name})"
                )
                yield ExtractorProblem(owner, index, message)
            declared.setdefault(extractor.name, owner.meta.name)
            # An extractor that does not compile has no estimate. It fails on every claim.
            cost += estimate(extractor.expression) or 0
    if cost > names.POOL_COST_BUDGET:
        message = f"{estimated_cost(cost)}, over the shared budget of {names.POOL_COST_BUDGET} for extractors"
        yield ExtractorProblem(owners[-1], None, message)
