"""Plans the test of ``sharing-affinity verify`` before anything is created: its device, claims and pods.

All claims select one free device, so a claim with other settings has to wait. If no attribute tells several
devices apart, each claim takes as many of them as it can. The engine simulates the test first, and a test
that would fail with a working driver is refused.
"""

import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any, Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import names
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, KubernetesVersion
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks.snapshot import load
from sharing_affinity.commands.verify import samples
from sharing_affinity.commands.verify.choices import Choice, Choices, Obstacle
from sharing_affinity.commands.verify.samples import as_sample
from sharing_affinity.engine import Applied, Decision, Engine, Gone, Options, Placed
from sharing_affinity.simulator import offline

LIFETIME: Final = 900
"""Seconds after which a pod ends and frees its devices, even if this command was killed."""
MAX_SIMULATIONS: Final = 50
"""The maximum number of device choices to simulate. Each evaluates a new selector on every device."""
OTHER_NAMESPACE: Final = "-other"
"""The suffix of the second namespace, for a test of ``shareWithin``."""


@dataclass(frozen=True, slots=True)
class VerificationPlan:
    """The node, claims and pods of a test by ``verify``. All pods run on ``node``.

    There are two sorts of pods, which must not share a device. ``configs``, ``requests`` and ``labels`` have
    an entry for each sort: its driver parameters or `Sample`, the fields of its device request, and its pod
    labels. ``allocation`` is the expected allocation of the first pod.
    """

    driver: str
    device_class: str
    node: str
    configs: tuple[Any, Any]
    requests: tuple[JSON, JSON] = ({}, {})
    allocation: Mapping[str, Any] = field(default_factory=dict)
    labels: tuple[Labels, Labels] = (NO_LABELS, NO_LABELS)
    other_namespace: bool = False
    """Whether the second sort of test pod runs in a separate namespace."""

    def policy(self) -> str:
        """Describe how the second sort of test pod differs from the first in namespace or label.

        Returns an empty string if the sorts differ in their settings.
        """
        if self.other_namespace:
            return "of another namespace"
        changed = [name for name, value in self.labels[1].items() if value != self.labels[0][name]]
        return f"with another value of label {changed[0]}" if changed else ""

    def namespace(self, first: str, config: int) -> str:
        return first + OTHER_NAMESPACE if config and self.other_namespace else first

    def parameters(self, config: int) -> tuple[Any, ...]:
        return as_sample(self.configs[config]).configs

    def devices(self) -> str:
        """Describe the first pod's devices and the capacity that it consumes, for a progress message."""
        results = self.allocation["devices"]["results"]
        consumed = [f"{name}={amount}" for name, amount in results[0].get("consumedCapacity", {}).items()]
        return " ".join((", ".join(result["device"] for result in results), *consumed))

    def claim(self, name: str, config: int) -> JSON:
        request = {
            "name": "shared",
            "exactly": {"deviceClassName": self.device_class, **self.requests[config]},
        }
        configs = [{"opaque": {"driver": self.driver, "parameters": one}} for one in self.parameters(config)]
        return {
            "apiVersion": names.RESOURCE_API_VERSION,
            "kind": "ResourceClaim",
            "metadata": {"name": name},
            "spec": {"devices": {"requests": [request], "config": configs}},
        }

    def pod(self, name: str, image: str, config: int = 0) -> JSON:
        """Build a test pod that sleeps, and uses the claim of the same name."""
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
        metadata = {"name": name, "labels": dict(self.labels[config])}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def read(files: Iterable[str], driver: str) -> list[Any]:
    """Return the driver's opaque parameters from files with claims, claim templates or bare parameters."""
    return [config for sample in samples.read(files, driver) for config in sample.configs]


def plan(
    objects: Iterable[JSON],
    driver: str,
    configs: Sequence[Any],
    device_class: str | None,
    version: KubernetesVersion = DEFAULT_VERSION,
) -> VerificationPlan:
    """Plan the test of ``verify``: choose two of the ``configs``, and a free device that can serve each.

    ``configs`` has samples or driver parameters. The choice is simulated on the cluster's ``objects``. Raises
    `CommandError` if no choice works.
    """
    # The operator creates beta DeviceTaintRules only if it counts them.
    options = Options(fence_settle=0.0, rule_fences=True, kubernetes_version=version)
    engine, _ = load(objects, options, offline.EPOCH)
    choices = Choices(engine, driver)
    found = choices.find([as_sample(config) for config in configs], device_class or "")
    for choice in islice(found, MAX_SIMULATIONS):
        if isinstance(test := _simulate(engine, driver, choice), VerificationPlan):
            return test
        choices.note(Obstacle.SIMULATION, f"node {choice.node} cannot run the test: {test}")
    raise choices.refusal


