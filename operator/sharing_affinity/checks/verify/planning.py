"""The test of ``sharing-affinity verify`` before anything is created: its node, its claims, and its pods.

Each claim takes all shared devices of one node. So a claim with other settings has to wait, however many
devices there are.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from sharing_affinity.api import DeviceConfig, names
from sharing_affinity.api.classes import FROM_CLAIM
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, KubernetesVersion
from sharing_affinity.command_errors import FINDINGS, CommandError
from sharing_affinity.engine import Applied, Engine, Options, Placed
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.extraction import CelEvaluator, Extracted, Unsatisfied, extract, in_scope_configs
from sharing_affinity.inspection import offline
from sharing_affinity.manifests.documents import located, read_parameters
from sharing_affinity.manifests.request_keys import CLAIM_KINDS, parse
from sharing_affinity.runtime.kube import snapshot

JSON = dict[str, Any]

LIFETIME: Final = 900
"""Seconds after which a pod ends and frees its devices, even if this command was killed."""


@dataclass(frozen=True, slots=True)
class Plan:
    """All pods run on ``node``. The two ``configs`` have different settings."""

    driver: str
    device_class: str
    node: str
    configs: tuple[Any, Any]

    def claim(self, name: str, config: int) -> JSON:
        shared = f'device.driver == "{self.driver}" && device.allowMultipleAllocations'
        exactly = {"deviceClassName": self.device_class, "allocationMode": "All"}
        request = {"name": "all", "exactly": {**exactly, "selectors": [{"cel": {"expression": shared}}]}}
        opaque = {"driver": self.driver, "parameters": self.configs[config]}
        return {
            "apiVersion": names.RESOURCE_API_VERSION,
            "kind": "ResourceClaim",
            "metadata": {"name": name},
            "spec": {"devices": {"requests": [request], "config": [{"opaque": opaque}]}},
        }

    def pod(self, name: str, image: str) -> JSON:
        """A pod that sleeps, with the claim of the same name."""
        container = {
            "name": "main",
            "image": image,
            "command": ["sleep", "1d"],
            "resources": {"claims": [{"name": "devices"}]},
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        }
        spec: JSON = {
            "containers": [container],
            # As the Pod Security Standard "restricted" asks for.
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": 65532,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "resourceClaims": [{"name": "devices", "resourceClaimName": name}],
            "terminationGracePeriodSeconds": 1,
            "activeDeadlineSeconds": LIFETIME,
            # Nodes with devices often have a taint, and so has a drained node.
            "tolerations": [{"operator": "Exists", "effect": "NoSchedule"}],
        }
        fields = [{"key": "metadata.name", "operator": "In", "values": [self.node]}]
        required = {"nodeSelectorTerms": [{"matchFields": fields}]}
        spec["affinity"] = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def read(files: Iterable[str], driver: str) -> list[Any]:
    """The parameters for the driver in these files: those of claims and templates, or whole files."""
    found: list[Any] = []
    for file in files:
        documents, parameters = read_parameters(file)
        claims = [located(document, parse) for document in documents if document.raw["kind"] in CLAIM_KINDS]
        found += [
            config.parameters for claim in claims for config in claim.configs if config.driver == driver
        ]
        found += [] if documents else [parameters]
    return found


def plan(
    objects: Iterable[JSON],
    driver: str,
    configs: Sequence[Any],
    device_class: str | None,
    version: KubernetesVersion = DEFAULT_VERSION,
) -> Plan:
    """Choose the DeviceClass, two configurations, and a node without pods that use the driver's devices.

    Raises `CommandError` if there is none.
    """
    # The operator creates beta DeviceTaintRules only if it counts them.
    engine = Engine(Options(fence_settle=0.0, rule_fences=True, kubernetes_version=version))
    taints = {}
    for raw in objects:
        engine.observe(Applied(raw), offline.EPOCH)
        if raw["kind"] == "Node":
            taints[raw["metadata"]["name"]] = len(raw["spec"].get("taints") or ())
    snapshot.settle(engine)
    classes, published = engine.published()
    pools = tuple(pool for pool in published if pool.driver == driver and pool.usable and pool.extractors)
    if not pools:
        hint = f"run 'sharing-affinity doctor --driver {driver}'"
        raise CommandError(f"driver {driver} has no devices with sharing affinity; {hint}", FINDINGS)
    matching = FencedClasses().find(classes, pools)
    chosen = [found for found in classes if found.meta.name in matching & {device_class or found.meta.name}]
    if len(chosen) != 1:
        known = ", ".join(sorted(matching)) or "none"
        raise CommandError(f"set --device-class to a DeviceClass with devices of driver {driver}: {known}")
    pair = _different(configs, chosen[0].configs, driver, pools[0].extractors)
    tables = engine.lock_table(pool.id for pool in pools)
    used = {
        (t.driver, t.pool, device.device): t.node for t in tables for device in t.devices if device.holders
    }
    problem = f"every node with devices of driver {driver} has pods that use them; drain one"
    near = {pool.node_name for pool in pools}
    free = (taints.keys() if "" in near else near) - set(used.values())
    for node in sorted(free, key=lambda name: (taints.get(name, 0), name)):
        test = Plan(driver, chosen[0].meta.name, node, pair)
        for raw in (test.claim("test", 0), test.pod("test", "")):
            metadata = {"name": "test", "namespace": f"verify-{node}", "uid": str(uuid.uuid4())}
            engine.observe(Applied({**raw, "metadata": metadata}), offline.EPOCH)
        decision = offline.decide(engine, (f"verify-{node}", "test"))
        if isinstance(decision, Placed):
            devices = {
                (r.driver, r.pool, r.device) for write in decision.writes for r in write.record.results
            }
            if used.keys().isdisjoint(devices):
                return test
            continue
        problem = f"node {node} cannot run the test: {decision.message}"
    raise CommandError(problem, FINDINGS)


def _different(
    configs: Sequence[Any], of_class: Sequence[DeviceConfig], driver: str, extractors: Sequence[Any]
) -> tuple[Any, Any]:
    """The first two configurations that the driver's extractors tell apart."""
    by_keys: dict[Any, Any] = {}
    problems = []
    for number, parameters in enumerate(configs, 1):
        scope = (*of_class, DeviceConfig(FROM_CLAIM, (), driver, json.dumps(parameters)))
        match extract(extractors, in_scope_configs(scope, driver, "all"), CelEvaluator()):
            case Extracted(keys):
                by_keys.setdefault(keys, parameters)
            case Unsatisfied(missing):
                problems.append(f"configuration {number}: no value for {', '.join(missing)}")
            case error:
                problems.append(f"configuration {number}: {error.message}")
    if len(by_keys) < 2:
        named = ", ".join(extractor.name for extractor in extractors)
        given = "all have the same" if by_keys else f"none has one for driver {driver}"
        problems.insert(0, f"give two configurations with different values for {named}: {given}")
        raise CommandError("\n".join(problems))
    first, second, *_ = by_keys.values()
    return first, second


