"""The pods that use each PersistentVolumeClaim, among those that count on a node."""

from collections.abc import Callable

from sharing_affinity.api import Pod

type Key = tuple[str, str]


def claim_keys(pod: Pod) -> list[Key]:
    """List the PersistentVolumeClaims of a pod, with those of its ephemeral volumes."""
    generated = (f"{pod.meta.name}-{volume}" for volume in pod.storage.ephemeral)
    return [(pod.meta.namespace, name) for name in dict.fromkeys((*pod.volumes, *generated))]


class VolumeUsers:
    """By claim, the node of each pod. ``coming`` has the pods that are not bound yet."""

    def __init__(self) -> None:
        self.bound: dict[Key, dict[Key, str]] = {}
        self.coming: dict[Key, dict[Key, str]] = {}
        self.on_coming: Callable[[Key], None] = lambda _claim: None
        """Called when the coming pods of a claim have changed."""

    def count(self, pod: Pod, node: str) -> None:
        """Count a pod on a node. An empty name removes the pod, which must be the view that was counted."""
        if not pod.volumes and not pod.storage.ephemeral:
            return
        users = self.bound if pod.node_name else self.coming
        for claim in claim_keys(pod):
            if node:
                users.setdefault(claim, {})[pod.key] = node
            else:
                del users[claim][pod.key]
                if not users[claim]:
                    del users[claim]
            if not pod.node_name:
                self.on_coming(claim)
