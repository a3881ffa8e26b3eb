"""The two kinds of pause pods through which autoscalers see locks. Neither has a claim.

* A **keep pod** is on each node with a holder. Its annotations stop both autoscalers from removing the node.
* An **ask pod** stands for a missing node. It fits only on a node without another placeholder, so the
  autoscaler has to add one.

Their node group is the controller, so they go with it, and `kubectl drain` needs no --force.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from hashlib import sha256
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.node_groups import NodeGroup
from sharing_affinity.api.resources import Amounts
from sharing_affinity.api.selectors import NodeSelector

NAMESPACE: Final = "sharing-affinity-placeholders"
IMAGE: Final = "registry.k8s.io/pause:3.10"
PRIORITY_CLASS: Final = "sharing-affinity-placeholder"
"""Has the value -1 and never preempts. Cluster Autoscaler would ignore pods below -10."""
GROUP_LABEL: Final = f"{names.GROUP}/node-group"
ROLE_LABEL: Final = f"{names.GROUP}/placeholder"
KEEP: Final = "keep"
ASK: Final = "ask"
_PROTECTION: Final = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}
_LONGEST_NAME: Final = 253


class Wish(NamedTuple):
    """A missing node. ``nodes`` narrows the selector of the group, and ``requests`` have to fit on it."""

    nodes: NodeSelector | None
    requests: Amounts


@dataclass(frozen=True, slots=True)
class Placeholders:
    """Makes the pods of one installation."""

    namespace: str = NAMESPACE
    image: str = IMAGE

    def keep_pod(self, group: NodeGroup, node: str) -> dict[str, Any]:
        name = f"{group.name}-{KEEP}-{node}"
        if len(name) > _LONGEST_NAME:
            name = f"{group.name}-{KEEP}-{sha256(node.encode()).hexdigest()}"
        return self._pod(group, name, KEEP, {}, nodeName=node, tolerations=[{"operator": "Exists"}])

    def ask_pod(self, group: NodeGroup, number: int, wish: Wish) -> dict[str, Any]:
        others = {"matchExpressions": [{"key": ROLE_LABEL, "operator": "Exists"}]}
        apart = [{"topologyKey": "kubernetes.io/hostname", "labelSelector": others}]
        affinity: dict[str, Any] = {"podAntiAffinity": _required(apart)}
        if wish.nodes is not None:
            terms = [{"matchExpressions": list(map(_stated, term.expressions))} for term in wish.nodes.terms]
            affinity["nodeAffinity"] = _required({"nodeSelectorTerms": terms})
        return self._pod(
            group,
            ask_name(group, number),
            ASK,
            _resources(wish.requests) if group.sizes_nodes else {},
            nodeSelector=dict(group.node_selector),
            tolerations=list(map(_stated, group.tolerations)),
            affinity=affinity,
        )

    def _pod(
        self, group: NodeGroup, name: str, role: str, resources: dict[str, Any], **placement: object
    ) -> dict[str, Any]:
        owner = {"apiVersion": names.API_VERSION, "kind": names.NODE_GROUP_KIND, "name": group.name}
        container = {
            "name": "pause",
            "image": self.image,
            "resources": resources,
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            },
        }
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "namespace": self.namespace,
                "name": name,
                "labels": {GROUP_LABEL: group.name, ROLE_LABEL: role},
                "annotations": dict(_PROTECTION),
                "ownerReferences": [{**owner, "uid": group.meta.uid, "controller": True}],
            },
            "spec": {
                "containers": [container],
                "priorityClassName": PRIORITY_CLASS,
                "terminationGracePeriodSeconds": 0,
                "automountServiceAccountToken": False,
                "enableServiceLinks": False,
                # The image names the user. OpenShift would refuse a number here.
                "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
                **placement,
            },
        }


def ask_name(group: NodeGroup, number: int) -> str:
    """Ask pods are numbered, so that a request that is repeated creates no second pod."""
    return f"{group.name}-{ASK}-{number}"


def _required(rule: object) -> dict[str, object]:
    return {"requiredDuringSchedulingIgnoredDuringExecution": rule}


def _stated(view: Any) -> dict[str, Any]:
    """The JSON of a requirement or toleration, without empty fields."""
    fields = asdict(view).items()
    return {name: list(value) if isinstance(value, tuple) else value for name, value in fields if value}


def _resources(requests: Amounts) -> dict[str, Any]:
    amounts = {name: f"{amount}m" if name == "cpu" else str(amount) for name, amount in requests.items()}
    # The API server requires limits for resources that cannot be overcommitted.
    limits = {
        name: amount for name, amount in amounts.items() if "/" in name or name.startswith("hugepages-")
    }
    return {field: value for field, value in (("requests", amounts), ("limits", limits)) if value}
