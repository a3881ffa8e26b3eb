"""The schemas describe every field of today's output, and accept the fields of a later version."""

import json

import jsonschema
import pytest
from compatibility import schemas
from harness.builders import objects
from harness.cli.commands import Cli


def fields(schema, document, path=""):
    """Yield the path of each field below a part of a schema, and each value that a field allows."""
    if "$ref" in schema:
        _, section, name = schema["$ref"].split("/")
        yield from fields(document[section][name], document, path)
    for key in ("oneOf", "anyOf", "allOf"):
        for choice in schema.get(key, ()):
            yield from fields(choice, document, path)
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            yield from fields(schema[key], document, f"{path}[]")
    yield from (f"{path}={value}" for value in schema.get("enum", ()))
    for name, field in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from fields(field, document, f"{path}.{name}")


def test_no_field_of_the_last_release_is_gone(last_release):
    def all_fields(folder):
        found = set()
        for file in folder.glob("*.schema.json"):
            schema = json.loads(file.read_text())
            found.update(fields(schema, schema, file.name.partition(".")[0]))
        return found

    released = all_fields(last_release / "docs/schemas")
    assert "locks.pools[].devices[].state=Locked" in released
    assert sorted(released - all_fields(schemas.FOLDER)) == []


@pytest.mark.parametrize(
    "command",
    [
        "simulate -f FILE",
        "explain pod web -f FILE",
        "locks -f FILE",
        "capacity -f FILE",
        "lint -f FILE",
        "eval -e string(1)",
    ],
)
def test_output_may_grow(command, last_release, tmp_path, capsys):
    cli = Cli(tmp_path, capsys)
    file = cli.file(
        *objects.equipped("node-a"), objects.device_class(), objects.claim("web", "a"), objects.pod("web")
    )
    words = [file if word == "FILE" else word for word in command.split()]
    output = json.loads(cli.run(*words, "-o", "json")[1])
    jsonschema.validate(output, schemas.closed(words[0]))
    released = last_release / f"docs/schemas/{words[0]}.schema.json"
    jsonschema.validate(output, json.loads(released.read_text()))
    later = {**output, "later": 1}
    jsonschema.validate(later, json.loads((schemas.FOLDER / f"{words[0]}.schema.json").read_text()))
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate(later, schemas.closed(words[0]))


@pytest.mark.parametrize("path", sorted(schemas.FOLDER.iterdir()), ids=lambda path: path.name)
def test_schema_is_open_and_linked(path):
    assert '"additionalProperties": false' not in path.read_text()
    assert f"(../schemas/{path.name})" in (schemas.FOLDER.parent / "tasks/upgrade.md").read_text()
