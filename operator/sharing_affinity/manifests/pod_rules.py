"""The API server's rules for pods and workloads, beyond the types of fields.

These are the rules for claims, for what selects a node, and for names that refer to another part of the pod.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from sharing_affinity.api import quantity
from sharing_affinity.api.selectors import LabelSelector, Requirement
from sharing_affinity.manifests import rules
from sharing_affinity.manifests.fields import Problem
from sharing_affinity.manifests.rules import Part, Problems

TEMPLATES: Final = {
    **dict.fromkeys(("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job"), "spec.template"),
    "ReplicationController": "spec.template",
    "CronJob": "spec.jobTemplate.spec.template",
}
"""By kind, the path of the pod's template."""
_SET_OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist")
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_OWN_RESOURCES: Final = ("cpu", "memory", "ephemeral-storage")


def pod_of(root: Part) -> Part:
    """Return a pod, or the template of a workload."""
    return root.obj(TEMPLATES[root.get("kind")]) if root.get("kind") in TEMPLATES else root


def of_pod(root: Part) -> Problems:
    """Check a pod or a workload."""
    pod = pod_of(root)
    spec = pod.obj("spec")
    if not pod.has("spec"):
        yield from pod.require("spec")
        return
    if pod is not root:
        yield from rules.metadata(pod.obj("metadata"))
        yield from _workload(root, pod)
    if spec.get("ephemeralContainers"):
        yield spec.invalid("ephemeralContainers", "can only be added to a running pod")
    yield from _claims(spec)
    yield from _containers(
        spec, [one.obj("metadata") for one in root.obj("spec").each("volumeClaimTemplates")]
    )
    yield from _nodes(spec)


def _workload(root: Part, pod: Part) -> Problems:
    kind, spec = root.get("kind"), root.obj("spec")
    policies = ("Never", "OnFailure") if kind in ("Job", "CronJob") else ("Always",)
    if (pod.obj("spec").get("restartPolicy") or "Always") not in policies:
        yield pod.invalid("spec.restartPolicy", f"must be {' or '.join(policies)} in a {kind}")
    if kind in ("CronJob", "ReplicationController") or not spec.has("selector"):
        return
    selector = spec.obj("selector")
    yield from _label_selector(selector)
    wanted = [
        Requirement(key, "In", (value or "",)) for key, value in selector.obj("matchLabels").data.items()
    ]
    for one in selector.each("matchExpressions"):
        wanted.append(Requirement(one.get("key"), one.get("operator"), tuple(one.get("values") or ())))
    labels = {key: value or "" for key, value in pod.obj("metadata.labels").data.items()}
    if kind != "Job" and not (wanted and LabelSelector(tuple(wanted)).matches(labels)):
        yield Problem(selector.path, "must select the labels of the template")


def _claims(spec: Part) -> Problems:
    entries = spec.each("resourceClaims")
    yield from rules.names(entries)
    for entry in entries:
        yield from entry.one_of("resourceClaimName", "resourceClaimTemplateName")
        yield from entry.form("resourceClaimName", rules.NAME)
        yield from entry.form("resourceClaimTemplateName", rules.NAME)
    if spec.obj("resources").get("claims"):
        yield spec.invalid(
            "resources.claims", "cannot be set for a pod; move it to the resources of a container"
        )
    known = {entry.get("name") for entry in entries}
    for container in spec.each("initContainers", "containers"):
        used: dict[str, set[str]] = {}
        for use in container.obj("resources").each("claims"):
            name, request = use.get("name"), use.get("request") or ""
            yield from _reference(use, known, spec.at("resourceClaims"))
            yield from use.form("request", rules.SHORT_NAME)
            if name in used and (not request or used[name] & {"", request}):
                yield Problem(use.path, "is there twice")
            used.setdefault(name, set()).add(request)


def _reference(part: Part, known: Collection[str], among: str) -> Problems:
    if name := part.get("name"):
        yield from rules.reference(part.at("name"), name, known, among)


