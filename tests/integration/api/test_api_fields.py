"""No field of a slice, claim, class or rule is ignored by accident, at any depth.

The test walks the OpenAPI schema that the API server publishes, and parses an object with each field. A field
is implemented if its value changes the view, and fails closed if the view names it as unsupported. All others
have to be listed as harmless. Every object also gets a field that no version has yet.
"""

import re

import pytest

from sharing_affinity import api

FUTURE = "fieldOfTomorrow"
PARSERS = {
    "ResourceSlice": api.parse_slice,
    "ResourceClaim": api.parse_claim,
    "DeviceClass": api.parse_class,
    "DeviceTaintRule": api.parse_taint_rule,
}
RESULT = "status.allocation.devices.results"
#: Paths, with all that is below them, and why they do not change who may get a device.
HARMLESS = {
    "ResourceClaim": {
        "status.devices": "the driver's report about a prepared device",
        "status.reservedFor": "consumers are compared by UID alone",
        f"status.{FUTURE}": "only the allocation holds devices",
        "status.allocation.nodeSelector": "kube-scheduler applies the whole selector before it binds",
        f"{RESULT}.tolerations": "a copy of the request's, for the eviction controller",
        f"{RESULT}.bindingConditions": "kube-scheduler waits for them; their names do not matter",
        f"{RESULT}.bindingFailureConditions": "kube-scheduler deallocates the claim",
        f"{RESULT}.skipNodeOperations": "for the kubelet",
    },
    "DeviceClass": {
        "spec.extendedResourceRequest": "only for the claims of extended resources",
    },
    "DeviceTaintRule": {
        "status": "the progress of evictions",
        "spec.deviceSelector.all": "selects every device, as an empty selector does",
    },
}
#: Two values of a field, by its name, by the name of its schema, or by its type.
VALUES = {
    "allocationMode": ("ExactCount", "All"),
    "source": ("FromClaim", "FromClass"),
    "Quantity": ("1", "2"),
    "Time": ("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"),
    "RawExtension": ({"a": 1}, {"a": 2}),
    "FieldsV1": ({}, {}),
    "string": ("a", "b"),
    "integer": (1, 2),
    "boolean": (True, False),
}
#: Fields that the schema does not require, but without which the others mean nothing.
NEEDED = {"DeviceTaintRuleSpec": ["deviceSelector"], "DeviceConstraint": ["distinctAttribute"]}


class Schemas:
    def __init__(self, document):
        self._known = document["components"]["schemas"]

    def resolve(self, schema):
        reference = schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]
        return (reference.rpartition(".")[2], self._known[reference]) if reference else ("", schema)

    def smallest(self, schema, field=""):
        """A value with its required fields alone."""
        name, resolved = self.resolve(schema)
        if "properties" not in resolved:
            return next(self.pairs(schema, (field,)))[1]
        required = [*resolved.get("required", ()), *NEEDED.get(name, ())]
        return {key: self.smallest(resolved["properties"][key], key) for key in required}

    def pairs(self, schema, path):
        """For each leaf: its path, and two values of ``schema`` that differ only in this leaf."""
        name, resolved = self.resolve(schema)
        if "items" in resolved:
            yield from ((at, [a], [b]) for at, a, b in self.pairs(resolved["items"], path))
        elif "additionalProperties" in resolved:
            inner = self.pairs(resolved["additionalProperties"], (*path, "entry"))
            yield from ((at, {"entry": a}, {"entry": b}) for at, a, b in inner)
        elif "properties" in resolved:
            base = self.smallest(schema)
            for key, inner in {**resolved["properties"], FUTURE: {"type": "string"}}.items():
                for at, a, b in self.pairs(inner, (*path, key)):
                    yield at, {**base, key: a}, {**base, key: b}
        else:
            yield ".".join(path), *(VALUES.get(path[-1]) or VALUES.get(name) or VALUES[resolved["type"]])


def unsupported(view):
    parts = (view, *getattr(view, "devices", ()), getattr(view, "allocation", None))
    return {re.sub(r"\[\d+\]", "", path) for part in parts if part for path in part.unsupported}


def is_within(path, others):
    return any(f"{path}.".startswith(f"{other}.") for other in others)


def verdicts(document, kind):
    """The paths of a kind's leaves, by what the parser does with them."""
    found = {"implemented": [], "fails closed": [], "harmless": [], "ignored": []}
    for path, *raws in Schemas(document).pairs({"$ref": f"io.k8s.api.resource.v1.{kind}"}, ()):
        if not is_within(path, ("spec", "status")):
            continue
        first, second = (PARSERS[kind]({**raw, "metadata": {"name": "x"}}) for raw in raws)
        if is_within(path, unsupported(first)):
            found["fails closed"].append(path)
        elif first != second and FUTURE not in path:
            found["implemented"].append(path)
        else:
            found["harmless" if is_within(path, HARMLESS.get(kind, ())) else "ignored"].append(path)
    return found


@pytest.mark.parametrize("kind", PARSERS)
def test_every_field_is_implemented_harmless_or_fails_closed(control_plane, kind):
    found = verdicts(control_plane.request("GET", "/openapi/v3/apis/resource.k8s.io/v1"), kind)
    assert found["ignored"] == []
    assert f"spec.{FUTURE}" in found["fails closed"]
    assert found["implemented"]
