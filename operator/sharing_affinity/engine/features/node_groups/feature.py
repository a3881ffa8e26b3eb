"""Connects node groups to the engine's hooks. The feature is on while a SharingAffinityNodeGroup exists."""

from collections.abc import Iterator, Sequence
from math import inf
from typing import override

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.sharing.node_groups import NodeGroup, parse_node_group
from sharing_affinity.api.sharing.placeholders import BLOCK, GROUP_LABEL, KEEP, ROLE_LABEL
from sharing_affinity.engine.extension_points import Feature
from sharing_affinity.engine.features.node_groups.node_holders import has_holder
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.types import Changes, PodKey
from sharing_affinity.nodes.callbacks import weakly


def is_placeholder(pod: Pod) -> bool:
    """Check whether a pod has the label of a node group's placeholder, and has not finished.

    Any user can set the label, so callers have to check the namespace.
    """
    return GROUP_LABEL in pod.labels and not pod.finished


class NodeGroups(Feature):
    """The SharingAffinityNodeGroups, and their placeholders."""

    def __init__(self, state: AutoscalingHandle) -> None:
        self.state = state
        self.groups: dict[str, NodeGroup] = {}
        self._placeholders: dict[PodKey, Pod] = {}
        self.route = Route(parse_node_group, weakly(self._apply), weakly(self._remove))

    @override
    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        if pod is not None and is_placeholder(pod):
            self._placeholders[pod.key] = pod
        elif before is not None:
            self._placeholders.pop(before.key, None)

    @override
    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether a node group for the DeviceClass of these pending pods is getting a node.

        A requested node counts until it is overdue, whichever pod it is for. With ``is_new``, any such group
        counts that is not paused, because it may soon request one.
        """
        requests = (request for claim in self.state.open_claims(pods[0]) for request in claim.requests)
        classes = {spec.device_class for request in requests for _, spec in request.alternatives()}
        return any(
            (group.asked_nodes and not group.overdue) or (is_new and now >= group.pause.until)
            for group in self.groups.values()
            if group.device_classes & classes
        )

    @override
    def released_nodes(self) -> Iterator[str]:
        """Yield the nodes that still have holders, but that their group lets the autoscaler remove.

        Such a node has a block pod and no keep pod. A tenant can forge a block pod, but cannot remove a keep
        pod.
        """
        for group in (one for one in self.groups.values() if one.consolidates):
            blocked = {pod.node_name for pod in self.placeholders(group.name, BLOCK)}
            if blocked:
                blocked -= {pod.node_name for pod in self.placeholders(group.name, KEEP)}
            for node in filter(None, map(self.state.nodes.get, blocked)):
                is_member = node.labels.items() >= group.node_selector.items()
                if is_member and has_holder(self.state, group, node.name, inf):
                    yield node.name

    def placeholders(self, group: str, role: str) -> list[Pod]:
        """List the pods that are labelled as placeholders of a group with a role, in any namespace."""
        own = (pod for pod in self._placeholders.values() if pod.labels[GROUP_LABEL] == group)
        return [pod for pod in own if pod.labels.get(ROLE_LABEL) == role]

    def orphans(self, namespace: str) -> list[Pod]:
        """List the placeholder pods in a namespace whose node group no longer exists."""
        ours = (pod for key, pod in self.state.pods.items() if key[0] == namespace and is_placeholder(pod))
        return [pod for pod in ours if pod.labels[GROUP_LABEL] not in self.groups]

    def _apply(self, group: NodeGroup, _now: float) -> Changes:
        if not self.groups:
            self._placeholders = {key: pod for key, pod in self.state.pods.items() if is_placeholder(pod)}
            self.state.switch(self, on=True)
        self.groups[group.name] = group
        return self._announce()

    def _remove(self, key: tuple[str, str], _now: float) -> Changes:
        if self.groups.pop(key[1], None) is not None and not self.groups:
            self.state.switch(self, on=False)
            self._placeholders = {}
        return self._announce()

    def _announce(self) -> Changes:
        """Tell the engine which DeviceClasses will get devices from a node group.

        Pods of such a class then wait for the operator, even while no such device exists.
        """
        groups = sorted(self.groups.items(), reverse=True)
        found = ((one, name) for name, group in groups for one in group.device_classes)
        awaited = {one: Cause.NO_GROUP_DEVICE(device_class=one, group=name) for one, name in found}
        return self.state.await_classes(awaited)
