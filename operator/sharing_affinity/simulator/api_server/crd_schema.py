"""Checks objects against the schema of the CRDs, without an API server.

The schema is that of the installed CRDs. Its CEL rules run in `kubernetes_cel`. Only the API server checks
transition rules (with `oldSelf`), because they need two versions of an object.
"""

from collections.abc import Iterator, Mapping
from functools import cache, cached_property
from importlib import resources
from pathlib import Path
from typing import Any, override

import yaml

from kubernetes_cel import Environment, from_json, types
from kubernetes_cel.libraries import ADMISSION
from kubernetes_cel.patterns import compile_pattern
from sharing_affinity.affinity.unread import without_version
from sharing_affinity.api import names
from sharing_affinity.api.parsing.spelling import misspelt
from sharing_affinity.process.command_errors import suggestion

_KINDS: dict[str, tuple[type, ...]] = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "boolean": (bool,),
    "integer": (int,),
}

UNKNOWN_FIELD = "unknown field"
PLURALS = {
    names.SLICE_KIND: names.SLICE_PLURAL,
    names.DRIVER_KIND: names.DRIVER_PLURAL,
    names.NODE_GROUP_KIND: names.NODE_GROUP_PLURAL,
}
"""Our kinds that people and drivers write."""

#: (JSON path, what is wrong)
type Finding = tuple[str, str]


@cache
def schema_of(plural: str) -> Mapping[str, Any]:
    """The openAPIV3Schema of one of our kinds."""
    file = f"{names.GROUP}_{plural}.yaml"
    packaged = resources.files("sharing_affinity").joinpath("_crds", file)
    if packaged.is_file():
        text = packaged.read_text(encoding="utf-8")
    else:  # in an editable install, the CRDs are in the repository
        text = (Path(__file__).parents[4] / "crds" / file).read_text(encoding="utf-8")
    crd = yaml.safe_load(text)
    schema: Mapping[str, Any] = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    return schema


def as_stored(value: Any) -> Any:
    """Remove fields that are null, as the API server does."""
    if isinstance(value, dict):
        return {name: as_stored(item) for name, item in value.items() if item is not None}
    return [as_stored(item) for item in value] if isinstance(value, list) else value


def unknown_fields(raw: Mapping[str, Any]) -> Iterator[Finding]:
    """Find the unknown fields of an object of our kinds. This is far quicker than a whole check."""
    plural = PLURALS.get(raw["kind"])
    findings = _WithoutRules().check(as_stored(raw), schema_of(plural)) if plural else ()
    return (finding for finding in findings if finding[1].startswith(UNKNOWN_FIELD))


