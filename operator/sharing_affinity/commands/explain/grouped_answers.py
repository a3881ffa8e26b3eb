"""Groups the pods that get equal answers from ``explain``.

A whole answer looks at every node, and searches for victims. So each pod gets a brief answer, and only the
first pod of a group gets a whole one.
"""

import json
from collections.abc import Iterable

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.explain.explanation import explanation, is_fine, remedy_for
from sharing_affinity.commands.rebalance.remedy import Remedies
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation

_COMPARED = ("reason", "message", "finding", "requests", "plan", "neverStarted", "changedLabels")
"""The fields that must be equal for pods in one group. The pods' nodes and devices may differ."""


def groups(simulation: Simulation, pods: Iterable[Pod]) -> list[JSON]:
    """Group the pods by their answer from ``explain``.

    Groups with a problem come first, then larger groups.
    """
    found: dict[object, JSON] = {}
    remedies = Remedies(simulation)
    for pod in pods:
        brief = explanation(simulation, pod.key, brief=True)
        key = _likeness(simulation, pod, brief), remedy_for(brief, remedies)
        if key not in found:
            found[key] = {"pods": [], "answer": explanation(simulation, pod.key, remedies=remedies)}
        found[key]["pods"].append({**pod_fields(pod.key), "node": brief["node"], "devices": brief["devices"]})
    return sorted(found.values(), key=lambda group: (is_fine(group["answer"]), -len(group["pods"])))


def without_own_names(simulation: Simulation, pod: Pod, text: str) -> str:
    """Replace the names and UIDs of a pod's generated claims in ``text``, so that replicas compare equal."""
    for entry in pod.claims:
        if entry.generated and (claim := simulation.claims.get((pod.meta.namespace, entry.claim))):
            for own in filter(None, (claim["metadata"].get("uid"), entry.claim)):
                text = text.replace(own, f"<{entry.name}>")
    return text


def _likeness(simulation: Simulation, pod: Pod, brief: JSON) -> object:
    """Return a grouping key that is equal for pods with the same answer."""
    text = without_own_names(simulation, pod, json.dumps([brief.get(field) for field in _COMPARED]))
    # Suggestions are not in a brief answer, and depend on these fields.
    suggested = (pod.priority, pod.preempts, pod.group) if brief["node"] is None else None
    # Each pod of a DaemonSet waits for the holders of another node.
    holders = "neverStartedHolders" in brief, "stuckHolders" in brief
    # The answer of a group names only the tainted devices of its first pod.
    tainted = json.dumps(brief.get("taintedDevices")) if brief["node"] else None
    return pod.meta.namespace, suggested, holders, tainted, text
