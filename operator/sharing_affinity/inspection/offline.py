"""Runs the engine on the objects of files: decides on all pending pods until nothing changes.

The result depends only on the input. Claims of templates are created as the controller would. Names, share
IDs and times are derived from UIDs, and missing UIDs from names. Nothing is released, and time stands still.
"""

from __future__ import annotations

import hashlib
import sys
import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from sharing_affinity.api import Claim, Pod, fence_of, names, parse_claim, parse_pod
from sharing_affinity.api import record as records
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.reader import format_time
from sharing_affinity.engine import (
    Applied,
    ClaimWrite,
    Decision,
    DeviceState,
    Engine,
    NotServed,
    Options,
    Placed,
    PodKey,
    Reason,
    Unplaced,
)
from sharing_affinity.extraction import RequestKeys
from sharing_affinity.manifests import volumes
from sharing_affinity.manifests.documents import (
    NAMESPACED,
    Document,
    InputError,
    check_version,
    located,
    read,
)

JSON = dict[str, Any]
_KNOWN: Final = (
    "Node", "DeviceClass", "DeviceTaintRule", "ResourceSlice", names.SLICE_KIND, names.DRIVER_KIND,
    "PersistentVolume", "PersistentVolumeClaim", "ResourceClaim", "Pod", "PodGroup", "Namespace", "Service",
    "PodDisruptionBudget", "StorageClass", "CSINode", "CSIDriver", "CSIStorageCapacity", "VolumeAttachment",
)  # fmt: skip
_TEMPLATE: Final = "ResourceClaimTemplate"
_ALPHABET: Final = "bcdfghjklmnpqrstvwxz2456789"
EPOCH: Final = 1_767_225_600
_SPACE: Final = uuid.UUID("9b1f3f0e-6d5c-5a52-8f4e-0d6a5f1c7b11")


@dataclass(slots=True)
class Simulation:
    """The result: decisions by pod, the final claims, and the engine."""

    engine: Engine
    pods: dict[PodKey, Pod]
    every_pod: dict[PodKey, Pod]
    claims: dict[PodKey, JSON]
    decisions: dict[PodKey, Decision] = field(default_factory=dict)
    notes: dict[PodKey, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    now: float = EPOCH
    outage: Finding | None = None
    """Why the operator of the cluster allocates nothing."""

    def as_json(self) -> JSON:
        """The output of ``simulate -o json``."""
        return {
            "pods": [self._pod(key) for key in sorted(self.pods)],
            "claims": [
                {
                    "namespace": key[0],
                    "name": key[1],
                    "allocation": (self.claims[key].get("status") or {}).get("allocation"),
                }
                for key in sorted(self.claims)
            ],
            "devices": device_rows(self.engine),
        }

    def _pod(self, key: PodKey) -> JSON:
        decision = self.decisions[key]
        node, message = self.settled_on(self.every_pod[key]), ""
        if isinstance(decision, Placed):
            node, reason = decision.node, "Allocated"
        elif node is not None:
            reason = "AlreadyAllocated"
        else:
            reason, message = decision.reason.value, decision.message or self.notes.get(key, "")
            if not message and decision.finding is not None:
                message = decision.finding.sentence
        return {"namespace": key[0], "name": key[1], "node": node, "reason": reason, "message": message}

    def settled_on(self, pod: Pod) -> str | None:
        """The node of a pod that needs no decision, because all its claims are allocated."""
        claims = (self.claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims if entry.claim)
        if pod.node_name and all(claim and (claim.get("status") or {}).get("allocation") for claim in claims):
            return pod.node_name
        return self.engine.pinned_node(pod.key) or None


def device_rows(engine: Engine) -> list[JSON]:
    """All devices of affinity pools, with state and lock."""
    rows = []
    for pool in engine.lock_table():
        for device in pool.devices:
            # A held device without its pool accepts no new claims, like an Unreconstructable one.
            known = device.state is not DeviceState.UNKNOWN
            state = device.state if known else DeviceState.UNRECONSTRUCTABLE
            lock = dict(device.keys) if device.state is DeviceState.LOCKED else None
            rows.append(
                {
                    "driver": pool.driver,
                    "pool": pool.pool,
                    "device": device.device,
                    "state": state.value,
                    "lock": lock,
                }
            )
    return sorted(rows, key=lambda r: (r["driver"], r["pool"], r["device"]))


def nodes_of_slices(objects: Iterable[JSON]) -> list[JSON]:
    """Nodes with the names that slices contain, for callers who may not list nodes."""
    found = {(raw.get("spec") or {}).get("nodeName") for raw in objects if raw["kind"] == "ResourceSlice"}
    return [
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "uid": name, "labels": {"kubernetes.io/hostname": name}},
        }
        for name in sorted(filter(None, found))
    ]


