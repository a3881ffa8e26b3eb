"""Keeps *samples*: models of a group's new nodes, copied from the nodes that the group has or had.

There is one sample for each instance type and zone, and one for each set of constraints that none of these
meets. Samples outlive their nodes. So a group grows from zero by the right number, and a pod that did not fit
on a node does not ask for it again. A change of the group's spec forgets them.

A node from which a driver has withdrawn devices is no sample for the pods of this driver.

Samples are not stored. So after a restart of all replicas at zero nodes, one node has to start before the
others are asked for. A node template in the group would go out of date.
"""

from collections.abc import Generator, Hashable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import MetadataSlice, Node, Pod, ResourceSlice
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.core.storage import CSINode
from sharing_affinity.api.parsing.meta import ObjectMeta
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine.features.node_groups.constraints import Constraints, first_met
from sharing_affinity.engine.features.node_groups.group_nodes import (
    is_leaving,
    members,
    own_pools,
    room_beside,
    usable_devices,
)
from sharing_affinity.engine.features.node_groups.node_holders import is_overhead
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.state.devices.fill import model_of
from sharing_affinity.engine.state.devices.withdrawals import unpublished
from sharing_affinity.nodes import Load
from sharing_affinity.nodes.domains import HOSTNAME, ZONE

INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
_PASSING_TAINTS: Final = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "karpenter.sh/")
_NEW: Final = "new node"
_REMEMBERED: Final = 64
"""Maximum number of a group's samples by instance type and zone, and also of those by constraints."""
_STEP: Final = 100
"""Nodes to look at in one step."""


@dataclass(frozen=True, slots=True, eq=False)
class Equipment:
    """The devices of a sample node: its slices, and the shares that its DaemonSet and static pods hold.

    ``devices`` counts the usable devices. ``lacking`` has the drivers that no longer publish a device which
    another pod holds.
    """

    slices: tuple[ResourceSlice, ...]
    metadata: tuple[MetadataSlice, ...]
    held: tuple[tuple[DeviceId, Hold], ...]
    devices: int
    lacking: frozenset[str]


@dataclass(frozen=True, eq=False)
class Sample:
    """The model of a new node: a real node as it is just after its start. ``origin`` is that node's UID."""

    node: Node
    overhead: tuple[Pod, ...]
    equipment: Equipment
    origin: str
    csi_node: CSINode | None

    def new_node(self, name: str) -> tuple[Node, list[Pod]]:
        """Return a new node like this sample, and its DaemonSet and static pods."""
        names = ((pod, replace(pod.meta, name=f"{pod.meta.name} on {name}")) for pod in self.overhead)
        return renamed(self.node, name), [replace(pod, meta=meta, node_name=name) for pod, meta in names]

    @cached_property
    def load(self) -> Load:
        load = Load()
        for pod in self.overhead:
            load.add(pod)
        return load

    @cached_property
    def room(self) -> Amounts:
        """The resources of a new node that remain beside its DaemonSet and static pods."""
        return room_beside(self.node, self.load)


def renamed(node: Node, name: str) -> Node:
    return replace(node, meta=ObjectMeta("", name, name, ""), labels={**node.labels, HOSTNAME: name})


def blank(labels: Mapping[str, str]) -> Node:
    """Return a stand-in for a new node of which only these labels are known."""
    return Node(ObjectMeta("", _NEW, _NEW, ""), {**labels, HOSTNAME: _NEW}, (), False, {})


