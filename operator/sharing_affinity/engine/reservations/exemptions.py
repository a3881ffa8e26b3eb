"""The claims that do not count for a lock limit, because their pods have to be replaced elsewhere.

A claim is exempt on a cordoned device, unless it tolerates the cordon. It is also exempt if each of its
unfinished pods

* is on a cordoned node, and does not tolerate that,
* is on a lost node (down or deleted), and its grace period is over, or
* has no node yet, and cannot be bound to the lost node of its allocation.

No tenant can take a node or a device out of service. But a tenant can cause a scale-down, in which Cluster
Autoscaler cordons the node; that exemption ends with the node's pods. A claim that was allocated on a node
which was out of service already is not exempt. That test reads only fields which a tenant cannot write, so it
also holds if the claim is handed to another pod.

Exemptions follow from the objects and the time. They are derived at events, and only for drivers with limits.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Ledger
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Allocation, Claim, Node, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.core.nodes import DOWN_TAINTS
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hints
from sharing_affinity.engine.types import PodKey, PoolId
from sharing_affinity.engine.workloads.objects import WorkloadObjects
from sharing_affinity.nodes.fit import UNSCHEDULABLE_TAINT, is_repelled

KEPT: Final = "kept"
"""The UID of the holds that stand for reserved shares during a search."""

type _ClaimKey = tuple[str, str]


class Exemption(NamedTuple):
    """Says that a namespace's claims on a device do not count for its lock limit from the time ``since``."""

    since: float
    workloads: frozenset[Ref]
    """The workloads whose pods use these claims."""
    awaits_eviction: bool
    """Whether a pod of these workloads is not being deleted yet, so that its replacement is still to come."""


def is_out_of_service(node: Node | None) -> bool:
    """Check whether a node is cordoned, down or deleted."""
    return node is None or node.unschedulable or node.is_down