def load(files: Iterable[str], options: Options, *, recursive: bool = False) -> Simulation:
    """Read files into an engine, with claims of templates. Raises :class:`InputError` with all problems."""
    simulation = build(read(files, recursive), options)
    for warning in simulation.warnings:
        print(f"warning: {warning}", file=sys.stderr)
    return simulation


def build(documents: Iterable[Document], options: Options) -> Simulation:
    """Create an engine with the objects of the documents. If a name occurs twice, the later object counts."""
    objects: dict[tuple[str, str, str], Document] = {}
    problems: list[str] = []
    warnings: list[str] = []
    for document in documents:
        if document.raw["kind"] not in (*_KNOWN, _TEMPLATE):
            continue
        try:
            check_version(document)
            complete = _complete(document)
        except InputError as error:
            problems.extend(error.lines)
            continue
        kind, metadata = complete.raw["kind"], complete.raw["metadata"]
        identity = (kind, metadata.get("namespace", ""), metadata["name"])
        before = objects.get(identity)
        if before is not None and before.raw != complete.raw:
            warnings.append(
                f"{complete.locate()}: {kind} {metadata['name']} replaces that of {before.locate()}"
            )
        objects[identity] = complete
    templates = {(key[1], key[2]): document.raw for key, document in objects.items() if key[0] == _TEMPLATE}
    pods: dict[PodKey, Pod] = {}
    claims: dict[PodKey, JSON] = {}
    views: dict[PodKey, Claim] = {}
    for (kind, *rest), document in objects.items():
        key = (rest[0], rest[1])
        try:
            if kind == "Pod":
                pods[key] = located(document, parse_pod)
            elif kind == "ResourceClaim":
                views[key] = located(document, parse_claim)
                claims[key] = document.raw
        except InputError as error:
            problems.extend(error.lines)
    engine = Engine(replace(options, bind_wait=0.0))  # no pod is ever bound
    simulation = Simulation(engine, {}, pods, claims, warnings=warnings)
    ready: list[JSON] = []
    for key, pod in pods.items():
        raw = objects[("Pod", *key)].raw
        ready.append(_with_claims(simulation, raw, pod, templates, views))
        if not pod.finished and not pod.node_name and not pod.meta.deleting:
            simulation.pods[key] = pod
    for (kind, *_), document in objects.items():
        if kind in ("Pod", "ResourceClaim", _TEMPLATE):
            continue
        problem = engine.observe(Applied(document.raw), EPOCH).problem
        if problem is not None:
            problems.append(f"{document.locate(problem.path)}: {problem}")
    if problems:
        raise InputError(problems)
    for raw in (*volumes.implied(objects.values()), *claims.values(), *ready):
        engine.observe(Applied(raw), EPOCH)
    for status in engine.driver_statuses(EPOCH):
        if status.accepted and not status.fenced:
            engine.observe(Applied(fence_of(status.name, status.uid)), EPOCH)
    _extract(engine)
    return simulation


def _complete(document: Document) -> Document:
    """Add namespace and UID like the API server."""
    raw = document.raw
    metadata = raw.get("metadata")
    if not isinstance(metadata, Mapping) or not isinstance(metadata.get("name"), str) or not metadata["name"]:
        raise InputError([f"{document.locate('metadata')}: {raw.get('kind')}: metadata.name is missing"])
    filled = {k: v for k, v in metadata.items() if k != "resourceVersion"}
    if raw["kind"] in NAMESPACED:
        filled["namespace"] = metadata.get("namespace") or "default"
    if not metadata.get("uid"):
        identity = f"{raw['kind']}/{filled.get('namespace', '')}/{metadata['name']}"
        filled["uid"] = str(uuid.uuid5(_SPACE, identity))
    return replace(document, raw={**raw, "metadata": filled})


def _with_claims(
    simulation: Simulation,
    raw: JSON,
    pod: Pod,
    templates: Mapping[tuple[str, str], JSON],
    views: Mapping[PodKey, Claim],
) -> JSON:
    """Create the missing claims of a pod's templates."""
    statuses: list[JSON] = []
    for entry in pod.claims:
        if not entry.generated or entry.claim or entry.not_needed or pod.finished:
            continue
        owned = next(
            (
                key
                for key, view in views.items()
                if view.owner_pod == pod.meta.uid
                and view.pod_claim_name == entry.name
                and key[0] == pod.meta.namespace
            ),
            None,
        )
        if owned is None:
            template = templates.get((pod.meta.namespace, entry.template))
            if template is None:
                simulation.notes[pod.key] = f"ResourceClaimTemplate {entry.template} does not exist"
                continue
            generated = _generate(pod, entry.name, template)
            owned = (pod.meta.namespace, generated["metadata"]["name"])
            simulation.claims[owned] = generated
        statuses.append({"name": entry.name, "resourceClaimName": owned[1]})
    if not statuses:
        return raw
    status = dict(raw.get("status") or {})
    status["resourceClaimStatuses"] = [*(status.get("resourceClaimStatuses") or []), *statuses]
    return {**raw, "status": status}


