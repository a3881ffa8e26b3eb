"""The state of the cluster as the engine knows it: observed objects, and what is derived from them.

Each event goes to the tracker of its kind, which updates the derived state: pools, holders of devices, load
of nodes, pods by claim. All of it can be derived again from the objects at any time. The rest of the engine
uses only those parts of the trackers that `ClusterState` names.

Each event returns what it changed, with the hints for refused pods (:mod:`hints`).
"""

import weakref
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any

from kubernetes_cel.memory import Memory
from sharing_affinity.affinity.holder_labels import holder_labels, labels_by_claim
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import (
    AffinityDriver,
    Allocation,
    BadObject,
    Claim,
    DeviceClass,
    KubernetesVersion,
    Pod,
    names,
    parse_affinity_driver,
    parse_claim,
    parse_class,
    parse_metadata_slice,
    parse_node,
    parse_pod,
    parse_slice,
    parse_taint_rule,
)
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.core.pod_groups import parse_pod_group
from sharing_affinity.api.core.pods import counted_by
from sharing_affinity.api.dra.claims import parse_held_claim
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.stored.way_back import read_ways_back
from sharing_affinity.engine import hints
from sharing_affinity.engine.extension_points import Feature, Lender
from sharing_affinity.engine.never_started import never_started
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.reservations.exemptions import Exemptions
from sharing_affinity.engine.reservations.table import Table
from sharing_affinity.engine.state.assumptions import Assumptions, ClaimKey
from sharing_affinity.engine.state.claims import ClaimTracker
from sharing_affinity.engine.state.departures import Departures
from sharing_affinity.engine.state.devices.device_index import DeviceIndex
from sharing_affinity.engine.state.devices.extractor_health import ExtractorHealth
from sharing_affinity.engine.state.devices.fill import Fill
from sharing_affinity.engine.state.devices.holders import Holders
from sharing_affinity.engine.state.devices.last_settings import LastSettings, Use
from sharing_affinity.engine.state.devices.model_usage import ModelUsage
from sharing_affinity.engine.state.devices.offered import Offered
from sharing_affinity.engine.state.devices.pool_cache import PoolCache
from sharing_affinity.engine.state.devices.pools import PoolTracker
from sharing_affinity.engine.state.devices.scarcity import Scarcity
from sharing_affinity.engine.state.failures import Failures
from sharing_affinity.engine.state.generated_claims import GeneratedClaims
from sharing_affinity.engine.state.large_pods import LargePods
from sharing_affinity.engine.state.nodes import NodeTracker
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.state.storage import StorageTracker
from sharing_affinity.engine.state.surroundings import SurroundingsTracker
from sharing_affinity.engine.state.versions import Versions
from sharing_affinity.engine.types import Applied, Changes, Event, Gone, Notice, Options, PodKey, PoolId
from sharing_affinity.engine.workloads import objects
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.engine.workloads.reader import Workloads
from sharing_affinity.engine.workloads.views import View
from sharing_affinity.nodes.callbacks import weakly
from sharing_affinity.nodes.population import Population


