"""The list of all checks. Users rely on the codes, and the manual's table is made from it."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.checks import bounds, claims, devices, drivers, kueue, sizes
from sharing_affinity.checks.autoscaling import node_groups, scaling
from sharing_affinity.checks.findings import OK, CheckResult
from sharing_affinity.checks.keys import counts, extractors, gaps, labels
from sharing_affinity.checks.snapshot import ALL_LABELS, KUEUE, LIVE, LOCKS, WORKLOADS, Snapshot


class Check(NamedTuple):
    """``needs`` are the kinds besides slices, SharingAffinityDrivers and claims."""

    code: str
    find: Callable[[Snapshot], Iterable[CheckResult]]
    needs: tuple[str, ...]
    meaning: str


_CLAIMS: Final = ("DeviceClass", "ResourceClaimTemplate")
_PODS: Final = (*_CLAIMS, "Pod")
_NODES: Final = (LIVE, "Node", names.NODE_GROUP_KIND)

# fmt: off
CHECKS: Final = (
    Check("", counts.of_keys, (LIVE, *_PODS),
          "Says what each key reads. It finds no mistake."),
    Check("UnreadSetting", gaps.unread_settings, _CLAIMS,
          "A key reads the wrong field, or was removed. Different settings can share a device."),
    Check("MissingField", extractors.missing_fields, _CLAIMS,
          "No claim has the field of a key without a default. Pods wait."),
    Check("FailingExtractor", extractors.failures, (),
          "An extractor fails on a claim, a template or a DeviceClass."),
    Check("OwnExtractors", extractors.overridden, (),
          "The driver publishes extractors, which override yours."),
    Check("UnusedLabel", labels.unused, (*_PODS, ALL_LABELS),
          "No pod has the label of a key, but some have it in another spelling."),
    Check("SimilarLabel", labels.similar, (*_PODS, ALL_LABELS, *WORKLOADS),
          "No workload has the label of a key, but some have a similar one."),
    Check("MisspeltLabel", labels.misspelt, _PODS,
          "A workload has a key's label with swapped letters, or in another case."),
    Check("MisplacedLabel", labels.on_workloads, (*_PODS, "Deployment"),
          "A workload has the label of a key, but its pod template does not."),
    Check("UninheritedLabel", labels.elsewhere, (*_PODS, ALL_LABELS, "Namespace"),
          "A namespace or claim template has the label of a key, but its pods do not."),
    Check("IneffectiveConfig", claims.ineffective_configs, ("DeviceClass",),
          "A config names a driver that gives the request no device."),
    Check("UnknownRequest", claims.unknown_requests, ("Deployment",),
          "A container names a request that its claim lacks."),
    Check(sizes.CODE, sizes.exceeded, ("Deployment",),
          "A pod or its claims are above a [size limit](../limitations.md#size-limits)."),
    Check("IneffectiveBound", bounds.ineffective, (),
          "`acceptedValues` or `lockLimits` has no key to apply to."),
    Check("UnknownNamespace", bounds.unknown_namespaces, (LIVE, "Namespace"),
          "A lock limit names a namespace that does not exist."),
    Check("AboveLockLimit", bounds.exceeded, (LIVE, LOCKS),
          "A namespace uses more devices than its limit."),
    Check("UnknownDriver", drivers.unknown, (),
          "No ResourceSlice or DeviceClass has the name of a SharingAffinityDriver."),
    Check("NoPools", drivers.without_pools, (LIVE, LOCKS),
          "A driver publishes nothing, or has no sharing affinity."),
    Check("UnusablePool", drivers.unusable_pools, (LIVE, LOCKS),
          "A pool is incomplete or invalid, or its driver has left."),
    Check("NotShareable", drivers.not_shareable, (),
          "No device of a driver with keys has `allowMultipleAllocations`."),
    Check("MixedDevices", devices.mixed, (LOCKS,),
          "Pods on one device differ in a required key."),
    Check("MixedPreferences", devices.mixed_preferences, (LIVE, LOCKS),
          "Pods on one device differ only in a preferred key."),
    Check("Unreconstructable", devices.unreconstructable, (LIVE, LOCKS),
          "A device has no common lock, and takes no new claim."),
    Check("NodeDown", devices.on_down_nodes, (LIVE, LOCKS),
          "Devices are on a node that is down."),
    Check("StuckHolder", devices.with_stuck_holders, (LIVE, LOCKS, "Pod"),
          "A pod that does not end keeps a device locked."),
    Check("Cordoned", devices.cordoned, (LIVE, LOCKS),
          "A device is cordoned."),
    Check("Tainted", devices.tainted, (LIVE, LOCKS),
          "A driver or an administrator has tainted a device."),
    Check("NoScaleUp", scaling.without_scale_up, _NODES,
          "An autoscaler adds no node for pods that wait for a lock."),
    Check("NoScaleDown", scaling.without_scale_down, _NODES,
          "Cluster Autoscaler keeps empty nodes, because of `resourceSliceCount`."),
    Check("NeedlessScaleUp", scaling.beyond_lock_limits, (*_NODES, *_PODS, "ResourceQuota"),
          "Cluster Autoscaler adds nodes for pods beyond a lock limit."),
    Check("BrokenNodeGroup", node_groups.broken, (LIVE, names.NODE_GROUP_KIND),
          "A node group is not ready, gets no node, has a wrong name or toleration, or overlaps another."),
    Check("KueueConflict", kueue.conflicts, (LIVE, KUEUE),
          "A setting of Kueue conflicts with locks."),
)
# fmt: on


def analyze(snapshot: Snapshot) -> list[CheckResult]:
    """Run each check whose kinds the snapshot has. Returns good and bad findings."""
    return [
        finding if finding.verdict == OK else replace(finding, code=check.code)
        for check in CHECKS
        if snapshot.lacks.isdisjoint(check.needs)
        for finding in check.find(snapshot)
    ]


def mistakes(snapshot: Snapshot) -> list[CheckResult]:
    return [finding for finding in analyze(snapshot) if finding.verdict != OK]
