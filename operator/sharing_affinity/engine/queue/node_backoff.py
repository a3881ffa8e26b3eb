"""The nodes of deallocated claims.

1. During a cool-down the claim can only be allocated on the same node. kube-scheduler may still be binding a
   pod there, and uses any allocation that it finds on the claim, without checking the node again.
2. kube-scheduler deallocates a claim if the pod does not fit on the node after all. Then the pod avoids the
   node for a while, longer each time.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from sharing_affinity.api import Pod
from sharing_affinity.engine.types import Options, PodKey


@dataclass(frozen=True, slots=True)
class Cleared:
    """A claim that was deallocated while ``pods`` (their UIDs) may have been on the way to its node."""

    node: str
    until: float
    pods: frozenset[str]


@dataclass(frozen=True, slots=True)
class Exclusion:
    """A node that a pod avoids until some time."""

    node: str
    until: float
    times: int


class NodeBackoff:
    """Deallocated claims by UID, and the excluded nodes of each pod."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self.cleared: dict[str, Cleared] = {}
        self._exclusions: dict[tuple[PodKey, str], dict[str, Exclusion]] = {}

    def clear(self, claim_uid: str, node: str, pods: frozenset[str], now: float) -> None:
        """A claim on this node was deallocated: begin its cool-down, which ends at once with these pods."""
        self.cleared[claim_uid] = Cleared(node, now + self._options.cool_down, pods)

    def pod_ended(self, claim_uid: str, pod_uid: str) -> None:
        """End the cool-down of a claim if no other pod can be on the way to its node."""
        cleared = self.cleared.get(claim_uid)
        if cleared is None or pod_uid not in cleared.pods:
            return
        left = cleared.pods - {pod_uid}
        if left:
            self.cleared[claim_uid] = replace(cleared, pods=left)
        else:
            del self.cleared[claim_uid]

    def exclude(self, pod: Pod, node: str, now: float) -> None:
        """Exclude a node for a pod, longer each time."""
        mine = self._exclusions.setdefault((pod.key, pod.meta.uid), {})
        times = mine[node].times + 1 if node in mine else 1
        until = now + self._options.exclusion * min(2 ** (times - 1), 16)
        mine[node] = Exclusion(node, until, times)

    def of(self, pod: Pod) -> dict[str, Exclusion]:
        """The nodes that a pod avoids or avoided."""
        return self._exclusions.get((pod.key, pod.meta.uid), {})

    def forget_pod(self, pod: Pod) -> None:
        self._exclusions.pop((pod.key, pod.meta.uid), None)