def _containers(spec: Part, volume_claims: list[Part]) -> Problems:
    containers, volumes = spec.each("initContainers", "containers"), spec.each("volumes")
    yield from rules.names(containers)
    yield from rules.names(volumes)
    known = {one.get("name") for one in (*volumes, *volume_claims)}
    for volume in (
        one for one in volumes if sum(one.has(field) for field in one.data if field != "name") > 1
    ):
        yield volume.invalid("", "has more than one source")
    for container in containers:
        yield from container.require("image")
        yield from _resources(container.obj("resources"))
        for mount in container.each("volumeMounts", "volumeDevices"):
            yield from _reference(mount, known, spec.at("volumes"))


def _resources(resources: Part) -> Problems:
    limits, requests = resources.obj("limits"), resources.obj("requests")
    for amounts in (limits, requests):
        for name in amounts.data:
            amount, limit = (
                quantity.parse(str(one.get(name) or 0).strip()).nano for one in (amounts, limits)
            )
            is_extended = "/" in name and "kubernetes.io/" not in name
            if "/" not in name and name not in _OWN_RESOURCES and not name.startswith("hugepages-"):
                own = ", ".join(_OWN_RESOURCES)
                yield amounts.invalid(name, f"unknown resource; use {own}, or a name such as example.com/gpu")
            elif amount < 0:
                yield amounts.invalid(name, "is negative")
            elif is_extended and amount % quantity.NANO:
                yield amounts.invalid(name, "must be a whole number")
            elif is_extended and (name not in limits.data or amount != limit):
                yield amounts.invalid(name, "an extended resource needs a limit that equals its request")
            elif name in limits.data and amount > limit:
                yield amounts.invalid(name, "is more than its limit")


def _nodes(spec: Part) -> Problems:
    for field in ("nodeName", "priorityClassName", "runtimeClassName", "serviceAccountName"):
        yield from spec.form(field, rules.NAME)
    yield from spec.choice("restartPolicy", "Always", "OnFailure", "Never")
    yield from rules.labels(spec.obj("nodeSelector"))
    for toleration in spec.each("tolerations"):
        yield from _toleration(toleration)
    nodes = spec.obj("affinity.nodeAffinity")
    preferred = [one.obj("preference") for one in nodes.each(_PREFERRED)]
    for term in (*nodes.obj(_REQUIRED).each("nodeSelectorTerms"), *preferred):
        yield from _expressions(term, *_SET_OPERATORS, "Gt", "Lt")
    spread = spec.each("topologySpreadConstraints")
    for constraint in spread:
        yield from constraint.choice("whenUnsatisfiable", "DoNotSchedule", "ScheduleAnyway")
        yield from _label_selector(constraint.obj("labelSelector"))
    for pods in (spec.obj("affinity.podAffinity"), spec.obj("affinity.podAntiAffinity")):
        for term in (*pods.each(_REQUIRED), *(one.obj("podAffinityTerm") for one in pods.each(_PREFERRED))):
            yield from _label_selector(term.obj("labelSelector"))
            yield from term.form("topologyKey", rules.LABEL_KEY)


def _toleration(part: Part) -> Problems:
    yield from part.form("key", rules.LABEL_KEY)
    yield from part.choice("operator", "Equal", "Exists", "Lt", "Gt")
    yield from part.choice("effect", "NoSchedule", "PreferNoSchedule", "NoExecute")
    if part.get("operator") != "Exists":
        yield from part.require("key")
    elif part.get("value"):
        yield part.invalid("value", "cannot be set with the operator Exists")
    if part.get("operator") in (None, "", "Equal"):
        yield from part.form("value", rules.LABEL_VALUE)
    if part.has("tolerationSeconds") and part.get("effect") != "NoExecute":
        yield part.invalid("tolerationSeconds", "needs the effect NoExecute")


def _label_selector(selector: Part) -> Problems:
    yield from rules.labels(selector.obj("matchLabels"))
    yield from _expressions(selector, *_SET_OPERATORS)


def _expressions(owner: Part, *operators: str) -> Problems:
    for one in owner.each("matchExpressions"):
        yield from one.form("key", rules.LABEL_KEY)
        yield from one.choice("operator", *operators)
        if one.get("operator") not in ("Exists", "DoesNotExist"):
            yield from one.require("values")
        elif one.get("values"):
            yield one.invalid("values", f"cannot be set with the operator {one.get('operator')}")
