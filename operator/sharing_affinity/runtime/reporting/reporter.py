"""Shows the operator's work to people: Events, conditions, status of pools and slices, metrics, log.

Allocation comes first: views are written after claims, and each object only once in a while. A replica that
does not lead writes nothing. It keeps its notices for half a minute, in case the leader has died without
reporting them.
"""

import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

import structlog

from sharing_affinity.api.findings import DETAILS
from sharing_affinity.api.reasons import NoticeReason, Reason
from sharing_affinity.engine import (
    EXTRACTING,
    Changes,
    Decided,
    DeviceState,
    Engine,
    Notice,
    Placed,
    PodKey,
    PoolId,
    PoolLocks,
    SliceStatus,
    Unplaced,
)
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.kube.events import About
from sharing_affinity.kube.kinds import CLAIMS, METADATA, NODES, PODS, Kind
from sharing_affinity.kube.reflector import Change, ListBegun, ListEnded, Reflector, Removal, Upsert
from sharing_affinity.runtime.reporting.capacity_metrics import WaitingPods
from sharing_affinity.runtime.reporting.conditions import PodConditions
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.statuses import failing_extractors
from sharing_affinity.runtime.reporting.views import Restorer
from sharing_affinity.runtime.reporting.waits import WaitingCount, Waits

VIEWS: Final = 0.5
"""Seconds before an update of pool and slice status: since the last one, and the last placement or bind."""
BUSY_VIEWS: Final = 60.0
"""Seconds between two updates of pool and slice status while pods are being placed or allocations written.

With `Spread`, each pod changes another SharingAffinityPool, which costs the API server a third as much as the
pod itself.
"""
FIGURES: Final = 0.5
"""Seconds between two updates of the metrics that are read from the engine."""
STANDBY_RETENTION: Final = 30.0
"""Seconds for which a standby keeps unreported Events. During this time there may be no leader."""

LISTED_CLAIMS: Final = 16
"""Maximum number of claims in one line of the log."""

log = structlog.get_logger("allocation")


class Views(Protocol):
    """The writer of pool and slice status; see :class:`sharing_affinity.runtime.reporting.views.Views`."""

    def show_pools(self, wanted: Iterable[PoolId], table: Iterable[PoolLocks]) -> None: ...

    def show_slice(
        self, name: str, uid: str, generation: int, stored: Mapping[str, Any], status: SliceStatus
    ) -> None: ...

    def forget_slice(self, uid: str) -> None: ...

    def lead(self, present: Iterable[PoolId], restorer: Restorer | None = None) -> None: ...


@dataclass(slots=True)
class Shown:
    """What one turn has read from the engine for status and metrics.

    That is the locks of changed pools, the status of changed slices, and the numbers of waiting pods.
    """

    pools: dict[PoolId, tuple[PoolLocks, ...]] = field(default_factory=dict)
    slices: dict[str, SliceStatus | None] = field(default_factory=dict)
    waiting: Counter[Reason] = field(default_factory=Counter)
    pending: int = 0
    devices: dict[PoolId, tuple[DeviceUse, ...]] = field(default_factory=dict)
    causes: WaitingPods | None = None


@dataclass(frozen=True, slots=True)
class Wanted:
    """The pools and slices whose status has to be read from the engine and written next."""

    pools: tuple[PoolId, ...]
    slices: tuple[str, ...]
    count: WaitingCount
    clock: Callable[[], float]

    def look_up(self, engine: Engine, until: float) -> Shown:
        """Read from the engine the locks of the pools, the status of the slices, and the waiting pods.

        Pools and slices that are not reached by the time ``until`` are left for the next turn.
        """
        shown = Shown(waiting=engine.reports.queue.reasons(), pending=engine.reports.count_pending())
        for pool in self.pools:
            if self.clock() >= until:
                break
            shown.pools[pool] = engine.reports.lock_table([pool])
            if shown.pools[pool]:
                shown.devices[pool] = tuple(engine.reports.device_uses([pool]))
        for name in self.slices:
            if self.clock() >= until:
                break
            shown.slices[name] = engine.reports.slice_status(name)
        shown.causes = self.count.advance(engine)
        return shown


