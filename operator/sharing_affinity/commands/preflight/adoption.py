"""Checks a cluster as if the objects of ``sharing-affinity preflight -f`` were applied."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from sharing_affinity.api import (
    DeviceClass,
    parse_class,
    parse_pod,
)
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks import drivers as driver_checks
from sharing_affinity.checks.autoscaling.node_groups import as_ready
from sharing_affinity.checks.catalog import analyze
from sharing_affinity.checks.findings import OK, WARNING, WRONG, CheckResult
from sharing_affinity.checks.keys import history
from sharing_affinity.checks.snapshot import WORKLOADS, Snapshot, load, ref_of
from sharing_affinity.commands import driver_manifests
from sharing_affinity.commands.cluster.checked_objects import CheckedObjects
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.cluster.rights import Denied, seen
from sharing_affinity.commands.components import extended_resources, placeholders
from sharing_affinity.commands.preflight import changes
from sharing_affinity.engine import Options
from sharing_affinity.engine.adoption import class_changes
from sharing_affinity.engine.adoption.replay import controllers_to_read
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.kube import kinds, snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.simulator.files import documents, request_keys
from sharing_affinity.simulator.workloads.workload import valid

_KINDS: Final = (
    kinds.NODES, kinds.CLASSES, kinds.TAINT_RULES, kinds.DRIVERS, kinds.METADATA,
    kinds.SLICES, kinds.CLAIMS, kinds.TEMPLATES, kinds.PODS,
)  # fmt: skip
_WITH_THE_OBJECT: Final = {kinds.CLASSES.kind: parse_class, kinds.TEMPLATES.kind: request_keys.parse}
"""The kinds that are taken from the files besides the driver, because fixes change these objects."""
_FIRST: Final = ("bounds", "keys", "claims", "placement", "mixed", "devices", "pools")
"""The first checks in the output, in order. The checks of autoscalers, Kueue and workloads follow."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """The names of the drivers to adopt, and the objects that would be applied."""

    drivers: tuple[str, ...]
    objects: tuple[JSON, ...]


def read(files: Sequence[str], recursive: bool = False) -> Proposal:
    """Read the objects to apply from the files of ``preflight -f``. Raises `CommandError`."""
    found = documents.read(files, recursive)
    objects, others = [], set()
    adopts = any(document.raw["kind"] == kinds.DRIVERS.kind for document in found)
    for document in found:
        kind = document.raw["kind"]
        if kind in _WITH_THE_OBJECT:
            documents.check_version(document)
            documents.located(document, _WITH_THE_OBJECT[kind])
        if kind in (*_WITH_THE_OBJECT, kinds.DRIVERS.kind) or (adopts and kind == kinds.NODE_GROUPS.kind):
            objects.append(document.raw)
        else:
            others.add(kind)
    only_classes = {raw["kind"] for raw in objects} - {kinds.TEMPLATES.kind} == {kinds.CLASSES.kind}
    drivers = () if only_classes else driver_manifests.accepted(found, ", ".join(files))
    if others:
        documents.warn([f"not replayed from the files: {', '.join(sorted(others))}; see simulate --cluster"])
    return Proposal(tuple(drivers), tuple(objects))


async def check(
    reader: ClusterReader, proposal: Proposal, options: Options, lease: str | None = None
) -> list[CheckResult]:
    """Read the cluster, and return all findings for the proposal, including the good ones.

    Raises `ApiError`, `NoAnswerError`.
    """
    client, classes = reader.client, [raw for raw in proposal.objects if raw["kind"] == kinds.CLASSES.kind]
    conversion = await seen(extended_resources.CHECK, extended_resources.check(reader, classes))
    if not proposal.drivers and not _changed(await reader.read([kinds.CLASSES]), proposal):
        unchanged = CheckResult(
            "classes", OK, "no DeviceClass of the cluster would get other selectors or configs"
        )
        return conversion or [unchanged]
    read = CheckedObjects(reader)
    await read.require(_KINDS)
    if any("schedulingGroup" in raw["spec"] for raw in read.objects if raw["kind"] == "Pod"):
        await read.require([kinds.POD_GROUPS])
    fences = await _fences(client, options) if _need_rules(proposal.drivers, read.objects) else []
    unread = await read.workloads()
    if refused := read.lacks.intersection(WORKLOADS):
        unread = [Denied(one.check, one.verdict, one.found, one.remedy) for one in unread]
    unread += await read.neighbours(lease)
    if any(raw["kind"] == kinds.NODE_GROUPS.kind for raw in (*proposal.objects, *read.objects)):
        unread += await placeholders.check(read, needed=True)
    # A caller who may not list a kind may still get its objects.
    pods = (raw for raw in read.objects if refused and raw["kind"] == "Pod")
    unlisted = {ref for ref in controllers_to_read(valid(parse_pod, pods)) if ref.kind in refused}
    controllers, namespace = await workloads.read(client, unlisted), await client.login.namespace()
    replayed = findings(
        read.objects,
        proposal,
        options,
        namespace,
        controllers,
        client.server_time,
        read.lacks,
        read.operator_namespace,
    )
    return [*fences, *conversion, *unread, *replayed]


def _need_rules(drivers: Iterable[str], live: Iterable[JSON]) -> bool:
    """Check whether any of the drivers needs a DeviceTaintRule from the operator.

    A driver that publishes SharingAffinitySlices taints its devices itself.
    """
    return bool(set(drivers) - {raw["spec"]["driver"] for raw in live if raw["kind"] == kinds.METADATA.kind})


async def _fences(client: Client, options: Options) -> list[CheckResult]:
    """Return a finding if the API server serves no version of DeviceTaintRules that the operator can use."""
    (rules,) = await snapshot.served(client, [kinds.TAINT_RULES])
    if not await snapshot.serves(client, rules):
        remedy = "upgrade to Kubernetes 1.37, or turn on the beta version as docs/tasks/drivers.md says"
        return [CheckResult("fence", WRONG, "the API server serves no DeviceTaintRules", remedy)]
    if rules != kinds.TAINT_RULES and not options.rule_fences:
        remedy = "start the operator with --rule-fences"
        return [CheckResult("fence", WARNING, "the API server serves only beta DeviceTaintRules", remedy)]
    return []


def findings(
    live: Iterable[JSON],
    proposal: Proposal,
    options: Options,
    namespace: str,
    controllers: Answers | None = None,
    now: float = 0.0,
    lacks: Collection[str] = (),
    operator_namespace: str = "",
) -> list[CheckResult]:
    """Simulate the proposal on top of the cluster's ``live`` objects, and return the findings.

    They cover mistakes in the resulting objects, and workloads that would wait. ``namespace`` is the default
    for the claim templates of the proposal. ``lacks`` has the kinds that could not be read.
    """
    stored = {ref_of(raw): raw for raw in live}
    applied = {ref_of(raw): raw for raw in (_as_applied(one, stored, namespace) for one in proposal.objects)}
    objects = (stored | applied).values()
    engine, problems = load(objects, replace(options, fence_settle=0.0), now, proposal.drivers)
    after = Snapshot(engine, objects, lacks, now)
    after.drivers = sorted(after.drivers_of(applied) & after.with_affinity)
    after.operator_namespace = operator_namespace
    # Programs know this topic by another name than in `doctor`.
    found = [
        replace(one, check="pools") if one.check == driver_checks.CHECK else one for one in analyze(after)
    ]
    before = _changed(stored.values(), proposal)
    replayed = list(changes.findings(after, stored, proposal.drivers, before, controllers, problems))
    if any(one.code == changes.UNLOCKED for one in replayed):
        found = [one for one in found if one.code != changes.UNLOCKED]
    return sorted(found + replayed, key=lambda one: (*_FIRST, one.check).index(one.check))


def _as_applied(raw: JSON, stored: Mapping[Ref, JSON], namespace: str) -> JSON:
    if raw["kind"] == kinds.TEMPLATES.kind:
        return {**raw, "metadata": {**raw["metadata"], "namespace": ref_of(raw).namespace or namespace}}
    raw = {**raw, "metadata": {**raw["metadata"], "namespace": ""}}
    before = stored.get(ref_of(raw))
    if raw["kind"] == kinds.CLASSES.kind:
        return extended_resources.with_label_of(before, raw)
    if raw["kind"] == kinds.NODE_GROUPS.kind:
        return as_ready(raw)
    return {
        **raw,
        "status": {history.KEY_HISTORY: [one.as_json() for one in history.with_spec(before or {})]},
    }


def _changed(live: Iterable[JSON], proposal: Proposal) -> dict[str, DeviceClass]:
    stored, proposed = (
        valid(parse_class, (raw for raw in objects if raw["kind"] == kinds.CLASSES.kind))
        for objects in (live, proposal.objects)
    )
    return class_changes.changed(stored, proposed)
