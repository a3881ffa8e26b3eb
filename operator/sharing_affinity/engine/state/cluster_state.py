"""The state of the cluster as the engine knows it: observed objects, and what is derived from them.

Each event updates the derived state: pools, holders of devices, load of nodes, pods by claim. All of it can
be derived again from the objects at any time. An assumed allocation is in the same ledger as observed ones,
until the watch shows the claim with its allocation.

Each event returns what it changed, with the hints for refused pods (:mod:`hints`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final, NamedTuple

from kubernetes_cel.memory import Memory
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import (
    AffinityDriver,
    Allocation,
    BadObject,
    Claim,
    DeviceClass,
    MetadataSlice,
    Node,
    Pod,
    Record,
    ResourceSlice,
    TaintRule,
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
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.queue.node_backoff import NodeBackoff
from sharing_affinity.engine.queue.pending_pods import PendingPods
from sharing_affinity.engine.state.breaches import Breaches
from sharing_affinity.engine.state.device_index import DeviceIndex
from sharing_affinity.engine.state.extractor_health import ExtractorHealth
from sharing_affinity.engine.state.holders import Holders
from sharing_affinity.engine.state.pool_cache import PoolCache, Refreshed
from sharing_affinity.engine.state.versions import Versions, older
from sharing_affinity.engine.types import Applied, Changes, Event, Gone, Notice, Options, PodKey, PoolId
from sharing_affinity.locks import DeviceId, LockState
from sharing_affinity.nodes import Usage, static_reason
from sharing_affinity.pools import Pool, PoolState

ClaimKey = tuple[str, str]
_AT_ONCE: Final = 32
"""Maximum number of pools to validate within one event."""


@dataclass(frozen=True, slots=True)
class Assumption:
    """An allocation that the watch does not show yet. ``confirmed_at`` is the resourceVersion of the
    successful write."""

    key: ClaimKey
    pod: PodKey
    node: str
    allocation: Allocation
    record: Record
    confirmed: bool = False
    confirmed_at: str = ""
    doubtful: bool = False
    """Whether the write got no answer: the allocation may have been stored, and may still be."""


class ClusterState:
    """Observed objects and derived state. Only :meth:`observe` and the assumption methods change it."""

    def __init__(
        self, options: Options, extractions: ExtractionQueue | None = None, selectors: Selectors | None = None
    ) -> None:
        self.options = options
        memory = Memory(options.memory // 2)
        self.extractions = extractions or ExtractionQueue(memory)
        self.nodes: dict[str, Node] = {}
        self.classes: dict[str, DeviceClass] = {}
        self.claims: dict[ClaimKey, Claim] = {}
        self.pods: dict[PodKey, Pod] = {}
        self.volumes: dict[str, Volume] = {}
        self.volume_claims: dict[ClaimKey, VolumeClaim] = {}
        self.pool_cache = PoolCache(options, lambda text: self.extractions.evaluator.estimate(text))
        self.pools = self.pool_cache.pools
        self._breaches = Breaches(self.pool_cache, options.cool_down)
        self.extractor_health = ExtractorHealth()
        self.holders = Holders(self.pools, self.extractions, self.extractor_health)
        self.ledger = self.holders.ledger
        selectors = selectors or Selectors(memory)
        self.device_index = DeviceIndex(self.pools, self.ledger, selectors, options.memory // 2)
        self.usage = Usage()
        self.pending = PendingPods()
        self.versions = Versions()
        self.node_backoff = NodeBackoff(options)
        self.assumed: dict[str, Assumption] = {}
        self.notices: list[Notice] = []
        self.withdrawn: list[str] = []
        """Assumed claims whose devices were given back to kube-scheduler, by UID."""
        self.pods_of_claim: dict[ClaimKey, set[PodKey]] = {}
        self._with_node: dict[ClaimKey, set[PodKey]] = {}
        """Those of `pods_of_claim` that are bound to a node or nominated for one, and have not finished."""
        self.extended: dict[str, str] = {}
        """Extended resources that DeviceClasses map to devices, with the class."""
        self.labelled: dict[tuple[str, str], dict[str, None]] = {}
        self.idle: dict[ClaimKey, float] = {}
        """Allocated claims without a running pod, for :mod:`releases`. The value is the time since which no
        pod has reserved the claim, or infinity while one has."""
        self.open_records: dict[str, ClaimKey] = {}
        """Unallocated claims with a record, by UID."""
        self._ended: dict[str, str] = {}
        """By claim, the last attempt whose write can no longer succeed."""
        self.tried: dict[PodKey, None] = {}
        """Pods that kube-scheduler refused after their claims were allocated."""
        self.scheduler_seen = float("-inf")
        """When kube-scheduler last placed or refused a pod."""
        self.bare: dict[PodKey, float] = {}
        """Bound pods with an unallocated claim, and since when."""
        self._kinds: dict[str, tuple[Callable[[Any], Any], Callable[[Any, float], Changes]]] = {
            "Node": (parse_node, self._apply_node),
            "DeviceClass": (parse_class, self._apply_class),
            "DeviceTaintRule": (parse_taint_rule, self._apply_rule),
            "ResourceSlice": (parse_slice, self._apply_slice),
            names.SLICE_KIND: (parse_metadata_slice, self._apply_metadata),
            names.DRIVER_KIND: (parse_affinity_driver, self._apply_driver),
            "ResourceClaim": (parse_claim, self._apply_claim),
            "Pod": (parse_pod, self._apply_pod),
            "PersistentVolume": (parse_volume, self._apply_volume),
            "PersistentVolumeClaim": (parse_volume_claim, self._apply_volume_claim),
        }

    # --- events ---------------------------------------------------------------------------------------------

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
            return replace(self._apply_claim(stub, now), problems=(problem,))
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
                self._index_labels(self.nodes.pop(name, None), None)
                self.pool_cache.forget_node(name)
                # Topology spread no longer counts the node and its pods.
                return Changes(frozenset({hints.NODES}))
            case "DeviceClass":
                self.classes.pop(name, None)
                self._refresh_extended()
                return Changes(frozenset({hints.device_class(name)}))
            case "DeviceTaintRule":
                rule = self.pool_cache.rules.get(name)
                return self._rule_changed(rule, self.pool_cache.drop_rule(name), now)
            case names.DRIVER_KIND:
                pools = self.pool_cache.drop_driver(name)
                self._breaches.look_again(name, ())
                return self._refresh_or_mark(pools, now)
            case "ResourceSlice":
                return self._refresh(self.pool_cache.drop_slice(name), now)
            case names.SLICE_KIND:
                return self._refresh(self.pool_cache.drop_metadata(name), now)
            case "ResourceClaim":
                claim = self.claims.pop((namespace, name), None)
                if claim is not None:
                    return self._claim_gone(claim, now)
            case "Pod":
                pod = self.pods.pop((namespace, name), None)
                if pod is not None:
                    return self._pod_gone(pod, now)
            case "PersistentVolume":
                self.volumes.pop(name, None)
            case "PersistentVolumeClaim":
                self.volume_claims.pop((namespace, name), None)
        return Changes()

    # --- pending pods ---------------------------------------------------------------------------------------

    def _waits(self, pod: Pod) -> bool:
        """Whether the operator may have to allocate a claim for the pod."""
        if (
            pod.finished
            or pod.meta.deleting
            or pod.gates
            or pod.scheduler not in self.options.scheduler_names
        ):
            return False
        if pod.node_name:
            return pod.key in self.bare
        return bool(pod.claims) or not self.extended.keys().isdisjoint(pod.requests)

    def _note_missing_of(self, claim: Claim, now: float) -> None:
        for key in self.pods_of_claim.get(claim.key, ()):
            if self.pods[key].node_name:
                self._note_missing(self.pods[key], now)

    def _note_missing(self, pod: Pod, now: float) -> None:
        """Note whether a bound pod has an unallocated claim."""
        claims = (self.claims.get(key) for key in self._claim_keys(pod)) if pod.scheduled else ()
        if any(c is not None and self.allocation_of(c) is None for c in claims):
            self.bare.setdefault(pod.key, now)
        else:
            self.bare.pop(pod.key, None)
        if self._waits(pod) != (pod.key in self.pending):
            self._put_or_drop(pod)

    # --- nodes, classes, volumes ----------------------------------------------------------------------------

    def _apply_node(self, node: Node, _now: float) -> Changes:
        before = self.nodes.get(node.name)
        self.nodes[node.name] = node
        self._index_labels(before, node)
        if before is None or before.labels != node.labels:
            self.pool_cache.forget_node(node.name)
        if before is not None and before == replace(node, meta=before.meta):
            return Changes()
        return Changes(frozenset({hints.NODES}))

    def _index_labels(self, before: Node | None, after: Node | None) -> None:
        if before is not None:
            for pair in before.labels.items():
                here = self.labelled[pair]
                del here[before.name]
                if not here:
                    del self.labelled[pair]
        if after is not None:
            for pair in after.labels.items():
                self.labelled.setdefault(pair, {})[after.name] = None

    def _apply_class(self, device_class: DeviceClass, _now: float) -> Changes:
        self.classes[device_class.meta.name] = device_class
        self._refresh_extended()
        return Changes(frozenset({hints.device_class(device_class.meta.name)}))

    def _refresh_extended(self) -> None:
        """Each DeviceClass has an implicit resource name, and possibly one of its own (KEP-5004)."""
        before = self.extended
        self.extended = {f"deviceclass.resource.kubernetes.io/{name}": name for name in self.classes}
        self.extended |= {c.extended_resource: n for n, c in self.classes.items() if c.extended_resource}
        if before.keys() != self.extended.keys():
            for pod in self.pods.values():
                if not pod.node_name and self._waits(pod) != (pod.key in self.pending):
                    self._put_or_drop(pod)

    def _apply_volume(self, volume: Volume, _now: float) -> Changes:
        self.volumes[volume.meta.name] = volume
        return Changes(frozenset({hints.VOLUMES}))

    def _apply_volume_claim(self, claim: VolumeClaim, _now: float) -> Changes:
        self.volume_claims[(claim.meta.namespace, claim.meta.name)] = claim
        return Changes(frozenset({hints.VOLUMES}))

    # --- pools ----------------------------------------------------------------------------------------------

    def _apply_slice(self, member: ResourceSlice, now: float) -> Changes:
        return self._refresh(self.pool_cache.put_slice(member), now)

    def _apply_metadata(self, meta: MetadataSlice, now: float) -> Changes:
        before = self.pool_cache.metadata.get(meta.meta.name)
        if before is not None and before == replace(meta, meta=before.meta):
            # Only the status has changed, which the operator itself writes.
            return Changes()
        return self._refresh(self.pool_cache.put_metadata(meta), now)

    def _apply_rule(self, rule: TaintRule, now: float) -> Changes:
        return self._rule_changed(rule, self.pool_cache.put_rule(rule, now), now)

    def _rule_changed(self, rule: TaintRule | None, pools: tuple[PoolId, ...], now: float) -> Changes:
        if rule is not None:
            self._breaches.look_again(rule.driver, self.claims.values())
        return self._refresh_or_mark(pools, now)

    def _apply_driver(self, driver: AffinityDriver, now: float) -> Changes:
        before = self.pool_cache.drivers.get(driver.meta.name)
        if before is not None and before == replace(driver, meta=before.meta):
            return Changes()  # only its status, which this operator writes
        pools = self.pool_cache.put_driver(driver)
        self._breaches.look_again(driver.meta.name, self.claims.values())
        return self._refresh_or_mark(pools, now)

    def _judge_drivers(self, drivers: Iterable[str], now: float) -> Changes:
        """Whether the fence of these drivers holds is another question than before."""
        pools = tuple(pool_id for driver in drivers for pool_id in self.pool_cache.pools_of(driver))
        return self._refresh_or_mark(pools, now) if pools else Changes()

    def _refresh(self, pools: Iterable[PoolId], now: float) -> Changes:
        changes = Changes()
        for pool_id in pools:
            changes |= self._follow(self.pool_cache.refresh(pool_id, now))
        return changes

    def _refresh_or_mark(self, pools: tuple[PoolId, ...], now: float) -> Changes:
        """Validate pools again, at once or step by step. A taint rule may select every pool of the cluster,
        and no decision is made before all of them are validated."""
        if len(pools) <= _AT_ONCE:
            return self._refresh(pools, now)
        for pool_id in pools:
            self.pool_cache.stale[pool_id] = now
        return Changes()

    def refresh_stale(self, budget: int) -> Changes:
        """Validate at most ``budget`` pools that a changed taint rule selects."""
        changes = Changes()
        for pool_id, now in tuple(islice(self.pool_cache.stale.items(), budget)):
            changes |= self._refresh((pool_id,), now)
        if not self.pool_cache.stale:
            changes |= Changes(frozenset({hints.RULES_APPLIED}))
        return changes

    def _follow(self, pool: Refreshed) -> Changes:
        """Update the state that depends on a pool."""
        before, after = pool.before, pool.after
        self.device_index.pool_changed(pool.id)
        if before is None or after is None or _judged_by(before) != _judged_by(after):
            for uid in self.ledger.claims_in(pool.id):
                self._touch(self.holders.derive(uid))
        if after is not None and (not after.affinity or after.state is PoolState.UNFENCED):
            self.withdrawn += [uid for uid in self.ledger.claims_in(pool.id) if uid in self.assumed]
        is_ours = (before is not None and before.affinity) or (after is not None and after.affinity)
        given = hints.POOLS if is_ours else hints.ORDINARY_POOLS
        return Changes(frozenset({given}), frozenset({pool.id} if is_ours else ()), pool.metadata)

    # --- claims and holders ---------------------------------------------------------------------------------

    def _apply_claim(self, claim: Claim, now: float) -> Changes:
        before = self.claims.get(claim.key)
        changes = Changes()
        if before is not None and before.meta.uid != claim.meta.uid:
            changes = self._claim_gone(before, now)
            before = None
        self.claims[claim.key] = claim
        uid = claim.meta.uid
        unsettled = self.is_unsettled(before) if before is not None else False
        if claim.record is not None and _is_past_its_write(claim, before):
            self._ended[uid] = claim.record.attempt
        if claim.allocation is None and claim.annotated:
            self.open_records[uid] = claim.key
        else:
            self.open_records.pop(uid, None)
        freed: frozenset[DeviceId] = frozenset()
        if claim.allocation is not None:
            if before is not None and before.allocation is None:
                self._notice_breach(claim, claim.allocation)
            ended = self.assumed.pop(uid, None)
            self.node_backoff.cleared.pop(uid, None)
            touched = self._touch(self.holders.hold(claim, claim.allocation, claim.record))
            if ended is not None:
                self.pending.placed(ended.pod)
                # Who holds what may be as it was, but nothing of it is assumed any more.
                touched |= frozenset(self.ledger.devices_of(uid))
        else:
            assumption = self.assumed.get(uid)
            if assumption is not None and older(assumption.confirmed_at, claim.meta.resource_version):
                del self.assumed[uid]
                assumption = None
            touched = frozenset()
            if assumption is None:
                touched = freed = self._hold(claim)
            if before is not None and before.allocation is not None:
                self._note_cleared(claim, before, now)
        given = self._freed(freed) | self._repin(claim.key)
        self._note_idle(claim, now)
        changes |= self._judge_drivers(self._breaches.look_at(claim), now)
        if (
            before is None
            or (before.allocation is None) != (claim.allocation is None)
            or unsettled != self.is_unsettled(claim)
        ):
            given |= {hints.claim(*claim.key)}
            self._note_missing_of(claim, now)
        return changes | Changes(given, self._affinity_pools(d[:2] for d in touched))

    def _hold(self, claim: Claim) -> frozenset[DeviceId]:
        """Update the devices of a claim: those of its allocation, of the assumed one, or of an unsettled
        record.

        Returns the devices whose holders changed.
        """
        assumption = self.assumed.get(claim.meta.uid)
        if claim.allocation is not None:
            return self._touch(self.holders.hold(claim, claim.allocation, claim.record))
        if assumption is not None:
            return self._touch(self.holders.hold(claim, assumption.allocation, assumption.record))
        if claim.record is not None and self.is_unsettled(claim):
            return self._touch(self.holders.hold_recorded(claim, claim.record))
        return self._touch(self.holders.drop(claim.meta.uid))

    def unsettled(self) -> dict[str, ClaimKey]:
        """The claims with a lost write (:meth:`is_unsettled`), by UID."""
        doubtful = {uid: a.key for uid, a in self.assumed.items() if a.doubtful}
        recorded = {uid: key for uid, key in self.open_records.items() if self.is_unsettled(self.claims[key])}
        return doubtful | recorded

    def is_unsettled(self, claim: Claim) -> bool:
        """Whether the claim may still get an allocation from a write with an unknown outcome."""
        if claim.allocation is not None:
            return False
        assumption = self.assumed.get(claim.meta.uid)
        if assumption is not None:
            return assumption.doubtful
        return claim.record is not None and self._ended.get(claim.meta.uid) != claim.record.attempt

    def _note_idle(self, claim: Claim, now: float) -> None:
        runs = any(self.pods[key].node_name for key in self._with_node.get(claim.key, ()))
        if claim.allocation is None or claim.record is None or runs:
            self.idle.pop(claim.key, None)
        elif claim.reserved_for:
            self.idle[claim.key] = float("inf")
        else:
            self.idle[claim.key] = min(now, self.idle.get(claim.key, now))

    def lasting_hints(self, key: PodKey) -> Hints:
        """The hints that every parked pod waits for, whatever the answer was.

        Pools and device classes do not matter to a pod whose claims are allocated.
        """
        pod = self.pods.get(key)
        if pod is None:
            return frozenset()
        found: set[Hint] = {hints.POOLS} if pod.requests.keys() & self.extended.keys() else set()
        for name in {entry.claim for entry in pod.claims if entry.claim}:
            found.add(hints.claim(key[0], name))
            claim = self.claims.get((key[0], name))
            if claim is not None and self.allocation_of(claim) is None:
                found.add(hints.POOLS)
                for request in claim.requests:
                    found |= {hints.device_class(spec.device_class) for _, spec in request.alternatives()}
        return frozenset(found)

    def _affinity_pools(self, pools: Iterable[PoolId]) -> frozenset[PoolId]:
        """The affinity pools among ``pools``, including those that no longer exist."""
        return frozenset(p for p in pools if p not in self.pools or self.pools[p].affinity)

    def _claim_gone(self, claim: Claim, now: float) -> Changes:
        uid = claim.meta.uid
        self.idle.pop(claim.key, None)
        self._ended.pop(uid, None)
        self.open_records.pop(uid, None)
        self.assumed.pop(uid, None)
        self.node_backoff.cleared.pop(uid, None)
        self.extractor_health.forget(uid)
        freed = self._touch(self.holders.drop(uid))
        given = self._freed(freed) | self._repin(claim.key) | {hints.claim(*claim.key)}
        self._note_missing_of(claim, now)
        changes = Changes(given, self._affinity_pools(d[:2] for d in freed))
        return changes | self._judge_drivers(self._breaches.forget(uid), now)

    def _touch(self, devices: frozenset[DeviceId]) -> frozenset[DeviceId]:
        for pool_id in {device[:2] for device in devices}:
            self.device_index.pool_touched(pool_id)
        return devices

    def _freed(self, devices: Iterable[DeviceId]) -> Hints:
        """The hints for devices that lost a holder, or whose keys became known."""
        given: set[Hint] = set()
        for device in devices:
            occupancy = self.ledger.occupancy(device)
            pool = self.pools.get(device[:2])
            if pool is not None and not pool.affinity:
                given.add(hints.ORDINARY_POOLS)
            elif occupancy.state is LockState.CLEAN:
                given.add(hints.unlocked(device[0]))
            elif occupancy.state is LockState.LOCKED:
                given.add(hints.shrunk(device[0], occupancy.keys))
        return frozenset(given)

    def settle_extractions(self) -> Changes:
        """Update the holders whose keys have been extracted since."""
        touched = self._touch(self.holders.derive_unextracted())
        return Changes(self._freed(touched), self._affinity_pools(d[:2] for d in touched))

    def rederive_steps(self, step: int) -> Iterator[Changes]:
        """Derive all holders again from claims and assumptions, ``step`` claims at a time.

        Events may be observed between two steps.
        """
        keys = {claim.meta.uid: key for key, claim in self.claims.items()}
        uids = iter(tuple(dict.fromkeys((*self.ledger.claims(), *keys))))
        while chunk := list(islice(uids, step)):
            touched: set[DeviceId] = set()
            for uid in chunk:
                touched |= self._touch(self.holders.drop(uid))
                claim = self.claims.get(keys.get(uid, ("", "")))
                if claim is not None and claim.meta.uid == uid:
                    touched |= self._hold(claim)
            yield Changes(pools=self._affinity_pools(d[:2] for d in touched))
        pods = iter(tuple(self.pods))
        while some := list(islice(pods, step)):
            for key in some:
                if (pod := self.pods.get(key)) is not None:
                    self._pin(pod)
            yield Changes()
        self.pending.renew()

    def _notice_breach(self, claim: Claim, allocation: Allocation) -> None:
        """Report a device of an affinity pool that another allocator gave to a claim. The claim holds the
        device like any other."""
        own = claim.record is not None and allocation.fits(claim.record)
        if own or claim.meta.uid in self.assumed:
            return
        for result in allocation.results:
            pool = self.pools.get((result.driver, result.pool))
            if pool is not None and pool.affinity and pool.usable and not result.admin:
                text = (
                    f"device {result.pool}/{result.device} was allocated to it by another allocator; "
                    "see who tolerates the fence, and delete the pods of the claim"
                )
                self.notices.append(
                    Notice(NoticeReason.FENCE_BREACHED, "ResourceClaim", *claim.key, text, claim.meta.uid)
                )
                return

    def _note_cleared(self, claim: Claim, before: Claim, now: float) -> None:
        """A claim lost its allocation, and pods that share it still wait for a node.

        Begin a cool-down if kube-scheduler may be binding one of them to the node of the allocation. Exclude
        the node for the pods from which the allocation was taken. If the last pod that ran has ended, it was
        taken from none.
        """
        name = before.allocation.node if before.allocation is not None else None
        waiting = {pod.meta.uid: pod for pod in self.waiting_pods(claim)}
        if name is None or not waiting:
            return
        node = self.nodes.get(name)
        coming = [
            uid for uid, pod in waiting.items() if node is not None and static_reason(pod, node) is None
        ]
        if coming:
            self.node_backoff.clear(claim.meta.uid, name, frozenset(coming), now)
        if any(uid not in waiting for uid in before.reserved_for):
            return
        for uid in before.reserved_for or waiting:
            self.tried.pop(waiting[uid].key, None)
            self.node_backoff.exclude(waiting[uid], name, now)

    def live_pods(self, claim: Claim) -> list[Pod]:
        """The pods that reference a claim and have not ended."""
        pods = (self.pods[key] for key in self.pods_of_claim.get(claim.key, ()))
        return [pod for pod in pods if _lives(pod, claim)]

    def waiting_pods(self, claim: Claim) -> list[Pod]:
        """The pods that reference a claim and have no node."""
        return [pod for pod in self.live_pods(claim) if not pod.node_name]

    def tied_to(self, claim: Claim, pod: PodKey) -> str:
        """The node of another pod that shares the claim, or is nominated for the node. No other node will
        do."""
        others = (self.pods[key] for key in self._with_node.get(claim.key, ()) if key != pod)
        return next((p.node_name or p.nominated_node for p in others if _lives(p, claim)), "")

    @contextmanager
    def without(self, claim: Claim) -> Iterator[Hints]:
        """Change the state as if the claim had no allocation. Yields the hints that this would give."""
        pods = [self.pods[key] for key in self.pods_of_claim.get(claim.key, ())]
        freed = self._touch(self.holders.drop(claim.meta.uid))
        nodes = {node for pod in pods if (node := self.usage.drop(pod.key))}
        try:
            yield self._freed(freed) | {hints.room_on(node) for node in nodes}
        finally:
            self._hold(claim)
            for pod in pods:
                self._pin(pod)

    # --- assumptions ----------------------------------------------------------------------------------------

    def assume(self, uid: str, assumption: Assumption) -> None:
        claim = self.claims.get(assumption.key)
        if claim is None or claim.meta.uid != uid or claim.allocation is not None:
            return
        self.assumed[uid] = assumption
        self._touch(self.holders.hold(claim, assumption.allocation, assumption.record))
        self._repin(claim.key)

    def confirm(self, uid: str, resource_version: str, attempt: str = "") -> Changes:
        assumption = self.assumed.get(uid)
        if assumption is None:
            return Changes()
        if attempt:
            self._ended[uid] = attempt
        self.assumed[uid] = replace(assumption, confirmed=True, confirmed_at=resource_version)
        claim = self.claims.get(assumption.key)
        if claim is not None and resource_version and older(resource_version, claim.meta.resource_version):
            # The watch already shows a later version without the allocation: the claim was deallocated since.
            return self.release_assumption(uid)
        return Changes()

    def doubt(self, uid: str) -> Changes:
        """See :meth:`Engine.doubt`."""
        assumption = self.assumed.get(uid)
        if assumption is None:
            return Changes()
        self.assumed[uid] = replace(assumption, doubtful=True)
        return Changes(frozenset({hints.claim(*assumption.key)}))

    def release_assumption(self, uid: str, attempt: str = "") -> Changes:
        """The assumed allocation was not stored, and the write of ``attempt`` can no longer succeed."""
        assumption = self.assumed.pop(uid, None)
        if assumption is None:
            return Changes()
        if attempt:
            self._ended[uid] = attempt
        claim = self.claims.get(assumption.key)
        known = claim is not None and claim.meta.uid == uid
        freed = self._hold(claim) if claim is not None and known else self._touch(self.holders.drop(uid))
        given = self._freed(freed) | self._repin(assumption.key) | {hints.claim(*assumption.key)}
        return Changes(given, self._affinity_pools(d[:2] for d in freed))

    # --- pods -----------------------------------------------------------------------------------------------

    def _apply_pod(self, pod: Pod, now: float) -> Changes:
        before = self.pods.get(pod.key)
        changes = Changes()
        if before is not None and before.meta.uid != pod.meta.uid:
            changes = self._pod_gone(before, now)
            before = None
        self.pods[pod.key] = pod
        for key in self._claim_keys(before) - self._claim_keys(pod) if before is not None else ():
            self._unlink(key, pod.key)
        for key in self._claim_keys(pod):
            self._link(key, pod)
        if pod.node_name:
            self._note_missing(pod, now)
        elif before is None or not _same_request(before, pod):
            self._put_or_drop(pod)
        given: set[Hint] = set()
        if _tie(before) != _tie(pod):
            given |= self._follow_tie(pod, _tie(before), now)
        if before is not None and (before.scheduled, before.refusal) != (pod.scheduled, pod.refusal):
            self.scheduler_seen = now
            if pod.refusal:
                self._note_refusal(pod)
        if freed := self._pin(pod):
            given |= _left(pod, freed)
        if pod.node_name and (before is None or not before.node_name or before.labels != pod.labels):
            given |= _moved(pod)
        return changes | Changes(frozenset(given))

    def _follow_tie(self, pod: Pod, before: _Tie, now: float, *, gone: bool = False) -> Hints:
        """A pod got a node, another nomination, or has ended. Returns the hints for pods that share its
        claims."""
        ended = gone or _tie(pod).ended
        if ended or pod.node_name:
            self.tried.pop(pod.key, None)
        keys = self._claim_keys(pod)
        for claim in (self.claims[key] for key in keys if key in self.claims):
            self._note_idle(claim, now)
            if ended:
                self.node_backoff.pod_ended(claim.meta.uid, pod.meta.uid)
        return frozenset(hints.claim(*key) for key in keys) if ended or before.node else frozenset()

    def _note_refusal(self, pod: Pod) -> None:
        claims = [self.claims.get(key) for key in self._claim_keys(pod)]
        if claims and all(c is not None and c.allocation is not None for c in claims):
            self.tried[pod.key] = None

    def _put_or_drop(self, pod: Pod) -> None:
        if self._waits(pod):
            self.pending.put(pod)
        else:
            self.pending.drop(pod.key)

    def _claim_keys(self, pod: Pod) -> set[ClaimKey]:
        return {(pod.meta.namespace, c.claim) for c in pod.claims if c.claim}

    def _link(self, claim: ClaimKey, pod: Pod) -> None:
        self.pods_of_claim.setdefault(claim, set()).add(pod.key)
        if (pod.node_name or pod.nominated_node) and not pod.finished:
            self._with_node.setdefault(claim, set()).add(pod.key)
        else:
            _discard(self._with_node, claim, pod.key)

    def _unlink(self, claim: ClaimKey, pod: PodKey) -> None:
        _discard(self.pods_of_claim, claim, pod)
        _discard(self._with_node, claim, pod)

    def _pod_gone(self, pod: Pod, now: float) -> Changes:
        for key in self._claim_keys(pod):
            self._unlink(key, pod.key)
        self.node_backoff.forget_pod(pod)
        self.pending.drop(pod.key)
        self.bare.pop(pod.key, None)
        given = self._follow_tie(pod, _tie(pod), now, gone=True)
        freed = self.usage.drop(pod.key)
        return Changes(given | (_left(pod, freed) if freed else frozenset()))

    def _repin(self, claim: ClaimKey) -> Hints:
        """Count the pods of a claim on other nodes, or on none. Returns the hints for the room that they
        leave."""
        pods = [self.pods[key] for key in self.pods_of_claim.get(claim, ())]
        left = [_left(pod, node) for pod in pods if (node := self._pin(pod))]
        return frozenset().union(*left)

    def _pin(self, pod: Pod) -> str:
        """Count a pod on its node, or on the only node that it can get. Returns the node that has more room
        now."""
        if pod.finished:
            return self.usage.drop(pod.key)
        coming = self.pinned_node(pod) if self._is_coming(pod) else ""
        return self.usage.assign(pod, pod.node_name or coming or pod.nominated_node)

    def _is_coming(self, pod: Pod) -> bool:
        """Whether a claim was allocated for this pod. Pods that only share the claim may never get to the
        node."""
        for claim in (self.claims[key] for key in self._claim_keys(pod) if key in self.claims):
            assumption = self.assumed.get(claim.meta.uid)
            if pod.meta.uid in claim.reserved_for or (assumption is not None and assumption.pod == pod.key):
                return True
        return False

    def pinned_node(self, pod: Pod) -> str:
        """The node that the allocated claims of a pod select, or empty."""
        for key in self._claim_keys(pod):
            claim = self.claims.get(key)
            allocation = self.allocation_of(claim) if claim is not None else None
            if allocation is not None and allocation.node is not None:
                return allocation.node
        return ""

    def pinned_if_whole(self, key: PodKey) -> str:
        """As :meth:`pinned_node`, if all claims of the pod are allocated."""
        pod = self.pods.get(key)
        if pod is None or not pod.claims:
            return ""
        for entry in pod.claims:
            claim = self.claims.get((key[0], entry.claim))
            if not entry.not_needed and (claim is None or self.allocation_of(claim) is None):
                return ""
        return self.pinned_node(pod)

    def allocation_of(self, claim: Claim) -> Allocation | None:
        """The allocation of a claim, observed or assumed."""
        if claim.allocation is not None:
            return claim.allocation
        assumption = self.assumed.get(claim.meta.uid)
        return assumption.allocation if assumption is not None else None


def _lives(pod: Pod, claim: Claim) -> bool:
    """Whether a pod that references the claim has not ended, and may use the claim."""
    return not pod.finished and not pod.meta.deleting and claim.owner_pod in ("", pod.meta.uid)


def _discard(pods: dict[ClaimKey, set[PodKey]], claim: ClaimKey, pod: PodKey) -> None:
    here = pods.get(claim, set())
    here.discard(pod)
    if not here:
        pods.pop(claim, None)


def _judged_by(pool: Pool) -> tuple[bool, bool, object]:
    return (pool.affinity, pool.declared, pool.extractors)


def _same_request(before: Pod, after: Pod) -> bool:
    """Whether nothing changed that a decision depends on. Conditions and annotations do not count."""
    same = replace(after, meta=before.meta, scheduled=before.scheduled, refusal=before.refusal)
    return before.meta.deleting == after.meta.deleting and before == same


class _Tie(NamedTuple):
    """The node that a pod is on or nominated for, which other pods of its claims have to share."""

    node: str = ""
    ended: bool = False


def _tie(pod: Pod | None) -> _Tie:
    if pod is None:
        return _Tie()
    return _Tie(pod.node_name or pod.nominated_node, pod.finished or pod.meta.deleting)


def _is_past_its_write(claim: Claim, before: Claim | None) -> bool:
    """Whether the write that the record of a claim announces can no longer succeed.

    The write was sent for the resourceVersion that adding the record created. So any later version is proof:
    one with an allocation, or a second one with the same record.
    """
    if claim.allocation is not None:
        return True
    return (
        before is not None
        and before.record is not None
        and claim.record is not None
        and before.record.attempt == claim.record.attempt
        and before.meta.resource_version != claim.meta.resource_version
    )


def _left(pod: Pod, node: str) -> Hints:
    """The hints when a pod no longer counts on a node."""
    return frozenset({hints.room_on(node), hints.room_on(hints.ANYWHERE)}) | _moved(pod)


def _moved(pod: Pod) -> Hints:
    """The hints for pods with inter-pod affinity or topology spread."""
    return frozenset({hints.neighbours(pod.meta.namespace), hints.neighbours(hints.ANYWHERE)})