class Samples:
    """The models for the new nodes of one node group.

    A group without a name stands for all nodes of the cluster, and has no keep pods. Its samples also differ
    by CPUs and by device model, because such nodes often have no instance type.
    """

    def __init__(self, state: AutoscalingHandle, group: NodeGroup) -> None:
        self._state, self.group = state, group
        self._by_type: dict[tuple[Hashable, str], Sample] = {}
        self._by_constraints: dict[Constraints, Sample] = {}
        self._equipped: list[Node] = []
        """The nodes with devices at the last refresh, the best first."""
        self._common: list[Sample] = []
        self._found: dict[Constraints, list[Sample]] = {}

    def refresh(self) -> Generator[None]:
        state = self._state
        ranked: list[tuple[tuple[bool, int, int, str], Hashable, Node]] = []
        for index, node in enumerate(members(state, self.group), 1):
            if index % _STEP == 0:
                yield
            if state.nodes.get(node.name) is None:
                continue
            pools = own_pools(state, node)
            if shared := usable_devices(pools, shared=True):
                # A node that is still starting lacks some of its drivers and DaemonSets.
                overhead = sum(map(is_overhead, state.population.usage.load(node.name).pods.values()))
                devices = shared + usable_devices(pools, shared=False)
                kind: Hashable = node.labels.get(INSTANCE_TYPE, "")
                if not self.group.name:
                    models = {(p.driver, model_of(p.devices[0].device) if p.devices else "") for p in pools}
                    kind = (kind, node.allocatable.get("cpu"), frozenset(models))
                ranked.append(((not is_leaving(node), devices, overhead, node.meta.created), kind, node))
        ranked.sort(key=lambda entry: entry[0], reverse=True)
        self._equipped = [node for _, _, node in ranked]
        best: dict[tuple[Hashable, str], Node] = {}
        for _, kind, node in ranked:
            best.setdefault((kind, node.labels.get(ZONE, "")), node)
        for key, node in list(best.items())[:_REMEMBERED]:
            self._learn(self._by_type, key, node)
        self._common, self._found = _by_size(self._by_type), {}

    def matching(self, constraints: Constraints) -> list[Sample]:
        """The samples whose labels meet the constraints, from small to large."""
        found = self._found.get(constraints)
        if found is None:
            found = [s for s in self._common if first_met(s.node.labels, constraints) is not None]
            if not found:
                for node in self._equipped:
                    if first_met(node.labels, constraints) is not None:
                        self._learn(self._by_constraints, constraints, node)
                        break
                found = [self._by_constraints[constraints]] if constraints in self._by_constraints else []
            self._found[constraints] = found
        return found

    def _learn[K](self, known: dict[K, Sample], key: K, node: Node) -> None:
        before = known.pop(key, None)
        sample = self._sample(node) if node.name in self._state.nodes else None
        if before is not None and (sample is None or _is_diminished(node, sample, before)):
            sample = before
        if sample is not None:
            known[key] = sample
        if len(known) > _REMEMBERED:
            del known[next(iter(known))]

    def _sample(self, node: Node) -> Sample | None:
        state = self._state
        pools = own_pools(state, node)
        if not (shared := usable_devices(pools, shared=True)):
            return None
        overhead = tuple(filter(is_overhead, state.population.usage.load(node.name).pods.values()))
        held = tuple(self._held_by(overhead))
        withdrawn = {(*pool.id, name) for pool in pools for name in unpublished(state.ledger, pool.id, pool)}
        equipment = Equipment(
            tuple(member for pool in pools for member in pool.members),
            tuple(member for pool in pools for member in state.pool_cache.metadata_of(pool.id)),
            held,
            shared + usable_devices(pools, shared=False),
            frozenset(device[0] for device in withdrawn - {device for device, _ in held}),
        )
        # An ask pod has got to this node, so the taints that it does not tolerate will pass.
        taints = tuple(
            taint
            for taint in node.taints
            if not taint.key.startswith(_PASSING_TAINTS)
            and any(toleration.tolerates(taint) for toleration in self.group.tolerations)
        )
        allocatable = dict(node.allocatable)
        if self.group.name and "pods" in allocatable:
            allocatable["pods"] -= 1  # the keep pod
        uid, csi_node = node.meta.uid, state.population.storage.csi_nodes.get(node.name)
        new = replace(node, taints=taints, unschedulable=False, allocatable=allocatable)
        return Sample(renamed(new, f"{_NEW} {uid}"), overhead, equipment, uid, csi_node)

    def _held_by(self, pods: Iterable[Pod]) -> Iterable[tuple[DeviceId, Hold]]:
        uids = dict.fromkeys(claim.meta.uid for pod in pods for claim in self._state.claims_of(pod))
        return (held for uid in uids for held in self._state.ledger.holds_of(uid))


def _is_diminished(node: Node, sample: Sample, before: Sample) -> bool:
    """Check whether a node's new sample is worse than the one ``before``, which should then stay.

    That is so if the node is shutting down, has lost devices, or no longer publishes devices in use.
    """
    lost_devices = sample.origin == before.origin and sample.equipment.devices < before.equipment.devices
    return lost_devices or is_leaving(node) or sample.equipment.lacking > before.equipment.lacking


def _by_size(samples: Mapping[tuple[Hashable, str], Sample]) -> list[Sample]:
    """Return the samples from small to large.

    Samples of one instance type share the best equipment, so that their devices are searched only once.
    """
    best: dict[Hashable, Equipment] = {}
    for (kind, _), sample in samples.items():
        if kind not in best or sample.equipment.devices >= best[kind].devices:
            best[kind] = sample.equipment

    def size(sample: Sample) -> tuple[int, int, int, str]:
        amounts, zone = sample.node.allocatable, sample.node.labels.get(ZONE, "")
        return amounts.get("cpu", 0), amounts.get("memory", 0), sample.equipment.devices, zone

    return sorted((replace(sample, equipment=best[kind]) for (kind, _), sample in samples.items()), key=size)
