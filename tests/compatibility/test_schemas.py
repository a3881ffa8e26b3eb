"""The schemas describe every field of today's output, and accept the fields of a later version."""

import json

import jsonschema
import pytest
from compatibility import schemas
from harness.builders import objects
from harness.cli.commands import Cli

from e2e import revisions


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    """The schemas of the last release, of which users have copies."""
    return revisions.extract(revisions.RELEASES[-1], tmp_path_factory.mktemp("release")) / "docs/schemas"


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
def test_output_may_grow(command, released, tmp_path, capsys):
    cli = Cli(tmp_path, capsys)
    file = cli.file(
        *objects.equipped("node-a"), objects.device_class(), objects.claim("web", "a"), objects.pod("web")
    )
    words = [file if word == "FILE" else word for word in command.split()]
    output = json.loads(cli.run(*words, "-o", "json")[1])
    jsonschema.validate(output, schemas.closed(words[0]))
    jsonschema.validate(output, json.loads((released / f"{words[0]}.schema.json").read_text()))
    later = {**output, "later": 1}
    jsonschema.validate(later, json.loads((schemas.FOLDER / f"{words[0]}.schema.json").read_text()))
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate(later, schemas.closed(words[0]))


@pytest.mark.parametrize("path", sorted(schemas.FOLDER.iterdir()), ids=lambda path: path.name)
def test_schema_is_open_and_linked(path):
    assert '"additionalProperties": false' not in path.read_text()
    assert f"(../schemas/{path.name})" in (schemas.FOLDER.parent / "tasks/upgrade.md").read_text()
