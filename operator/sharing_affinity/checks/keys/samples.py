"""Collects the inputs of a driver's keys from claims, claim templates, DeviceClasses and pods."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from sharing_affinity.affinity.extraction import CelEvaluator, Extracted, Unsatisfied, extract
from sharing_affinity.affinity.holder_labels import holder_labels
from sharing_affinity.affinity.key_inputs import Allocated, Pending, in_scope_configs, key_inputs
from sharing_affinity.api import AffinityDriver, Claim, DeviceClass, DeviceConfig, Extractor, Pod, names
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.dra.pod_labels import Labels
from sharing_affinity.api.extractors import LabelExtractor

type Configs = tuple[DeviceConfig, ...]
"""The configs in scope of one request."""


class Sample(NamedTuple):
    """The requests of a claim or template for the driver.

    Only a claim with a pod has ``labels``: those of its allocation, or else those of the pod.
    """

    namespace: str
    requests: tuple[Configs, ...]
    labels: Labels | None = None


@dataclass
class Samples:
    """What the keys of a driver can read. ``pods`` ask for its devices, and come with their workloads."""

    driver: AffinityDriver
    claims: list[Sample]
    templates: list[Sample]
    classes: list[Configs]
    pods: list[tuple[Ref, Pod]]
    pause: Callable[[], object]
    """Is called before each evaluation, and may raise to end the work."""
    evaluator: CelEvaluator = field(default_factory=CelEvaluator)
    _values: dict[tuple[Extractor, Configs], str | None] = field(default_factory=dict)

    def scope(self, namespace: str) -> str:
        """Name the group of namespaces whose claims can share a device."""
        return namespace if self.driver.by_namespace else ""

    @cached_property
    def requests(self) -> dict[Configs, set[str]]:
        """The different configs of all requests, with their scopes. A class stands for its future claims."""
        found: dict[Configs, set[str]] = {}
        for one in (*self.claims, *self.templates):
            for configs in one.requests:
                found.setdefault(configs, set()).add(self.scope(one.namespace))
        return found | dict.fromkeys(self.classes, {""}.union(*found.values()))

    def value(self, extractor: Extractor, configs: Configs) -> str | None:
        """The value that the configs themselves give a key. Empty: they give none. None: an error."""
        if (extractor, configs) not in self._values:
            self.pause()
            found = extract([replace(extractor, default="", preferred=False)], configs, self.evaluator)
            value = "" if isinstance(found, Unsatisfied) else None
            self._values[extractor, configs] = found.keys[0][1] if isinstance(found, Extracted) else value
        return self._values[extractor, configs]

    def lets_pass(self, extractor: Extractor, configs: Configs) -> bool:
        """Whether a key lets a request with these configs get a device."""
        value = self.value(extractor, configs)
        return bool(extractor.preferred or value or (value == "" and extractor.default))

    def can_read(self, extractor: Extractor) -> bool:
        """Whether an extractor is accepted. Other checks report one that is not."""
        cost = 0 if isinstance(extractor, LabelExtractor) else self.evaluator.estimate(extractor.expression)
        return cost is not None and cost <= names.POOL_COST_BUDGET


def collect(
    declared: AffinityDriver,
    claims: Iterable[Claim],
    templates: Iterable[Claim],
    pods: Iterable[tuple[Ref, Pod]],
    known: Mapping[str, DeviceClass],
    pause: Callable[[], object],
) -> Samples:
    """Find the samples of a driver. ``templates`` are the claims that templates make, with their names."""
    driver, by_key = declared.meta.name, {one.key: one for one in claims}
    own = {name for name, one in known.items() if _names(one, driver)}
    of_claims, of_templates = (
        {one.key: found for one in objects if (found := _requests(one, driver, known, own))}
        for objects in (by_key.values(), templates)
    )
    labels: dict[tuple[str, str], Labels] = {}
    asking = []
    for workload, pod in pods:
        named = [key for entry in pod.claims if (key := (pod.meta.namespace, entry.claim)) in of_claims]
        for key in named:
            labels.setdefault(key, holder_labels(by_key[key], {}, pod.labels))
        if named or any((pod.meta.namespace, entry.template) in of_templates for entry in pod.claims):
            asking.append((workload, pod))
    return Samples(
        declared,
        [Sample(key[0], requests, labels.get(key)) for key, requests in of_claims.items()],
        [Sample(key[0], requests) for key, requests in of_templates.items()],
        [configs for one in known.values() if (configs := in_scope_configs(one.configs, driver, ""))],
        asking,
        pause,
    )


def _names(device_class: DeviceClass, driver: str) -> bool:
    """Whether a selector has the driver's name. Files may lack the devices that would show a match."""
    return any(f'"{driver}"' in text.replace("'", '"') for text in device_class.selectors)


def _requests(
    claim: Claim, driver: str, classes: Mapping[str, DeviceClass], own: set[str]
) -> tuple[Configs, ...]:
    if (allocation := claim.allocation) is not None:
        held = {one.request: None for one in allocation.results if one.driver == driver and not one.admin}
        return tuple(key_inputs(claim, driver, name, Allocated(allocation)).configs for name in held)
    found = []
    for name, spec in (way for request in claim.requests for way in request.alternatives()):
        configs = key_inputs(claim, driver, name, Pending(classes.get(spec.device_class))).configs
        if not spec.admin and (configs or spec.device_class in own):
            found.append(configs)
    return tuple(found)
