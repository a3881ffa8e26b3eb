"""The nodes and their pods, as the filters of a pod see them. A plan works on a fork with further nodes."""

from collections.abc import Generator, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.storage import CSINode
from sharing_affinity.nodes.callbacks import weakly
from sharing_affinity.nodes.census import Census
from sharing_affinity.nodes.topology import Neighbours
from sharing_affinity.nodes.usage import Usage
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.pod_volumes import PodVolumes

_STEP: Final = 100
"""Nodes to copy in one step. Ten times as many volumes take as long."""


@dataclass(frozen=True, slots=True)
class Population:
    nodes: dict[str, Node]
    usage: Usage
    census: Census
    storage: Inventory
    extended: Mapping[str, str]
    """Extended resources that DeviceClasses map to devices, with the class."""

    def neighbours(self, pod: Pod) -> Neighbours:
        return Neighbours(pod, self.usage, self.nodes, self.census)

    def volumes(self, pod: Pod) -> PodVolumes | None:
        """Prepare the checks of one decision. ``None``: no volume of the pod matters."""
        return PodVolumes(pod, self.storage) if _has_volumes(pod) else None

    def concerns(self, pod: Pod) -> bool:
        """Whether other pods can keep a pod off a node by more than the resources and ports that they use."""
        if pod.pod_affinity or pod.pod_anti_affinity or pod.spread or _has_volumes(pod):
            return True
        return self.usage.is_repelling and any(
            rule.weight is None for rule, _ in self.census.rules_about(pod)
        )

    def fork(self, *, whole: bool) -> Generator[None, None, Population]:
        """Make a copy in steps. Unless it is ``whole``, it starts empty, which does for pods that this
        population does not concern."""
        nodes, usage = dict(self.nodes) if whole else {}, Usage()
        census = Census(usage, nodes, dict(self.census.namespaces))
        census.version = self.census.version
        usage.followers.append(weakly(census.pod_counted))
        storage = self.storage.fork(nodes, usage.volume_users)
        for index, name in enumerate(tuple(nodes), 1):
            for pod in self.usage.load(name).pods.values():
                usage.assign(pod, name)
            if index % _STEP == 0:
                yield
        if whole:
            for index, volume in enumerate(tuple(storage.volumes.values()), 1):
                storage.supply.add(volume)
                if index % (10 * _STEP) == 0:
                    yield
        return Population(nodes, usage, census, storage, self.extended)

    # Only for a fork. Events change the population of the cluster.

    def attach(self, node: Node, drivers: CSINode | None) -> None:
        """Give a node that does not exist the CSI drivers of another, and room for any volume."""
        self.storage.planned.add(node.name)
        if drivers is not None:
            self.storage.csi_nodes[node.name] = drivers

    def add_node(self, node: Node, pods: Iterable[Pod]) -> None:
        self.nodes[node.name] = node
        self.census.node_changed(node.name, None, node)
        for pod in pods:
            self.usage.assign(pod, node.name)

    def remove_node(self, node: Node) -> None:
        for key in tuple(self.usage.load(node.name).pods):
            self.usage.drop(key)
        self.census.node_changed(node.name, self.nodes.pop(node.name), None)
        self.storage.csi_nodes.pop(node.name, None)


def _has_volumes(pod: Pod) -> bool:
    return bool(pod.volumes) or any(pod.storage)
