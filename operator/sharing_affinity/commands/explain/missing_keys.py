"""Explains why a claim has no affinity keys, for example because of a misspelt field."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from sharing_affinity.affinity.extraction import Extracted, RequestKeys, Unsatisfied, in_scope_configs
from sharing_affinity.affinity.unread import unread
from sharing_affinity.api import DeviceConfig
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.extractors import LAST, POD_LABEL, PRECEDENCE
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.api.sharing.config_fields import fields_of, misspellings
from sharing_affinity.checks.claims import CONFIGS
from sharing_affinity.process.command_errors import suggestion
from sharing_affinity.simulator.simulation import Simulation

_FIELDS: Final = 12
"""The maximum number of a config's fields that one line of output shows."""
_VALUE: Final = 60
"""The maximum number of characters that the output shows of a config's value."""


def as_json(found: RequestKeys) -> dict[str, Any]:
    """Convert a request's keys and configs to JSON. `docs/schemas/explain.schema.json` has the fields."""
    extraction = found.extraction
    missing = extraction.missing if isinstance(extraction, Unsatisfied) else ()
    in_scope = in_scope_configs(found.configs, found.driver, found.request)
    numbers: dict[str, int] = {}
    configs = []
    for config in found.configs:
        index = numbers.get(config.source, 0)
        numbers[config.source] = index + 1
        configs.append(
            {
                "source": config.source,
                "index": index,
                "driver": config.driver,
                "requests": list(config.requests),
                "applies": config in in_scope,
                "fields": fields(config),
            }
        )
    return {
        "claim": found.claim,
        "request": found.request,
        "driver": found.driver,
        "keys": dict(extraction.keys) if isinstance(extraction, Extracted) else None,
        "missing": list(missing),
        "problem": "" if isinstance(extraction, Extracted | Unsatisfied) else extraction.message,
        "extractors": [{**one.as_json(), "expression": one.expression} for one in found.extractors],
        "configs": configs,
        **({PRECEDENCE: LAST} if any(extractor.last_only for extractor in found.extractors) else {}),
    }


def fields(config: DeviceConfig) -> dict[str, Any]:
    """Return the opaque parameters of a device config, or an empty dict if they are not a JSON object."""
    return dict(config.parameters) if isinstance(config.parameters, Mapping) else {}


def lines(request: Mapping[str, Any], brief: bool = False) -> Iterable[str]:
    """Yield lines that explain why a request has no keys. The first line is a heading.

    ``request`` is the output of :func:`as_json`.

    ``brief`` is for callers that also print the field to add. It leaves out the CEL where the cause is plain.
    """
    problem = request["problem"] or f"no value for sharing affinity key {', '.join(request['missing'])}"
    yield f"claim {request['claim']}, request {request['request']}: {problem}"
    for extractor in request["extractors"]:
        if POD_LABEL in extractor and extractor["name"] in request["missing"]:
            yield f"key {extractor['name']} is the label {extractor[POD_LABEL]} of the pod"
    of_configs = [extractor for extractor in request["extractors"] if POD_LABEL not in extractor]
    if request["problem"] or any(extractor["name"] in request["missing"] for extractor in of_configs):
        yield from _of_configs({**request, "extractors": of_configs}, brief and not request["problem"])


def _of_configs(request: Mapping[str, Any], brief: bool) -> Iterator[str]:
    if brief and not request["configs"]:
        return
    applying = [config for config in request["configs"] if config["applies"]]
    for config in request["configs"]:
        yield f"{_place(config)} {_says(config, request)}"
    if not applying:
        yield f"no config applies: add one for driver {request['driver']}"
    elif len(applying) > 1 and PRECEDENCE in request:
        yield f"only the last config of a kind counts ({PRECEDENCE}: {LAST})"
    hints = list(_hints(request, applying))
    for extractor in request["extractors"]:
        if extractor["name"] in request["missing"] or request["problem"]:
            kind = ".".join(extractor[part] for part in ("kind", "apiGroup") if part in extractor)
            shown = shorten(" ".join(extractor["expression"].split()), 300)
            if "field" in extractor:
                yield f'key {extractor["name"]} is the field "{extractor["field"]}"{kind and f" of {kind}"}'
            elif not brief or (applying and not hints):
                yield f"key {extractor['name']} is read {f'from {kind} ' if kind else ''}with: {shown}"
    yield from hints


