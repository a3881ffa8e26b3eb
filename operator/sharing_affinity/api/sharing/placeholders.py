"""The three kinds of pause pods through which autoscalers see locks. None has a claim.

* A **keep pod** is on each node with a holder. Its annotations stop both autoscalers from removing the node.
* An **ask pod** stands for a missing node. It fits only on a node without another placeholder, so the
  autoscaler has to add one.
* A **block pod** keeps ask pods off a node that the autoscaler may remove. It has no holder, or its holders
  have room elsewhere.

Their node group is the controller, so they go with it, and `kubectl drain` needs no --force.

Both autoscalers understand pods without claims, also at zero nodes. Other ways fall short:

* A claim for a whole device needs a provider that describes devices.
* Karpenter ignores pods that avoid nodes by host name. Cluster Autoscaler copies labels into its template.
* CapacityBuffers, ProvisioningRequests and NodeClaims are off by default or serve one autoscaler, and keep no
  node.

A keep pod cannot replace a block pod. The idle node would stay, and could take the last place below the
autoscaler's own limit.
"""

from dataclasses import asdict, dataclass
from hashlib import sha256
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.api.sharing.node_groups import NodeGroup

NAMESPACE: Final = "sharing-affinity-placeholders"
IMAGE: Final = "registry.k8s.io/pause:3.10"
PRIORITY_CLASS: Final = "sharing-affinity-placeholder"
"""Has the value -1 and never preempts. Cluster Autoscaler would ignore pods below -10."""
GROUP_LABEL: Final = f"{names.GROUP}/node-group"
ROLE_LABEL: Final = f"{names.GROUP}/placeholder"
WISH_LABEL: Final = f"{names.GROUP}/wish"
"""Has the `Wish.mark` of an ask pod. Admission may change the spec, so the spec does not tell the wish."""
KEEP: Final = "keep"
ASK: Final = "ask"
BLOCK: Final = "block"
_PROTECTION: Final = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}
_NO_PROTECTION: Final = {
    # For Karpenter, a node is empty if it costs nothing to evict its pods.
    "controller.kubernetes.io/pod-deletion-cost": str(-(1 << 31) + 1),
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
}
_LONGEST_NAME: Final = 253


class Wish(NamedTuple):
    """A missing node. ``nodes`` narrows the selector of the group, and ``requests`` have to fit on it."""

    nodes: NodeSelector | None
    requests: Amounts

    def mark(self) -> str:
        return sha256(repr((self.nodes, sorted(self.requests.items()))).encode()).hexdigest()[:16]


@dataclass(frozen=True, slots=True)
class Placeholders:
    """Makes the pods of one installation."""

    namespace: str = NAMESPACE
    image: str = IMAGE
    zero_requests: bool = True
    """Whether pods state that they need no CPU and memory, so that a LimitRange gives them none."""

    def keep_pod(self, group: NodeGroup, node: str) -> dict[str, Any]:
        return self.pod_on(group, node, KEEP)

    def pod_on(self, group: NodeGroup, node: str, role: str) -> dict[str, Any]:
        """A keep pod or a block pod."""
        name = f"{group.name}-{role}-{node}"
        if len(name) > _LONGEST_NAME:
            name = f"{group.name}-{role}-{sha256(node.encode()).hexdigest()}"
        return self._pod(group, name, role, {}, nodeName=node, tolerations=[{"operator": "Exists"}])

    def ask_pod(self, group: NodeGroup, number: int, wish: Wish) -> dict[str, Any]:
        others = {"matchExpressions": [{"key": ROLE_LABEL, "operator": "Exists"}]}
        apart = [{"topologyKey": "kubernetes.io/hostname", "labelSelector": others}]
        affinity: dict[str, Any] = {"podAntiAffinity": _required(apart)}
        if wish.nodes is not None:
            terms = [{"matchExpressions": list(map(_stated, term.expressions))} for term in wish.nodes.terms]
            affinity["nodeAffinity"] = _required({"nodeSelectorTerms": terms})
        pod = self._pod(
            group,
            ask_name(group, number),
            ASK,
            wish.requests if group.sizes_nodes else {},
            nodeSelector=dict(group.node_selector),
            tolerations=list(map(_stated, group.tolerations)),
            affinity=affinity,
        )
        pod["metadata"]["labels"][WISH_LABEL] = wish.mark()
        return pod

    def _pod(
        self, group: NodeGroup, name: str, role: str, requests: Amounts, **placement: object
    ) -> dict[str, Any]:
        owner = {"apiVersion": names.API_VERSION, "kind": names.NODE_GROUP_KIND, "name": group.name}
        container = {
            "name": "pause",
            "image": self.image,
            "resources": _resources({"cpu": 0, "memory": 0, **requests} if self.zero_requests else requests),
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
                "annotations": dict(_NO_PROTECTION if role == BLOCK else _PROTECTION),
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
    # The default limit of a LimitRange may be below the request, and the API server would refuse that.
    limits = {name: amount for name, amount in amounts.items() if requests[name]}
    return {field: value for field, value in (("requests", amounts), ("limits", limits)) if value}
