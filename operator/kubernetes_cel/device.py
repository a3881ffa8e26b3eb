"""The `device` variable of DRA device selectors: its type, its sizes, and its value for a published device.

Source: `k8s.io/dynamic-resource-allocation/cel`. Attributes and capacities without a domain have the domain
of the driver. `device.attributes["domain"]` and `device.capacity["domain"]` are empty maps for unused
domains, so a missing name is always a missing key of the inner map.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, override

from kubernetes_cel import types
from kubernetes_cel.costs import Node, Range
from kubernetes_cel.errors import EvaluationError
from kubernetes_cel.libraries.quantity import QUANTITY_TYPE, parse_quantity
from kubernetes_cel.libraries.semver import parse_semver
from kubernetes_cel.types import Type
from kubernetes_cel.values import MISSING, DefaultMap, MapView

#: Limits of resource.k8s.io/v1 that bound sizes.
MAX_NAMES = 32
MAX_DOMAIN = 63
MAX_ID = 32
MAX_DRIVER = 63
MAX_VALUE = 64

DEVICE = types.struct("kubernetes.DRADevice")
FIELDS: Mapping[str, Mapping[str, Type]] = {
    DEVICE.name: {
        "driver": types.string,
        "allowMultipleAllocations": types.bool_,
        "attributes": types.map_of(types.string, types.map_of(types.string, types.dyn)),
        "capacity": types.map_of(types.string, types.map_of(types.string, QUANTITY_TYPE)),
    }
}


def _domain_and_name(name: str, driver: str) -> tuple[str, str]:
    domain, slash, rest = name.partition("/")
    return (domain, rest) if slash else (driver, name)


def size_hint(node: Node) -> Range | None:
    """Sizes of what is below `device`, from the limits of the API."""
    path = node.path
    if not path or path[0] != "device":
        return None
    size = _size(path[1:])
    return None if size is None else Range(0, size)


def _size(path: tuple[str, ...]) -> int | None:
    if not path:
        return 0
    field, *rest = path
    if field == "driver":
        return MAX_DRIVER if not rest else None
    if field == "allowMultipleAllocations":
        return 1 if not rest else None
    if field not in ("attributes", "capacity"):
        return None
    if not rest:
        return MAX_NAMES
    if rest[0] == "@keys":
        return MAX_DOMAIN if len(rest) == 1 else None
    if rest[0] not in ("@items", "@values"):
        return None
    if len(rest) == 1:
        return MAX_NAMES
    if len(rest) > 2:
        return None
    if rest[1] == "@keys":
        return MAX_ID
    if field == "attributes":
        return MAX_VALUE  # whatever the attribute's name
    return 0 if rest[1] in ("@items", "@values") else None


def device_variable(
    driver: str,
    attributes: Mapping[str, Any],
    capacity: Mapping[str, Any],
    allow_multiple: bool = False,
    *,
    lazy: bool = False,
) -> Any:
    """The value of `device` for a device as published: `attributes` and `capacity` are the raw JSON of a v1
    device.

    Raises `EvaluationError` for an attribute without a usable value, as 1.37 fails such a device. With
    `lazy`, only an expression that reads the value fails, as in 1.38.
    """
    return {
        "driver": driver,
        "allowMultipleAllocations": allow_multiple,
        "attributes": _by_domain(driver, attributes, _attribute, lazy),
        "capacity": _by_domain(driver, capacity, _quantity, lazy),
    }


def _by_domain(
    driver: str, entries: Mapping[str, Any], read: Callable[[str, Any], Any], lazy: bool
) -> DefaultMap:
    domains: dict[str, dict[str, Any]] = {}
    for name, entry in entries.items():
        domain, short = _domain_and_name(name, driver)
        try:
            value = read(name, entry)
        except EvaluationError as problem:
            if not lazy:
                raise
            value = _Unusable(problem.message)
        names = domains.setdefault(domain, {})
        # Of two spellings, the one with the domain wins.
        if short not in names or short != name:
            names[short] = value
    return DefaultMap(
        {
            domain: _PartlyKnown(names) if _Unusable in map(type, names.values()) else names
            for domain, names in domains.items()
        }
    )


class _Unusable(NamedTuple):
    problem: str


class _PartlyKnown(MapView):
    """The attributes or capacities of a domain, of which some cannot be read."""

    __slots__ = ("_values",)

    def __init__(self, values: Mapping[str, Any]) -> None:
        self._values = values

    @override
    def find(self, key: Any) -> Any:
        value = self._values.get(key, MISSING) if type(key) is str else MISSING
        if type(value) is _Unusable:
            raise EvaluationError(value.problem)
        return value

    @override
    def contains(self, key: Any) -> bool:
        return type(key) is str and key in self._values

    @override
    def keys(self) -> Iterator[Any]:
        return iter(self._values)

    @override
    def items(self) -> Iterable[tuple[Any, Any]]:
        return ((key, self.find(key)) for key in self._values)

    @override
    def __len__(self) -> int:
        return len(self._values)


class OnlyDriver(MapView):
    """A `device` of which only the driver is known. Reading another field is an error.

    If a selector is false for this value, it is false for every device of the driver.
    """

    __slots__ = ("driver",)

    def __init__(self, driver: str) -> None:
        self.driver = driver

    @override
    def find(self, key: Any) -> Any:
        if key == "driver":
            return self.driver
        raise EvaluationError(f"device.{key} is not known")


def _attribute(name: str, attribute: Any) -> Any:
    """An attribute's one value. Where several are set, lists win over scalars, as in upstream."""
    for field in ("ints", "bools", "strings"):
        if attribute.get(field) is not None:
            return list(attribute[field])
    if attribute.get("versions") is not None:
        return [_version(name, version) for version in attribute["versions"]]
    for field in ("int", "bool", "string"):
        if attribute.get(field) is not None:
            return attribute[field]
    if attribute.get("version") is not None:
        return _version(name, attribute["version"])
    raise EvaluationError(f"attribute {name}: unsupported attribute value")


def _version(name: str, text: str) -> Any:
    try:
        return parse_semver(text)
    except EvaluationError as problem:
        raise EvaluationError(f"attribute {name}: parse semantic version: {problem.message}") from None


def _quantity(name: str, entry: Any) -> Any:
    value = entry.get("value") if isinstance(entry, Mapping) else entry
    try:
        return parse_quantity(str(value))
    except EvaluationError as problem:
        raise EvaluationError(f"capacity {name}: {problem.message}") from None
