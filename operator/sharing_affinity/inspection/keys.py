"""What the keys of each SharingAffinityDriver have read in a simulation."""

from __future__ import annotations

from typing import NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.claim_templates import parse_templates
from sharing_affinity.engine.adoption.keys import applies, samples_of
from sharing_affinity.inspection.simulation import JSON, Simulation
from sharing_affinity.key_use.counts import counts
from sharing_affinity.key_use.gaps import gaps, path_of


class KeyUse(NamedTuple):
    """``rows`` are ``keys`` of ``simulate -o json``."""

    rows: list[JSON]
    warnings: list[str]


def use(simulation: Simulation) -> KeyUse:
    found, inventory = KeyUse([], []), simulation.engine.inventory()
    written = {
        one.raw["metadata"]["name"]: one
        for one in simulation.documents
        if one.raw["kind"] == names.DRIVER_KIND
    }
    for status in filter(applies, simulation.engine.driver_statuses(simulation.now)):
        driver = inventory.drivers[status.name]
        if not driver.extractors:
            continue
        samples = samples_of(status.name, inventory, parse_templates(simulation.templates.values()))
        found.rows.extend(
            {"driver": status.name, "key": one.key, "source": one.source, **one.claims._asdict()}
            for one in counts(driver, samples)
        )
        for gap in gaps(driver, samples):
            problem, document = f"extractor {gap.key}: {gap.problem}; {gap.remedy}", written.get(status.name)
            of_cluster = f"{names.DRIVER_KIND} {status.name}: {problem}"
            found.warnings.append(
                document.describe(path_of(driver, gap), problem) if document else of_cluster
            )
    return found
