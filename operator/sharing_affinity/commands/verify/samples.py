"""Reads the requests in the files of ``sharing-affinity verify``, and finds pairs that must not share."""

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import permutations
from typing import Any, Final

from sharing_affinity.affinity.extraction import (
    CelEvaluator,
    Extracted,
    Unsatisfied,
    extract,
    in_scope_configs,
)
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import DeviceClass, DeviceConfig, KeyMap, Quantity
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.dra.pod_labels import Labels
from sharing_affinity.api.dra.taints import Toleration
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.process.command_errors import FINDINGS, CommandError
from sharing_affinity.simulator.files.documents import located, read_parameters
from sharing_affinity.simulator.files.request_keys import CLAIM_KINDS, parse

_OWN: Final = ("verify-a", "verify-b")
"""Label values for the test pods. No other pod should have them, so none shares the test's device."""
_VALUE: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")


@dataclass(frozen=True, slots=True)
class Sample:
    """A device request that ``verify`` may use for a test pod. ``configs`` has its opaque driver parameters.

    It comes from a request or an alternative in the user's claims, or from a file with bare parameters.
    """

    configs: tuple[Any, ...]
    device_class: str = ""
    selectors: tuple[str, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    capacity: Mapping[str, Quantity] = field(default_factory=dict)
    labels: Labels = field(default_factory=dict)
    """The labels of the test pod that uses this request."""
    other_namespace: bool = False


type Pair = tuple[Sample, Sample]


def as_sample(config: Any) -> Sample:
    """Return ``config`` if it is a `Sample`, or else wrap the driver's parameters in a `Sample`."""
    return config if isinstance(config, Sample) else Sample((config,))


def read(files: Iterable[str], driver: str) -> list[Sample]:
    """Return a `Sample` for each request of the claims and templates in the files, with the driver's configs.

    A file that has only the driver's parameters gives one sample.
    """
    found = []
    for file in files:
        documents, parameters = read_parameters(file)
        if not documents:
            found.append(as_sample(parameters))
        for claim in (located(one, parse) for one in documents if one.raw["kind"] in CLAIM_KINDS):
            for name, spec in (way for request in claim.requests for way in request.alternatives()):
                configs = tuple(config.parameters for config in in_scope_configs(claim.configs, driver, name))
                found.append(
                    Sample(configs, spec.device_class, spec.selectors, spec.tolerations, spec.capacity)
                )
    return found


def with_classes(
    samples: Sequence[Sample], driver: str, known: Collection[str], matching: Collection[str], wanted: str
) -> list[Sample]:
    """Return the samples that are for this driver, each with a DeviceClass for the test.

    ``matching`` are the classes with devices of the driver, among the ``known`` ones. A sample gets
    ``wanted`` if that is set, else its own class, else the only matching class. Raises `CommandError`
    otherwise.

    If no sample is for the driver, their parameters alone count. Without any, there is one sample without a
    config.
    """
    ours = [s for s in samples if s.device_class in matching or (s.configs and s.device_class not in known)]
    found = []
    for sample in ours or [Sample(s.configs) for s in samples if s.configs] or [Sample(())]:
        own = sample.device_class in matching
        choice = [wanted] if wanted else [sample.device_class] if own else [*matching]
        if len(choice) != 1 or choice[0] not in matching:
            listed = ", ".join(sorted(matching)) or "none"
            raise CommandError(
                f"set --device-class to a DeviceClass with devices of driver {driver}: {listed}"
            )
        found.append(replace(sample, device_class=choice[0]))
    return found


def pairs(samples: Sequence[Sample], classes: Mapping[str, DeviceClass], pool: Pool) -> list[Pair]:
    """Return the pairs of samples that may not share a device of the pool. Raises `CommandError` if none.

    A pair differs in one way only: in its settings, or else in one label, or else in its namespace.
    """
    driver, (usual, other) = pool.driver, choose_labels(pool)
    samples = [replace(sample, labels=usual) for sample in samples]
    keyed: list[tuple[KeyMap, Sample]] = []
    problems, evaluator = [], CelEvaluator()
    for number, sample in enumerate(samples, 1):
        own = (DeviceConfig(FROM_CLAIM, (), driver, json.dumps(config)) for config in sample.configs)
        scope = in_scope_configs((*classes[sample.device_class].configs, *own), driver, "")
        match extract(pool.extractors, scope, evaluator, usual):
            case Extracted(keys):
                if (keys, sample) not in keyed:
                    keyed.append((keys, sample))
            case Unsatisfied(missing):
                problems.append(f"configuration {number}: no value for {', '.join(missing)}")
            case error:
                problems.append(f"configuration {number}: {error.message}")
    different = [(a, b) for (of_a, a), (of_b, b) in permutations(keyed, 2) if of_a != of_b]
    named = ", ".join(one.name for one in pool.extractors if one.name not in pool.label_keys)
    # Different configs with equal keys can show a wrong extractor. A test of something else would hide that.
    if not different and not (named and (problems or any(s.configs != samples[0].configs for s in samples))):
        if other:
            different = [(one, replace(one, labels={**usual, **other})) for _, one in keyed]
        elif pool.by_namespace:
            different = [(one, replace(one, other_namespace=True)) for _, one in keyed]
    if not different and not named:
        problem = f"accepts fewer than two values for {', '.join(pool.label_keys)}, so no pods are kept apart"
        raise CommandError(f"driver {driver} {problem}", FINDINGS)
    if not different:
        is_given = any(sample.configs or classes[sample.device_class].configs for sample in samples)
        given = "all have the same" if keyed and is_given else f"none has one for driver {driver}"
        first = f"give two configurations with different values for {named}: {given}"
        raise CommandError("\n".join((first, *(problems if is_given else ()))))
    # Claims may select one device for each setting. Then the test does without their selectors.
    loose = [(replace(a, selectors=()), replace(b, selectors=())) for a, b in different]
    return different + [pair for pair in loose if pair not in different]


def choose_labels(pool: Pool) -> tuple[Labels, Labels]:
    """Choose the labels of the test pods, for the pool's keys that read pod labels.

    Returns an accepted value for each such label, and a different accepted value for one of them. The second
    result is empty if no label can differ.
    """
    accepted = pool.accepted_values.by_key if pool.accepted_values else {}
    usual: dict[str, str] = {}
    other: dict[str, str] = {}
    for label in dict.fromkeys(pool.label_keys.values()):
        keys = [one for one in pool.extractors if isinstance(one, LabelExtractor) and one.label == label]
        listed = [value for key in keys for value in accepted.get(key.name, ()) if _VALUE.fullmatch(value)]
        # An empty label gives the default, which many pods have. So it comes last.
        by_keys: dict[tuple[str, ...], str] = {}
        for value in (*_OWN, *sorted(listed, key=lambda one: any(one == key.default for key in keys)), ""):
            values = {key.name: key.value({label: value}) for key in keys}
            if all(one and one in accepted.get(name, (one,)) for name, one in values.items()):
                by_keys.setdefault(tuple(values.values()), value)
        usual[label], *more = by_keys.values() or _OWN[:1]
        if more and not other:
            other[label] = more[0]
    return usual, other