def _simulate(engine: Engine, driver: str, choice: Choice) -> VerificationPlan | str:
    """Simulate the test in the engine. Return its plan, or the reason why the test would fail."""
    # Of overlapping partitions, only some fit together.
    for count in range(min(choice.devices, names.MAX_RESULTS_PER_CLAIM), 0, -1):
        test = _plan_of(driver, choice, count)
        with _pending(engine, test, 0) as first:
            if not isinstance(first, Placed):
                problem = first.message
                continue
            with _pending(engine, test, 0) as second:
                if not isinstance(second, Placed):
                    return f"a second pod would wait: {second.message}"
                if first.victims or second.victims:
                    return "its pods would preempt others"
            with _pending(engine, test, 1) as other:
                apart = not isinstance(other, Placed)
        with _pending(engine, test, 1) as alone:
            if not isinstance(alone, Placed):
                problem = alone.message
                continue
        allocation = first.writes[0].allocation
        if apart and common(alone.writes[0].allocation, allocation):
            return replace(test, allocation=allocation)
        return (
            f"no attribute tells {choice.devices} of its devices apart, and one claim can take only "
            f"{count} of them, so a pod with other settings would get the rest"
        )
    return problem


def _plan_of(driver: str, choice: Choice, count: int) -> VerificationPlan:
    first, second = (
        {
            "deviceClassName": sample.device_class,
            "count": count,
            "selectors": [{"cel": {"expression": text}} for text in (choice.selector, *sample.selectors)],
            "tolerations": [toleration.as_json() for toleration in sample.tolerations],
            "capacity": {"requests": {name: str(amount) for name, amount in amounts.items()}},
        }
        for sample, amounts in zip(choice.pair, choice.amounts, strict=True)
    )
    a, b = (sample.configs[0] if len(sample.configs) == 1 else sample for sample in choice.pair)
    one, other = choice.pair
    test = VerificationPlan(driver, one.device_class, choice.node, (a, b), (first, second))
    return replace(test, labels=(one.labels, other.labels), other_namespace=other.other_namespace)


@contextmanager
def _pending(engine: Engine, test: VerificationPlan, config: int) -> Iterator[Decision]:
    """Add a test pod and its claim to the engine for a ``with`` block, and yield where the engine places it.

    ``config`` is the sort of pod, 0 or 1. A placed pod holds its devices until the block ends.
    """
    name, namespace = str(uuid.uuid4()), test.namespace(names.VERIFY, config)
    objects = (test.claim(name, config), test.pod(name, "", config))
    for raw in objects:
        metadata = {**raw["metadata"], "namespace": namespace, "uid": f"{raw['kind']}-{name}"}
        engine.observe(Applied({**raw, "metadata": metadata}), offline.EPOCH)
    decision = offline.decide(engine, (namespace, name))
    if isinstance(decision, Placed):
        engine.assume(decision)
    yield decision
    for kind in ("Pod", "ResourceClaim"):
        engine.observe(Gone(kind, namespace, name, f"{kind}-{name}"), offline.EPOCH)


def conflicting(allocation: Mapping[str, Any], *parameters: Any) -> JSON:
    """Return an allocation of the same devices with other parameters, which the driver should refuse.

    Its timestamp is older than every taint. Otherwise the operator would conclude that a scheduler ignores
    the taint, and would stop using the driver.
    """
    devices = allocation["devices"]
    results = [{**result, "shareID": str(uuid.uuid4())} for result in devices["results"]]
    of_class = [entry for entry in devices.get("config") or () if entry["source"] != FROM_CLAIM]
    opaques = [{"driver": results[0]["driver"], "parameters": one} for one in parameters]
    config = [*of_class, *({"source": FROM_CLAIM, "opaque": opaque} for opaque in opaques)]
    timestamp = "1970-01-01T00:00:00Z"
    return {**allocation, "devices": {"results": results, "config": config}, "allocationTimestamp": timestamp}


def used_by_others(claims: Iterable[JSON], namespace: str, allocation: Mapping[str, Any]) -> bool:
    """Check whether a claim outside the test's namespaces holds a device of ``allocation``."""
    own = (namespace, namespace + OTHER_NAMESPACE)
    others = (claim.get("status") or {} for claim in claims if claim["metadata"]["namespace"] not in own)
    used = {device for status in others for device in _devices(status.get("allocation") or {})}
    return not used.isdisjoint(_devices(allocation))


def common(allocation: Mapping[str, Any], other: Mapping[str, Any]) -> list[JSON]:
    """Return the results of ``allocation`` whose devices are also in the ``other`` allocation."""
    results = (allocation.get("devices") or {}).get("results") or ()
    return [r for r, device in zip(results, _devices(allocation), strict=True) if device in _devices(other)]


def _devices(allocation: Mapping[str, Any]) -> list[DeviceId]:
    results = (allocation.get("devices") or {}).get("results") or ()
    return [(result["driver"], result["pool"], result["device"]) for result in results]