class ClusterState:
    """The observed objects of the cluster, and the state that is derived from them.

    Events and assumed allocations change the state. `WhatIf` changes it temporarily.
    """

    def __init__(
        self, options: Options, extractions: ExtractionQueue | None = None, selectors: Selectors | None = None
    ) -> None:
        self.options = options
        memory = Memory(options.memory // 2)
        self.extractions = queue = extractions or ExtractionQueue(memory)
        self.debts = queue.debts
        self.versions = Versions()
        self.classes: dict[str, DeviceClass] = {}
        self.claims: dict[ClaimKey, Claim] = {}
        self.pool_cache = PoolCache(options, lambda text: queue.evaluator.estimate(text))
        self.pools = self.pool_cache.pools
        self.extractor_health = ExtractorHealth()
        self.holders = Holders(self.pools, self.extractions, self.extractor_health, weakly(self.users_of))
        self.ledger = self.holders.ledger
        self.selectors = selectors or Selectors(memory)
        self.last_settings = LastSettings(self.pools, self.ledger)
        self.device_index = DeviceIndex(
            self.pools, self.ledger, self.selectors, options.memory // 2, self.last_settings, self.debts
        )

        self._nodes = NodeTracker(self.pool_cache)
        self.nodes = self._nodes.nodes
        self.labelled = self._nodes.labelled
        self.down_nodes, self.cut_off = self._nodes.down, self._nodes.cut_off

        self._assumptions = Assumptions(self.claims)
        self.assumed = self._assumptions.assumed
        self.open_records = self._assumptions.open_records
        self.allocation_of = self._assumptions.allocation_of
        self.unsettled = self._assumptions.unsettled
        self.is_unsettled = self._assumptions.is_unsettled
        self.lost = self._assumptions.lost
        self.awaits = self._assumptions.awaits

        self._pods = PodTracker(options, self.nodes, self.claims, self._assumptions)
        self.pods, self.terminating = self._pods.pods, self._pods.terminating
        self.usage = self._pods.usage
        self.pending, self.wishes = self._pods.pending, self._pods.wishes
        self.node_backoff = self._pods.node_backoff
        self.pods_of_claim = self._pods.pods_of_claim
        self.idle = self._pods.idle
        self.tried, self.may_be_binding = self._pods.tried, self._pods.may_be_binding
        self.inherit_refusals = self._pods.inherit_refusals
        self.elsewhere = self._pods.elsewhere
        self.groups = self._pods.groups
        self.asleep = self._pods.asleep
        self.marked = self._pods.marked
        self.bare, self.extended = self._pods.bare, self._pods.extended
        self.lasting_hints = self._pods.lasting_hints
        self.live_pods = self._pods.live_pods
        self.waiting_pods = self._pods.waiting_pods
        self.tied_to = self._pods.tied_to
        self.ending_on = self._pods.ending_on
        self.pinned_node = self._pods.pinned_node
        self.pinned_if_whole = self._pods.pinned_if_whole
        self._generated = GeneratedClaims(self.pods)
        self.passed_over_by = self._generated.passed_over_by

        self.fill = Fill(self.nodes, self.pool_cache, self.ledger)
        self._nodes.followers.append(self.fill.node_changed)
        self.usage.followers.append(self.fill.pod_counted)
        self.model_usage = ModelUsage(self.pools, self.ledger)
        self.large_pods = LargePods(self.pods, self.claims)
        self.failures = Failures()

        self.workload_objects = objects.WorkloadObjects(self.pods, weakly(self._owners_read))
        self.departures = Departures(self.workload_objects.pods_of, self.pending.to_front)
        self._owners, self._pods_seen = self.workload_objects.owners, -inf
        self.exemptions = Exemptions(
            self.nodes,
            self.pools,
            self.claims,
            self.pods,
            self.pods_of_claim,
            self.ledger,
            self.workload_objects,
        )
        self._nodes.followers.append(self.exemptions.node_changed)
        self._pools = PoolTracker(
            options,
            self.pool_cache,
            self.holders,
            self.device_index,
            self.claims,
            self._assumptions,
            self.fill,
            self.exemptions,
            self.last_settings,
            self.model_usage,
        )
        selections = self.holders.selections
        self.scarcity = Scarcity(selections, self.nodes, self.pool_cache, self.classes, self.selectors)
        self.usage.followers.append(selections.pod_counted)
        self._nodes.followers += self.scarcity.node_changed, self.large_pods.cluster_changed
        self._pools.followers += self.scarcity.pool_changed, self.large_pods.cluster_changed
        self.offered = Offered(self.classes, self.selectors)
        self._pools.followers.append(self.offered.pool_changed)
        self.withdrawn = self._pools.withdrawn
        self.withdrawals = self._pools.withdrawals
        self.refresh_stale = self._pools.refresh_stale
        self.touch, self.freed = self._pools.touch, self._pools.freed
        self.lock_limits, self.spreading = self._pools.lock_limits, self._pools.spreading

        self._claims = ClaimTracker(
            self.claims, self._assumptions, self.holders, self.extractor_health, self._pools, self._pods
        )
        self.notices = self._claims.notices
        self.guarded = self._claims.guarded
        self.assume_placed = self._claims.assume_placed
        self.confirm = self._claims.confirm
        self.doubt = self._claims.doubt
        self.release_assumption = self._claims.release_assumption
        self.settle_extractions = self._claims.settle_extractions
        self.rederive_steps = self._claims.rederive_steps

        self.is_served = self._pods.is_served

        self.storage = StorageTracker(self.nodes, self.usage)
        self.surroundings = SurroundingsTracker(self._nodes, self.usage)
        census = self.surroundings.census
        census.version = options.kubernetes_version
        self.workloads = partial(
            Workloads, self.workload_objects, self.claims, self.classes, census.namespaces, pools=self.pools
        )
        self.reservations = Table(
            self.pools, self.ledger, self.lock_limits, self.exemptions, self._pods.expect
        )
        self.features: list[Feature] = []
        """The features that are on, as weak proxies."""
        self.lender = Lender()
        self.awaited_classes: dict[str, Finding] = {}
        """The DeviceClasses whose devices are not published yet, each with the finding to report to its
        pods."""
        self.population = Population(self.nodes, self.usage, census, self.storage.inventory, self.extended)
        self.unreported: tuple[set[PoolId], set[str], list[BadObject]] = set(), set(), []
        """The pools, slices and problems of the changes that :meth:`Engine.settle` has not returned yet."""
        self.mixed_by_pool: dict[PoolId, list[DeviceId]] = {}
        """A cache for `reports/mixing.py`. It lacks the pools that have changed."""

        nodes, pools = self._nodes, self._pools
        self.routes = {
            "Node": Route(parse_node, nodes.apply, lambda key, _: nodes.remove(key[1])),
            "DeviceClass": Route(
                parse_class, weakly(self._apply_class), _by_name(weakly(self._remove_class))
            ),
            "DeviceTaintRule": Route(parse_taint_rule, pools.apply_rule, _by_name(pools.remove_rule)),
            "ResourceSlice": Route(parse_slice, pools.apply_slice, _by_name(pools.remove_slice)),
            names.SLICE_KIND: Route(
                parse_metadata_slice, pools.apply_metadata, _by_name(pools.remove_metadata)
            ),
            names.DRIVER_KIND: Route(
                parse_affinity_driver, weakly(self._apply_driver), _by_name(weakly(self._remove_driver))
            ),
            "ResourceClaim": Route(parse_claim, weakly(self._apply_claim), weakly(self._remove_claim)),
            "Pod": Route(parse_pod, weakly(self._observe_pod), weakly(self._remove_pod)),
            "PodGroup": Route(parse_pod_group, self.groups.apply, self.groups.remove),
            **self.storage.routes(),
            **self.surroundings.routes(),
            **{
                kind: _workload_route(self.workload_objects, kind, weakly(self._follow_owners))
                for kind in objects.KINDS
            },
        }

    @property
    def scheduler_seen(self) -> float:
        return self._pods.scheduler_seen

    def guards_all(self, now: float) -> bool:
        """Check whether all new allocations need a guard, so that a pod of higher priority can take them.

        That is so if the cluster has PriorityClasses of its own, or while kube-scheduler is behind. Each
        guard costs kube-scheduler a write.
        """
        return bool(self.surroundings.priority_classes) or self._pods.is_scheduler_behind(now)

    def has_keys_from_pods(self) -> bool:
        """Check whether any driver has a key from a pod label, or `shareWithin`."""
        drivers = self.pool_cache.drivers.values()
        return bool(self.pool_cache.key_labels) or any(driver.by_namespace for driver in drivers)

    def claims_of(self, pod: Pod) -> list[Claim]:
        """Return the claims of a pod that exist, each once."""
        keys = dict.fromkeys((pod.meta.namespace, entry.claim) for entry in pod.claims)
        return [self.claims[key] for key in keys if key in self.claims]

    def users_of(self, claim: ClaimKey) -> list[Pod]:
        """List the pods that reference a claim."""
        return [self.pods[key] for key in self.pods_of_claim.get(claim, ())]

    def pods_on(self, device: DeviceId) -> list[Pod]:
        """List the pods whose claims are allocated on a device."""
        return [p for h in self.ledger.occupancy(device).holds for p in self.users_of((h.namespace, h.claim))]

    def as_holder(self, pod: Pod, device: DeviceId) -> Pod:
        """Return a pod with the labels that count for the lock of its device. It may have others by now."""
        pool, labels = self.pools.get(device[:2]), pod.labels
        for claim in self.claims_of(pod):
            if pool is not None and device in self.ledger.devices_of(claim.meta.uid):
                labels = holder_labels(claim, pool.label_keys, labels)
        return pod if labels == pod.labels else replace(pod, labels=labels)

    def holders_of(self, device: DeviceId) -> list[Pod]:
        """List the pods on a device, each with the labels that count for the lock."""
        return [self.as_holder(pod, device) for pod in self.pods_on(device)]

    def devices_of(self, pod: Pod) -> tuple[DeviceId, ...]:
        return tuple(one for claim in self.claims_of(pod) for one in self.ledger.devices_of(claim.meta.uid))

    def open_claims(self, pod: Pod) -> list[Claim]:
        return [claim for claim in self.claims_of(pod) if self.allocation_of(claim) is None]

    def allocations(self, claims: Iterable[Claim]) -> dict[str, Allocation]:
        return {claim.meta.name: held for claim in claims if (held := self.allocation_of(claim)) is not None}

    def old_records(self) -> dict[str, ClaimKey]:
        """Return the unallocated claims whose record annotation is no longer needed, by UID."""
        left = self.open_records.keys() - self.assumed.keys() - self.unsettled().keys()
        left -= {uid for uid, cleared in self.node_backoff.cleared.items() if cleared.gave_way_at is not None}
        return {uid: self.open_records[uid] for uid in left}

    def pop_withdrawn(self) -> tuple[str, ...]:
        """Return the UIDs of the assumed claims whose allocation must no longer be written.

        Since the last call, their devices were given back to kube-scheduler, or to a pod of higher priority.
        """
        found = tuple(self.withdrawn)
        self.withdrawn.clear()
        return found

    def pop_notices(self) -> tuple[Notice, ...]:
        """Return the problems to report as Events that were found since the last call."""
        found = tuple(self.notices)
        self.notices.clear()
        return found

    def has_busy_feature(self) -> bool:
        """Check whether a feature needs `Engine.plan` and `Engine.review_plans` soon, without any event."""
        return any(feature.is_busy() for feature in self.features)

    def is_decided(self, key: PodKey, uid: str) -> bool:
        """Check whether a new pod has been placed, refused or left to kube-scheduler. For the pod webhook."""
        pod = self.pods.get(key)
        return pod is not None and pod.meta.uid == uid and not self.pending.lacks_answer(key)

    def note(self, changes: Changes) -> Changes:
        """Requeue the pods that a change may help, and keep the change for :meth:`Engine.settle`."""
        self.pending.happened(changes.hints)
        pools, slices, problems = self.unreported
        pools |= changes.pools
        for pool in changes.pools:
            self.mixed_by_pool.pop(pool, None)
        slices |= changes.slices
        problems += changes.problems
        return changes

    def switch(self, feature: Feature, *, on: bool) -> None:
        """Begin or stop calling a feature at the extension points."""
        self.features = [one for one in self.features if one != feature]
        if on:
            self.features.append(weakref.proxy(feature))

    def await_classes(self, classes: dict[str, Finding]) -> Changes:
        """Set the DeviceClasses whose pods wait for the operator, although no device is published yet.

        Each comes with the finding to report. Returns the queueing hints for the classes whose entry has
        changed.
        """
        changed, self.awaited_classes = self.awaited_classes.items() ^ classes.items(), classes
        return Changes(frozenset(hints.device_class(name) for name, _ in changed))

    def without_nodes(self) -> ClusterState:
        """Create a separate cluster state without nodes, slices, pods and claims, for simulations.

        It has the same DeviceClasses, SharingAffinityDrivers and driver-wide DeviceTaintRules.
        """
        other = ClusterState(replace(self.options, fence_settle=0.0), self.extractions, self.selectors)
        other.classes.update(self.classes)
        other.pool_cache.drivers.update(self.pool_cache.drivers)
        for rule in self.pool_cache.rules.values():
            if not rule.pool:
                other.take("DeviceTaintRule", rule, 0.0)
        return other

    def observe(self, event: Event, now: float) -> Changes:
        if isinstance(event, Gone):
            return self._gone(event, now)
        kind = event.raw.get("kind")
        known = self.routes.get(kind) if isinstance(kind, str) else None
        if known is None:
            return self._restore(event.raw, now) if kind == names.POOL_KIND else Changes()
        try:
            view = known.parse(event.raw)
        except BadObject as problem:
            return self._refuse(problem, event, now)
        return self.take(str(kind), view, now)

    def _restore(self, view: object, now: float) -> Changes:
        """Take the last settings of devices, and the ways back to them, from a SharingAffinityPool."""
        changes = self._pools.restore(view)
        for device, stored in read_ways_back(view):
            if self.departures.restore(device, stored, self.pods_on(device), now):
                changes |= Changes(frozenset({hints.NODES}), frozenset({device[:2]}))
        return changes

    def take(self, kind: str, view: Any, now: float) -> Changes:
        """Apply an added or changed object that is parsed already.

        The object is ignored if a newer version of it, or its deletion, is known.
        """
        if self.versions.is_late(kind, view.meta):
            return Changes()
        return self.routes[kind].apply(view, now)

    def expect_pods(self, claims: Iterable[Claim], pods: Iterable[Pod]) -> None:
        """Note the labels that allocated claims will get from their pods, before either is applied.

        The keys of each claim are then derived once, instead of again when its pod comes.
        """
        if self.pool_cache.key_labels:
            self.holders.pod_labels |= labels_by_claim((one for one in claims if one.allocation), pods)

    def follow(self, version: KubernetesVersion, now: float) -> Changes:
        """Switch to another version of Kubernetes, and recompute the state that depends on the version."""
        self.options = replace(self.options, kubernetes_version=version)
        self.surroundings.census.version = version
        changes = self._pools.apply_version(version, now)
        for pod in [pod for pod in self.pods.values() if pod.counts is not None]:
            changes |= self._apply_pod(pod, now)
        return changes

    def _apply_claim(self, claim: Claim, now: float) -> Changes:
        if claim.allocation is None:
            self._before_deallocation(claim.key, now)
        return self._store_claim(claim.key, claim, now)

    def _remove_claim(self, key: ClaimKey, now: float) -> Changes:
        self._before_deallocation(key, now)
        if claim := self.claims.get(key):
            if self.last_settings.by_pool and claim.meta.uid in self.assumed:
                self._note_settings(claim, now)
            self.last_settings.uses.pop(claim.meta.uid, None)
        return self._store_claim(key, None, now)

    def _store_claim(self, key: ClaimKey, claim: Claim | None, now: float) -> Changes:
        owners = self._generated.follow(self.claims.get(key), claim)
        changes = self._claims.remove(key, now) if claim is None else self._claims.apply(claim, now)
        for pod in owners:
            changes |= self._observe_pod(pod, now)
        if self.large_pods.is_followed:
            self.large_pods.changed(self.pods_of_claim.get(key, ()))
        if self.lock_limits and (exempted := self.exemptions.claims_changed((key,))):
            return changes | Changes(exempted)
        return changes

    def _before_deallocation(self, key: ClaimKey, now: float) -> None:
        if (claim := self.claims.get(key)) is not None and claim.allocation is not None:
            for feature in self.features:
                feature.claim_deallocating(claim, now)
            for pod in self.users_of(key):  # this event may come before that of the pod
                self.failures.may_have_ended(pod, self._affinity_devices_of(pod))
                self._note_departure(pod, now)
            if self.last_settings.by_pool:
                self._note_settings(claim, now)

    def _note_settings(self, claim: Claim, now: float) -> None:
        for pod in self.users_of(claim.key):
            self._note_use(pod, [claim], now)
        self.last_settings.holder_ending(claim.meta.uid)

    def _note_use(self, pod: Pod, claims: Iterable[Claim], now: float) -> None:
        uses = self.last_settings.uses
        for claim in claims:
            for device in self.ledger.devices_of(uid := claim.meta.uid):
                failed = never_started(claim, pod, device, now, self.options.grace)
                use = Use.NEVER_STARTED if failed else Use.BOUND if pod.node_name else Use.UNBOUND
                uses[uid] = max(use, uses.get(uid, use))

    def _observe_pod(self, pod: Pod, now: float) -> Changes:
        return self._apply_pod(self._generated.completed(pod), now)

    def _apply_pod(self, pod: Pod, now: float) -> Changes:
        before, self._pods_seen = self.pods.get(pod.key), now
        if pod.claims:
            pod = self._owners.with_top(pod, now)
        changes = self._pods.apply(counted_by(pod, self.options.kubernetes_version), now)
        changes = self._pod_changed(before, self.pods[pod.key], changes, now)
        return changes | self._follow_owners(now) if self._owners.outdated else changes

    def _owners_read(self, asked_at: float) -> None:
        """Update the topmost controllers of pods after controllers were read, and requeue the refused pods.

        No preemption was planned for a pod while its workload was unknown.
        """
        now = max(self._pods_seen, asked_at) if asked_at < inf else self._pods_seen
        self.note(self._follow_owners(now) | Changes(frozenset({hints.NODES})))
        if namespaces := self.workload_objects.job_owners.discovered:
            for pod in [self.pods[key] for key in self.pending if key[0] in namespaces]:
                if job_of(pod) and not self.is_served(pod):
                    self.pending.put(pod)  # it stops sharing a refusal with the pods of other Jobs
            namespaces.clear()

    def _follow_owners(self, now: float) -> Changes:
        """Set `Pod.top` of the pods whose topmost controller has become known.

        Other pods of the same workload may now join these pods on their devices.
        """
        changes, keys, self._owners.outdated = Changes(), self._owners.outdated, {}
        for before in filter(None, map(self.pods.get, keys)):
            self._pods.replace_view(pod := self._owners.with_top(before, now))
            changes |= self._pod_changed(before, pod, Changes(frozenset({hints.NODES})), now)
        return changes

    def _remove_pod(self, key: PodKey, now: float) -> Changes:
        before = self.pods.get(key)
        self._generated.forget_pod(key)
        return self._pod_changed(before, None, self._pods.remove(key, now), now)

    def _pod_changed(self, before: Pod | None, pod: Pod | None, changes: Changes, now: float) -> Changes:
        self.workload_objects.follow(before, pod)
        if before is not None and before.node_name and before.claims:
            self._follow_failures(before, pod, now)
        if self.departures and (either := pod or before):
            changes |= Changes(pools=self.departures.pools_left_by(either))  # these store the departures
        self._follow_departures(before, pod, now)
        if self.pool_cache.key_labels and _as_user(before) != _as_user(pod):
            claims = (claim for one in (before, pod) if one for claim in self.claims_of(one))
            changes |= self._claims.users_changed(claims)
        if self.large_pods.is_followed and (either := pod or before):
            if pod is None or pod.finished:
                self.large_pods.ends(either.key, now)
            self.large_pods.changed((either.key,))
        if self.last_settings.by_pool and before and (pod is None or pod.phase == "Failed"):
            self._note_use(before, self.claims_of(before), now)
        if self.lock_limits and (exempted := self.exemptions.pod_changed(before, pod)):
            changes |= Changes(exempted)
        for feature in self.features:
            if (more := feature.pod_changed(before, pod, now)) is not None:
                changes |= more
        return changes

    def _follow_departures(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        if self.departures and before is not None and _is_running(before) and not (pod and _is_running(pod)):
            self.departures.note_leaving(before)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self._note_departure(before, now)
            self.departures.follow(before, None, (), now)
            before = None
        if pod is None:
            return
        if pod.meta.deleting or pod.finished:
            self._note_departure(pod, now)
        elif self.departures:
            self.departures.follow(before, pod, self.devices_of(pod), now)

    def _note_departure(self, pod: Pod, now: float) -> None:
        if pod.node_name and pod.claims and self.has_keys_from_pods():
            for device in self._affinity_devices_of(pod):
                holder, pool = self.as_holder(pod, device), self.pools[device[:2]]
                self.departures.add(holder, device, pool, self.holders_of(device), now)

    def _follow_failures(self, before: Pod, pod: Pod | None, now: float) -> None:
        if pod is None:
            self.failures.may_have_ended(before, self._affinity_devices_of(before))
        elif (pod.finished and not before.finished) or (pod.crash_loops and not before.crash_loops):
            devices = () if pod.meta.deleting else self._affinity_devices_of(pod)
            self.failures.note(pod.meta.namespace, devices, now, has_failed=pod.phase != "Succeeded")

    def _affinity_devices_of(self, pod: Pod) -> list[DeviceId]:
        return [one for one in self.devices_of(pod) if (pool := self.pools.get(one[:2])) and pool.affinity]

    def _refuse(self, problem: BadObject, event: Applied, now: float) -> Changes:
        """Remove an invalid object from the state, so that no decision uses its outdated content.

        An invalid claim still holds its devices.
        """
        kind = problem.kind
        if kind == "ResourceClaim":
            stub = parse_held_claim(event.raw)
            if stub is None or self.versions.is_late(kind, stub.meta):
                return Changes(problems=(problem,))
            return self._store_claim(stub.key, stub, now)._replace(problems=(problem,))
        known = self.versions.known(kind, problem.namespace, problem.name)
        if not known:
            return Changes(problems=(problem,))
        changes = self._remove(kind, problem.namespace, problem.name, now)
        return changes._replace(problems=(problem,))

    def _gone(self, event: Gone, now: float) -> Changes:
        if not self.versions.delete(event):
            return Changes()
        return self._remove(event.kind, event.namespace, event.name, now)

    def _remove(self, kind: str, namespace: str, name: str, now: float) -> Changes:
        self.versions.forget(kind, namespace, name)
        route = self.routes.get(kind)
        return route.remove((namespace, name), now) if route is not None else Changes()

    def _apply_driver(self, driver: AffinityDriver, now: float) -> Changes:
        return self._follow_labels(self._pools.apply_driver(driver, now))

    def _remove_driver(self, name: str, now: float) -> Changes:
        return self._follow_labels(self._pools.remove_driver(name, now))

    def _follow_labels(self, changes: Changes) -> Changes:
        """Requeue all pods if the set of pod labels that affinity keys read has changed.

        Pods that shared a refusal may differ in such a label. Returns ``changes`` as it is.
        """
        if self.wishes.follow_labels(self.pool_cache.key_labels):
            self.pending.renew()
        return changes

    def _apply_class(self, device_class: DeviceClass, _now: float) -> Changes:
        before = self.classes.get(device_class.meta.name)
        is_same = before is not None and before.selectors == device_class.selectors
        pools = frozenset() if is_same else self.offered.classes_changed()
        self.classes[device_class.meta.name] = device_class
        self.scarcity.class_changed(device_class.meta.name)
        self._pods.refresh_extended(self.classes)
        return Changes(frozenset({hints.device_class(device_class.meta.name)}), pools)

    def _remove_class(self, name: str, _now: float) -> Changes:
        self.classes.pop(name, None)
        self.scarcity.class_changed(name)
        self._pods.refresh_extended(self.classes)
        return Changes(frozenset({hints.device_class(name)}), self.offered.classes_changed())


def _as_user(pod: Pod | None) -> object:
    """Return the fields that decide whether the labels of a pod count for its claims."""
    if pod is None or not pod.claims:
        return None
    return pod.meta.uid, pod.claims, pod.labels, pod.node_name, pod.nominated_node, pod.finished


def _workload_route(known: objects.WorkloadObjects, kind: str, follow: Callable[[float], Changes]) -> Route:
    def apply(view: View, now: float) -> Changes:
        known.views[ref := Ref(kind, *view.meta.key)] = view
        known.owners.found([ref], known.views.get)
        known.job_owners.found([view], now)
        return follow(now)

    def remove(key: tuple[str, str], _now: float) -> Changes:
        known.views.pop(Ref(kind, *key), None)
        return Changes()

    return Route(objects.parse, apply, remove)


def _by_name(remove: Callable[[str, float], Changes]) -> Callable[[tuple[str, str], float], Changes]:
    return lambda key, now: remove(key[1], now)


def _is_running(pod: Pod) -> bool:
    return bool(pod.node_name) and not (pod.meta.deleting or pod.finished)