def _hints(request: Mapping[str, Any], applying: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    if not request["problem"]:
        extractors = [found for found in request["extractors"] if found["name"] in request["missing"]]
        for config in applying:
            yield from _mistakes(config["fields"], extractors)
            for extractor in extractors:
                others = (other["expression"] for other in request["extractors"])
                yield from misspellings(config["fields"], extractor["expression"], others)


def _place(config: Mapping[str, Any]) -> str:
    owner = "claim" if config["source"] == FROM_CLAIM else "DeviceClass"
    return f"config[{config['index']}] of the {owner}"


def _says(config: Mapping[str, Any], request: Mapping[str, Any]) -> str:
    if config["applies"]:
        shown = [f"{name}={_value(value)}" for name, value in config["fields"].items()]
        more = f", and {len(shown) - _FIELDS} more" if len(shown) > _FIELDS else ""
        return f"has {', '.join(shown[:_FIELDS])}{more}" if shown else "has no fields"
    if config["driver"] != request["driver"]:
        hint = suggestion(config["driver"], [request["driver"]])
        return f"is for another driver, {config['driver']}{hint}"
    return f"is for other requests: {', '.join(config['requests'])}"


def _value(value: Any) -> str:
    return shorten(json.dumps(value, ensure_ascii=False), _VALUE)


def _demands(expression: str) -> list[tuple[str, str, str]]:
    """Find the comparisons of a field with a string in a CEL expression, as (field, quote, string).

    Returns none if the last branch of the expression reads a value for all other strings.
    """
    if re.search(r"\s:\s[^:]*\b(?:parameters|object)\b[^:]*$", expression):
        return []
    return re.findall(r"""\b(?:parameters|object)\.\??(\w+)\s*==\s*(["'])(.*?)\2""", expression)


def _mistakes(fields: Mapping[str, Any], extractors: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield hints on why a config gives no key value: a field is empty, or has an unexpected value.

    The hints come from the text of the extractors, without evaluating them.
    """
    read = {field.path for extractor in extractors for field in fields_of(extractor["expression"])}
    expected: dict[str, set[str]] = {}
    comparisons = [found for extractor in extractors for found in _demands(extractor["expression"])]
    kinds = [("kind", "", extractor["kind"]) for extractor in extractors if "kind" in extractor]
    for name, _, value in comparisons + kinds:
        expected.setdefault(name, set()).add(value)
    for name, value in fields.items():
        if name in expected and not (isinstance(value, str) and value in expected[name]):
            wanted = " or ".join(map(_value, sorted(expected[name])))
            yield f'field "{name}" is {_value(value)}, not {wanted}'
        elif (name,) in read and value == "":
            yield f'field "{name}" is empty'
    group = str(fields.get("apiVersion", "")).rpartition("/")[0]
    groups = {extractor["apiGroup"] for extractor in extractors if "apiGroup" in extractor}
    if groups and group not in groups:
        yield f'API group is "{group}", not {" or ".join(map(_value, sorted(groups)))}'


def suspect(simulation: Simulation, requests: Iterable[RequestKeys]) -> Finding | None:
    """Return a finding if a request lacks a key, and the extractor is probably to blame, not the claim.

    That is so if no claim or template has the kind, API group or field that the extractor reads. Only the
    extractors of SharingAffinityDrivers count.
    """
    for request in requests:
        if not isinstance(request.extraction, Unsatisfied):
            continue
        if not any(pool.declared for pool in simulation.engine.reports.pools_of(request.driver)):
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
    """Return, by driver, the distinct opaque parameters of claims, claim templates and DeviceClasses."""
    found: dict[str, dict[str, JSON]] = {}
    for raw in (raw for raw in objects if raw["kind"] in CONFIGS):
        for opaque in values_at(raw, f"{CONFIGS[raw['kind']]}.opaque", dict):
            if isinstance(parameters := opaque.get("parameters"), dict):
                found.setdefault(opaque["driver"], {})[repr(parameters)] = parameters
    return {driver: list(configs.values()) for driver, configs in found.items()}
