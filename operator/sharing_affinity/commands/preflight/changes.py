"""Compares a cluster before and after a change: which workloads would wait, and which keys get lost."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from sharing_affinity.api import (
    AffinityDriver,
    BadObject,
    DeviceClass,
    parse_affinity_driver,
)
from sharing_affinity.api.apps.controllers import VERSIONS, Ref, workload_of
from sharing_affinity.api.dra.claim_templates import parse_templates
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.sharing.custom_objects import ALLOCATION_POLICY, PACK, SHARE_WITHIN, SPREAD
from sharing_affinity.api.sharing.extended_resources import is_own
from sharing_affinity.checks.devices import without_lock
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult, driver_ref
from sharing_affinity.checks.snapshot import WORKLOADS, Snapshot
from sharing_affinity.commands.preflight import running_pods
from sharing_affinity.engine.adoption import class_changes, idle_workloads, lock_limits, replacements
from sharing_affinity.engine.adoption.effects import Effect, Obstacle, unconverted
from sharing_affinity.engine.adoption.replay import Outlook, known_objects, replay
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.kube import kinds

UNLOCKED: Final = "Unreconstructable"
"""The code of the finding for a device whose lock is unknown. The replay of pods gives better remedies."""


def findings(
    after: Snapshot,
    stored: Mapping[Ref, JSON],
    drivers: Collection[str],
    before: dict[str, DeviceClass],
    controllers: Answers | None,
    problems: list[str],
) -> Iterator[CheckResult]:
    """Replay the workloads with the proposed ``drivers`` and DeviceClasses, and yield the findings.

    They name the workloads that would wait, the keys that get lost, and how many pods would move. ``after``
    is the cluster with the proposal, and ``stored`` has its objects without it. ``before`` has the changed
    DeviceClasses as they are stored now.
    """
    makers = {ref: raw for ref, raw in stored.items() if ref.kind in VERSIONS}
    controllers = Answers({**makers, **(controllers.found if controllers else {})}, {})
    listed = (raw for ref, raw in stored.items() if ref.kind in WORKLOADS)
    idle = list(idle_workloads.next_pods(listed, after.inventory.pods))
    problems += (str(one) for one in idle if isinstance(one, BadObject))
    yield from (CheckResult("workloads", UNKNOWN, f"not replayed: {problem}") for problem in problems)
    inventory = replace(after.inventory, idle=tuple(one for one in idle if not isinstance(one, BadObject)))
    templates, outlook = [dict(raw) for raw in after.objects[kinds.TEMPLATES.kind]], Outlook()
    proposed = [one for one in after.declared if one.meta.name in drivers]
    if proposed:
        claims = parse_templates(templates)
        outlook = replay(inventory, claims, drivers, controllers=controllers)
        if any(one.lock_limits for one in proposed):
            beyond = lock_limits.replay(inventory, claims, drivers, controllers)
            outlook = _both(outlook, Outlook(tuple(beyond)))
    if before:
        # The operator writes its own templates again when their class changes.
        claims = parse_templates(raw for raw in templates if not is_own(raw))
        outlook = _both(outlook, class_changes.replay(inventory, claims, drivers, before, controllers))
    lesser: list[Effect] = []
    if today := [_today(one, stored) for one in proposed]:
        known = known_objects(parse_templates(templates), controllers)
        for old, new in zip(today, proposed, strict=True):
            yield from (*_lost_keys(old, new), _policy(new), *running_pods.apart(after, known, old))
            yield from running_pods.moves(after, controllers, inventory.idle, new.meta.name)
        if running_pods.may_refuse(after, today):
            unreplaced, lesser = replacements.unreplaceable(inventory, known, today)
            outlook = _both(outlook, Outlook(tuple(unreplaced)))
    for note in outlook.unconverted:
        yield CheckResult("classes", OK, unconverted(*note))
    owners = {"/".join(pod.key): str(ref) for pod in inventory.pods if (ref := workload_of(pod))}
    unlocked = {f"device {pool.pool}/{one.device}" for pool, one in without_lock(after)}
    yield from _workloads(outlook.effects, owners, unlocked)
    named = {effect.name for effect in outlook.effects}
    for one in _workloads((effect for effect in lesser if effect.name not in named), owners):
        yield replace(one, verdict=WARNING)
    if not (outlook.effects or lesser):
        is_whole = after.lacks.isdisjoint(WORKLOADS) and not problems
        subject = "no workload" if is_whole else "of those that were read, none"
        noun = "object" if outlook.tried == 1 else "objects"
        found = (
            f"{subject} would wait; checked {outlook.tried} {noun}. "
            "Workloads of custom kinds count only with their present pods"
        )
        yield CheckResult("workloads", OK, found)


def _today(proposed: AffinityDriver, stored: Mapping[Ref, JSON]) -> AffinityDriver:
    """Return the stored version of a proposed SharingAffinityDriver.

    If there is none, return a driver without keys, which behaves as kube-scheduler does.
    """
    raw = stored.get(driver_ref(proposed.meta.name))
    return parse_affinity_driver(raw) if raw else AffinityDriver(proposed.meta, 0, ())


def _both(adoption: Outlook, change: Outlook) -> Outlook:
    """Merge the results of two replays. An object that ``adoption`` already lists is not added again."""
    listed = {(effect.kind, effect.name) for effect in adoption.effects}
    more = (effect for effect in change.effects if (effect.kind, effect.name) not in listed)
    return replace(adoption, effects=(*adoption.effects, *more), tried=max(adoption.tried, change.tried))


def _policy(driver: AffinityDriver) -> CheckResult:
    policy = f"{PACK}: pods fill one device after the other. For time-sliced GPUs, set {SPREAD}"
    if driver.spreads:
        policy = f"{SPREAD}: pods get the devices with the fewest claims"
    return CheckResult("placement", OK, f"driver {driver.meta.name} has {ALLOCATION_POLICY} {policy}")


def _workloads(
    effects: Iterable[Effect], owners: dict[str, str], unlocked: Collection[str] = ()
) -> Iterator[CheckResult]:
    """Yield one finding for each workload and each obstacle that would keep its pods pending."""
    grouped: dict[tuple[str, str, Obstacle], list[str]] = {}
    for effect in effects:
        itself = f"{effect.kind} {effect.name}"
        subject = owners.get(effect.name, itself) if effect.kind == "pod" else itself
        pods = grouped.setdefault((subject, effect.source, effect.obstacle), [])
        if subject != itself:
            pods.append(effect.name.partition("/")[2])
    for (subject, source, obstacle), pods in sorted(grouped.items()):
        details = "; ".join(filter(None, (source, f"pods {some(pods)}" if pods else "")))
        found = f"{subject} ({details})" if details else subject
        code = UNLOCKED if subject in unlocked else ""
        yield CheckResult(
            "workloads", WRONG, f"{found}: {obstacle.problem}", obstacle.remedy, _ref(subject), code=code
        )


def _ref(subject: str) -> Ref | None:
    kind, _, key = subject.partition(" ")
    namespace, _, name = key.rpartition("/")
    kind = {"pod": "Pod", "claim": "ResourceClaim", "template": kinds.TEMPLATES.kind}.get(kind, kind)
    return None if kind == "device" else Ref(kind, namespace, name)


def _lost_keys(stored: AffinityDriver, proposed: AffinityDriver) -> Iterator[CheckResult]:
    """Warn if a change removes a required key or ``shareWithin``, or makes a required key preferred.

    `manifests/policies/removal.yaml` gives the same warnings.
    """

    def warning(problem: str, remedy: str) -> CheckResult:
        found = f"driver {stored.meta.name}: {problem} can share a device"
        return CheckResult("keys", WARNING, found, remedy, driver_ref(stored.meta.name))

    lost = sorted({one.name for one in stored.required} - {one.name for one in proposed.required})
    scope = [SHARE_WITHIN] if stored.by_namespace and not proposed.by_namespace else []
    preferred = {one.name for one in proposed.preferred}
    for key in filter(preferred.__contains__, lost):
        remedy = "if they must not, require it again when no device is mixed"
        yield warning(f"key {key} becomes preferred, so its values", remedy)
    for name in (*(f"key {key}" for key in lost if key not in preferred), *scope):
        remedy = "keep it in the manifest, unless that is intended"
        yield warning(f"the change removes {name}, so pods that differ in it", remedy)