class Reporting:
    """Turns the changes and decisions of the control loop into Events, conditions, metrics and log lines."""

    def __init__(
        self,
        recorder: Recorder,
        conditions: PodConditions,
        views: Views,
        metrics: Metrics,
        *,
        clock: Callable[[], float],
        new_uuid: Callable[[], str],
    ) -> None:
        self._recorder, self._conditions, self._views = recorder, conditions, views
        self._metrics, self._clock, self._new_uuid = metrics, clock, new_uuid
        self._pools: dict[PoolId, None] = {}
        self._slices: dict[str, None] = {}
        self._stored: dict[str, tuple[str, int, Mapping[str, Any]]] = {}
        """By SharingAffinitySlice: the stored uid, generation and status."""
        self._failing: set[str] = set()
        self._blocked: dict[PoolId, frozenset[str]] = {}
        """By pool, the Unreconstructable devices that were already logged."""
        self._cordoned: set[str] = set()
        self._waits, self._count = Waits(), WaitingCount(clock)
        self._looked_at = self._counted_at = 0.0
        self._fed_at = self._placed_at = float("-inf")
        self._unbound: set[PodKey] = set()
        """The placed pods that kube-scheduler has not bound yet."""
        self._leads = False
        self._unreported: deque[tuple[float, Notice]] = deque(maxlen=1000)

    # --- what has changed -----------------------------------------------------------------------------------

    def observed(self, kind: Kind, changes: Iterable[Change]) -> None:
        """Note from watch events what is stored: the conditions of pods and slices, and the cordons of nodes.

        Changed slices, and the pools of nodes whose cordon has changed, are queued for an update.
        """
        if kind not in (PODS, METADATA, NODES):
            return
        for change in changes:
            if isinstance(change, ListBegun | ListEnded):
                continue
            if kind is NODES:
                self._note_cordon(change)
            elif isinstance(change, Upsert):
                meta = change.raw["metadata"]
                if kind is PODS:
                    self._conditions.observed((meta["namespace"], meta["name"]), change.raw)
                    self._waits.observed((meta["namespace"], meta["name"]), change.raw)
                    self._note_bind((meta["namespace"], meta["name"]), change.raw)
                else:
                    status = change.raw.get("status") or {}
                    self._stored[meta["name"]] = (meta["uid"], meta.get("generation", 0), status)
                    self._slices[meta["name"]] = None
                    self._note_failing(meta["name"], status)
            elif kind is PODS:
                self._conditions.gone((change.namespace, change.name))
                self._waits.gone((change.namespace, change.name))
                self._unbound.discard((change.namespace, change.name))
            else:
                self._stored.pop(change.name, None)
                self._views.forget_slice(change.uid)
                self._note_failing(change.name, {})

    def _note_bind(self, pod: PodKey, raw: Mapping[str, Any]) -> None:
        """Postpone status updates after the bind of a placed pod. In a burst, binds lag seconds behind."""
        if pod in self._unbound and (raw.get("spec") or {}).get("nodeName"):
            self._unbound.remove(pod)
            self._placed_at = self._clock()

    def _note_cordon(self, change: Upsert | Removal) -> None:
        """Queue a node's pools for an update of their metrics, if it was cordoned or uncordoned."""
        name = change.raw["metadata"]["name"] if isinstance(change, Upsert) else change.name
        cordoned = isinstance(change, Upsert) and bool((change.raw.get("spec") or {}).get("unschedulable"))
        if cordoned != (name in self._cordoned):
            self._cordoned ^= {name}
            self._pools.update(dict.fromkeys(self._metrics.capacity.pools_on(name)))

    def _note_failing(self, name: str, status: Mapping[str, Any]) -> None:
        """Update the metric of SharingAffinitySlices whose stored ExtractorsHealthy condition is False."""
        if failing_extractors(status.get("conditions") or ()) is not None:
            self._failing.add(name)
        else:
            self._failing.discard(name)
        self._metrics.failing_slices.set(len(self._failing))

    def changed(self, changes: Changes) -> None:
        """Queue status updates for changed pools and slices. Log and count objects that cannot be read."""
        self._pools.update(dict.fromkeys(changes.pools))
        self._slices.update(dict.fromkeys(changes.slices))
        for problem in changes.problems:
            self._metrics.refused_objects.labels(problem.kind).inc()
            log.warning("object refused", kind=problem.kind, object=problem.name, problem=str(problem))

    # --- decisions ------------------------------------------------------------------------------------------

    def placed(self, decided: Decided) -> str:
        """Count a pod's placement, and drop its queued Events.

        Returns a decision id for the log and Events.
        """
        placed = decided.decision
        assert isinstance(placed, Placed)
        self._recorder.withdraw(placed.pod_uid)
        self._waits.placed(placed.pod)
        self._unbound.add(placed.pod)
        self._placed_at = self._clock()
        self._metrics.decisions.labels("placed").inc()
        self._metrics.count_excluded(placed.excluded)
        self._metrics.compatible_reuse.inc(placed.reused)
        if decided.unhinted:
            self._metrics.late_wakeups.inc()
        return self._new_id()

    def refused(self, decided: Decided) -> None:
        """Count a decision that placed no pod, and give its pods a condition and Events with the reason.

        Pods that the operator does not serve lose the condition instead.
        """
        decision = decided.decision
        assert not isinstance(decision, Placed)
        self._metrics.decisions.labels(decision.reason.value).inc()
        if isinstance(decision, Unplaced):
            self._metrics.count_excluded(decision.excluded)
        if decision.reason is Reason.EXTRACTION_PENDING:
            return
        claim = decision.claim if isinstance(decision, Unplaced) else ""
        message = decision.message
        if isinstance(decision, Unplaced) and decision.diagnosis.nodes:
            message += DETAILS
        verdict = decision.stall.sentence if isinstance(decision, Unplaced) and decision.stall else ""
        for pod, uid in decided.pods.items():
            if message:
                self.tell_pod(pod, uid, decision.reason, message, claim, decided.claim_uid, verdict=verdict)
            elif decision.reason is Reason.NOT_OURS:
                self._conditions.clear(pod)

    def allocated(self, placed: Placed, decision: str) -> None:
        """Log that a pod's claims are all written, record its wait time, and clear its condition."""
        self._conditions.clear(placed.pod)
        results = [result for write in placed.writes for result in write.record.results]
        if (seconds := self._waits.allocated(placed.pod, time.time())) is not None:
            self._metrics.capacity.count_wait((result.driver for result in results), seconds)
        devices = [f"{r.driver}/{r.pool}/{r.device}" for r in results]
        log.info("allocated", decision=decision, pod="/".join(placed.pod), node=placed.node, devices=devices)

    def tell_pod(
        self,
        pod: PodKey,
        uid: str,
        reason: Reason | NoticeReason,
        message: str,
        claim: str = "",
        claim_uid: str = "",
        decision: str = "",
        *,
        verdict: str = "",
    ) -> None:
        """Report why a pod is pending: in its condition, in the log, and in Events on the pod and the claim.

        ``claim`` is the claim that the user has to change. Log and Events have the id of the decision.
        Repetitions are only counted.
        """
        decision = decision or self._new_id()
        self._conditions.failed(pod, uid, reason, message, verdict)
        is_new = self._recorder.emit(About("Pod", *pod, uid), reason, message, decision=decision)
        if claim_uid:
            about = About(CLAIMS.kind, pod[0], claim, claim_uid)
            self._recorder.emit(about, reason, message, decision=decision)
        say = log.info if is_new else log.debug
        say("not allocated", decision=decision, pod="/".join(pod), reason=reason.value, message=message)

    def _new_id(self) -> str:
        return self._new_uuid()[:8]

    # --- notices --------------------------------------------------------------------------------------------

    def noticed(self, notices: Iterable[Notice], *, leading: bool) -> None:
        """Write an Event for each notice.

        A replica that is not ``leading`` keeps them for a while instead.
        """
        if leading:
            self.tell(notices)
            return
        now = self._clock()
        self._unreported.extend((now, notice) for notice in notices)
        while self._unreported and now - self._unreported[0][0] > STANDBY_RETENTION:
            self._unreported.popleft()

    def tell(self, notices: Iterable[Notice]) -> None:
        for notice in notices:
            about = About(notice.kind, notice.namespace, notice.name, notice.uid)
            self._recorder.emit(about, notice.reason, notice.message, warning=notice.is_warning)

    # --- leadership -----------------------------------------------------------------------------------------

    def read_views(self, pools: Iterable[PoolId], restorer: Restorer) -> None:
        """Start reading the stored SharingAffinityPools during a take-over. Call this before `lead`."""
        self._views.lead(pools, restorer)

    def lead(self, pools: Iterable[PoolId]) -> None:
        """Start reporting as the leader: update all pools and slices, and write the retained Events."""
        self._leads = True
        self._metrics.leader.set(1)
        self.noticed((), leading=False)
        self.tell(notice for _, notice in self._unreported)
        self._unreported.clear()
        self._mark_all(pools)

    def show_all(self, pools: Iterable[PoolId]) -> None:
        """Queue all pools and slices for a status update, and have the SharingAffinityPools listed again.

        So objects that somebody has deleted or edited are restored. The others are not written.
        """
        pools = tuple(pools)
        self._views.lead(pools)
        self._mark_all(pools)

    def _mark_all(self, pools: Iterable[PoolId]) -> None:
        self._pools.update(dict.fromkeys(pools))
        self._slices.update(dict.fromkeys(self._stored))

    def stand_by(self) -> None:
        """Drop the queued status updates and reset the leader's metrics, because another replica leads."""
        if self._leads:
            self._leads = False
            self._count = WaitingCount(self._clock)
            self._metrics.step_down()
        self._pools.clear()
        self._slices.clear()

    # --- views and figures ----------------------------------------------------------------------------------

    def due(self, *, busy: bool) -> Wanted | None:
        """Return the pools and slices whose status is to be read from the engine now.

        The result has none if only the metrics are due, and is None if nothing is due. With ``busy``,
        allocations are being written, and status updates are rarer.
        """
        now = self._clock()
        views = now >= self._views_at(busy=busy)
        if not views and now - self._counted_at < FIGURES:
            return None
        self._counted_at = now
        pools, slices = (tuple(self._pools), tuple(self._slices)) if views else ((), ())
        return Wanted(pools, slices, self._count, self._clock)

    def rests(self) -> float:
        """Return the seconds until the next update of pool and slice status; infinity if none is queued."""
        if not self._pools and not self._slices:
            return float("inf")
        return max(0.01, self._views_at(busy=False) - self._clock())

    def _views_at(self, *, busy: bool) -> float:
        latest = self._looked_at + BUSY_VIEWS
        return latest if busy else min(latest, max(self._looked_at, self._placed_at) + VIEWS)

    def show_feeds(self, feeds: Iterable[Reflector]) -> None:
        """Update the metrics of the watches, also on a standby."""
        now = self._clock()
        if now - self._fed_at < FIGURES:
            return
        self._fed_at = now
        for feed in feeds:
            # Infinite before the first contact, so that alerts see a watch that never started.
            self._metrics.feed_age.labels(feed.kind.kind).set(feed.age())
            self._metrics.feed_fresh.labels(feed.kind.kind).set(1 if feed.fresh else 0)
            self._metrics.feed_lists.labels(feed.kind.kind).set(feed.status.lists)

    def _warn_of_unknown_locks(self, pool: PoolId, table: Iterable[PoolLocks]) -> None:
        """Log one warning for each device that takes no new claims because its lock is unknown."""
        found = {
            device.device: device
            for locks in table
            for device in locks.devices
            if device.state is DeviceState.UNRECONSTRUCTABLE and device.reason != EXTRACTING
        }
        for name in found.keys() - self._blocked.get(pool, frozenset()):
            claims = sorted({f"{holder.namespace}/{holder.name}" for holder in found[name].holders})
            log.warning(
                "device takes no new claims until the present ones are gone",
                device=f"{pool[0]}/{pool[1]}/{name}",
                reason=found[name].reason,
                claims=claims[:LISTED_CLAIMS],
                number=len(claims),
            )
        if found:
            self._blocked[pool] = frozenset(found)
        else:
            self._blocked.pop(pool, None)

    def show(self, shown: Shown) -> None:
        """Queue the status writes for these pools and slices, and update their metrics."""
        for pool, table in shown.pools.items():
            self._pools.pop(pool, None)
            self._views.show_pools([pool], table)
            self._metrics.show_locks(pool, table)
            self._metrics.capacity.note_pool(pool, shown.devices.get(pool))
            self._warn_of_unknown_locks(pool, table)
        for name, status in shown.slices.items():
            self._slices.pop(name, None)
            stored = self._stored.get(name)
            if status is not None and stored is not None:
                self._views.show_slice(name, *stored, status)
        self._metrics.pending_pods.set(shown.pending)
        self._metrics.show_parked(shown.waiting)
        if shown.causes is not None:
            self._metrics.capacity.note_waiting(shown.causes)
        self._metrics.capacity.show()
        if not self._pools and not self._slices:
            self._looked_at = self._clock()