class SchemaChecker:
    """Checks values against a structural schema."""

    def __init__(self) -> None:
        self._root: Mapping[str, Any] = {}

    @cached_property
    def _environment(self) -> Environment:
        return Environment({"self": types.dyn}, ADMISSION)

    def check(self, value: Any, schema: Mapping[str, Any], path: str = "") -> Iterator[Finding]:
        """Return all findings by path."""
        if not path:
            self._root = schema
        if schema.get("x-kubernetes-int-or-string"):  # its rules refuse other types too
            yield from self._rules(value, schema, path)
            return
        kind = schema.get("type", "object")
        allowed = _KINDS[kind]
        checked: Any = value
        if not isinstance(value, allowed) or (isinstance(value, bool) and kind != "boolean"):
            yield path, f"must be of type {kind}"
            return
        if "enum" in schema and value not in schema["enum"]:
            yield path, f"must be one of {', '.join(map(str, schema['enum']))}"
        if kind == "string":
            yield from self._string(checked, schema, path)
        elif kind == "integer":
            if checked < schema.get("minimum", value):
                yield path, f"must be at least {schema['minimum']}"
            if checked > schema.get("maximum", value):
                yield path, f"must be at most {schema['maximum']}"
        elif kind == "array":
            yield from self._array(checked, schema, path)
        elif kind == "object":
            yield from self._object(checked, schema, path)
        yield from self._rules(value, schema, path)

    def _string(self, value: str, schema: Mapping[str, Any], path: str) -> Iterator[Finding]:
        if len(value) < schema.get("minLength", 0):
            yield path, f"must have at least {schema['minLength']} characters"
        if len(value) > schema.get("maxLength", len(value)):
            yield path, f"must have at most {schema['maxLength']} characters, has {len(value)}"
        pattern = schema.get("pattern")
        if pattern is not None and compile_pattern(pattern).search(value) is None:
            if path.endswith(".apiGroup") and value.find("/") > 0:
                yield path, f"{value!r} is no API group; {without_version(value)}"
            else:
                yield path, f"{value!r} does not match {pattern}"

    def _array(self, value: list[Any], schema: Mapping[str, Any], path: str) -> Iterator[Finding]:
        if len(value) < schema.get("minItems", 0):
            yield path, f"must have at least {schema['minItems']} entries"
        if len(value) > schema.get("maxItems", len(value)):
            yield path, f"must have at most {schema['maxItems']} entries, has {len(value)}"
        keys = schema.get("x-kubernetes-list-map-keys", ())
        seen: set[tuple[str, ...]] = set()
        for i, item in enumerate(value):
            yield from self.check(item, schema["items"], f"{path}[{i}]")
            if keys and isinstance(item, dict):
                identity = tuple(str(item.get(key)) for key in keys)
                if identity in seen:
                    yield f"{path}[{i}]", f"is there twice: {', '.join(keys)} {', '.join(identity)}"
                seen.add(identity)
            elif schema.get("x-kubernetes-list-type") == "set" and item in value[:i]:
                yield f"{path}[{i}]", f"is there twice: {item}"

    def _object(self, value: dict[str, Any], schema: Mapping[str, Any], path: str) -> Iterator[Finding]:
        properties = schema.get("properties", {})
        prefix = f"{path}." if path else ""
        if len(value) < schema.get("minProperties", 0):
            yield path, f"must have at least {schema['minProperties']} entries"
        if len(value) > schema.get("maxProperties", len(value)):
            yield path, f"must have at most {schema['maxProperties']} entries, has {len(value)}"
        for name in schema.get("required", ()):
            if name not in value:
                yield f"{prefix}{name}", "is required"
        for name, item in value.items():
            if name in properties:
                yield from self.check(item, properties[name], f"{prefix}{name}")
            elif "additionalProperties" in schema:
                yield from self.check(item, schema["additionalProperties"], f"{prefix}{name}")
            elif properties:
                places = [*_places(name, self._root)]
                advice = suggestion(name, list(properties))
                if places and not misspelt(name, properties.keys() - value.keys()):
                    advice = f"; move it to {' or '.join(places)}"
                yield f"{prefix}{name}", UNKNOWN_FIELD + advice

    def _rules(self, value: Any, schema: Mapping[str, Any], path: str) -> Iterator[Finding]:
        for rule in schema.get("x-kubernetes-validations", ()):
            if "oldSelf" in rule["rule"]:
                continue
            outcome = self._environment.compile(rule["rule"], output="bool").run({"self": from_json(value)})
            if outcome.value is not True:
                yield path + rule.get("fieldPath", ""), rule.get("message", rule["rule"])


def _places(field: str, schema: Mapping[str, Any], path: str = "") -> Iterator[str]:
    """Yield the objects of a schema that have a field."""
    if "items" in schema:
        yield from _places(field, schema["items"], f"{path}[]")
    for name, inner in schema.get("properties", {}).items():
        if name == field:
            yield path or "the top level"
        yield from _places(field, inner, f"{path}.{name}".lstrip("."))


class _WithoutRules(SchemaChecker):
    @override
    def _rules(self, value: Any, schema: Mapping[str, Any], path: str) -> Iterator[Finding]:
        return iter(())
