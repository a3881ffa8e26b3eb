"""Prometheus metrics. Those that KEP-5981 names have the names of the KEP.

Every pod can read `Metrics.registry`, so none of its labels has a value that a tenant controls.

* ``pod_wait_seconds`` ends with a pod's last allocation, so a reallocated pod counts twice. A
  creationTimestamp has whole seconds, which adds up to a second.
* ``device_starts_total`` counts a clean device when the API server confirms its allocation. It omits pods
  that join a lock, and writes whose answer is lost.
* ``evictions_total`` counts a dry run only if it is refused or fails.
"""

from collections import Counter
from collections.abc import Iterable
from enum import StrEnum

import prometheus_client
from prometheus_client import CollectorRegistry, Gauge, Histogram, ProcessCollector

from sharing_affinity import __version__
from sharing_affinity.engine import DeviceState, Excluded, PoolId, PoolLocks, Reason
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.engine.types import Ending, Review
from sharing_affinity.kube.kinds import FEEDS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.runtime.reporting.capacity_metrics import CapacityMetrics
from sharing_affinity.runtime.reporting.namespace_metrics import NamespaceMetrics
from sharing_affinity.runtime.reporting.series import Series

PREFIX = "sharing_affinity_"


class PlannerLabel(StrEnum):
    """The values of the label ``planner`` in the error metric: parts whose exceptions stop no allocation."""

    PREEMPTION = "preemption"
    SCALE_UP = "scale-up"
    ADOPTION = "adoption"