def conflicting(allocation: Mapping[str, Any], parameters: Any) -> JSON:
    """The same devices for a claim with other parameters.

    Its timestamp is older than every taint. Otherwise the operator would conclude that a scheduler ignores
    the taint, and would stop using the driver.
    """
    devices = allocation["devices"]
    results = [{**result, "shareID": str(uuid.uuid4())} for result in devices["results"]]
    of_class = [entry for entry in devices["config"] if entry["source"] != FROM_CLAIM]
    opaque = {"driver": results[0]["driver"], "parameters": parameters}
    config = [*of_class, {"source": FROM_CLAIM, "opaque": opaque}]
    timestamp = "1970-01-01T00:00:00Z"
    return {**allocation, "devices": {"results": results, "config": config}, "allocationTimestamp": timestamp}


def used_by_others(claims: Iterable[JSON], namespace: str, allocation: Mapping[str, Any]) -> bool:
    """Whether a claim of another namespace has one of the devices."""
    others = (claim.get("status") or {} for claim in claims if claim["metadata"]["namespace"] != namespace)
    used = {device for status in others for device in _devices(status.get("allocation") or {})}
    return not used.isdisjoint(_devices(allocation))


def _devices(allocation: Mapping[str, Any]) -> list[tuple[str, str, str]]:
    results = (allocation.get("devices") or {}).get("results") or ()
    return [(result["driver"], result["pool"], result["device"]) for result in results]
