"""The objects that checks see: those of files, of a cluster, of both, or of the operator's memory."""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from typing import Any, Final

from sharing_affinity.allocator.selectors import Selectors
from sharing_affinity.api import (
    AffinityDriver,
    Claim,
    DeviceClass,
    MetadataSlice,
    Pod,
    ResourceSlice,
    TaintRule,
    fence_of,
    names,
)
from sharing_affinity.api.apps.controllers import VERSIONS, Controller, Ref, parse_controller, workload_of
from sharing_affinity.api.dra.claim_templates import TEMPLATE, parse_template
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.raw_objects import is_custom_workload, valid, values_at
from sharing_affinity.checks.keys.samples import Samples, collect
from sharing_affinity.engine import Engine, Options, PoolLocks, loading
from sharing_affinity.engine.workloads.objects import WorkloadObjects
from sharing_affinity.engine.workloads.reader import Workloads

# A check can need these four in the same way as a kind.
LOCKS: Final = "locks"
"""An engine that may be asked. That of the operator changes while the checks run."""
LIVE: Final = "live"
"""A whole, running cluster: it has a clock, and what is absent does not exist."""
KUEUE: Final = "Kueue"
"""An installed Kueue. Pods keep its annotations when it is removed."""
ALL_LABELS: Final = "all labels"
"""No workload of a custom kind has claims. Its controller can give its pods any label."""
WORKLOADS: Final = (*VERSIONS, "CronJob")
OPERATOR_LACKS: Final = frozenset({LOCKS, LIVE, *WORKLOADS})
_FOR_THE_ENGINE: Final = (
    "Node", "Namespace", "DeviceClass", "DeviceTaintRule", names.DRIVER_KIND, names.SLICE_KIND,
    "ResourceSlice", "ResourceClaim", TEMPLATE, "PodGroup", "Pod",
)  # fmt: skip
_SELECTED: Final = re.compile(r"""device\.driver\s*==\s*["']([^"']+)["']""")


class Snapshot:
    """Has the views of an engine, and the raw ``objects``. Each object has a name, but may be invalid.

    ``lacks`` are the kinds that the source cannot give. ``drivers`` are those to check, by default the ones
    with sharing affinity. ``pause`` is called between long steps, and may raise to end the work.
    """

    def __init__(
        self, engine: Engine, objects: Iterable[ReadOnlyJSON], lacks: Collection[str] = (), now: float = 0.0
    ) -> None:
        self.engine, self.lacks, self.now = engine, frozenset(lacks), now
        self.inventory = engine.reports.inventory()
        classes, self.pools = engine.reports.classes_and_pools()
        self.classes = {one.meta.name: one for one in classes}
        views: dict[str, Any] = dict(self.inventory.setting)
        self.slices: Sequence[ResourceSlice] = views["ResourceSlice"]
        self.metadata: Sequence[MetadataSlice] = views[names.SLICE_KIND]
        self.rules: Sequence[TaintRule] = views["DeviceTaintRule"]
        self.statuses = {one.name: one for one in engine.reports.driver_statuses(now, brief=True)}
        self.objects: dict[str, list[ReadOnlyJSON]] = defaultdict(list)
        for raw in objects:
            if is_custom_workload(raw):
                self.lacks |= {ALL_LABELS}
            else:
                self.objects[raw["kind"]].append(raw)
        self.with_affinity = {*self.statuses, *(pool.driver for pool in self.pools if pool.affinity)}
        self.drivers = sorted(self.with_affinity)
        self.operator_namespace = ""
        self.controllers: Mapping[Ref, Controller] = {}
        """The views of workloads that the source has parsed already."""
        self.pause: Callable[[], object] = lambda: None

    @cached_property
    def by_ref(self) -> dict[Ref, ReadOnlyJSON]:
        return {ref_of(raw): raw for objects in self.objects.values() for raw in objects}

    @cached_property
    def declared(self) -> list[AffinityDriver]:
        """The SharingAffinityDrivers to check."""
        return [one for name, one in sorted(self.inventory.drivers.items()) if name in self.drivers]

    @cached_property
    def locks(self) -> dict[str, tuple[PoolLocks, ...]]:
        """The lock table of each driver."""
        pools = self.engine.reports.affinity_pools()
        return {
            name: self.engine.reports.lock_table(one for one in pools if one[0] == name)
            for name in self.drivers
        }

    # --- which driver gives what ---

    @cached_property
    def publishing(self) -> set[str]:
        return {one.driver for one in self.slices}

    @cached_property
    def known_drivers(self) -> list[str]:
        """The drivers that publish devices, or that a DeviceClass selects by name."""
        return sorted(self.publishing.union(*map(selected, self.classes.values())))

    @cached_property
    def _rules_out(self) -> Callable[[str, str], bool]:
        return cache(Selectors().rules_out)

    def may_give(self, device_class: str, driver: str) -> bool:
        """Whether a DeviceClass can give devices of a driver, as far as the objects show."""
        if (found := self.classes.get(device_class)) is None:
            return True
        if any(self._rules_out(expression, driver) for expression in found.selectors):
            return False
        return driver in self.known_drivers or not self.publishing

    def drivers_of(self, objects: Collection[Ref]) -> set[str]:
        """Name the drivers that these objects declare, publish or may use."""
        specs = (self.by_ref[ref].get("spec") for ref in objects if ref in self.by_ref)
        named = {ref.name for ref in objects if ref.kind == names.DRIVER_KIND}
        named.update(
            values_at([one for one in specs if isinstance(one, dict) and "driver" in one], "driver", str)
        )
        if named.issuperset(self.known_drivers):
            return named
        used = {*objects, *(one for ref, pod in self.pods if ref in objects for one in claims_of(pod))}
        classes = {ref.name for ref in objects if ref.kind == "DeviceClass"}
        classes.update(*(classes_of(self.claims[ref]).values() for ref in used & self.claims.keys()))
        return named | {
            name for name in self.known_drivers if any(self.may_give(one, name) for one in classes)
        }

    # --- who asks for devices ---

    @cached_property
    def _admission(self) -> Workloads:
        return Workloads(WorkloadObjects({}), {}, self.classes, self.inventory.namespaces)

    @cached_property
    def workloads(self) -> list[ReadOnlyJSON]:
        """The workloads that people have written, and that may still make pods."""
        every = (raw for kind in WORKLOADS for raw in self.objects[kind])
        return [raw for raw in every if not _is_made_or_over(raw)]

    def _views_of(self, workload: ReadOnlyJSON) -> Iterable[Controller]:
        known = self.controllers.get(ref_of(workload))
        return [known] if known else valid(parse_controller, [workload])

    @cached_property
    def pods(self) -> list[tuple[Ref, Pod]]:
        """The pods with claims, and the next pod of each workload. Each comes with its workload."""
        coming = [(ref_of(raw), one.next_pod()) for raw in self.workloads for one in self._views_of(raw)]
        present = (pod for pod in self.inventory.pods if pod.claims or not pod.node_name)
        found = []
        for ref, pod in (*coming, *((workload_of(pod) or Ref("Pod", *pod.key), pod) for pod in present)):
            if not pod.node_name and self._admission.converting:
                pod = self._admission.successor(replace(pod, scheduled=True))
            if pod.claims and not pod.finished:
                found.append((ref, pod))
        return found

    @cached_property
    def templates(self) -> list[Claim]:
        """The claims that templates make, with those that the operator writes for extended resources."""
        found: list[Claim] = list(valid(parse_template, self.objects[TEMPLATE]))
        used = {(pod.meta.namespace, entry.template) for _, pod in self.pods for entry in pod.claims}
        absent = sorted(used - {one.key for one in found})
        return found + [one for key in absent for one in self._admission.templates(*key)]

    @cached_property
    def claims(self) -> dict[Ref, Claim]:
        """All templates, and then all claims."""
        of_templates = {Ref(TEMPLATE, *one.key): one for one in self.templates}
        return of_templates | {Ref("ResourceClaim", *one.key): one for one in self.inventory.claims}

    def is_overridden(self, driver: str) -> bool:
        """Whether all pools of a SharingAffinityDriver have their own extractors."""
        status = self.statuses[driver]
        return bool(status.overridden) and len(status.overridden) >= status.pools

    def samples_of(self, driver: AffinityDriver) -> Samples:
        return collect(driver, self.inventory.claims, self.templates, self.pods, self.classes, self.pause)

    @cached_property
    def samples(self) -> list[Samples]:
        """The inputs of the keys of each SharingAffinityDriver whose keys count."""
        return [self.samples_of(one) for one in self.declared if not self.is_overridden(one.meta.name)]


