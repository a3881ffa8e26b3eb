"""The API server's rules for claims, their templates and DeviceClasses, beyond the types of fields.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/apis/resource/validation/validation.go
"""

import json
from collections.abc import Iterable, Sequence
from functools import cache
from itertools import chain
from typing import Final

from kubernetes_cel import CelError, Environment
from sharing_affinity.api.limits import Limit
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.simulator.api_server import rules
from sharing_affinity.simulator.api_server.fields import Problem
from sharing_affinity.simulator.api_server.rules import Form, Part, Problems

SPECS: Final = {"ResourceClaim": "spec", "ResourceClaimTemplate": "spec.spec"}
"""By kind, the path of the claim's spec."""
_ENTRIES: Final = 32
_ALTERNATIVES: Final = 8
_BYTES: Final = 10 * 1024
_COST: Final = 1_000_000
_ATTRIBUTE: Final = Form(
    rf"(?i)(?=[^/]{{1,63}}/){rules.DOMAIN}/[a-z_][a-z0-9_]{{0,31}}",
    "name of an attribute with its domain, such as gpu.example.com/model",
)
_RESOURCE: Final = Form(
    rf"(?=.*/)(?!requests\.|.*kubernetes\.io/){rules.LABEL_KEY.pattern}",
    "name of an extended resource, such as example.com/gpu",
)


def of_class(root: Part) -> Problems:
    """Check a DeviceClass."""
    spec = root.obj("spec")
    yield from _selectors(spec)
    yield from _configs(spec)
    yield from spec.form("extendedResourceName", _RESOURCE)


def too_long(objects: Sequence[JSON]) -> set[tuple[str, str]]:
    """Find the claims and templates, by kind and name, whose selectors are above the operator's limit, alone
    or with the others of a pod. Compiling these could take minutes."""
    texts: dict[tuple[str, str], set[str]] = {}
    for raw in (raw for raw in objects if raw["kind"] in SPECS and not is_generated(raw)):
        for way in ("exactly", "firstAvailable"):
            path = f"{SPECS[raw['kind']]}.devices.requests.{way}.selectors.cel.expression"
            texts.setdefault(identity(raw), set()).update(values_at(raw, path, str))

    def is_above(claims: Iterable[tuple[str, str]]) -> bool:
        return sum(map(len, {*texts.get(one, ()) for one in claims})) > Limit.SELECTOR_TEXT.most

    if not is_above(texts):
        return set()
    groups = chain(([one] for one in texts), map(_used_by, objects))
    return {one for claims in groups if is_above(claims) for one in claims}


def is_generated(raw: JSON) -> bool:
    """Check whether a controller has made an object of a dump. People do not edit these."""
    metadata = raw.get("metadata")
    return isinstance(metadata, dict) and bool(metadata.get("uid") and metadata.get("ownerReferences"))


def identity(raw: JSON) -> tuple[str, str]:
    return raw["kind"], next(values_at(raw, "metadata.name", str), "")


def _used_by(raw: JSON) -> list[tuple[str, str]]:
    return [
        (kind, name)
        for spec in ("spec", "spec.template.spec", "spec.jobTemplate.spec.template.spec")
        for kind in SPECS
        for name in values_at(raw, f"{spec}.resourceClaims.r{kind[1:]}Name", str)
    ]


