"""The checks of ``doctor`` and ``preflight`` for DeviceClasses whose extended resources are converted.

A converted pod no longer names the resource. So whatever looks for the name in pods stops seeing it.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from itertools import chain, zip_longest
from typing import Final

from sharing_affinity.api import BadObject, DeviceClass, Node, Pod, parse_class, parse_node, parse_pod
from sharing_affinity.api.keys import some
from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL as LABEL
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.sharing import extended_resources as conversion
from sharing_affinity.checks.findings import OK, WARNING, WRONG, CheckResult
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.components import placeholders
from sharing_affinity.commands.components.conversion import CHECK as CHECK
from sharing_affinity.commands.components.conversion import OPT_OUT, mentions, trials
from sharing_affinity.commands.components.conversion.samples import samples
from sharing_affinity.engine.adoption import idle_workloads
from sharing_affinity.engine.adoption.effects import OWN_RESOURCE
from sharing_affinity.kube import kinds
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.workloads import WORKLOADS
from sharing_affinity.nodes.fit import selects
from sharing_affinity.simulator.workloads.workload import valid

_LIMIT_RANGES: Final = kinds.Kind("LimitRange", "v1", "limitranges", namespaced=True)
_READ: Final = (kinds.NAMESPACES, kinds.NODES, kinds.PODS, kinds.TEMPLATES, kinds.QUOTAS, _LIMIT_RANGES)
_GUARD: Final = "sharing-affinity-operator-templates"
_INSTALLED: Final = {
    kinds.MUTATING_POLICIES: conversion.POLICY,
    kinds.MUTATING_BINDINGS: conversion.POLICY,
    kinds.POLICIES: _GUARD,
    kinds.BINDINGS: _GUARD,
}


async def check(
    reader: ClusterReader, proposed: Iterable[JSON] = (), *, installed: bool = True
) -> AsyncIterator[CheckResult]:
    """Check whether anything in the cluster conflicts with converting extended resources into claims.

    Yields nothing if no DeviceClass has the conversion label. ``proposed`` are DeviceClasses that count as
    applied. If ``installed`` is false, missing admission policies are not reported.
    """
    stored = {raw["metadata"]["name"]: raw for raw in await reader.read([kinds.CLASSES])}
    before = conversion.converting(valid(parse_class, stored.values()))
    for raw in proposed:
        stored[raw["metadata"]["name"]] = with_label_of(stored.get(raw["metadata"]["name"]), raw)
    classes = list(valid(parse_class, stored.values()))
    if converting := conversion.converting(classes):
        objects = await reader.read((*_READ, *_INSTALLED))
        of_admission = await _admission(reader.client, converting, before, objects)
        resources = [name for one in converting.values() for name in conversion.resources_of(one)]
        of_admission += [finding async for finding in mentions.check(reader, resources)]
        nodes = valid(parse_node, (raw for raw in objects if raw["kind"] == "Node"))
        if any(node.allocatable.get(name) for node in nodes for name in resources):
            objects += (await reader.look(WORKLOADS)).objects
        for finding in findings(classes, objects, installed=installed, of_admission=of_admission):
            yield finding


async def _admission(
    client: Client,
    classes: Mapping[str, DeviceClass],
    before: Mapping[str, DeviceClass],
    objects: Sequence[JSON],
) -> list[CheckResult]:
    """Test the conversion with dry runs of pods, and return the findings.

    ``before`` are the classes that already have the conversion label in the cluster.
    """
    namespaces = {
        raw["metadata"]["name"]: raw["metadata"]["labels"]
        for raw in objects
        if raw["kind"] == "Namespace"
        and "deletionTimestamp" not in raw["metadata"]
        and not placeholders.is_their_namespace(raw)
        and not conversion.opts_out({}, raw["metadata"]["labels"])
    }
    pods = [raw for raw in objects if raw["kind"] == "Pod"]
    in_turn = zip_longest(*(samples(one, namespaces, pods) for one in classes.values()))
    active = [
        name
        for name, one in before.items()
        if _is_on(objects) and name in classes and one.extended_resource == classes[name].extended_resource
    ]
    chosen = list(filter(None, chain.from_iterable(in_turn)))
    return [finding async for finding in trials.check(client, chosen, active, namespaces)]


def _is_on(objects: Iterable[JSON]) -> bool:
    found = {raw["kind"] for raw in objects if raw["metadata"]["name"] == conversion.POLICY}
    return {kinds.MUTATING_POLICIES.kind, kinds.MUTATING_BINDINGS.kind} <= found


async def lost_labels(reader: ClusterReader) -> list[CheckResult]:
    """Return findings if the conversion is on, but its label is missing from DeviceClasses.

    Returns nothing if the caller may not list the needed kinds, because other checks report that.
    """
    needed = (kinds.MUTATING_POLICIES, kinds.MUTATING_BINDINGS, kinds.CLASSES, kinds.TEMPLATES)
    sight = await reader.look(needed)
    return [] if sight.unseen else list(without_class(sight.objects))


def without_class(objects: Sequence[JSON]) -> Iterator[CheckResult]:
    """Yield a finding if the conversion is on, and no DeviceClass has its label or a class has lost it.

    The operator's claim templates show which classes had the label before.
    """
    if not _is_on(objects):
        return
    classes = conversion.converting(
        valid(parse_class, (o for o in objects if o["kind"] == kinds.CLASSES.kind))
    )
    own = (raw for raw in objects if raw["kind"] == kinds.TEMPLATES.kind and conversion.is_own(raw))
    former = sorted({raw["metadata"]["name"].partition(".")[2] for raw in own} - classes.keys())
    remedy = "put the label into the manifest of a class of your own (docs/tasks/extended-resources.md)"
    if not classes:
        found = f"the conversion is on, but no DeviceClass has the label {LABEL}=convert"
        if former:
            found += f"; {some(former)} has lost it"
        yield CheckResult(CHECK, WRONG, found, f"{remedy}, or turn the conversion off")
    elif former:
        found = f"DeviceClass {some(former)} has converted pods, but has lost the label {LABEL}=convert"
        yield CheckResult(CHECK, WARNING, found, f"unless that is intended, {remedy}")


def with_label_of(stored: JSON | None, proposed: JSON) -> JSON:
    """Return the ``proposed`` DeviceClass, with the conversion label of the ``stored`` class as a default.

    ``kubectl apply`` also keeps a label that ``kubectl label`` has set.
    """
    before, given = ((raw or {}).get("metadata", {}).get("labels") or {} for raw in (stored, proposed))
    labels = {LABEL: before[LABEL], **given} if LABEL in before else given
    return {**proposed, "metadata": {**proposed["metadata"], "labels": labels}}


def findings(
    classes: Sequence[DeviceClass],
    objects: Iterable[JSON],
    *,
    installed: bool = True,
    of_admission: Sequence[CheckResult] = (),
) -> list[CheckResult]:
    """Return findings on what conflicts with converting the extended resources of ``classes`` into claims.

    Quotas, LimitRanges, device plugins, existing pods and claim templates among ``objects`` are checked. With
    ``installed``, missing admission policies count too. The findings in ``of_admission`` are appended.
    """
    of_kind: dict[str, list[JSON]] = defaultdict(list)
    for raw in objects:
        of_kind[raw["kind"]].append(raw)
    labels = {raw["metadata"]["name"]: raw["metadata"].get("labels") or {} for raw in of_kind["Namespace"]}

    def affected(kind: kinds.Kind) -> list[JSON]:
        every = of_kind[kind.kind]
        return [
            one for one in every if not conversion.opts_out({}, labels.get(one["metadata"]["namespace"], {}))
        ]

    pods = [
        pod
        for pod in valid(parse_pod, affected(kinds.PODS))
        if not pod.finished and not pod.meta.deleting and not conversion.opts_out(pod.labels, {})
        and (pod.scheduled or not pod.node_name)
    ]  # fmt: skip
    workloads = (raw for kind in WORKLOADS for raw in affected(kind))
    idle = [
        one[1]
        for one in idle_workloads.next_pods(workloads, pods)
        if not isinstance(one, BadObject) and not conversion.opts_out(one[1].labels, {})
        and not one[1].node_name
    ]  # fmt: skip
    nodes = list(valid(parse_node, of_kind["Node"]))
    found = list(_policies(of_kind)) if installed else []
    converting = conversion.converting(classes)
    for device_class in converting.values():
        found += _rivals(device_class, converting.values())
        for resource in conversion.resources_of(device_class):
            users = [pod for pod in pods if resource in pod.requests]
            found += _quotas(resource, affected(kinds.QUOTAS))
            found += _limit_ranges(resource, affected(_LIMIT_RANGES))
            plugins = {node.name: node for node in nodes if node.allocatable.get(resource)}
            found += _device_plugins(resource, plugins, users, [p for p in idle if resource in p.requests])
            found += _earlier_pods(resource, [pod for pod in users if not _uses(pod, plugins)])
    found += _foreign_templates(of_kind[kinds.TEMPLATES.kind], converting)
    found += of_admission
    if all(finding.verdict == OK for finding in found):
        resources = some(sorted(conversion.resources_of(one)[0] for one in converting.values()))
        found.insert(0, CheckResult(CHECK, OK, f"nothing stands against turning {resources} into claims"))
    return list(dict.fromkeys(found))


def _policies(of_kind: Mapping[str, list[JSON]]) -> Iterator[CheckResult]:
    missing = [
        name
        for kind, name in _INSTALLED.items()
        if all(raw["metadata"]["name"] != name for raw in of_kind[kind.kind])
    ]
    if conversion.POLICY in missing:
        found = f"a DeviceClass has the label {LABEL}, but no policy converts pods"
        yield CheckResult(CHECK, WRONG, found, conversion.TURN_ON)
    elif missing:
        found = f"{_GUARD} is missing, so the operator may create and delete any template"
        yield CheckResult(CHECK, WRONG, found, conversion.TURN_ON)


def _rivals(device_class: DeviceClass, classes: Iterable[DeviceClass]) -> Iterator[CheckResult]:
    """Yield a finding if several DeviceClasses with the conversion label have the same extended resource.

    The policy may take any of them. A class without the label serves only pods that are exempt.
    """
    resource = device_class.extended_resource
    named = sorted(one.meta.name for one in classes if resource and one.extended_resource == resource)
    if len(named) > 1:
        found = f"DeviceClasses {some(named)} all stand for {resource}, so a pod can get an unexpected one"
        yield CheckResult(CHECK, WRONG, found, "give each class with the label its own extendedResourceName")


def _quotas(resource: str, quotas: Iterable[JSON]) -> Iterator[CheckResult]:
    scoped = [
        _name(raw)
        for raw in quotas
        if f"requests.{resource}" in (raw["spec"].get("hard") or {})
        and (raw["spec"].get("scopes") or (raw["spec"].get("scopeSelector") or {}).get("matchExpressions"))
    ]
    if scoped:
        found = f"ResourceQuota {some(scoped)} has scopes, so it does not count {resource} of converted pods"
        yield CheckResult(CHECK, WRONG, found, f"move the resource to a quota without scopes, or {OPT_OUT}")


def _limit_ranges(resource: str, ranges: Iterable[JSON]) -> Iterator[CheckResult]:
    bounding = [
        _name(raw)
        for raw in ranges
        if any(
            resource in (limit.get(bound) or {})
            for limit in raw["spec"].get("limits") or ()
            for bound in ("min", "max", "maxLimitRequestRatio")
        )
    ]
    if bounding:
        found = f"LimitRange {some(bounding)} bounds {resource}: it refuses converted pods, or lets all pass"
        yield CheckResult(CHECK, WRONG, found, f"use a ResourceQuota for the resource instead, or {OPT_OUT}")


def _uses(pod: Pod, nodes: Mapping[str, Node]) -> bool:
    """Check whether a pod runs on one of these nodes or, if it is unscheduled, selects one of them."""
    return pod.node_name in nodes if pod.node_name else any(selects(pod, node) for node in nodes.values())


def _device_plugins(
    resource: str, plugins: Mapping[str, Node], users: Iterable[Pod], idle: Iterable[Pod]
) -> Iterator[CheckResult]:
    """Yield a finding if a device plugin offers the resource, because converted pods cannot use the plugin.

    ``idle`` has the next pod of each workload without pods, under the name of the workload.
    """
    if plugins:
        found = f"a device plugin offers {resource} on {some(sorted(plugins))}, but not to converted pods"
        for noun, pods in (("successors", users), ("pods", idle)):
            if there := sorted("/".join(pod.key) for pod in pods if _uses(pod, plugins)):
                found += f", such as the {noun} of {some(there)}"
                break
        remedy = f"{OWN_RESOURCE}, or label the plugin's pods or namespaces {LABEL}=keep"
        yield CheckResult(CHECK, WRONG if there else WARNING, found, remedy)


def _earlier_pods(resource: str, users: Sequence[Pod]) -> Iterator[CheckResult]:
    if waiting := sorted("/".join(pod.key) for pod in users if not pod.node_name):
        found = (
            f"pods {some(waiting)} wait with {resource} unconverted, and get no device of an adopted driver"
        )
        yield CheckResult(CHECK, WRONG, found, "recreate them once the class has the label")
    if running := sorted("/".join(pod.key) for pod in users if pod.node_name and pod.phase != "Pending"):
        yield CheckResult(
            CHECK, OK, f"pods {some(running)} keep running with {resource}; new pods are converted"
        )


def _foreign_templates(
    templates: Iterable[JSON], classes: Mapping[str, DeviceClass]
) -> Iterator[CheckResult]:
    foreign = [
        _name(raw)
        for raw in templates
        if not conversion.is_own(raw)
        and (wanted := conversion.template_named("", raw["metadata"]["name"], classes))
        and not conversion.asks_for_the_same(raw, wanted)
    ]
    if foreign:
        found = f"converted pods get their claims from {some(foreign)}, which the operator has not made"
        yield CheckResult(CHECK, WARNING, found, "delete the ResourceClaimTemplate, unless that is intended")


def _name(raw: JSON) -> str:
    return f"{raw['metadata']['namespace']}/{raw['metadata']['name']}"
