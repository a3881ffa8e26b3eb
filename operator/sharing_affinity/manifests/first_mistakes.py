"""Finds valid objects that do not fit together: extractors and claims, or extractors and devices.

These are only warnings, because the input may lack the other claims or pools of a driver.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final, NamedTuple

from sharing_affinity.api import BadObject, DeviceConfig, Extractor, MetadataSlice, names
from sharing_affinity.api.classes import FROM_CLAIM
from sharing_affinity.api.config_fields import plain_field
from sharing_affinity.api.cost_advice import field_advice, quoted
from sharing_affinity.api.extractors import POD_LABEL, FieldExtractor, expression_for
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.last_settings import KEEPS_SETTING
from sharing_affinity.api.spelling import misspelt
from sharing_affinity.api.unread import Unread, unread
from sharing_affinity.extraction import CelEvaluator
from sharing_affinity.manifests.documents import Document
from sharing_affinity.manifests.driver_names import CONFIGS, values_at
from sharing_affinity.manifests.request_keys import has_extractors, parse_extractors

_EVALUATED: Final = 100
"""Maximum number of different configs on which an extractor is tried."""
_SHAREABLE: Final = "allowMultipleAllocations"


class Mistake(NamedTuple):
    """``of_claims``: probably the claims are wrong, because the extractor works for others, or is the
    driver's own."""

    document: Document
    path: str
    problem: str
    of_claims: bool = False


class Config(NamedTuple):
    """The parameters of an opaque config, and the first object that has them."""

    parameters: Mapping[str, Any]
    owner: str


def configs_of(objects: Iterable[Mapping[str, Any]]) -> dict[str, list[Config]]:
    """By driver, the different configs of claims, templates and DeviceClasses. The objects may be invalid."""
    found: dict[str, dict[str, Config]] = {}
    for raw in (raw for raw in objects if raw["kind"] in CONFIGS):
        for opaque in values_at(raw, f"{CONFIGS[raw['kind']]}.opaque", dict):
            driver, parameters = opaque.get("driver"), opaque.get("parameters")
            if isinstance(driver, str) and isinstance(parameters, dict):
                known = found.setdefault(driver, {})
                if (text := repr(parameters)) not in known:
                    name = next(values_at(raw, "metadata.name", str), "")
                    known[text] = Config(parameters, f"{raw['kind']} {name}".strip())
    return {driver: list(configs.values()) for driver, configs in found.items()}


def find(documents: Collection[Document]) -> Iterator[Mistake]:
    """Yield each mistake in the extractors of files once, however many pools have it."""
    drivers = [one.raw for one in documents if one.raw["kind"] == names.DRIVER_KIND]
    labels = set(values_at(drivers, f"spec.sharingAffinity.{POD_LABEL}", str))
    for document in documents if labels else ():
        yield from (
            Mistake(document, "metadata.labels", one) for one in misplaced_labels(document.raw, labels)
        )
    if not any(one.origin and has_extractors(one.raw) for one in documents):
        return
    owners: list[tuple[Document, MetadataSlice]] = []
    for document in (one for one in documents if has_extractors(one.raw)):
        with suppress(BadObject):  # the caller reports it
            owners.append((document, parse_extractors(document.raw)))
    first: dict[str, dict[Extractor, tuple[Document, int]]] = {}
    for document, owner in owners:
        for index, extractor in enumerate(owner.extractors):
            first.setdefault(owner.driver, {}).setdefault(extractor, (document, index))
    configs, evaluator = configs_of(one.raw for one in documents), CelEvaluator()
    for driver, extractors in first.items():
        own = configs.get(driver, [])
        for extractor, (document, index) in (entry for entry in extractors.items() if entry[1][0].origin):
            path = f"spec.sharingAffinity[{index}]"
            if found := unread(extractor, [*extractors], [config.parameters for config in own]):
                yield _unread(document, path, extractor, found)
            else:
                yield from _failure(document, path, extractor, own, evaluator)
        keeps = values_at([d.raw for d, m in owners if m.driver == driver], f"spec.{KEEPS_SETTING}", bool)
        if any(not extractor.preferred for extractor in extractors) and not any(keeps):
            yield from _not_shareable(driver, documents)


