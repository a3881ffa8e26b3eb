"""The SharingAffinityNodeGroups, and the pods that are labelled as their placeholders."""

from __future__ import annotations

from sharing_affinity.api import Pod
from sharing_affinity.api.node_groups import NodeGroup, parse_node_group
from sharing_affinity.api.placeholders import GROUP_LABEL
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.types import Changes, PodKey


class NodeGroupTracker:
    def __init__(self) -> None:
        self.groups: dict[str, NodeGroup] = {}
        self.placeholders: dict[PodKey, Pod] = {}
        """Anybody can set the label, so readers have to check the namespace."""

    def route(self) -> Route:
        return Route(parse_node_group, self._apply, self._remove)

    def _apply(self, group: NodeGroup, _now: float) -> Changes:
        before = self.groups.get(group.name)
        self.groups[group.name] = group
        return _other_classes(group.device_classes ^ (before.device_classes if before else frozenset()))

    def _remove(self, key: tuple[str, str], _now: float) -> Changes:
        before = self.groups.pop(key[1], None)
        return _other_classes(before.device_classes if before else frozenset())

    def follow(self, key: PodKey, pod: Pod | None) -> None:
        """A pod has changed. None: it is gone."""
        if pod is not None and GROUP_LABEL in pod.labels and not pod.finished:
            self.placeholders[key] = pod
        else:
            self.placeholders.pop(key, None)


def _other_classes(classes: frozenset[str]) -> Changes:
    """Whether a group names a class decides what its pods are told while it has no device."""
    return Changes(frozenset(map(hints.device_class, classes)))
