"""Checks that all parts of manifests/components/autoscaling are installed."""

from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.sharing import placeholders
from sharing_affinity.checks.autoscaling import node_groups
from sharing_affinity.checks.autoscaling.autoscalers import labels
from sharing_affinity.checks.findings import WRONG, CheckResult
from sharing_affinity.commands.cluster.checked_objects import CheckedObjects
from sharing_affinity.kube import kinds
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.runtime.scaling.placeholder_writes import REMEDY

_PRIORITY_CLASSES: Final = Kind("PriorityClass", "scheduling.k8s.io/v1", "priorityclasses")
_POLICY: Final = "sharing-affinity-pause-pods"
_NAMESPACE_LABELS: Final = {
    "app.kubernetes.io/part-of": "sharing-affinity",
    "app.kubernetes.io/component": "placeholders",
}


async def check(read: CheckedObjects, *, needed: bool) -> list[CheckResult]:
    """Return a finding that names the missing parts of the autoscaling component.

    ``needed`` says that a node group exists. A missing Role shows in the status of the node group instead.
    """
    namespaces = await read.all(kinds.NAMESPACES)
    installed = any(map(is_their_namespace, namespaces or ()))
    if not needed and not installed:
        return []
    bindings = await read.all(kinds.BINDINGS)
    policies = await read.all(kinds.POLICIES)
    parts = {
        f"namespace {placeholders.NAMESPACE}": namespaces is None or installed,
        f"PriorityClass {placeholders.PRIORITY_CLASS}": (
            await read.named(_PRIORITY_CLASSES, placeholders.PRIORITY_CLASS) != []
        ),
        f"policy {_POLICY}": policies is None or any(raw["metadata"]["name"] == _POLICY for raw in policies),
        f"the binding of {_POLICY} with the action Deny": bindings is None or any(map(_denies, bindings)),
    }
    if missing := [part for part, exists in parts.items() if not exists]:
        found = f"the placeholder pods of {names.NODE_GROUP_KIND}s lack: {', '.join(missing)}"
        return [CheckResult(node_groups.CHECK, WRONG, found, REMEDY)]
    return read.gaps(node_groups.CHECK)


def is_their_namespace(raw: ReadOnlyJSON) -> bool:
    return _NAMESPACE_LABELS.items() <= labels(raw).items()


def _denies(binding: ReadOnlyJSON) -> bool:
    return binding["spec"].get("policyName") == _POLICY and "Deny" in binding["spec"]["validationActions"]
