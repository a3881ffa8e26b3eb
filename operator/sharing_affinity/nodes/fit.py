"""Why a pod does not fit on a node: constraints, resources and host ports.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/noderesources/fit.go
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.nodes import NodeTaint, PodToleration
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.nodes.usage import Load

UNSCHEDULABLE_TAINT = NodeTaint("node.kubernetes.io/unschedulable", "", "NoSchedule")
_EXCLUDING = ("NoSchedule", "NoExecute")
_ANY_IP = "0.0.0.0"
_OF_CONDITIONS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""The prefixes of the taints that Kubernetes itself adds to a node that starts or fails."""


def static_reason(pod: Pod, node: Node) -> Finding | None:
    """Why the node itself excludes the pod."""
    if node.unschedulable and not any(t.tolerates(UNSCHEDULABLE_TAINT) for t in pod.tolerations):
        return Cause.UNSCHEDULABLE()
    if (pod.node_selector or pod.node_affinity) and not selects(pod, node):
        return Cause.NODE_AFFINITY()
    if node.taints and is_repelled(pod, node):
        if not _is_only_down(pod, node):
            return Cause.NODE_TAINT()
        if pod.features <= node.features:
            return Cause.NODE_DOWN()
    return None if pod.features <= node.features else Cause.NODE_FEATURES()


def _is_only_down(pod: Pod, node: Node) -> bool:
    """Whether a node is down, and the pod tolerates the taints that the node has when it is up."""
    if not node.is_down:
        return False
    lasting = tuple(taint for taint in node.taints if not taint.key.startswith(_OF_CONDITIONS))
    return not is_repelled(pod, replace(node, taints=lasting))


def selects(pod: Pod, node: Node) -> bool:
    """Whether the node selector and required node affinity of a pod match."""
    labels: Mapping[str, str] = node.labels
    if any(labels.get(name) != value for name, value in pod.node_selector.items()):
        return False
    return pod.node_affinity is None or pod.node_affinity.matches(node.name, labels)


def is_repelled(pod: Pod, node: Node, effects: Collection[str] = _EXCLUDING) -> bool:
    """Whether a node has a taint of one of these effects that the pod does not tolerate."""
    return untolerated(pod.tolerations, node, effects) > 0


def untolerated(
    tolerations: Collection[PodToleration], node: Node, effects: Collection[str] = _EXCLUDING
) -> int:
    """Count the taints of these effects that no toleration matches."""
    return sum(
        taint.effect in effects and not any(t.tolerates(taint) for t in tolerations) for taint in node.taints
    )


class Demand(NamedTuple):
    """The resources that a pod needs. ``ignored`` are extended resources that stand for devices."""

    pod: Pod
    ignored: Collection[str] = ()

    @property
    def amounts(self) -> Amounts:
        return {name: amount for name, amount in self.pod.requests.items() if name not in self.ignored}


def shortage(pod: Pod, amounts: Iterable[tuple[str, int]], node: Node, others: Load) -> Finding | None:
    """Which of ``amounts``, or which host port, the other pods do not leave to a pod."""
    # A node without allocatable comes from a hand-written file, and has enough of everything.
    if "pods" in node.allocatable and len(others.pods) + 1 > node.allocatable["pods"]:
        return Cause.TOO_MANY_PODS()
    if node.allocatable:
        for name, amount in amounts:
            if amount + others.amounts.get(name, 0) > node.allocatable.get(name, 0):
                return Cause.INSUFFICIENT(resource=name)
    if pod.host_ports and _ports_clash(pod, others.pods.values()):
        return Cause.HOST_PORTS()
    return None


def _ports_clash(pod: Pod, others: Iterable[Pod]) -> bool:
    """Equal ports clash if their addresses are equal, or if one of them is for any address."""
    exact, anywhere = set(pod.host_ports), {replace(port, ip=_ANY_IP) for port in pod.host_ports}
    return any(
        theirs in anywhere or theirs in exact or replace(theirs, ip=_ANY_IP) in exact
        for other in others
        for theirs in other.host_ports
    )