def _generate(pod: Pod, name: str, template: JSON) -> JSON:
    """Create a claim like the resourceclaim controller, with a suffix that is derived from the pod's UID."""
    spec = template.get("spec") or {}
    metadata = spec.get("metadata") or {}
    digest = hashlib.sha256(f"{pod.meta.uid}/{name}".encode()).digest()
    suffix = "".join(_ALPHABET[b % len(_ALPHABET)] for b in digest[:5])
    claim_name = f"{pod.meta.name}-{name}"[:57] + f"-{suffix}"
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "ResourceClaim",
        "metadata": {
            **{k: v for k, v in metadata.items() if k in ("labels", "annotations")},
            "name": claim_name,
            "namespace": pod.meta.namespace,
            "uid": str(uuid.uuid5(_SPACE, f"{pod.meta.uid}/{name}")),
            "annotations": {**(metadata.get("annotations") or {}), names.POD_CLAIM_ANNOTATION: name},
            "ownerReferences": [
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "name": pod.meta.name,
                    "uid": pod.meta.uid,
                    "controller": True,
                    "blockOwnerDeletion": True,
                }
            ],
        },
        "spec": spec.get("spec") or {},
    }


def _extract(engine: Engine) -> None:
    while engine.extract(1000):
        pass


def run(simulation: Simulation) -> Simulation:
    """Decide on all pending pods, in the operator's order, until nothing changes."""
    engine, decisions = simulation.engine, simulation.decisions
    for decided in engine.run_until_settled(EPOCH, _no_uuid):
        if isinstance(decided.decision, Placed):
            decisions[decided.pod] = placed = _derive_ids(decided.decision)
            _write(simulation, placed)
            continue
        for pod in decided.pods:
            if not isinstance(decisions.get(pod), Placed):
                decisions[pod] = decided.decision
    for key in simulation.pods:
        # Equal pods share an answer, which may name a claim of another pod.
        if isinstance(decisions.get(key), NotServed | None):
            decisions[key] = engine.decide(key, EPOCH, _no_uuid)
    return simulation


def decide(engine: Engine, key: PodKey, after: float = 0.0) -> Decision:
    """Decide on a pod after all extractions, ``after`` seconds later. Share IDs and times are derived from
    claim UIDs."""
    while True:
        _extract(engine)
        decision = engine.decide(key, EPOCH + after, _no_uuid)
        if not (isinstance(decision, Unplaced) and decision.reason is Reason.EXTRACTION_PENDING):
            break
    return _derive_ids(decision) if isinstance(decision, Placed) else decision


def claim_keys(engine: Engine, key: PodKey) -> tuple[RequestKeys, ...]:
    """What the pod's claims yield. Extractors run also for pools that no node in reach of the pod has."""
    engine.claim_keys(key)
    _extract(engine)
    return engine.claim_keys(key)


def _derive_ids(placed: Placed) -> Placed:
    return replace(placed, writes=tuple(_derived(write) for write in placed.writes))


def _no_uuid() -> str:
    return "00000000-0000-4000-8000-000000000000"


def _derived(write: ClaimWrite) -> ClaimWrite:
    moment = int.from_bytes(hashlib.sha256(write.uid.encode()).digest()[:4]) % (365 * 24 * 3600)
    timestamp = format_time(EPOCH + moment)
    results = []
    recorded = []
    for index, (result, entry) in enumerate(
        zip(write.allocation["devices"]["results"], write.record.results, strict=True)
    ):
        if "shareID" in result:
            share = str(uuid.uuid5(_SPACE, f"{write.uid}/{index}"))
            result, entry = {**result, "shareID": share}, replace(entry, share_id=share)
        results.append(result)
        recorded.append(entry)
    allocation = {
        **write.allocation,
        "devices": {**write.allocation["devices"], "results": results},
        "allocationTimestamp": timestamp,
    }
    record = records.Record(write.record.attempt, timestamp, tuple(recorded))
    return replace(write, allocation=allocation, record=record)


def _write(simulation: Simulation, placed: Placed) -> None:
    """Apply a decision: the engine observes the claims as allocated."""
    for write in placed.writes:
        key = (write.namespace, write.name)
        raw = simulation.claims[key]
        annotations = {
            **(raw["metadata"].get("annotations") or {}),
            names.RECORD_ANNOTATION: records.encode(write.record.with_attempt("simulated")),
        }
        status = {
            **(raw.get("status") or {}),
            "allocation": dict(write.allocation),
            "reservedFor": [write.reserved_for],
        }
        raw = {**raw, "metadata": {**raw["metadata"], "annotations": annotations}, "status": status}
        simulation.claims[key] = raw
        simulation.engine.observe(Applied(raw), EPOCH)
    _extract(simulation.engine)
