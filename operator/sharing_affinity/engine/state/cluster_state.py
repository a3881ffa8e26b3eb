"""The state of the cluster as the engine knows it: observed objects, and what is derived from them.

Each event goes to the tracker of its kind, which updates the derived state: pools, holders of devices, load
of nodes, pods by claim. All of it can be derived again from the objects at any time. The rest of the engine
uses only those parts of the trackers that `ClusterState` names.

Each event returns what it changed, with the hints for refused pods (:mod:`hints`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from kubernetes_cel.memory import Memory
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import (
    BadObject,
    Claim,
    DeviceClass,
    Volume,
    VolumeClaim,
    names,
    parse_affinity_driver,
    parse_claim,
    parse_class,
    parse_metadata_slice,
    parse_node,
    parse_pod,
    parse_slice,
    parse_taint_rule,
    parse_volume,
    parse_volume_claim,
)
from sharing_affinity.api.claims import parse_held_claim
from sharing_affinity.engine import hints
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.state.assumptions import Assumptions, ClaimKey
from sharing_affinity.engine.state.claims import ClaimTracker
from sharing_affinity.engine.state.device_index import DeviceIndex
from sharing_affinity.engine.state.extractor_health import ExtractorHealth
from sharing_affinity.engine.state.holders import Holders
from sharing_affinity.engine.state.nodes import NodeTracker
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.pool_cache import PoolCache
from sharing_affinity.engine.state.pools import PoolTracker
from sharing_affinity.engine.state.versions import Versions
from sharing_affinity.engine.types import Applied, Changes, Event, Gone, Options


class ClusterState:
    """Observed objects and derived state. Only :meth:`observe` and the assumption methods change it."""

    def __init__(
        self, options: Options, extractions: ExtractionQueue | None = None, selectors: Selectors | None = None
    ) -> None:
        self.options = options
        memory = Memory(options.memory // 2)
        self.extractions = extractions or ExtractionQueue(memory)
        self.versions = Versions()
        self.classes: dict[str, DeviceClass] = {}
        self.claims: dict[ClaimKey, Claim] = {}
        self.volumes: dict[str, Volume] = {}
        self.volume_claims: dict[ClaimKey, VolumeClaim] = {}
        self.pool_cache = PoolCache(options, lambda text: self.extractions.evaluator.estimate(text))
        self.pools = self.pool_cache.pools
        self.extractor_health = ExtractorHealth()
        self.holders = Holders(self.pools, self.extractions, self.extractor_health)
        self.ledger = self.holders.ledger
        selectors = selectors or Selectors(memory)
        self.device_index = DeviceIndex(self.pools, self.ledger, selectors, options.memory // 2)

        self._nodes = NodeTracker(self.pool_cache)
        self.nodes = self._nodes.nodes
        self.labelled = self._nodes.labelled

        self._assumptions = Assumptions(self.claims)
        self.assumed = self._assumptions.assumed
        self.open_records = self._assumptions.open_records
        self.allocation_of = self._assumptions.allocation_of
        self.unsettled = self._assumptions.unsettled
        self.is_unsettled = self._assumptions.is_unsettled

        self._pods = PodTracker(options, self.nodes, self.claims, self._assumptions)
        self.pods = self._pods.pods
        self.usage = self._pods.usage
        self.pending = self._pods.pending
        self.node_backoff = self._pods.node_backoff
        self.pods_of_claim = self._pods.pods_of_claim
        self.idle = self._pods.idle
        self.tried = self._pods.tried
        self.bare = self._pods.bare
        self.lasting_hints = self._pods.lasting_hints
        self.live_pods = self._pods.live_pods
        self.waiting_pods = self._pods.waiting_pods
        self.tied_to = self._pods.tied_to
        self.pinned_node = self._pods.pinned_node
        self.pinned_if_whole = self._pods.pinned_if_whole

        self._pools = PoolTracker(
            options, self.pool_cache, self.holders, self.device_index, self.claims, self._assumptions
        )
        self.withdrawn = self._pools.withdrawn
        self.refresh_stale = self._pools.refresh_stale

        self._claims = ClaimTracker(
            self.claims, self._assumptions, self.holders, self.extractor_health, self._pools, self._pods
        )
        self.notices = self._claims.notices
        self.assume = self._claims.assume
        self.confirm = self._claims.confirm
        self.doubt = self._claims.doubt
        self.release_assumption = self._claims.release_assumption
        self.settle_extractions = self._claims.settle_extractions
        self.rederive_steps = self._claims.rederive_steps
        self.without = self._claims.without

        self._kinds: dict[str, tuple[Callable[[Any], Any], Callable[[Any, float], Changes]]] = {
            "Node": (parse_node, self._nodes.apply),
            "DeviceClass": (parse_class, self._apply_class),
            "DeviceTaintRule": (parse_taint_rule, self._pools.apply_rule),
            "ResourceSlice": (parse_slice, self._pools.apply_slice),
            names.SLICE_KIND: (parse_metadata_slice, self._pools.apply_metadata),
            names.DRIVER_KIND: (parse_affinity_driver, self._pools.apply_driver),
            "ResourceClaim": (parse_claim, self._claims.apply),
            "Pod": (parse_pod, self._pods.apply),
            "PersistentVolume": (parse_volume, self._apply_volume),
            "PersistentVolumeClaim": (parse_volume_claim, self._apply_volume_claim),
        }

    @property
    def extended(self) -> Mapping[str, str]:
        return self._pods.extended

    @property
    def scheduler_seen(self) -> float:
        return self._pods.scheduler_seen

    def observe(self, event: Event, now: float) -> Changes:
        if isinstance(event, Gone):
            return self._gone(event, now)
        kind = event.raw.get("kind")
        known = self._kinds.get(kind) if isinstance(kind, str) else None
        if known is None:
            return Changes()
        parse, apply = known
        try:
            view = parse(event.raw)
        except BadObject as problem:
            return self._refuse(problem, event, now)
        if self.versions.is_late(str(kind), view.meta):
            return Changes()
        return apply(view, now)

    def _refuse(self, problem: BadObject, event: Applied, now: float) -> Changes:
        """Remove an invalid object from the state, so that no decision uses its outdated content.

        An invalid claim still holds its devices.
        """
        kind = problem.kind
        if kind == "ResourceClaim":
            stub = parse_held_claim(event.raw)
            if stub is None or self.versions.is_late(kind, stub.meta):
                return Changes(problems=(problem,))
            return replace(self._claims.apply(stub, now), problems=(problem,))
        known = self.versions.known(kind, problem.namespace, problem.name)
        if not known:
            return Changes(problems=(problem,))
        changes = self._remove(kind, problem.namespace, problem.name, now)
        return replace(changes, problems=(problem,))

    def _gone(self, event: Gone, now: float) -> Changes:
        if not self.versions.delete(event):
            return Changes()
        return self._remove(event.kind, event.namespace, event.name, now)

    def _remove(self, kind: str, namespace: str, name: str, now: float) -> Changes:
        self.versions.forget(kind, namespace, name)
        match kind:
            case "Node":
                return self._nodes.remove(name)
            case "DeviceClass":
                self.classes.pop(name, None)
                self._pods.refresh_extended(self.classes)
                return Changes(frozenset({hints.device_class(name)}))
            case "DeviceTaintRule":
                return self._pools.remove_rule(name, now)
            case names.DRIVER_KIND:
                return self._pools.remove_driver(name, now)
            case "ResourceSlice":
                return self._pools.remove_slice(name, now)
            case names.SLICE_KIND:
                return self._pools.remove_metadata(name, now)
            case "ResourceClaim":
                return self._claims.remove((namespace, name), now)
            case "Pod":
                return self._pods.remove((namespace, name), now)
            case "PersistentVolume":
                self.volumes.pop(name, None)
            case "PersistentVolumeClaim":
                self.volume_claims.pop((namespace, name), None)
        return Changes()

    def _apply_class(self, device_class: DeviceClass, _now: float) -> Changes:
        self.classes[device_class.meta.name] = device_class
        self._pods.refresh_extended(self.classes)
        return Changes(frozenset({hints.device_class(device_class.meta.name)}))

    def _apply_volume(self, volume: Volume, _now: float) -> Changes:
        self.volumes[volume.meta.name] = volume
        return Changes(frozenset({hints.VOLUMES}))

    def _apply_volume_claim(self, claim: VolumeClaim, _now: float) -> Changes:
        self.volume_claims[(claim.meta.namespace, claim.meta.name)] = claim
        return Changes(frozenset({hints.VOLUMES}))
