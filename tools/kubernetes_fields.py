"""Write the table of fields that `simulate` and `lint` check, from the `kubernetes` package.

Importing its models would add a second to each command, so the commands read this table instead.
"""

import json
import re
from importlib import import_module
from pathlib import Path
from typing import Any

import kubernetes

TARGET = Path(__file__).parents[1] / "operator/sharing_affinity/simulator/api_server/fields.json"
KINDS = (
    "Pod", "Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob", "ReplicationController",
    "ResourceClaim", "ResourceClaimTemplate", "DeviceClass",
)  # fmt: skip
_SCALARS = {"str": "string", "datetime": "string", "int": "integer", "bool": "boolean"}
_QUANTITIES = ("limits", "requests", "overhead", "sizeLimit", "divisor")
"""The models call a quantity a string."""
_INT_OR_STRING = ("port", "maxSurge", "maxUnavailable")
"""The models call these an object."""
_WITH_REQUIRED = re.compile(
    rf"({'|'.join(KINDS)})(Spec)?|(?!Volume).*Device.*|.*ResourceClaim"
    r"|(Node|Label)Selector.*|.*AffinityTerm|TopologySpreadConstraint"
)
"""The types that decide about devices. In others, the models require more fields than the API server."""


def _type(field: str, written: str, types: dict[str, Any]) -> str:
    """Translate a type: ``[]`` in front is a list, and ``{}`` a map. Models are added to ``types``."""
    if found := re.fullmatch(r"List\[(.*)\]", written):
        return "[]" + _type("", found[1], types)
    if found := re.fullmatch(r"Dict\[str, (.*)\]", written):
        return "{}" + _type(field, found[1], types)
    if written == "object":
        return "intOrString" if field in _INT_OR_STRING else "object"
    if written in _SCALARS:
        return "quantity" if field in _QUANTITIES else _SCALARS[written]
    return _add(written, types)


def _add(model_name: str, types: dict[str, Any]) -> str:
    # A container's entry in resources.claims has the same name in the API as the kind.
    name = model_name.replace("CoreV1", "Container").removeprefix("Resource").removeprefix("V1")
    if name not in types:
        model = getattr(import_module("kubernetes.client.models"), model_name)
        fields = types[name] = {}
        for attribute, written in model.openapi_types.items():
            field = model.attribute_map[attribute]
            if field == "status" and "metadata" in model.openapi_types:
                fields[field] = "object"  # nobody writes it
                continue
            infos = (
                info for key, info in model.model_fields.items() if field == (info.serialization_alias or key)
            )
            is_required = next(infos).is_required() and bool(_WITH_REQUIRED.fullmatch(name))
            fields[field] = _type(field, written, types) + "!" * is_required
    return name


def render() -> str:
    """Return the table, with a line for each type. ``!`` marks a required field."""
    types: dict[str, Any] = {}
    for kind in KINDS:
        _add("ResourceV1ResourceClaim" if kind == "ResourceClaim" else f"V1{kind}", types)
    lines = ",\n".join(f'"{name}": {json.dumps(types[name])}' for name in sorted(types))
    return f'{{"version": "1.{kubernetes.__version__.partition(".")[0]}", "types": {{\n{lines}\n}}}}\n'


if __name__ == "__main__":
    TARGET.write_text(render(), encoding="utf-8")
    print(TARGET)