def misplaced_labels(raw: Mapping[str, Any], labels: Collection[str]) -> Iterator[str]:
    """Find the labels of keys that a workload has, and its pod template lacks."""
    paths = ("spec.template", "spec.jobTemplate.spec.template")
    for template in (one for path in paths for one in values_at(raw, path, dict)):
        own, of_pods = (next(values_at(one, "metadata.labels", dict), {}) for one in (raw, template))
        for label in sorted((own.keys() & labels) - of_pods.keys()):
            yield f"a sharing affinity key reads {label} from pods, so move this label into the pod template"


def _unread(document: Document, path: str, extractor: Extractor, found: Unread) -> Mistake:
    remedy = found.remedy
    if of_claims := document.raw["kind"] != names.DRIVER_KIND and "/" not in found.wanted:
        remedy = f'the claims have "{shorten(found.found)}", so correct them or the extractor'
    problem = f'extractor {extractor.name}: no claim has the {found.noun} "{found.wanted}"; {remedy}'
    return Mistake(document, f"{path}.{found.attribute}", problem, of_claims)


def _failure(
    document: Document, path: str, extractor: Extractor, configs: Sequence[Config], evaluator: CelEvaluator
) -> Iterator[Mistake]:
    """Find a config on which an extractor fails."""
    if (evaluator.estimate(extractor.expression) or 0) > names.POOL_COST_BUDGET:
        return
    if evaluator.problem(extractor.expression):
        return
    read = islice((config for config in configs if extractor.reads(config.parameters)), _EVALUATED)
    tried = [(one, DeviceConfig(FROM_CLAIM, (), "", json.dumps(one.parameters))) for one in read]
    outcomes = [(config, evaluator.evaluate(extractor, text)) for config, text in tried]
    if not (failed := [(config, outcome) for config, outcome in outcomes if outcome.value is None]):
        return
    config, outcome = failed[0]
    problem = f"extractor {extractor.name} fails on {config.owner}: "
    is_text = outcome.error_kind != "non-string" or isinstance(extractor, FieldExtractor)
    problem += shorten(" ".join(outcome.error.split()), 200) if is_text else "the value is not a string"

    def works(expression: str) -> bool:
        other = Extractor(extractor.name, expression)
        return all(evaluator.evaluate(other, text).value is not None for _, text in tried)

    if not is_text and (advice := replacement(document, extractor, works)):
        problem += f"; {advice}"
    attribute = "field" if isinstance(extractor, FieldExtractor) else "expression"
    of_claims = len(failed) < len(outcomes) or document.raw["kind"] != names.DRIVER_KIND
    yield Mistake(document, f"{path}.{attribute}", problem, of_claims)


def replacement(document: Document, extractor: Extractor, works: Callable[[str], bool] = bool) -> str:
    """Advise on an expression that only reads a field. The replacement also takes numbers and booleans."""
    if not (field := plain_field(extractor.expression)) or not works(expression_for(field)):
        return ""
    if document.raw["kind"] == names.DRIVER_KIND:
        return field_advice(field)
    return f"write {quoted(expression_for(field))}"


def _not_shareable(driver: str, documents: Iterable[Document]) -> Iterator[Mistake]:
    """Find a driver without any shareable device. One that also has shareable ones knows the field."""
    slices = (one for one in documents if one.raw["kind"] == "ResourceSlice")
    own = (one for one in slices if driver in values_at(one.raw, "spec.driver", str))
    devices = [(one, device) for one in own for device in values_at(one.raw, "spec.devices", dict)]
    if not devices or any(device.get(_SHAREABLE) for _, device in devices):
        return
    fields = {str(field) for _, device in devices for field in device} - {_SHAREABLE}
    if not misspelt(_SHAREABLE, fields):  # a typo has a message of its own
        problem = (
            f"no device of driver {driver} is shareable, so each claim takes a whole device, whatever its "
            f"keys; to share a device, publish it with {_SHAREABLE}: true"
        )
        yield Mistake(devices[0][0], "spec.devices[0]", problem)
