"""Tracks the PodGroups of the cluster, and which of their pods are schedulable or placed."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from sharing_affinity.api import Pod
from sharing_affinity.api.core.pod_groups import PodGroup
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.types import Changes, PodKey

type GroupKey = tuple[str, str]


def group_key(pod: Pod) -> GroupKey:
    return (pod.meta.namespace, pod.group)


@dataclass(slots=True)
class Members:
    arrived: dict[PodKey, None] = field(default_factory=dict)
    ready: set[PodKey] = field(default_factory=set)
    """Live pods without scheduling gates, whose claims exist."""
    placed: set[PodKey] = field(default_factory=set)
    """The ``ready`` pods that have a node, or an allocation for each claim."""
    refused: bool = False
    """Whether the last plan found no room for the gang."""


class PodGroups:
    """Tracks the PodGroups, and which of their pods are schedulable or placed.

    `PodTracker` reports the pods.
    """

    def __init__(self) -> None:
        self._groups: dict[GroupKey, PodGroup] = {}
        self._members: dict[GroupKey, Members] = {}

    def __iter__(self) -> Iterator[PodGroup]:
        return iter(self._groups.values())

    def apply(self, group: PodGroup, _now: float) -> Changes:
        key = (group.meta.namespace, group.meta.name)
        before, self._groups[key] = self._groups.get(key), group
        if before is not None and before == replace(group, meta=before.meta):
            return Changes()
        return Changes(frozenset({hints.pod_group(*key)}))

    def remove(self, key: GroupKey, _now: float) -> Changes:
        self._groups.pop(key, None)
        return Changes(frozenset({hints.pod_group(*key)}))

    def note(self, pod: Pod, *, ready: bool, placed: bool) -> Hints:
        """Record whether a member of a PodGroup is schedulable and placed.

        Returns the queueing hints for the other members.
        """
        key = group_key(pod)
        members = self._members.setdefault(key, Members())
        changed = ready != (pod.key in members.ready)
        for pods, belongs in ((members.ready, ready), (members.placed, ready and placed)):
            if belongs:
                pods.add(pod.key)
            else:
                pods.discard(pod.key)
        members.arrived[pod.key] = None
        return frozenset({hints.members(*key)} if changed else ())

    def forget(self, pod: Pod) -> Hints:
        given = self.note(pod, ready=False, placed=False)
        arrived = self.members(pod).arrived
        del arrived[pod.key]
        if not arrived:
            del self._members[group_key(pod)]
        return given

    def of(self, pod: Pod) -> PodGroup | None:
        return self._groups.get(group_key(pod)) if pod.group else None

    def members(self, pod: Pod) -> Members:
        return self._members.get(group_key(pod)) or Members()

    def needed(self, pod: Pod) -> int:
        """Return the minCount of a pod's gang while too few members are placed. Otherwise 0."""
        group = self.of(pod)
        if group is None or pod.node_name or len(self.members(pod).placed) >= group.min_count:
            return 0
        return group.min_count

    def is_stuck(self, pod: Pod) -> bool:
        """Check whether the pod's gang lacks members or room."""
        needed = self.needed(pod)
        return bool(needed) and (self.members(pod).refused or len(self.members(pod).ready) < needed)
