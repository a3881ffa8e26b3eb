"""What admission would refuse in a pool, for tests without a cluster; pure.

A running driver checks only `slices.problems`, and leaves these rules to the API server and the webhook.
They can change with their versions, and a driver must not hold back a pool that its cluster accepts.
"""

import re
from collections.abc import Iterator, Sequence

from affinity_driver.json_types import Json
from affinity_driver.profiles.base import Device
from sharing_affinity.affinity import extraction
from sharing_affinity.affinity.cost_advice import estimated_cost
from sharing_affinity.api import Extractor, names
from sharing_affinity.api.extractors import DEFAULT, FIELDS, PRECEDENCE

from .slices import Pool, problems

_MAX_DRIVER, _MAX_VALUE = 63, 64
_DOMAIN = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
_QUALIFIED = re.compile(
    rf"((?=[^/]{{1,{_MAX_DRIVER}}}/){_DOMAIN}/)?[a-z_]\w{{0,31}}", re.ASCII | re.IGNORECASE
)
_NUMBER = r"(0|[1-9]\d*)"
_PRERELEASE = rf"({_NUMBER}|\d*[A-Za-z-][0-9A-Za-z-]*)"
_VERSION = re.compile(
    rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?",
    re.ASCII,
)
_VALUES = {
    "bool": "True or False",
    "int": "an integer of 64 bits",
    "string": f"a string of at most {_MAX_VALUE} bytes",
    "version": "a semantic version, such as 1.2.0",
}


def refusals(pool: Pool) -> list[str]:
    """Find all problems of the driver's name, its devices and its extractors."""
    if found := problems(pool):  # the other rules need well-formed objects
        return found
    if len(pool.driver) > _MAX_DRIVER or not re.fullmatch(_DOMAIN, pool.driver):
        found.append(
            f"driver name {pool.driver!r} is not a lowercase DNS name of at most {_MAX_DRIVER} characters"
        )
    for device in pool.devices:
        found += (f"device {device.name!r}: {problem}" for problem in _device(device))
    return [*found, *_extractors(pool.extractors)]


def _extractors(extractors: Sequence[Extractor]) -> Iterator[str]:
    environment, cost = extraction.environment(), 0
    for extractor in extractors:
        fields = [*extractor.as_json(), *([PRECEDENCE] if extractor.last_only else [])]
        if unknown := [field for field in fields if field not in (*FIELDS, DEFAULT)]:
            yield f"extractor {extractor.name}: only a {names.DRIVER_KIND} can have {' and '.join(unknown)}"
        if refusal := extraction.refusal(extractor, environment):
            yield f"extractor {refusal.message}"
        else:
            cost += environment.compile(extractor.expression, output="string").estimate.max
    if cost > names.POOL_COST_BUDGET:
        yield f"{estimated_cost(cost)}, over the shared budget of {names.POOL_COST_BUDGET} for extractors"


def _device(device: Device) -> Iterator[str]:
    for name in (*device.attributes, *device.capacity):
        if not _QUALIFIED.fullmatch(str(name)):
            yield (
                f"{name!r} is no name for an attribute or capacity; use up to 32 letters, digits and "
                "underscores, such as pciAddress or example.com/pciAddress"
            )
    for name, attribute in device.attributes.items():
        if problem := _attribute({field: value for field, value in attribute.items() if value is not None}):
            yield f"attribute {name!r} {problem}"


def _attribute(attribute: dict[str, Json]) -> str:
    kind = next(iter(attribute), "")
    if len(attribute) != 1 or (single := str(kind).removesuffix("s")) not in _VALUES:
        return f"must have exactly one of {', '.join(_VALUES)}"
    values = [attribute[kind]] if kind == single else attribute[kind]
    if not isinstance(values, list | tuple) or not values:
        return "must be a list with at least one value"
    return "" if all(_is_value(single, value) for value in values) else f"must be {_VALUES[single]}"


def _is_value(kind: str, value: Json) -> bool:
    if kind == "bool" or isinstance(value, bool):
        return kind == "bool" and isinstance(value, bool)
    if kind == "int":
        return isinstance(value, int) and -(2**63) <= value < 2**63
    fits = isinstance(value, str) and len(value.encode(errors="replace")) <= _MAX_VALUE
    return fits and (kind == "string" or bool(_VERSION.fullmatch(value)))