class Exemptions:
    """Tracks the claims that do not count for a lock limit.

    The caller reports each change of an object. These methods return hints that requeue pods at their limit.
    """

    def __init__(
        self,
        nodes: Mapping[str, Node],
        pools: Mapping[PoolId, Pool],
        claims: Mapping[_ClaimKey, Claim],
        pods: Mapping[PodKey, Pod],
        pods_of_claim: Mapping[_ClaimKey, Collection[PodKey]],
        ledger: Ledger,
        objects: WorkloadObjects,
    ) -> None:
        self._nodes, self._pools, self._claims, self._pods = nodes, pools, claims, pods
        self._pods_of_claim, self._ledger, self._objects = pods_of_claim, ledger, objects
        self.drivers: frozenset[str] = frozenset()
        self._cordoned: dict[PoolId, frozenset[str]] = {}
        self._of_claim: dict[_ClaimKey, dict[DeviceId, Exemption]] = {}
        self._by_namespace: dict[str, dict[DeviceId, dict[str, Exemption]]] = {}
        """The same exemptions by namespace, device and name of the claim."""
        self._nodes_read: dict[_ClaimKey, tuple[str, ...]] = {}
        self._readers: dict[str, set[_ClaimKey]] = {}
        """By node, the claims whose exemption depends on it."""

    # --- questions ---

    def __contains__(self, namespace: str) -> bool:
        """Check whether any claim of a namespace is exempt from the lock limit, now or later."""
        return namespace in self._by_namespace

    def of(self, driver: str, namespace: str) -> Iterator[tuple[DeviceId, Exemption]]:
        """Yield the devices that do not count for a namespace's lock limit, now or later, with the exemption.

        All claims of the namespace on such a device are exempt. The result includes simulated changes
        (`WhatIf`).
        """
        for device, claims in self._by_namespace.get(namespace, {}).items():
            if device[0] != driver:
                continue
            holds = self._ledger.occupancy(device).holds
            own = [hold for hold in holds if hold.namespace == namespace]
            names = [hold.claim for hold in own if hold.uid != KEPT]
            if own and all(name in claims for name in names):
                found = [claims[name] for name in names]
                since = max((one.since for one in found), default=-inf)
                workloads = frozenset({*one.workloads for one in found})
                yield device, Exemption(since, workloads, any(one.awaits_eviction for one in found))

    def awaits_replacement(self, exemption: Exemption) -> bool:
        """Check whether the workloads on an exempt device still have pods to replace.

        That is so while one of their pods there is not being deleted yet, or any of their pods has no node.
        """
        pods = (pod for workload in exemption.workloads for pod in self._objects.pods_of(workload))
        return exemption.awaits_eviction or any(map(_is_unbound, pods))

    def is_out_of_service(self, device: DeviceId) -> bool:
        """Check whether a device is cordoned or gone, or its node is out of service."""
        if (pool := self._pools.get(device[:2])) is None or device[2] in self._cordoned.get(pool.id, ()):
            return True
        return bool(pool.node_name) and is_out_of_service(self._nodes.get(pool.node_name))

    # --- events ---

    def follow_drivers(self, drivers: Collection[str]) -> None:
        """Track exemptions from the lock limit for these drivers from now on, and for no others.

        All exemptions are computed again if the set of drivers has changed.
        """
        if self.drivers != frozenset(drivers):
            self.drivers = frozenset(drivers)
            self._cordoned = {key: names for key in self._pools if (names := self._cordoned_in(key))}
            self.claims_changed(self._claims)

    def pool_changed(self, pool: PoolId) -> Hints:
        if (names := self._cordoned_in(pool)) == self._cordoned.get(pool, frozenset()):
            return frozenset()
        self._cordoned[pool] = names
        if not names:
            del self._cordoned[pool]
        holds = (hold for uid in self._ledger.claims_in(pool) for _, hold in self._ledger.holds_of(uid))
        return self.claims_changed({(hold.namespace, hold.claim) for hold in holds})

    def node_changed(self, name: str, _before: Node | None, _after: Node | None) -> None:
        """Update the exemptions that depend on a node. No hints are needed: node events requeue all pods."""
        self.claims_changed(tuple(self._readers.get(name, ())))

    def pod_changed(self, before: Pod | None, pod: Pod | None) -> Hints:
        versions = filter(None, (before, pod))
        found = self.claims_changed({(one.key[0], entry.claim) for one in versions for entry in one.claims})
        if before is not None and _is_unbound(before) and not (pod is not None and _is_unbound(pod)):
            found |= frozenset(map(hints.left, self._by_namespace.get(before.meta.namespace, ())))
        return found

    def claims_changed(self, keys: Iterable[_ClaimKey]) -> Hints:
        changed: set[DeviceId] = set()
        for key in keys:
            nodes: list[str] = []
            found = self._derive(claim, nodes) if (claim := self._claims.get(key)) is not None else {}
            self._note_nodes(key, tuple(nodes))
            if found != (before := self._of_claim.get(key, {})):
                self._store(key, before, found)
                changed.update(before, found)
        return frozenset(map(hints.left, changed))

    def _cordoned_in(self, key: PoolId) -> frozenset[str]:
        pool = self._pools.get(key) if key[0] in self.drivers else None
        if pool is None:
            return frozenset()
        return frozenset(
            device.name
            for device in pool.listed
            if any((t.key, t.value, t.effect) == (CORDON.key, "", CORDON.effect) for t in device.taints)
        )

    def _note_nodes(self, key: _ClaimKey, nodes: tuple[str, ...]) -> None:
        if nodes == self._nodes_read.get(key, ()):
            return
        for name in set(self._nodes_read.pop(key, ())):
            self._readers[name].remove(key)
            if not self._readers[name]:
                del self._readers[name]
        for name in nodes:
            self._nodes_read[key] = nodes
            self._readers.setdefault(name, set()).add(key)

    def _store(self, key: _ClaimKey, before: Iterable[DeviceId], found: dict[DeviceId, Exemption]) -> None:
        namespace, name = key
        devices = self._by_namespace.setdefault(namespace, {})
        for device in before:
            del devices[device][name]
            if not devices[device]:
                del devices[device]
        for device, exemption in found.items():
            devices.setdefault(device, {})[name] = exemption
        self._of_claim[key] = found
        if not found:
            del self._of_claim[key]
        if not devices:
            del self._by_namespace[namespace]

    # --- the rules ---

    def _derive(self, claim: Claim, nodes: list[str]) -> dict[DeviceId, Exemption]:
        """Return the devices on which a claim is exempt from the lock limit, each with its exemption.

        Adds the names of the nodes that the result depends on to ``nodes``.
        """
        if (allocation := claim.allocation) is None:
            return {}
        results = (one for one in allocation.results if one.driver in self.drivers and not one.admin)
        if not (devices := [(one.driver, one.pool, one.device) for one in results]):
            return {}
        since = self._exempt_by_nodes(claim, allocation, nodes)
        cordoned = [device for device in devices if device[2] in self._cordoned.get(device[:2], ())]
        times = dict.fromkeys(devices, since) if since < inf else {}
        if cordoned and not _tolerates_cordon(claim):
            times |= dict.fromkeys(cordoned, -inf)
        if not times:
            return {}
        owned = [(pod, workload) for pod in self._pods_of(claim) if (workload := workload_of(pod))]
        workloads, stays = frozenset(w for _, w in owned), any(not pod.meta.deleting for pod, _ in owned)
        return {device: Exemption(time, workloads, stays) for device, time in times.items()}

    def _pods_of(self, claim: Claim) -> Iterator[Pod]:
        keys = self._pods_of_claim.get(claim.key, ())
        return (pod for key in keys if not (pod := self._pods[key]).finished)

    def _exempt_by_nodes(self, claim: Claim, allocation: Allocation, nodes: list[str]) -> float:
        """Return the time from which a claim is exempt because its nodes are out of service.

        Returns infinity if no such time is known. Adds the nodes that were looked at to ``nodes``.
        """
        since = -inf
        for pod in self._pods_of(claim):
            if not (name := pod.node_name or allocation.node):
                return inf
            nodes.append(name)
            if (since := max(since, _counts_until(pod, self._nodes.get(name), allocation))) == inf:
                return inf
        if nodes:
            return since
        if (name := allocation.node) is None:
            return inf
        nodes.append(name)
        return _counts_until(None, self._nodes.get(name), allocation)