def load(
    objects: Iterable[ReadOnlyJSON], options: Options, now: float = 0.0, adopted: Iterable[str] = ()
) -> tuple[Engine, list[str]]:
    """Make a settled engine, in which the ``adopted`` drivers are fenced. Also names unreadable objects."""
    own = [
        raw for raw in (*objects, *(fence_of(one, "") for one in adopted)) if raw["kind"] in _FOR_THE_ENGINE
    ]
    own.sort(key=lambda raw: _FOR_THE_ENGINE.index(raw["kind"]))
    return loading.load(own, options, now)


def ref_of(raw: ReadOnlyJSON) -> Ref:
    return Ref(raw["kind"], raw["metadata"].get("namespace") or "", raw["metadata"]["name"])


def selected(device_class: DeviceClass) -> set[str]:
    """Return the drivers that the selectors of a DeviceClass name."""
    return {name for text in device_class.selectors for name in _SELECTED.findall(text)}


def classes_of(claim: Claim) -> dict[str, str]:
    """Return the DeviceClass of each request or alternative."""
    return {name: spec.device_class for request in claim.requests for name, spec in request.alternatives()}


def claims_of(pod: Pod) -> list[Ref]:
    """Name the templates and claims as a pod's spec has them."""
    return [
        Ref(TEMPLATE if one.template else "ResourceClaim", pod.meta.namespace, one.template or one.claim)
        for one in pod.claims
    ]


def _is_made_or_over(raw: ReadOnlyJSON) -> bool:
    owners = set(values_at(raw, "metadata.ownerReferences.kind", str))
    is_revision = bool(owners) and raw["kind"] in ("ReplicaSet", "ReplicationController")
    return is_revision or "CronJob" in owners or has_ended(raw)


def has_ended(job: ReadOnlyJSON) -> bool:
    conditions = values_at(job, "status.conditions", dict)
    return any(
        one.get("type") in ("Complete", "Failed") and one.get("status") == "True" for one in conditions
    )
