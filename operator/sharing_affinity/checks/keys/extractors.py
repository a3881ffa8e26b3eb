"""Finds extractors that cannot work: they fail on claims, read what no claim has, or are overridden."""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any, Final, NamedTuple

from sharing_affinity.affinity.cost_advice import field_advice, quoted
from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.affinity.unread import Unread, unread
from sharing_affinity.api import DeviceConfig, Extractor, names
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.extractors import FieldExtractor, LabelExtractor, expression_for
from sharing_affinity.api.keys import shorten, some
from sharing_affinity.api.parsing.spelling import is_slip
from sharing_affinity.api.sharing.config_fields import fields_of, plain_field
from sharing_affinity.checks.findings import WARNING, CheckResult, driver_ref, on_field, title
from sharing_affinity.checks.snapshot import Snapshot

CHECK: Final = "keys"
_EVALUATED: Final = 100
"""Maximum number of different configs on which an extractor is tried."""


class _Use(NamedTuple):
    """An extractor, the first object that has it, and the driver's different configs with their objects."""

    extractor: Extractor
    owner: Ref
    path: str
    configs: list[tuple[Ref, DeviceConfig, dict[str, Any]]]
    missing: Unread | None


def missing_fields(snapshot: Snapshot) -> Iterator[CheckResult]:
    for extractor, owner, path, configs, missing in _uses(snapshot):
        # A DeviceClass may leave the field to claims that do not exist yet.
        only_classes = {ref.kind for ref, _, _ in configs} == {"DeviceClass"}
        if missing and (not only_classes or is_slip(missing.found, missing.wanted)):
            remedy = missing.remedy
            if owner.kind != names.DRIVER_KIND and "/" not in missing.wanted:
                remedy = f'the claims have "{shorten(missing.found)}", so correct them or the extractor'
            problem = f'extractor {extractor.name}: no claim has the {missing.noun} "{missing.wanted}"'
            yield on_field(CHECK, owner, f"{path}.{missing.attribute}", problem, remedy)


def failures(snapshot: Snapshot) -> Iterator[CheckResult]:
    evaluator = CelEvaluator()
    for use in (use for use in _uses(snapshot) if not use.missing):
        cost = evaluator.estimate(use.extractor.expression) or 0
        if cost <= names.POOL_COST_BUDGET and not evaluator.problem(use.extractor.expression):
            yield from islice(_failures(snapshot, use, evaluator), 1)


def overridden(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find keys that get lost in pools with their own extractors."""
    for driver in (one for one in snapshot.declared if snapshot.statuses[one.meta.name].accepted):
        status = snapshot.statuses[driver.meta.name]
        pools = (p for p in snapshot.pools if p.driver == status.name and p.affinity and not p.declared)
        own = {(*pool.extractors, *pool.preferred) for pool in pools}
        if lost := [key.name for key in driver.extractors if not all(_covers(keys, key) for keys in own)]:
            keys = some(lost, 8)
            found = (
                f"driver {status.name}: {len(status.overridden)} of {status.pools} pools publish their own "
                f"extractors, so key {keys} of the {names.DRIVER_KIND} has no effect on "
                f"{some(status.overridden)}"
            )
            remedy = "turn off the driver's own extractors, or use an empty list if those are right"
            yield CheckResult(CHECK, WARNING, found, remedy, driver_ref(status.name), "spec.sharingAffinity")


def _covers(published: Iterable[Extractor], key: Extractor) -> bool:
    """Whether a published key of the same name reads all that a key would, however it is written."""
    wanted = {field.path for field in fields_of(key.expression)}
    return any(
        one == key or (wanted and wanted <= {field.path for field in fields_of(one.expression)})
        for one in published
        if (one.name, one.default) == (key.name, key.default)
    )


def replacement(kind: str, extractor: Extractor, works: Callable[[str], bool] = bool) -> str:
    """Advise on an expression that only reads a field. The replacement also takes numbers and booleans."""
    if not (field := plain_field(extractor.expression)) or not works(expression_for(field)):
        return ""
    return field_advice(field) if kind == names.DRIVER_KIND else f"write {quoted(expression_for(field))}"


def _uses(snapshot: Snapshot) -> Iterator[_Use]:
    for driver in snapshot.drivers:
        snapshot.pause()
        places = _places(snapshot, driver)
        configs = _configs(snapshot, driver) if places else []
        for extractor, place in places.items():
            yield _Use(extractor, *place, configs, unread(extractor, [*places], [one[2] for one in configs]))


def _places(snapshot: Snapshot, driver: str) -> dict[Extractor, tuple[Ref, str]]:
    declared = (one.driver for one in snapshot.samples if one.driver.meta.name == driver)
    lists = {driver_ref(driver): one.extractors for one in declared}
    for kind, slices in ((names.SLICE_KIND, snapshot.metadata), ("ResourceSlice", snapshot.slices)):
        lists |= {Ref(kind, "", one.meta.name): one.extractors for one in slices if one.driver == driver}
    first: dict[Extractor, tuple[Ref, str]] = {}
    for owner, extractors in lists.items():
        for index, extractor in enumerate(extractors):
            if not isinstance(extractor, LabelExtractor):
                first.setdefault(extractor, (owner, f"spec.sharingAffinity[{index}]"))
    return first


def _configs(snapshot: Snapshot, driver: str) -> list[tuple[Ref, DeviceConfig, dict[str, Any]]]:
    lists = {ref: one.configs for ref, one in snapshot.claims.items()}
    lists |= {Ref("DeviceClass", "", name): one.configs for name, one in snapshot.classes.items()}
    first: dict[str, tuple[Ref, DeviceConfig]] = {}
    for owner, configs in lists.items():
        for config in (one for one in configs if one.driver == driver):
            first.setdefault(config.text, (owner, config))
    return [(ref, one, found) for ref, one in first.values() if isinstance(found := one.parameters, dict)]


def _failures(snapshot: Snapshot, use: _Use, evaluator: CelEvaluator) -> Iterator[CheckResult]:
    extractor, is_field = use.extractor, isinstance(use.extractor, FieldExtractor)
    tried = [(ref, one) for ref, one, parameters in use.configs if extractor.reads(parameters)][:_EVALUATED]

    def works(expression: str) -> bool:
        other = Extractor(extractor.name, expression)
        return all(evaluator.evaluate(other, config).value is not None for _, config in tried)

    for ref, config in tried:
        snapshot.pause()
        if (outcome := evaluator.evaluate(extractor, config)).value is None:
            error, remedy = shorten(" ".join(outcome.error.split()), 200), ""
            if outcome.error_kind == "non-string" and not is_field:
                error, remedy = "the value is not a string", replacement(use.owner.kind, extractor, works)
            problem = f"extractor {extractor.name} fails on {title(ref)}: {error}"
            path = f"{use.path}.{'field' if is_field else 'expression'}"
            yield on_field(CHECK, use.owner, path, problem, remedy or "correct the config or the extractor")
