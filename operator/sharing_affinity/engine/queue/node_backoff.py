"""Restricts the nodes that a claim and its pods can get after a deallocation.

1. During a cool-down the claim can only be allocated on the same node. kube-scheduler may still be binding a
   pod there, and uses any allocation that it finds on the claim, without checking the node again.
2. kube-scheduler deallocates a claim if the pod does not fit on the node after all. Then the pod avoids the
   node for a while, longer each time. After a failed binding condition the first pause is short, because the
   next attempt on the same device may succeed.

:mod:`follow_ups` ends a cool-down early. :mod:`revocable` extends the cool-down of a claim that was
deallocated for a pod of higher priority.
"""

from dataclasses import dataclass, replace

from sharing_affinity.api import Pod
from sharing_affinity.engine import durations
from sharing_affinity.engine.types import Options, PodKey


@dataclass(frozen=True, slots=True)
class Cleared:
    """A claim that was deallocated while ``pods`` (their UIDs) may have been on the way to its node."""

    node: str
    until: float
    pods: frozenset[str]
    version: str = ""
    """The first resourceVersion that showed the claim without the allocation."""
    gave_way_at: float | None = None


@dataclass(frozen=True, slots=True)
class Exclusion:
    """A node that a pod avoids ``until`` a time. ``times`` counts how often it was excluded for the pod."""

    node: str
    until: float
    times: int


class NodeBackoff:
    """Tracks the cool-downs of deallocated claims, and the nodes that each pod has to avoid for a while."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self.cleared: dict[str, Cleared] = {}
        self.told: dict[PodKey, str] = {}
        """Waiting pods whose refusal said that kube-scheduler cleared a claim, with that resourceVersion."""
        self._exclusions: dict[tuple[PodKey, str], dict[str, Exclusion]] = {}

    def clear(self, claim_uid: str, node: str, pods: frozenset[str], now: float, version: str = "") -> None:
        """Begin the cool-down of a claim that was deallocated on this node.

        It ends early if all ``pods`` end.
        """
        self.cleared[claim_uid] = Cleared(node, now + self._options.cool_down, pods, version)

    def give_way(self, claim_uid: str, node: str, pods: frozenset[str], now: float, version: str) -> None:
        """Begin the cool-down of a claim that was deallocated for a pod of higher priority."""
        self.cleared[claim_uid] = Cleared(node, now + self._options.cool_down, pods, version, gave_way_at=now)

    def pod_ended(self, claim_uid: str, pod_uid: str) -> None:
        """Remove an ended pod from the cool-down of a claim, and end the cool-down with its last pod.

        No pod can then be bound to the claim's previous node.
        """
        cleared = self.cleared.get(claim_uid)
        if cleared is None or pod_uid not in cleared.pods:
            return
        left = cleared.pods - {pod_uid}
        if left:
            self.cleared[claim_uid] = replace(cleared, pods=left)
        else:
            del self.cleared[claim_uid]

    def exclude(self, pod: Pod, node: str, now: float, *, briefly: bool = False) -> None:
        """Keep a pod off a node for a while. The time doubles with each repetition, up to a limit.

        With ``briefly``, it starts from a much shorter time.
        """
        mine = self._exclusions.setdefault((pod.key, pod.meta.uid), {})
        times = mine[node].times + 1 if node in mine else 1
        usual = self._options.exclusion
        first = min(durations.BINDING_FAILURE_EXCLUSION, usual) if briefly else usual
        mine[node] = Exclusion(node, now + min(first * 2 ** min(times - 1, 16), 16 * usual), times)

    def allow(self, pod: Pod, node: str, now: float) -> None:
        """End the exclusion of a node for a pod. The next exclusion of that node still lasts longer."""
        mine = self.of(pod)
        if (exclusion := mine.get(node)) is not None:
            mine[node] = replace(exclusion, until=min(now, exclusion.until))

    def of(self, pod: Pod) -> dict[str, Exclusion]:
        """Return the current and past node exclusions of a pod, by node name."""
        return self._exclusions.get((pod.key, pod.meta.uid), {})

    def forget_pod(self, pod: Pod) -> None:
        self._exclusions.pop((pod.key, pod.meta.uid), None)
