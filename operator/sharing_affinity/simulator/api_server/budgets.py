"""The status that the disruption controller would give a PodDisruptionBudget of a manifest.

The controller reads the scale of each pod's workload. Here, a workload's scale is the number of its pods.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/disruption/disruption.go
"""

import re
from collections.abc import Iterable, Iterator, Mapping

from sharing_affinity.api import Pod
from sharing_affinity.api.core.surroundings import parse_disruption_budget
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.api_server.inventory import Inventory, identity_of

_KIND = "PodDisruptionBudget"


def with_status(inventory: Inventory, pods: Iterable[Pod]) -> Iterator[JSON]:
    """The budgets whose status is missing or outdated, with a new one. Problems go to the inventory."""
    live = by_namespace(pods)
    for document in inventory.of_kind(_KIND):
        raw, identity = document.raw, identity_of(document.raw)
        stored = inventory.changed.get(identity)
        with inventory.checking(document):
            root = Reader.document_of(raw, _KIND)
            status = root.obj("status")
            # `kubectl create --dry-run` writes a status of zeros, which no controller has made.
            seen = status.has("disruptionsAllowed") and status.data.get("expectedPods") != 0
            if document.origin and (not seen or (stored and stored.get("spec") != raw.get("spec"))):
                yield {**raw, "status": _status(root, live.get(identity[1], []))}


def by_namespace(pods: Iterable[Pod]) -> dict[str, list[Pod]]:
    """Group the pods that have not finished."""
    live: dict[str, list[Pod]] = {}
    for pod in pods:
        if not pod.finished:
            live.setdefault(pod.meta.namespace, []).append(pod)
    return live


def after_evictions(raw: JSON, pods: Mapping[str, list[Pod]]) -> JSON:
    """Return a budget with the status for the simulated ``pods``, which are given by namespace.

    The stored `desiredHealthy` stays, because the controller knows the scale of the workloads.
    """
    root = Reader.document_of(raw, _KIND)
    stored, status = root.obj("status"), _status(root, pods.get(identity_of(raw)[1], []))
    if stored.integer("expectedPods") and "currentHealthy" in status:
        desired = stored.integer("desiredHealthy")
        status |= {
            "desiredHealthy": desired,
            "disruptionsAllowed": max(status["currentHealthy"] - desired, 0),
        }
    return {**raw, "status": status}


def _status(root: Reader, pods: list[Pod]) -> JSON:
    budget, spec = parse_disruption_budget(root.data), root.obj("spec")
    if not budget.selects_all:
        pods = [pod for pod in pods if budget.selector.requirements and budget.selector.matches(pod.labels)]
    # Only a number in minAvailable counts pods without a controller.
    expected = sum(bool(pod.controller) for pod in pods)
    if spec.has("maxUnavailable"):
        desired = max(expected - _scaled(spec, "maxUnavailable", expected), 0)
    elif spec.has("minAvailable"):
        desired = _scaled(spec, "minAvailable", expected)
        expected = expected if isinstance(spec.data["minAvailable"], str) else len(pods)
    else:
        return {"disruptionsAllowed": 0}
    healthy = sum(pod.ready and bool(pod.node_name) and not pod.meta.deleting for pod in pods)
    allowed = max(healthy - desired, 0) if expected else 0
    return {"disruptionsAllowed": allowed, "currentHealthy": healthy, "desiredHealthy": desired}


def _scaled(spec: Reader, field: str, total: int) -> int:
    value = spec.data[field]
    if isinstance(value, str) and re.fullmatch(r"([0-9]{1,2}|100)%", value):
        return -(-int(value[:-1]) * total // 100)
    if isinstance(value, str) or spec.integer(field) < 0:
        raise spec.fail(field, 'must be a number of pods, or a percentage such as "50%"')
    return spec.integer(field)
