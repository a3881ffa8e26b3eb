"""The findings of ``preflight -f`` and ``doctor`` on the keys of a SharingAffinityDriver.

No pod waits because of a key that is lost, overridden or reads nothing. Different settings then share a
device, so each of these is a warning.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from sharing_affinity.api import AffinityDriver, Claim, Extractor, parse_affinity_driver
from sharing_affinity.api.custom_objects import SHARE_WITHIN
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.keys import some
from sharing_affinity.checks.verdicts import OK, WARNING, Finding
from sharing_affinity.engine import DriverStatus
from sharing_affinity.engine.adoption.keys import applies, samples_of
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.key_use import history
from sharing_affinity.key_use.counts import Count, counts
from sharing_affinity.key_use.gaps import gaps
from sharing_affinity.manifests.first_mistakes import misplaced_labels

CHECK: Final = "keys"


def findings(
    status: DriverStatus, inventory: Inventory, templates: Iterable[Claim], earlier: Iterable[Extractor]
) -> Iterator[Finding]:
    """Say what each key reads, and which keys protect nothing."""
    driver, subject = inventory.drivers[status.name], f"driver {status.name}"
    if status.overridden and driver.extractors:
        keys = some([extractor.name for extractor in driver.extractors], 8)
        found = (
            f"{subject}: {len(status.overridden)} of {status.pools} pools publish their own extractors, so "
            f"key {keys} of the SharingAffinityDriver has no effect on {some(status.overridden)}"
        )
        remedy = "turn off the driver's own extractors, or use an empty list if those are right"
        yield Finding(CHECK, WARNING, found, remedy)
    if not applies(status):
        return
    samples = samples_of(status.name, inventory, templates)
    for one in counts(driver, samples):
        of_templates = f"; {_of(one.templates, 'template')}" if any(one.templates) else ""
        yield Finding(
            CHECK, OK, f"{subject}, key {one.key} ({one.source}): {_of(one.claims, 'claim')}{of_templates}"
        )
    for gap in gaps(driver, samples, earlier):
        yield Finding(CHECK, WARNING, f"{subject}, key {gap.key}: {gap.problem}", gap.remedy)


def of_workloads(
    drivers: Iterable[AffinityDriver], workloads: Iterable[Mapping[str, Any]]
) -> Iterator[Finding]:
    """Find the workloads that have the label of a key in the wrong place."""
    labels = {label for driver in drivers for label in label_keys(driver.extractors).values()}
    for raw in workloads:
        for problem in misplaced_labels(raw, labels):
            name = f"{raw['kind']} {raw['metadata'].get('namespace')}/{raw['metadata']['name']}"
            yield Finding(CHECK, WARNING, f"{name}: its pods lack a label that it has itself", problem)


def _of(count: Count, noun: str) -> str:
    if not any(count):
        return f"no {noun} yet"
    without = f", {count.without} have none" if count.without else ""
    return (
        f"of {sum(count)} {noun}(s), {count.given} give a value, {count.defaulted} take the default{without}"
    )


def of_change(
    status: DriverStatus, inventory: Inventory, templates: Iterable[Claim], raw: Mapping[str, Any] | None
) -> Iterator[Finding]:
    """As `findings`, for an object that would replace the stored one, ``raw``.

    `manifests/policies/removal.yaml` warns of the same removals.
    """
    proposed = inventory.drivers[status.name]
    stored = parse_affinity_driver(raw) if raw else proposed
    lost = sorted({one.name for one in stored.required} - {one.name for one in proposed.required})
    scope = [SHARE_WITHIN] if stored.by_namespace and not proposed.by_namespace else []
    preferred = {one.name for one in proposed.preferred}
    for key in filter(preferred.__contains__, lost):
        found = f"driver {status.name}: key {key} becomes preferred, so its values can share a device"
        yield Finding(CHECK, WARNING, found, "if they must not, require it again when no device is mixed")
    for name in (*(f"key {key}" for key in lost if key not in preferred), *scope):
        found = f"driver {status.name}: the change removes {name}, so pods that differ in it can share"
        yield Finding(CHECK, WARNING, f"{found} a device", "keep it in the manifest, unless that is intended")
    earlier = history.with_spec(raw or {})
    yield from findings(status, inventory, templates, (one for one in earlier if one.name not in lost))
