"""The checks of ``sharing-affinity preflight -f``: what SharingAffinityDrivers and DeviceClasses would do."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from sharing_affinity.api import (
    AffinityDriver,
    BadObject,
    DeviceClass,
    parse_affinity_driver,
    parse_class,
    parse_pod,
)
from sharing_affinity.api.bounds import LOCK_LIMITS
from sharing_affinity.api.claim_templates import parse_templates
from sharing_affinity.api.controllers import VERSIONS, Ref, workload_of
from sharing_affinity.api.custom_objects import ALLOCATION_POLICY, PACK, SPREAD
from sharing_affinity.api.extended_resources import is_own
from sharing_affinity.api.keys import some
from sharing_affinity.checks import driver_manifests, extended_resources, keys
from sharing_affinity.checks.preflight import bounds, idle_workloads, running_pods
from sharing_affinity.checks.verdicts import OK, UNKNOWN, WARNING, WRONG, Denied, Finding, seen
from sharing_affinity.command_errors import suggestion
from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.engine.adoption import class_changes, replacements
from sharing_affinity.engine.adoption.effects import Effect, Obstacle, unconverted
from sharing_affinity.engine.adoption.replay import Outlook, controllers_to_read, known_objects, replay
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.manifests import documents, request_keys
from sharing_affinity.manifests.workloads.workload import valid
from sharing_affinity.runtime.kube import kinds, snapshot, workloads
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError

JSON = dict[str, Any]

# Sharing affinity need not be installed yet.
_KINDS: Final = (
    kinds.NODES, kinds.CLASSES, kinds.TAINT_RULES, kinds.DRIVERS, replace(kinds.METADATA, optional=True),
    kinds.SLICES, kinds.CLAIMS, kinds.TEMPLATES, kinds.PODS,
)  # fmt: skip
_WITH_THE_OBJECT: Final = {kinds.CLASSES.kind: parse_class, kinds.TEMPLATES.kind: request_keys.parse}
"""The other kinds that are taken from the files, because remedies change them."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """The names of the drivers to adopt, and the objects that would be applied."""

    drivers: tuple[str, ...]
    objects: tuple[JSON, ...]


def read(files: Sequence[str], recursive: bool = False) -> Proposal:
    """Read the files. Raises `CommandError`."""
    found = documents.read(files, recursive)
    objects, others = [], set()
    for document in found:
        kind = document.raw["kind"]
        if kind in _WITH_THE_OBJECT:
            documents.check_version(document)
            documents.located(document, _WITH_THE_OBJECT[kind])
        if kind in (*_WITH_THE_OBJECT, kinds.DRIVERS.kind):
            objects.append(document.raw)
        else:
            others.add(kind)
    only_classes = {raw["kind"] for raw in objects} - {kinds.TEMPLATES.kind} == {kinds.CLASSES.kind}
    drivers = () if only_classes else driver_manifests.accepted(found, ", ".join(files))
    if others:
        documents.warn([f"not replayed from the files: {', '.join(sorted(others))}; see simulate --cluster"])
    return Proposal(tuple(drivers), tuple(objects))


async def check(client: Client, proposal: Proposal, options: Options) -> list[Finding]:
    """All findings, good and bad. Raises `ApiError`, `NoAnswerError`."""
    classes = [raw for raw in proposal.objects if raw["kind"] == kinds.CLASSES.kind]
    conversion = await seen(extended_resources.CHECK, extended_resources.check(client, classes))
    if not proposal.drivers and not _changed(await snapshot.read(client, [kinds.CLASSES]), proposal):
        unchanged = Finding(
            "classes", OK, "no DeviceClass of the cluster would get other selectors or configs"
        )
        return conversion or [unchanged]
    live = await snapshot.read(client, _KINDS)
    if conversion or any(LOCK_LIMITS in (raw.get("spec") or ()) for raw in proposal.objects):
        with suppress(ApiError):  # `conversion` says so, and limits only lose a hint
            live += await snapshot.read(client, [kinds.NAMESPACES])
    if any("schedulingGroup" in raw["spec"] for raw in live if raw["kind"] == "Pod"):
        live += await snapshot.read(client, [kinds.POD_GROUPS])
    fences = await _fences(client, options) if _need_rules(proposal.drivers, live) else []
    pods = (raw for raw in live if raw["kind"] == "Pod" and raw["spec"].get("resourceClaims"))
    controllers = await workloads.read(client, controllers_to_read(valid(parse_pod, pods)))
    unread = [
        Denied("workloads", UNKNOWN, f"cannot read {kind.resource}: their pods are replayed as they are")
        for kind in workloads.unread(controllers)
    ]
    listed, denied = await idle_workloads.read(client)
    unread += (
        Denied(
            "workloads",
            UNKNOWN,
            f"cannot list {kind.resource}: those without pods are not checked",
            "bind the ClusterRole sharing-affinity-admin of this version",
        )
        for kind in denied
    )
    namespace = await client.login.namespace()
    replayed = findings(
        [*live, *listed], proposal, options, namespace, controllers, client.server_time, is_whole=not unread
    )
    return [*fences, *conversion, *unread, *replayed]


def _need_rules(drivers: Iterable[str], live: Iterable[JSON]) -> bool:
    """A driver that publishes SharingAffinitySlices taints its devices itself."""
    return bool(set(drivers) - {raw["spec"]["driver"] for raw in live if raw["kind"] == kinds.METADATA.kind})


async def _fences(client: Client, options: Options) -> list[Finding]:
    """Find out whether the operator can create DeviceTaintRules that count."""
    (rules,) = await snapshot.served(client, [kinds.TAINT_RULES])
    group = await snapshot.get(client, f"/apis/{rules.group_version}") or {}
    if all(resource["name"] != rules.plural for resource in group.get("resources", ())):
        remedy = "upgrade to Kubernetes 1.37, or turn on the beta version as docs/tasks/drivers.md says"
        return [Finding("fence", WRONG, "the API server serves no DeviceTaintRules", remedy)]
    if rules != kinds.TAINT_RULES and not options.rule_fences:
        remedy = "start the operator with --rule-fences"
        return [Finding("fence", WARNING, "the API server serves only beta DeviceTaintRules", remedy)]
    return []


def findings(
    live: Iterable[JSON],
    proposal: Proposal,
    options: Options,
    namespace: str,
    controllers: Answers | None = None,
    now: float = 0.0,
    *,
    is_whole: bool = True,
) -> Iterator[Finding]:
    """Replay the objects of a cluster. ``namespace`` is for templates of the proposal that name none.

    ``is_whole``: the caller could read all workloads.
    """
    objects = {_identity(raw): raw for raw in live}
    listed = [objects.pop(key) for key in tuple(objects) if key[0] in idle_workloads.KINDS]
    makers = {Ref(*_identity(raw)): raw for raw in listed if raw["kind"] in VERSIONS}
    controllers = Answers({**makers, **(controllers.found if controllers else {})}, {})
    before = _changed(objects.values(), proposal)
    stored = {name: raw for (kind, _, name), raw in objects.items() if kind == kinds.DRIVERS.kind}
    for raw in proposal.objects:
        if raw["kind"] == kinds.TEMPLATES.kind:
            raw = {**raw, "metadata": {**raw["metadata"], "namespace": _identity(raw)[1] or namespace}}
        elif raw["kind"] == kinds.CLASSES.kind:
            raw = extended_resources.with_label_of(objects.get(_identity(raw)), raw)
        objects[_identity(raw)] = raw
    engine = Engine(options)
    problems = [problem for raw in objects.values() if (problem := engine.observe(Applied(raw)).problem)]
    inventory, outlook = engine.inventory(), Outlook()
    idle = list(idle_workloads.next_pods(listed, inventory.pods))
    problems += (one for one in idle if isinstance(one, BadObject))
    yield from (Finding("workloads", UNKNOWN, f"not replayed: {problem}") for problem in problems)
    inventory = replace(inventory, idle=tuple(one for one in idle if not isinstance(one, BadObject)))
    templates = [raw for raw in objects.values() if raw["kind"] == kinds.TEMPLATES.kind]
    if proposal.drivers:
        claims = parse_templates(templates)
        outlook = replay(inventory, claims, proposal.drivers, controllers=controllers)
        of_bounds, beyond_limits = bounds.check(engine, claims, proposal.drivers, controllers, now)
        yield from of_bounds
        for status in (one for one in engine.driver_statuses(now) if one.name in proposal.drivers):
            yield from keys.of_change(status, inventory, claims, stored.get(status.name))
        proposed = (inventory.drivers[name] for name in inventory.drivers.keys() & proposal.drivers)
        yield from keys.of_workloads(proposed, listed)
        existing = {raw["metadata"]["name"] for raw in objects.values() if raw["kind"] == "Namespace"}
        for driver in sorted(inventory.drivers.keys() & proposal.drivers) if existing else ():
            yield from bounds.absent_namespaces(inventory.drivers[driver], existing)
        outlook = _both(outlook, beyond_limits)
        yield from (
            _policy(inventory.drivers[name]) for name in proposal.drivers if name in inventory.drivers
        )
    if before:
        # The operator writes its own templates again when their class changes.
        claims = parse_templates(raw for raw in templates if not is_own(raw))
        outlook = _both(
            outlook, class_changes.replay(inventory, claims, proposal.drivers, before, controllers)
        )
    lesser: list[Effect] = []
    if today := _today(inventory.drivers, proposal, stored):
        known = known_objects(parse_templates(templates), controllers)
        yield from (finding for one in today for finding in running_pods.mixed(engine, known, one))
        unreplaced, lesser = replacements.unreplaceable(inventory, known, today)
        outlook = _both(outlook, Outlook(tuple(unreplaced)))
    yield from _pools(outlook, proposal.drivers, {pool.driver for pool in engine.published()[1]})
    for device_class, resource in outlook.unconverted:
        yield Finding("classes", OK, unconverted(device_class, resource))
    owners = {"/".join(pod.key): str(ref) for pod in inventory.pods if (ref := workload_of(pod))}
    yield from _workloads(outlook.effects, owners)
    named = {effect.name for effect in outlook.effects}
    for one in _workloads((effect for effect in lesser if effect.name not in named), owners):
        yield replace(one, verdict=WARNING)
    if not (outlook.effects or lesser):
        subject = "no workload" if is_whole and not problems else "of those that were read, none"
        found = (
            f"{subject} would wait; checked {outlook.tried} object{'s' * (outlook.tried != 1)}. "
            "Workloads of custom kinds count only with their present pods"
        )
        yield Finding("workloads", OK, found)


def _today(
    drivers: dict[str, AffinityDriver], proposal: Proposal, stored: dict[str, JSON]
) -> list[AffinityDriver]:
    """Return the proposed objects as they are stored. An object without keys stands for kube-scheduler."""
    return [
        parse_affinity_driver(stored[name]) if name in stored else AffinityDriver(driver.meta, 0, ())
        for name, driver in drivers.items()
        if name in proposal.drivers
    ]


def _changed(live: Iterable[JSON], proposal: Proposal) -> dict[str, DeviceClass]:
    stored, proposed = (
        valid(parse_class, (raw for raw in objects if raw["kind"] == kinds.CLASSES.kind))
        for objects in (live, proposal.objects)
    )
    return class_changes.changed(stored, proposed)


def _both(adoption: Outlook, change: Outlook) -> Outlook:
    """Add the effects of a further replay on the objects that the adoption does not list already."""
    listed = {(effect.kind, effect.name) for effect in adoption.effects}
    more = (effect for effect in change.effects if (effect.kind, effect.name) not in listed)
    return replace(adoption, effects=(*adoption.effects, *more), tried=max(adoption.tried, change.tried))


def _identity(raw: JSON) -> tuple[str, str, str]:
    return raw["kind"], raw["metadata"].get("namespace") or "", raw["metadata"]["name"]


def _policy(driver: AffinityDriver) -> Finding:
    policy = f"{PACK}: pods fill one device after the other. For time-sliced GPUs, set {SPREAD}"
    if driver.spreads:
        policy = f"{SPREAD}: pods get the devices with the fewest claims"
    return Finding("placement", OK, f"driver {driver.meta.name} has {ALLOCATION_POLICY} {policy}")


def _pools(outlook: Outlook, drivers: Iterable[str], publishing: Collection[str]) -> Iterator[Finding]:
    for driver in drivers:
        withheld = [(pool, problem) for owner, pool, problem in outlook.withheld if owner == driver]
        if driver not in publishing:
            found = f"driver {driver} publishes no ResourceSlices{suggestion(driver, sorted(publishing))}"
            yield Finding("pools", WRONG, found, "name the object after the driver, and check that it runs")
        elif withheld:
            pools = some([pool for pool, _ in withheld])
            yield Finding(
                "pools", WRONG, f"driver {driver}: nobody would allocate from {pools}", withheld[0][1]
            )
        else:
            yield Finding("pools", OK, f"the operator can allocate from all pools of driver {driver}")


def _workloads(effects: Iterable[Effect], owners: dict[str, str]) -> Iterator[Finding]:
    """One finding for each obstacle of a workload."""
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
        yield Finding("workloads", WRONG, f"{found}: {obstacle.problem}", obstacle.remedy)
