"""Suspects the extractor if a request lacks a key that no other claim has either."""

from __future__ import annotations

from collections.abc import Iterable

from sharing_affinity.affinity.extraction import RequestKeys, Unsatisfied, in_scope_configs
from sharing_affinity.affinity.unread import unread
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.checks.claims import CONFIGS
from sharing_affinity.simulator.simulation import JSON, Simulation


def suspect(simulation: Simulation, requests: Iterable[RequestKeys]) -> Finding | None:
    """Find an extractor of a SharingAffinityDriver whose kind, API group or field no claim has."""
    for request in requests:
        if not isinstance(request.extraction, Unsatisfied):
            continue
        if not any(pool.declared for pool in simulation.engine.driver_pools(request.driver)):
            continue  # a driver knows its own configs
        in_scope = in_scope_configs(request.configs, request.driver, request.request)
        own = [found for config in in_scope if isinstance(found := config.parameters, dict)]
        for extractor in (one for one in request.extractors if one.name in request.extraction.missing):
            found = unread(extractor, request.extractors, own)
            if found is None or found.is_slip_of_claim(extractor):
                continue
            if simulation.configs is None:
                simulation.configs = configs_of([*simulation.claims.values(), *simulation.templates.values()])
            every = [*own, *simulation.configs.get(request.driver, ())]
            if unread(extractor, request.extractors, every) == found:
                names = {"noun": found.noun, "wanted": found.wanted, "remedy": found.remedy}
                return Cause.UNREAD_CONFIGS(**names, key=extractor.name, driver=request.driver)
    return None


def configs_of(objects: Iterable[JSON]) -> dict[str, list[JSON]]:
    """By driver, collect the different parameters of claims, templates and DeviceClasses."""
    found: dict[str, dict[str, JSON]] = {}
    for raw in (raw for raw in objects if raw["kind"] in CONFIGS):
        for opaque in values_at(raw, f"{CONFIGS[raw['kind']]}.opaque", dict):
            if isinstance(parameters := opaque.get("parameters"), dict):
                found.setdefault(opaque["driver"], {})[repr(parameters)] = parameters
    return {driver: list(configs.values()) for driver, configs in found.items()}
