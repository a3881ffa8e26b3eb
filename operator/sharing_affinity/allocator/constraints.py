"""matchAttribute and distinctAttribute over the devices of a claim.

An attribute is a set of values; a scalar is a set of one. matchAttribute needs a value that all devices have.
distinctAttribute needs that no two devices have a value in common.
"""

from collections.abc import Mapping
from typing import Any

from sharing_affinity.api import Constraint
from sharing_affinity.api.dra.slices import ATTRIBUTE_TYPES
from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion

type Values = frozenset[tuple[str, Any]]
"""Each value with its kind: string, int, bool or version."""


def covers(constraint: Constraint, request: str) -> bool:
    """Whether a constraint applies to a request. It may name the request or, for an alternative, the
    parent."""
    names = constraint.requests
    return not names or request in names or request.partition("/")[0] in names


def lookup(attributes: Mapping[str, Any], driver: str, name: str, version: KubernetesVersion) -> Values:
    """The values of an attribute, by its qualified name. A driver may publish its own attributes without the
    domain. Empty if the attribute is missing or of an unknown type."""
    attribute = attributes.get(name)
    if attribute is None:
        domain, _, bare = name.partition("/")
        attribute = attributes.get(bare) if domain == driver else None
        if attribute is None:
            return frozenset()
    for kind in ATTRIBUTE_TYPES:
        scalar = attribute.get(kind)
        if values := attribute.get(f"{kind}s") if scalar is None else (scalar,):
            if kind == "version" and version >= V1_38:
                values = [text.partition("+")[0] for text in values]  # build metadata does not count
            return frozenset([(kind, value) for value in values])
    return frozenset()


def admit(constraint: Constraint, chosen: Values | None, values: Values) -> Values:
    """Add a device to those chosen so far. Returns the values that all have, or with ``distinct`` that any
    has. Empty: the device breaks the constraint, as every device without the attribute does."""
    if chosen is None or not values:
        return values
    if constraint.distinct:
        return chosen | values if chosen.isdisjoint(values) else frozenset()
    return chosen & values