def _is_unbound(pod: Pod) -> bool:
    return bool(pod.claims) and not (pod.node_name or pod.meta.deleting)


def _counts_until(pod: Pod | None, node: Node | None, allocation: Allocation) -> float:
    """Return the time until which a pod's claim counts for the lock limit, given the state of its node.

    That is infinity on a working node, and minus infinity on a cordoned one that the pod has to leave. On a
    node that is down or deleted (None), a bound pod counts until the end of its grace period. ``pod`` is None
    for an unused claim.
    """
    if node is not None and node.unschedulable:
        stays = pod is not None and any(one.tolerates(UNSCHEDULABLE_TAINT) for one in pod.tolerations)
        if not stays and not _came_after(allocation, node, [UNSCHEDULABLE_TAINT.key]):
            return -inf
    if node is not None and (not node.is_down or _came_after(allocation, node, DOWN_TAINTS)):
        return inf
    if pod is None or (not pod.node_name and (node is None or is_repelled(pod, node))):
        return -inf
    end = parse_time(pod.meta.deletion_time)
    return inf if end is None else end


def _came_after(allocation: Allocation, node: Node, keys: Collection[str]) -> bool:
    """Check whether an allocation was made after its node had got a taint with one of these ``keys``.

    False if a time is unknown.
    """
    allocated = parse_time(allocation.timestamp)
    added = (parse_time(taint.added) for taint in node.taints if taint.key in keys)
    return allocated is not None and any(time is not None and time < allocated for time in added)


def _tolerates_cordon(claim: Claim) -> bool:
    """Check whether a request of a claim tolerates the taint of a cordoned device.

    Requests cannot change. The requests of an invalid claim are unknown, so it counts as tolerating.
    """
    specs = [spec for request in claim.requests for _, spec in request.alternatives()]
    return not specs or any(one.tolerates(CORDON) for spec in specs for one in spec.tolerations)
