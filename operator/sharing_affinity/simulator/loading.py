"""Loads the objects of files, alone or applied to those of a cluster, into an engine.

A mistake in a file is an error. An invalid object of a cluster is left out, as in the operator.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import partial
from typing import Final

from sharing_affinity.api import (
    BadObject,
    Claim,
    KubernetesVersion,
    Pod,
    fence_of,
    names,
    parse_affinity_driver,
    parse_claim,
    parse_class,
    parse_pod,
)
from sharing_affinity.api.apps.controllers import Controller, Ref, parse_controller
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import is_custom_workload
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.checks.snapshot import WORKLOADS
from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.engine.loading import extract_all
from sharing_affinity.engine.never_started import is_overdue
from sharing_affinity.engine.types import makes_plans
from sharing_affinity.simulator import (
    controller_manager,
    findings,
    kueue,
    preemption,
    rollout_steps,
    workloads,
)
from sharing_affinity.simulator.api_server import budgets, crd_schema, quoting, typos, volumes
from sharing_affinity.simulator.api_server.inventory import EPOCH, REFUSED, Identity, Inventory, identity_of
from sharing_affinity.simulator.api_server.new_pods import PodDefaults
from sharing_affinity.simulator.files import claim_templates, kinds
from sharing_affinity.simulator.files.claim_templates import TEMPLATE
from sharing_affinity.simulator.files.documents import Document, InputError, read, warn
from sharing_affinity.simulator.files.native_pools import assumed_fence, has_native_field
from sharing_affinity.simulator.simulation import Simulation

_UNKNOWN_FIELD: Final = "unknown field, or a value that this version does not know"
_NATIVE_FIELD: Final = (
    "only the native feature reads this field; the answer assumes it, and uses the operator's rules "
    "(docs/tasks/upgrade.md)"
)
_SCHEMAS = {names.NODE_GROUP_KIND: ("",), names.DRIVER_KIND: ("spec.lockLimits", "spec.acceptedValues")}
"""By kind, the fields whose invalid values only the schema finds."""
_NOT_FOR_THE_ENGINE: Final = (*kinds.WORKLOADS, "HorizontalPodAutoscaler", "PriorityClass", "RuntimeClass")

_DEFERRED: Final = ("Deployment", "ReplicaSet")
"""The kinds that the engine only looks up. It acts on the arrival of others."""


def load(
    files: Iterable[str],
    options: Options,
    *,
    recursive: bool = False,
    namespace: str = "",
    version: KubernetesVersion | None = None,
    trusts_dumps: bool = False,
) -> Simulation:
    """Read files into an engine, and print the warnings. Raises :class:`InputError` with all problems.

    Without a ``version``, a newer kubelet among the Nodes replaces that of the options.
    """
    documents = read(files, recursive)
    version = version or kinds.kubernetes_version(documents, options.kubernetes_version)
    simulation = build(
        documents, replace(options, kubernetes_version=version), namespace, trusts_dumps=trusts_dumps
    )
    simulation.documents = documents
    warn(simulation.warnings if documents else ["the input has no objects"])
    return simulation


def build(
    documents: Iterable[Document],
    options: Options,
    namespace: str = "",
    stored: Iterable[JSON] | None = None,
    now: float = 0.0,
    unlisted: Collection[str] = (),
    *,
    trusts_dumps: bool = False,
) -> Simulation:
    """Create an engine with the objects of an `Inventory`, and the pods and claims that controllers add.

    ``now`` is the time in the cluster of ``stored``. By default, its youngest pod was just created.
    ``unlisted`` are the kinds that the caller may not list there.
    """
    documents = list(documents)
    inventory = Inventory(
        documents,
        namespace or "default",
        stored,
        unlisted,
        options.kubernetes_version,
        trusts_dumps=trusts_dumps,
    )
    if inventory.refused:
        try:  # what cannot even be read is bad input
            _Loader(Inventory(inventory.refused), options).load(now, apply=False)
        except InputError as error:
            inventory.problems += error.lines
    simulation = _Loader(inventory, options).load(now, apply=True)
    others = {*WORKLOADS} - {*kinds.WORKLOADS}
    unplayed = (one for one in documents if one.raw["kind"] in others or is_custom_workload(one.raw))
    simulation.objects += findings.identified(unplayed, namespace or "default")
    if simulation.rollouts or sum(bool(rollout.made) for rollout in simulation.applied) > 1:
        simulation.reload = lambda: _Loader(inventory, options).load(now, apply=False)
    return simulation


def _without_min_ready(workload: Controller | JSON) -> Controller:
    """Return the view of a workload whose pods are available at once. A raw workload is parsed first."""
    view = workload if isinstance(workload, Controller) else parse_controller(workload)
    return replace(view, min_ready=0) if view.min_ready else view


class _Loader:
    def __init__(self, inventory: Inventory, options: Options) -> None:
        self._inventory, self._defaults = inventory, PodDefaults(inventory)
        self._engine = Engine(replace(options, bind_wait=0.0))  # no pod is ever bound
        self._simulation = Simulation(self._engine, {}, {}, {}, is_dump=inventory.is_dump)
        self._manifests = {identity_of(one.raw) for one in inventory.manifests}
        self._claims: list[Claim] = []
        self._pods: list[Pod] = []
        self._as_written: dict[Identity, Pod] = {}
        """The pods to which admission adds nothing."""

    def load(self, now: float, *, apply: bool) -> Simulation:
        inventory, simulation = self._inventory, self._simulation
        for document in list(inventory.objects.values()):
            try:
                self._take(document)
            except BadObject as error:
                if document.origin:
                    inventory.reject(document, error.path, error.problem)
                else:
                    simulation.warnings.append(document.describe(error.path, error.problem))
                if document.raw["kind"] == "ResourceClaim":  # in a cluster, it still holds its devices
                    self._engine.observe(Applied(document.raw), EPOCH)
        self._shift_ends(now)
        self._prepare_preemption(now)
        self._stop_start_times(now)
        version = self._engine.reports.options.kubernetes_version
        plans = workloads.plans(inventory, self._defaults, version, self._as_written)
        if inventory.problems:
            raise InputError(dict.fromkeys((*inventory.problems, *inventory.misplaced)))
        self._show_workloads(plans)
        made = [document for plan in plans for document in self._start(plan)]
        # Of two volume claims with one name, the later one counts.
        implied = volumes.implied([*made, *inventory.objects.values()], inventory.is_cluster)
        for raw in implied:
            self._engine.observe(Applied(raw), EPOCH)
        self._engine.state.expect_pods(self._claims, self._pods)
        for claim in self._claims:
            self._engine.take("ResourceClaim", claim, EPOCH)
        owned = {(claim.owner_pod, claim.pod_claim_name): claim.meta.name for claim in reversed(self._claims)}
        for pod in [controller_manager.admit(simulation, pod, owned) for pod in self._pods]:
            self._engine.take("Pod", pod, EPOCH)
        self._restore_last_settings()
        self._engine.resume_plans(EPOCH)
        if apply:
            rollout_steps.begin(simulation, len(plans))
        self._fence()
        self._assume_native_feature()
        extract_all(self._engine)
        if apply:
            for document, path, problem in quoting.unmatched_values(inventory.objects.values()):
                inventory.notes.add(document, path, problem)
        simulation.warnings += (*inventory.notes.lines(), *self._defaults.conversion.warnings)
        simulation.has_node_groups = any(key[0] == names.NODE_GROUP_KIND for key in inventory.objects)
        simulation.objects, simulation.manifests = [*inventory.objects.values()], self._manifests
        simulation.failed = [*inventory.notes.failed]
        return simulation

    def _restore_last_settings(self) -> None:
        for raw in self._inventory.pool_views:
            self._engine.observe(Applied(raw), EPOCH)
        if self._simulation.keeps_settings():
            extract_all(self._engine)  # the first step of a rollout may release locks

    def _show_workloads(self, plans: list[workloads.PodChanges]) -> None:
        """Give the engine the workloads as their controllers leave them. No pod waits to become available."""
        inventory = self._inventory
        found = {key: one.raw for key, one in inventory.objects.items() if key[0] in kinds.WORKLOADS}
        found |= {identity_of(raw): raw for plan in plans for raw in plan.controllers}
        for plan in plans:
            raw = found[key := identity_of(plan.workload.raw)]
            found[key] = {**raw, "spec": {**raw["spec"], "replicas": plan.wanted}}
        for key, raw in found.items():
            if inventory.trusts_dumps and key[0] in _DEFERRED and key not in inventory.changed:
                self._engine.workload_objects.views.defer(Ref(*key), partial(_without_min_ready, raw))
                continue
            try:
                view = parse_controller(raw)
            except BadObject as error:
                if key in inventory.objects:
                    inventory.notes.add(
                        inventory.objects[key], error.path, f"{error.problem}, so its pods stay"
                    )
                continue
            if key in inventory.objects and raw == inventory.objects[key].raw:
                self._simulation.controllers[Ref(*key)] = view
            if key in inventory.changed and not inventory.changed[key]:
                # A manifest has no UID, so the pods of a dump belong to it by name.
                view = replace(view, meta=replace(view.meta, uid=""))
            self._engine.take(key[0], _without_min_ready(view), EPOCH)

    def _shift_ends(self, now: float) -> None:
        """Make pods and claims as overdue in the simulation as they are at ``now``."""
        self._simulation.shift = shift = int(now or self._inventory.youngest()) - EPOCH
        self._pods = [preemption.ending(pod, shift) for pod in self._pods]
        self._claims = [preemption.ending(claim, shift) for claim in self._claims]

    def _prepare_preemption(self, now: float) -> None:
        if makes_plans(self._engine.reports.options):
            now = now or self._inventory.later()
            self._pods = [preemption.moved(pod, now, EPOCH) for pod in self._pods]
        for raw in budgets.with_status(self._inventory, self._pods):
            self._simulation.counted_budgets.append(raw)
            self._engine.observe(Applied(raw), EPOCH)

    def _stop_start_times(self, now: float) -> None:
        """Only pods that are overdue at ``now`` count as such, however long a simulation plays."""
        for index, pod in enumerate(self._pods):
            if pod.starting_since is not None:
                now = now or self._inventory.later()
                overdue = is_overdue(pod, now, self._engine.reports.options.grace)
                since = EPOCH - (now - pod.starting_since) if overdue else None
                self._pods[index] = replace(pod, starting_since=since)

    def _take(self, document: Document) -> None:
        """Check an object, and hand it to the engine or keep it for later. Raises `BadObject`."""
        raw, simulation = document.raw, self._simulation
        identity = identity_of(raw)
        kind, key = identity[0], identity[1:]
        unknown: Iterable[str] = ()
        if kind == "Pod":
            if document.origin:
                spec = Reader.document_of(raw, kind).obj("spec")
                raw = {**raw, "spec": self._defaults.spec(document, spec)}
                if identity in self._inventory.new_pods:
                    if self._is_refused(document, spec):
                        return
                    raw["spec"] = self._defaults.admitted(raw["metadata"], raw["spec"])
                elif identity in self._inventory.changed:
                    raw["spec"] = self._defaults.conversion.repeated(raw["spec"])
            self._pods.append(pod := parse_pod(raw))
            if raw.get("spec") == document.raw.get("spec"):
                self._as_written[identity] = pod
            unknown = pod.unsupported
            if not document.origin:
                simulation.of_cluster.add(pod.key)
            elif self._is_new(document) and not raw.get("status"):
                simulation.created.add(pod.key)
            if kueue.has_topology(raw):
                simulation.in_topology.add(pod.key)
        elif kind == "ResourceClaim":
            claim = parse_claim(raw)
            claim_templates.check_requests(claim, Reader.document_of(raw, kind))
            simulation.claims[key] = raw
            self._claims.append(claim)
            unknown = claim.unsupported
        elif kind == TEMPLATE:
            unknown = [f"spec.{path}" for path in claim_templates.checked(raw).unsupported]
            simulation.templates[key] = raw
            self._engine.observe(Applied(raw), EPOCH)
        elif kind in _SCHEMAS and document.origin and not self._fits_schema(document):
            return
        elif kind not in _NOT_FOR_THE_ENGINE:
            if problem := self._engine.observe(Applied(raw), EPOCH).problem:
                raise problem
            if kind in ("DeviceClass", names.DRIVER_KIND):
                view = parse_class(raw) if kind == "DeviceClass" else parse_affinity_driver(raw)
                unknown = view.unsupported
        if document.origin:
            self._note_fields(document, unknown)

    def _note_fields(self, document: Document, unsupported: Iterable[str]) -> None:
        notes, is_new = self._inventory.notes, self._is_new(document)
        misspelt = typos.find(document.raw) if is_new or not self._inventory.trusts_dumps else ()
        for path, text in (*crd_schema.unknown_fields(document.raw), *misspelt):
            notes.add(document, path, text, fails=is_new)
        for path in unsupported:
            if not notes.has(document, path, other_than=_UNKNOWN_FIELD):
                notes.add(document, path, _UNKNOWN_FIELD)

    def _is_refused(self, pod: Document, spec: Reader) -> bool:
        """Note what admission says about a new pod. A refused pod leaves the inventory."""
        verdict = self._defaults.judge(spec)
        if verdict.problem:
            self._inventory.notes.add(pod, verdict.path, verdict.problem, fails=verdict.refused)
        if verdict.refused:
            del self._inventory.objects[identity_of(pod.raw)]
        return verdict.refused

    def _fits_schema(self, document: Document) -> bool:
        """Check an object as the API server would, and note its invalid values."""
        inventory, valid = self._inventory, True
        kind = document.raw["kind"]
        fields, schema = _SCHEMAS[kind], crd_schema.schema_of(crd_schema.PLURALS[kind])
        for path, problem in crd_schema.SchemaChecker().check(crd_schema.as_stored(document.raw), schema):
            if path.startswith(fields) and not problem.startswith(crd_schema.UNKNOWN_FIELD):
                inventory.reject(document, path, problem)
                valid = False
            elif self._is_new(document) and not problem.startswith(crd_schema.UNKNOWN_FIELD):
                inventory.notes.add(document, path, f"{problem} {REFUSED}", fails=True)
        return valid

    def _start(self, plan: workloads.PodChanges) -> list[Document]:
        """Make the objects of a plan. Its pods wait for their turn."""
        made = list(plan.new)
        pods = [document.raw for document in made if document.raw["kind"] == "Pod"]
        self._simulation.unapplied.append(rollout_steps.prepare(plan, pods))
        return made

    def _fence(self) -> None:
        """Act on the SharingAffinityDrivers as the operator does, and note all extractors that it refuses."""
        inventory, engine = self._inventory, self._engine
        for status in engine.reports.driver_statuses(EPOCH, brief=True):
            document = inventory.objects[names.DRIVER_KIND, "", status.name]
            if not status.accepted:
                self._refuse(document, status.accepted_message)
            elif not status.fenced:
                engine.observe(Applied(fence_of(status.name, status.uid)), EPOCH)
        for document in inventory.of_kind(names.SLICE_KIND):
            found = engine.reports.slice_status(document.raw["metadata"]["name"])
            if found is not None and not found.accepted:
                self._refuse(document, found.accepted_message)

    def _assume_native_feature(self) -> None:
        """Let the engine stand in for kube-scheduler in the native pools of the files."""
        slices = [d for d in self._inventory.of_kind("ResourceSlice") if d.origin and has_native_field(d.raw)]
        fenced = set(self._engine.reports.affinity_pools()) if slices else set()
        for document in slices:
            spec = document.raw["spec"]
            if (pool := (spec["driver"], spec["pool"]["name"])) not in fenced:
                self._engine.observe(Applied(assumed_fence(*pool)), EPOCH)
                self._inventory.notes.add(document, "spec.sharingAffinity", _NATIVE_FIELD)

    def _refuse(self, document: Document, message: str) -> None:
        self._inventory.notes.add(
            document, "spec.sharingAffinity", f"not accepted: {message}", fails=self._is_new(document)
        )

    def _is_new(self, document: Document) -> bool:
        """Whether an object is a manifest, and no part of a dump."""
        return identity_of(document.raw) in self._manifests
