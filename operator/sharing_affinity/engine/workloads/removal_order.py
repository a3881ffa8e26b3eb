"""The deterministic part of the order in which the controller of a Deployment removes old pods.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/controller_utils.go
"""

from sharing_affinity.api import Pod


def removal_key(pod: Pod, replica_set_age: str, cost: int) -> tuple[bool, str, str, int, int]:
    """Return the sort key for the order in which a Deployment removes its old pods.

    Pods that are unbound or not ready go first. Then the oldest ReplicaSet is emptied.
    """
    return is_serving(pod), replica_set_age, pod.controller, health(pod), cost


def is_serving(pod: Pod) -> bool:
    return bool(pod.node_name) and pod.ready


def health(pod: Pod) -> int:
    """Rank a pod from 0 (unbound) to 4 (running and ready)."""
    return {"Pending": 1, "Unknown": 2}.get(pod.phase, 3 + pod.ready) if pod.node_name else 0
