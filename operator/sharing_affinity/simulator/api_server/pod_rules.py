"""The API server's rules for pods and workloads, beyond the types of fields.

Only fields that decide about devices have rules: claims, extended resources, labels, and what selects a node.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/apis/core/validation/validation.go
"""

from typing import Final

from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.selectors import LabelSelector, Requirement
from sharing_affinity.simulator.api_server import rules
from sharing_affinity.simulator.api_server.fields import Problem
from sharing_affinity.simulator.api_server.rules import Part, Problems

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
        yield from rules.labels(pod.obj("metadata.labels"))
        yield from _workload(root, pod)
    yield from _claims(spec)
    for container in spec.each("initContainers", "containers"):
        yield from _resources(container.obj("resources"))
    yield from _nodes(spec)


def _workload(root: Part, pod: Part) -> Problems:
    kind, spec = root.get("kind"), root.obj("spec")
    if kind in ("CronJob", "ReplicationController") or not spec.has("selector"):
        return
    selector = spec.obj("selector")
    yield from _label_selector(selector)
    wanted = [Requirement(key, "In", (value,)) for key, value in selector.obj("matchLabels").data.items()]
    for one in selector.each("matchExpressions"):
        wanted.append(Requirement(one.get("key"), one.get("operator"), tuple(one.get("values") or ())))
    labels = pod.obj("metadata.labels").data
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
            if name:
                yield from rules.reference(use.at("name"), name, known, spec.at("resourceClaims"))
            yield from use.form("request", rules.SHORT_NAME)
            if name in used and (not request or used[name] & {"", request}):
                yield Problem(use.path, "is there twice")
            used.setdefault(name, set()).add(request)


def _resources(resources: Part) -> Problems:
    limits = resources.obj("limits")
    for amounts in (limits, resources.obj("requests")):
        for name in amounts.data:
            if name in _OWN_RESOURCES or name.startswith("hugepages-") or "kubernetes.io/" in name:
                continue
            if "/" not in name:
                own = ", ".join(_OWN_RESOURCES)
                yield amounts.invalid(name, f"unknown resource; use {own}, or a name such as example.com/gpu")
            elif (amount := _amount(amounts, name)) < 0:
                yield amounts.invalid(name, "is negative")
            elif amount % quantity.NANO:
                yield amounts.invalid(name, "must be a whole number")
            elif not limits.has(name) or amount != _amount(limits, name):
                yield amounts.invalid(name, "an extended resource needs a limit that equals its request")


def _amount(amounts: Part, name: str) -> int:
    return quantity.parse(str(amounts.get(name)).strip()).nano


def _nodes(spec: Part) -> Problems:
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