def of_claim(root: Part, *, compiles: bool = True) -> Problems:
    """Check a claim or a template."""
    if root.get("kind") == "ResourceClaimTemplate":
        metadata = root.obj("spec.metadata")
        yield from rules.labels(metadata.obj("labels"))
        for field in (f for f in metadata.data if metadata.get(f) and f not in ("labels", "annotations")):
            yield metadata.invalid(
                field, "cannot be set here; a template passes on only labels and annotations"
            )
    devices = root.obj(SPECS[root.get("kind")]).obj("devices")
    yield from devices.at_most("requests", _ENTRIES)
    yield from devices.at_most("constraints", _ENTRIES)
    yield from rules.names(devices.each("requests"))
    for request in devices.each("requests"):
        yield from request.one_of("exactly", "firstAvailable")
        yield from request.at_most("firstAvailable", _ALTERNATIVES)
        yield from rules.names(request.each("firstAvailable"))
    for way in ways(devices).values():
        yield from _request(way)
        yield from _selectors(way, compiles=compiles)
    known = request_names(devices)
    for entry in devices.each("constraints", "config"):
        wanted = entry.get("requests") or []
        for index, name in enumerate(wanted):
            path = entry.at(f"requests[{index}]")
            yield from rules.reference(path, name or "", known, devices.at("requests"))
            if name in wanted[: min(index, _ENTRIES)]:
                yield Problem(path, "is there twice")
    for constraint in devices.each("constraints"):
        yield from constraint.one_of("matchAttribute", "distinctAttribute")
        yield from constraint.form("matchAttribute", _ATTRIBUTE)
        yield from constraint.form("distinctAttribute", _ATTRIBUTE)
    yield from _configs(devices)


def ways(devices: Part) -> dict[str, Part]:
    """Return the parts of a claim that name a DeviceClass, as ``request`` or ``request/alternative``."""
    found: dict[str, Part] = {}
    for request in devices.each("requests"):
        name = request.get("name") or ""
        found |= {f"{name}/{one.get('name')}": one for one in request.each("firstAvailable")}
        found |= {name: request.obj("exactly")} if request.has("exactly") else {}
    return found


def request_names(devices: Part) -> set[str]:
    """Return the names by which other fields can refer to the requests of a claim."""
    return {*ways(devices), *(request.get("name") or "" for request in devices.each("requests"))}


def _request(way: Part) -> Problems:
    yield from way.form("deviceClassName", rules.NAME)
    yield from way.choice("allocationMode", "ExactCount", "All")
    if way.get("count") and way.get("allocationMode") == "All":
        yield way.invalid("count", "cannot be set with allocationMode All")
    elif (way.get("count") or 0) < 0:
        yield way.invalid("count", "is negative")
    for toleration in way.each("tolerations"):
        yield from toleration.form("key", rules.LABEL_KEY)
        yield from toleration.form("value", rules.LABEL_VALUE)
        yield from toleration.choice("operator", "Equal", "Exists")
        yield from toleration.choice("effect", "NoSchedule", "NoExecute", "None")
        if toleration.get("operator") == "Exists" and toleration.get("value"):
            yield toleration.invalid("value", "cannot be set with the operator Exists")


@cache
def _environment() -> Environment:
    return Environment.device()


def _selectors(owner: Part, *, compiles: bool = True) -> Problems:
    yield from owner.at_most("selectors", _ENTRIES)
    for selector in owner.each("selectors"):
        yield from selector.require("cel")
        expression = selector.obj("cel").get("expression")
        if compiles and expression and (text := _cel_problem(expression)):
            yield selector.invalid("cel.expression", text)


def _cel_problem(expression: str) -> str:
    if len(expression.encode()) > _BYTES:
        return f"must have at most {_BYTES} bytes"
    try:
        cost = _environment().compile(expression, output="bool").estimate.max
    except CelError as error:
        return "does not compile: " + str(error).partition("\n")[0]
    return f"is too complex: its estimated cost is above {_COST:,}" if cost > _COST else ""


def _configs(owner: Part) -> Problems:
    yield from owner.at_most("config", _ENTRIES)
    for config in owner.each("config"):
        yield from config.require("opaque")
        yield from config.obj("opaque").form("driver", rules.DRIVER)
        parameters = config.obj("opaque").get("parameters")
        if len(json.dumps(parameters, ensure_ascii=False, separators=(",", ":")).encode()) > _BYTES:
            yield config.invalid("opaque.parameters", f"must have at most {_BYTES} bytes as JSON")