class Metrics:
    """The metrics of one operator, in their own registries."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self.namespace_registry = CollectorRegistry()
        """The metrics that name namespaces. Only a caller with a token gets them."""
        self._locks: dict[PoolId, tuple[int, int]] = {}
        # Memory, CPU, and the start time, which shows restarts.
        ProcessCollector(registry=self.registry)
        # KEP-5981, "Are there any missing metrics".
        self.locked_devices = self._gauge("locked_devices", "Devices that are locked.")
        self.unreconstructable_devices = self._gauge(
            "unreconstructable_devices",
            "Devices that take no new claims because the keys of their holders are unknown or differ.",
        )
        self.extractor_evaluations = self._counter("extractor_evaluations", "Extractor evaluations.")
        self.lock_conflicts = self._counter(
            "lock_conflict",
            "Devices that a claim could not use because they are locked to other values. With "
            "allocationPolicy Spread, only refused claims count.",
        )
        self.no_keys = self._counter(
            "no_keys_extracted", "Devices that a claim could not use because it does not set an affinity key."
        )
        self.compatible_reuse = self._counter(
            "compatible_reuse", "Allocations of devices that were already locked to the same values."
        )
        self.failing_slices = self._gauge(
            "failing_slices", "SharingAffinitySlices whose extractors fail on claims."
        )
        self.failing_drivers = self._gauge(
            "failing_drivers", "SharingAffinityDrivers whose extractors fail on claims."
        )
        self.ineffective_keys = self._gauge(
            "ineffective_keys", "Keys of SharingAffinityDrivers that let different settings share a device."
        )
        self.mixed_devices = self._gauge(
            "mixed_devices", "Devices with claims whose configs differ in a required key (expected: 0)."
        )
        self.with_mixed_pods = Series(
            self._gauge(
                "devices_with_mixed_pods",
                "Devices of a SharingAffinityDriver whose pods differ in any key, also if that is no fault.",
                "driver",
            )
        )
        self._device_starts = self._counter(
            "device_starts",
            "Allocations of clean devices that keep their setting, by start: warm if the device already had "
            "the claim's setting, else cold.",
            "start",
        )
        self.closed_devices = self._gauge("closed_devices", "Devices that are closed for a waiting pod.")
        self.closings = self._counter("closings", "Devices that were closed for a waiting pod.")
        self.reopenings = self._counter(
            "reopenings",
            "Times that closed devices were reopened before their pod got them, by reason.",
            "reason",
        )
        self.evictions = self._counter(
            "evictions", "Requests to evict a holder, by outcome: evicted, refused or failed.", "outcome"
        )
        self._moved_pods = self._counter("moved_pods", "Pods that the operator has moved for waiting pods.")
        self._repacked_devices = self._counter(
            "repacked_devices", "Devices that the operator's moves have freed for waiting pods."
        )
        self.repacked = 0, 0
        """The number of devices that moves have freed, and the number of moved pods."""
        waits = self._histogram(
            "pod_wait_seconds",
            "Time from a pod's creationTimestamp until the allocations of its claims are written.",
            (2, 5, 15, 30, 60, 120, 300, 600, 1800, 3600, 4 * 3600, 24 * 3600),
            "driver",
        )
        self.capacity = CapacityMetrics(self._gauge, waits, NamespaceMetrics(self._namespace_gauge))
        self._groups = {
            name: self._gauge(f"node_group_{name}", text, "group")
            for name, text in (
                ("nodes", "Nodes of a SharingAffinityNodeGroup."),
                ("asked_nodes", "Nodes that the group has asked its autoscaler for."),
                ("waiting_pods", "Pods that wait for a new node of the group."),
                ("max_nodes", "The group's maxNodes."),
                ("paused", "1 if the group asks for no nodes, because a new node brought no usable device."),
                ("ready", "1 if the group has the condition Ready."),
                ("limited", "1 if the group needs more nodes than maxNodes allows."),
            )
        }
        self._shown_groups: set[str] = set()
        # The operator itself.
        self._gauge("build_info", "Always 1, with the operator's version.", "version").labels(
            __version__
        ).set(1)
        self.leader = self._gauge("leader", "1 if this replica is the leader.")
        self.pending_pods = self._gauge("pending_pods", "Pods that wait for the operator.")
        self.parked_pods = self._gauge(
            "parked_pods", "Pods that the operator could not place, by reason.", "reason"
        )
        self.decisions = self._counter("decisions", "Decisions about pods, by result.", "result")
        self.decision_seconds = self._histogram(
            "decision_seconds",
            "Time for one decision.",
            (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 2),
        )
        self.writes = self._counter("claim_writes", "Writes of allocations, by outcome.", "outcome")
        self.write_seconds = self._histogram(
            "claim_write_seconds",
            "Time from a decision to the end of its write.",
            (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10),
        )
        self.pod_delay_seconds = self._histogram(
            "pod_webhook_delay_seconds",
            "Time for which the pod webhook delayed a pod, by result: decided, timeout, full (too many pods "
            "were delayed) or paused (the operator did not allocate).",
            (0.005, 0.025, 0.1, 0.25, 0.5, 1, 2),
            "result",
        )
        self.releases = self._counter(
            "releases", "Unused allocations that the operator released, by outcome.", "outcome"
        )
        self.feed_age = self._gauge(
            "feed_age_seconds",
            "Seconds since the last message of the API server; +Inf before the first one.",
            "kind",
        )
        self.feed_fresh = self._gauge(
            "feed_fresh", "1 if the data of this kind is recent enough to allocate devices.", "kind"
        )
        self.feed_lists = self._gauge("feed_lists", "Complete lists read from the API server.", "kind")
        self.audits = self._counter("audits", "Comparisons of memory with the API server.")
        self.audit_differences = self._counter(
            "audit_differences", "Differences between memory and the API server (expected: 0)."
        )
        self.late_wakeups = self._counter(
            "late_wakeups",
            "Pods that were placed only by the periodic retry (expected: 0).",
        )
        self._planner_errors = self._counter(
            "planner_errors",
            "Internal errors, by planner: preemption (also moves), scale-up or adoption (expected: 0).",
            "planner",
        )
        self.loop_lag = self._gauge(
            "loop_lag_seconds", "Longest time that the event loop was blocked in its last round."
        )
        self.undecided_age = self._gauge(
            "oldest_undecided_pod_seconds", "Longest time that a pod has now been waiting for its decision."
        )
        self.longest_turn = self._gauge(
            "longest_turn_seconds", "Longest turn of the engine in the last one to two minutes."
        )
        self.events_dropped = self._counter(
            "events_dropped", "Events that were not written because there were too many."
        )
        self.refused_objects = self._counter(
            "refused_objects", "Objects that the operator cannot read.", "kind"
        )
        # Create the series at zero, because rate() does not see the first increment otherwise.
        for result in ("placed", *(reason.value for reason in Reason)):
            self.decisions.labels(result)
        for outcome in WriteOutcome:
            self.writes.labels(outcome.value)
            self.releases.labels(outcome.value)
        for ending in Ending:
            self.reopenings.labels(ending.value)
        for answer in ("evicted", "refused", "failed"):
            self.evictions.labels(answer)
        for planner in PlannerLabel:
            self._planner_errors.labels(planner.value)
        for kind in FEEDS:
            self.refused_objects.labels(kind.kind)
        for start in ("warm", "cold"):
            self._device_starts.labels(start)
        self.show_parked(Counter())

    def _gauge(self, name: str, text: str, *labels: str) -> Gauge:
        return Gauge(PREFIX + name, text, labels, registry=self.registry)

    def _namespace_gauge(self, name: str, text: str, *labels: str) -> Gauge:
        return Gauge(PREFIX + name, text, labels, registry=self.namespace_registry)

    def _counter(self, name: str, text: str, *labels: str) -> prometheus_client.Counter:
        return prometheus_client.Counter(PREFIX + name, text, labels, registry=self.registry)

    def _histogram(self, name: str, text: str, buckets: tuple[float, ...], *labels: str) -> Histogram:
        return Histogram(PREFIX + name, text, labels, buckets=buckets, registry=self.registry)

    def show_locks(self, pool: PoolId, table: Iterable[PoolLocks]) -> None:
        """Update the gauges of locked and Unreconstructable devices with the current locks of one pool.

        An empty ``table`` means that the pool was deleted.
        """
        states = [device.state for locks in table for device in locks.devices]
        before = self._locks.pop(pool, (0, 0))
        now = (states.count(DeviceState.LOCKED), states.count(DeviceState.UNRECONSTRUCTABLE))
        if now != (0, 0):
            self._locks[pool] = now
        self.locked_devices.inc(now[0] - before[0])
        self.unreconstructable_devices.inc(now[1] - before[1])

    def count_excluded(self, excluded: Excluded) -> None:
        """Count the devices that a decision excluded, for a lock conflict or for missing affinity keys."""
        self.lock_conflicts.inc(excluded.conflicts)
        self.no_keys.inc(excluded.no_keys)

    def count_starts(self, *, warm: int, cold: int) -> None:
        """Count allocated clean devices that already had the claim's setting (warm), or did not (cold)."""
        self._device_starts.labels("warm").inc(warm)
        self._device_starts.labels("cold").inc(cold)

    def show_parked(self, numbers: Counter[Reason]) -> None:
        """Set the number of refused pods by reason."""
        for reason in Reason:
            self.parked_pods.labels(reason.value).set(numbers[reason])

    def show_review(self, review: Review) -> None:
        """Update the preemption and repacking metrics from a review of the plans."""
        self.closed_devices.set(review.closed)
        self.closings.inc(review.closings)
        self.count_moves(devices=review.repacked, pods=review.moved)
        for ending in review.endings:
            self.reopenings.labels(ending.value).inc()
        self.count_errors(PlannerLabel.PREEMPTION, len(review.errors))

    def count_moves(self, *, devices: int = 0, pods: int = 0) -> None:
        """Count the devices that moves have freed, and the moved pods."""
        self._repacked_devices.inc(devices)
        self._moved_pods.inc(pods)
        self.repacked = self.repacked[0] + devices, self.repacked[1] + pods

    def count_errors(self, planner: PlannerLabel, errors: int = 1) -> None:
        """Count the exceptions of a planner. Any thread may call this."""
        self._planner_errors.labels(planner.value).inc(errors)

    def show_scale_up(self, plan: ScaleUp) -> None:
        """Set the gauges, by driver, of the new nodes that waiting pods need, and of the pods they serve."""
        self.capacity.note_scale_up(plan)
        self.capacity.show()

    def show_node_group(
        self,
        name: str,
        *,
        nodes: int,
        asked: int,
        waiting: int,
        max_nodes: int,
        paused: bool,
        ready: bool,
        limited: bool,
    ) -> None:
        """Set the gauges of a SharingAffinityNodeGroup."""
        self._shown_groups.add(name)
        values = (nodes, asked, waiting, max_nodes, paused, ready, limited)
        for gauge, value in zip(self._groups.values(), values, strict=True):
            gauge.labels(name).set(value)

    def forget_node_group(self, name: str) -> None:
        """Remove the metric series of a node group. Idempotent."""
        if name in self._shown_groups:
            self._shown_groups.remove(name)
            for gauge in self._groups.values():
                gauge.remove(name)

    def step_down(self) -> None:
        """Reset the metrics that only the leader knows."""
        self.leader.set(0)
        self._locks.clear()
        for gauge in (
            self.locked_devices,
            self.unreconstructable_devices,
            self.pending_pods,
            self.closed_devices,
        ):
            gauge.set(0)
        self.show_parked(Counter())
        self.capacity.clear()
        for name in tuple(self._shown_groups):
            self.forget_node_group(name)
