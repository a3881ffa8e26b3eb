"""Counts the reserve of unused devices, which default spreading and preferred keys leave to other settings.

Only devices that the pod could get count. The index has sums over all matching devices, so the others are
subtracted: those on nodes that are down, exclude the pod or are too small, and devices that are tainted or
too small.

The reserve is the share `--clean-reserve` of these devices. If packing always won, all values of a preferred
key would mix on one device. If the preference always won, it would lock the last clean devices, and pods with
other required values would wait. Pools without required keys and `shareWithin` have no locks, and need no
reserve.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from sharing_affinity.api import Node, Pod, RequestSpec
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.api.dra.taints import Taint
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.engine.placement.candidates.node_order import allowed_nodes
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.node_index import NodeIndex, Place, has_room
from sharing_affinity.nodes import static_reason
from sharing_affinity.nodes.node_fit import NodeFit

_FEW: Final = 100
"""If a pod's selectors allow at most this many nodes, their devices are counted node by node."""


@dataclass(frozen=True)
class _Exclusion:
    """A key that groups the nodes which are down, or which a pod's own rules exclude.

    The rules are its node selector, node affinity, tolerations and required node features. Pods with the same
    rules have equal keys, and share the cached group.
    """

    selector: frozenset[tuple[str, str]]
    affinity: NodeSelector | None
    tolerations: tuple[PodToleration, ...]
    features: frozenset[str]
    pod: Pod = field(compare=False)

    def group_of(self, node: Node) -> bool | None:
        return True if node.is_down or static_reason(self.pod, node) else None


@dataclass(frozen=True)
class _Allocatable:
    """A key that groups the nodes with equal allocatable resources."""

    def group_of(self, node: Node) -> frozenset[tuple[str, int]]:
        return frozenset(node.allocatable.items())


def keeps_clean(state: ClusterState, pod: Pod, spec: RequestSpec, where: NodeIndex, taken: int) -> bool:
    """Check that enough of a request's devices would stay clean after ``taken`` more locks.

    Enough is the fraction --clean-reserve of the matching devices that the pod could use.
    """
    devices, clean = usable_devices(state, NodeFit(pod, state.population, {}), spec, where)
    return devices > 0 and (clean - taken) / devices >= state.options.clean_reserve


def usable_devices(state: ClusterState, fit: NodeFit, spec: RequestSpec, where: NodeIndex) -> tuple[int, int]:
    """Count the devices that a request could get if they were free, and the clean ones among them."""
    if not where.remote and (names := few_usable_nodes(state, fit)) is not None:
        usable = [_usable(place, spec) for _, place in _places(where, names)]
        return sum(count for count, _ in usable), sum(count for _, count in usable)
    return _without_unusable(where, spec, unusable_nodes(state, fit))


def few_usable_nodes(state: ClusterState, fit: NodeFit) -> list[str] | None:
    """List the nodes that a pod could use if they were empty. Returns None unless it selects few nodes."""
    only, _ = allowed_nodes(state, pod := fit.pod, ())
    if only is None or len(only) > _FEW:
        return None
    nodes = (node for node in map(state.nodes.get, only) if node and node.name not in state.down_nodes)
    return [node.name for node in nodes if not (static_reason(pod, node) or fit.shortage(node))]


def unusable_nodes(state: ClusterState, fit: NodeFit) -> Iterator[str]:
    """Iterate over the nodes that a pod could not use even if they were empty."""
    groups, pod = state.surroundings.census.groups, fit.pod
    rules = frozenset(pod.node_selector.items()), pod.node_affinity, pod.tolerations, pod.features
    alike = groups.by(_Allocatable()).values()
    small = [names for names in alike if fit.shortage(state.nodes[names[0]])]
    return chain(groups.by(_Exclusion(*rules, pod)).get(True, ()), *small)


def _without_unusable(where: NodeIndex, spec: RequestSpec, excluding: Iterable[str]) -> tuple[int, int]:
    barred = dict(_places(where, excluding))
    devices = sum(t.devices for t in where.tallies.values()) - sum([p.devices for p in barred.values()])
    clean = sum(t.clean for t in where.tallies.values()) - sum([p.clean_devices for p in barred.values()])
    for (total, tainted), pools in where.alike.items():
        if tainted or not has_room(dict(total), spec.capacity):
            for place in map(where.places.__getitem__, pools - barred.keys()):
                usable, usable_clean = _usable(place, spec)
                devices, clean = devices - place.devices + usable, clean - place.clean_devices + usable_clean
    return devices, clean


def _places(where: NodeIndex, nodes: Iterable[str]) -> Iterator[tuple[tuple[str, str], Place]]:
    pools = [(s.pool.driver, s.pool.name) for name in where.nodes.among(nodes) for s in where.stocks[name]]
    return zip(pools, map(where.places.__getitem__, pools), strict=True)


def _usable(place: Place, spec: RequestSpec) -> tuple[int, int]:
    """Count the devices of a pool that a request could get, and the unused devices among them."""
    if not has_room(place.total, spec.capacity):
        return 0, 0
    repelling = [is_clean for taints, is_clean in place.tainted if repel(taints, spec)]
    return place.devices - len(repelling), place.clean_devices - sum(repelling)


def repel(taints: Iterable[Taint], spec: RequestSpec) -> bool:
    """Check whether a device request fails to tolerate one of these device taints."""
    return not all(any(one.tolerates(taint) for one in spec.tolerations) for taint in taints)
